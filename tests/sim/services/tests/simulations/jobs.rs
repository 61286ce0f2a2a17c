//! A job counts when it has ended.

use std::time::Duration;

use model::DependencyCondition::CompletedSuccessfully;
use model::DeploymentOutcome::{Pending, RolledBack, Succeeded};
use model::reason::sentences;
use model::{RestartCondition, ServiceSpec, TaskState};
use world::specs::{after, job, replicated, stack, where_};
use world::{Behaviour, World};

const MINUTE: Duration = Duration::from_mins(1);

fn world() -> World {
    let mut world = World::new(1);
    world.node("n1", &[]);
    world.image("good:1", Behaviour::ending(1_000, 0));
    world.image("slow:1", Behaviour::ending(150_000, 0));
    world.image("fails-early:1", Behaviour::ending(1_000, 1));
    world.image("fails-late:1", Behaviour::ending(150_000, 1));
    world
}

fn scheduled(schedule: &str, image: &str) -> ServiceSpec {
    ServiceSpec {
        schedule: schedule.to_owned(),
        ..job("report", image, 1)
    }
}

fn wait_for_next_run(world: &mut World) {
    let due_at = world.service("report").next_run.expect("a next run");
    world.run_for(due_at - world.now());
}

fn has_succeeded(world: &World) -> bool {
    let tasks = world.tasks("report");
    let has_completed = tasks
        .iter()
        .any(|task| task.status.state() == TaskState::Complete);
    has_completed && !world.status("report").run_failed
}

#[test]
fn a_deployment_that_changes_only_its_migration_gets_the_result_of_that() {
    for mode in [replicated, job] {
        for restart in [RestartCondition::None, RestartCondition::OnFailure] {
            for (image, expected) in [("slow:1", Succeeded), ("fails-late:1", RolledBack)] {
                let mut world = world();
                for image in ["good:1", image] {
                    let mut migrate = mode("shop/migrate", image, 1);
                    migrate.task.restart.set_condition(restart);
                    let web = after(
                        replicated("shop/web", "web:1", 1),
                        "shop/migrate",
                        CompletedSuccessfully,
                    );
                    world.deploy(&stack("shop", vec![migrate, web])).unwrap();
                    world.run_for(MINUTE);
                }
                assert_eq!(world.deployment("shop", 2).unwrap().outcome(), Pending);

                world.run_for(10 * MINUTE);
                assert_eq!(
                    world.deployment("shop", 2).unwrap().outcome(),
                    expected,
                    "{image} {restart:?}"
                );
            }
        }
    }
}

#[test]
fn a_scheduled_job_that_keeps_failing_gets_its_fix() {
    for schedule in ["* * * * *", "@hourly"] {
        for image in ["fails-early:1", "fails-late:1"] {
            let mut world = world();
            world.create(scheduled(schedule, image)).unwrap();
            world.run_for(MINUTE);
            wait_for_next_run(&mut world);
            world.run_for(10 * MINUTE);
            assert!(world.status("report").run_failed);

            world.update("report", |spec| *spec = scheduled(schedule, "good:1"));
            world.run_for(6 * MINUTE);
            assert!(has_succeeded(&world), "{schedule} {image}");
        }
    }
}

#[test]
fn a_run_that_does_not_start_or_end_on_time_is_a_problem_until_one_succeeds() {
    let hangs = scheduled("@hourly", "endless:1");
    let has_no_node = where_(scheduled("@hourly", "good:1"), "node.hostname==n9");
    for (spec, minutes, reason, force) in [
        (hangs, 60, "later runs are skipped", 1),
        (has_no_node, 5, "has not started", 0),
    ] {
        let mut world = world();
        world.create(spec).unwrap();
        world.run_for(MINUTE);
        wait_for_next_run(&mut world);
        world.run_for((minutes - 1) * MINUTE);
        assert!(!world.status("report").run_failed);

        world.run_for(2 * MINUTE);
        let status = world.status("report");
        assert!(
            status.run_failed && sentences(&status.reasons)[0].contains(reason),
            "{status:?}"
        );

        world.update("report", |spec| {
            *spec = scheduled("@hourly", "good:1");
            spec.task.force = force;
        });
        world.run_for(60 * MINUTE);
        assert!(has_succeeded(&world), "{reason}");
    }
}
