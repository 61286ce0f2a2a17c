//! Volumes move and fail over. The world checks at every tick that each has one writer, which finds
//! all that it should.

use model::OperationKind::{Failover, Move};
use model::volume::ReplicationPolicy;
use model::{Availability, OperationPhase, VolumePolicy};
use orchestrator::volumes::{Policies, departure, status};
use proptest::prelude::*;
use spec::Timestamp;
use world::VolumeWorld;
use world::specs::probed;

use super::*;

/// A database with two volumes, and a service that reads one of them. Returns their node too.
fn shop(seed: u64, copies: u32, failover_age_ms: u64) -> (VolumeWorld, String) {
    let mut spec = probed(mounting(db("tables"), "log"));
    spec.task.placement.at_most_one = true;
    let replication = (copies > 0).then_some(ReplicationPolicy {
        copies,
        every_ms: 5000,
        failover_age_ms,
        bandwidth: 1,
    });
    spec.volumes = vec![VolumePolicy {
        source: "tables".into(),
        replication,
        backup: None,
    }];
    let mut world = VolumeWorld::new(cluster(seed));
    world.create(spec).unwrap();
    world
        .create(mounting(replicated("reader", "web", 1), "log:ro"))
        .unwrap();
    world.run_for(Duration::from_mins(1));
    let home = nodes_of(&world, "db").remove(0);
    (world, home)
}

fn problems(world: &World) -> String {
    let view = world.view();
    status(
        view,
        &Policies::of(view),
        view.volumes().get("tables").unwrap(),
        world.now(),
    )
    .problems
    .join("\n")
}

#[test]
fn a_drain_takes_all_volumes_and_their_users_along() {
    let (mut world, home) = shop(1, 0, 0);
    world.availability(&home, Availability::Drain);
    world.run_for(LONG);
    let new = nodes_of(&world, "db").remove(0);
    assert_eq!((world.processes(&home), world.processes(&new)), (0, 2));
    assert_eq!(world.places("log"), [vec![&*new], vec![]]);
}

#[test]
fn the_source_stays_until_a_task_without_a_health_check_has_run_for_a_while() {
    let mut world = VolumeWorld::new(cluster(1));
    let mut spec = db("tables");
    spec.update = Some(model::UpdateConfig {
        monitor_ms: 100_000,
        ..spec.update_config()
    });
    world.create(spec).unwrap();
    world.run_for(Duration::from_secs(10));
    let home = nodes_of(&world, "db").remove(0);
    world.begin(Move, "tables", "").unwrap();
    world.run_for(Duration::from_secs(80));
    assert_eq!(world.places("tables")[1], [home]);
    world.run_for(Duration::from_secs(80));
    assert!(world.places("tables")[1].is_empty());
}

#[test]
fn a_short_outage_causes_no_failover_while_a_move_has_stopped_the_tasks() {
    let (mut world, home) = shop(1, 2, 3_600_000);
    world.begin(Move, "tables", "").unwrap();
    while world
        .view()
        .operations()
        .iter()
        .all(|operation| operation.phase() < OperationPhase::Finish)
    {
        world.run_for(Duration::from_millis(500));
    }
    world.partition(&home);
    world.run_for(Duration::from_secs(35));
    world.heal(&home);
    world.run_for(Duration::from_mins(1));
    assert!(
        world
            .view()
            .operations()
            .iter()
            .all(|operation| operation.kind() == Move)
    );
    assert_eq!(nodes_of(&world, "db"), [home]);
}

#[test]
fn a_volume_stays_if_its_task_also_writes_to_a_directory() {
    let (mut world, home) = shop(1, 0, 0);
    world.update("db", |spec| *spec = mounting(spec.clone(), "/srv/db"));
    world.run_for(Duration::from_secs(10));
    world.availability(&home, Availability::Drain);
    world.run_for(LONG);
    assert_eq!(nodes_of(&world, "db"), [home]);
    assert!(problems(&world).contains("db.1 also writes to /srv/db"));
}

#[test]
fn a_copy_that_is_too_old_waits_for_a_person() {
    let (mut world, home) = shop(1, 2, 100_000);
    let others = || NODES.into_iter().filter(|node| *node != home);
    others().for_each(|node| world.partition(node));
    world.run_for(LONG);
    assert!(problems(&world).contains("only 0 of its 2 copies"));
    world.crash_node(&home);
    others().for_each(|node| world.heal(node));
    world.run_for(LONG);
    assert!(problems(&world).contains("more than `max-age`"));
    assert_waits(&world, "db", "minictl volume failover");

    world.begin(Failover, "tables", "").unwrap();
    world.run_for(LONG);
    assert!(world.status("db").converged);
}

#[test]
fn a_failover_that_has_failed_for_long_is_still_repeated() {
    let (mut world, home) = shop(1, 2, 100_000);
    world.failing = 1;
    world.crash_node(&home);
    world.run_for(3 * LONG);
    assert!(!world.status("db").converged);
    world.failing = 0;
    world.run_for(LONG);
    assert!(world.status("db").converged);
}

#[test]
fn the_files_of_a_failed_activation_keep_the_age_of_their_copy() {
    let (mut world, home) = shop(1, 1, 3_600_000);
    let holder = world.places("tables")[1][0].to_owned();
    world.partition(&holder);
    let cut_off_at = world.now();
    world.run_for(Duration::from_secs(5));
    world.crash_node(&home);
    world.run_for(Duration::from_mins(1));
    world.heal(&holder);
    let has_reached = |world: &World, phase| {
        let mut operations = world.view().operations().iter();
        operations.any(|operation| operation.phase() == phase)
    };
    while !has_reached(&world, OperationPhase::Activate) {
        world.run_for(Duration::from_millis(500));
    }
    // The node makes its copy the volume, but reports a failure.
    world.failing = 1;
    while !has_reached(&world, OperationPhase::Ended) {
        world.run_for(Duration::from_millis(500));
    }
    world.failing = 0;

    world.run_for(LONG);
    assert_eq!(nodes_of(&world, "db"), [holder]);
    let volume = world.view().volumes().get("tables").unwrap();
    assert!(volume.rewound_to.unwrap() <= cut_off_at);
}

#[test]
fn no_failover_happens_while_a_node_that_answers_has_a_newer_one() {
    let (mut world, home) = shop(1, 2, 3_600_000);
    let others: Vec<&str> = NODES.into_iter().filter(|node| *node != home).collect();
    let older = others[0];
    let newer = others[1];
    world.partition(older);
    world.run_for(LONG);
    world.crash_node(&home);
    world.availability(newer, Availability::Pause);
    world.heal(older);
    world.run_for(LONG);
    let refusal = world
        .begin(Failover, "tables", older)
        .unwrap_err()
        .to_string();
    for text in [refusal, problems(&world)] {
        assert!(
            text.contains(&format!("{newer} has a newer copy")),
            "{text}"
        );
    }
    let node = world.view().nodes().get(newer).unwrap();
    let stuck = departure(world.view(), node, world.now()).stuck;
    assert!(stuck[0].contains("it has the newest copy"), "{stuck:?}");

    world.availability(newer, Availability::Active);
    world.run_for(LONG);
    assert_eq!(nodes_of(&world, "db"), [newer]);
}

#[test]
fn a_task_with_a_lease_has_ended_before_its_successor_starts() {
    let mut world = VolumeWorld::new(cluster(1));
    let mut spec = replicated("db", "db", 1);
    spec.task.placement.at_most_one = true;
    world.create(spec).unwrap();
    world.run_for(Duration::from_secs(5));
    let first = nodes_of(&world, "db");
    world.partition(&first[0]);
    for _ in 0..200 {
        world.run_for(Duration::from_millis(500));
        assert!(
            NODES
                .map(|node| world.processes(node))
                .iter()
                .sum::<usize>()
                <= 1
        );
    }
    assert!(world.status("db").converged && nodes_of(&world, "db") != first);
}

fn repair(world: &mut World, node: &str) {
    world.restart_node(node);
    world.heal(node);
    world.availability(node, Availability::Active);
}

fn apply(world: &mut VolumeWorld, event: u8, node: &str) {
    match event {
        0 => world.crash_node(node),
        1 => world.partition(node),
        2 => world.availability(node, Availability::Drain),
        3 => world.kill_leader_after(2),
        4 => world.update("db", |spec| spec.task.force += 1),
        5 => drop(world.begin(Failover, "log", "")),
        6..=8 => drop(world.begin(Move, "tables", node)),
        _ => repair(world, node),
    }
}

fn events() -> impl Strategy<Value = Vec<(u8, &'static str, u64)>> {
    let pause = prop_oneof![3 => 0..8000_u64, 1 => 0..70_000_u64];
    prop::collection::vec((0..12_u8, prop::sample::select(&NODES[..]), pause), 1..25)
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(12) })]

    #[testkit::settings(tier = release)]
    #[test]
    fn no_write_is_lost_whatever_fails(seed: u64, copies in 0..3_u32, events in events()) {
        let (mut world, _) = shop(seed, copies, 3_600_000);
        world.failing = 12;
        for (event, node, pause_ms) in events {
            apply(&mut world, event, node);
            world.run_for(Duration::from_millis(pause_ms));
        }
        world.failing = 0;
        for node in NODES.into_iter() { repair(&mut world, node); }
        world.run_for(2 * LONG);

        for (name, service) in [("tables", "db"), ("log", "reader")] {
            let [live, copied] = world.places(name);
            prop_assert_eq!(nodes_of(&world, service), live);
            prop_assert_eq!(copied.len(), copies as usize);
            prop_assert_eq!(world.destroyed(name), Vec::<Timestamp>::new());
        }
    }
}
