//! Expands variables and removes quotes, much as a shell does with one word.

use std::iter::Peekable;
use std::str::Chars;

use crate::mistake::InstructionError;
use crate::pattern::Pattern;

/// Why a text can't be expanded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum SyntaxError {
    #[error("a {0} is missing")]
    Missing(char),
    #[error("a {0} is not closed; close it, or write {1}{0}")]
    Unclosed(char, char),
    #[error("${{ needs a name after it, as in ${{NAME}}")]
    NoName,
    #[error("it is nested too deeply")]
    TooDeep,
    #[error("{0} is not set; set it with --build-arg {0}=VALUE")]
    Unset(String),
    #[error("{0}: {1}")]
    UnsetWithMessage(String, String),
    #[error("only :- :+ :? - + ? # ## % %% / and // may follow ${{{0}")]
    UnknownOperator(String),
}

/// How deep `${a:-${b:-...}}` may be nested.
const MAX_DEPTH: usize = 64;

/// The variables at one place in a Dockerfile.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Scope<'a> {
    /// The variables, each as `NAME=VALUE`.
    pub(crate) variables: &'a [String],
    pub(crate) escape: char,
}

impl Scope<'_> {
    /// Expands an argument. The result is one word, even if it has spaces.
    pub(crate) fn word(&self, text: &str) -> Result<String, InstructionError> {
        self.expand(text, self.escape, true)
            .map_err(|why| InstructionError::Expansion {
                text: text.to_owned(),
                why: why.to_string(),
            })
    }

    pub(crate) fn optional(&self, text: Option<&str>) -> Result<Option<String>, InstructionError> {
        text.map(|text| self.word(text)).transpose()
    }

    /// Expands a here-document of `COPY`. Quotes stay; each backslash is removed, and protects the
    /// next character.
    pub(crate) fn heredoc(&self, text: &str) -> Result<String, InstructionError> {
        self.expand(text, '\\', false)
            .map_err(|why| InstructionError::HeredocExpansion {
                why: why.to_string(),
            })
    }

    fn expand(&self, text: &str, escape: char, quotes: bool) -> Result<String, SyntaxError> {
        let mut expander = Expander {
            letters: text.chars().peekable(),
            variables: self.variables,
            escape,
            quotes,
            depth: 0,
        };
        expander.until(None, Escapes::Remove)
    }
}

struct Expander<'a> {
    letters: Peekable<Chars<'a>>,
    variables: &'a [String],
    escape: char,
    /// Whether quotes have a meaning.
    quotes: bool,
    depth: usize,
}

#[derive(Clone, Copy, PartialEq)]
enum Escapes {
    Remove,
    /// Escape characters are kept, for a pattern, where `\*` differs from `*`.
    Keep,
}

impl Expander<'_> {
    /// Expands up to `stop`, which is consumed, or to the end.
    fn until(&mut self, stop: Option<char>, escapes: Escapes) -> Result<String, SyntaxError> {
        let mut result = String::new();
        while let Some(letter) = self.letters.next() {
            match letter {
                _ if Some(letter) == stop => return Ok(result),
                '$' => result.push_str(&self.variable()?),
                '\'' if self.quotes => self.single_quoted(&mut result)?,
                '"' if self.quotes => self.double_quoted(&mut result)?,
                _ if letter == self.escape => {
                    result.extend((escapes == Escapes::Keep).then_some('\\'));
                    result.extend(self.letters.next());
                }
                _ => result.push(letter),
            }
        }
        match stop {
            None => Ok(result),
            Some(stop) => Err(SyntaxError::Missing(stop)),
        }
    }

    fn single_quoted(&mut self, result: &mut String) -> Result<(), SyntaxError> {
        loop {
            match self.letters.next() {
                Some('\'') => return Ok(()),
                Some(letter) => result.push(letter),
                None => return Err(self.unclosed('\'')),
            }
        }
    }

    fn double_quoted(&mut self, result: &mut String) -> Result<(), SyntaxError> {
        let escape = self.escape;
        loop {
            match self.letters.next() {
                Some('"') => return Ok(()),
                Some('$') => result.push_str(&self.variable()?),
                Some(letter) if letter == escape => {
                    let special = |next: &char| ['"', '$', escape].contains(next);
                    result.push(self.letters.next_if(special).unwrap_or(escape));
                }
                Some(letter) => result.push(letter),
                None => return Err(self.unclosed('"')),
            }
        }
    }

    fn unclosed(&self, quote: char) -> SyntaxError {
        SyntaxError::Unclosed(quote, self.escape)
    }

    /// Expands what follows a `$`.
    fn variable(&mut self) -> Result<String, SyntaxError> {
        let braces = self.skip('{');
        let name = self.name();
        let value = spec::environment::get(self.variables, &name);
        match (braces, name.is_empty()) {
            (false, true) => Ok("$".to_owned()),
            (false, false) => Ok(value.unwrap_or_default().to_owned()),
            (true, true) => Err(SyntaxError::NoName),
            (true, false) if self.depth == MAX_DEPTH => Err(SyntaxError::TooDeep),
            (true, false) => {
                self.depth += 1;
                let modified = self.modified(&name, value);
                self.depth -= 1;
                modified
            }
        }
    }

    /// A name, a number, or one of the shell's special parameters. The last two are never set.
    fn name(&mut self) -> String {
        if let Some(special) = self.letters.next_if(|next| "@*#?-$!".contains(*next)) {
            return special.to_string();
        }
        let is_number = self.letters.peek().is_some_and(char::is_ascii_digit);
        let belongs = |next: &char| {
            if is_number {
                next.is_ascii_digit()
            } else {
                next.is_alphanumeric() || *next == '_'
            }
        };
        std::iter::from_fn(|| self.letters.next_if(belongs)).collect()
    }

    /// Expands what follows `${NAME`.
    fn modified(&mut self, name: &str, value: Option<&str>) -> Result<String, SyntaxError> {
        let text = value.unwrap_or_default();
        let colon = self.skip(':');
        let is_set = value.is_some() && !(colon && text.is_empty());
        match self.letters.next() {
            None => Err(SyntaxError::Missing('}')),
            Some('}') if !colon => Ok(text.to_owned()),
            Some(operator @ ('-' | '+' | '?')) => {
                let word = self.until(Some('}'), Escapes::Remove)?;
                match (operator, is_set) {
                    ('-', false) | ('+', true) => Ok(word),
                    ('+', false) => Ok(String::new()),
                    (_, true) => Ok(text.to_owned()),
                    (_, false) if word.is_empty() => Err(SyntaxError::Unset(name.to_owned())),
                    (_, false) => Err(SyntaxError::UnsetWithMessage(name.to_owned(), word)),
                }
            }
            Some(side @ ('#' | '%')) if !colon => {
                let longest = self.skip(side);
                let pattern = Pattern::for_text(&self.until(Some('}'), Escapes::Keep)?);
                Ok(trim(text, &pattern, side == '#', longest).to_owned())
            }
            Some('/') if !colon => {
                let all = self.skip('/');
                let pattern = Pattern::for_text(&self.until(Some('/'), Escapes::Keep)?);
                let replacement = self.until(Some('}'), Escapes::Remove)?;
                Ok(replace(text, &pattern, &replacement, all))
            }
            Some(_) => Err(SyntaxError::UnknownOperator(name.to_owned())),
        }
    }

    fn skip(&mut self, letter: char) -> bool {
        self.letters.next_if_eq(&letter).is_some()
    }
}

/// The places at which `text` can be split, both ends included.
fn boundaries(text: &str) -> impl DoubleEndedIterator<Item = usize> {
    let starts = text.char_indices().map(|(index, _)| index);
    starts.chain([text.len()])
}

/// Removes the shortest or longest prefix or suffix that matches.
fn trim<'t>(text: &'t str, pattern: &Pattern, prefix: bool, longest: bool) -> &'t str {
    let mut results = boundaries(text).filter_map(|index| match text.split_at(index) {
        (removed, kept) if prefix => pattern.matches(removed).then_some(kept),
        (kept, removed) => pattern.matches(removed).then_some(kept),
    });
    let found = if prefix == longest {
        results.next_back()
    } else {
        results.next()
    };
    found.unwrap_or(text)
}

/// Replaces the first or every longest match.
fn replace(mut text: &str, pattern: &Pattern, replacement: &str, all: bool) -> String {
    let mut result = String::new();
    while let Some(letter) = text.chars().next() {
        let mut ends = boundaries(text).rev();
        match ends.find(|end| *end > 0 && pattern.matches(&text[..*end])) {
            Some(end) => {
                result.push_str(replacement);
                text = &text[end..];
                if !all {
                    break;
                }
            }
            None => {
                result.push(letter);
                text = &text[letter.len_utf8()..];
            }
        }
    }
    result + text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_scope<T>(test: impl FnOnce(Scope<'_>) -> T) -> T {
        let variables = ["A=1", "EMPTY=", "v=a.b/a.c", "TWO=x y"].map(str::to_owned);
        test(Scope {
            variables: &variables,
            escape: '\\',
        })
    }

    #[test]
    fn words_are_expanded() {
        for (text, expected) in [
            ("$A-${A}x $Ax$", "1-1x $"),
            (r#"'$A' "$A" \$A "\$A \n""#, r"$A 1 $A $A \n"),
            ("$TWO", "x y"),
            ("${EMPTY:-d} ${EMPTY-d}. ${NO-d} ${A:-d}", "d . d 1"),
            ("${EMPTY:+d}. ${EMPTY+d} ${NO+d}.", ". d ."),
            ("${NO:-${NEITHER:-$A}}", "1"),
            ("${v#*.} ${v##*.} ${v%.*} ${v%%.*}", "b/a.c c a.b/a a"),
            ("${v/a/X} ${v//a/X} ${v/a*./X}", "X.b/a.c X.b/X.c Xc"),
            (r"${v//\//_} ${v#\*}", "a.b_a.c a.b/a.c"),
            // `#` is not an anchor here, as it is in bash.
            ("${v/#a/X}", "a.b/a.c"),
        ] {
            assert_eq!(with_scope(|scope| scope.word(text)).unwrap(), expected);
        }
    }

    #[test]
    fn mistakes_are_explained() {
        for (text, expected) in [
            ("${A", "a } is missing"),
            ("it's", r"close it, or write \'"),
            ("${}", "needs a name"),
            ("${A:0:1}", "may follow ${A"),
            ("${EMPTY:?}", "--build-arg EMPTY=VALUE"),
            ("${NO?name a version}", "NO: name a version"),
            (&"${a:-".repeat(10_000), "nested too deeply"),
        ] {
            let error = with_scope(|scope| scope.word(text)).unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
        }
    }

    #[test]
    fn here_documents_lose_backslashes_and_keep_quotes() {
        let text = "C:\\dir\\new \\t $1 $$ '$A' \\\\ $(id) \\\nnext";
        let expanded = with_scope(|scope| scope.heredoc(text)).unwrap();
        assert_eq!(expanded, "C:dirnew t   '1' \\ $(id) \nnext");
    }
}
