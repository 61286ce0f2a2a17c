//! What people ask of machines.

pub(crate) mod removal;

use api::v1::{
    ListNodesReply, NodeReply, NodeView, RemoveNodeReply, RemoveNodeRequest, UpdateNodeRequest,
};
use model::{Availability, Node, NodeRole, NodeSpec};
use orchestrator::data;
use orchestrator::groups::{Hold, may_reboot};
use std::time::Duration;
use store::{Change, View};
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::Status;

use super::diagnose;
use super::find::find_node;
use super::node_view::{is_suspected, live};
use super::problems::Problems;
use crate::manager::Manager;
use removal::Step;
pub(crate) use removal::{depart, remove as forget, unfinished};

/// How long a removal waits until a node that was just demoted has left the managers.
const DEMOTION_TIMEOUT: Duration = Duration::from_secs(15);

/// How often to check, at least, whether the tasks of a node have ended.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) async fn list(manager: &Manager) -> Result<ListNodesReply, Status> {
    let view = manager.read().await?;
    let problems = Problems::of(&view, manager);
    let nodes = view.nodes().iter();
    let nodes = nodes.map(|node| show(node, &problems, manager));
    let nodes = nodes.collect();
    Ok(ListNodesReply {
        nodes,
        version: view.version(),
    })
}

pub(crate) async fn get(manager: &Manager, name_or_id: &str) -> Result<NodeReply, Status> {
    let view = manager.read().await?;
    let node = find_node(&view, name_or_id)?;
    let untested = super::paths::untested(&view, &manager.dispatcher().measurements(), node);
    let hold = may_reboot(&view, &node.id, crate::clock::now()).err();
    Ok(NodeReply {
        node: Some(NodeView {
            data: data::on_node(&view, &node.id),
            untested,
            immovable_tasks: orchestrator::shutdown::immovable_tasks(&view, node)
                .into_iter()
                .collect(),
            group_hold: hold.map(|hold| api::v1::GroupHold {
                reason: hold.to_string(),
                needs_person: matches!(hold, Hold::Down(_)),
            }),
            ..show(node, &Problems::of(&view, manager), manager)
        }),
    })
}

pub(crate) async fn update(
    manager: &Manager,
    request_id: &str,
    request: UpdateNodeRequest,
) -> Result<NodeReply, Status> {
    let spec = request
        .spec
        .ok_or_else(|| Status::invalid_argument("no spec given"))?;
    check_labels(spec.labels.iter())?;
    if spec.availability() == model::Availability::Drain {
        crate::leader::requests::refresh_transfers(manager).await;
    }
    let mut id = String::new();
    let mut is_approved = false;
    manager
        .change(request_id, |view| {
            let known = find_node(view, &request.node)?;
            id.clone_from(&known.id);
            let mut node = Node::clone(known);
            if request.version != 0 && node.meta.version != request.version {
                return Err(Status::aborted(format!(
                    "node `{}` was changed in the meantime; check it and try again",
                    request.node
                )));
            }
            let was = node.spec.role();
            let becomes = spec.role();
            if was == NodeRole::Manager && becomes == NodeRole::Worker {
                may_demote(&node, view, &manager.status())?;
            }
            is_approved = node.pending && request.approve;
            if is_approved {
                super::description::check_approval(view, &node)?;
            }
            node.pending &= !request.approve;
            if node.pending && becomes == NodeRole::Manager {
                return Err(Status::failed_precondition(format!(
                    "{} is waiting for approval: approve it first with `minictl node approve {}`",
                    node.description.hostname, node.id
                )));
            }
            node.spec = settle_witness(&node, spec.clone())?;
            keep_a_full_manager(view, known, &node.spec)?;
            if node.spec.availability() != Availability::Drain {
                // It stays after all.
                node.leaving_since = None;
            }
            Ok(if node == **known {
                Vec::new()
            } else {
                vec![Change::update(node)]
            })
        })
        .await?;
    let view = manager.replica().view();
    let node = if id.is_empty() {
        find_node(&view, &request.node)?
    } else {
        find_node(&view, &id)?
    };
    if is_approved {
        let name = &node.description.hostname;
        tracing::info!(node = id, name, "a worker was approved");
    }
    Ok(NodeReply {
        node: Some(show(node, &Problems::of(&view, manager), manager)),
    })
}

/// Removes a node after its tasks have ended. A repeated request continues the removal.
pub(crate) async fn remove(
    manager: &Manager,
    request_id: &str,
    request: &RemoveNodeRequest,
) -> Result<RemoveNodeReply, Status> {
    let mut version = manager.replica().version();
    let mut id = request.node.clone();
    let began = Instant::now();
    loop {
        version.borrow_and_update();
        let view = manager.replica().view();
        // A retry of the request may have finished first.
        if view.answered(request_id).is_some() {
            return Ok(RemoveNodeReply {
                left_behind: data::on_node(&view, &id),
            });
        }
        let node = find_node(&view, &id)?;
        id.clone_from(&node.id);
        if removal::is_being_demoted(node) && began.elapsed() < DEMOTION_TIMEOUT {
            wait_for_change(manager, &mut version).await?;
            continue;
        }
        let has_session = manager.sessions().streams(&id).is_some();
        if !has_session && removal::needs_handover(&view, node, request) {
            // It connects or counts as down soon. Only then is it known whether it can hand over.
            wait_for_change(manager, &mut version).await?;
            continue;
        }
        let suspected = is_suspected(node, manager);
        let is_last = matches!(
            removal::next(&view, node, suspected, request)?,
            Step::Remove(_)
        );
        // Only the removal itself completes the request. The steps before it can be repeated.
        let answered = if is_last { request_id } else { "" };
        let mut gone = false;
        let take_step = |view: &View| {
            let step = removal::next(view, find_node(view, &id)?, suspected, request)?;
            gone = is_last && matches!(step, Step::Remove(_));
            Ok(match step {
                Step::Remove(changes) if is_last => changes,
                Step::Clear(changes) if !is_last => changes,
                // Another change came first: check again.
                _ => Vec::new(),
            })
        };
        manager.change(answered, take_step).await?;
        if gone {
            let name = &node.description.hostname;
            tracing::info!(node = id, name, "a node was removed");
            manager.sessions().close(&id);
            return Ok(RemoveNodeReply {
                left_behind: data::on_node(&view, &id),
            });
        }
        wait_for_change(manager, &mut version).await?;
    }
}

async fn wait_for_change(
    manager: &Manager,
    version: &mut watch::Receiver<u64>,
) -> Result<(), Status> {
    if !manager.consensus().leadership().borrow().is_self {
        return Err(Status::unavailable("another manager leads now"));
    }
    // The last change may not be visible here; then the timeout applies.
    let _ = tokio::time::timeout(CHECK_INTERVAL, version.changed()).await;
    Ok(())
}

pub(super) fn show(node: &Node, problems: &Problems, manager: &Manager) -> NodeView {
    let live = live(node, problems, manager);
    let entries = diagnose::of_node(manager, &manager.replica().view(), node, &live, problems);
    NodeView {
        alerts: diagnose::sentences(&entries),
        ..live
    }
}

/// Completes the new spec of a node. A witness stays one until it is demoted or a request says
/// otherwise, and has to be drained for so long.
fn settle_witness(node: &Node, mut spec: NodeSpec) -> Result<NodeSpec, Status> {
    let is_manager = spec.role() == NodeRole::Manager;
    spec.witness = spec
        .witness
        .or(node.spec.witness)
        .filter(|&witness| witness && is_manager);
    if spec.is_witness() && spec.availability() != Availability::Drain {
        let name = &node.description.hostname;
        return Err(Status::failed_precondition(format!(
            "{name} is a witness and runs no tasks; to change that, use `minictl node update --role manager --availability active {name}`"
        )));
    }
    Ok(spec)
}

/// Refuses a change that would leave only witnesses as managers. They keep no images.
fn keep_a_full_manager(view: &View, node: &Node, new: &NodeSpec) -> Result<(), Status> {
    let is_full = |spec: &NodeSpec| spec.role() == NodeRole::Manager && !spec.is_witness();
    let mut others = view.nodes().iter().filter(|other| other.id != node.id);
    if is_full(&node.spec) && !is_full(new) && !others.any(|other| is_full(&other.spec)) {
        return Err(Status::failed_precondition(format!(
            "{} is the last manager that is not a witness: promote another node first",
            node.description.hostname
        )));
    }
    Ok(())
}

fn check_labels<'a>(labels: impl Iterator<Item = (&'a String, &'a String)>) -> Result<(), Status> {
    for (key, _) in labels {
        if key.is_empty() || key.contains(['=', ' ']) {
            return Err(Status::invalid_argument(format!(
                "`{key}` is not a valid label key: it must not be empty or contain `=` or spaces"
            )));
        }
    }
    Ok(())
}

/// A manager may be demoted if the others still have a quorum.
fn may_demote(node: &Node, view: &View, status: &consensus::Status) -> Result<(), Status> {
    let managers = view
        .nodes()
        .iter()
        .filter(|node| node.spec.role() == NodeRole::Manager)
        .count();
    let name = &node.description.hostname;
    if managers <= 1 {
        return Err(Status::failed_precondition(format!(
            "{name} is the last manager: promote another node first"
        )));
    }
    let others = status.members.iter().filter(|member| {
        member.voter
            && node
                .member
                .as_ref()
                .is_none_or(|place| place.raft_id != member.id)
    });
    let mut alive = 0;
    let mut all = 0;
    for other in others {
        all += 1;
        if other.id == status.id || other.acknowledges {
            alive += 1;
        }
    }
    if alive < consensus::quorum(all) {
        return Err(Status::failed_precondition(format!(
            "the cluster would lose its quorum without {name}: only {alive} of the {all} other managers answer"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use store::{State, Transaction};

    use super::*;

    #[test]
    fn a_name_does_not_hide_the_short_id_of_another_node() {
        let nodes = [("db12345", "vault"), ("e0", "db123"), ("f0", "db")].map(|(id, name)| {
            let mut node = Node {
                id: id.to_owned(),
                ..Node::default()
            };
            node.description.hostname = name.to_owned();
            Change::create(node)
        });
        let mut state = State::default();
        let applied = state.apply(Transaction {
            changes: nodes.into(),
            ..Transaction::default()
        });
        assert_eq!(applied.reply.refusal, None);
        for (word, id) in [("vault", "db12345"), ("db12", "db12345"), ("db", "f0")] {
            assert_eq!(find_node(&state, word).expect(word).id, id);
        }
        let refused = find_node(&state, "db123").expect_err("two nodes match");
        assert!(refused.message().contains("ambiguous"), "{refused}");
    }
}
