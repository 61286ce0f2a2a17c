//! Only the services of one version of one stack write to a volume.

use model::StackSpec;
use world::specs::stack;

use super::*;

/// The stack `s`. Services with a `+` write to the volume `data`.
fn file(services: &[&str], prune: bool) -> StackSpec {
    let service = |name: &&str| {
        let spec = replicated(&format!("s_{}", name.trim_end_matches('+')), "slow", 1);
        if name.ends_with('+') {
            mounting(spec, "data")
        } else {
            spec
        }
    };
    StackSpec {
        prune,
        ..stack("s", services.iter().map(service).collect())
    }
}

/// Deploys a file, and checks at every moment that `one` and `other` don't both have the volume.
fn deploy_apart(world: &mut World, spec: &StackSpec, one: &str, other: &str) {
    let writes = |world: &World, service: &str| {
        let tasks = world.view().tasks().iter();
        let mut writers = tasks
            .filter(|task| task.is_live())
            .flat_map(|task| &task.writes);
        writers.any(|writer| writer.service == service)
    };
    assert!(writes(world, one));
    world.deploy(spec).unwrap();
    for _ in 0..600 {
        world.run_for(Duration::from_millis(100));
        assert!(!(writes(world, one) && writes(world, other)));
    }
    assert!(writes(world, other));
}

#[test]
fn a_volume_goes_from_one_service_to_the_next_without_an_overlap() {
    let mut world = cluster(1);
    let slow = Behaviour {
        stop_ms: 5000,
        ..Behaviour::default()
    };
    world.image("slow", slow);
    world.deploy(&file(&["db+"], false)).unwrap();
    world.run_for(LONG);

    let refusal = world.deploy(&file(&["renamed+"], false)).unwrap_err();
    assert!(
        refusal
            .to_string()
            .contains("service s_db of stack s writes to it"),
        "{refusal}"
    );
    deploy_apart(&mut world, &file(&["renamed+"], true), "s_db", "s_renamed");
    deploy_apart(
        &mut world,
        &file(&["renamed", "next+"], false),
        "s_renamed",
        "s_next",
    );

    world.deploy(&file(&["renamed+", "next+"], false)).unwrap();
    world.run_for(LONG);
    assert_eq!(nodes_of(&world, "s_renamed"), nodes_of(&world, "s_next"));
}

#[test]
fn a_rename_is_rolled_back_as_often_as_it_is_deployed() {
    let mut world = cluster(1);
    world.deploy(&file(&["db+"], false)).unwrap();
    world.run_for(LONG);
    for _ in 0..3 {
        world.deploy(&file(&["renamed+"], true)).unwrap();
        world.run_for(LONG);
        world.roll_back_stack("s", None).unwrap();
        world.run_for(LONG);
        assert!(world.status("s_db").converged);
        assert!(world.view().services().named("s_renamed").is_none());
    }
}
