//! Services that the operator stops, pauses and starts again.

use std::time::Duration;

use model::{Availability, DependencyCondition, StackSpec, StartMode, SuspensionKind, TaskState};
use orchestrator::stack::Operation;
use world::specs::{after, job, probed, replicated, stack};
use world::{Behaviour, World};

const MINUTE: Duration = Duration::from_mins(1);
const STOP: Operation = Operation::Stop { timeout_ms: None };
const ALL: [&str; 4] = ["shop/db", "shop/migrate", "shop/web", "shop_tick"];

fn shop(web_image: &str) -> StackSpec {
    let migrate = job("shop/migrate", "job", 1);
    let web = replicated("shop/web", web_image, 2);
    let mut tick = job("shop_tick", "job", 1);
    "* * * * *".clone_into(&mut tick.schedule);

    let services = vec![
        probed(replicated("shop/db", "db", 1)),
        after(migrate, "shop/db", DependencyCondition::Healthy),
        after(
            web,
            "shop/migrate",
            DependencyCondition::CompletedSuccessfully,
        ),
        tick,
    ];
    stack("shop", services)
}

fn empty_world() -> World {
    let mut world = World::new(1);
    world.node("n1", &[]);
    world.node("n2", &[]);
    world.image("job", Behaviour::ending(1000, 0));
    world
}

fn running_shop() -> World {
    let mut world = empty_world();
    world.deploy(&shop("web:1")).unwrap();
    assert!(world.settle(MINUTE));
    world
}

fn operate(world: &mut World, names: &[&str], operation: Operation) {
    world.operate(names, operation).unwrap();
    assert!(world.settle(MINUTE), "{:?}", world.statuses());
}

/// Returns the IDs of the containers in which a service runs.
fn containers(world: &World, name: &str) -> Vec<String> {
    let tasks = world.running(name);
    let ids = tasks.iter().map(|task| task.status.container_id.clone());
    ids.collect()
}

fn processes(world: &World) -> usize {
    world.processes("n1") + world.processes("n2")
}

#[test]
fn a_stop_outlasts_reboots_and_leaders_and_a_start_brings_back_the_same_containers() {
    let mut world = running_shop();
    let before = ["shop/db", "shop/web"].map(|name| containers(&world, name));
    let migration = world.tasks("shop/migrate");

    operate(&mut world, &ALL, STOP);
    let runs = world.service("shop_tick").job_iteration;
    for node in ["n1", "n2"] {
        world.crash_node(node);
        world.kill_leader();
        world.run_for(2 * MINUTE);
        world.restart_node(node);
    }
    world.run_for(10 * MINUTE);
    assert_eq!(processes(&world), 0);
    assert_eq!(world.service("shop_tick").job_iteration, runs);

    operate(&mut world, &ALL, Operation::Start);
    let after = ["shop/db", "shop/web"].map(|name| containers(&world, name));
    assert_eq!(after, before);
    assert_eq!(world.tasks("shop/migrate"), migration);
    world.run_for(2 * MINUTE);
    assert!(world.service("shop_tick").job_iteration > runs);
}

#[test]
fn a_service_stops_after_those_that_depend_on_it_through_a_job() {
    let mut world = running_shop();
    let slow = Behaviour {
        stop_ms: 5000,
        ..Behaviour::default()
    };
    world.image("web:1", slow);

    world.operate(&ALL, STOP).unwrap();
    world.run_for(Duration::from_secs(2));
    assert_eq!(world.serving("shop/web"), 0);
    assert_eq!(world.serving("shop/db"), 1);

    operate(&mut world, &ALL, Operation::Kill);
    assert_eq!(processes(&world), 0);
}

#[test]
fn a_deployment_starts_a_stopped_service_only_if_it_is_about_that() {
    let only_db = StackSpec {
        services: shop("web:1").services[..1].to_vec(),
        untouched: ALL[1..].iter().map(|name| (*name).to_owned()).collect(),
        ..shop("web:1")
    };
    let commit = |image| StackSpec {
        start: StartMode::Changed.into(),
        ..shop(image)
    };

    for (what, spec, running) in [
        ("up db", only_db, 0),
        ("a commit that leaves it", commit("web:1"), 0),
        ("a commit that changes it", commit("web:2"), 2),
        ("up", shop("web:1"), 2),
    ] {
        let mut world = running_shop();
        operate(&mut world, &["shop/web"], STOP);

        world.deploy(&spec).unwrap();
        assert!(world.settle(5 * MINUTE), "{what}");
        assert_eq!(world.running("shop/web").len(), running, "{what}");
    }
}

#[test]
fn a_drain_starts_nothing_and_the_next_start_uses_another_node() {
    let mut world = running_shop();
    operate(&mut world, &ALL, STOP);

    world.availability("n1", Availability::Drain);
    world.run_for(MINUTE);
    assert_eq!(processes(&world), 0);

    operate(&mut world, &ALL, Operation::Start);
    assert_eq!(world.processes("n1"), 0);
    assert_eq!(world.running("shop/web").len(), 2);
}

#[test]
fn a_paused_service_keeps_its_containers_and_its_replacements_are_paused_too() {
    let mut world = running_shop();
    let before = containers(&world, "shop/web");
    let frozen = |world: &World| {
        let tasks = world.running("shop/web");
        tasks.iter().filter(|task| task.status.paused).count()
    };

    operate(&mut world, &["shop/web"], Operation::Pause);
    world.run_for(10 * MINUTE);
    assert_eq!(containers(&world, "shop/web"), before);
    assert_eq!(frozen(&world), 2);
    assert!(world.operate(&["shop/web"], Operation::Start).is_err());

    world.availability("n1", Availability::Drain);
    world.run_for(5 * MINUTE);
    assert_eq!(world.processes("n1"), 0);
    assert_eq!(frozen(&world), 2);

    world.operate(&["shop/web"], Operation::Unpause).unwrap();
    world.run_for(MINUTE);
    assert_eq!(frozen(&world), 0);
}

#[test]
fn created_services_have_containers_and_start_in_them() {
    let mut world = empty_world();
    let spec = StackSpec {
        start: StartMode::Nothing.into(),
        ..shop("web:1")
    };
    world.deploy(&spec).unwrap();
    assert!(world.settle(MINUTE), "{:?}", world.statuses());
    world.run_for(30 * MINUTE);

    let created = world.tasks("shop/web");
    let states: Vec<TaskState> = created.iter().map(|task| task.status.state()).collect();
    assert_eq!(states, [TaskState::Ready; 2]);
    assert_eq!(processes(&world), 0);

    operate(&mut world, &ALL, Operation::Start);
    let ids: Vec<String> = created.iter().map(|task| task.id.clone()).collect();
    assert_eq!(containers(&world, "shop/web"), ids);
}

#[test]
fn only_a_deployment_brings_back_removed_containers() {
    let mut world = running_shop();
    let before = containers(&world, "shop/web");

    operate(&mut world, &["shop/web"], STOP);
    operate(&mut world, &ALL, Operation::RemoveContainers);
    assert_eq!(world.tasks("shop/web"), []);
    assert_eq!(world.running("shop/db").len(), 1);

    operate(&mut world, &ALL, Operation::Start);
    let web = world.service("shop/web");
    assert_eq!(web.suspended(), Some(SuspensionKind::Removed));

    world.deploy(&shop("web:1")).unwrap();
    assert!(world.settle(MINUTE));
    let after = containers(&world, "shop/web");
    assert!(after.len() == 2 && after.iter().all(|id| !before.contains(id)));
}
