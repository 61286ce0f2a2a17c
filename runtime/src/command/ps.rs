//! `minirun ps`

use lexopt::prelude::*;

use super::arguments::{Id, text, usage};
use super::global::{Global, print};
use crate::error::{Error, Result};

pub(super) const HELP: &str = "\
List the processes of a container

Usage: minirun ps [OPTIONS] ID

Options:
  -f, --format FORMAT  Format the output: table (default; one process ID per line) or json
";

pub(super) fn run(global: &Global, parser: &mut lexopt::Parser) -> Result<i32> {
    let (mut id, mut format) = (Id::default(), "table".to_owned());
    while let Some(argument) = parser.next().map_err(usage)? {
        match argument {
            Long("format") | Short('f') => format = text(parser)?,
            Value(given) => id.set(given)?,
            other => return Err(usage(other.unexpected())),
        }
    }
    let pids = global.runtime.pids(&id.get()?)?;
    let words: Vec<String> = pids.iter().map(i32::to_string).collect();
    match format.as_str() {
        "json" => print(&format!("[{}]\n", words.join(","))),
        "table" => print(
            &words
                .iter()
                .map(|pid| format!("{pid}\n"))
                .collect::<String>(),
        ),
        other => Err(Error::invalid(format!(
            "{other:?} is not a valid format: use table or json"
        ))),
    }
}
