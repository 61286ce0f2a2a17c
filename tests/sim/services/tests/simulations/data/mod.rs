//! A task never starts on an empty copy of its data.

mod first_placement;
mod moving;
mod random;
mod room;
mod snapshots;
mod staying;
mod writers;

use std::time::Duration;

use model::ServiceSpec;
use world::specs::{mounting, replicated, where_};
use world::{Behaviour, World};

const NODES: [&str; 3] = ["n1", "n2", "n3"];
/// Long enough for a node to be down, and for every restart.
const LONG: Duration = Duration::from_mins(2);

/// Returns a world with three nodes. The image `declares` has a volume, and `job` ends by itself.
fn cluster(seed: u64) -> World {
    let mut world = World::new(seed);
    for node in NODES {
        world.node(node, &[]);
    }
    let declares = Behaviour {
        volumes: vec!["/var/lib/db".to_owned()],
        ..Behaviour::default()
    };
    world.image("declares", declares);
    world.image("job", Behaviour::ending(100, 0));
    world
}

/// The service `db` with one replica and this mount.
fn db(source: &str) -> ServiceSpec {
    mounting(replicated("db", "db", 1), source)
}

/// Creates a service, lets it settle, and returns the warnings.
fn start(world: &mut World, spec: ServiceSpec) -> String {
    let warnings = world.create(spec).unwrap();
    world.run_for(LONG);
    warnings.join("\n")
}

/// Makes a node the scheduler's last choice.
fn crowd(world: &mut World, node: &str) {
    let constraint = format!("node.hostname == {node}");
    start(world, where_(replicated("crowd", "web", 4), &constraint));
}

/// The nodes of the running tasks of a service, by slot.
fn nodes_of(world: &World, service: &str) -> Vec<String> {
    let tasks = world.running(service);
    tasks.iter().map(|task| task.node_id.clone()).collect()
}

#[track_caller]
fn assert_waits(world: &World, service: &str, words: &str) {
    let status = world.status(service);
    let says_why = status
        .reasons
        .iter()
        .any(|reason| reason.detail.contains(words));
    assert!(
        says_why && status.failing && !status.converged,
        "{status:#?}"
    );
}
