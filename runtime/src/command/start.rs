//! `minirun start`

use super::arguments::id_only;
use super::global::Global;
use crate::error::Result;

pub(super) const HELP: &str = "\
Start the program of a created container

Usage: minirun start ID
";

pub(super) fn run(global: &Global, parser: &mut lexopt::Parser) -> Result<i32> {
    let id = id_only(parser)?;
    global.runtime.start(&id).map(|()| 0)
}
