//! Checks that a service answers on its ports, and what its history shows. These change without an
//! event of the store.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use diagnosis::maintenance::{self, Origin};
use diagnosis::ports::{self, Port, Transport};
use diagnosis::{Kind, Problem};
use model::{PortProtocol, PortSpec, STACK_LABEL, Service, TaskState, http};
use spec::Timestamp;
use store::View;

use super::pages;
use crate::handlers::subject::service_subject;
use crate::manager::Manager;

/// Returns the problems with the history, the requests and the published ports of a service.
pub(crate) fn check(
    manager: &Manager,
    view: &View,
    service: &Service,
    now: Timestamp,
) -> Vec<Problem> {
    let findings = manager.dispatcher().findings().latest();
    let findings = findings
        .of_services
        .get(&service.spec.name)
        .into_iter()
        .flatten();
    let mut problems: Vec<Problem> = findings
        .map(|finding| finding.about(service_subject(service)))
        .collect();
    let published: BTreeSet<Port> = service
        .spec
        .endpoint
        .ports
        .iter()
        .filter_map(target)
        .collect();
    if published.is_empty() {
        return problems;
    }
    problems.extend(maintenance_notice(service));
    let hints = manager.dispatcher().requests().hints(service);
    problems.extend(hints.notices(&service_subject(service)));
    problems.extend(unreached_ports(manager, view, service, &published));

    // These are three signs of the same thing, and the first one says most.
    let has_closed_port = problems.iter().any(|problem| problem.kind == Kind::Port);
    let of_requests = pages::check(manager, view, service, has_closed_port)
        .or_else(|| mostly_errors(manager, service, now))
        .or_else(|| pages::only_errors(manager, view, service));
    if let Some(of_requests) = of_requests {
        for earlier in problems
            .iter_mut()
            .filter(|earlier| earlier.kind == Kind::Requests)
        {
            earlier.kind = Kind::Detail;
        }
        problems.push(of_requests);
    }
    problems
}

fn mostly_errors(manager: &Manager, service: &Service, now: Timestamp) -> Option<Problem> {
    let logs = format!("minictl service logs {}", service.spec.name);
    let counts = manager.dispatcher().requests();
    let history = counts.sites.of(&service.id)?;
    history.check(service_subject(service), &logs, now.since_epoch())
}

fn maintenance_notice(service: &Service) -> Option<Problem> {
    let labels = &service.spec.labels;
    let origin = match labels.get(STACK_LABEL) {
        Some(stack) if service.maintenance.is_some() => Origin::Command(stack),
        _ if http::has_maintenance_page(labels) => Origin::Option,
        _ => return None,
    };
    Some(maintenance::notice(service_subject(service), origin))
}

fn target(port: &PortSpec) -> Option<Port> {
    let transport = match port.protocol() {
        PortProtocol::Tcp => Transport::Tcp,
        PortProtocol::Udp => Transport::Udp,
        PortProtocol::Sctp => return None,
    };
    let number = port.target.try_into().ok()?;
    Some(Port { transport, number })
}

/// Returns the entries of the task that fares worst.
fn unreached_ports(
    manager: &Manager,
    view: &View,
    service: &Service,
    published: &BTreeSet<Port>,
) -> Vec<Problem> {
    let subject = service_subject(service);
    let usages = manager.dispatcher().usages();
    let now = Instant::now();
    let mut problems = view
        .tasks_of(&service.id)
        .filter(|task| task.is_wanted() && task.status.state() == TaskState::Running)
        .filter(|task| task.revision == service.revision)
        .filter_map(|task| usages.of_task(&task.id, now)?.sockets)
        .map(|sockets| {
            let age = Duration::from_millis(sockets.age_ms);
            ports::check(&subject, published, &sockets.listeners(), age)
        })
        .max_by_key(|found| (found.iter().any(Problem::needs_action), found.len()))
        .unwrap_or_default();
    // The sockets were read some seconds ago, so a young task may listen by now.
    for problem in &mut problems {
        if problem.kind == Kind::Starting {
            problem.kind = Kind::Detail;
        }
    }
    problems
}
