//! The checks of single containers. The rules are pure.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::Duration;

use diagnosis::ports::{self, Listener, Port, Transport};
use diagnosis::{Advice, Kind, Object, Problem, Subject, exit_meaning};
use engine::{
    COMPOSE_DEPENDS_ON_LABEL, COMPOSE_DIRECTORY_LABEL, COMPOSE_ENV_FILES_LABEL,
    COMPOSE_FILES_LABEL, COMPOSE_PROJECT_LABEL, COMPOSE_SERVICE_LABEL, Container, Engine,
    ExitStatus, HealthStatus, Protocol, Status,
};
use jiff::Timestamp;
use spec::restart::RestartPolicy;
use spec::units::binary;

/// After so many restarts, a container is failing until it has run for [`SETTLED`].
const MANY_RESTARTS: u32 = 3;
const SETTLED: Duration = Duration::from_secs(10);

/// Checks all containers of a host. Those of tasks are left to the leader, which replaces them and
/// reports their services.
pub fn of_containers(engine: &Engine, containers: &[Container]) -> Vec<Problem> {
    let now = Timestamp::now();
    let check = |container: &Container| {
        let has_ports = !published_ports(container).is_empty();
        let facts = Facts {
            container,
            sockets: has_ports.then(|| container.sockets()).flatten(),
            is_unfinished_update: is_unfinished_update(engine, container),
            all: containers,
        };
        diagnose(&facts, now)
    };
    containers
        .iter()
        .filter(|container| container.own_label(engine::TASK_LABEL).is_none())
        .flat_map(check)
        .collect()
}

/// What is known about a container.
struct Facts<'a> {
    container: &'a Container,
    /// `None` if it doesn't run, or publishes no port.
    sockets: Option<Vec<Listener>>,
    /// It is the new container of an update that no command works on.
    is_unfinished_update: bool,
    /// All containers of the host.
    all: &'a [Container],
}

fn is_unfinished_update(engine: &Engine, container: &Container) -> bool {
    let is_being_changed =
        |project: &str| sys::lock::is_held(&engine.project_lock(project)).unwrap_or(false);
    let project = container.own_label(COMPOSE_PROJECT_LABEL);
    container.final_name() != container.name() && !project.is_some_and(is_being_changed)
}

fn diagnose(facts: &Facts<'_>, now: Timestamp) -> Vec<Problem> {
    let container = facts.container;
    let mut problems = Vec::new();
    if facts.is_unfinished_update {
        problems.push(unfinished_update(container));
    }
    match container.state.status {
        Status::Created if facts.is_unfinished_update => {}
        Status::Created => problems.push(never_started(container)),
        Status::Exited => problems.push(exited(facts)),
        Status::Restarting => problems.push(restarting(container)),
        Status::Paused => {
            let command = format!("minictl unpause {}", container.name());
            let paused = entry(
                container,
                Kind::Stopped,
                "it is paused, so it answers nothing",
            );
            problems.push(paused.with_advice(Advice::run("resume it with {}", command)));
        }
        Status::Running => {
            problems.extend(running(container, now));
            problems.extend(unreached_ports(facts, now));
        }
    }
    problems
}

/// Returns an entry of the list whose subject is a container.
pub(crate) fn entry(container: &Container, kind: Kind, cause: impl AsRef<str>) -> Problem {
    Problem::new(subject(container), kind, cause)
}

fn subject(container: &Container) -> Subject {
    Subject::Container(Object::new(container.id(), container.name()))
}

fn unfinished_update(container: &Container) -> Problem {
    let label = |name| container.own_label(name).filter(|value| !value.is_empty());
    let mut words = vec!["minictl", "compose"];
    for (option, name) in [
        ("-p", COMPOSE_PROJECT_LABEL),
        ("--project-directory", COMPOSE_DIRECTORY_LABEL),
    ] {
        words.extend(label(name).into_iter().flat_map(|value| [option, value]));
    }
    for (option, name) in [
        ("-f", COMPOSE_FILES_LABEL),
        ("--env-file", COMPOSE_ENV_FILES_LABEL),
    ] {
        let files = label(name).into_iter().flat_map(|files| files.split(','));
        words.extend(files.flat_map(|file| [option, file]));
    }
    words.extend(["up", "-d"]);
    words.extend(label(COMPOSE_SERVICE_LABEL));
    let words: Vec<String> = words.into_iter().map(str::to_owned).collect();
    let command = spec::shell_words::join(&words);
    let subject = Subject::Container(Object::new(container.id(), container.final_name()));
    Problem::new(subject, Kind::Deployment, "its update was interrupted").with_advice(Advice::run(
        "finish it with {}, in a shell with the same variables as before",
        command,
    ))
}

fn never_started(container: &Container) -> Problem {
    let name = container.name();
    let state = &container.state;
    if let Some(error) = &state.error {
        let kind = if state.stopped {
            Kind::Stopped
        } else {
            Kind::Failing
        };
        return entry(container, kind, format!("could not be started: {error}"))
            .with_advice(advice_and_start(container, &last_exit(container)));
    }
    let gates: Vec<String> = dependencies(container)
        .map(|(service, condition)| format!("{service} ({condition})"))
        .collect();
    let (cause, advice) = if container.record.labels.contains_key(engine::ADOPTED_LABEL) {
        let sentence = format!(
            "`docker logs {name}` shows its last run; if `minictl adopt` says that its move is finished and it should run, start it with {{}}"
        );
        let cause = "it has not run since `minictl adopt` copied it from Docker";
        (cause.to_owned(), start(&sentence, container))
    } else if gates.is_empty() {
        let cause = "it was created, but never started";
        (cause.to_owned(), start("start it with {}", container))
    } else {
        let advice = Advice::text("run `minictl why` for those services, then `minictl up` again");
        (
            format!("it was never started; it depends on {}", gates.join(", ")),
            advice,
        )
    };
    entry(container, Kind::Stopped, cause).with_advice(advice)
}

fn exited(facts: &Facts<'_>) -> Problem {
    let container = facts.container;
    let state = &container.state;
    let exit = last_exit(container);
    let code = exit.exit_code;
    let reason = exit_reason(container, &exit);
    let stopped = |cause: &str, sentence: &str| {
        entry(container, Kind::Stopped, cause).with_advice(start(sentence, container))
    };
    if state.stopped {
        let cause = if exit.error.is_some() || exit.oom_killed {
            format!("it was stopped: {reason}")
        } else {
            "it was stopped with `minictl stop` or `kill`".to_owned()
        };
        return stopped(&cause, "start it with {}");
    }
    if code == 0 && !state.stopped_by_host && is_awaited_job(container, facts.all) {
        let cause = "it has completed, as the services that depend on it expect";
        return entry(container, Kind::Detail, cause);
    }
    // The last command of an interactive shell is no failure.
    let is_shell = container.record.process.stdin && state.restart_count() == 0;
    let policy = container.record.spec.restart;
    let is_due = policy.restarts_after_exit(code, state.restart_count());
    if state.stopped_by_host {
        let cause = format!("is down since a shutdown or reboot: {reason}");
        let sentence = "start it with {}; only containers with a restart policy start at boot";
        match policy {
            RestartPolicy::No if is_shell => stopped(&cause, sentence),
            RestartPolicy::No => {
                entry(container, Kind::Failing, cause).with_advice(start(sentence, container))
            }
            _ => entry(container, Kind::Failing, cause).with_advice(start_all()),
        }
    } else if code != 0 && !is_shell {
        let advice = if is_due && exit.error.is_none() {
            start_all()
        } else {
            advice_and_start(container, &exit)
        };
        let cause = format!("is down after exit code {code}: {reason}");
        entry(container, Kind::Failing, cause).with_advice(advice)
    } else if is_due {
        entry(
            container,
            Kind::Failing,
            "is down since a shutdown or reboot",
        )
        .with_advice(start_all())
    } else {
        stopped(
            &format!("it exited with code {code}: {reason}"),
            "if it should keep running, run its program in the foreground, or a shell with -it; {} runs it again",
        )
    }
}

fn restarting(container: &Container) -> Problem {
    let exit = last_exit(container);
    let code = exit.exit_code;
    if container.state.restart_count() >= MANY_RESTARTS {
        return keeps_exiting(container, &exit);
    }
    let kind = if code == 0 {
        Kind::Starting
    } else {
        Kind::Failing
    };
    let cause = format!(
        "is restarting after exit code {code}: {}",
        exit_reason(container, &exit)
    );
    entry(container, kind, cause).with_advice(Advice::text(exit_advice(container, &exit)))
}

fn keeps_exiting(container: &Container, exit: &ExitStatus) -> Problem {
    let cause = format!(
        "keeps exiting, {} times so far, last with code {}: {}",
        container.state.restart_count(),
        exit.exit_code,
        exit_reason(container, exit)
    );
    entry(container, Kind::Failing, cause).with_advice(Advice::text(exit_advice(container, exit)))
}

fn running(container: &Container, now: Timestamp) -> Option<Problem> {
    let name = container.name();
    let state = &container.state;
    let recent_restart = state
        .backoff
        .as_ref()
        .filter(|_| age(container, now) < SETTLED);
    if let Some(backoff) = recent_restart.filter(|backoff| backoff.count >= MANY_RESTARTS) {
        return Some(keeps_exiting(container, &backoff.exit));
    }
    if health(container) == Some(HealthStatus::Unhealthy) {
        let cause = format!("is unhealthy{}", last_health_check(container));
        let advice = format!(
            "open a shell with `minictl exec -it {name} sh`, and try its health check there"
        );
        return Some(entry(container, Kind::Failing, cause).with_advice(Advice::text(advice)));
    }
    if let Some(error) = &state.error {
        let advice = Advice::run("restart it with {}", format!("minictl restart {name}"));
        return Some(entry(container, Kind::Failing, error).with_advice(advice));
    }
    recent_restart.map(|_| entry(container, Kind::Starting, "it has just been restarted"))
}

fn unreached_ports(facts: &Facts<'_>, now: Timestamp) -> Vec<Problem> {
    let container = facts.container;
    let Some(sockets) = &facts.sockets else {
        return Vec::new();
    };
    // Its health check says for how long it may be starting.
    let age = match health(container) {
        Some(HealthStatus::Starting) => Duration::ZERO,
        _ => age(container, now),
    };
    ports::check(
        &subject(container),
        &published_ports(container),
        sockets,
        age,
    )
}

/// Returns the ports of a container to which the host forwards.
pub(crate) fn published_ports(container: &Container) -> BTreeSet<Port> {
    let mappings = container.published_ports();
    mappings
        .map(|mapping| Port {
            transport: match mapping.protocol {
                Protocol::Tcp => Transport::Tcp,
                Protocol::Udp => Transport::Udp,
            },
            number: mapping.container_port,
        })
        .collect()
}

pub(crate) fn health(container: &Container) -> Option<HealthStatus> {
    container.state.health.as_ref().map(|health| health.status)
}

/// Returns the end of a sentence with the result of the last health check, if there was one.
pub(crate) fn last_health_check(container: &Container) -> String {
    let Some(probe) = container
        .state
        .health
        .as_ref()
        .and_then(|health| health.log.last())
    else {
        return String::new();
    };
    let output = match probe.output.trim() {
        "" => "(no output)",
        output => output,
    };
    format!(
        "; the last check exited with code {}: {output}",
        probe.exit_code
    )
}

fn age(container: &Container, now: Timestamp) -> Duration {
    let started = container.state.started_at.unwrap_or(now);
    // The clock may have been set back.
    now.duration_since(started)
        .try_into()
        .unwrap_or(Duration::ZERO)
}

/// Returns the service and the condition of each of a container's dependencies.
fn dependencies(container: &Container) -> impl Iterator<Item = (&str, &str)> {
    let label = container.own_label(COMPOSE_DEPENDS_ON_LABEL);
    label.unwrap_or_default().split(',').filter_map(|entry| {
        let mut parts = entry.split(':');
        Some((parts.next()?, parts.next()?))
    })
}

/// Returns whether another container of its project waits until it has completed.
fn is_awaited_job(container: &Container, all: &[Container]) -> bool {
    let project = container.own_label(COMPOSE_PROJECT_LABEL);
    let Some(service) = container.own_label(COMPOSE_SERVICE_LABEL) else {
        return false;
    };
    all.iter()
        .filter(|other| other.own_label(COMPOSE_PROJECT_LABEL) == project)
        .flat_map(dependencies)
        .any(|dependency| dependency == (service, "service_completed_successfully"))
}

fn last_exit(container: &Container) -> ExitStatus {
    let state = &container.state;
    ExitStatus {
        exit_code: state.exit_code.unwrap_or_default(),
        signal: state.signal,
        oom_killed: state.oom_killed,
        host_out_of_memory: state.host_out_of_memory,
        pid: None,
        started_at: state.started_at,
        finished_at: state.finished_at,
        error: state.error.clone(),
    }
}

fn memory_limit(container: &Container) -> Option<String> {
    let limit = container.record.spec.container.resources.memory?;
    (limit.0 > 0).then(|| binary(limit.0))
}

/// Returns why a run has ended.
pub(crate) fn exit_reason(container: &Container, exit: &ExitStatus) -> String {
    match (&exit.error, memory_limit(container)) {
        (Some(error), _) => error.clone(),
        (None, Some(limit)) if exit.oom_killed && !exit.host_out_of_memory => {
            format!("it ran out of memory at its limit of {limit}")
        }
        (None, _) if exit.oom_killed => {
            "it was killed because the host ran out of memory".to_owned()
        }
        (None, _) => exit_meaning(exit.exit_code).to_owned(),
    }
}

/// Returns how to find or remove the reason for which a run has ended.
fn exit_advice(container: &Container, exit: &ExitStatus) -> String {
    let name = container.name();
    match exit.exit_code {
        _ if exit.oom_killed && !exit.host_out_of_memory && memory_limit(container).is_some() => {
            format!("raise the limit with `minictl update --memory SIZE {name}`")
        }
        _ if exit.oom_killed => {
            "see what uses the memory with `minictl stats`, and limit that with `minictl update --memory`".to_owned()
        }
        126 => "use an image for this host's processor, and make scripts executable, with a first line such as #!/bin/sh".to_owned(),
        127 => format!("check its command with `minictl inspect {name}`"),
        _ if exit.error.is_some() => "remove the cause".to_owned(),
        0 => "if it should keep running, run its program in the foreground, or a shell with -it".to_owned(),
        _ => format!("read its log with `minictl logs {name}`"),
    }
}

fn advice_and_start(container: &Container, exit: &ExitStatus) -> Advice {
    let sentence = format!("{}, then start it with {{}}", exit_advice(container, exit));
    start(&sentence, container)
}

fn start(sentence: &str, container: &Container) -> Advice {
    Advice::run(sentence, format!("minictl start {}", container.name()))
}

fn start_all() -> Advice {
    let sentence = "{} starts the containers that have a restart policy";
    Advice::run(sentence, "minictl system start-containers")
}
