//! Errors and warnings with their location in a file.

use std::fmt;

use crate::location::{Notes, Path, TextRange};

/// Why a file is refused.
#[derive(Debug)]
pub struct Error(Box<Details>);

#[derive(Debug)]
struct Details {
    location: Option<Location>,
    message: String,
    snippet: Option<Snippet>,
    source: Option<std::io::Error>,
}

/// A location in a file. Lines and columns count from 1.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    /// The file, as a person named it.
    pub file: String,
    /// The line.
    pub line: u32,
    /// The column, in characters.
    pub column: u32,
    /// The way to the value: `services.web.ports[0]`. Empty for the file as a whole.
    pub path: String,
}

/// A part of a file that is ignored or interpreted differently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// The location of the part in its file.
    pub location: Location,
    /// What happens instead.
    pub message: String,
}

#[derive(Debug)]
struct Snippet {
    line: u32,
    text: String,
    column: usize,
    length: usize,
}

impl Error {
    /// The location of the error; `None` if no file could be read.
    pub fn location(&self) -> Option<&Location> {
        self.0.location.as_ref()
    }

    /// The message without the location.
    pub fn message(&self) -> &str {
        &self.0.message
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(location) = &self.0.location {
            write!(f, "{location}: ")?;
        }
        f.write_str(&self.0.message)?;
        match &self.0.snippet {
            Some(snippet) => write!(f, "\n{snippet}"),
            None => Ok(()),
        }
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.0.source.as_ref().map(|source| source as _)
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.file, self.line, self.column)?;
        if self.path.is_empty() {
            Ok(())
        } else {
            write!(f, ": {}", self.path)
        }
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.location, self.message)
    }
}

impl fmt::Display for Snippet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let number = self.line.to_string();
        let margin = " ".repeat(number.len());
        let indent = " ".repeat(self.column - 1);
        let carets = "^".repeat(self.length);
        write!(
            f,
            "{margin} |\n{number} | {}\n{margin} | {indent}{carets}",
            self.text
        )
    }
}

/// An error while it is on its way out.
#[derive(Debug)]
pub(crate) struct Fault(Box<FaultDetails>);

#[derive(Debug)]
struct FaultDetails {
    at: Option<(TextRange, Path)>,
    message: String,
    source: Option<std::io::Error>,
}

pub(crate) type Result<T, E = Fault> = std::result::Result<T, E>;

impl Fault {
    pub(crate) fn new(at: TextRange, path: &Path, message: impl Into<String>) -> Fault {
        Fault(Box::new(FaultDetails {
            at: Some((at, path.clone())),
            message: message.into(),
            source: None,
        }))
    }

    /// A fault without a location in a file.
    pub(crate) fn bare(message: impl Into<String>) -> Fault {
        Fault(Box::new(FaultDetails {
            at: None,
            message: message.into(),
            source: None,
        }))
    }

    pub(crate) fn because(mut self, source: std::io::Error) -> Fault {
        self.0.source = Some(source);
        self
    }

    pub(crate) fn into_error(self, notes: &Notes) -> Error {
        let FaultDetails {
            at,
            mut message,
            source,
        } = *self.0;
        let unset = at.as_ref().map(|(at, _)| notes.unset_in(*at));
        if let Some(names @ [_, ..]) = unset.as_deref() {
            message.push_str(&format!(" ({} not set)", names.join(", ")));
        }
        Error(Box::new(Details {
            snippet: at.as_ref().and_then(|(at, _)| snippet(notes, *at)),
            location: at.map(|(at, path)| location(notes, at, &path)),
            message,
            source,
        }))
    }
}

pub(crate) fn warnings(notes: &Notes) -> Vec<Warning> {
    let warnings = notes.warnings();
    let warning = |(at, path, message): (TextRange, Path, String)| Warning {
        location: location(notes, at, &path),
        message,
    };
    warnings.into_iter().map(warning).collect()
}

fn location(notes: &Notes, at: TextRange, path: &Path) -> Location {
    Location {
        file: notes.file(at.file).name.clone(),
        line: at.line,
        column: at.column,
        path: path.0.clone(),
    }
}

/// More of a line than fits a terminal would hide the mistake.
const WIDEST: usize = 160;

fn snippet(notes: &Notes, at: TextRange) -> Option<Snippet> {
    let file = notes.file(at.file);
    let line = file.line(at.line)?;
    let column = at.column as usize;
    let cut = column.saturating_sub(WIDEST / 2);
    let cut = if line.chars().count() > WIDEST {
        cut
    } else {
        0
    };
    let shown = line.chars().skip(cut).take(WIDEST);
    let text: String = shown.map(|c| if c == '\t' { ' ' } else { c }).collect();
    let column = (column - cut).clamp(1, text.chars().count() + 1);
    let room = (text.chars().count() + 1).saturating_sub(column).max(1);
    Some(Snippet {
        line: at.line,
        text: text.trim_end().to_owned(),
        column,
        length: (at.length as usize).clamp(1, room),
    })
}
