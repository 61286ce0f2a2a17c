//! The error that most parsers share.

/// A value that cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid {what} \"{value}\": {why}; use a value such as {example}")]
pub struct ParseError {
    /// What the value should be.
    pub what: &'static str,
    /// The value as it was typed.
    pub value: String,
    /// What is wrong with it.
    pub why: String,
    /// An example of a correct value.
    pub example: &'static str,
}

impl ParseError {
    /// Creates the error for a value. `why` follows after a colon.
    pub fn new(
        what: &'static str,
        value: &str,
        why: impl Into<String>,
        example: &'static str,
    ) -> Self {
        ParseError {
            what,
            value: value.to_owned(),
            why: why.into(),
            example,
        }
    }
}
