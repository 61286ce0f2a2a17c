//! Facts about one container that may explain a problem, but never are one.

use diagnosis::{Kind, Problem, ports};
use engine::{Container, Engine, HealthStatus, Status};
use jiff::Timestamp;
use spec::restart::RestartPolicy;

use crate::container::{entry, exit_reason, health, last_health_check, published_ports};

/// Returns notices of the kind [`Kind::Detail`] about a container, which may be that of a task.
/// They are not in the list of the host, because they take time and may quote its commands.
pub fn details(engine: &Engine, container: &Container) -> Vec<Problem> {
    let record = &container.record;
    let mut facts = health_check(container);
    if container.own_label(engine::TASK_LABEL).is_none() {
        facts.extend(restarts(container));
        facts.extend(reach(container));
        let image = engine.images().get(&record.image);
        let has_changed = image.is_ok_and(|image| image.id.to_string() != record.image_id);
        if has_changed {
            facts.push(format!(
                "its image {} has changed since it was created; to use the new one, create it again (with a compose file: `minictl up`)",
                record.image
            ));
        }
    }
    if matches!(container.state.exit_code, Some(126 | 127)) {
        facts.push(format!(
            "its command is {}",
            record.process.args().join(" ")
        ));
    }
    let notice = |fact| entry(container, Kind::Detail, fact);
    facts.into_iter().map(notice).collect()
}

fn health_check(container: &Container) -> Vec<String> {
    let last = last_health_check(container);
    let is_task = container.own_label(engine::TASK_LABEL).is_some();
    let mut facts = match health(container) {
        _ if container.state.status != Status::Running => return Vec::new(),
        None | Some(HealthStatus::Healthy) => return Vec::new(),
        Some(HealthStatus::Starting) => vec![format!("no health check has passed yet{last}")],
        Some(HealthStatus::Unhealthy) if is_task => {
            vec![format!("its health check keeps failing{last}")]
        }
        // Its problem has the last result.
        Some(HealthStatus::Unhealthy) => Vec::new(),
    };
    if let Some(command) = container
        .record
        .health
        .as_ref()
        .and_then(|check| check.command())
    {
        facts.push(format!(
            "its health check is {}",
            spec::shell_words::join(&command)
        ));
    }
    facts
}

/// Describes what its restart policy has done, or why it does nothing.
fn restarts(container: &Container) -> Option<String> {
    let name = container.name();
    let state = &container.state;
    let policy = container.record.spec.restart;
    match (state.status, &state.backoff) {
        (Status::Running, Some(backoff)) => Some(format!(
            "this is restart {}; before it, it exited with code {}: {}",
            backoff.count,
            backoff.exit.exit_code,
            exit_reason(container, &backoff.exit)
        )),
        (Status::Restarting, Some(backoff)) => Some(format!(
            "restart {} is due in {} s; `minictl stop {name}` ends the restarts",
            backoff.count,
            backoff.remaining(Timestamp::now()).as_secs()
        )),
        (Status::Exited, _) if !state.stopped => match state.exit_code? {
            _ if policy == RestartPolicy::No => Some(format!(
                "it has no restart policy; `minictl update --restart unless-stopped {name}` sets one"
            )),
            code if policy.restarts_after_exit(code, state.restart_count()) => None,
            0 => Some(format!(
                "--restart {policy} does not restart it after exit code 0"
            )),
            _ => Some(format!("--restart {policy} has used up its retries")),
        },
        _ => None,
    }
}

/// Describes who can reach a container, if that is not everyone.
fn reach(container: &Container) -> Vec<String> {
    let endpoints = &container.endpoints;
    if !published_ports(container).is_empty() {
        return container
            .published_ports()
            .filter(|port| port.host_ip.is_some_and(|ip| ip.is_loopback()))
            .map(|port| format!("only this host can reach {port}"))
            .collect();
    }
    let open = container
        .sockets()
        .map(|sockets| ports::reachable(&sockets));
    let Some(open) = open.filter(|open| !open.is_empty() && !endpoints.is_empty()) else {
        return Vec::new();
    };
    let open = ports::list(&open);
    vec![
        match endpoints.iter().find(|endpoint| endpoint.is_direct()) {
            Some(direct) => format!(
                "it listens on {open}: other machines reach it at {}, without this host's firewall and without published ports",
                direct.ip
            ),
            None => format!(
                "it listens on {open}, but publishes no port: only this host and containers on its networks can reach it"
            ),
        },
    ]
}
