//! What a release has to prove, and how the old version returns.

use std::time::Duration;

use model::{
    Cause, Listening, PortSpec, PublishMode, ResponseCounts, RolloutState, ServiceSpec, TaskState,
};
use store::Change;

use super::world::{BAD, FLAKY, MISSING, SICK, SLOW, World, web};
use crate::trials::{TaskResponses, Trials};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_mins(1);

/// Returns a world with a running service whose tasks listen on these ports, and the service's ID.
fn running(spec: ServiceSpec, ports: &[u16]) -> (World, String) {
    let mut world = World::new(1);
    world.listening = Some(Listening::new(ports, &[]));
    let id = world.up(spec);
    world.pass(MINUTE);
    (world, id)
}

fn state(world: &World, id: &str) -> RolloutState {
    world.service(id).rollout.as_ref().unwrap().state()
}

#[test]
fn a_service_that_takes_no_connections_never_runs_twice() {
    for (ports, most) in [(&[][..], 1), (&[80], 2)] {
        let (mut world, id) = running(web("v1", 1), ports);
        world.up(web("v2", 1));

        let mut seen = 0;
        for _ in 0..20 {
            world.settle();
            world.step();
            seen = seen.max(world.running(&id, 1) + world.running(&id, 2));
        }
        assert_eq!((seen, world.running(&id, 2)), (most, 1));
    }
}

#[test]
fn a_worker_stays_until_its_successor_could_start() {
    for image in [MISSING, SLOW] {
        let (mut world, id) = running(web("v1", 1), &[]);
        let old = world.tasks(&id).remove(0);
        world.up(web(image, 1));
        world.pass(MINUTE);
        assert!(world.tasks(&id).contains(&old), "{image}");
    }
}

#[test]
fn the_old_version_serves_alone_while_a_failed_update_is_paused() {
    for (ports, image) in [(&[][..], BAD), (&[], FLAKY), (&[80], FLAKY)] {
        let (mut world, id) = running(web("v1", 1), ports);
        world.up(web(image, 1));
        world.pass(SECOND);
        assert_eq!(state(&world, &id), RolloutState::Paused);
        assert_eq!(world.meant(&id), ["1.1 running"], "{ports:?} {image}");

        world.images.insert(image.to_owned(), "repaired");
        world.up(web(image, 1));
        world.pass(MINUTE);
        assert_eq!(world.meant(&id), ["1.2 running"], "{ports:?} {image}");
    }
}

/// Lets the node report that the starting task of a service doesn't listen. Returns the task's ID.
fn report_closed_port(world: &mut World, id: &str) -> String {
    let mut task = world.tasks(id).pop().unwrap();
    assert_eq!(task.status.state(), TaskState::Starting);
    assert_eq!(task.expected_ports.as_ref().unwrap().known, [80]);
    task.status.set_cause(Cause::NotListening);
    world.commit(vec![Change::update(task.clone())]);
    task.id
}

#[test]
fn a_release_that_never_listens_is_rolled_back_but_a_replica_is_left_running() {
    let (mut world, id) = running(web("v1", 1), &[80]);
    world.up(web(SICK, 1));
    world.run();
    report_closed_port(&mut world, &id);
    world.pass(MINUTE / 2);
    assert_eq!(state(&world, &id), RolloutState::Updating);
    world.pass(MINUTE);
    assert_eq!(state(&world, &id), RolloutState::RolledBack);
    assert_eq!(world.meant(&id), ["1.1 running"]);

    world.images.insert("v1".to_owned(), SICK);
    world.up(web("v1", 2));
    world.run();
    let task = report_closed_port(&mut world, &id);
    world.pass(2 * MINUTE);
    let task = world.state.tasks().get(&task).unwrap();
    assert!(task.is_wanted() && task.expected_ports.is_none());
}

#[test]
fn a_release_that_is_busy_before_it_listens_gets_time_unless_it_has_set_a_limit() {
    for (timeout_ms, state_while_busy) in [
        (0, RolloutState::Updating),
        (90_000, RolloutState::RolledBack),
    ] {
        let (mut world, id) = running(web("v1", 1), &[80]);
        let mut migrating = web(SICK, 1);
        migrating.gate.timeout_ms = timeout_ms;
        world.up(migrating);
        world.run();
        let task_id = report_closed_port(&mut world, &id);

        for _ in 0..30 {
            world.pass(20 * SECOND);
            let mut task = model::Task::clone(world.state.tasks().get(&task_id).unwrap());
            task.status.busy_for_ms += 20_000;
            world.commit(vec![Change::update(task)]);
        }
        assert_eq!(state(&world, &id), state_while_busy);
        world.pass(2 * MINUTE);
        assert_eq!(state(&world, &id), RolloutState::RolledBack);
    }
}

#[test]
fn the_old_task_of_a_site_stays_until_the_new_one_has_answered_under_any_leader() {
    let site = |image| {
        let mut spec = web(image, 1);
        spec.endpoint.ports.push(PortSpec {
            published: 8080,
            target: 80,
            mode: PublishMode::Http.into(),
            ..PortSpec::default()
        });
        spec
    };
    for (answers_at, expected) in [(20, "1.2 running"), (999, "1.1 running")] {
        let (mut world, id) = running(site("v1"), &[80]);
        world.up(site("v2"));
        let mut trials = Trials::default();
        let mut answers = TaskResponses::new();

        for second in 0..90 {
            if second == 10 {
                trials = Trials::default();
            }
            for task in world.tasks(&id) {
                let by_node = answers.entry(task.id).or_default();
                let counted: &mut ResponseCounts = by_node.entry(task.node_id).or_default();
                if task.revision == 1 || second >= answers_at {
                    counted.good_probes += 1;
                } else {
                    counted.unanswered_probes += 1;
                }
            }
            world.commit(trials.look(&world.state, &answers, world.now));
            world.pass(SECOND);
            assert!(second >= answers_at || world.running(&id, 1) == 1);
        }
        assert_eq!(world.meant(&id), [expected]);
        assert!(!state(&world, &id).moves());
    }
}

#[test]
fn the_last_task_serves_until_its_transfers_have_ended_but_not_for_ever() {
    for ends in [true, false] {
        let stopping_first = |image| {
            let mut spec = web(image, 1);
            spec.update
                .get_or_insert_default()
                .set_order(model::UpdateOrder::StopFirst);
            spec
        };
        let (mut world, id) = running(stopping_first("v1"), &[80]);
        let old = world.tasks(&id).remove(0);
        let answers = ResponseCounts {
            has_transfers: true,
            ..ResponseCounts::default()
        };
        world.answers = [(old.id.clone(), [(old.node_id.clone(), answers)].into())].into();

        world.up(stopping_first("v2"));
        world.pass(MINUTE);
        assert!(world.tasks(&id).contains(&old));
        assert_eq!(world.running(&id, 2), 0);
        let message = &world.service(&id).rollout.as_ref().unwrap().message;
        assert!(message.contains("uploads"), "{message}");

        if ends {
            world.answers.clear();
            world.pass(MINUTE);
        } else {
            world.pass(5 * MINUTE);
        }
        assert_eq!(world.meant(&id), ["1.2 running"]);
    }
}

#[test]
fn a_task_that_never_got_ready_gets_no_time_to_finish() {
    let (mut world, id) = running(web("v1", 1), &[80]);
    world.up(web(SICK, 1));
    world.run();
    let starting = report_closed_port(&mut world, &id);

    world.up(web("v3", 1));
    world.settle();
    let task = world.state.tasks().get(&starting).unwrap();
    assert!(!task.stop_terms.unwrap().allows_extension);
}
