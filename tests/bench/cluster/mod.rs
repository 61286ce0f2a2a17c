//! Times and memory of a cluster: of the managers' group beside etcd's, of services beside Docker
//! Swarm's, each measured in the same run, on the same disk, in turns.
//!
//! Groups are of three on loopback, with TLS between clients and members and between members, and
//! put what they acknowledge on the disk first. Services run in a lab: daemons and containers as
//! anywhere, each node a host of its own. Hollow agents (`MINI_HOLLOW_AGENTS`, 1,000) are nodes
//! without containers, each with its own certificate and connections. A row says `ok` when it is
//! within its bar. What daemons keep until reboot is in memory, as `/run` is on any host.

mod create;
mod etcd;
mod failover;
mod gates;
mod group;
mod hollow;
mod images;
mod lab;
mod log;
mod memory;
mod ours;
mod restart;
mod scheduler;
mod services;
mod swarm;
mod work;

use std::path::Path;

use crate::report::Report;
use crate::row::{self, Row};

pub(crate) use hollow::{FLEET, fleet};

/// Where the managers keep their state: a real disk.
const DISK: &str = "/var/tmp";

type Measure = fn(&Path) -> Vec<Row>;

/// Every row, by the name that selects it.
pub(crate) const ROWS: [(&str, Measure); 12] = [
    ("writes", |disk| block_on(work::rows(disk))),
    ("failover", |disk| block_on(failover::rows(disk))),
    ("manager-memory", |disk| block_on(memory::rows(disk))),
    ("restart", |disk| block_on(restart::rows(disk))),
    ("create", |_| block_on(create::rows())),
    ("swarm", |_| block_on(swarm::rows())),
    ("gates", |_| block_on(gates::rows())),
    ("scheduler", |_| scheduler::rows()),
    ("images", images::rows),
    ("hollow", |disk| block_on(hollow::rows(disk))),
    ("dashboard", |disk| block_on(hollow::dashboard::rows(disk))),
    ("dashboard-applications", |disk| {
        block_on(hollow::dashboard::application_rows(disk))
    }),
];

pub(crate) fn block_on<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build();
    runtime.expect("a runtime").block_on(work)
}

pub(crate) fn measure(report: &mut Report) {
    for (name, measure) in ROWS {
        report.add(name, || {
            let disk = tempfile::TempDir::with_prefix_in("mini-bench-", DISK).expect("a directory");
            row::table(name, measure(disk.path()))
        });
    }
}
