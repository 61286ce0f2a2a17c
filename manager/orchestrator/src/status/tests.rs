use std::time::Duration;

use model::DependencyCondition::Healthy;
use model::reason::sentences;
use model::{
    GateWait, Global, Health, NodeState, RestartCondition, Rollout, RolloutState, Service,
    ServiceMode, Task, TaskState, TaskStatus,
};
use spec::Timestamp;

use super::{ServiceStatus, of, waiting};
use crate::gate::test_cluster::{TestCluster, job, on, replicas, state};

fn status(cluster: &TestCluster, name: &str) -> ServiceStatus {
    of(&cluster.state, &cluster.service_of(name), cluster.now)
}

/// `set` makes the service `web` of three replicas and its tasks.
fn check(set: impl FnOnce(&mut TestCluster), expected: (u64, u64, &str), reasons: &[&str]) {
    let mut cluster = TestCluster::new();
    cluster.service("web", |web| web.spec.mode = replicas(3));
    set(&mut cluster);
    let found = status(&cluster, "web");
    let word = match (found.converged, found.failed) {
        (true, false) => "converged",
        (false, true) => "failed",
        (false, false) => "under way",
        (true, true) => "both",
    };
    assert_eq!((found.running, found.wanted, word), expected, "{found:?}");
    assert_eq!(sentences(&found.reasons), reasons);
}

fn run(cluster: &mut TestCluster, slots: std::ops::RangeInclusive<u64>) {
    slots.for_each(|slot| cluster.task("web", slot, |_| {}));
}

#[test]
fn replicas_are_counted() {
    check(|_| {}, (0, 3, "under way"), &["3 to be created"]);
    check(|cluster| run(cluster, 1..=3), (3, 3, "converged"), &[]);
    check(
        |cluster| {
            run(cluster, 1..=1);
            cluster.task("web", 2, state(TaskState::Starting));
        },
        (1, 3, "under way"),
        &["1 starting, 1 running, 1 to be created"],
    );
    // Surplus tasks prevent convergence; stopping ones don't count.
    check(
        |cluster| run(cluster, 1..=4),
        (4, 3, "under way"),
        &["4 running"],
    );
    check(
        |cluster| {
            run(cluster, 1..=3);
            cluster.task("web", 4, |task| task.set_desired_state(TaskState::Shutdown));
        },
        (3, 3, "converged"),
        &[],
    );
    check(
        |cluster| {
            run(cluster, 1..=2);
            cluster.task("web", 3, |task| {
                task.status.set_health(Health::Unhealthy);
                task.status.error = "unhealthy container: disk is full".into();
            });
        },
        (3, 3, "under way"),
        &["unhealthy container: disk is full"],
    );
    check(
        |cluster| {
            run(cluster, 1..=3);
            cluster.node_is("n1", NodeState::Down);
        },
        (2, 3, "under way"),
        &["3 running"],
    );
    // A stopping task doesn't count, but is waited for.
    check(
        |cluster| {
            run(cluster, 1..=3);
            cluster.task("web", 4, |task| {
                task.draining_since = Some(Timestamp::from_millis(1))
            });
        },
        (3, 3, "under way"),
        &["3 running, 1 draining"],
    );
    check(
        |cluster| {
            run(cluster, 1..=3);
            cluster.task("web", 4, |task| {
                task.draining_since = Some(Timestamp::from_millis(1))
            });
            cluster.edit("web", |web| web.holdup = "node n1 is late".into());
        },
        (3, 3, "under way"),
        &["node n1 is late"],
    );
    check(
        |cluster| cluster.edit("web", |web| web.spec.mode = replicas(0)),
        (0, 0, "converged"),
        &[],
    );
    // A stopping task needs no node.
    let waits = |task: &mut Task| {
        task.node_id.clear();
        task.status = TaskStatus::default();
        task.status.set_state(TaskState::Pending);
        task.status.message = "no suitable node".into();
    };
    for (wanted, reason) in [(1, "1 pending, 1 running"), (2, "no suitable node")] {
        let mut cluster = TestCluster::new();
        cluster.service("web", |web| web.spec.mode = replicas(wanted));
        run(&mut cluster, 1..=1);
        cluster.task("web", 2, waits);
        cluster.now += Duration::from_mins(10);
        let found = status(&cluster, "web");
        assert_eq!(
            (found.failing, sentences(&found.reasons)),
            (wanted == 2, vec![reason.to_owned()])
        );
    }
    check(
        |cluster| {
            run(cluster, 1..=3);
            cluster.edit("web", |web| web.error = "no subnet is free".into());
        },
        (3, 3, "under way"),
        &["no subnet is free"],
    );
    check(
        |cluster| {
            run(cluster, 1..=3);
            cluster.edit("web", |web| web.removing = true);
        },
        (3, 3, "under way"),
        &["3 running"],
    );
    check(
        |cluster| {
            run(cluster, 1..=1);
            cluster.edit("web", |web| web.removing = true);
        },
        (1, 3, "under way"),
        &["1 running"],
    );
}

#[test]
fn a_slot_runs_while_one_of_its_tasks_does() {
    let update = |cluster: &mut TestCluster, new: TaskState| {
        run(cluster, 1..=3);
        cluster.now += Duration::from_millis(1);
        cluster.update("web");
        cluster.task("web", 1, state(new));
    };
    let of_web = |set: &dyn Fn(&mut TestCluster)| {
        let mut cluster = TestCluster::new();
        cluster.service("web", |web| web.spec.mode = replicas(3));
        set(&mut cluster);
        let found = status(&cluster, "web");
        (found.running, found.current, found.images)
    };
    let images = |names: &[&str]| {
        names
            .iter()
            .map(|name| (*name).to_owned())
            .collect::<Vec<_>>()
    };
    let starts = of_web(&|cluster| update(cluster, TaskState::Starting));
    assert_eq!(starts, (3, 0, images(&["web:1"])));
    let runs = of_web(&|cluster| update(cluster, TaskState::Running));
    assert_eq!(runs, (3, 1, images(&["web:1", "web:2"])));
    assert_eq!(of_web(&|_| {}), (0, 0, Vec::new()));
}

#[test]
fn unproven_tasks_are_reported() {
    let mut cluster = TestCluster::new();
    cluster.service("web", |_| {});
    cluster.task("web", 1, |task| task.status.set_health(Health::Unprobed));
    let found = status(&cluster, "web");
    assert_eq!(
        (found.converged, found.unproven),
        (true, Duration::from_secs(5))
    );
    cluster.now += Duration::from_secs(5);
    assert_eq!(status(&cluster, "web").unproven, Duration::ZERO);

    cluster.forget_tasks("web");
    let ended = |cluster: &mut TestCluster, attempt: u32| {
        cluster.task("web", 1, |task| {
            task.status.set_state(TaskState::Failed);
            task.status.error = "task: non-zero exit (3)".into();
            task.attempt = attempt;
            if attempt == 0 {
                task.set_desired_state(TaskState::Shutdown);
            }
        });
        cluster.now += Duration::from_secs(5);
    };
    ended(&mut cluster, 0);
    assert!(!status(&cluster, "web").failing);
    ended(&mut cluster, 1);
    let found = status(&cluster, "web");
    assert_eq!((found.failing, found.failed), (true, false));
    assert_eq!(
        sentences(&found.reasons),
        ["failed: task: non-zero exit (3)"]
    );
}

#[test]
fn one_per_node_is_counted_by_nodes() {
    let global = |cluster: &mut TestCluster| {
        cluster.edit("web", |web| {
            web.spec.mode = Some(ServiceMode::Global(Global {}))
        });
    };
    let on_nodes = |cluster: &mut TestCluster, nodes: &[&str]| {
        for node in nodes {
            cluster.task("web", 0, |task| task.node_id = (*node).into());
        }
    };
    check(global, (0, 3, "under way"), &["3 to be created"]);
    check(
        |cluster| {
            global(cluster);
            on_nodes(cluster, &["n1", "n2", "n3"]);
        },
        (3, 3, "converged"),
        &[],
    );
    check(
        |cluster| {
            global(cluster);
            on_nodes(cluster, &["n1", "n2", "n3"]);
            cluster.node_is("n2", NodeState::Down);
        },
        (2, 2, "converged"),
        &[],
    );
}

#[test]
fn equal_reasons_are_listed_once_with_their_count() {
    let pending = "no suitable node (3 nodes: insufficient memory)";
    check(
        |cluster| {
            for slot in 1..=3 {
                cluster.task("web", slot, |task| {
                    state(TaskState::Pending)(task);
                    task.status.message = pending.into();
                    task.node_id.clear();
                });
            }
        },
        (0, 3, "under way"),
        &["3 tasks: no suitable node (3 nodes: insufficient memory)"],
    );
    check(
        |cluster| {
            run(cluster, 1..=2);
            cluster.task("web", 3, |task| {
                task.status.set_state(TaskState::Failed);
                task.status.exit_code = Some(137);
                task.set_desired_state(TaskState::Shutdown);
            });
            cluster.now += Duration::from_millis(1);
            cluster.task("web", 3, |task| {
                state(TaskState::Ready)(task);
                task.attempt = 1;
            });
        },
        (2, 3, "under way"),
        &["failed: exit code 137"],
    );
    check(
        |cluster| {
            for slot in 1..=2 {
                cluster.task("web", slot, |task| {
                    task.status.set_state(TaskState::Rejected);
                    task.status.error = "no such image".into();
                });
            }
        },
        (0, 3, "under way"),
        &["2 tasks: rejected: no such image"],
    );
}

#[test]
fn a_service_that_needs_an_operator_has_failed() {
    let rollout = |state: RolloutState| {
        move |cluster: &mut TestCluster| {
            run(cluster, 1..=3);
            cluster.update("web");
            cluster.tasks("web", |task| task.revision = 2);
            cluster.rollout_is("web", state);
            cluster.edit("web", |web| {
                web.rollout.as_mut().expect("a rollout").message = "1 of 3 tasks failed".into();
            });
        }
    };
    check(rollout(RolloutState::Completed), (3, 3, "converged"), &[]);
    let told = "updating: 1 of 3 tasks failed";
    check(
        rollout(RolloutState::Updating),
        (3, 3, "under way"),
        &[told],
    );
    let told = "update paused: 1 of 3 tasks failed";
    check(rollout(RolloutState::Paused), (3, 3, "failed"), &[told]);
    let returned = |reason: &'static str| {
        move |cluster: &mut TestCluster| {
            rollout(RolloutState::RolledBack)(cluster);
            cluster.tasks("web", |task| task.revision = 1);
            cluster.edit("web", |web| {
                let rollout = web.rollout.as_mut().expect("a rollout");
                rollout.reason = reason.into();
                rollout.message = format!("rolled back from revision 2 to 1: {reason}");
            });
        }
    };
    let told = "rolled back from revision 2 to 1: 1 of 3 tasks failed";
    check(returned("1 of 3 tasks failed"), (3, 3, "failed"), &[told]);
    // A person asked for it: that is a success.
    check(returned(""), (3, 3, "converged"), &[]);
    check(
        |cluster| {
            cluster.edit("web", |web| {
                web.spec.task.restart.set_condition(RestartCondition::None);
            });
            cluster.update("web");
            cluster.rollout_is("web", RolloutState::Completed);
            run(cluster, 1..=2);
            cluster.task("web", 3, |task| {
                task.status.set_state(TaskState::Failed);
                task.status.exit_code = Some(1);
            });
        },
        (2, 3, "failed"),
        &[
            "failed: exit code 1",
            "given up: its restart condition is none",
        ],
    );
    // Tasks that an update will replace don't fail it.
    check(
        |cluster| {
            cluster.edit("web", |web| {
                web.spec.task.restart.set_condition(RestartCondition::None);
            });
            run(cluster, 1..=2);
            cluster.task("web", 3, state(TaskState::Failed));
            cluster.update("web");
            cluster.rollout_is("web", RolloutState::Updating);
        },
        (2, 3, "under way"),
        &["updating", "failed"],
    );
    check(
        |cluster| {
            cluster.edit("web", |web| {
                web.waiting = Some(GateWait {
                    since: scene_start(),
                    deadline: scene_start() + Duration::from_mins(5),
                    message: "db service_healthy 1/2".into(),
                    expired: true,
                    ..GateWait::default()
                });
            });
            (1..=3).for_each(|slot| cluster.task("web", slot, state(TaskState::Ready)));
        },
        (0, 3, "failed"),
        &["gave up waiting after 05:00: db service_healthy 1/2"],
    );
}

fn scene_start() -> Timestamp {
    crate::gate::test_cluster::START
}

#[test]
fn jobs_converge_when_they_have_ended() {
    let of_job = |cluster: &mut TestCluster| {
        cluster.edit("web", |web| {
            (web.spec.mode, web.job_iteration) = (job(2), 1)
        });
    };
    check(of_job, (0, 2, "under way"), &["2 to be created"]);
    check(
        |cluster| {
            of_job(cluster);
            cluster.task("web", 1, state(TaskState::Complete));
            cluster.task("web", 2, |_| {});
        },
        (1, 2, "under way"),
        &["1 running, 1 complete"],
    );
    check(
        |cluster| {
            of_job(cluster);
            (1..=2).for_each(|slot| cluster.task("web", slot, state(TaskState::Complete)));
        },
        (0, 2, "converged"),
        &[],
    );
    // The next run has not been done yet.
    check(
        |cluster| {
            of_job(cluster);
            (1..=2).for_each(|slot| cluster.task("web", slot, state(TaskState::Complete)));
            cluster.edit("web", |web| web.job_iteration = 2);
        },
        (0, 2, "under way"),
        &["2 to be created"],
    );
    let failing = |cluster: &mut TestCluster| {
        of_job(cluster);
        cluster.task("web", 1, state(TaskState::Complete));
        cluster.task("web", 2, |task| {
            task.status.set_state(TaskState::Failed);
            task.status.exit_code = Some(2);
        });
    };
    check(failing, (0, 2, "under way"), &["failed: exit code 2"]);
    let given_up = [
        "failed: exit code 2",
        "given up: its restart condition is none",
    ];
    let never = |cluster: &mut TestCluster| {
        cluster.edit("web", |web| {
            web.spec.task.restart.set_condition(RestartCondition::None)
        });
        cluster.update("web");
        cluster.edit("web", |web| web.rollout = None);
        failing(cluster);
    };
    check(never, (0, 2, "failed"), &given_up);
    // What runs by the clock is as it should be while it waits for its time.
    check(
        |cluster| {
            never(cluster);
            cluster.edit("web", |web| web.spec.schedule = "@daily".into());
        },
        (0, 2, "converged"),
        &["its last run did not succeed (failed: exit code 2)"],
    );
}

#[test]
fn a_service_whose_tasks_end_and_stay_ended_converges() {
    check(
        |cluster| {
            cluster.edit("web", |web| {
                web.spec
                    .task
                    .restart
                    .set_condition(RestartCondition::OnFailure);
            });
            cluster.update("web");
            cluster.rollout_is("web", RolloutState::Completed);
            (1..=3).for_each(|slot| cluster.task("web", slot, state(TaskState::Complete)));
        },
        (0, 3, "converged"),
        &[],
    );
}

#[test]
fn a_dependency_that_became_unhealthy_is_reported() {
    let mut cluster = TestCluster::new();
    cluster.service("db", |_| {});
    cluster.task("db", 1, |_| {});
    cluster.service("web", |web| web.spec.depends_on = vec![on("db", Healthy)]);
    cluster.update_gate("web");
    cluster.task("web", 1, |_| {});
    cluster.tasks("db", |task| task.status.set_health(Health::Unhealthy));
    let web = status(&cluster, "web");
    assert!(web.converged);
    assert_eq!(
        sentences(&web.reasons),
        ["dependency degraded: db service_healthy 0/1"]
    );
}

#[test]
fn a_wait_shows_its_reason_start_and_deadline() {
    let mut cluster = TestCluster::new();
    cluster.service("db", |db| db.spec.mode = replicas(2));
    cluster.task("db", 1, |_| {});
    cluster.service("web", |web| web.spec.depends_on = vec![on("db", Healthy)]);
    cluster.task("web", 1, |task| {
        state(TaskState::Ready)(task);
        task.set_desired_state(TaskState::Ready);
    });
    let told = |cluster: &TestCluster| {
        let task = cluster.state.tasks_of("web").next().expect("a task");
        waiting(&cluster.state, task, cluster.now)
            .unwrap_or_default()
            .to_string()
    };
    cluster.update_gate("web");
    for _ in 0..3 {
        cluster.now += Duration::from_secs(4);
        cluster.update_gate("web");
    }
    let expected = "waiting: db service_healthy 1/2, 00:12, deadline 04:48";
    assert_eq!(told(&cluster), expected);
    assert_eq!(sentences(&status(&cluster, "web").reasons), [expected]);
    assert!(!status(&cluster, "web").converged);

    cluster.task("db", 2, |_| {});
    cluster.update_gate("web");
    assert_eq!(told(&cluster), "");
    // Other things that a task waits for.
    let now = cluster.now;
    cluster.tasks("web", |task| {
        task.not_before = Some(now + Duration::from_millis(3100))
    });
    assert_eq!(told(&cluster), "starts in 00:04");
    cluster.tasks("web", |task| {
        task.not_before = None;
        task.status.set_state(TaskState::Pending);
        task.status.message = "no suitable node".into();
    });
    assert_eq!(told(&cluster), "no suitable node");
    cluster.tasks("web", state(TaskState::Running));
    assert_eq!(told(&cluster), "");
}

#[test]
fn a_rollout_is_a_problem_only_if_it_is_held_up() {
    use model::rollout::RolloutWait::{Other, Tasks};
    for (wait, message, is_problem) in [
        (Other, "", false),
        (Tasks, "1 of 3 tasks are of revision 2", false),
        (Other, "slot 1 is not running yet", true),
    ] {
        let service = Service {
            rollout: Some(Rollout {
                waits_for: wait.into(),
                message: message.to_owned(),
                ..Rollout::default()
            }),
            ..Service::default()
        };
        let reasons = of(&store::View::default(), &service, Timestamp::EPOCH).reasons;
        assert_eq!(reasons[0].is_problem(), is_problem, "{reasons:?}");
    }
}
