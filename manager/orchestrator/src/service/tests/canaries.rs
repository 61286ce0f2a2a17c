//! The first tasks of a new revision are watched before the others follow.

use std::time::Duration;

use model::reason::sentences;
use model::{
    Canary, FailureAction, RolloutState, ServiceMode, ServiceSpec, TaskState, UpdateConfig,
};

use super::world::{BAD, World, web};
use crate::service::{approve, cancel};
use crate::status;

const MINUTE_MS: u64 = 60_000;

fn with_canary(image: &str, replicas: u64, canaries: u64, for_ms: u64) -> ServiceSpec {
    ServiceSpec {
        canary: Some(Canary {
            replicas: canaries,
            for_ms,
        }),
        update: Some(UpdateConfig {
            parallelism: 0,
            failure_action: FailureAction::Rollback.into(),
            max_failure_ratio: 0.3,
            ..UpdateConfig::default()
        }),
        ..web(image, replicas)
    }
}

/// A world where revision 1 runs; the service.
fn running(replicas: u64, canaries: u64, for_ms: u64) -> (World, String) {
    let mut world = World::new(3);
    let id = world.up(with_canary("v1", replicas, canaries, for_ms));
    world.run();
    world.pass(Duration::from_mins(1));
    assert_eq!(
        world.running(&id, 1) as u64,
        replicas,
        "all at once at first"
    );
    (world, id)
}

fn state(world: &World, id: &str) -> RolloutState {
    let rollout = world.service(id).rollout.as_ref();
    rollout.expect("a rollout").state()
}

fn reasons(world: &World, id: &str) -> Vec<String> {
    sentences(&status::of(&world.state, world.service(id), world.now).reasons)
}

#[test]
fn the_others_follow_when_its_time_is_over() {
    let (mut world, id) = running(5, 2, 5 * MINUTE_MS);
    world.up(with_canary("v2", 5, 2, 5 * MINUTE_MS));
    world.pass(Duration::from_mins(4));
    assert_eq!((world.running(&id, 1), world.running(&id, 2)), (3, 2));
    assert_eq!(
        reasons(&world, &id),
        [
            "updating: 2 of 5 tasks are of revision 2, which are canaries: they are watched for 05:00"
        ]
    );
    assert!(world.plan(&id).is_empty());
    world.pass(Duration::from_mins(2));
    assert_eq!((world.running(&id, 1), world.running(&id, 2)), (0, 5));
    assert_eq!(state(&world, &id), RolloutState::Completed);
    assert!(
        world
            .service(&id)
            .rollout
            .as_ref()
            .is_some_and(|rollout| rollout.approved)
    );
}

#[test]
fn a_person_decides_where_no_time_is_given() {
    let arrange = || {
        let (mut world, id) = running(5, 1, 0);
        world.up(with_canary("v2", 5, 1, 0));
        world.pass(Duration::from_hours(1));
        assert_eq!((world.running(&id, 1), world.running(&id, 2)), (4, 1));
        assert_eq!(
            reasons(&world, &id),
            [
                "updating: 1 of 5 tasks are of revision 2, which are canaries: it waits to be approved or cancelled"
            ]
        );
        (world, id)
    };
    let (mut world, id) = arrange();
    let approved = approve(world.service(&id)).expect("it waits for that");
    world.commit(approved);
    world.pass(Duration::from_secs(10));
    assert_eq!(world.running(&id, 2), 5);
    assert_eq!(state(&world, &id), RolloutState::Completed);
    let (mut world, id) = arrange();
    let cancelled = cancel(&world.state, world.service(&id), world.now);
    world.commit(cancelled.expect("it can be"));
    world.pass(Duration::from_secs(10));
    assert_eq!(world.running(&id, 1), 5);
    assert_eq!(state(&world, &id), RolloutState::RolledBack);
    // Turning canaries off also continues it.
    let (mut world, id) = arrange();
    world.up(ServiceSpec {
        canary: None,
        ..with_canary("v2", 5, 1, 0)
    });
    world.pass(Duration::from_secs(10));
    assert_eq!(world.running(&id, 2), 5);
}

#[test]
fn a_canary_that_fails_counts_among_canaries_and_for_as_long_as_it_is_one() {
    let (mut world, id) = running(5, 1, 0);
    world.up(with_canary(BAD, 5, 1, 0));
    world.pass(Duration::from_mins(1));
    assert_eq!(
        (world.running(&id, 1), state(&world, &id)),
        (5, RolloutState::RolledBack)
    );
    let rollout = world.service(&id).rollout.as_ref().expect("a rollout");
    assert!(
        rollout.reason.contains("1 of 1 canaries failed"),
        "{rollout:?}"
    );
    world.up(with_canary("v3", 5, 1, 0));
    world.pass(Duration::from_hours(1));
    let canary = world.tasks(&id).into_iter().find(|task| task.revision == 3);
    let canary = canary.expect("a canary").id;
    world.report(&canary, TaskState::Failed);
    world.pass(Duration::from_mins(1));
    assert_eq!(
        (world.running(&id, 1), state(&world, &id)),
        (5, RolloutState::RolledBack)
    );
}

#[test]
fn changes_during_a_canary_phase_add_no_canaries() {
    let (mut world, id) = running(4, 1, 0);
    world.up(with_canary("v2", 4, 1, 0));
    world.pass(Duration::from_mins(1));
    // The same again, as a stack that is deployed again asks for it.
    world.up(with_canary("v2", 4, 1, 0));
    world.pass(Duration::from_mins(1));
    assert_eq!((world.running(&id, 1), world.running(&id, 2)), (3, 1));
    // More replicas are of what is known to work.
    world.up(with_canary("v2", 6, 1, 0));
    world.pass(Duration::from_mins(1));
    assert_eq!((world.running(&id, 1), world.running(&id, 2)), (5, 1));
    // Another revision is tried in the place of the first.
    world.up(with_canary("v3", 6, 1, 0));
    world.pass(Duration::from_mins(1));
    let running = [1, 2, 3].map(|revision| world.running(&id, revision));
    assert_eq!(running, [5, 0, 1]);
    // Gone back to what there was.
    world.up(with_canary("v1", 6, 1, 0));
    world.pass(Duration::from_mins(1));
    let mut asks = 0;
    while state(&world, &id) == RolloutState::Updating && asks < 1 {
        let approved = approve(world.service(&id)).expect("it waits for that");
        world.commit(approved);
        world.pass(Duration::from_secs(10));
        asks += 1;
    }
    assert_eq!(world.running(&id, 1), 6);
}

#[test]
fn canaries_of_one_per_node_are_nodes() {
    let mut world = World::new(4);
    let mut spec = with_canary("v1", 0, 3, 0);
    spec.mode = Some(ServiceMode::Global(model::Global {}));
    let id = world.up(spec.clone());
    world.run();
    spec.task.container.image = "v2".to_owned();
    world.up(spec);
    world.pass(Duration::from_mins(1));
    assert_eq!((world.running(&id, 1), world.running(&id, 2)), (1, 3));
}

#[test]
fn there_must_be_something_to_decide() {
    let (mut world, id) = running(2, 1, 0);
    let refused = |world: &World| {
        let service = world.service(&id);
        let approved = approve(service).expect_err("nothing waits");
        let cancelled = cancel(&world.state, service, world.now).expect_err("nothing moves");
        [approved.to_string(), cancelled.to_string()]
    };
    assert_eq!(
        refused(&world),
        [
            "service `web` has no canaries waiting to be approved",
            "service `web` has no update in progress to cancel",
        ]
    );
    let mut spec = with_canary(BAD, 2, 1, 0);
    spec.update = None;
    world.up(spec);
    world.pass(Duration::from_mins(1));
    assert_eq!(state(&world, &id), RolloutState::Paused);
    assert_eq!(
        approve(world.service(&id))
            .expect_err("it is paused")
            .to_string(),
        "the update of service `web` is paused; cancel it, or update the service"
    );
    let cancelled = cancel(&world.state, world.service(&id), world.now);
    world.commit(cancelled.expect("it can be"));
    assert_eq!(
        cancel(&world.state, world.service(&id), world.now)
            .expect_err("it is already")
            .to_string(),
        "service `web` is already being rolled back"
    );
}
