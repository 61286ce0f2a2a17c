//! What a reboot costs, on the servers with systemd of `tests/servers`.

use std::process::{Command, Stdio};

use crate::row::Bound::Below;
use crate::row::{Bar, Row};

/// The grace period of the task that ignores SIGTERM in the scenario `shutdown`, in seconds.
const GRACE_PERIOD: f64 = 2.0;

pub(crate) fn rows() -> Vec<Row> {
    let reboots = run_case("reboots", "long");
    let shutdown = run_case("shutdown", "node");

    vec![
        Row {
            work: "the node of a site's only replica reboots: failed requests".to_owned(),
            rounds: "1".to_owned(),
            ours: number_after(&reboots, "failed requests: "),
            peer: None,
            unit: "times",
            bar: Bar::limit(Below(1.0)),
        },
        Row {
            work: "the node of a database with failover shuts down: lost commits".to_owned(),
            rounds: "1".to_owned(),
            ours: number_after(&reboots, "lost commits: "),
            peer: None,
            unit: "times",
            bar: Bar::limit(Below(1.0)),
        },
        Row {
            work: "a shutdown with a task that ignores SIGTERM, beyond its grace period".to_owned(),
            rounds: "1".to_owned(),
            ours: number_after(&shutdown, "the shutdown took ") - GRACE_PERIOD,
            peer: None,
            unit: "s",
            bar: Bar::limit(Below(5.0)),
        },
    ]
}

/// Runs one case, and returns its report.
fn run_case(scenario: &str, argument: &str) -> String {
    let output = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../servers/run"))
        .args([scenario, argument])
        .stderr(Stdio::inherit())
        .output()
        .expect("the script can be started");

    let report = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{report}");
    report
}

fn number_after(report: &str, label: &str) -> f64 {
    let (_, rest) = report.split_once(label).expect(label);
    let number = rest.split_whitespace().next().expect(label);
    number.parse().expect(label)
}
