//! `minirun update`

use std::io::Read;

use lexopt::prelude::*;
use oci_spec::runtime::LinuxResources;
use serde::Deserialize;
use serde_json::{Value as Json, json};
use spec::size::ByteSize;

use super::arguments::{Id, parsed, text, usage};
use super::global::Global;
use crate::error::{Error, ErrorKind, Result};

pub(super) const HELP: &str = "\
Update the limits of a container

Usage: minirun update [OPTIONS] ID

Options:
  -r, --resources FILE               Read the limits from this JSON file, or - for standard input
                                     (linux.resources in the OCI runtime specification)
      --memory BYTES                 Limit the memory: 104857600, 100M, or -1 for no limit
      --memory-reservation BYTES     Reserve memory for when the host runs low
      --memory-swap BYTES            Limit memory and swap together
      --cpu-period MICROSECONDS      Set the period of the CPU quota
      --cpu-quota MICROSECONDS       Limit the CPU time in each period
      --cpu-share WEIGHT             Set the share of CPU time relative to other containers
      --cpu-burst MICROSECONDS       Allow this much unused quota to be used in a later period
      --cpu-idle 0|1                 Run only when the CPU would otherwise be idle
      --cpu-rt-period MICROSECONDS   Set the period for realtime processes
      --cpu-rt-runtime MICROSECONDS  Limit the CPU time of realtime processes in each period
      --cpuset-cpus LIST             Use only these CPUs: 0-3, 0,2
      --cpuset-mems LIST             Use only these memory nodes: 0-3, 0,1
      --pids-limit COUNT             Limit the number of processes and threads
      --blkio-weight WEIGHT          Set the share of block I/O relative to other containers
";

/// Options with a number, and their path in the resources.
const NUMBERS: [(&str, &str, &str); 12] = [
    ("memory", "memory", "limit"),
    ("memory-reservation", "memory", "reservation"),
    ("memory-swap", "memory", "swap"),
    ("cpu-period", "cpu", "period"),
    ("cpu-quota", "cpu", "quota"),
    ("cpu-share", "cpu", "shares"),
    ("cpu-burst", "cpu", "burst"),
    ("cpu-idle", "cpu", "idle"),
    ("cpu-rt-period", "cpu", "realtimePeriod"),
    ("cpu-rt-runtime", "cpu", "realtimeRuntime"),
    ("pids-limit", "pids", "limit"),
    ("blkio-weight", "blockIO", "weight"),
];
const WORDS: [(&str, &str, &str); 2] = [
    ("cpuset-cpus", "cpu", "cpus"),
    ("cpuset-mems", "cpu", "mems"),
];

pub(super) fn run(global: &Global, parser: &mut lexopt::Parser) -> Result<i32> {
    let mut id = Id::default();
    let mut resources = json!({});
    while let Some(argument) = parser.next().map_err(usage)? {
        match argument {
            Long("resources") | Short('r') => resources = read(&text(parser)?)?,
            Long(name) => {
                let name = name.to_owned();
                if let Some((_, section, key)) = NUMBERS.iter().find(|(known, ..)| *known == name) {
                    resources[section][key] = match *section {
                        "memory" => bytes(&text(parser)?)?,
                        _ => json!(parsed::<i64>(parser)?),
                    };
                } else if let Some((_, section, key)) =
                    WORDS.iter().find(|(known, ..)| *known == name)
                {
                    resources[section][key] = json!(text(parser)?);
                } else {
                    return Err(usage(Long(&name).unexpected()));
                }
            }
            Value(given) => id.set(given)?,
            other => return Err(usage(other.unexpected())),
        }
    }
    let id = id.get()?;
    let mut limits = LinuxResources::deserialize(&resources)
        .map_err(|error| Error::caused(ErrorKind::InvalidSpec, "not valid resources", error))?;
    global.runtime.running_init(&id)?;
    let config = global.runtime.stored_spec(&id)?;
    crate::spec::honour_zero_pids(config.version(), &resources, &mut limits);
    global.runtime.update(&id, &limits).map(|()| 0)
}

fn bytes(text: &str) -> Result<Json> {
    match text.parse() {
        _ if text == "-1" => Ok(json!(-1)),
        Ok(ByteSize(bytes)) => Ok(json!(bytes)),
        Err(error) => Err(Error::invalid(error.to_string())),
    }
}

fn read(path: &str) -> Result<Json> {
    let mut text = Vec::new();
    match path {
        "-" => std::io::stdin().read_to_end(&mut text).map(drop),
        path => std::fs::read(path).map(|read| text = read),
    }
    .map_err(Error::sys("read", path))?;
    serde_json::from_slice(&text)
        .map_err(|error| Error::caused(ErrorKind::InvalidSpec, format!("read {path}"), error))
}
