//! `minirun spec`

use std::io::Write;
use std::path::PathBuf;

use lexopt::prelude::*;
use nix::unistd::{getegid, geteuid};

use super::arguments::{usage, value};
use super::global::Global;
use crate::error::{Error, ErrorKind, Result};
use crate::spec::template;

pub(super) const HELP: &str = "\
Create a config.json to start from

Usage: minirun spec [OPTIONS]

Options:
  -b, --bundle DIR  Write it to this directory (default: the working directory)
      --rootless    Write one that works without root
";

pub(super) fn run(_: &Global, parser: &mut lexopt::Parser) -> Result<i32> {
    let mut bundle = PathBuf::from(".");
    let mut config = template::template();
    while let Some(argument) = parser.next().map_err(usage)? {
        match argument {
            Long("bundle") | Short('b') => bundle = PathBuf::from(value(parser)?),
            Long("rootless") => config = template::rootless(geteuid().as_raw(), getegid().as_raw()),
            other => return Err(usage(other.unexpected())),
        }
    }
    let path = bundle.join("config.json");
    let text = serde_json::to_string_pretty(&config)
        .map_err(|error| Error::caused(ErrorKind::Io, "write the template", error))?;
    // Never overwrites an existing file.
    let file = std::fs::File::create_new(&path);
    file.and_then(|mut file| writeln!(file, "{text}"))
        .map_err(Error::sys("write", path.display()))?;
    Ok(0)
}
