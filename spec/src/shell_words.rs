//! Command lines.

/// A command line that ends too early.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SplitError {
    /// It ends within single quotes.
    #[error("`{0}` has no closing '")]
    SingleQuote(String),
    /// It ends within double quotes.
    #[error("`{0}` has no closing \"")]
    DoubleQuote(String),
    /// It ends after a backslash.
    #[error("`{0}` ends with a backslash")]
    Backslash(String),
}

/// Splits a command line like a shell.
pub fn split(text: &str) -> Result<Vec<String>, SplitError> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match c {
            '\'' => {
                let word = word.get_or_insert_default();
                loop {
                    match chars.next() {
                        Some('\'') => break,
                        Some(c) => word.push(c),
                        None => return Err(SplitError::SingleQuote(text.to_owned())),
                    }
                }
            }
            '"' => {
                let word = word.get_or_insert_default();
                loop {
                    match chars.next() {
                        Some('"') => break,
                        Some('\\') => match chars.next() {
                            Some(c @ ('"' | '\\' | '$' | '`')) => word.push(c),
                            Some('\n') => {}
                            Some(c) => word.extend(['\\', c]),
                            None => return Err(SplitError::DoubleQuote(text.to_owned())),
                        },
                        Some(c) => word.push(c),
                        None => return Err(SplitError::DoubleQuote(text.to_owned())),
                    }
                }
            }
            '\\' => match chars.next() {
                Some('\n') => {}
                Some(c) => word.get_or_insert_default().push(c),
                None => return Err(SplitError::Backslash(text.to_owned())),
            },
            c if c.is_whitespace() => words.extend(word.take()),
            c => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    Ok(words)
}

/// The command line for these words, quoted where a shell needs it. It is the inverse of [`split`].
pub fn join(words: &[String]) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "%+,-./:=@_".contains(c);
    let quote = |word: &String| {
        if !word.is_empty() && word.chars().all(is_plain) {
            word.clone()
        } else {
            format!("'{}'", word.replace('\'', r"'\''"))
        }
    };
    words.iter().map(quote).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::{join, split};

    #[test]
    fn words_are_quoted_only_where_needed() {
        let words = ["/bin/sh", "-c", "curl -f $HOST", "", "it's"].map(str::to_owned);
        assert_eq!(join(&words), r"/bin/sh -c 'curl -f $HOST' '' 'it'\''s'");
        assert_eq!(split(&join(&words)).unwrap(), words);
    }

    #[test]
    fn command_lines() {
        let check = |text: &str, expected: &[&str]| {
            assert_eq!(split(text).expect(text), expected, "{text}");
        };
        check("", &[]);
        check("exit 1", &["exit", "1"]);
        check(
            "sh -c \"while true; do date; done\"",
            &["sh", "-c", "while true; do date; done"],
        );
        check(
            "a 'b c' d\\ e \"\" f\"g\"'h'",
            &["a", "b c", "d e", "", "fgh"],
        );
        check(
            "x --filter \"\\\"until=24h\\\"\" \"\\n\"",
            &["x", "--filter", "\"until=24h\"", "\\n"],
        );
        check("  a\n  b \\\n c", &["a", "b", "c"]);
        assert!(split("a 'b").is_err());
        assert!(split("a \"b").is_err());
        check("  sleep   10 ", &["sleep", "10"]);
        check("a''b", &["ab"]);
        check("''", &[""]);
        check(r"'\'", &[r"\"]);
        assert!(split("a \\").is_err());
    }
}
