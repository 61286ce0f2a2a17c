//! Helpers for the arguments of the commands.

use std::ffi::OsString;
use std::str::FromStr;

use lexopt::prelude::*;

use crate::error::{Error, ErrorKind, Result};
use crate::id::ContainerId;

/// An error in the command line.
pub(super) fn usage(error: lexopt::Error) -> Error {
    Error::new(
        ErrorKind::InvalidSpec,
        format!("{error}; see `minirun --help`"),
    )
}

/// Whether the arguments after the verb contain `-h` or `--help`, before the arguments of another
/// program.
pub(super) fn asks_for_help(verb: &str) -> bool {
    let mut after = std::env::args_os()
        .skip_while(|argument| argument != verb)
        .skip(1);
    match verb {
        // Arguments after the first positional one belong to the program.
        "exec" | "init" | "monitor" => after
            .next()
            .is_some_and(|first| first == "--help" || first == "-h"),
        _ => after.any(|argument| argument == "--help" || argument == "-h"),
    }
}

/// The value of the last option.
pub(super) fn value(parser: &mut lexopt::Parser) -> Result<OsString> {
    parser.value().map_err(usage)
}

/// The value of the last option as text.
pub(super) fn text(parser: &mut lexopt::Parser) -> Result<String> {
    value(parser)?.string().map_err(usage)
}

/// The value of the last option, parsed.
pub(super) fn parsed<T: FromStr<Err: std::error::Error + Send + Sync + 'static>>(
    parser: &mut lexopt::Parser,
) -> Result<T> {
    value(parser)?.parse().map_err(usage)
}

/// Parses the arguments of a command that only takes a container ID.
pub(super) fn id_only(parser: &mut lexopt::Parser) -> Result<ContainerId> {
    let mut id = Id::default();
    while let Some(argument) = parser.next().map_err(usage)? {
        match argument {
            Value(argument) => id.set(argument)?,
            other => return Err(usage(other.unexpected())),
        }
    }
    id.get()
}

/// The container ID, the positional argument of most commands.
#[derive(Debug, Default)]
pub(super) struct Id(Option<ContainerId>);

impl Id {
    /// Sets the ID. Fails if it is set already.
    pub(super) fn set(&mut self, argument: OsString) -> Result<()> {
        let text = argument.to_string_lossy();
        if self.0.is_some() {
            return Err(Error::invalid(format!(
                "unexpected argument {text:?}; see `minirun --help`"
            )));
        }
        self.0 = Some(text.parse()?);
        Ok(())
    }

    /// Whether the ID is set.
    pub(super) fn is_set(&self) -> bool {
        self.0.is_some()
    }

    /// The ID. Fails if it is missing.
    pub(super) fn get(self) -> Result<ContainerId> {
        self.0
            .ok_or_else(|| Error::invalid("no container ID given; see `minirun --help`"))
    }
}
