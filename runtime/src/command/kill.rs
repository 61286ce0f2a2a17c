//! `minirun kill`

use lexopt::prelude::*;
use spec::signal;

use super::arguments::{Id, text, usage};
use super::global::Global;
use crate::error::{Error, Result};

pub(super) const HELP: &str = "\
Send a signal to the first process of a container

Usage: minirun kill [OPTIONS] ID [SIGNAL]

Arguments:
  SIGNAL     Name or number: TERM (default), SIGTERM, 15; 0 only checks that it runs

Options:
  -a, --all  Send the signal to all processes of the container
";

pub(super) fn run(global: &Global, parser: &mut lexopt::Parser) -> Result<i32> {
    let mut id = Id::default();
    let mut all = false;
    let mut name = None;
    while let Some(argument) = parser.next().map_err(usage)? {
        match argument {
            Long("all") | Short('a') => all = true,
            Long("signal") | Short('s') => name = Some(text(parser)?),
            Value(given) if !id.is_set() => id.set(given)?,
            Value(given) if name.is_none() => name = Some(given.string().map_err(usage)?),
            other => return Err(usage(other.unexpected())),
        }
    }
    let name = name.unwrap_or_else(|| "TERM".to_owned());
    let number = match name.as_str() {
        "0" => 0,
        name => signal::parse(name).map_err(|error| Error::invalid(error.to_string()))?,
    };
    global.runtime.kill(&id.get()?, number, all).map(|()| 0)
}
