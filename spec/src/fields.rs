//! Lists of options: `KEY=VALUE,KEY,...`, as in `--mount`, `--secret` and `--publish`.

/// A field that can't be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FieldError {
    /// The text ends within quotes.
    #[error("{0:?} has a quote that is not closed")]
    OpenQuote(String),
    /// The key of a flag, and its value.
    #[error("{0} is neither true nor false: {1:?}")]
    NotBoolean(String, String),
    /// This key needs a value.
    #[error("{0} has no value")]
    NoValue(String),
    /// Nothing is before the `=`.
    #[error("{0:?} is not valid: use KEY=VALUE")]
    NoKey(String),
}

/// Splits the options, with keys in lower case. An option that contains a comma is enclosed in
/// double quotes, and a double quote within it is doubled.
pub fn fields(text: &str) -> Result<Vec<(String, Option<String>)>, FieldError> {
    let mut parts = vec![String::new()];
    let mut quoted = false;
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '"' if quoted && letters.peek() == Some(&'"') => {
                letters.next();
                append(&mut parts, '"');
            }
            '"' => quoted = !quoted,
            ',' if !quoted => parts.push(String::new()),
            letter => append(&mut parts, letter),
        }
    }
    if quoted {
        return Err(FieldError::OpenQuote(text.to_owned()));
    }
    let split = |part: String| match part.split_once('=') {
        Some((key, value)) => (key.trim().to_lowercase(), Some(value.to_owned())),
        None => (part.trim().to_lowercase(), None),
    };
    Ok(parts.into_iter().map(split).collect())
}

/// A boolean option; without a value it is true.
pub fn flag(key: &str, value: Option<&str>) -> Result<bool, FieldError> {
    match value {
        None | Some("true" | "1") => Ok(true),
        Some("false" | "0") => Ok(false),
        Some(other) => Err(FieldError::NotBoolean(key.to_owned(), other.to_owned())),
    }
}

/// The value of a key that must have one.
pub fn needed(key: &str, value: Option<String>) -> Result<String, FieldError> {
    value
        .filter(|value| !value.is_empty())
        .ok_or_else(|| FieldError::NoValue(key.to_owned()))
}

/// `KEY=VALUE`, or `KEY` for an empty value.
pub fn pair(text: &str) -> Result<(String, String), FieldError> {
    let (key, value) = text.split_once('=').unwrap_or((text, ""));
    match key {
        "" => Err(FieldError::NoKey(text.to_owned())),
        key => Ok((key.to_owned(), value.to_owned())),
    }
}

fn append(parts: &mut [String], letter: char) {
    if let Some(part) = parts.last_mut() {
        part.push(letter);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_split_at_commas_outside_of_quotes() {
        fn check(text: &str, expected: Option<&[(&str, Option<&str>)]>) {
            let read = fields(text).ok();
            let read: Option<Vec<(&str, Option<&str>)>> = read.as_ref().map(|fields| {
                let shown = fields.iter();
                shown
                    .map(|(key, value)| (key.as_str(), value.as_deref()))
                    .collect()
            });
            assert_eq!(read.as_deref(), expected, "{text}");
        }
        check("a=1,B", Some(&[("a", Some("1")), ("b", None)]));
        check(
            "\"a=1,2\",b=3",
            Some(&[("a", Some("1,2")), ("b", Some("3"))]),
        );
        check(
            "volume-opt=type=nfs,\"volume-opt=o=addr=nas,\"\"rw\"\"\"",
            Some(&[
                ("volume-opt", Some("type=nfs")),
                ("volume-opt", Some("o=addr=nas,\"rw\"")),
            ]),
        );
        check("a=", Some(&[("a", Some(""))]));
        check("\"a", None);
    }

    #[test]
    fn values_are_read() {
        fn check<T: PartialEq + std::fmt::Debug>(read: Result<T, FieldError>, expected: Option<T>) {
            assert_eq!(read.as_ref().ok(), expected.as_ref(), "{read:?}");
        }
        check(flag("ro", None), Some(true));
        check(flag("ro", Some("0")), Some(false));
        check(flag("ro", Some("yes")), None);
        check(pair("a=b=c"), Some(("a".to_owned(), "b=c".to_owned())));
        check(pair("a"), Some(("a".to_owned(), String::new())));
        check(pair("=b"), None);
        check(needed("a", Some(String::new())), None);
    }
}
