//! Jobs: so many completions, one per node, by the clock.

use std::time::Duration;

use model::{
    Availability, GlobalJob, JobSchedule, NodeState, ReplicatedJob, ServiceMode, ServiceSpec, Task,
    TaskState, Triggers,
};
use spec::Timestamp;

use super::world::{BAD, DONE, World, web};

fn job(image: &str, completions: u64, concurrent: u64) -> ServiceSpec {
    ServiceSpec {
        mode: Some(ServiceMode::ReplicatedJob(ReplicatedJob {
            completions,
            concurrent,
        })),
        ..web(image, 0)
    }
}

fn on_each_node(image: &str) -> ServiceSpec {
    ServiceSpec {
        mode: Some(ServiceMode::GlobalJob(GlobalJob {})),
        ..web(image, 0)
    }
}

fn hourly(mut spec: ServiceSpec) -> ServiceSpec {
    spec.schedule = "0 * * * *".into();
    spec
}

fn in_state(world: &World, id: &str, state: TaskState) -> Vec<Task> {
    let tasks = world.tasks(id).into_iter();
    tasks.filter(|task| task.status.state() == state).collect()
}

fn run_of(world: &World, id: &str) -> u64 {
    world.service(id).job_iteration
}

#[test]
fn so_many_completions_so_many_at_once() {
    for (concurrent, most) in [(0, 5), (2, 2), (1, 1), (9, 5)] {
        let mut world = World::new(2);
        let id = world.up(job(DONE, 5, concurrent));
        let mut seen = 0;
        for _ in 0..100 {
            world.settle();
            let meant = world.tasks(&id).into_iter().filter(|task| task.is_wanted());
            seen = seen.max(meant.count());
            if !world.step() {
                break;
            }
        }
        assert_eq!(seen, most, "{concurrent}");
        assert_eq!(in_state(&world, &id, TaskState::Complete).len(), 5);
        assert_eq!(world.tasks(&id).len(), 5);
        assert!(world.plan(&id).is_empty());
    }
}

#[test]
fn a_failure_is_tried_again_and_then_given_up() {
    let mut world = World::new(2);
    let mut spec = job(BAD, 3, 1);
    spec.task.restart.max_attempts = 2;
    let id = world.up(spec.clone());
    world.pass(Duration::from_mins(10));
    let tasks = world.tasks(&id);
    assert_eq!(
        (tasks.len(), in_state(&world, &id, TaskState::Failed).len()),
        (3, 3)
    );
    assert!(
        tasks.iter().all(|task| task.slot == 1),
        "nothing else is started"
    );
    assert!(world.plan(&id).is_empty());
    spec.task.container.image = DONE.into();
    world.up(spec);
    world.run();
    assert_eq!(
        (
            run_of(&world, &id),
            in_state(&world, &id, TaskState::Complete).len()
        ),
        (2, 3)
    );
    assert_eq!(world.tasks(&id).len(), 3, "the run before is forgotten");
    assert!(
        world
            .tasks(&id)
            .iter()
            .all(|task| task.revision == 2 && task.job_iteration == 2)
    );
}

#[test]
fn a_change_runs_it_again_and_the_same_does_not() {
    let mut world = World::new(1);
    let id = world.up(job(DONE, 1, 0));
    world.run();
    world.up(job(DONE, 1, 0));
    assert_eq!(run_of(&world, &id), 1);
    let mut spec = job(DONE, 1, 0);
    spec.labels.insert("a".into(), "b".into());
    world.up(spec);
    assert_eq!(run_of(&world, &id), 1, "a label is no matter of the job");
    world.up(job(DONE, 2, 0));
    world.run();
    assert_eq!(
        (
            run_of(&world, &id),
            in_state(&world, &id, TaskState::Complete).len()
        ),
        (2, 2)
    );
}

#[test]
fn a_change_waits_for_the_end_of_the_run_before() {
    let mut world = World::new(1);
    let id = world.up(job("v1", 1, 0));
    world.run();
    world.stubborn.insert(world.tasks(&id)[0].id.clone());
    world.up(job(DONE, 1, 0));
    world.run();
    assert_eq!(world.meant(&id), ["1.2 ready waits"]);
    world.stubborn.clear();
    world.run();
    assert_eq!(in_state(&world, &id, TaskState::Complete).len(), 1);
}

#[test]
fn jobs_move_with_their_nodes() {
    let mut world = World::new(2);
    let id = world.up(job("v1", 1, 0));
    world.run();
    let first = world.tasks(&id)[0].node_id.clone();
    world.available(&first, Availability::Drain);
    world.run();
    assert_eq!((world.running(&id, 1), world.tasks(&id).len()), (1, 2));
    world.available(&first, Availability::Active);
    let second = world.tasks(&id)[1].node_id.clone();
    world.seen(&second, NodeState::Down);
    world.run();
    assert_eq!(world.meant(&id), ["1.1 running"]);
    let task = world.tasks(&id).pop().expect("a task");
    assert_eq!(task.node_id, first);
    world.report(&task.id, TaskState::Complete);
    world.pass(Duration::from_mins(10));
    assert_eq!(in_state(&world, &id, TaskState::Complete).len(), 1);
    assert_eq!(world.meant(&id), ["1.1 complete"]);
}

#[test]
fn a_job_that_has_no_other_node_is_done_where_it_is() {
    let mut world = World::new(1);
    let id = world.up(job("v1", 1, 0));
    world.run();
    world.available("n1", Availability::Drain);
    world.run();
    assert_eq!(world.meant(&id), ["1.1 running", "1.1 pending waits"]);
    world.end(&id, 1, TaskState::Complete);
    world.join("n2");
    world.pass(Duration::from_mins(10));
    assert_eq!(world.meant(&id), ["1.1 complete"]);
    assert_eq!(world.running(&id, 1), 0, "it is not done again");
}

#[test]
fn once_on_each_node() {
    let mut world = World::new(2);
    let id = world.up(on_each_node(DONE));
    world.run();
    assert_eq!(world.meant(&id), ["n1.1 complete", "n2.1 complete"]);
    world.join("n3");
    world.run();
    assert_eq!(in_state(&world, &id, TaskState::Complete).len(), 3);
    world.available("n1", Availability::Drain);
    world.available("n1", Availability::Active);
    world.pass(Duration::from_mins(1));
    assert_eq!(world.tasks(&id).len(), 3, "what is done is done");
    let mut spec = on_each_node(BAD);
    spec.task.restart.max_attempts = 1;
    world.up(spec);
    world.pass(Duration::from_mins(1));
    assert_eq!(in_state(&world, &id, TaskState::Failed).len(), 6);
    assert!(world.plan(&id).is_empty());
}

#[test]
fn by_the_clock() {
    let mut world = World::new(1);
    // 1970-01-01 00:16:40.
    let id = world.up(hourly(job(DONE, 2, 0)));
    world.run();
    assert_eq!(
        (run_of(&world, &id), world.tasks(&id).len()),
        (0, 0),
        "not before its time"
    );
    assert_eq!(
        world.service(&id).next_run,
        Some(Timestamp::from_secs(3_600))
    );
    world.pass(Duration::from_secs(2600));
    assert_eq!(
        (
            run_of(&world, &id),
            in_state(&world, &id, TaskState::Complete).len()
        ),
        (1, 2)
    );
    assert_eq!(
        world.service(&id).next_run,
        Some(Timestamp::from_secs(7_200))
    );
    world.pass(Duration::from_hours(1));
    let mut runs: Vec<u64> = world
        .tasks(&id)
        .iter()
        .map(|task| task.job_iteration)
        .collect();
    runs.sort_unstable();
    assert_eq!((run_of(&world, &id), runs), (2, vec![1, 1, 2, 2]));

    world.pass(Duration::from_hours(20));
    assert_eq!(world.tasks(&id).len(), 12, "five earlier runs are kept");
}

#[test]
fn a_run_that_is_due_while_one_goes_on_is_left_out() {
    let mut world = World::new(1);
    let id = world.up(hourly(job("v1", 1, 0)));
    world.pass(Duration::from_mins(45));
    assert_eq!((run_of(&world, &id), world.running(&id, 1)), (1, 1));
    let first = world.tasks(&id)[0].id.clone();
    world.pass(Duration::from_hours(2));
    assert_eq!(run_of(&world, &id), 1);
    world.report(&first, TaskState::Complete);
    world.pass(Duration::from_hours(1));
    assert_eq!((run_of(&world, &id), world.running(&id, 1)), (2, 1));
}

#[test]
fn a_failed_run_does_not_hold_up_the_next() {
    let mut world = World::new(1);
    let mut spec = hourly(job(BAD, 2, 1));
    spec.task.restart.max_attempts = 1;
    let id = world.up(spec);
    world.pass(Duration::from_mins(105));
    assert_eq!(run_of(&world, &id), 2);
}

#[test]
fn missed_runs_are_made_up_for_once() {
    let mut world = World::new(1);
    let id = world.up(hourly(job(DONE, 1, 0)));
    world.run();
    world.now += Duration::from_hours(10);
    world.run();
    assert_eq!(run_of(&world, &id), 1);
}

#[test]
fn a_missed_run_is_made_up_for_when_the_end_of_the_last_one_is_reported_late() {
    let mut world = World::new(1);
    let id = world.up(triggered("v1", &[at("0 * * * *")]));
    world.pass(Duration::from_mins(45));
    let [task] = in_state(&world, &id, TaskState::Running)
        .try_into()
        .unwrap();

    world.now += Duration::from_hours(10);
    world.run();
    assert_eq!(run_of(&world, &id), 1);

    world.report(&task.id, TaskState::Complete);
    world.run();
    assert_eq!(run_of(&world, &id), 2);
}

fn triggered(image: &str, schedules: &[JobSchedule]) -> ServiceSpec {
    ServiceSpec {
        triggers: Some(Triggers {
            manual: true,
            schedules: schedules.to_vec(),
        }),
        ..job(image, 1, 0)
    }
}

fn at(cron: &str) -> JobSchedule {
    JobSchedule {
        cron: cron.to_owned(),
        ..JobSchedule::default()
    }
}

#[test]
fn a_manual_job_is_started_by_no_deployment() {
    let mut world = World::new(1);
    let id = world.up(triggered(DONE, &[]));
    world.run();
    world.up(triggered("v2", &[]));
    world.pass(Duration::from_hours(1));
    assert!(world.tasks(&id).is_empty());
}

#[test]
fn schedules_add_up_and_share_a_run_at_the_same_time() {
    let mut world = World::new(1);
    let schedules = [
        at("0 * * * *"),
        at("0 2 * * *"),
        // 00:30 in UTC.
        at("CRON_TZ=Asia/Kolkata 0 6 * * *"),
    ];
    let id = world.up(triggered(DONE, &schedules));
    world.pass(Duration::from_hours(2));
    assert_eq!(run_of(&world, &id), 3);
}

#[test]
fn queued_runs_follow_the_one_in_progress_up_to_a_limit() {
    for (hours, runs) in [(2, 3), (30, 11)] {
        let mut world = World::new(1);
        let schedule = JobSchedule {
            queues: true,
            ..at("0 * * * *")
        };
        let id = world.up(triggered("v1", &[schedule]));
        world.pass(Duration::from_mins(45) + Duration::from_hours(hours));
        assert_eq!(run_of(&world, &id), 1);

        while let [task] = &in_state(&world, &id, TaskState::Running)[..] {
            world.report(&task.id, TaskState::Complete);
            world.pass(Duration::from_secs(1));
        }
        assert_eq!(run_of(&world, &id), runs);
    }
}

#[test]
fn missed_runs_can_be_skipped() {
    // The first run is due after 2600 s.
    for (outage_secs, runs) in [(2630, 1), (2700, 0), (36_000, 0), (38_610, 1)] {
        let mut world = World::new(1);
        let schedule = JobSchedule {
            skips_missed: true,
            ..at("0 * * * *")
        };
        let id = world.up(triggered(DONE, &[schedule]));
        world.run();
        world.now += Duration::from_secs(outage_secs);
        world.run();
        assert_eq!(run_of(&world, &id), runs, "{outage_secs}");
        assert!(world.service(&id).next_run > Some(world.now));
    }
}

#[test]
fn runs_go_on_after_the_clock_was_ahead() {
    let mut world = World::new(1);
    let id = world.up(hourly(job(DONE, 1, 0)));
    world.run();
    let ahead = Duration::from_hours(72);
    world.now += ahead;
    world.run();
    world.now -= ahead;
    world.run();
    assert_eq!(
        world.service(&id).next_run,
        Some(Timestamp::from_secs(3_600))
    );
}

#[test]
fn schedules_come_and_go() {
    let mut world = World::new(1);
    let id = world.up(job(DONE, 1, 0));
    world.run();
    world.up(hourly(job(DONE, 1, 0)));
    world.run();
    assert_eq!(
        (run_of(&world, &id), world.service(&id).next_run),
        (1, Some(Timestamp::from_secs(3_600)))
    );
    world.up(hourly(job("v2", 1, 0)));
    world.run();
    assert_eq!(
        run_of(&world, &id),
        1,
        "the next run is of the new revision"
    );
    world.up(job("v2", 1, 0));
    world.run();
    assert_eq!(
        (run_of(&world, &id), world.service(&id).next_run),
        (2, None)
    );
    assert_eq!(world.meant(&id), ["1.2 running"]);
}
