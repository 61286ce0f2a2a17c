//! Decides whether a node is missing, or short of space or memory. Pure.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::v1::{NodeUsage, NodeView};
use diagnosis::{Advice, Kind, Problem};
use model::{Availability, Node, NodeState, Service};
use orchestrator::data;
use spec::Timestamp;
use store::View;

use crate::handlers::former_managers;
use crate::handlers::subject::node_subject;

/// Returns the problems of a node that it can't report itself.
pub(super) fn check(
    view: &View,
    node: &Node,
    live: &NodeView,
    usage: Option<NodeUsage>,
    now: Timestamp,
) -> Vec<Problem> {
    let mut problems = Vec::new();
    if let Some(mut problem) = absence(view, node, live, now) {
        problem.cause.extend(lost_writes(view, node));
        problems.push(problem);
    }
    let is_nearly_full =
        |usage: NodeUsage| spec::disk::is_nearly_full(usage.disk_bytes, usage.disk_total_bytes);
    if node.disk_fault().is_none() && usage.is_some_and(is_nearly_full) {
        let problem = Problem::new(node_subject(node), Kind::Disk, "its disk is nearly full");
        problems.push(problem.with_advice(Advice::text(spec::disk::MAKE_ROOM)));
    }
    if node.status.short_of_memory && node.status.state() == NodeState::Ready {
        let services: BTreeSet<String> = view
            .tasks_on(&node.id)
            .filter(|task| task.is_wanted())
            .map(|task| task.service_id.clone())
            .collect();
        problems.push(diagnosis::memory::problem(node_subject(node)).affecting(services));
    }
    problems
}

/// Returns a sentence for each volume that has gone on without the last writes of a lost node.
fn lost_writes(view: &View, node: &Node) -> Vec<String> {
    let mut sentences = Vec::new();
    for volume in view.volumes().iter() {
        let mut former = volume.former_nodes.iter();
        if let Some(time) = volume.rewound_to
            && volume.is_live_on(&node.id)
            && former.any(|former| former.name == node.description.hostname)
        {
            sentences.push(format!(
                ". Volume {} is now on {}, and lacks the writes after {time:.0}",
                volume.name, volume.node_name
            ));
        }
    }
    sentences
}

fn absence(view: &View, node: &Node, live: &NodeView, now: Timestamp) -> Option<Problem> {
    let id = &node.id;
    let status = &node.status;
    let problem = |kind, cause: &str, advice| {
        Problem::new(node_subject(node), kind, cause).with_advice(advice)
    };
    let remove = |sentence: &str| Advice::run(sentence, format!("minictl node rm {id}"));
    let is_down = status.state() == NodeState::Down;
    let is_successor = |other: &Node| {
        other.status.address == status.address && other.status.state() == NodeState::Ready
    };

    if status.state() == NodeState::Disconnected {
        return Some(problem(
            Kind::Membership,
            "has left the cluster",
            remove("remove it with {}"),
        ));
    }
    // A drained worker may be switched off for maintenance. A manager is missing from the quorum.
    let is_drained = node.spec.availability() == Availability::Drain;
    if is_drained && node.member.is_none() && !status.former_manager {
        return None;
    }
    if is_down && let Some(other) = view.nodes().iter().find(|other| is_successor(other)) {
        let cause = format!(
            "is down, and its host has joined again as node {}",
            other.id
        );
        return Some(problem(
            Kind::Membership,
            &cause,
            remove("remove this entry with {}"),
        ));
    }
    if status.has_later_entries {
        return Some(former_managers::problem(node));
    }
    if status.former_manager {
        let cause =
            "was a manager before the cluster was restored or forced to continue without it";
        let advice = remove(
            "don't let it run with its old state, which would continue the old cluster: once you are sure that this cluster lacks none of its stacks and secrets, run `minictl cluster leave --force` there before it joins again, and when this entry is down, remove it with {}",
        );
        return Some(problem(Kind::Membership, cause, advice));
    }
    let unreachable = if is_down && let Some(why) = why_shut_out(view, node, now) {
        let advice = format!(
            "start it, and run there the command that `minictl cluster join-token {}` prints; it keeps its identity and its volumes",
            node.spec.role()
        );
        problem(
            Kind::Unreachable,
            &format!("is down, and {why}"),
            Advice::text(advice),
        )
    } else if !is_down
        && status
            .shutdown
            .as_ref()
            .is_some_and(|shutdown| !shutdown.is_finished)
    {
        let advice = format!("wait for its tasks to stop; `minictl node ps {id}` shows them");
        problem(Kind::Unreachable, "is shutting down", Advice::text(advice))
    } else if status.shutdown.is_some() {
        let advice = "wait for its reboot, or switch it on; if it runs, run `minictl system start-containers` there";
        problem(Kind::Unreachable, "was shut down", Advice::text(advice))
    } else if is_down {
        let advice = format!(
            "start its minid, or remove it with `minictl node rm {id}` if it is gone for good. If its minid runs and finds no manager, because the managers have other addresses now, run there the command that `minictl cluster join-token {}` prints",
            node.spec.role()
        );
        let cause = format!("is down ({})", status.message);
        problem(Kind::Unreachable, &cause, Advice::text(advice))
    } else if live.suspected || status.unreachable {
        let advice = "start its minid, or open port 7946 (tcp and udp) between all nodes";
        problem(
            Kind::Unreachable,
            "does not answer other nodes",
            Advice::text(advice),
        )
    } else if live.catches_up {
        let cause = "is a manager that lacks changes, as after a return from an older disk image, and can't commit until it has caught up";
        let advice = Advice::run(
            "wait for that, or demote it with {}",
            format!("minictl node demote {id}"),
        );
        return Some(problem(Kind::Membership, cause, advice));
    } else {
        let address = &node.member.as_ref().filter(|_| !live.reachable)?.address;
        let cause = format!("is a manager that the leader does not reach at {address}");
        let advice = Advice::run(
            "open that port, or demote it with {}",
            format!("minictl node demote {id}"),
        );
        // Its tasks are not affected.
        return Some(problem(Kind::Unreachable, &cause, advice));
    };
    Some(unreachable.affecting(services_that_need(view, node)))
}

/// Returns the IDs of the services that have a task on a node, of those that their data or their
/// constraints tie to it, and of those that depend on one that is tied.
fn services_that_need(view: &View, node: &Node) -> BTreeSet<String> {
    let node_id = node.id.as_str();

    // A global service doesn't miss the task of a node that is gone.
    let stranded = view
        .tasks_on(node_id)
        .filter(|task| task.is_wanted() && task.slot != 0);
    let mut services: BTreeSet<String> = stranded.map(|task| task.service_id.clone()).collect();

    // A claim outlives its slot, and a service that runs completely doesn't miss it.
    let lacks_task = |service: &&Arc<Service>| {
        view.tasks_of(&service.id).any(|task| {
            task.is_wanted() && (task.node_id == node_id || data::wait_of(view, task).is_some())
        })
    };
    let owners = view
        .claims_on(node_id)
        .filter_map(|claim| view.services().named(&claim.service_name))
        .filter(lacks_task);
    let constrained = view
        .services()
        .iter()
        .filter(|service| waits_for(view, service, node));
    let tied: BTreeSet<&String> = owners
        .chain(constrained)
        .map(|service| &service.spec.name)
        .collect();

    for service in view.services().iter() {
        let mut needed = service.spec.depends_on.iter();
        if tied.contains(&service.spec.name) || needed.any(|on| tied.contains(&on.service)) {
            services.insert(service.id.clone());
        }
    }
    services
}

/// Whether a task of a service has no node, and its constraints allow `lost` but no working node.
fn waits_for(view: &View, service: &Service, lost: &Node) -> bool {
    let is_allowed = |node: &Node| data::suits(&service.spec.task, node);
    let mut working = view
        .nodes()
        .iter()
        .filter(|node| node.id != lost.id && node.status.state() == NodeState::Ready);

    view.tasks_of(&service.id)
        .any(|task| task.is_wanted() && task.node_id.is_empty())
        && is_allowed(lost)
        && !working.any(|node| is_allowed(node))
}

/// Says why a node needs a token to return. A manager renews its certificate itself.
fn why_shut_out(view: &View, node: &Node, now: Timestamp) -> Option<&'static str> {
    if node.member.is_some() {
        return None;
    }
    if node.certificate.not_after < now {
        return Some("its certificate has expired");
    }

    let roots = identity::TrustBundle::from_pem(&view.cluster()?.root.bundle_pem);
    roots
        .is_ok_and(|roots| !roots.fingerprints().contains(&node.certificate.issuer))
        .then_some("the root of its certificate was replaced")
}

#[cfg(test)]
mod tests {
    use NodeState::{Disconnected, Down, Ready};

    use super::*;

    #[track_caller]
    fn expect(
        state: NodeState,
        change: fn(&mut Node, &mut NodeUsage),
        expected: Option<(Kind, &str)>,
    ) {
        let mut other = Node {
            id: "b".to_owned(),
            ..Node::default()
        };
        other.status.set_state(Ready);
        other.status.address = "taken".to_owned();
        let mut view = View::default();
        view.apply(store::Transaction {
            changes: vec![store::Change::create(other)],
            ..Default::default()
        });
        let mut node = Node::default();
        let mut usage = NodeUsage::default();
        node.status.set_state(state);
        let now = Timestamp::from_secs(2);
        node.certificate.not_after = now;
        change(&mut node, &mut usage);
        match (
            &check(&view, &node, &NodeView::default(), Some(usage), now)[..],
            expected,
        ) {
            ([], None) => {}
            ([found], Some((kind, words))) => {
                assert_eq!(found.kind, kind);
                assert!(found.to_string().contains(words), "{found}");
            }
            (found, _) => panic!("{found:?}"),
        }
    }

    #[test]
    fn each_thing_that_is_wrong_with_a_node_says_what_to_do() {
        use Kind::{Disk, Membership, Unreachable};
        expect(Ready, |_, _| {}, None);
        expect(
            Ready,
            |node, _| node.status.unreachable = true,
            Some((Unreachable, "open port 7946")),
        );
        expect(
            Ready,
            |node, _| node.member = Some(Default::default()),
            Some((Unreachable, "demote")),
        );
        expect(
            Ready,
            |_, usage| (usage.disk_bytes, usage.disk_total_bytes) = (96, 100),
            Some((Disk, "nearly full")),
        );
        expect(
            Disconnected,
            |_, _| {},
            Some((Membership, "has left the cluster")),
        );
        expect(Down, |_, _| {}, Some((Unreachable, "if it is gone")));
        expect(
            Ready,
            |node, _| node.status.shutdown = Some(Default::default()),
            Some((Unreachable, "is shutting down")),
        );
        expect(
            Down,
            |node, _| node.status.shutdown = Some(Default::default()),
            Some((Unreachable, "was shut down")),
        );
        expect(
            Down,
            |node, _| node.status.address = "taken".to_owned(),
            Some((Membership, "joined again as node b")),
        );
        expect(
            Down,
            |node, _| node.spec.set_availability(Availability::Drain),
            None,
        );
        expect(
            Down,
            |node, _| node.certificate.not_after = Timestamp::from_secs(1),
            Some((Unreachable, "join-token worker")),
        );
        for state in [Ready, Down] {
            expect(
                state,
                |node, _| node.status.former_manager = true,
                Some((Membership, "cluster leave --force")),
            );
        }
    }
}
