//! There is one list of problems. What is broken is on it, and what is well is not.

use super::deployments::Deployments;
use crate::file::MIGRATION;
use crate::observation::{Observation, Role, Service};
use crate::violation::{Kind, Violation};

pub(super) fn check(now: &Observation, deployments: &Deployments) -> Vec<Violation> {
    let mut found = Vec::new();
    let is_all_well = now.is_calm()
        && !now.hosts.iter().any(|host| host.has_wrong_clock)
        && !has_diverged_copy(now)
        && now.services.iter().all(|service| {
            running(now, service) == service.replicas
                && !service.template.version.is_broken
                && !service.has_failing_site
                && can_have_copies(now, service)
                && deployments.has_succeeded(service.template.owner.name())
        });
    for service in &now.services {
        let name = service.template.service_name();
        let tasks = running(now, service);
        if tasks == 0 && service.replicas > 0 && !now.reports(&name) {
            let detail = format!(
                "{name} has no task, and the problems are {:?}",
                now.problems
            );
            found.push(Violation::new(Kind::ProblemMissing, &name, detail));
        }
        if service.has_failing_site && !now.reports(&name) {
            let detail = format!(
                "requests to {name} fail, and the list is {:?}",
                now.problems
            );
            found.push(Violation::new(Kind::FailingSiteMissing, &name, detail));
        }
        // Backups and requests that have failed stay on the list for longer than a line takes, and
        // a container that is older than `failover` stays until it is restarted.
        let of_past = ["backup", "request", "without a lease"];
        let is_about_past = |line: &&String| of_past.iter().any(|words| line.contains(words));
        // A migration rightly names the database that it lacks.
        let waits_for_it = |line: &&String| tasks == 0 && line.contains(MIGRATION);
        let mut lines = now
            .problems
            .iter()
            .filter(|line| !is_about_past(line) && !waits_for_it(line));
        if is_all_well && let Some(line) = lines.find(|line| line.contains(&name)) {
            let detail = format!("all is well, and the list has: {line}");
            found.push(Violation::new(Kind::ProblemInvented, &name, detail));
        }
        let mut pairs = service.verdicts.windows(2);
        if pairs.any(|pair| pair[0].1 != pair[1].1) {
            let detail = format!("{name}: {:?}; {:?}", service.verdicts, now.problems);
            found.push(Violation::new(Kind::ProblemsDisagree, &name, detail));
        }
    }
    found
}

fn running(now: &Observation, service: &Service) -> u64 {
    let containers = now.containers().map(|(_, container)| container);
    let own = containers.filter(|container| container.is_of_same_service(&service.template));
    own.count() as u64
}

/// Whether every other node could take a copy of its volume. One that has another volume with its
/// name can't.
fn can_have_copies(now: &Observation, service: &Service) -> bool {
    service.template.mount.as_ref().is_none_or(|mount| {
        let hosts = now.hosts.iter();
        let holders = hosts.filter(|host| host.live(&mount.volume).is_some());
        holders.count() == 1
    })
}

fn has_diverged_copy(now: &Observation) -> bool {
    let mut copies = now.hosts.iter().flat_map(|host| &host.copies);
    copies.any(|copy| matches!(&copy.role, Role::Snapshot(name) if name.starts_with("diverged")))
}
