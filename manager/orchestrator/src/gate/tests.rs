use std::time::Duration;

use model::DependencyCondition::{CompletedSuccessfully, Healthy, Started};
use model::{Latch, TaskState};

use super::clock;
use super::test_cluster::{TestCluster, job, on, replicas, state};

#[test]
fn everything_that_is_waited_for_is_named() {
    let mut cluster = TestCluster::new();
    cluster.service("db", |db| db.spec.mode = replicas(2));
    cluster.service("migrate", |migrate| {
        (migrate.spec.mode, migrate.job_iteration) = (job(1), 1);
    });
    cluster.service("cache", |_| {});
    cluster.service("web", |web| {
        web.spec.depends_on = vec![
            on("db", Healthy),
            on("migrate", CompletedSuccessfully),
            on("cache", Started),
            on("queue", Started),
        ];
    });
    cluster.task("db", 1, |_| {});
    cluster.task("cache", 1, |_| {});
    let gate = cluster.gate("web");
    assert_eq!(
        gate.waiting.expect("a wait").message,
        "db service_healthy 1/2, migrate service_completed_successfully 0/1, queue service_started (no such service)"
    );
}

#[test]
fn all_dependencies_count_at_the_same_moment() {
    let mut cluster = TestCluster::new();
    cluster.service("db", |_| {});
    cluster.service("cache", |_| {});
    cluster.service("web", |web| {
        web.spec.depends_on = vec![on("db", Healthy), on("cache", Healthy)];
    });
    cluster.task("db", 1, |_| {});
    assert_eq!(cluster.update_gate("web").latches, []);
    cluster.tasks("db", state(TaskState::Failed));
    cluster.task("cache", 1, |_| {});
    assert!(!cluster.update_gate("web").open);
    cluster.task("db", 1, |_| {});
    let gate = cluster.update_gate("web");
    assert!(gate.open);
    let judged: Vec<u64> = gate.latches.iter().map(|latch| latch.judged_at).collect();
    assert_eq!(judged, [cluster.state.version() - 1; 2]);
}

#[test]
fn a_service_without_dependencies_waits_for_nothing() {
    let mut cluster = TestCluster::new();
    cluster.service("web", |web| {
        web.latches = vec![Latch {
            dependency: "blog_db".into(),
            revision: 1,
            ..Latch::default()
        }];
    });
    let gate = cluster.gate("web");
    assert!(gate.open);
    assert_eq!(
        (gate.latches, gate.waiting, gate.next_check),
        (vec![], None, None)
    );
}

#[test]
fn latches_of_revisions_that_can_come_back_are_kept() {
    let latch = |revision| Latch {
        dependency: "blog_db".into(),
        revision,
        dependency_revision: 1,
        ..Latch::default()
    };
    let mut cluster = TestCluster::new();
    cluster.service("db", |_| {});
    cluster.service("web", |web| {
        web.spec.depends_on = vec![on("db", Healthy)];
        web.latches = vec![latch(1)];
    });
    cluster.task("web", 1, |_| {});
    cluster.update("web");
    let gate = cluster.update_gate("web");
    assert!(!gate.open);
    assert_eq!(gate.latches, [latch(1)]);
    // Back to what was let through before.
    cluster.edit("web", |web| web.revision = 1);
    assert!(cluster.gate("web").open);
    cluster.edit("web", |web| web.revision = 2);
    cluster.update("web");
    assert_eq!(cluster.gate("web").latches, []);
}

#[test]
fn looking_twice_changes_nothing() {
    let mut cluster = TestCluster::new();
    cluster.service("db", |_| {});
    cluster.service("web", |web| web.spec.depends_on = vec![on("db", Healthy)]);
    for _ in 0..2 {
        let first = cluster.update_gate("web");
        assert_eq!(cluster.gate("web"), first);
        cluster.task("db", 1, |_| {});
    }
}

#[test]
fn times_are_shown_in_minutes_and_hours() {
    for (ms, told) in [
        (0, "00:00"),
        (12_999, "00:12"),
        (288_000, "04:48"),
        (3_599_000, "59:59"),
        (3_723_000, "1:02:03"),
    ] {
        assert_eq!(clock(Duration::from_millis(ms)), told);
    }
}
