//! Some of the scripts that `make scenarios` runs by the thousand.

use scenario::campaign::findings;
use scenario::{Kind, Stage, generate};
use world::operator::Simulation;

/// The promises that the product is known to break. A kind leaves this list with its fix.
const KNOWN: &[Kind] = &[
    Kind::FormerServiceWrites,
    Kind::TwoVersionsWrite,
    Kind::TwoStacksWrite,
    Kind::TwoHostsWrite,
    Kind::OlderCopyWins,
    Kind::RowsDestroyed,
    Kind::LeftWithVolume,
    Kind::RemovedWithVolume,
    Kind::StuckOnBadDisk,
    Kind::CopyWithoutImage,
    Kind::ReplicationEndedSilently,
    Kind::BackupsEndedSilently,
    Kind::LastGoodLost,
];

#[test]
fn random_commands_break_no_promise() {
    for seed in 0..24 {
        let script = generate(seed, 30, Stage::Simulation);
        let mut found = findings(Simulation::default, &script);
        found.retain(|finding| !KNOWN.contains(&finding.violation.kind));
        if let Some(first) = found.first() {
            panic!(
                "seed {seed}: {:?}\n--script '{}'",
                first.violation, first.script
            );
        }
    }
}

/// A driver that refuses everything, or writes nothing, would break no promise either.
#[test]
fn simulated_rows_follow_a_move_and_a_failover() {
    let script = "up shop copies=2 failover=true; move copy; snapshot; power-off home; wait";
    let mut simulation = Simulation::default();
    scenario::run(&mut simulation, &script.parse().unwrap(), false, |_, _| {
        true
    });
    let seen = scenario::Driver::observe(&mut simulation);
    let mut writers = seen.containers().filter(|(_, found)| found.mount.is_some());
    let (host, _) = writers.next().expect("a task writes");
    let rows = host.live("shop_data").expect("it has the volume");
    let lines: Vec<usize> = rows.iter().map(|row| row.line).collect();
    // The row before the power cut had not been replicated.
    assert_eq!(lines, [0, 1, 4]);
    assert_ne!(rows[0].node, rows[1].node);
    assert_ne!(rows[1].node, rows[2].node);
}
