//! Shows the simulation to the model.

use model::{Availability, NodeState, RolloutState, Service, ServiceMode};
use orchestrator::status;
use orchestrator::volumes::{self, Policies};
use scenario::{MIGRATION, Membership, Observation, StoredCopy};
use spec::Timestamp;
use store::View;

use super::Simulation;
use super::host::{Host, who};

pub(super) fn observe(simulation: &Simulation) -> Observation {
    let view = &simulation.state;
    let policies = Policies::of(view);
    let hosts = simulation.hosts.iter();
    let services = view
        .services()
        .iter()
        .filter(|service| !service.removing && who(&service.spec.task).service != MIGRATION);
    let now = simulation.now;
    Observation {
        hosts: hosts.clone().map(|host| show_host(view, host)).collect(),
        services: services
            .map(|service| show_service(view, &policies, service, now))
            .collect(),
        overlaps: hosts.flat_map(|host| &host.overlaps).cloned().collect(),
        problems: problems(view, &policies, now),
        schemas: simulation.schemas(),
        is_registry_away: simulation.is_registry_away,
    }
}

fn show_host(view: &View, host: &Host) -> scenario::Host {
    let node = host.id.as_ref().and_then(|id| view.nodes().get(id));
    let membership = match node {
        None => Membership::Outside,
        Some(node) if node.status.state() != NodeState::Ready => Membership::Down,
        Some(node) if node.spec.availability() == Availability::Active => Membership::Active,
        Some(_) => Membership::Drained,
    };
    let copies = host.disk.copies.iter().map(|copy| StoredCopy {
        volume: copy.volume.name.clone(),
        role: copy.role.clone(),
        rows: copy.content.rows.clone(),
    });
    scenario::Host {
        node: host.node,
        link: host.link,
        disk: host.disk.state,
        has_wrong_clock: host.clock_offset_ms != 0,
        membership,
        images: host.images.clone(),
        copies: copies.collect(),
        containers: host.containers().cloned().collect(),
    }
}

fn show_service(
    view: &View,
    policies: &Policies<'_>,
    service: &Service,
    now: Timestamp,
) -> scenario::Service {
    let template = who(&service.spec.task);
    let Some(ServiceMode::Replicated(mode)) = service.spec.mode else {
        unreachable!("the file has only replicated services");
    };
    let has_backups = template.volume().is_some_and(|name| {
        let mut named = view.volumes_named(name);
        named.any(|volume| volumes::status(view, policies, volume, now).has_backups)
    });
    scenario::Service {
        template,
        replicas: if service.is_stopped() {
            0
        } else {
            mode.replicas
        },
        has_backups,
        has_failing_site: false,
        verdicts: Vec::new(),
    }
}

/// Returns the problems that the orchestrator knows, from which the managers make their list.
fn problems(view: &View, policies: &Policies<'_>, now: Timestamp) -> Vec<String> {
    let mut lines = Vec::new();
    for service in view.services().iter() {
        let name = &service.spec.name;
        // That an update was rolled back is only a notice.
        let mut judged = Service::clone(service);
        judged
            .rollout
            .take_if(|rollout| rollout.state() == RolloutState::RolledBack);
        let status = status::of(view, &judged, now);
        if !status.converged {
            let reasons: Vec<String> = status.reasons.iter().map(ToString::to_string).collect();
            lines.push(format!("{name}: {}", reasons.join("; ")));
        }
        for problem in volumes::service_problems(view, policies, service, now) {
            lines.push(format!("{name}: {problem}"));
        }
    }
    for node in view.nodes().iter() {
        lines.extend(volumes::node_problems(view, policies, node, now));
    }
    lines
}
