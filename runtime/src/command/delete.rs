//! `minirun delete`

use lexopt::prelude::*;

use super::arguments::{Id, usage};
use super::global::Global;
use crate::error::Result;

pub(super) const HELP: &str = "\
Delete a stopped container

Usage: minirun delete [OPTIONS] ID

Options:
  -f, --force  Kill the container if it is running, and ignore a missing one
";

pub(super) fn run(global: &Global, parser: &mut lexopt::Parser) -> Result<i32> {
    let mut id = Id::default();
    let mut force = false;
    while let Some(argument) = parser.next().map_err(usage)? {
        match argument {
            Long("force") | Short('f') => force = true,
            Value(given) => id.set(given)?,
            other => return Err(usage(other.unexpected())),
        }
    }
    global.runtime.delete(&id.get()?, force).map(|()| 0)
}
