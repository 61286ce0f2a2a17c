//! Splits the arguments of an instruction into flags and words.

use crate::mistake::InstructionError;

/// Splits at white space outside quotes. Quotes and escape characters stay, because expansion
/// removes them.
pub(crate) fn split(text: &str, escape: char) -> Vec<&str> {
    let mut words = Vec::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let (word, after) = first_word(rest, escape);
        words.push(word);
        rest = after;
    }
    words
}

/// Splits at the first white space, whether it is quoted or not.
pub(crate) fn keyword(text: &str) -> (&str, &str) {
    let (keyword, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
    (keyword, rest.trim_start())
}

/// The words of the JSON form, `["a", "b"]`; `None` for the shell form. Text that is not valid
/// JSON, such as `['a']`, is the shell form.
pub(crate) fn json(text: &str) -> Result<Option<Vec<String>>, InstructionError> {
    let Ok(values) = serde_json::from_str::<Vec<serde_json::Value>>(text) else {
        return Ok(None);
    };
    let word = |value: serde_json::Value| match value {
        serde_json::Value::String(word) => Ok(word),
        other => Err(InstructionError::NotAString { value: other }),
    };
    let words: Result<_, _> = values.into_iter().map(word).collect();
    words.map(Some)
}

fn first_word(text: &str, escape: char) -> (&str, &str) {
    let mut quote = None;
    let mut letters = text.char_indices();
    while let Some((index, letter)) = letters.next() {
        match (letter, quote) {
            (_, None | Some('"')) if letter == escape => drop(letters.next()),
            ('"' | '\'', None) => quote = Some(letter),
            (_, Some(open)) if letter == open => quote = None,
            (_, None) if letter.is_whitespace() => {
                return (&text[..index], text[index..].trim_start());
            }
            _ => {}
        }
    }
    (text, "")
}

/// Removes quotes and backslashes, and expands nothing.
pub(crate) fn unquote(word: &str) -> String {
    let mut plain = String::new();
    let mut quote = None;
    let mut letters = word.chars();
    while let Some(letter) = letters.next() {
        match (letter, quote) {
            ('\\', _) => plain.extend(letters.next()),
            ('"' | '\'', None) => quote = Some(letter),
            (_, Some(open)) if letter == open => quote = None,
            _ => plain.push(letter),
        }
    }
    plain
}

/// The flags of an instruction: `--name` or `--name=value`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Flags(Vec<(String, Option<String>)>);

impl Flags {
    /// Takes the flags from the beginning of `text`, and returns the rest. Only those in `known`
    /// are allowed.
    pub(crate) fn take<'t>(
        keyword: &str,
        mut text: &'t str,
        known: &[&str],
    ) -> Result<(Flags, &'t str), InstructionError> {
        let mut flags = Vec::new();
        while text.starts_with("--") {
            let (word, rest) = first_word(text, '\\');
            text = rest;
            let word = unquote(&word[2..]);
            let (name, value) = match word.split_once('=') {
                Some((name, value)) => (name, Some(value.to_owned())),
                None if word.is_empty() => break,
                None => (word.as_str(), None),
            };
            if !known.contains(&name) {
                return Err(match known {
                    [] => InstructionError::NoFlags {
                        keyword: keyword.to_owned(),
                        name: name.to_owned(),
                    },
                    _ => InstructionError::UnknownFlag {
                        keyword: keyword.to_owned(),
                        name: name.to_owned(),
                        known: known.join(", --"),
                    },
                });
            }
            flags.push((name.to_owned(), value));
        }
        Ok((Flags(flags), text))
    }

    /// The values of a flag that may be repeated.
    pub(crate) fn all(&self, name: &str) -> Result<Vec<String>, InstructionError> {
        let missing = || InstructionError::FlagWithoutValue {
            name: name.to_owned(),
        };
        let values = self.values(name);
        values
            .map(|value| value.map(str::to_owned).ok_or_else(missing))
            .collect()
    }

    /// The value of a flag that may be given once.
    pub(crate) fn one(&self, name: &str) -> Result<Option<String>, InstructionError> {
        let mut values = self.all(name)?;
        match values.len() {
            0 | 1 => Ok(values.pop()),
            _ => Err(InstructionError::FlagTwice {
                name: name.to_owned(),
            }),
        }
    }

    /// The value of a flag that is true or false.
    pub(crate) fn switch(&self, name: &str) -> Result<Option<bool>, spec::fields::FieldError> {
        let value = self.values(name).last();
        value
            .map(|value| spec::fields::flag(&format!("--{name}"), value))
            .transpose()
    }

    fn values(&self, name: &str) -> impl Iterator<Item = Option<&str>> {
        let flags = self.0.iter().filter(move |(flag, _)| flag == name);
        flags.map(|(_, value)| value.as_deref())
    }
}
