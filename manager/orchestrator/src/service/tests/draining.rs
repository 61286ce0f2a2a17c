//! A task that nodes send to ends when every node sends to others.

use std::time::Duration;

use model::{
    Availability, NodeState, PortSpec, PublishMode, RolloutState, ServiceMode, ServiceSpec, Task,
    TaskState, UpdateConfig, UpdateOrder,
};
use spec::Timestamp;

use super::world::{World, web};
use crate::service::{remove, roll_back};

/// A service that publishes a port on every node.
fn balanced(image: &str, replicas: u64, order: UpdateOrder) -> ServiceSpec {
    let mut spec = web(image, replicas);
    spec.endpoint.ports.push(PortSpec {
        target: 80,
        published: 8080,
        mode: PublishMode::Ingress.into(),
        ..PortSpec::default()
    });
    spec.update = Some(UpdateConfig {
        parallelism: 1,
        order: order.into(),
        ..UpdateConfig::default()
    });
    spec
}

/// A world where it runs on three nodes, and has for a minute; the service.
fn running(replicas: u64, order: UpdateOrder) -> (World, String) {
    let mut world = World::new(3);
    let id = world.up(balanced("v1", replicas, order));
    world.run();
    world.pass(Duration::from_mins(1));
    (world, id)
}

fn scale(world: &mut World, id: &str, replicas: u64) {
    let mut spec = world.service(id).spec.clone();
    spec.mode = Some(ServiceMode::Replicated(model::Replicated { replicas }));
    world.up(spec);
}

/// Describes the tasks that are meant to run, by slot and revision, with what becomes of them.
fn told(world: &World, id: &str) -> Vec<String> {
    let meant = |task: &Task| task.desired_state() <= TaskState::Running;
    let tasks = world.tasks(id).into_iter().filter(meant);
    tasks
        .map(|task| {
            let state = match (task.draining_since, task.status.state()) {
                (None, state) => state.to_string(),
                _ => "draining".to_owned(),
            };
            format!("{}.{} {state}", task.slot, task.revision)
        })
        .collect()
}

fn message(world: &World, id: &str) -> String {
    let rollout = world.service(id).rollout.as_ref();
    rollout.map_or_else(String::new, |rollout| rollout.message.clone())
}

/// Plans and steps one by one until it is so; time passes when there is nothing else to do.
fn until(world: &mut World, id: &str, is_so: impl Fn(&World) -> bool) {
    for _ in 0..100 {
        if is_so(world) {
            return;
        }
        let plan = world.plan(id);
        match plan.is_empty() {
            false => world.take(plan),
            true if world.step() => {}
            true => world.now += Duration::from_secs(1),
        }
    }
    panic!("it never comes to that: {:?}", told(world, id));
}

const LATE: &str = "waiting for node n3 to update its endpoints before old tasks are stopped";

#[test]
fn the_old_task_serves_until_every_node_knows_of_the_new_one() {
    let (mut world, id) = running(2, UpdateOrder::Auto);
    world.deafen("n3");
    world.up(balanced("v2", 2, UpdateOrder::Auto));
    world.run();
    let both = ["1.1 running", "1.2 running", "2.1 running"];
    assert_eq!(told(&world, &id), both);
    // The first new task is watched before anything else is asked.
    world.pass(Duration::from_secs(6));
    assert_eq!(told(&world, &id), both);
    assert!(world.plan(&id).unacknowledged.is_some());
    assert_eq!(message(&world, &id), "1 of 2 tasks are of revision 2");
    world.pass(Duration::from_mins(10));
    assert_eq!(told(&world, &id), both);
    assert_eq!(
        message(&world, &id),
        format!("1 of 2 tasks are of revision 2; {LATE}")
    );
    assert_eq!(world.service(&id).holdup, LATE);
    assert!(
        world.plan(&id).is_empty(),
        "nothing is written while it waits"
    );
    world.deaf.clear();
    world.pass(Duration::from_secs(10));
    assert_eq!(told(&world, &id), ["1.2 running", "2.2 running"]);
    let service = world.service(&id);
    assert_eq!(service.holdup, "");
    let state = service.rollout.as_ref().map(|rollout| rollout.state());
    assert_eq!(state, Some(RolloutState::Completed));
}

#[test]
fn the_old_task_ends_when_every_node_knows_that_it_is_draining() {
    for (order, held) in [
        (UpdateOrder::StartFirst, ["1.1 draining", "1.2 running"]),
        (UpdateOrder::StopFirst, ["1.1 draining", "1.2 ready"]),
    ] {
        let arrange = || {
            let (mut world, id) = running(2, order);
            world.up(balanced("v2", 2, order));
            let is_draining = |world: &World| told(world, &id).contains(&held[0].to_owned());
            until(&mut world, &id, is_draining);
            world.deaf.insert("n3".to_owned(), 1);
            world.pass(Duration::from_mins(1));
            assert_eq!(told(&world, &id)[..2], held, "{order:?}");
            assert!(message(&world, &id).ends_with(LATE), "{order:?}");
            (world, id)
        };
        let done = ["1.2 running", "2.2 running"];
        let (mut world, id) = arrange();
        world.deaf.clear();
        world.pass(Duration::from_secs(10));
        assert_eq!(told(&world, &id), done, "{order:?}");
        let (mut world, id) = arrange();
        world.seen("n3", NodeState::Down);
        world.pass(Duration::from_secs(10));
        assert_eq!(told(&world, &id), done, "a node that is down, {order:?}");
        // A draining task may stay after all.
        let (mut world, id) = arrange();
        let first = world.tasks(&id)[0].id.clone();
        let back = roll_back(&world.state, world.service(&id), world.now);
        world.commit(back.expect("there is something to return to"));
        world.settle();
        assert_eq!(told(&world, &id)[0], "1.1 running", "{order:?}");
        world.deaf.clear();
        world.pass(Duration::from_secs(10));
        assert_eq!(told(&world, &id), ["1.1 running", "2.1 running"]);
        assert_eq!(world.tasks(&id)[0].id, first);
    }
}

#[test]
fn a_slot_is_under_way_until_its_old_task_has_been_told_to_end() {
    let (mut world, id) = running(3, UpdateOrder::Auto);
    world.up(balanced("v2", 3, UpdateOrder::Auto));
    for _ in 0..200 {
        let plan = world.plan(&id);
        match plan.is_empty() {
            false => world.take(plan),
            true if world.step() => {}
            true => world.now += Duration::from_secs(1),
        }
        let told = told(&world, &id);
        let two = |slot: u64| {
            let prefix = format!("{slot}.");
            told.iter().filter(|task| task.starts_with(&prefix)).count() > 1
        };
        assert!((1..=3).filter(|slot| two(*slot)).count() <= 1, "{told:?}");
        let ready = told.iter().filter(|task| task.ends_with(" running"));
        assert!(ready.count() >= 3, "{told:?}");
    }
    world.pass(Duration::from_secs(10));
    assert_eq!(world.running(&id, 2), 3);
}

#[test]
fn a_surplus_task_is_drained_and_may_come_back() {
    let (mut world, id) = running(5, UpdateOrder::Auto);
    let before = world.tasks(&id);
    world.deafen("n3");
    scale(&mut world, &id, 2);
    world.pass(Duration::from_mins(1));
    let draining = told(&world, &id)
        .iter()
        .filter(|task| task.ends_with("draining"))
        .count();
    assert_eq!((draining, world.running(&id, 1)), (3, 5));
    assert_eq!(world.service(&id).holdup, LATE);
    scale(&mut world, &id, 4);
    world.settle();
    assert_eq!(
        told(&world, &id)
            .iter()
            .filter(|task| task.ends_with("draining"))
            .count(),
        1,
        "two are taken back"
    );
    scale(&mut world, &id, 5);
    world.settle();
    let ids = |tasks: &[Task]| tasks.iter().map(|task| task.id.clone()).collect::<Vec<_>>();
    assert_eq!(ids(&world.tasks(&id)), ids(&before));
    assert!(
        world
            .tasks(&id)
            .iter()
            .all(|task| task.draining_since.is_none())
    );
    assert_eq!(world.service(&id).holdup, "");
    scale(&mut world, &id, 2);
    world.settle();
    // One of those that go dies by itself: it just ends.
    let dies = world.tasks(&id);
    let dies = dies.iter().find(|task| task.draining_since.is_some());
    let dies = dies.expect("one is draining").id.clone();
    world.report(&dies, TaskState::Failed);
    world.pass(Duration::from_secs(10));
    assert_eq!(told(&world, &id).len(), 4);
    world.deaf.clear();
    world.run();
    assert_eq!(told(&world, &id).len(), 2);
    assert!(world.plan(&id).is_empty());
}

#[test]
fn the_tasks_of_a_drained_node_serve_until_they_are_replaced_everywhere() {
    let (mut world, id) = running(3, UpdateOrder::Auto);
    let old = world.tasks(&id)[0].clone();
    world.deafen("n3");
    world.available(&old.node_id, Availability::Drain);
    world.run();
    let mut both = vec!["1.1 running", "1.1 running", "2.1 running", "3.1 running"];
    assert_eq!(told(&world, &id), both);
    world.deaf.clear();
    until(&mut world, &id, |world| {
        world
            .tasks(&id)
            .iter()
            .any(|task| task.draining_since.is_some())
    });
    both[0] = "1.1 draining";
    assert_eq!(told(&world, &id), both);
    // The new one dies: the old one is needed again.
    let new = world.tasks(&id)[1].id.clone();
    world.deafen("n3");
    world.report(&new, TaskState::Failed);
    world.settle();
    assert_eq!(told(&world, &id)[0], "1.1 running");
    world.deaf.clear();
    world.pass(Duration::from_mins(1));
    assert_eq!(told(&world, &id).len(), 3);
    let old = world.state.tasks().get(&old.id).cloned();
    assert!(old.is_none_or(|old| old.reason == "moved to another node"));
}

#[test]
fn the_tasks_of_a_leaving_node_are_withdrawn_then_ended_then_replaced() {
    let (mut world, id) = running(3, UpdateOrder::Auto);
    let old = world.tasks(&id)[0].clone();
    world.deafen("n3");
    world.node(&old.node_id, |node| {
        node.spec.availability = Availability::Drain.into();
        node.leaving_since = Some(Timestamp::from_millis(1));
    });
    world.run();
    let others = ["2.1 running", "3.1 running"];
    assert_eq!(told(&world, &id)[0], "1.1 draining");
    assert_eq!(told(&world, &id)[1..], others, "nothing runs beside it");
    world.stubborn.insert(old.id.clone());
    world.deaf.clear();
    world.run();
    assert_eq!(
        told(&world, &id)[0],
        "1.1 ready",
        "it waits for the old one"
    );
    assert_eq!(told(&world, &id)[1..], others);
    let known = world.state.tasks().get(&old.id).expect("it lives");
    assert!(known.reason.ends_with("is leaving the cluster"));
    world.stubborn.clear();
    world.run();
    assert_eq!(told(&world, &id)[0], "1.1 running");
    assert_eq!(told(&world, &id)[1..], others);
}

#[test]
fn a_task_without_clients_is_not_drained() {
    let check = |what: &str, spec: ServiceSpec, act: fn(&mut World, &str), left: usize| {
        let mut world = World::new(3);
        let id = world.up(spec);
        world.run();
        world.pass(Duration::from_mins(1));
        world.deafen("n3");
        act(&mut world, &id);
        world.run();
        let left_over = world.tasks(&id).into_iter().filter(Task::is_wanted).count();
        assert_eq!(left_over, left, "{what}");
    };
    check(
        "it has no endpoints",
        web("v1", 3),
        |world, id| scale(world, id, 1),
        1,
    );
    let on_host = |port: &mut PortSpec| port.mode = PublishMode::Host.into();
    let mut spec = balanced("v1", 3, UpdateOrder::Auto);
    spec.endpoint.ports.iter_mut().for_each(on_host);
    check(
        "ports of the host",
        spec,
        |world, id| scale(world, id, 1),
        1,
    );
    check(
        "it never served",
        balanced(super::world::SICK, 3, UpdateOrder::Auto),
        |world, id| scale(world, id, 1),
        1,
    );
    check(
        "the service goes",
        balanced("v1", 3, UpdateOrder::Auto),
        |world, id| {
            let removing = remove(world.service(id));
            world.commit(removing);
        },
        0,
    );
    check(
        "their node is down",
        balanced("v1", 3, UpdateOrder::Auto),
        |world, id| {
            world.seen("n1", NodeState::Down);
            world.deaf.clear();
            scale(world, id, 1);
        },
        1,
    );
}

#[test]
fn a_lost_task_is_drained_when_its_node_is_back() {
    let (mut world, id) = running(3, UpdateOrder::Auto);
    let lost = world.tasks(&id)[0].clone();
    world.seen(&lost.node_id, NodeState::Down);
    world.run();
    let task = world.state.tasks().get(&lost.id).cloned();
    let task = task.expect("nobody knows what became of it");
    assert_eq!(task.desired_state(), TaskState::Shutdown);
    assert!(task.draining_since.is_some());
    assert_eq!(told(&world, &id).len(), 3, "another one takes its place");
}

#[test]
fn one_per_node_is_drained_where_it_is_not_asked_for_any_more() {
    let mut world = World::new(3);
    let mut spec = balanced("v1", 0, UpdateOrder::Auto);
    spec.mode = Some(ServiceMode::Global(model::Global {}));
    let id = world.up(spec);
    world.run();
    world.deafen("n3");
    world.available("n1", Availability::Drain);
    world.run();
    let draining = |world: &World| -> Vec<String> {
        let tasks = world.tasks(&id).into_iter();
        let draining = tasks.filter(|task| task.draining_since.is_some() && task.is_wanted());
        draining.map(|task| task.node_id).collect()
    };
    assert_eq!(draining(&world), ["n1"]);
    world.available("n1", Availability::Active);
    world.run();
    assert_eq!((draining(&world), world.running(&id, 1)), (vec![], 3));
    world.available("n1", Availability::Drain);
    world.deaf.clear();
    world.run();
    assert_eq!(world.running(&id, 1), 2);
}

#[test]
fn a_reserve_lasts_until_its_reason_is_gone() {
    fn site(image: &str) -> ServiceSpec {
        let mut spec = balanced(image, 1, UpdateOrder::StartFirst);
        spec.endpoint.ports[0].set_mode(PublishMode::Http);
        spec.labels
            .insert("mini.http.keep-old".into(), "15m".into());
        spec
    }
    let stays_after = |change: fn(&mut World, &Task)| {
        let mut world = World::new(3);
        let id = world.up(site("v1"));
        world.run();
        world.up(site("v2"));
        let reserve = |world: &World| {
            let mut tasks = world.tasks(&id).into_iter();
            tasks.find(|task| task.reserved_until().is_some())
        };
        until(&mut world, &id, |world| reserve(world).is_some());

        let task = reserve(&world).unwrap();
        world.stubborn.insert(task.id.clone());
        world.pass(Duration::from_mins(1));
        change(&mut world, &task);
        world.settle();
        reserve(&world).is_some()
    };
    assert!(stays_after(|_, _| {}));
    assert!(!stays_after(|world, _| world.pass(Duration::from_mins(15))));
    assert!(!stays_after(|world, _| drop(world.up(site("v3")))));
    assert!(!stays_after(|world, task| scale(
        world,
        &task.service_id,
        0
    )));
    assert!(!stays_after(
        |world, task| world.available(&task.node_id, Availability::Drain)
    ));
}
