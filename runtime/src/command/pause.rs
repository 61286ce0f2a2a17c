//! `minirun pause`

use super::arguments::id_only;
use super::global::Global;
use crate::error::Result;

pub(super) const HELP: &str = "\
Pause all processes of a container

Usage: minirun pause ID
";

pub(super) fn run(global: &Global, parser: &mut lexopt::Parser) -> Result<i32> {
    let id = id_only(parser)?;
    global.runtime.pause(&id).map(|()| 0)
}
