//! `minirun resume`

use super::arguments::id_only;
use super::global::Global;
use crate::error::Result;

pub(super) const HELP: &str = "\
Resume a paused container

Usage: minirun resume ID
";

pub(super) fn run(global: &Global, parser: &mut lexopt::Parser) -> Result<i32> {
    let id = id_only(parser)?;
    global.runtime.resume(&id).map(|()| 0)
}
