//! Summarizes nodes and services. Pure.

use std::time::Duration;

use api::overview::Phase;
use api::v1::{
    NodeSummary, NodeUsage, NodeView, RequestCount, ServiceSummary, TaskSummary, UpdateSummary,
};
use model::{Availability, Node, NodeRole, PortProtocol, PublishMode, Service, ServiceMode};
use orchestrator::service::{holding, unfinished};
use orchestrator::status::{ServiceStatus, progress_of};
use spec::Timestamp;
use store::View;

/// How long a finished update stays on the first screen.
const SHOW_FINISHED_UPDATE_FOR: Duration = Duration::from_mins(1);

pub(super) fn node(
    view: &View,
    node: &Node,
    live: &NodeView,
    problems: &[String],
    usage: Option<NodeUsage>,
) -> NodeSummary {
    let is_manager = node.spec.role() == NodeRole::Manager;
    let state = node.status.state();
    let reachable = node.status.gets_traffic() && (live.reachable || !is_manager);
    let condition = match node.spec.availability() {
        _ if !reachable => "unreachable",
        _ if node.status.shutdown.is_some() => "draining",
        Availability::Drain if view.tasks_on(&node.id).any(|task| task.is_live()) => "draining",
        Availability::Drain => "drained",
        Availability::Pause => "paused",
        Availability::Active => "",
    };
    NodeSummary {
        id: node.id.clone(),
        name: node.description.hostname.clone(),
        role: if live.leader {
            "leader".to_owned()
        } else {
            node.spec.role_name()
        },
        reachable,
        condition: condition.to_owned(),
        availability: node.spec.availability().to_string(),
        version: node.description.version.clone(),
        usage: usage.filter(|_| !state.is_away()),
        problem: problems.join("; "),
    }
}

pub(super) fn service(
    view: &View,
    service: &Service,
    status: &ServiceStatus,
    problems: &[String],
    requests: Option<RequestCount>,
    now: Timestamp,
) -> ServiceSummary {
    let stack = view.stacks().get(&service.stack_id);
    let follower = stack.and_then(|stack| view.following()?.followers.get(&stack.name));
    // A migration is often a service that is never restarted.
    let is_job = service.spec.is_job() || (status.completed > 0 && status.running == 0);
    let replicas = match &service.spec.mode {
        Some(ServiceMode::Replicated(mode)) => Some(mode.replicas),
        _ => None,
    };
    let can_cancel = unfinished(service).is_some();
    let update = service.rollout.as_ref().and_then(|rollout| {
        let in_progress = rollout.state().moves();
        let is_recent = rollout
            .completed_at
            .is_some_and(|at| now - at < SHOW_FINISHED_UPDATE_FOR);
        (in_progress || can_cancel || is_recent).then(|| UpdateSummary {
            state: progress_of(rollout.state()).to_owned(),
            updated: status.current,
            in_progress,
            can_approve: holding(service).is_some(),
            can_cancel,
            requests,
        })
    });
    ServiceSummary {
        id: service.id.clone(),
        name: service.spec.name.clone(),
        stack: stack.map(|stack| stack.name.clone()).unwrap_or_default(),
        running: if is_job {
            status.completed
        } else {
            status.running
        },
        wanted: if service.removing { 0 } else { status.wanted },
        is_job,
        replicas,
        can_roll_back: service.previous.is_some(),
        deployment: stack.map_or(0, |stack| stack.deployment),
        update,
        ports: ports(service),
        sites: Vec::new(),
        follows: follower
            .map(|follower| follower.spec.short_reference().to_owned())
            .unwrap_or_default(),
        problem: problems.join("; "),
    }
}

/// Whether a service and its tasks look the same however much time passes.
pub(super) fn is_settled(
    status: &ServiceStatus,
    summary: &ServiceSummary,
    tasks: &[TaskSummary],
) -> bool {
    let is_at_rest = |task: &TaskSummary| matches!(task.phase(), Phase::Running | Phase::Done);
    status.converged
        && summary.update.is_none()
        && summary.problem.is_empty()
        && tasks.iter().all(is_at_rest)
}

/// The published ports: `8080->80/tcp, 443->80/http`.
pub(super) fn ports(service: &Service) -> String {
    let published = service
        .allocation
        .ports
        .iter()
        .filter(|port| port.published != 0);
    let ports = published.map(|port| {
        let protocol = match (port.mode(), port.protocol()) {
            (PublishMode::Http, _) => "http",
            (_, PortProtocol::Tcp) => "tcp",
            (_, PortProtocol::Udp) => "udp",
            (_, PortProtocol::Sctp) => "sctp",
        };
        format!("{}->{}/{protocol}", port.published, port.target)
    });
    ports.collect::<Vec<_>>().join(", ")
}
