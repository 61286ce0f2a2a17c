//! Random failures and commands. No slot ever runs on a second node, and all run again in the end.

use model::{Availability, StackSpec};
use proptest::prelude::*;
use world::specs::{job, probed, stack};

use super::*;

#[derive(Clone, Copy, Debug)]
enum Event {
    Crash(&'static str),
    Partition(&'static str),
    Drain(&'static str),
    Repair(&'static str),
    KillLeaderAfter(u64),
    Deploy { version: u64, replicas: u64 },
    RemoveStack,
}

/// Events, each with the time that passes after it.
fn events() -> impl Strategy<Value = Vec<(Event, u64)>> {
    let node = || prop::sample::select(&NODES[..]);
    let event = prop_oneof![
        1 => node().prop_map(Event::Crash),
        1 => node().prop_map(Event::Partition),
        1 => node().prop_map(Event::Drain),
        3 => node().prop_map(Event::Repair),
        1 => (1..12_u64).prop_map(Event::KillLeaderAfter),
        3 => (0..3_u64, 0..4_u64).prop_map(|(version, replicas)| Event::Deploy { version, replicas }),
        1 => Just(Event::RemoveStack),
    ];
    prop::collection::vec((event, prop_oneof![0..150_u64, 0..40_000_u64]), 1..25)
}

fn shop(version: u64, replicas: u64) -> StackSpec {
    let mut services = vec![
        probed(mounting(
            replicated("s/db", "db", replicas.min(1)),
            "pgdata",
        )),
        mounting(job("s_backup", "job", 1), "pgdata:ro"),
        mounting(replicated("s_files", "db", replicas), "/srv/files"),
        mounting(
            replicated("s_queue", "db", replicas),
            "queue-{{.Task.Slot}}",
        ),
        replicated("s_cache", "declares", replicas.min(1)),
    ];
    for service in &mut services {
        service.task.force = version;
    }
    stack("s", services)
}

fn apply(world: &mut World, event: Event) {
    match event {
        Event::Crash(node) => world.crash_node(node),
        Event::Partition(node) => world.partition(node),
        Event::Drain(node) => world.availability(node, Availability::Drain),
        Event::Repair(node) => {
            world.restart_node(node);
            world.heal(node);
            world.availability(node, Availability::Active);
        }
        Event::KillLeaderAfter(commits) => world.kill_leader_after(commits),
        // This is refused while the stack is being removed.
        Event::Deploy { version, replicas } => drop(world.deploy(&shop(version, replicas))),
        Event::RemoveStack if world.view().stacks().named("s").is_some() => world.remove_stack("s"),
        Event::RemoveStack => {}
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(32) })]

    #[testkit::settings(tier = release)]
    #[test]
    fn no_slot_ever_runs_on_a_second_node(seed: u64, step in 1..6_usize, events in events()) {
        let mut world = cluster(seed);
        world.commit_in_steps_of(step);
        // The managers only know of the volumes of an image after a node has reported them.
        world.deploy(&stack("s", vec![replicated("s_cache", "declares", 1)])).unwrap();
        world.run_for(Duration::from_millis(100));
        for (event, pause_ms) in events {
            apply(&mut world, event);
            world.run_for(Duration::from_millis(pause_ms));
        }
        for node in NODES.into_iter() { apply(&mut world, Event::Repair(node)); }
        world.run_for(LONG);
        world.deploy(&shop(9, 3)).unwrap();
        world.run_for(LONG);
        for (name, status) in world.statuses() {
            prop_assert!(status.converged, "{name}: {status:#?}");
            for slot in (1..=status.wanted).map(|slot| format!("{name}.{slot}")) {
                let nodes = world.has_run_on(&slot);
                prop_assert!(nodes.len() == 1, "{slot} has run on {nodes:?}");
            }
        }
        prop_assert_eq!(world.has_run_on("s_backup.1"), world.has_run_on("s/db.1"));
    }
}
