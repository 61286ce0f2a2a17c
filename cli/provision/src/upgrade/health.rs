//! Decides whether a cluster is well enough for an upgrade to touch a node. Pure.

use api::v1::{NodeView, ServiceView};
use client::acknowledged::name_of;
use diagnosis::{Kind, Problem, Subject};
use model::{Node, NodeState};

/// The state of a cluster at one moment.
#[derive(Default)]
pub(super) struct Health {
    pub(super) nodes: Vec<NodeView>,
    pub(super) services: Vec<ServiceView>,
    /// The problems that need a person, except the acknowledged ones.
    pub(super) problems: Vec<Problem>,
    pub(super) acknowledged: Vec<Problem>,
}

impl Health {
    /// Returns a text for each problem that keeps an upgrade from beginning.
    pub(super) fn refusals(&self) -> Vec<String> {
        let mut refusals = Vec::new();
        for problem in &self.problems {
            let Problem { subject, kind, .. } = problem;
            if matches!(subject, Subject::Node(_)) || is_about_tasks(problem) {
                let name = name_of(subject);
                refusals.push(format!(
                    "{subject}: {problem}\n  To go on despite that, run `minictl alert ack {name} {kind}`."
                ));
            }
        }
        refusals
    }

    /// Returns the first sign that the cluster has not recovered from the last step. Problems that
    /// no upgrade causes, such as a forecast, don't stop one half-way.
    pub(super) fn reason_to_wait(&self) -> Option<String> {
        let of_node = self.problems.iter().find(|problem| {
            matches!(problem.subject, Subject::Node(_))
                && matches!(problem.kind, Kind::Unreachable | Kind::Network | Kind::Site)
        });
        if let Some(problem) = of_node {
            return Some(format!("node {}: {}", problem.subject, problem.cause));
        }

        for view in &self.nodes {
            if let Some(node) = &view.node
                && !is_ready(view, node)
                && !self.is_skipped(node)
            {
                return Some(format!("node {} is not ready", node.description.hostname));
            }
        }
        self.services.iter().find_map(|view| self.unsteady(view))
    }

    /// Whether a node is a worker that is off, and the operator knows it. A manager is always
    /// needed for the quorum.
    pub(super) fn is_skipped(&self, node: &Node) -> bool {
        let mut problems = self.problems.iter();
        node.status.state().is_away()
            && node.member.is_none()
            && !super::plan::is_interrupted(node)
            && !problems.any(|problem| problem.subject.id() == Some(&node.id))
    }

    fn unsteady(&self, view: &ServiceView) -> Option<String> {
        let service = view.service.as_ref()?;
        let name = &service.spec.name;

        // One whose update was rolled back never converges, but it runs.
        let is_steady = view.running + view.completed >= view.wanted
            && !view.failing
            && (view.converged || view.failed);
        let mut acknowledged = self.acknowledged.iter();
        let is_accepted = acknowledged
            .any(|problem| is_about_tasks(problem) && problem.subject.id() == Some(&service.id));
        if is_steady || is_accepted || service.spec.is_job() {
            return None;
        }

        Some(format!(
            "service {name} is changing or failing, with {} of {} tasks; see `minictl why {name}`",
            view.running, view.wanted
        ))
    }
}

fn is_about_tasks(problem: &Problem) -> bool {
    matches!(problem.kind, Kind::Failing | Kind::Deployment)
}

fn is_ready(view: &NodeView, node: &Node) -> bool {
    node.status.state() == NodeState::Ready
        && node.status.shutdown.is_none()
        && !view.suspected
        && (node.member.is_none() || (view.reachable && !view.catches_up))
}

#[cfg(test)]
mod tests {
    use diagnosis::Object;

    use super::*;

    /// Changes a healthy cluster, and checks whether an upgrade refuses it, and waits for it.
    #[track_caller]
    fn check(change: impl FnOnce(&mut Health, &mut Node), refuses: bool, waits: bool) {
        let mut node = Node::default();
        node.status.set_state(NodeState::Ready);
        let mut health = Health::default();
        health.services.push(ServiceView {
            service: Some(model::Service::default()),
            converged: true,
            ..ServiceView::default()
        });

        change(&mut health, &mut node);
        health.nodes.push(NodeView {
            node: Some(node),
            ..NodeView::default()
        });

        assert_eq!(!health.refusals().is_empty(), refuses);
        assert_eq!(health.reason_to_wait().is_some(), waits);
    }

    fn of_node(kind: Kind) -> Problem {
        Problem::new(Subject::Node(Object::new("", "a")), kind, "")
    }

    #[test]
    fn a_forecast_refuses_an_upgrade_but_does_not_stop_one() {
        check(|_, _| {}, false, false);
        check(
            |health, _| health.problems.push(of_node(Kind::Disk)),
            true,
            false,
        );
        check(
            |health, _| health.problems.push(of_node(Kind::Network)),
            true,
            true,
        );
    }

    #[test]
    fn services_are_waited_for_unless_their_failure_is_acknowledged() {
        check(|health, _| health.services[0].wanted = 1, false, true);
        check(
            |health, _| health.services[0].converged = false,
            false,
            true,
        );
        check(|health, _| health.services[0].failing = true, false, true);

        let acknowledge = |health: &mut Health, _: &mut Node| {
            let subject = Subject::Service(Object::new("", "web"));
            health.services[0].failing = true;
            health.acknowledged = vec![Problem::new(subject, Kind::Failing, "")];
        };
        check(acknowledge, false, false);
    }

    #[test]
    fn no_acknowledgement_replaces_a_manager() {
        for is_manager in [false, true] {
            let lose = |health: &mut Health, node: &mut Node| {
                node.status.set_state(NodeState::Down);
                node.member = is_manager.then(Default::default);
                health.acknowledged.push(of_node(Kind::Unreachable));
            };
            check(lose, false, is_manager);
        }
    }
}
