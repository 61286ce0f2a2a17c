//! `minirun ps`

use std::ffi::{OsStr, OsString};
use std::process::Command;

use lexopt::prelude::*;

use super::arguments::{Id, text, usage};
use super::global::{Global, print};
use crate::error::{Error, Result};

pub(super) const HELP: &str = "\
List the processes of a container

Usage: minirun ps [OPTIONS] ID [PS_OPTION...]

Arguments:
  PS_OPTION            Print the table of ps(1) with these options, such as -ef, instead of one process ID per line

Options:
  -f, --format FORMAT  Format the output: table (default) or json
";

pub(super) fn run(global: &Global, parser: &mut lexopt::Parser) -> Result<i32> {
    let mut id = Id::default();
    let mut format = "table".to_owned();
    let mut for_ps = Vec::new();
    while let Some(argument) = parser.next().map_err(usage)? {
        match argument {
            Long("format") | Short('f') => format = text(parser)?,
            Value(given) => {
                id.set(given)?;
                let mut rest = parser.raw_args().map_err(usage)?;
                if !rest.peek().is_some_and(is_format_option) {
                    for_ps.extend(rest.by_ref().skip_while(|word| word == "--"));
                }
            }
            other => return Err(usage(other.unexpected())),
        }
    }
    let pids = global.runtime.pids(&id.get()?)?;
    let pids: Vec<String> = pids.iter().map(i32::to_string).collect();
    match format.as_str() {
        "json" => print(&format!("[{}]\n", pids.join(","))),
        "table" if for_ps.is_empty() => print(&lines(pids.iter().map(String::as_str))),
        "table" => print(&rows_of(&pids, &ps(&for_ps)?)?),
        other => Err(Error::invalid(format!(
            "{other:?} is not a valid format: use table or json"
        ))),
    }
}

fn is_format_option(word: &OsStr) -> bool {
    word.as_encoded_bytes().starts_with(b"--format")
}

fn ps(options: &[OsString]) -> Result<String> {
    let output = Command::new("ps").args(options).output();
    let output = output.map_err(Error::sys("execute", "ps"))?;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr);
        return Err(Error::invalid(format!(
            "ps: {}",
            said.lines().next().unwrap_or_default()
        )));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The header of a table from ps(1), and the rows of these processes.
fn rows_of(pids: &[String], table: &str) -> Result<String> {
    let mut rows = table.lines();
    let header = rows.next().unwrap_or_default();
    let Some(column) = header.split_whitespace().position(|title| title == "PID") else {
        return Err(Error::invalid(
            "the options for ps must select the column PID",
        ));
    };
    let rows = rows.filter(|row| {
        let pid = row.split_whitespace().nth(column);
        pids.iter().any(|own| Some(own.as_str()) == pid)
    });
    Ok(lines(std::iter::once(header).chain(rows)))
}

fn lines<'a>(lines: impl Iterator<Item = &'a str>) -> String {
    lines.flat_map(|line| [line, "\n"]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_rows_of_the_container_are_kept() {
        let pids = ["7".to_owned()];
        let table = "UID PID CMD\n7 1 init\n0 7 sh -c x\n";
        assert_eq!(rows_of(&pids, table).unwrap(), "UID PID CMD\n0 7 sh -c x\n");
        assert!(rows_of(&pids, "CMD\nsh\n").is_err());
    }
}
