//! Services that share a namespace or volumes are placed, replaced and brought back together.

use std::time::Duration;

use model::{Availability, FailureAction, RestartCondition, ServiceSpec, ShareKind, TaskState};
use orchestrator::stack::Operation;
use proptest::prelude::*;
use world::specs::{mounting, replicated, reserving, sharing, stack, where_};
use world::{Behaviour, World};

const NODES: [&str; 3] = ["n1", "n2", "n3"];
/// Long enough for a node to be down, and for every restart.
const LONG: Duration = Duration::from_mins(7);

fn cluster(seed: u64) -> World {
    let mut world = World::new(seed);
    for node in NODES {
        world.node(node, &[]);
    }
    world.image("crashing", Behaviour::ending(100, 1));
    world.image("short", Behaviour::ending(100, 0));
    world
}

/// Returns `app`, which shares the network of `vpn` and the volumes of `files`, and `agent`, which
/// shares the processes of `app`. `files` ends at once.
fn services(vpn_image: &str, app_image: &str) -> Vec<ServiceSpec> {
    let mut files = replicated("s_files", "short", 1);
    files
        .task
        .restart
        .set_condition(RestartCondition::OnFailure);
    let app = sharing(
        replicated("s_app", app_image, 2),
        ShareKind::Network,
        "s_vpn",
    );

    vec![
        sharing(replicated("s_agent", "agent", 1), ShareKind::Pid, "s_app"),
        sharing(app, ShareKind::Volumes, "s_files"),
        files,
        replicated("s_vpn", vpn_image, 1),
    ]
}

fn deploy(world: &mut World, services: Vec<ServiceSpec>) {
    world.deploy(&stack("s", services)).unwrap();
    world.run_for(LONG);
}

/// Checks that all tasks run, on one node and with the owners that run now. Returns that node.
#[track_caller]
fn whole(world: &World) -> String {
    let mut nodes = Vec::new();
    for (name, replicas) in [("s_vpn", 1), ("s_app", 2), ("s_agent", 1)] {
        let tasks = world.running(name);
        assert_eq!(tasks.len(), replicas, "{:#?}", world.statuses());

        for task in tasks {
            for id in task.owners.values() {
                let owner = world.view().tasks().get(id).unwrap();
                assert_eq!(owner.desired_state(), TaskState::Running, "{task:#?}");
                assert_eq!(owner.node_id, task.node_id);
            }
            nodes.push(task.node_id.clone());
        }
    }

    nodes.dedup();
    assert_eq!(nodes.len(), 1, "{nodes:?}");
    nodes.remove(0)
}

#[derive(Clone, Copy, Debug)]
enum Event {
    UpdateOwner,
    UpdateSharer,
    UpdateBoth,
    BreakOwner,
    Drain(usize),
    Crash(usize),
    Partition(usize),
    KillLeader,
    Operate(&'static [&'static str], Operation),
}

fn events() -> impl Strategy<Value = Vec<(Event, u64)>> {
    let node = || 0..NODES.len();
    let names = proptest::sample::select(vec![
        &["s_vpn"][..],
        &["s_app"],
        &["s_files"],
        &["s_agent", "s_app", "s_files", "s_vpn"],
    ]);
    let operation = proptest::sample::select(vec![
        Operation::Stop { timeout_ms: None },
        Operation::Kill,
        Operation::Pause,
        Operation::Start,
        Operation::RemoveContainers,
    ]);
    let event = prop_oneof![
        2 => (names, operation).prop_map(|(names, operation)| Event::Operate(names, operation)),
        1 => Just(Event::UpdateOwner),
        1 => Just(Event::UpdateSharer),
        1 => Just(Event::UpdateBoth),
        1 => Just(Event::BreakOwner),
        1 => Just(Event::KillLeader),
        1 => node().prop_map(Event::Drain),
        1 => node().prop_map(Event::Crash),
        1 => node().prop_map(Event::Partition),
    ];
    let pause_ms = prop_oneof![0..300_u64, 0..60_000_u64];
    proptest::collection::vec((event, pause_ms), 1..7)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn a_pod_is_whole_again_whatever_happens(seed: u64, events in events(), has_data: bool) {
        let mut world = cluster(seed);
        let files = |vpn: &str, app: &str| {
            let mut all = services(vpn, app);
            if has_data {
                all[0] = mounting(all[0].clone(), "s_data");
            }
            stack("s", all)
        };
        let (mut vpn, mut app) = ("vpn".to_owned(), "app".to_owned());
        world.deploy(&files(&vpn, &app)).unwrap();
        world.run_for(LONG);
        let first_node = whole(&world);

        for (number, (event, pause_ms)) in events.into_iter().enumerate() {
            if matches!(event, Event::UpdateOwner | Event::UpdateBoth) {
                vpn = format!("vpn:{number}");
            }
            if matches!(event, Event::UpdateSharer | Event::UpdateBoth) {
                app = format!("app:{number}");
            }
            match event {
                Event::UpdateOwner | Event::UpdateSharer | Event::UpdateBoth => {
                    world.deploy(&files(&vpn, &app)).unwrap();
                }
                Event::BreakOwner => drop(world.deploy(&files("crashing", &app)).unwrap()),
                Event::Drain(node) => world.availability(NODES[node], Availability::Drain),
                Event::Crash(node) => world.crash_node(NODES[node]),
                Event::Partition(node) => world.partition(NODES[node]),
                Event::KillLeader => world.kill_leader(),
                Event::Operate(names, operation) => drop(world.operate(names, operation)),
            }
            world.run_for(Duration::from_millis(pause_ms));
        }

        for node in NODES {
            world.restart_node(node);
            world.heal(node);
            world.availability(node, Availability::Active);
        }
        world.run_for(LONG);
        world.deploy(&files(&vpn, &app)).unwrap();
        world.run_for(LONG);

        let last_node = whole(&world);
        prop_assert!(!has_data || last_node == first_node);
        prop_assert!(world.settle(LONG));
    }
}

#[test]
fn a_pod_leaves_a_drained_or_dead_node_and_outlasts_a_failed_update() {
    let mut world = cluster(1);
    deploy(&mut world, services("vpn", "app"));
    let first = whole(&world);

    world.availability(&first, Availability::Drain);
    world.run_for(LONG);
    let second = whole(&world);
    assert_ne!(second, first);

    world.crash_node(&second);
    world.run_for(LONG);
    let third = whole(&world);
    assert!(third != first && third != second);

    let mut broken = services("crashing", "app");
    for service in &mut broken {
        let update = service.update.get_or_insert_default();
        update.set_failure_action(FailureAction::Rollback);
    }
    deploy(&mut world, broken);
    assert_eq!(whole(&world), third);
}

#[test]
fn the_needs_of_every_service_choose_the_node() {
    let mut world = cluster(2);
    deploy(&mut world, services("vpn", "app"));

    for node in NODES {
        let mut all = services("vpn", "app");
        all[0] = where_(all[0].clone(), &format!("node.hostname == {node}"));
        deploy(&mut world, all);
        assert_eq!(whole(&world), node);
    }
}

#[test]
fn an_owner_goes_to_the_data_of_a_service_that_joins_it() {
    let mut world = cluster(3);
    let app = mounting(replicated("s_app", "app", 1), "s_data");
    let vpn = replicated("s_vpn", "vpn", 1);
    let apart = vec![
        where_(app.clone(), "node.hostname == n1"),
        where_(vpn.clone(), "node.hostname == n2"),
    ];
    deploy(&mut world, apart);

    deploy(
        &mut world,
        vec![sharing(app, ShareKind::Network, "s_vpn"), vpn],
    );
    for name in ["s_app", "s_vpn"] {
        assert_eq!(
            world.running(name)[0].node_id,
            "n1",
            "{:#?}",
            world.statuses()
        );
    }
}

#[test]
fn a_pod_that_fits_no_node_says_why() {
    let mut world = cluster(4);
    let node = world.view().nodes().get("n1").unwrap();
    let most = node.description.resources.memory_bytes * 2 / 3;

    let app = reserving(replicated("s_app", "app", 1), most);
    let vpn = reserving(replicated("s_vpn", "vpn", 1), most);
    deploy(
        &mut world,
        vec![sharing(app, ShareKind::Network, "s_vpn"), vpn],
    );

    let status = format!("{:?}", world.status("s_vpn"));
    assert!(
        status.contains("insufficient memory for all services"),
        "{status}"
    );
}
