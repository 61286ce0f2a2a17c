#![forbid(unsafe_code)]

//! Moves and replicates a database that commits all the time, and causes random faults meanwhile.
//!
//! ```text
//! volume-chaos SEED FAULTS
//! ```
//!
//! The seed decides the database and the faults. After each fault, exactly one database must run,
//! with every acknowledged commit, or after a failover with all up to the time that is reported.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::Duration;

use tests::databases::LedgerCluster;
use tests::random::Random;

const DATABASES: [&str; 4] = ["postgres", "mariadb", "sqlite", "lmdb"];

/// Words in the progress of a move, in their order.
const STEPS: [&str; 6] = [
    "preparing",
    "copying",
    "stopping",
    "last changes",
    "switching",
    "starting",
];

/// The verbs of `minictl lab` that cause a fault, and that end it.
const FAULTS: [(&str, &str); 3] = [
    ("kill", "start"),
    ("pause", "unpause"),
    ("partition", "heal"),
];

fn main() {
    let numbers: Result<Vec<usize>, _> = std::env::args().skip(1).map(|arg| arg.parse()).collect();
    let Ok(&[seed, faults]) = numbers.as_deref() else {
        eprintln!("usage: volume-chaos SEED FAULTS");
        std::process::exit(2);
    };
    let mut random = Random::new(seed as u64);
    let kind = DATABASES[seed % DATABASES.len()];
    let mut lab = LedgerCluster::start(3, 3).expect("root");
    lab.deploy(
        kind,
        "x-replicate: {extra-copies: 2, every: 3s, failover: {max-age: 10m}}",
        "",
    );
    let mut outcomes = BTreeMap::<_, usize>::new();
    for number in 1..=faults {
        lab.wait_for_copies(&lab.others());
        let fault = *random.one_of(&FAULTS);
        print!("#{number} {} ", fault.0);
        let outcome = match random.below(10) {
            0 => lose_node(&mut lab, fault),
            _ => disturb_move(&mut lab, fault, &mut random),
        };
        println!(": {outcome}");
        *outcomes.entry(outcome).or_default() += 1;
    }
    println!(
        "seed {seed}, {kind}: ok after {faults} faults and {} commits: {outcomes:?}",
        lab.entries().len()
    );
}

fn repair(lab: &LedgerCluster, verb: &str, node: &str) {
    lab.cluster
        .lab(verb, if verb == "heal" { "" } else { node })
        .ok();
    for node in lab.workers.iter().map(String::as_str).chain([node]) {
        lab.cluster.wait_until_ready(&lab.manager, node);
    }
}

fn lose_node(lab: &mut LedgerCluster, (cause, end): (&str, &str)) -> &'static str {
    let home = lab.home();
    lab.cluster.lab(cause, &*home).ok();
    lab.wait_for("it fails over", |row| row["Node"] != *home);
    print!("its node, which keeps {} later commits", lab.check(true));
    repair(lab, end, &home);
    for volume in ["s_data", "s_other"] {
        let list = format!("volume snapshots --format {{{{.Name}}}} {volume}");
        lab.wait_for_copies(std::slice::from_ref(&home));
        let kept = lab.minictl(&list).ok().lines();
        assert!(volume != "s_data" || kept.len() == 1, "{kept:?}");
        for snapshot in &kept {
            drop(
                lab.minictl(&format!("volume rm-snapshot {volume} {snapshot}"))
                    .ok(),
            )
        }
    }
    lab.check(false);
    "failed over"
}

fn disturb_move(
    lab: &mut LedgerCluster,
    (cause, end): (&str, &str),
    random: &mut Random,
) -> &'static str {
    let source = lab.home();
    let target = random.one_of(&lab.others()).clone();
    let leader = lab.cluster.leader(&lab.manager);
    lab.manager = if leader == "node1" { "node2" } else { "node1" }.to_owned();
    let (role, victim) = *random.one_of(&[
        ("source", &source),
        ("target", &target),
        ("leader", &leader),
    ]);
    let steps = &STEPS[random.below(STEPS.len())..];
    print!("the {role} at {:?}", steps[0]);

    let mut moving = lab
        .cluster
        .spawn(&lab.manager, ["volume", "move", "s_data", &target]);
    while !moving.has_ended() && !steps.iter().any(|step| moving.stderr().contains(step)) {
        sleep(Duration::from_millis(2));
    }
    lab.cluster.lab(cause, &**victim).ok();
    // Now and then it lasts until the node is down, but never until it would fail over.
    sleep(Duration::from_millis(if random.below(8) == 0 {
        18_000
    } else {
        random.between(0, 3000) as u64
    }));
    repair(lab, end, victim);
    let moved = moving.wait_for(Duration::from_secs(300));
    lab.check(false);
    let home = lab.home();
    if moved.code == 0 {
        assert_eq!(home, target, "{moved}");
        return "moved";
    }
    print!(
        " ({})",
        moved
            .stderr
            .split("minictl: ")
            .last()
            .unwrap_or_default()
            .trim()
            .replace('\n', ". ")
    );
    assert!(
        !moved.stderr.contains("The volume is on")
            || moved.stderr.contains(&format!("is on {home}")),
        "{moved}"
    );
    "reported a failure"
}
