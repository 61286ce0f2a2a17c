//! Gathers the list of the cluster's problems: see the crate `diagnosis`.
//!
//! [`all`] is that list. `ListProblems` and the metrics return it, and the dashboard's stream keeps
//! it current from the same three parts: [`add_of_cluster`], [`of_node`] and [`of_service`].

pub(super) mod causes;
mod exposure;
mod node;
pub(super) mod pages;
pub(crate) mod probe;
mod service;
pub(super) mod traffic;

use std::collections::BTreeSet;
use std::time::Duration;

use api::v1::NodeView;
use diagnosis::{Kind, Problem, Subject, quorum};
use model::{Node, Service};
use orchestrator::status::ServiceStatus;
use spec::Timestamp;
use store::View;
use tonic::Status;

use super::overview::tasks;
use super::problems::{Problems, status_of};
use super::subject::node_subject;
use super::{following, node_view};
use crate::clock::now;
use crate::manager::{HostAddress, Manager};

/// How long the list waits for the findings. These wait two seconds for a node that is lost.
const FINDINGS_TIMEOUT: Duration = Duration::from_secs(3);

/// Answers `ListProblems`.
pub(super) async fn list(manager: &Manager, probe_nodes: bool) -> Result<Vec<Problem>, Status> {
    let view = manager.read().await?;
    let probe = async {
        // The only node doesn't listen on the port, and is the one that answers this request.
        if probe_nodes && view.nodes().len() > 1 {
            probe::silent_nodes(&view, probe::GOSSIP_PORT).await
        } else {
            BTreeSet::new()
        }
    };
    let (mut silent, ()) = tokio::join!(
        probe,
        manager.dispatcher().findings().refresh(FINDINGS_TIMEOUT)
    );

    if manager
        .host_address()
        .is_some_and(HostAddress::is_behind_nat)
    {
        // Not every NAT lets a host reach its own public address.
        silent.remove(manager.node_id());
    }
    Ok(all(manager, &view, &silent))
}

/// Returns everything that is wrong with the cluster. `silent` has the IDs of nodes that are known
/// not to answer, although the other nodes may not have noticed it yet.
pub(crate) fn all(manager: &Manager, view: &View, silent: &BTreeSet<String>) -> Vec<Problem> {
    let reports = Problems::of(view, manager);
    let now = now();

    let mut problems = Vec::new();
    let mut shown = Vec::new();
    for node in view.nodes().iter() {
        let mut live = node_view::live(node, &reports, manager);
        live.suspected |= silent.contains(&node.id);
        problems.extend(of_node(manager, view, node, &live, &reports));
        shown.push(live);
    }
    add_of_cluster(&mut problems, view, &shown);

    for service in view.services().iter() {
        let status = status_of(view, service, now, &reports);
        let of_slot = tasks::shown(view, service, now).problem;
        problems.extend(of_service(
            manager, view, service, &status, of_slot, &reports, now,
        ));
    }
    causes::attribute(view, &mut problems);
    problems
}

/// Adds the problems of the cluster as a whole to those of its nodes.
pub(super) fn add_of_cluster(problems: &mut Vec<Problem>, view: &View, nodes: &[NodeView]) {
    let mut managers = 0;
    let mut missing = Vec::new();
    for live in nodes {
        if let Some(node) = live.node.as_ref().filter(|node| node.member.is_some()) {
            managers += 1;
            if !live.reachable {
                missing.push(node.id.as_str());
            }
        }
    }
    quorum::explain(problems, managers, &missing);

    let undelivered = view
        .alerting()
        .filter(|alerting| alerting.failing)
        .map(|alerting| Problem::new(Subject::Cluster, Kind::Webhook, &alerting.error));
    problems.extend(undelivered);
    problems.extend(exposure::check(view));
    problems.extend(following::of_branches(view, now()));
    problems.extend(crate::backup::scheduled::problems(view, now()));
}

/// Returns the problems of a node. `live` is what the leader knows of it.
pub(super) fn of_node(
    manager: &Manager,
    view: &View,
    node: &Node,
    live: &NodeView,
    reports: &Problems,
) -> Vec<Problem> {
    let mut problems = node::check(view, node, live, live.usage, crate::clock::now());
    problems.extend(reports.entries_of_node(view, &node.id));
    let findings = manager.dispatcher().findings().latest();
    let own = findings.of_nodes.get(&node.id).into_iter().flatten();
    problems.extend(own.map(|finding| finding.about(node_subject(node))));
    causes::merge_disk_problems(view, node, &mut problems);
    problems
}

/// Returns the problems of a service, without those of its nodes. `of_slot` is a crash loop or a
/// task without a node.
pub(super) fn of_service(
    manager: &Manager,
    view: &View,
    service: &Service,
    status: &ServiceStatus,
    of_slot: Option<String>,
    reports: &Problems,
    now: Timestamp,
) -> Vec<Problem> {
    if service.removing {
        return Vec::new();
    }
    let mut problems = service::check(view, service, status, of_slot, now);
    if service.suspension.is_none() {
        problems.extend(traffic::check(manager, view, service, now));
    }
    problems.extend(reports.entries_of_service(service));
    problems.extend(following::of_tag(view, service, now));
    diagnosis::demote_consequences(&mut problems);
    problems
}

/// Returns the problems that need a person, as sentences.
pub(super) fn sentences(problems: &[Problem]) -> Vec<String> {
    let urgent = problems.iter().filter(|problem| problem.needs_action());
    urgent.map(Problem::to_string).collect()
}
