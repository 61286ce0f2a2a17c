//! What happens automatically over time: rebalancing, autoscaling, scheduled jobs.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{Autoscale, ServiceSpec, TaskState};
use orchestrator::autoscale::Usage;
use world::specs::{job, rebalanced, replicated, reserving, stack};
use world::{Behaviour, World};

const MINUTE: Duration = Duration::from_mins(1);

fn world_of(nodes: &[&str], seed: u64) -> World {
    let mut world = World::new(seed);
    for node in nodes {
        world.node(node, &[]);
    }
    world
}

/// How many tasks run on each node.
fn spread(world: &World, service: &str) -> BTreeMap<String, usize> {
    let mut nodes = BTreeMap::new();
    for task in world.running(service) {
        *nodes.entry(task.node_id.clone()).or_default() += 1;
    }
    nodes
}

#[test]
fn tasks_are_rebalanced_when_a_node_joins() {
    let mut world = world_of(&["n1", "n2"], 1);
    world
        .create(rebalanced(replicated("web", "web:1", 9)))
        .expect("it can be meant");
    world
        .create(replicated("api", "api:1", 6))
        .expect("it can be meant");
    assert!(world.settle(MINUTE));
    world.node("n3", &[]);
    let commits = world.commits();
    let mut least = 9;
    for second in 0..10 * 60 {
        if second == 150 {
            world.kill_leader();
        }
        world.run_for(Duration::from_secs(1));
        least = least.min(world.running("web").len());
    }
    assert_eq!(
        spread(&world, "web").into_values().collect::<Vec<_>>(),
        [3, 3, 3]
    );
    assert_eq!(least, 9, "never fewer than there are to be");
    assert_eq!(
        spread(&world, "api").get("n3"),
        None,
        "who did not ask stays"
    );
    let moved = world
        .tasks("web")
        .iter()
        .filter(|task| task.reason == "rebalanced")
        .count();
    assert_eq!(moved, 3, "no more than that takes");
    assert!(world.commits() - commits < 100);
    let settled = world.commits();
    world.run_for(60 * MINUTE);
    assert_eq!(world.commits(), settled, "and it stays so");
}

/// A service whose tasks share a load, in CPUs. The leader receives it with heartbeats, and scales
/// the service.
fn under_load(world: &mut World, service: &str, load: f64, minutes: u32) -> Vec<u64> {
    let mut seen = Vec::new();
    for _ in 0..minutes * 12 {
        world.run_for(Duration::from_secs(5));
        let running = world.running(service);
        let each = load / running.len().max(1) as f64;
        let usage = running.iter().map(|task| {
            let usage = Usage {
                cpus: each,
                ..Usage::default()
            };
            (task.id.clone(), usage)
        });
        let usage = usage.collect();
        if let Some(decided) = world.autoscale(service, &usage) {
            seen.push(decided.to);
        }
    }
    seen
}

fn scaled(name: &str) -> ServiceSpec {
    let mut spec = replicated(name, "web:1", 2);
    spec.autoscale = Some(Autoscale {
        min: 2,
        max: 8,
        cpu: 0.5,
        ..Autoscale::default()
    });
    spec
}

#[test]
fn a_service_grows_and_shrinks_with_its_use() {
    let mut world = world_of(&["n1", "n2", "n3"], 2);
    world.create(scaled("web")).expect("it can be meant");
    assert!(world.settle(MINUTE));
    assert_eq!(under_load(&mut world, "web", 1.0, 5), [0; 0], "as aimed at");
    assert_eq!(under_load(&mut world, "web", 2.5, 5), [5]);
    assert_eq!(
        under_load(&mut world, "web", 9.0, 5),
        [8],
        "no more than that"
    );
    assert_eq!(under_load(&mut world, "web", 0.1, 10), [4, 2], "by halves");
    assert_eq!(world.running("web").len(), 2);
    let last = world.service("web").autoscaled.clone().expect("it is told");
    assert_eq!((last.from, last.to), (4, 2));
    assert!(last.reason.starts_with("cpu "), "{}", last.reason);
}

#[test]
fn one_sample_scales_nothing() {
    let mut world = world_of(&["n1"], 2);
    world.create(scaled("web")).expect("it is valid");
    assert_eq!(under_load(&mut world, "web", 2.0, 3), [4]);
    for cpus in [9.0, 0.0] {
        world.run_for(Duration::from_secs(5));
        let usage = Usage {
            cpus,
            ..Usage::default()
        };
        let tasks = world.running("web").into_iter();
        let usage = tasks.map(|task| (task.id.clone(), usage)).collect();
        assert_eq!(world.autoscale("web", &usage), None);
        assert_eq!(under_load(&mut world, "web", 2.0, 1), [0; 0]);
    }
}

#[test]
fn replicas_without_room_block_neither_scaling_nor_a_deployment() {
    let mut world = world_of(&["n1", "n2", "n3"], 2);
    let shop = stack("shop", vec![reserving(scaled("web"), 5 << 30)]);
    let web = &shop.services[0].name;
    world.deploy(&shop).expect("it is valid");
    assert_eq!(under_load(&mut world, web, 3.0, 5), [6]);
    assert_eq!(world.running(web).len(), 3);

    world.deploy(&shop).expect("it is valid");
    assert_eq!(under_load(&mut world, web, 3.0, 3), [6]);
    assert!(world.deployment("shop", 2).expect("a record").has_worked());

    world.kill_leader();
    world.crash_node("n3");
    assert_eq!(under_load(&mut world, web, 0.1, 5), [2]);
    assert!(world.status(web).converged);
}

#[test]
fn an_update_that_never_ends_does_not_end_scaling() {
    let mut world = world_of(&["n1"], 3);
    world.create(scaled("web")).expect("it is valid");
    assert!(world.settle(MINUTE));
    world.update("web", |spec| {
        spec.task.resources.reservations.memory_bytes = 5 << 30
    });
    assert_eq!(under_load(&mut world, "web", 9.0, 8), [8]);
}

#[test]
fn a_rollout_is_let_finish_before_anything_is_scaled() {
    let mut world = world_of(&["n1", "n2", "n3"], 3);
    world.create(scaled("web")).expect("it can be meant");
    assert!(world.settle(MINUTE));
    world.image(
        "web:2",
        Behaviour {
            pull_ms: 4 * 60_000,
            ..Behaviour::default()
        },
    );
    world.update("web", |spec| spec.task.container.image = "web:2".to_owned());
    world.run_for(Duration::from_secs(1));
    assert_eq!(
        under_load(&mut world, "web", 8.0, 2),
        [0; 0],
        "it is being rolled out"
    );
    assert!(world.settle(30 * MINUTE));
    assert_eq!(under_load(&mut world, "web", 4.0, 3), [8]);
    assert_eq!(
        world.service("web").revision,
        2,
        "a scaled service runs the same"
    );
    assert!(world.roll_back("web").is_ok());
    world.run_for(20 * MINUTE);
    let images = world.running("web");
    assert!(images.iter().all(|task| task.revision == 1), "{images:?}");
}

#[test]
fn a_job_runs_by_the_clock_whoever_leads() {
    let mut world = world_of(&["n1", "n2"], 4);
    world.image("report:1", Behaviour::ending(10_000, 0));
    let mut spec = job("report", "report:1", 2);
    spec.schedule = "*/5 * * * *".to_owned();
    world.create(spec).expect("it can be meant");
    let completed = |world: &World| {
        let tasks = world.tasks("report");
        let of = |task: &&std::sync::Arc<model::Task>| task.status.state() == TaskState::Complete;
        tasks.iter().filter(of).map(|task| task.job_iteration).max()
    };
    world.run_for(MINUTE);
    let first_at = world.service("report").next_run.expect("a next run");
    assert_eq!(
        first_at.as_millis() % (5 * 60_000),
        0,
        "on the fifth minute"
    );
    assert!(world.tasks("report").is_empty(), "not before its time");
    world.run_for(first_at - world.now() + MINUTE);
    assert_eq!(completed(&world), Some(1));
    // A new leader knows when the next run is due, and doesn't repeat the last one.
    world.kill_leader();
    world.run_for(5 * MINUTE);
    assert_eq!(completed(&world), Some(2));
    // If there is no leader at that time, the job runs later, once.
    let due_at = world.service("report").next_run.expect("a next run");
    world.run_for(due_at - world.now() - Duration::from_millis(100));
    world.kill_leader();
    world.run_for(MINUTE);
    assert_eq!(completed(&world), Some(3));
    assert_eq!(
        world.service("report").next_run.expect("a next run"),
        due_at + 5 * MINUTE
    );
    // If a run takes longer than the interval, the next one is skipped.
    world.image("report:1", Behaviour::ending(7 * 60_000, 0));
    for _ in 0..40 {
        world.run_for(Duration::from_secs(30));
        let running = world.running("report");
        let runs: std::collections::BTreeSet<u64> =
            running.iter().map(|task| task.job_iteration).collect();
        assert!(runs.len() <= 1, "{running:?}");
    }
}
