//! Times and memory of ours beside those of Docker, podman, containerd, buildah, skopeo, runc and crun, measured in the same run.
//!
//! ```text
//! bench [ROW]...      rows: none bridge memory runtime lifecycle compose cp idle logs api build push pull (all without arguments)
//! ```
//!
//! `MINI_DOCKER` is the directory that `tests/setup/docker` prints, `MINI_CRUN` and `MINI_PODMAN` are what
//! `tests/setup/newest` prints. `MINI_BENCH_QUICK=1` shortens the rows from `runtime` on.
//!
//! Ours and the peer take turns, round after round, with a pause before each start: back-to-back starts hide what a first start
//! costs. A row says `ok` when it is within its bar. Everything runs on a host of its own, as in the tests.

mod api;
mod containers;
mod images;
mod measure;
mod podman;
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
    println!("{}", table::HEAD);
    let mut is_short = false;
    for (name, measure) in ALL {
        if wanted.is_empty() || wanted.iter().any(|word| word == name) {
            for row in measure(&bench) {
                println!("{row}");
                is_short |= row.is_short();
            }
        }
    }
    bench.finish();
    ExitCode::from(u8::from(is_short))
}
