//! The decisions of an upgrade. Pure.

use api::v1::{NodeView, ServiceView};
use model::{Availability, Node, NodeRole, NodeState};

use crate::failure::Failure;

/// The label of a node that records its reboot, so that an upgrade can continue from any machine.
pub(super) const REBOOT_LABEL: &str = "mini.upgrade";

/// How far the reboot of a node is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reboot {
    /// It was drained during this boot, and had this availability before.
    Begun {
        boot_id: String,
        availability: Availability,
    },
    Done,
}

impl Reboot {
    pub(super) fn of(node: &Node) -> Option<Reboot> {
        match node.spec.labels.get(REBOOT_LABEL)?.as_str() {
            "rebooted" => Some(Reboot::Done),
            text => {
                let (availability, boot_id) = text.split_once(' ')?;
                Some(Reboot::Begun {
                    boot_id: boot_id.to_owned(),
                    availability: availability.parse().ok()?,
                })
            }
        }
    }

    pub(super) fn label(&self) -> String {
        match self {
            Reboot::Begun {
                boot_id,
                availability,
            } => format!("{availability} {boot_id}"),
            Reboot::Done => "rebooted".to_owned(),
        }
    }
}

/// Whether an upgrade has drained a node, and not yet taken it back into use.
pub(super) fn is_interrupted(node: &Node) -> bool {
    matches!(Reboot::of(node), Some(Reboot::Begun { .. }))
}

/// Fails if the label of a node can't be read: then its earlier availability is unknown.
pub(super) fn check_label(node: &Node) -> Result<(), Failure> {
    let name = &node.description.hostname;
    match node.spec.labels.get(REBOOT_LABEL) {
        Some(text) if Reboot::of(node).is_none() => Err(Failure::new(format!(
            "node {name} has the invalid label {REBOOT_LABEL}={text}; check its availability, and run `minictl node update --label-rm {REBOOT_LABEL} {name}`"
        ))),
        _ => Ok(()),
    }
}

/// The nodes in the order of their upgrade: an interrupted one, workers, managers, the leader.
pub(super) fn order(views: Vec<NodeView>) -> Vec<Node> {
    let mut nodes: Vec<_> = views
        .into_iter()
        .filter_map(|view| Some((view.node?, view.leader)))
        .collect();
    nodes.sort_by_key(|(node, leads)| {
        (
            !is_interrupted(node),
            node.spec.role() == NodeRole::Manager,
            *leads,
            node.description.hostname.clone(),
        )
    });
    nodes.into_iter().map(|(node, _)| node).collect()
}

/// The first reason not to touch another node.
pub(super) fn doubt(nodes: &[NodeView], services: &[ServiceView]) -> Option<String> {
    let of_node = |view: &NodeView| {
        let node = view.node.as_ref()?;
        let is_ready =
            node.status.state() == NodeState::Ready && !view.suspected && !node.status.unreachable;
        let why = view
            .alerts
            .first()
            .map(String::as_str)
            .or((!is_ready).then_some("is not ready"))?;
        Some(format!("node {}: {why}", node.description.hostname))
    };
    let of_service = |view: &ServiceView| {
        let spec = &view.service.as_ref()?.spec;
        let name = &spec.name;
        // One whose update was rolled back never converges, but it runs.
        let is_steady =
            view.running >= view.wanted && !view.failing && (view.converged || view.failed);
        (!spec.is_job() && !is_steady).then(|| format!("service {name} is changing or failing, with {} of {} tasks; see `minictl why {name}`", view.running, view.wanted))
    };
    nodes
        .iter()
        .find_map(of_node)
        .or_else(|| services.iter().find_map(of_service))
}

/// Why reboots would stop services, however carefully they are done.
pub(super) fn against_reboots(nodes: &[Node], services: &[ServiceView]) -> Option<String> {
    let usable = nodes
        .iter()
        .filter(|node| node.spec.availability() == Availability::Active || is_interrupted(node));
    if usable.count() < 2 && !services.is_empty() {
        return Some(
            "tasks have no second active node to move to; add one, or reboot by hand".to_owned(),
        );
    }
    let managers = nodes
        .iter()
        .filter(|node| node.spec.role() == NodeRole::Manager)
        .count();
    let mut specs = services
        .iter()
        .flat_map(|view| &view.service)
        .map(|service| &service.spec);
    let leased = specs.find(|spec| managers < 3 && spec.task.placement.at_most_one)?;
    Some(format!(
        "service {} would lose its lease while a manager reboots; use three managers",
        leased.name
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(name: &str, change: impl FnOnce(&mut Node)) -> NodeView {
        let mut node = Node::default();
        (node.description.hostname, node.status.state) = (name.to_owned(), NodeState::Ready.into());
        change(&mut node);
        NodeView {
            leader: name == "leader",
            node: Some(node),
            ..NodeView::default()
        }
    }

    fn service(change: impl FnOnce(&mut ServiceView)) -> [ServiceView; 1] {
        let mut view = ServiceView {
            service: Some(model::Service::default()),
            running: 2,
            wanted: 2,
            converged: true,
            ..ServiceView::default()
        };
        change(&mut view);
        [view]
    }

    fn manager(node: &mut Node) {
        node.spec.role = NodeRole::Manager.into();
    }

    #[test]
    fn an_interrupted_node_is_first_and_the_leader_last() {
        let begun = Reboot::Begun {
            boot_id: "1".to_owned(),
            availability: Availability::Pause,
        };
        let stopped = |node: &mut Node| {
            manager(node);
            node.spec
                .labels
                .insert(REBOOT_LABEL.to_owned(), begun.label());
        };
        let nodes = order(vec![
            node("leader", manager),
            node("manager", manager),
            node("stopped", stopped),
            node("worker", |_| {}),
        ]);
        assert_eq!(
            nodes
                .iter()
                .map(|node| &*node.description.hostname)
                .collect::<Vec<_>>(),
            ["stopped", "worker", "manager", "leader"]
        );
        assert_eq!(Reboot::of(&nodes[0]), Some(begun));
    }

    #[test]
    fn only_a_steady_cluster_leaves_no_doubt() {
        let ready = [node("a", |_| {})];
        assert_eq!(doubt(&ready, &service(|_| {})), None);
        assert_eq!(
            doubt(
                &ready,
                &service(|view| (view.converged, view.failed) = (false, true))
            ),
            None
        );
        for services in [
            service(|view| view.running = 1),
            service(|view| view.converged = false),
            service(|view| view.failing = true),
        ] {
            assert!(doubt(&ready, &services).is_some());
        }
        for view in [
            node("a", |node| node.status.state = NodeState::Unknown.into()),
            node("a", |node| node.status.unreachable = true),
            NodeView {
                alerts: vec!["full".to_owned()],
                ..node("a", |_| {})
            },
        ] {
            assert!(doubt(&[view], &[]).is_some());
        }
    }

    #[test]
    fn reboots_need_a_second_node_and_leases_three_managers() {
        let nodes = order(["a", "b", "c"].map(|name| node(name, manager)).to_vec());
        let leased = service(|view| {
            view.service
                .as_mut()
                .unwrap()
                .spec
                .task
                .placement
                .at_most_one = true
        });
        for (count, services, is_refused) in [
            (1, &service(|_| {}), true),
            (2, &service(|_| {}), false),
            (2, &leased, true),
            (3, &leased, false),
        ] {
            assert_eq!(
                against_reboots(&nodes[..count], services).is_some(),
                is_refused,
                "{count}"
            );
        }
    }

    #[test]
    fn a_label_that_no_upgrade_has_written_is_refused() {
        for (label, is_valid) in [
            ("rebooted", true),
            ("active 1f", true),
            ("yes", false),
            ("busy 1f", false),
        ] {
            let mut node = Node::default();
            node.spec
                .labels
                .insert(REBOOT_LABEL.to_owned(), label.to_owned());
            assert_eq!(check_label(&node).is_ok(), is_valid, "{label}");
        }
    }
}
