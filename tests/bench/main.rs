//! Times and memory of ours beside those of Docker, containerd, buildah, skopeo, runc and crun, measured in the same run.
//!
//! ```text
//! bench [ROW]...      rows: none bridge memory runtime lifecycle compose cp idle logs api build push pull (all without arguments)
//! ```
//!
//! `MINI_DOCKER` is the directory that `tests/setup/docker` prints, and `MINI_CRUN` what `tests/setup/crun` prints. `MINI_BENCH_QUICK=1`
//! shortens the rows from `runtime` on.
//!
//! Ours and the peer take turns, round after round, with a pause before each start: back-to-back starts hide what a first start
//! costs. A row says `ok` when it is within its bar. Everything runs on a host of its own, as in the tests.

mod api;
mod containers;
mod docker;
mod images;
mod measure;
mod rows;
mod runtimes;
mod table;

use std::process::ExitCode;

use tests::Host;

type Measure = fn(&rows::Bench<'_>) -> Vec<table::Row>;

/// Every row, by the name that selects it.
const ALL: [(&str, Measure); 13] = [
    ("none", rows::none),
    ("bridge", rows::bridge),
    ("memory", rows::memory),
    ("runtime", runtimes::all),
    ("lifecycle", containers::lifecycle),
    ("compose", containers::compose),
    ("cp", containers::copy),
    ("idle", containers::idle),
    ("logs", containers::logs),
    ("api", api::all),
    ("build", images::build),
    ("push", images::push),
    ("pull", images::pull),
];

fn main() -> ExitCode {
    let Some(mut host) = Host::start() else {
        return ExitCode::FAILURE;
    };
    host.allow_leaks();
    let wanted: Vec<String> = std::env::args().skip(1).collect();
    for name in &wanted {
        if !ALL.iter().any(|(known, _)| known == name) {
            eprintln!(
                "bench: no row {name}; there are {}",
                ALL.map(|(known, _)| known).join(" ")
            );
            return ExitCode::from(2);
        }
    }
    let bench = rows::Bench::prepare(&mut host);
    let mut table = table::Table::default();
    for (name, row) in ALL {
        if wanted.is_empty() || wanted.iter().any(|word| word == name) {
            eprintln!("bench: measuring {name} ...");
            table.extend(row(&bench));
        }
    }
    bench.finish();
    println!("{table}");
    ExitCode::from(u8::from(table.is_short()))
}
