//! The diagnosis of a container. Pure.

use engine::docker::status::status;
use engine::{Container, ExitStatus, HealthStatus, Status};
use jiff::Timestamp;
use project::labels::{self, DEPENDS_ON};
use spec::restart::RestartPolicy;
use spec::units::binary;

use super::listeners::{Listener, check_port, reachable_ports};
use super::report::{Finding, Report, exit_meaning};
use crate::output::age;

/// A container that was restarted less than this many seconds ago is not known to be stable.
const RECENT_RESTART: i64 = 10;

/// What is known about a container.
#[derive(Debug)]
pub(super) struct Facts {
    pub(super) container: Container,
    /// The sockets in its network namespace; `None` if it doesn't run.
    pub(super) listeners: Option<Vec<Listener>>,
    /// Problems of the host's disk, firewalls and networks, each with what to do.
    pub(super) host_problems: Vec<String>,
    /// The name of its image now stands for another image.
    pub(super) has_newer_image: bool,
    /// It is the new container of an update that was interrupted.
    pub(super) is_unfinished_update: bool,
    /// Another service waits until it has completed.
    pub(super) is_job: bool,
    pub(super) log: Vec<String>,
}

pub(super) fn diagnose(facts: &Facts, now: Timestamp) -> Report {
    let container = &facts.container;
    let name = container.name();
    let mut findings = match container.state.status {
        Status::Created if facts.is_unfinished_update => Vec::new(),
        Status::Exited if facts.is_job && container.state.exit_code == Some(0) => {
            vec![Finding::note(
                "it has completed, as the services that depend on it expect",
            )]
        }
        Status::Created => vec![never_started(container)],
        Status::Exited => exited(container),
        Status::Restarting => restarting(container, now),
        Status::Paused => vec![Finding::problem(
            "it is paused, so it answers nothing",
            format!("resume it with `minictl unpause {name}`"),
        )],
        Status::Running => [restarted(container, now), health(container), ports(facts)].concat(),
    };
    if let Some(alert) = container
        .alert(now)
        .filter(|_| findings.iter().all(|it| it.advice.is_none()))
    {
        findings.push(Finding::problem(
            alert,
            format!("restart it with `minictl restart {name}`"),
        ));
    }
    let of_host =
        |problem: &String| Finding::problem(problem, "fix that, then check with `minictl doctor`");
    findings.extend(facts.host_problems.iter().map(of_host));
    if facts.is_unfinished_update {
        findings.push(Finding::problem(
            format!(
                "it was to replace {}, but the update was interrupted",
                labels::final_name(container)
            ),
            "finish the update with `minictl up -d`",
        ));
    }
    if facts.has_newer_image {
        findings.push(Finding::note(format!(
            "its image {} has changed since it was created; to use the new one, create it again (with a compose file: `minictl up`)",
            container.record.image
        )));
    }
    Report {
        title: format!("container {name}: {}", status(container, now)),
        findings,
        log: facts.log.clone(),
    }
}

fn never_started(container: &Container) -> Finding {
    let name = container.name();
    if let Some(error) = &container.state.error {
        return failed_start(name, error, container.state.exit_code);
    }
    if container.record.labels.contains_key(engine::ADOPTED_LABEL) {
        return Finding::problem(
            "it has not run since `minictl adopt` copied it from Docker",
            format!(
                "`docker logs {name}` shows its last run; if `minictl adopt` says that its move is finished and it should run, {}",
                start_it(name)
            ),
        );
    }
    let label = container.record.labels.get(DEPENDS_ON);
    let gates: Vec<String> = label
        .into_iter()
        .flat_map(|label| label.split(','))
        .filter_map(|gate| {
            let mut parts = gate.split(':');
            Some(format!("{} ({})", parts.next()?, parts.next()?))
        })
        .collect();
    match gates.is_empty() {
        true => Finding::problem("it was created, but never started", start_it(name)),
        false => Finding::problem(
            format!("it was never started; it depends on {}", gates.join(", ")),
            "run `minictl why` for those services, then `minictl up` again",
        ),
    }
}

fn failed_start(name: &str, error: &str, exit_code: Option<i32>) -> Finding {
    let advice = match exit_code {
// The command can't be executed.
Some(126) => "use an image for this host's processor; make scripts executable, with a first line such as #!/bin/sh".to_owned(),
_ => format!("when the cause is gone, {}", start_it(name)),
};
    Finding::problem(error, advice)
}

fn start_it(name: &str) -> String {
    format!("start it with `minictl start {name}`")
}

fn exited(container: &Container) -> Vec<Finding> {
    let (name, state) = (container.name(), &container.state);
    if state.stopped && state.error.is_none() && !state.oom_killed {
        return vec![Finding::problem(
            "it was stopped with `minictl stop` or `kill`",
            start_it(name),
        )];
    }
    let policy = container.record.spec.restart;
    let exit = last_exit(container);
    let not_restarted = match policy {
        RestartPolicy::No => format!("it has no restart policy; `minictl update --restart unless-stopped {name}` sets one"),
        _ if state.stopped => "it was stopped, so its restart policy does not apply".to_owned(),
        _ if policy.restarts_after_exit(exit.exit_code, state.restart_count()) => {
            "it is down since a shutdown or reboot; `minictl system start-containers` starts it, and `minictl doctor` checks the boot unit".to_owned()
        }
        _ if exit.exit_code == 0 => format!("--restart {policy} does not restart it after exit code 0"),
        _ => format!("--restart {policy} has used up its retries"),
    };
    vec![cause(container, &exit), Finding::note(not_restarted)]
}

fn restarting(container: &Container, now: Timestamp) -> Vec<Finding> {
    let mut findings = vec![cause(container, &last_exit(container))];
    if let Some(backoff) = &container.state.backoff {
        findings.push(Finding::note(format!(
            "restart {} is due in {}; `minictl stop {}` ends the restarts",
            backoff.count,
            age::words(backoff.remaining(now)).to_lowercase(),
            container.name()
        )));
    }
    findings
}

/// The restarts of a running container.
fn restarted(container: &Container, now: Timestamp) -> Vec<Finding> {
    let Some(backoff) = &container.state.backoff else {
        return Vec::new();
    };
    let cause = cause(container, &backoff.exit);
    let text = format!(
        "this is restart {}; before it, {}",
        backoff.count, cause.text
    );
    let is_recent = |start: Timestamp| now.duration_since(start).as_secs() < RECENT_RESTART;
    match container.state.started_at.is_some_and(is_recent) {
        true => vec![Finding { text, ..cause }],
        false => vec![Finding::note(text)],
    }
}

fn last_exit(container: &Container) -> ExitStatus {
    let state = &container.state;
    ExitStatus {
        exit_code: state.exit_code.unwrap_or_default(),
        signal: state.signal,
        oom_killed: state.oom_killed,
        pid: None,
        started_at: state.started_at,
        finished_at: state.finished_at,
        error: state.error.clone(),
    }
}

/// Why a run has ended.
fn cause(container: &Container, exit: &ExitStatus) -> Finding {
    let (name, code) = (container.name(), exit.exit_code);
    if let Some(error) = &exit.error {
        return failed_start(name, error, Some(code));
    }
    if exit.oom_killed {
        let limit = container.record.spec.container.resources.memory;
        return match limit.filter(|limit| limit.0 > 0) {
            Some(limit) => Finding::problem(
                format!("it ran out of memory at its limit of {}", binary(limit.0)),
                format!("raise the limit with `minictl update --memory SIZE {name}`"),
            ),
            None => Finding::problem(
                "it was killed because the host ran out of memory",
                "see what uses the memory with `minictl stats`, and limit that with `minictl update --memory`",
            ),
        };
    }
    let advice = match code {
        0 => "if it should keep running, run its program in the foreground; a shell needs -it"
            .to_owned(),
        126 | 127 => format!(
            "check its command: {}",
            container.record.process.args().join(" ")
        ),
        _ => format!("read its log with `minictl logs {name}`"),
    };
    Finding::problem(
        format!("it exited with code {code}: {}", exit_meaning(code)),
        advice,
    )
}

pub(super) fn health(container: &Container) -> Vec<Finding> {
    let Some(health) = &container.state.health else {
        return Vec::new();
    };
    let last = health.log.last().map(|probe| {
        let output = Some(probe.output.trim()).filter(|output| !output.is_empty());
        format!(
            "; the last one exited with code {}: {}",
            probe.exit_code,
            output.unwrap_or("(no output)")
        )
    });
    let last = last.unwrap_or_default();
    let command = container
        .record
        .health
        .as_ref()
        .and_then(|check| check.command());
    let advice = format!(
        "open a shell with `minictl exec -it {} sh`, and try the check there: {}",
        container.name(),
        spec::shell_words::join(&command.unwrap_or_default())
    );
    vec![match health.status {
        HealthStatus::Healthy => return Vec::new(),
        HealthStatus::Starting => Finding::note(format!("no health check has passed yet{last}")),
        HealthStatus::Unhealthy => {
            Finding::problem(format!("its health check keeps failing{last}"), advice)
        }
    }]
}

fn ports(facts: &Facts) -> Vec<Finding> {
    let endpoints = &facts.container.endpoints;
    let Some(listeners) = facts.listeners.as_ref().filter(|_| !endpoints.is_empty()) else {
        return Vec::new();
    };
    let published: Vec<_> = endpoints
        .iter()
        .flat_map(|endpoint| &endpoint.ports)
        .collect();
    let mut findings = Vec::new();
    for port in &published {
        let only_here = port.host_ip.is_some_and(|ip| ip.is_loopback());
        let finding = check_port(listeners, port.container_port, port.protocol).or_else(|| {
            only_here.then(|| Finding::note(format!("only this host can reach {port}")))
        });
        findings.extend(finding.filter(|finding| !findings.contains(finding)));
    }
    if published.is_empty()
        && let Some(ports) = reachable_ports(listeners)
    {
        findings.push(Finding::note(match endpoints.iter().find(|it| it.is_direct()) {
Some(direct) => format!("it listens on {ports}: other machines reach it at {}, without this host's firewall and without published ports", direct.ip),
None => format!("it listens on {ports}, but publishes no port: only this host and containers on its networks can reach it"),
}));
    }
    findings
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use engine::{Backoff, Health, HealthLog, Protocol};

    use super::*;
    use crate::container::sample;

    /// Changes a container that runs well. The report must have all `parts`.
    #[track_caller]
    fn check(change: impl Fn(&mut Facts), is_problem: bool, parts: &[&str]) {
        let mut facts = Facts {
            container: sample::container(),
            listeners: listening("0.0.0.0:80"),
            host_problems: Vec::new(),
            has_newer_image: false,
            is_unfinished_update: false,
            is_job: false,
            log: vec!["last \x1b[2Jwords\n".to_owned()],
        };
        change(&mut facts);
        let report = diagnose(&facts, now());
        let text = report.to_string();
        assert_eq!(report.has_problems(), is_problem, "{text}");
        assert_eq!(text.contains("    last  [2Jwords\n"), is_problem, "{text}");
        parts
            .iter()
            .for_each(|part| assert!(text.contains(part), "{part:?} in:\n{text}"));
    }

    fn now() -> Timestamp {
        "2026-01-02T03:04:05Z".parse().unwrap()
    }

    fn listening(address: &str) -> Option<Vec<Listener>> {
        let (protocol, address) = (Protocol::Tcp, address.parse().unwrap());
        Some(vec![Listener { protocol, address }])
    }

    fn exit(facts: &mut Facts, code: i32, policy: &str, restarts: u32) {
        let container = &mut facts.container;
        container.record.spec.restart = policy.parse().unwrap();
        (container.state.status, container.state.exit_code) = (Status::Exited, Some(code));
        container.state.backoff = (restarts > 0).then(|| Backoff {
            count: restarts,
            delay: Duration::from_secs(60),
            due: now() + Duration::from_secs(20),
            exit: last_exit(container),
        });
    }

    #[test]
    fn a_running_container_is_checked_for_ports_and_health() {
        check(
            |_| {},
            false,
            &[
                "no problem found",
                "only this host can reach 127.0.0.1:8080",
            ],
        );
        check(|it| it.listeners = listening("[::]:80"), false, &[]);
        check(
            |it| it.listeners = listening("127.0.0.1:80"),
            true,
            &["only on 127.0.0.1:80", "0.0.0.0"],
        );
        check(
            |it| it.listeners = listening("[::ffff:127.0.0.1]:80"),
            true,
            &["listens only on"],
        );
        check(
            |it| it.listeners = listening("0.0.0.0:3000"),
            true,
            &["nothing listens", "listens on 3000/tcp"],
        );
        check(
            |it| it.container.endpoints[0].ports.clear(),
            false,
            &["publishes no port"],
        );
        check(
            |it| it.host_problems = vec!["chain FORWARD drops".to_owned()],
            true,
            &["chain FORWARD drops"],
        );
        check(
            |it| it.has_newer_image = true,
            false,
            &["shop:2 has changed"],
        );
        check(
            |it| it.container.state.status = Status::Paused,
            true,
            &["minictl unpause web"],
        );
        let unhealthy = |facts: &mut Facts| {
            let (start, end, output) = (now(), now(), "refused\n".to_owned());
            facts.container.state.health = Some(Health {
                status: HealthStatus::Unhealthy,
                failing_streak: 3,
                log: vec![HealthLog {
                    start,
                    end,
                    exit_code: 7,
                    output,
                }],
            });
        };
        check(unhealthy, true, &["keeps failing", "code 7: refused"]);
    }

    #[test]
    fn an_exit_is_explained() {
        check(
            |it| exit(it, 0, "no", 0),
            true,
            &["has finished", "foreground", "no restart policy"],
        );
        check(
            |it| exit(it, 127, "no", 0),
            true,
            &["not found", "/entry serve"],
        );
        check(
            |it| exit(it, 139, "on-failure:2", 2),
            true,
            &["SIGSEGV", "used up its retries"],
        );
        check(
            |it| exit(it, 0, "on-failure", 0),
            true,
            &["after exit code 0"],
        );
        check(
            |it| exit(it, 143, "always", 0),
            true,
            &["SIGTERM", "start-containers"],
        );
        let after_exit = |change: fn(&mut Container), parts: &[&str]| {
            let both = |facts: &mut Facts| {
                exit(facts, 137, "always", 4);
                change(&mut facts.container);
            };
            check(both, true, parts);
        };
        after_exit(
            |it| it.state.stopped = true,
            &["it was stopped", "minictl start web"],
        );
        after_exit(
            |it| it.state.oom_killed = true,
            &["the host ran out of memory"],
        );
        after_exit(
            |it| it.state.error = Some("port 80 is in use".to_owned()),
            &["port 80 is in use"],
        );
        after_exit(
            |it| it.state.status = Status::Restarting,
            &["restart 4 is due in 20 seconds"],
        );
        after_exit(|it| it.state.status = Status::Created, &["never started"]);
        let gated = |container: &mut Container| {
            container.state.status = Status::Created;
            let gate = "db:service_healthy:false".to_owned();
            container.record.labels = [(DEPENDS_ON.to_owned(), gate)].into();
        };
        after_exit(gated, &["it depends on db (service_healthy)"]);
        let adopted = |container: &mut Container| {
            container.state.status = Status::Created;
            container.record.labels = [(engine::ADOPTED_LABEL.to_owned(), "1".to_owned())].into();
        };
        after_exit(adopted, &["has not run since", "docker logs web"]);
        let just_restarted = |container: &mut Container| {
            (container.state.status, container.state.started_at) = (Status::Running, Some(now()));
        };
        after_exit(
            just_restarted,
            &["this is restart 4; before it, it exited with code 137"],
        );
    }
}
