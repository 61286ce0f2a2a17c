//! One stack can't keep the leader from working for the others.

use std::time::Duration;

use model::{DeployKey, NetworkSpec, StackSpec};
use orchestrator::keys;
use world::specs::{attached, published, replicated, stack};
use world::{Behaviour, World};

/// A stack that uses all default quotas of a deploy key, and whose tasks fail all the time.
fn hostile(round: u64) -> StackSpec {
    let service = |number: u64| {
        let mut spec = replicated(&format!("evil_{number}"), "crash", 4);
        spec.task.force = round;
        spec.task.restart.delay_ms = 1;
        spec = attached(spec, &format!("evil_{}", number % 10));
        if number < 20 {
            published(spec, 0)
        } else {
            spec
        }
    };
    let mut spec = stack("evil", (0..50).map(service).collect());
    spec.networks = (0..10).map(network).collect();
    spec
}

fn network(number: u64) -> NetworkSpec {
    NetworkSpec {
        name: format!("evil_{number}"),
        ..NetworkSpec::default()
    }
}

/// Returns the simulated time from the loss of a node until its task runs on another one.
fn replacement_time(is_attacked: bool) -> Duration {
    let mut world = World::new(1);
    for name in ["n1", "n2", "n3"] {
        world.node(name, &[]);
    }
    world.image("crash", Behaviour::ending(100, 1));
    world
        .deploy(&stack("shop", vec![replicated("shop/web", "web", 1)]))
        .unwrap();
    world.run_for(Duration::from_secs(10));
    let key = DeployKey {
        stacks: vec!["evil".to_owned()],
        ..DeployKey::default()
    };
    let mut too_much = hostile(0);
    too_much.networks = (0..4096).map(network).collect();
    assert!(keys::check_spec(world.view(), &key, &too_much).is_err());

    let old = world.running("shop/web").remove(0);
    let node = world
        .view()
        .nodes()
        .get(&old.node_id)
        .unwrap()
        .description
        .hostname
        .clone();
    world.crash_node(&node);
    let began = world.now();
    let mut round = 0;
    while world
        .running("shop/web")
        .iter()
        .all(|task| task.id == old.id)
    {
        if is_attacked && round % 10 == 0 {
            keys::check_spec(world.view(), &key, &hostile(round)).unwrap();
            world.deploy(&hostile(round)).unwrap();
        }
        world.run_for(Duration::from_millis(500));
        round += 1;
        assert!(round < 500, "the task is not replaced");
    }
    world.now() - began
}

#[testkit::settings(tier = release)]
#[test]
fn a_task_is_replaced_in_time_beside_a_hostile_stack() {
    let quiet = replacement_time(false);
    let attacked = replacement_time(true);
    assert!(
        attacked <= quiet * 3 / 2,
        "{attacked:?} instead of {quiet:?}"
    );
}
