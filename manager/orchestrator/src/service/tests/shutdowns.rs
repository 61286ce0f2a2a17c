//! Hosts shut down and come back.

use std::time::Duration;

use model::ShutdownPhase::{Finished, Running, Stopping};
use model::{
    Dependency, MountKind, MountSpec, NodeState, RestartCondition, ServiceMode, ServiceSpec,
    ShutdownPhase,
};

use super::world::{SICK, World, web};
use crate::shutdown::{self, MOVE_TIMEOUT};

/// Answers a heartbeat, and returns what the node is told to wait for.
fn heartbeat(world: &mut World, id: &str, phase: ShutdownPhase) -> Vec<String> {
    let node = world.state.nodes().get(id).unwrap();
    let progress = shutdown::advance(&world.state, node, phase, world.now);
    world.node(id, |node| node.status.shutdown = progress.shutdown);
    progress.waits_for
}

/// Shuts nodes down together, and returns each set of services that they waited for.
fn shut_down(world: &mut World, nodes: &[&str]) -> Vec<String> {
    let mut waits = Vec::new();
    for _ in 0..10 {
        let mut services = Vec::new();
        for node in nodes {
            services.extend(heartbeat(world, node, Stopping));
        }
        services.sort();
        waits.push(services.join(" "));
        world.run();
    }
    waits.dedup();
    waits
}

fn named(name: &str) -> ServiceSpec {
    ServiceSpec {
        name: name.to_owned(),
        ..web("v1", 1)
    }
}

fn database() -> ServiceSpec {
    let mut spec = named("db");
    spec.task.container.mounts.push(MountSpec {
        kind: MountKind::Volume.into(),
        source: "rows".into(),
        target: "/data".into(),
        ..MountSpec::default()
    });
    spec
}

fn nodes_of(world: &World, id: &str) -> Vec<String> {
    let live = world.tasks(id).into_iter().filter(|task| task.is_live());
    let mut nodes: Vec<_> = live.map(|task| task.node_id).collect();
    nodes.sort();
    nodes
}

#[test]
fn a_task_without_data_serves_until_it_runs_elsewhere() {
    let mut world = World::new(1);
    let id = world.up(named("web"));
    world.run();
    world.join("n2");

    while !heartbeat(&mut world, "n1", Stopping).is_empty() {
        world.settle();
        world.step();
        assert!(world.running(&id, 1) >= 1);
    }
    assert_eq!(nodes_of(&world, &id), ["n2"]);
}

#[test]
fn a_successor_that_never_gets_ready_is_not_waited_for_for_ever() {
    let mut world = World::new(1);
    world.up(named("web"));
    world.run();
    world.join("n2");
    world.images.insert("v1".to_owned(), SICK);

    assert_eq!(shut_down(&mut world, &["n1"]), ["web"]);
    world.pass(MOVE_TIMEOUT);
    assert_eq!(shut_down(&mut world, &["n1"]), ["web", ""]);
}

#[test]
fn every_kind_of_service_comes_back_whatever_its_restart_policy() {
    let global = ServiceSpec {
        mode: Some(ServiceMode::Global(Default::default())),
        ..named("agent")
    };
    for spec in [named("web"), database(), global] {
        for condition in [RestartCondition::None, RestartCondition::OnFailure] {
            let mut spec = spec.clone();
            spec.task.restart.set_condition(condition);
            let mut world = World::new(1);
            let id = world.up(spec.clone());
            world.run();

            assert_eq!(shut_down(&mut world, &["n1"]), [&spec.name, ""]);
            world.seen("n1", NodeState::Down);
            world.pass(Duration::from_mins(10));
            world.seen("n1", NodeState::Ready);
            heartbeat(&mut world, "n1", Running);
            world.run();

            assert_eq!(nodes_of(&world, &id), ["n1"], "{}", spec.name);
        }
    }
}

#[test]
fn a_service_stops_after_its_users_also_across_nodes() {
    for nodes in [&["n1"][..], &["n1", "n2", "n3"]] {
        let mut world = World::new(nodes.len());
        let mut proxy = named("proxy");
        proxy.depends_on.push(Dependency {
            service: "app".to_owned(),
            ..Dependency::default()
        });
        for spec in [database(), named("app"), proxy] {
            world.up(spec);
            world.pass(Duration::from_mins(1));
        }

        let waits = shut_down(&mut world, nodes);
        assert_eq!(waits, ["app db proxy", "app db", "db", ""]);
    }
}

#[test]
fn a_manager_stays_for_other_nodes_until_they_are_finished_or_lost() {
    let mut world = World::new(3);
    world.node("n1", |node| node.member = Some(Default::default()));
    shut_down(&mut world, &["n1", "n2", "n3"]);

    assert_eq!(heartbeat(&mut world, "n1", Finished).len(), 2);
    assert_eq!(heartbeat(&mut world, "n2", Finished).len(), 0);
    assert_eq!(heartbeat(&mut world, "n1", Finished).len(), 1);
    world.seen("n3", NodeState::Down);
    assert_eq!(heartbeat(&mut world, "n1", Finished).len(), 0);
}

#[test]
fn replicas_that_ended_up_on_one_node_are_spread_again() {
    let mut world = World::new(2);
    let id = world.up(web("v1", 2));
    world.run();
    shut_down(&mut world, &["n1"]);
    assert_eq!(nodes_of(&world, &id), ["n2", "n2"]);

    heartbeat(&mut world, "n1", Running);
    world.pass(Duration::from_mins(2));
    assert_eq!(nodes_of(&world, &id), ["n1", "n2"]);
}

#[test]
fn the_tasks_that_cannot_move_are_known_beforehand() {
    let mut world = World::new(1);
    let mut pinned = named("pinned");
    pinned.task.placement.constraints = vec!["node.id == n1".to_owned()];
    for spec in [named("web"), database(), pinned] {
        world.up(spec);
    }
    world.run();
    world.join("n2");

    let node = world.state.nodes().get("n1").unwrap();
    let immovable = shutdown::immovable_tasks(&world.state, node);
    assert_eq!(immovable["db.1"], "its data is on this node");
    assert_eq!(immovable["pinned.1"], "no other node can run it");
    assert_eq!(immovable.len(), 2);
}
