//! Mistakes in a Dockerfile, and where they are.

use std::fmt::Write as _;

/// The lines of an instruction, counted from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lines {
    /// The line with the keyword.
    pub first: usize,
    /// The last continued line, or the end of the last here-document.
    pub last: usize,
}

impl Lines {
    /// Returns these lines of `text`, numbered, for an error message.
    pub fn excerpt(self, text: &str) -> String {
        let width = self.last.to_string().len();
        let mut excerpt = String::new();
        for (number, line) in (1..=self.last).zip(text.lines()).skip(self.first - 1) {
            // Writing to a string can't fail.
            let _ = writeln!(excerpt, "  {number:>width$} | {line}");
        }
        excerpt
    }
}

/// A mistake, or a warning.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// Where it is; `None` if it is about the whole file or an option.
    pub lines: Option<Lines>,
    /// What is wrong, and what to write instead.
    pub message: String,
}

impl Error {
    pub(crate) fn new(message: impl Into<String>) -> Error {
        Error {
            lines: None,
            message: message.into(),
        }
    }

    /// Returns a function for `map_err` that adds the place to a mistake.
    pub(crate) fn at<E: ToString>(lines: Lines) -> impl Fn(E) -> Error {
        move |mistake| Error {
            lines: Some(lines),
            message: mistake.to_string(),
        }
    }
}
