//! Times and memory of ours beside those of Docker, podman, containerd, buildah, skopeo, runc and
//! crun, measured in the same run.
//!
//! `MINI_DOCKER` is the directory that `tests/setup/docker` prints, `MINI_CRUN` and `MINI_PODMAN`
//! are what `tests/setup/newest` prints.
//!
//! Ours and the peer take turns, round after round, with a pause before each start: back-to-back
//! starts hide what a first start costs. A row says `ok` when it is within its bar. Everything runs
//! on a host of its own, as in the tests.

mod api;
pub(crate) mod containers;
mod images;
mod podman;
mod remote;
mod rows;
mod runtimes;

use crate::report::Report;
use crate::row::{self, Row};

type Measure = fn(&rows::Bench<'_>) -> Vec<Row>;

/// Every row, by the name that selects it.
pub(crate) const ROWS: [(&str, Measure); 15] = [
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
    ("docker-build", images::docker_build),
    ("ssh", remote::rows),
    ("push", images::push),
    ("pull", images::pull),
];

pub(crate) fn measure(report: &mut Report) {
    if !ROWS.iter().any(|(name, _)| report.wants(name)) {
        return;
    }
    let mut host = tests::Host::start().expect("root");
    host.allow_leaks();
    let bench = rows::Bench::prepare(&mut host);
    for (name, measure) in ROWS {
        report.add(name, || row::table(name, measure(&bench)));
    }
    bench.finish();
}

/// Starts `minid`, which makes the host a server.
pub(crate) fn start_daemon(host: &tests::Host) -> tests::Running {
    let minid = host.spawn_script("exec minid");
    tests::eventually("minid runs", || {
        host.run_root().join("minid.sock").exists().then_some(())
    });
    minid
}
