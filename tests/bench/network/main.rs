#![forbid(unsafe_code)]
//! What clients notice of updates and faults, and what a request to a published port costs: measured in a lab on this machine,
//! peers in the same run.
//!
//! ```text
//! network-bench [ROW]...      rows: updates hosts programmed throughput (all without arguments)
//! ```
//!
//! The generator is autocannon (`MINI_AUTOCANNON`: its `autocannon.js`), 25 connections that stay, spread over the addresses of three
//! nodes; where connections are new for each request, or the kind of failure matters, it is `load`. The long phases take
//! `MINI_BENCH_SECONDS` (120); with `MINI_BENCH_PHASE` only phases of `updates` whose name has that in it are measured. A row says `ok` when it is within its bar; ends with 1 when one is not.

mod by_hand;
mod column;
mod generator;
mod hosts;
mod phases;
mod programmed;
mod table;
mod throughput;

use std::process::ExitCode;

use table::Table;

type Measure = fn() -> Table;

const ROWS: [(&str, Measure); 4] = [
    ("updates", phases::measure),
    ("hosts", hosts::measure),
    ("programmed", programmed::measure),
    ("throughput", throughput::measure),
];

fn main() -> ExitCode {
    let wanted: Vec<String> = std::env::args().skip(1).collect();
    let known = ROWS.map(|(name, _)| name);
    if let Some(unknown) = wanted.iter().find(|word| !known.contains(&word.as_str())) {
        eprintln!(
            "network-bench: no row {unknown}; there are {}",
            known.join(" ")
        );
        return ExitCode::from(2);
    }
    let mut short = false;
    for (name, measure) in ROWS {
        if wanted.is_empty() || wanted.iter().any(|word| word == name) {
            eprintln!("network-bench: measuring {name} ...");
            let table = measure();
            println!("{table}");
            short |= table.is_short();
        }
    }
    ExitCode::from(u8::from(short))
}
