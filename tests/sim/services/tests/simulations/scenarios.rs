//! Some of the scripts that `make scenarios` runs by the thousand.

use scenario::campaign::findings;
use scenario::{Observation, Row, Stage, generate};
use world::operator::Simulation;

/// Shrunk scripts that have broken a promise.
const FOUND: &[&str] = &[
    "up shop; up shop service=store",
    "up shop volume=named; up blog",
    "up shop; cut-off home; up shop version=2; return-first",
    "up shop; cut-off home; scale-to-0 shop; up shop; return-first",
    "up shop copies=1; up shop failover=true; cut-off home; wait",
    "up shop copies=2; wait; cut-off home; up shop failover=true; wait",
    "up shop copies=1 failover=true; run; remove-node home",
    "up shop copies=1; run; up shop failover=true; cut-off home; wait",
    "up shop copies=1; save-managers; cut-off home; failover-on copy; restore-managers; return-first",
    "up shop copies=1 failover=true; save-managers; power-off home; wait; restore-managers; wait",
    "up shop; save-managers; drain home; restore-managers; prune home",
    "up shop; cut-off home & up shop version=2; return-first",
    "up shop copies=1; wait; cut-off home; down shop; up shop; failover",
    "up shop copies=1; wait; cut-off home; keep-failing shop; up shop failover=true; wait",
    "up shop; fill-disk home; up-prune shop service=store; prune home",
    "up shop; registry-away; up-prune shop service=store version=2; leave home",
    "up shop copies=2; wait; cut-off home; up-prune shop service=store failover=true; failover",
    "up shop; leave home",
    "up shop; remove-node home",
    "up shop; break-disk home; move spare",
    "up shop; up shop volume=external; fill-disk home; move spare",
    "up shop copies=1; up blog volume=external",
    "up shop copies=1; up shop copies=0",
    "up shop backup=true; up shop backup=false",
    "up shop; keep-failing shop; rollback shop",
    "up shop copies=1; power-off copy; break-disk home; up shop failover=true; power-off home; return-first; wait; repair-disk",
    "up shop copies=2 failover=true; leave node3; break-disk home; cut-off home; rejoin; repair-disk",
    "up shop copies=1 failover=true; break-disk home; move copy; move copy; fill-disk home; down shop; move copy; prune home; up shop; repair-disk",
    "up shop copies=1; cut-off copy; cut-off home; down shop; failover; remove-node home; return-first; return-first; failover-on copy",
    "up shop copies=1; run; leave home; break-disk home; failover",
    "up shop; snapshot; up shop failover=true; remove-node home; run; rejoin; restore-snapshot; up blog volume=external copies=2",
    "up shop copies=1; scale-to-0 shop; cut-off home & up shop failover=true; run; wait",
    "up shop copies=1; power-off node4; down shop; snapshot; remove-volume home; up shop; move copy; restore-snapshot",
    "up shop; snapshot; move copy; cut-off home & restore-snapshot",
    "keep-failing shop; up blog volume=external; up blog failover=true; up shop; up blog copies=2; cut-off home; up shop; up-prune shop service=store",
    "up shop; up shop service=store; save-managers; drain home; power-off home; restore-managers; up shop; drain home; return-first",
    "up shop copies=1; save-disk home; wait; old-disk; up shop copies=0; move spare",
    "up shop copies=1; save-disk home; wait; old-disk; failover; cut-off home; old-disk",
];

#[testkit::settings(tier = ci)]
#[test]
fn known_regressions_stay_fixed() {
    for text in FOUND {
        let found = findings(Simulation::default, &text.parse().unwrap());
        assert!(found.is_empty(), "{text}: {:?}", found[0].violation);
    }
}

#[testkit::settings(tier = ci)]
#[test]
fn random_commands_break_no_promise() {
    for seed in 0..24 {
        let script = generate(seed, 30, Stage::Simulation);
        if let Some(first) = findings(Simulation::default, &script).first() {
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
    // The row before the power cut had not been replicated.
    assert_eq!(lines_after(script), [0, 1, 4]);
    let rows = rows_after(script);
    assert_ne!(rows[0].node, rows[1].node);
    assert_ne!(rows[1].node, rows[2].node);
}

/// Checks that the failover happens, since waiting for ever would break no promise either.
#[test]
fn a_failover_uses_the_files_that_a_repaired_disk_has_kept() {
    let script = "up shop copies=1; power-off copy; break-disk home; up shop failover=true; \
        power-off home; return-first; wait; repair-disk";
    assert_eq!(lines_after(script), [0, 1, 7]);
}

#[test]
fn a_stopped_service_writes_nothing_until_it_is_started_where_its_data_is() {
    for meanwhile in [
        "move spare",
        "drain home",
        "snapshot",
        "backup",
        "failover",
        "power-off home",
    ] {
        let stopped = format!(
            "up shop copies=1 backup=true failover=true; wait; stop shop; wait; {meanwhile}; wait"
        );
        let script = format!("{stopped}; start shop");
        let found = findings(Simulation::default, &script.parse().unwrap());
        assert!(found.is_empty(), "{script}: {:?}", found[0].violation);
        assert_eq!(lines_after(&script), [0, 1, 6], "{script}");
    }
    assert_eq!(observation_after("up shop; stop shop").problems, [""; 0]);
}

#[test]
fn an_earlier_backup_is_restored_by_its_id() {
    let script = "up shop backup=true; backup; scale-web shop; backup; restore-by-id";
    assert_eq!(lines_after(script), [0, 4]);
}

/// The cluster that was backed up may still be running, and writing to the repository.
#[test]
fn a_restored_cluster_that_gets_a_volume_from_a_backup_writes_none_until_it_takes_over() {
    let restored = "up shop backup=true; backup; save-managers; power-off home; restore-managers; \
        wait; restore-backup";
    let refused = lines_after(&format!("{restored}; backup; restore-backup"));
    assert_eq!(refused, [0, 8]);
    let taken_over = lines_after(&format!("{restored}; take-over; restore-backup"));
    assert_eq!(taken_over, [0, 6, 8]);
}

#[test]
fn a_volume_that_has_gone_back_in_time_goes_on_with_what_a_person_chooses() {
    let replicated = "up shop copies=1; save-disk home; wait; wait; old-disk; wait";
    let backed_up = "up shop backup=true; save-disk home; wait; backup; old-disk; wait";
    let table: [(_, _, &[usize]); 4] = [
        (replicated, "failover", &[0, 1, 2, 6]),
        (replicated, "failover-on home", &[0, 6]),
        (backed_up, "restore-backup", &[0, 1, 2, 6]),
        (backed_up, "failover-on home", &[0, 6]),
    ];

    for (before, choice, lines) in table {
        let script = format!("{before}; {choice}");
        assert_eq!(lines_after(&script), lines, "{script}");
    }
}

#[test]
fn an_old_disk_that_brings_back_a_removed_volume_is_a_problem_with_a_way_out() {
    let script =
        "up shop; save-disk home; down shop; remove-volume home; up shop copies=1; wait; old-disk";
    let problems = observation_after(script).problems.join("\n");
    assert!(problems.contains("an earlier volume"), "{problems}");

    let advice = "down shop; remove-volume home; failover; up shop";
    assert_eq!(lines_after(&format!("{script}; {advice}")), [4, 10]);
}

#[test]
fn the_advice_after_an_old_disk_names_the_newest_data() {
    for (meanwhile, newest) in [
        ("backup; wait", "the copy"),
        (
            "wait; cut-off spare; cut-off copy; backup",
            "the last backup",
        ),
    ] {
        let script = format!("up shop copies=1 backup=true; save-disk home; {meanwhile}; old-disk");
        let problems = observation_after(&script).problems.join("\n");
        assert!(
            problems.contains(&format!("older data than {newest}")),
            "{problems}"
        );
    }
}

#[test]
fn a_migration_runs_again_on_every_way_back() {
    for way_back in [
        "; snapshot; up shop version=2; restore-snapshot",
        "; clock-ahead home; snapshot; up shop version=2; restore-snapshot",
        "; snapshot; up shop version=2; scale-to-0 shop; restore-snapshot; scale-to-1 shop",
        " backup=true; backup; up shop version=2; restore-backup",
        "; save-disk home; up shop version=2; old-disk; wait",
        " copies=2; wait; cut-off spare; cut-off copy; up shop version=2; power-off home; return-first; failover",
        " copies=2 failover=true; wait; cut-off spare; cut-off copy; up shop version=2; power-off home; return-first; wait",
    ] {
        let script = format!("up shop migration=true{way_back}");
        let found = findings(Simulation::default, &script.parse().unwrap());
        assert!(found.is_empty(), "{script}: {:?}", found[0].violation);

        let schemas = observation_after(&script).schemas;
        assert!(
            matches!(&schemas[..], [schema] if schema.found == 2),
            "{script}: {schemas:?}"
        );
    }
}

#[test]
fn data_that_is_newer_than_the_restored_managers_is_a_problem_until_its_version_is_deployed() {
    let script = "up shop migration=true; save-managers; up shop version=2; restore-managers";
    let problems = observation_after(script).problems.join("\n");
    assert!(
        problems.contains("deployment 2 of stack shop"),
        "{problems}"
    );

    assert_eq!(
        observation_after(&format!("{script}; up shop")).problems,
        [""; 0]
    );
}

/// Runs a script, and returns the lines whose rows the task has at its end.
fn lines_after(script: &str) -> Vec<usize> {
    let rows = rows_after(script);
    rows.iter().map(|row| row.line).collect()
}

fn observation_after(script: &str) -> Observation {
    let mut simulation = Simulation::default();
    scenario::run(&mut simulation, &script.parse().unwrap(), false, |_, _| {
        true
    });
    scenario::Driver::observe(&mut simulation)
}

fn rows_after(script: &str) -> Vec<Row> {
    let seen = observation_after(script);
    let mut writers = seen.containers().filter(|(_, found)| found.mount.is_some());
    let (host, _) = writers.next().expect("a task writes");
    host.live("shop_data").expect("it has the volume").to_vec()
}
