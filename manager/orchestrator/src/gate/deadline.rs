//! Rule 9 of "Gates" in `docs/reference/services.md`: how long a gate is waited for.

use std::time::Duration;

use model::DependencyCondition::Healthy;
use model::TaskState;
use spec::Timestamp;

use super::GateStatus;
use super::test_cluster::{TestCluster, on, state, web_on_db};

#[test]
fn a_wait_ends_at_its_deadline_which_stands_still_without_a_leader() {
    let mut cluster = web_on_db();
    cluster.edit("web", |web| web.spec.gate.timeout_ms = 60_000);
    let start = cluster.now;
    let wait = |gate: GateStatus| gate.waiting.expect("a wait");
    let gate = cluster.update_gate("web");
    assert_eq!(gate.next_check, Some(start + Duration::from_secs(5)));
    assert_eq!(wait(gate).deadline, start + Duration::from_mins(1));

    // (later, what is left, when it was last written down)
    for (later_ms, left_ms, counted_ms) in [
        (1_000, 59_000, 0),
        (3_999, 55_001, 0),
        (1, 55_000, 5_000),
        (10_000, 45_000, 15_000),
        // A gap of over ten seconds between checks doesn't count.
        (10_001, 45_000, 25_001),
        (3_600_000, 45_000, 3_625_001),
        // Another leader's clock is behind.
        (-1_000_000, 45_000, 2_625_001),
        (10_000, 35_000, 2_635_001),
    ] {
        cluster.now = Timestamp::from_millis(cluster.now.as_millis() + later_ms);
        let wait = wait(cluster.update_gate("web"));
        assert_eq!(wait.deadline - cluster.now, Duration::from_millis(left_ms));
        assert_eq!(wait.counted_at - start, Duration::from_millis(counted_ms));
        assert!(!wait.expired);
        assert_eq!(wait.since, start);
    }
    for _ in 0..6 {
        cluster.now += Duration::from_secs(5);
        assert!(!wait(cluster.update_gate("web")).expired);
    }
    let gate = cluster.gate("web");
    assert_eq!(gate.next_check, Some(cluster.now + Duration::from_secs(5)));
    cluster.now += Duration::from_secs(5);
    let gate = cluster.update_gate("web");
    assert_eq!(gate.next_check, None);
    assert!(wait(gate).expired);

    // A deadline that has passed has passed; a quiet cluster writes nothing more.
    let known = cluster.service_of("web");
    cluster.now += Duration::from_secs(50);
    let gate = cluster.update_gate("web");
    assert!(!gate.open && wait(gate).expired);
    assert_eq!(cluster.service_of("web"), known);

    // It is never too late.
    (1..=2).for_each(|slot| cluster.task("db", slot, |_| {}));
    assert!(cluster.update_gate("web").open);
    assert_eq!(cluster.service_of("web").waiting, None);
}

#[test]
fn the_time_in_which_images_are_pulled_does_not_count() {
    let mut cluster = web_on_db();
    cluster.service("proxy", |proxy| {
        proxy.spec.depends_on = vec![on("web", Healthy)];
    });
    cluster.task("db", 1, state(TaskState::Preparing));
    cluster.task("db", 2, |_| {});
    // What is left of the time after some of it, in seconds.
    let left = |cluster: &mut TestCluster, after_s: u64| {
        cluster.now += Duration::from_secs(after_s);
        ["web", "proxy"].map(|name| {
            let wait = cluster.update_gate(name).waiting.expect("a wait");
            assert!(!wait.expired);
            (wait.deadline - cluster.now).as_secs()
        })
    };
    assert_eq!(left(&mut cluster, 0), [300, 300]);
    for _ in 0..100 {
        assert_eq!(left(&mut cluster, 5), [300, 300]);
    }
    cluster.tasks("db", state(TaskState::Starting));
    assert_eq!(left(&mut cluster, 5), [295, 295]);
    // A failed attempt doesn't extend the deadline.
    cluster.tasks("db", state(TaskState::Rejected));
    cluster.task("db", 1, state(TaskState::Preparing));
    assert_eq!(left(&mut cluster, 5), [290, 290]);

    // Nor is what was given up while it pulled, on a node that says nothing more.
    let mut cluster = web_on_db();
    cluster.task("db", 1, |task| {
        task.status.set_state(TaskState::Preparing);
        task.set_desired_state(TaskState::Shutdown);
    });
    cluster.task("db", 1, state(TaskState::Starting));
    assert_eq!(
        cluster.update_gate("web").waiting.map(|wait| wait.deadline),
        Some(cluster.now + Duration::from_mins(5))
    );
    cluster.now += Duration::from_secs(5);
    assert_eq!(
        cluster.update_gate("web").waiting.map(|wait| wait.deadline),
        Some(cluster.now + Duration::from_secs(295))
    );

    // A short wait does not end while something is pulled.
    let mut cluster = web_on_db();
    cluster.edit("web", |web| web.spec.gate.timeout_ms = 2_000);
    cluster.task("db", 1, state(TaskState::Preparing));
    assert_eq!(
        cluster.update_gate("web").next_check,
        Some(cluster.now + Duration::from_secs(2))
    );
    cluster.now += Duration::from_secs(2);
    assert_eq!(
        cluster.update_gate("web").next_check,
        Some(cluster.now + Duration::from_secs(2))
    );
}

#[test]
fn a_new_revision_restarts_the_wait() {
    let mut cluster = web_on_db();
    cluster.update_gate("web");
    cluster.now += Duration::from_secs(5);
    let since = |gate: GateStatus| gate.waiting.expect("a wait").since;
    assert_eq!(
        since(cluster.update_gate("web")),
        cluster.now - Duration::from_secs(5)
    );
    cluster.update("web");
    assert_eq!(since(cluster.gate("web")), cluster.now);
}

#[test]
fn the_time_in_which_a_dependency_recovers_its_data_does_not_count() {
    for (health, expires) in [
        (model::Health::Starting, true),
        (model::Health::Recovering, false),
    ] {
        let mut cluster = web_on_db();
        cluster.task("db", 1, |task| {
            task.status.set_state(TaskState::Starting);
            task.status.set_health(health);
        });

        for _ in 0..100 {
            cluster.now += Duration::from_secs(5);
            cluster.update_gate("web");
        }
        assert_eq!(cluster.gate("web").waiting.unwrap().expired, expires);
    }
}
