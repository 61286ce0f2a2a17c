//! The rules of "Gates" in `docs/reference/services.md`; those that a plan decides are
//! beside [`crate::stack`], the one that people see beside [`crate::status`].

use std::time::Duration;

use model::DependencyCondition::{CompletedSuccessfully, Healthy, Started};
use model::{GateSpec, NodeState, RestartCondition, RolloutState, TaskState};

use super::test_cluster::{TestCluster, job, on, replicas, state, web_on_db};
use super::{DEFAULT_TIMEOUT, GateStatus};

fn message(gate: &GateStatus) -> &str {
    gate.waiting.as_ref().map_or("", |wait| &wait.message)
}

#[test]
fn a_gate_holds_the_start_and_nothing_before_it() {
    let mut cluster = web_on_db();
    cluster.task("db", 1, |_| {});
    cluster.reconcile("web");
    assert_eq!(cluster.desired("web"), [(1, 1, TaskState::Ready)]);

    // The image is pulled and the container made meanwhile.
    cluster.tasks("web", |task| {
        task.node_id = "n1".into();
        task.status.set_state(TaskState::Ready);
    });
    cluster.reconcile("web");
    assert_eq!(cluster.desired("web"), [(1, 1, TaskState::Ready)]);

    cluster.task("db", 2, |_| {});
    let judged_at = cluster.state.version();
    cluster.reconcile("web");
    assert_eq!(cluster.desired("web"), [(1, 1, TaskState::Running)]);
    let web = cluster.service_of("web");
    assert_eq!(web.latches[0].judged_at, judged_at);
    assert_eq!(web.waiting, None);
}

#[test]
fn started_is_one_task_with_a_process() {
    let check = |set: fn(&mut TestCluster), expected: &str| {
        let mut cluster = TestCluster::new();
        cluster.service("db", |db| db.spec.mode = replicas(2));
        cluster.service("web", |web| web.spec.depends_on = vec![on("db", Started)]);
        set(&mut cluster);
        let gate = cluster.gate("web");
        assert_eq!((gate.open, message(&gate)), (expected.is_empty(), expected));
    };
    let closed = "db service_started 0/1";
    check(|_| {}, closed);
    check(
        |cluster| cluster.task("db", 1, state(TaskState::Ready)),
        closed,
    );
    check(
        |cluster| cluster.task("db", 1, state(TaskState::Failed)),
        closed,
    );
    check(
        |cluster| cluster.task("db", 1, state(TaskState::Complete)),
        closed,
    );
    check(
        |cluster| cluster.task("db", 1, state(TaskState::Starting)),
        "",
    );
    check(|cluster| cluster.task("db", 1, |_| {}), "");
    check(
        |cluster| cluster.task("db", 1, |task| task.revision = 0),
        closed,
    );
    check(
        |cluster| {
            cluster.task("db", 1, |_| {});
            cluster.node_is("n1", NodeState::Down);
        },
        closed,
    );
    check(
        |cluster| cluster.edit("db", |db| db.spec.mode = replicas(0)),
        "",
    );
    // A job that nobody saw running has started all the same.
    check(
        |cluster| {
            cluster.edit("db", |db| (db.spec.mode, db.job_iteration) = (job(1), 1));
            cluster.task("db", 1, state(TaskState::Complete));
        },
        "",
    );
}

#[test]
fn healthy_is_all_replicas_or_as_many_as_it_says() {
    let check = |set: fn(&mut TestCluster), expected: &str| {
        let mut cluster = TestCluster::new();
        cluster.service("db", |db| db.spec.mode = replicas(3));
        cluster.service("web", |web| web.spec.depends_on = vec![on("db", Healthy)]);
        set(&mut cluster);
        let gate = cluster.gate("web");
        assert_eq!((gate.open, message(&gate)), (expected.is_empty(), expected));
    };
    let three =
        |cluster: &mut TestCluster| (1..=3).for_each(|slot| cluster.task("db", slot, |_| {}));
    let two = |cluster: &mut TestCluster| (1..=2).for_each(|slot| cluster.task("db", slot, |_| {}));
    check(|_| {}, "db service_healthy 0/3");
    check(two, "db service_healthy 2/3");
    check(three, "");
    // Two tasks of one slot are one replica.
    check(
        |cluster| {
            (1..=2).for_each(|slot| cluster.task("db", slot, |_| {}));
            cluster.task("db", 2, |_| {});
        },
        "db service_healthy 2/3",
    );
    check(
        |cluster| {
            (1..=2).for_each(|slot| cluster.task("db", slot, |_| {}));
            cluster.task("db", 3, state(TaskState::Starting));
        },
        "db service_healthy 2/3",
    );
    check(
        |cluster| {
            (1..=2).for_each(|slot| cluster.task("db", slot, |_| {}));
            cluster.task("db", 3, |task| {
                task.status.set_health(model::Health::Unhealthy)
            });
        },
        "db service_healthy 2/3",
    );
    // Without a health check, running counts as healthy.
    check(
        |cluster| {
            (1..=3).for_each(|slot| {
                cluster.task("db", slot, |task| {
                    task.status.set_health(model::Health::Unprobed)
                });
            });
        },
        "",
    );
    // One that is told to end does not count.
    check(
        |cluster| {
            (1..=2).for_each(|slot| cluster.task("db", slot, |_| {}));
            cluster.task("db", 3, |task| task.set_desired_state(TaskState::Shutdown));
        },
        "db service_healthy 2/3",
    );
    check(
        |cluster| {
            (1..=3).for_each(|slot| cluster.task("db", slot, |_| {}));
            cluster.node_is("n2", NodeState::Down);
        },
        "db service_healthy 2/3",
    );
    check(
        |cluster| {
            cluster.edit("db", |db| db.spec.gate.min_healthy = 2);
            cluster.task("db", 1, |_| {});
        },
        "db service_healthy 1/2",
    );
    check(
        |cluster| {
            cluster.edit("db", |db| db.spec.gate.min_healthy = 2);
            (1..=2).for_each(|slot| cluster.task("db", slot, |_| {}));
        },
        "",
    );
    check(
        |cluster| cluster.edit("db", |db| db.spec.mode = replicas(0)),
        "",
    );
    // For a global service, every node counts.
    check(
        |cluster| {
            cluster.edit("db", |db| {
                db.spec.mode = Some(model::ServiceMode::Global(model::Global {}));
            });
            for node in ["n1", "n2"] {
                cluster.task("db", 0, |task| task.node_id = node.into());
            }
        },
        "db service_healthy 2/3",
    );
}

#[test]
fn completed_is_every_slot_ended_with_0() {
    let check = |completions: u64, set: fn(&mut TestCluster), expected: &str| {
        let mut cluster = TestCluster::new();
        cluster.service("db", |db| {
            (db.spec.mode, db.job_iteration) = (job(completions), 1);
        });
        cluster.service("web", |web| {
            web.spec.depends_on = vec![on("db", CompletedSuccessfully)];
        });
        set(&mut cluster);
        let gate = cluster.gate("web");
        assert_eq!((gate.open, message(&gate)), (expected.is_empty(), expected));
    };
    let word = "db service_completed_successfully";
    check(1, |_| {}, &format!("{word} 0/1"));
    check(
        1,
        |cluster| cluster.task("db", 1, |_| {}),
        &format!("{word} 0/1"),
    );
    check(
        1,
        |cluster| cluster.task("db", 1, state(TaskState::Failed)),
        &format!("{word} 0/1"),
    );
    check(
        1,
        |cluster| cluster.task("db", 1, state(TaskState::Complete)),
        "",
    );
    check(
        2,
        |cluster| cluster.task("db", 1, state(TaskState::Complete)),
        &format!("{word} 1/2"),
    );
    check(0, |_| {}, "");
    // Results of an earlier run don't count.
    check(
        1,
        |cluster| {
            cluster.task("db", 1, state(TaskState::Complete));
            cluster.edit("db", |db| db.job_iteration = 2);
        },
        &format!("{word} 0/1"),
    );
    // A service that is not started again when it has ended is as good as a job.
    check(
        1,
        |cluster| {
            cluster.edit("db", |db| {
                (db.spec.mode, db.job_iteration) = (replicas(2), 0);
                db.spec
                    .task
                    .restart
                    .set_condition(RestartCondition::OnFailure);
            });
            cluster.task("db", 1, state(TaskState::Complete));
            cluster.task("db", 2, |task| {
                task.status.set_state(TaskState::Failed);
                task.set_desired_state(TaskState::Shutdown);
            });
            cluster.task("db", 2, |_| {});
        },
        &format!("{word} 1/2"),
    );
    check(
        1,
        |cluster| {
            cluster.edit("db", |db| {
                (db.spec.mode, db.job_iteration) = (replicas(2), 0);
                db.spec
                    .task
                    .restart
                    .set_condition(RestartCondition::OnFailure);
            });
            (1..=2).for_each(|slot| cluster.task("db", slot, state(TaskState::Complete)));
        },
        "",
    );
}

#[test]
fn an_optional_dependency_that_is_missing_or_failed_lets_through_with_a_warning() {
    let optional = |name: &str| model::Dependency {
        optional: true,
        ..on(name, Healthy)
    };
    let mut cluster = TestCluster::new();
    cluster.service("web", |web| web.spec.depends_on = vec![optional("cache")]);
    let gate = cluster.gate("web");
    assert!(gate.open);
    assert_eq!(
        gate.latches[0].warning,
        "started without waiting for cache service_healthy (no such service)"
    );
    assert_eq!(gate.latches[0].dependency_revision, 0);

    // One that is there is waited for.
    cluster.service("cache", |cache| {
        cache
            .spec
            .task
            .restart
            .set_condition(RestartCondition::None);
    });
    assert!(!cluster.gate("web").open);
    cluster.task("cache", 1, state(TaskState::Failed));
    let gate = cluster.gate("web");
    assert!(gate.open);
    assert_eq!(
        gate.latches[0].warning,
        "started without waiting for cache service_healthy 0/1"
    );

    // One that is started again has not failed yet, and is waited for as long as there is time.
    cluster.edit("cache", |cache| {
        cache.spec.task.restart.set_condition(RestartCondition::Any);
    });
    cluster.forget_tasks("cache");
    let fresh = |cluster: &mut TestCluster| cluster.update_gate("web").open;
    assert!(!fresh(&mut cluster));
    for _ in 0..DEFAULT_TIMEOUT.as_secs() / 5 - 1 {
        cluster.now += Duration::from_secs(5);
        assert!(!fresh(&mut cluster));
    }
    cluster.now += Duration::from_secs(5);
    assert!(fresh(&mut cluster));
    assert!(
        cluster.service_of("web").latches[0]
            .warning
            .starts_with("started without")
    );

    // One that is well needs no warning.
    let mut cluster = TestCluster::new();
    cluster.service("cache", |_| {});
    cluster.task("cache", 1, |_| {});
    cluster.service("web", |web| web.spec.depends_on = vec![optional("cache")]);
    assert_eq!(cluster.gate("web").latches[0].warning, "");
}

#[test]
fn an_update_waits_for_the_new_revision_and_stays_when_that_fails() {
    let mut cluster = web_on_db();
    (1..=2).for_each(|slot| cluster.task("db", slot, |_| {}));
    cluster.update_gate("web");
    cluster.task("web", 1, |_| {});
    assert!(cluster.gate("web").open);

    cluster.update("db");
    cluster.update("web");
    let gate = cluster.update_gate("web");
    assert_eq!(message(&gate), "db service_healthy 0/2 (updating)");
    // What runs of the old revision runs on.
    cluster.reconcile("web");
    assert_eq!(cluster.desired("web"), [(1, 1, TaskState::Running)]);

    cluster.tasks("db", |task| task.revision = 2);
    let gate = cluster.update_gate("web");
    assert_eq!(message(&gate), "db service_healthy 2/2 (updating)");

    for (state, why) in [
        (RolloutState::Paused, "its update is paused"),
        (RolloutState::RollingBack, "its update is rolled back"),
        (RolloutState::RollbackPaused, "its rollback is paused"),
    ] {
        cluster.rollout_is("db", state);
        let expected = format!("db service_healthy 2/2 ({why})");
        assert_eq!(message(&cluster.gate("web")), expected);
    }
    // It is back and well, and not what was waited for.
    cluster.now += Duration::from_secs(1);
    cluster.rollout_is("db", RolloutState::RolledBack);
    cluster.tasks("db", |task| task.revision = 1);
    let gate = cluster.update_gate("web");
    assert_eq!(
        message(&gate),
        "db service_healthy 2/2 (its update was rolled back)"
    );
    cluster.reconcile("web");
    assert_eq!(cluster.desired("web"), [(1, 1, TaskState::Running)]);

    // A service that starts waiting later takes it as it is.
    cluster.edit("web", |web| web.waiting = None);
    assert!(cluster.gate("web").open);

    let mut cluster = web_on_db();
    (1..=2).for_each(|slot| cluster.task("db", slot, |_| {}));
    cluster.update("db");
    cluster.tasks("db", |task| task.revision = 2);
    assert!(!cluster.gate("web").open);
    cluster.rollout_is("db", RolloutState::Completed);
    let gate = cluster.gate("web");
    assert!(gate.open);
    assert_eq!(gate.latches[0].dependency_revision, 2);
}

#[test]
fn a_gate_that_has_opened_stays_open() {
    let mut cluster = web_on_db();
    (1..=2).for_each(|slot| cluster.task("db", slot, |_| {}));
    let gate = cluster.update_gate("web");
    cluster.tasks("db", |task| {
        task.status.set_health(model::Health::Unhealthy)
    });
    let after = cluster.gate("web");
    assert!(after.open);
    assert_eq!(after.latches, gate.latches);
    assert_eq!(after.waiting, None);
    let web = cluster.service_of("web");
    let degraded = super::degraded(&cluster.state, &web);
    assert_eq!(degraded, ["db service_healthy 0/2"]);

    // Also when the dependency is updated, rolled back or removed.
    cluster.update("db");
    assert_eq!(cluster.gate("web"), after);
    cluster.edit("db", |db| db.removing = true);
    assert_eq!(cluster.gate("web"), after);

    // A new revision of the service is checked again.
    cluster.update("web");
    assert!(!cluster.gate("web").open);
}

#[test]
fn restarts_do_not_wait_unless_they_are_asked_to() {
    for always in [false, true] {
        let mut cluster = web_on_db();
        cluster.edit("web", |web| {
            web.spec.gate = GateSpec {
                always,
                ..GateSpec::default()
            };
        });
        (1..=2).for_each(|slot| cluster.task("db", slot, |_| {}));
        cluster.reconcile("web");
        cluster.tasks("web", |task| {
            task.node_id = "n3".into();
            task.status.set_state(TaskState::Running);
            task.status.routable = true;
        });
        assert_eq!(cluster.desired("web"), [(1, 1, TaskState::Running)]);

        // The dependency and the node of the task are lost at once; another node takes the task on.
        cluster.tasks("db", state(TaskState::Failed));
        cluster.node_is("n3", NodeState::Down);
        cluster.reconcile("web");
        let newest = cluster.state.tasks_of("web").find(|task| task.is_wanted());
        let desired = newest.expect("another task").desired_state();
        let held = TaskState::Ready;
        assert_eq!(desired, if always { held } else { TaskState::Running });
        assert_eq!(cluster.service_of("web").waiting.is_some(), always);

        (4..=5).for_each(|slot| cluster.task("db", slot, |_| {}));
        cluster.reconcile("web");
        let newest = cluster.state.tasks_of("web").find(|task| task.is_wanted());
        assert_eq!(newest.expect("a task").desired_state(), TaskState::Running);
        assert_eq!(cluster.service_of("web").waiting, None);
    }
}

#[test]
fn a_gate_that_nothing_waits_at_is_not_waited_at() {
    let mut cluster = web_on_db();
    cluster.edit("web", |web| web.spec.gate.always = true);
    cluster.task("web", 1, |_| {});
    let gate = cluster.gate("web");
    assert!(!gate.open);
    assert_eq!((gate.waiting, gate.next_check), (None, None));

    // A dependency that was added to what runs holds nothing that runs, nor its restarts.
    cluster.edit("web", |web| web.spec.gate.always = false);
    let gate = cluster.gate("web");
    assert!(gate.open);
    assert_eq!(gate.latches.len(), 1);

    let mut cluster = web_on_db();
    cluster.edit("web", |web| web.spec.mode = replicas(0));
    assert_eq!(cluster.gate("web").waiting, None);
}

#[test]
fn dependents_restart_when_an_update_has_ended_and_never_for_a_crash() {
    let mut cluster = web_on_db();
    cluster.edit("web", |web| web.spec.depends_on[0].restart = true);
    (1..=2).for_each(|slot| cluster.task("db", slot, |_| {}));
    cluster.reconcile("web");
    cluster.tasks("web", |task| {
        task.node_id = "n3".into();
        task.status.set_state(TaskState::Running);
    });

    cluster.tasks("db", state(TaskState::Failed));
    cluster.reconcile("web");
    assert_eq!(cluster.service_of("web").revision, 1);

    (1..=2).for_each(|slot| cluster.task("db", slot, |_| {}));
    cluster.update("db");
    cluster.reconcile("web");
    assert_eq!(
        cluster.service_of("web").revision,
        1,
        "the update has not ended"
    );

    cluster.tasks("db", |task| task.revision = 2);
    cluster.rollout_is("db", RolloutState::Completed);
    cluster.reconcile("web");
    let web = cluster.service_of("web");
    assert_eq!((web.revision, web.spec.task.force), (2, 1));
    let is_current = |latch: &&model::Latch| latch.revision == 2;
    let latch = web.latches.iter().find(is_current).expect("a latch");
    assert_eq!(latch.dependency_revision, 2);
    cluster.reconcile("web");
    assert_eq!(cluster.service_of("web").revision, 2, "once is enough");
}
