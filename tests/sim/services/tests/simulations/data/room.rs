//! Tasks with data find room where their data is.

use model::VolumePolicy;
use model::volume::ReplicationPolicy;
use orchestrator::volumes::{Policies, service_problems};
use world::VolumeWorld;
use world::specs::{probed, reserving};

use super::*;

#[test]
fn a_node_that_is_short_of_memory_gets_only_the_tasks_that_need_it() {
    let mut world = cluster(1);
    start(&mut world, db("tables"));
    let home = nodes_of(&world, "db").remove(0);
    world.change_node(&home, |node| node.status.short_of_memory = true);

    world.update("db", |spec| spec.task.container.image = "db:2".to_owned());
    start(&mut world, replicated("web", "web", 6));
    assert!(world.status("db").converged && world.status("web").converged);
    assert!(!nodes_of(&world, "web").contains(&home));
    assert_eq!(nodes_of(&world, "db"), [home]);
}

#[test]
fn a_replaced_replica_does_not_take_the_room_of_a_failover() {
    let mut world = with_databases(&["db"]);
    world
        .create(reserving(replicated("web", "web", 2), 3 << 30))
        .unwrap();
    world.run_for(LONG);
    assert_eq!(problems(&world), "");

    // The node returns before its volume has failed over, and still runs its old replica.
    world.partition("n1");
    world.run_for(Duration::from_secs(35));
    world.heal("n1");
    world.run_for(LONG);
    assert_eq!(nodes_of(&world, "db"), ["n1"]);
    assert_eq!(problems(&world), "");

    world.crash_node("n1");
    world.run_for(2 * LONG);
    assert_eq!(nodes_of(&world, "db"), ["n2"]);
    assert_eq!(nodes_of(&world, "web"), ["n2"]);
}

#[test]
fn the_room_is_given_away_last_and_its_lack_is_a_problem() {
    let mut world = with_databases(&["db", "queue"]);
    world.node("n3", &[]);
    world
        .create(reserving(replicated("web", "web", 2), 3 << 30))
        .unwrap();
    world.run_for(LONG);
    assert_eq!(nodes_of(&world, "web"), ["n3", "n3"]);
    assert_eq!(problems(&world), "");

    world.scale("web", 3);
    world.run_for(LONG);
    assert!(world.status("web").converged);
    assert!(problems(&world).contains("n2 has no room"));
}

/// Returns two nodes of 8 GiB. Each database reserves 3 GiB on `n1`, and fails over to `n2`.
fn with_databases(names: &[&str]) -> VolumeWorld {
    let mut world = VolumeWorld::new(World::new(1));
    world.node("n1", &[]);
    for &name in names {
        let mut spec = probed(mounting(replicated(name, "db", 1), name));
        spec.task.placement.at_most_one = true;
        spec.volumes = vec![VolumePolicy {
            source: name.into(),
            replication: Some(ReplicationPolicy {
                copies: 1,
                every_ms: 5000,
                failover_age_ms: 3_600_000,
                bandwidth: 1,
            }),
            backup: None,
        }];
        world.create(reserving(spec, 3 << 30)).unwrap();
    }
    world.run_for(LONG);

    world.node("n2", &[]);
    world.run_for(LONG);
    world
}

fn problems(world: &World) -> String {
    let view = world.view();
    service_problems(view, &Policies::of(view), &world.service("db"), world.now()).join("\n")
}
