use engine::{Backoff, Health, HealthLog};

use super::*;
use crate::sample;

fn now() -> Timestamp {
    "2026-01-02T03:04:05Z".parse().unwrap()
}

/// Changes a container that listens on port 80. Its only entry must have this kind and all `parts`.
#[track_caller]
fn check(change: impl Fn(&mut Container), kind: Kind, parts: &[&str]) {
    let mut container = sample::container();
    change(&mut container);
    let listener = Listener {
        port: Port {
            transport: Transport::Tcp,
            number: 80,
        },
        address: [0, 0, 0, 0].into(),
    };
    let facts = Facts {
        container: &container,
        sockets: Some(vec![listener]),
        is_unfinished_update: false,
        all: &[],
    };
    let found = diagnose(&facts, now());
    let [problem] = &found[..] else {
        panic!("{found:?}");
    };
    assert_eq!(problem.kind, kind, "{problem}");
    for part in parts {
        assert!(problem.to_string().contains(part), "{part:?} in: {problem}");
    }
}

fn exit(container: &mut Container, code: i32, policy: &str, restarts: u32) {
    container.record.spec.restart = policy.parse().unwrap();
    container.state.status = Status::Exited;
    container.state.exit_code = Some(code);
    container.state.backoff = (restarts > 0).then(|| Backoff {
        count: restarts,
        delay: Duration::from_secs(60),
        due: now(),
        exit: last_exit(container),
    });
}

fn set_health(container: &mut Container, status: HealthStatus) {
    let probe = HealthLog {
        start: now(),
        end: now(),
        exit_code: 7,
        output: "refused\n".to_owned(),
    };
    container.state.health = Some(Health {
        status,
        failing_streak: 3,
        was_healthy: false,
        is_recovering: false,
        log: vec![probe],
    });
}

#[test]
fn a_running_container_is_checked_for_ports_and_health() {
    for (status, kind) in [
        (HealthStatus::Healthy, Kind::Port),
        (HealthStatus::Starting, Kind::Starting),
    ] {
        let wrong_port = |container: &mut Container| {
            container.endpoints[0].ports[0].container_port = 81;
            set_health(container, status);
        };
        check(wrong_port, kind, &["port 81/tcp", "listens on 80/tcp"]);
    }
    check(
        |web| set_health(web, HealthStatus::Unhealthy),
        Kind::Failing,
        &["is unhealthy", "code 7: refused"],
    );
    check(
        |web| web.state.status = Status::Paused,
        Kind::Stopped,
        &["minictl unpause web"],
    );
}

#[test]
fn an_exit_is_a_problem_unless_it_was_meant() {
    use Kind::{Failing, Stopped};
    check(
        |web| exit(web, 0, "no", 0),
        Stopped,
        &["has finished", "foreground"],
    );
    check(
        |web| exit(web, 127, "no", 0),
        Failing,
        &["not found", "minictl start web"],
    );
    check(
        |web| exit(web, 139, "on-failure:2", 2),
        Failing,
        &["SIGSEGV", "minictl logs web"],
    );
    check(
        |web| exit(web, 143, "always", 0),
        Failing,
        &["SIGTERM", "start-containers"],
    );
    check(
        |web| exit(web, 0, "always", 0),
        Failing,
        &["since a shutdown", "start-containers"],
    );

    for (policy, advice) in [
        ("on-failure", "start-containers"),
        ("no", "minictl start web"),
    ] {
        let shut_down = |web: &mut Container| {
            exit(web, 0, policy, 0);
            web.state.stopped_by_host = true;
        };
        check(shut_down, Failing, &["since a shutdown", advice]);
    }

    let after_exit = |change: fn(&mut Container), kind, parts: &[&str]| {
        let both = |container: &mut Container| {
            exit(container, 137, "always", 4);
            change(container);
        };
        check(both, kind, parts);
    };
    after_exit(
        |web| web.state.stopped = true,
        Stopped,
        &["it was stopped", "minictl start web"],
    );
    after_exit(
        |web| web.state.oom_killed = true,
        Failing,
        &["the host ran out of memory"],
    );
    after_exit(
        |web| web.state.error = Some("port 80 is in use".to_owned()),
        Failing,
        &["port 80 is in use", "minictl start web"],
    );
    after_exit(
        |web| web.state.status = Status::Restarting,
        Failing,
        &["keeps exiting, 4 times"],
    );
    let just_restarted = |container: &mut Container| {
        container.state.status = Status::Running;
        container.state.started_at = Some(now());
    };
    after_exit(just_restarted, Failing, &["keeps exiting", "code 137"]);
}

#[test]
fn a_container_that_was_never_started_says_why() {
    for (label, value, words) in [
        ("other", "", "never started"),
        (
            COMPOSE_DEPENDS_ON_LABEL,
            "db:service_healthy:false",
            "depends on db (service_healthy)",
        ),
        (engine::ADOPTED_LABEL, "1", "docker logs web"),
    ] {
        let created = |container: &mut Container| {
            container.state.status = Status::Created;
            container.record.labels = [(label.to_owned(), value.to_owned())].into();
            container.record.spec.container.labels = container.record.labels.clone();
        };
        check(created, Kind::Stopped, &[words]);
    }
}
