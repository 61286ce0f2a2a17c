//! Removes nodes. Their volumes and tasks move first, as in a drain. Then the remaining tasks end,
//! so that none of them runs beside its successor.

use std::time::Duration;

use api::refusal::{self, Reason, refuse};
use api::v1::{DepartReply, DepartRequest, RemoveNodeRequest};
use diagnosis::{Advice, Kind, Problem};
use model::{Availability, Cluster, Node, NodeRole, NodeState, Revocation, Task};
use orchestrator::handover::{Handover, handover};
use orchestrator::reaper::may_run_unseen;
use orchestrator::volumes;
use store::{Change, View};
use tonic::{Code, Status};

use crate::clock::now;
use crate::handlers::subject::node_subject;
use crate::leader::gossip;

/// Most tasks that a message names.
const MAX_NAMED: usize = 5;

/// The next step of a removal.
#[derive(Debug, PartialEq)]
pub(super) enum Step {
    /// Its volumes and tasks are to move, or its tasks to end.
    Clear(Vec<Change>),
    /// Its volumes and tasks have not moved yet, or its tasks have not ended.
    Wait,
    /// The node goes, and its certificates are revoked.
    Remove(Vec<Change>),
}

/// Decides the next step to remove a node, or why it can't be removed. `suspected` says that other
/// nodes can't reach it and it is not down yet.
pub(super) fn next(
    view: &View,
    node: &Node,
    suspected: bool,
    request: &RemoveNodeRequest,
) -> Result<Step, Status> {
    may_go(node, suspected, request.force)?;
    if !request.without_volumes {
        let departure = volumes::departure(view, node, now());
        if let Some(why) = departure.refusal(node) {
            return Err(Status::failed_precondition(why));
        } else if !departure.changes.is_empty() {
            return Ok(Step::Clear(departure.changes));
        } else if departure.is_moving {
            return Ok(Step::Wait);
        }
    }
    if !request.allow_duplicate_tasks {
        match hand_over_tasks(view, node, request.without_volumes) {
            Handover::NotBegun => return Ok(Step::Clear(drain(node))),
            Handover::Moving => return Ok(Step::Wait),
            Handover::Failed(why) => {
                let insist = format!(
                    "minictl node rm --force --allow-duplicate-tasks {}",
                    node.description.hostname
                );
                return Err(Status::failed_precondition(stays(node, &why, &insist)));
            }
            Handover::Complete => {}
        }
    }

    let answers = !node.status.state().is_away();
    let running: Vec<&Task> = view
        .tasks_on(&node.id)
        .map(AsRef::as_ref)
        .filter(|task| !task.status.state().is_final() || may_run_unseen(view, task))
        .collect();
    let has_left = node.status.state() == NodeState::Disconnected;
    let has_leases = volumes::holds_leases(view, &node.id);
    if running.is_empty() || has_left || (request.allow_duplicate_tasks && !has_leases) {
        return Ok(Step::Remove(remove(view, node)?));
    }
    if !answers && has_leases {
        return Err(Status::failed_precondition(format!(
            "{} may still run tasks that must never run twice; try again in a minute, when their leases have expired",
            node.description.hostname
        )));
    }
    if !answers {
        return Err(in_doubt(view, node, &running));
    }
    let changes = clear(node);
    Ok(if changes.is_empty() {
        Step::Wait
    } else {
        Step::Clear(changes)
    })
}

/// Whether a removal by force depends on what becomes of the node's volumes.
pub(super) fn needs_handover(view: &View, node: &Node, request: &RemoveNodeRequest) -> bool {
    request.force
        && !request.without_volumes
        && volumes::departure(view, node, now()) != volumes::EvacuationPlan::default()
}

/// Decides the next step for a node that asks to leave, and what it is told.
pub(crate) fn depart(
    view: &View,
    node: &Node,
    request: DepartRequest,
) -> (Vec<Change>, DepartReply) {
    let departure = if request.without_volumes {
        volumes::EvacuationPlan::default()
    } else {
        volumes::departure(view, node, now())
    };
    let mut reply = DepartReply {
        refusal: departure.refusal(node).filter(|_| !request.force),
        ..DepartReply::default()
    };
    let changes = match hand_over_tasks(view, node, request.without_volumes) {
        _ if reply.refusal.is_some() => Vec::new(),
        _ if departure.is_moving => {
            reply.hands_over = true;
            departure.changes
        }
        Handover::NotBegun => {
            reply.hands_over = true;
            drain(node)
        }
        Handover::Moving => {
            reply.hands_over = true;
            Vec::new()
        }
        Handover::Failed(why) if !request.force => {
            reply.refusal = Some(stays(node, &why, "minictl cluster leave --force"));
            Vec::new()
        }
        Handover::Failed(_) | Handover::Complete => {
            reply.ends_tasks = true;
            reply.left_behind = orchestrator::data::on_node(view, &node.id);
            clear(node)
        }
    };
    (changes, reply)
}

/// A drain would move the volumes too, so a node that is to keep them is not drained.
fn hand_over_tasks(view: &View, node: &Node, without_volumes: bool) -> Handover {
    if without_volumes && !orchestrator::data::on_node(view, &node.id).is_empty() {
        return Handover::Complete;
    }
    handover(view, node, now())
}

fn drain(node: &Node) -> Vec<Change> {
    let mut drained = node.clone();
    drained.spec.availability = Availability::Drain.into();
    vec![Change::update(drained)]
}

/// Explains that a node stays because a task doesn't work elsewhere. `insist` is the command that
/// removes it anyway.
fn stays(node: &Node, why: &str, insist: &str) -> String {
    let name = &node.description.hostname;
    format!(
        "{name} stays in the cluster, because {why}. It is drained now: undo that with `minictl node update --availability active {name}`, or go on anyway with `{insist}`"
    )
}

/// Marks a node as leaving. It gets no new tasks, and the orchestrator stops the others before it
/// starts their successors.
fn clear(node: &Node) -> Vec<Change> {
    if node.leaving_since.is_some() && node.spec.availability() == Availability::Drain {
        return Vec::new();
    }
    let mut leaving = node.clone();
    leaving.spec.availability = Availability::Drain.into();
    leaving.leaving_since = Some(now());
    vec![Change::update(leaving)]
}

/// Returns the problem that a node is being removed and has not gone yet; `None` for other nodes.
pub(crate) fn unfinished(node: &Node) -> Option<Problem> {
    let since = node.leaving_since?;
    if node.status.state() == NodeState::Disconnected {
        return None;
    }

    let id = &node.id;
    let cause = format!("it is being removed from the cluster (since {since:.0})");
    let sentence =
        format!("{{}} finishes that, `minictl node update --availability active {id}` cancels it");
    let advice = Advice::run(&sentence, format!("minictl node rm --force {id}"));
    Some(Problem::new(node_subject(node), Kind::Membership, cause).with_advice(advice))
}

/// Returns the changes that remove a node and revoke its certificates.
pub(crate) fn remove(view: &View, node: &Node) -> Result<Vec<Change>, Status> {
    let cluster = view
        .cluster()
        .ok_or_else(|| refusal::not_yet("this manager has not caught up yet"))?;
    let mut cluster = Cluster::clone(cluster);
    // Its last certificate may expire before earlier ones.
    let until = now() + Duration::from_secs(cluster.longest_life());
    cluster.revoked.push(Revocation {
        node_id: node.id.clone(),
        until: until.max(node.certificate.not_after),
    });
    gossip::draw_next(&mut cluster);
    let mut changes = vec![Change::remove(node), Change::update(cluster)];
    changes.extend(volumes::leave_behind(view, node));
    Ok(changes)
}

pub(super) fn is_being_demoted(node: &Node) -> bool {
    node.spec.role() != NodeRole::Manager && node.member.is_some()
}

fn may_go(node: &Node, suspected: bool, force: bool) -> Result<(), Status> {
    let name = &node.description.hostname;
    if is_being_demoted(node) {
        return Err(Status::failed_precondition(format!(
            "{name} is still being demoted; try again when `minictl node ls` no longer shows it as a manager"
        )));
    }
    if node.spec.role() == NodeRole::Manager {
        return Err(Status::failed_precondition(format!(
            "{name} is a manager: demote it first (`minictl node demote {name}`)"
        )));
    }
    if suspected && !force {
        return Err(Status::failed_precondition(format!(
            "{name} may be down: other nodes can't reach it; try again when `minictl node ls` shows it as Down or Ready"
        )));
    }
    if node.status.state() == NodeState::Ready && !force {
        return Err(Status::failed_precondition(format!(
            "{name} is up: move its tasks with `minictl node drain {name}`, which names any that can't move, and then remove it with `minictl node rm --force {name}`"
        )));
    }
    Ok(())
}

/// Refuses to remove a node that does not answer, unless a person accepts that its tasks may run
/// twice.
fn in_doubt(view: &View, node: &Node, running: &[&Task]) -> Status {
    let name = &node.description.hostname;
    let mut names: Vec<String> = running
        .iter()
        .map(|task| {
            let service = view.services().get(&task.service_id);
            task.name(service.map_or(&task.service_id, |service| &service.spec.name))
        })
        .collect();
    names.sort();
    let more = match names.len().saturating_sub(MAX_NAMED) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    names.truncate(MAX_NAMED);
    let message = format!(
        "{name} does not answer, and was running {}{more}: if the host is on, they still run there, next to the tasks that replaced them. \
         Shut the host down, then remove the node with `minictl node rm --allow-duplicate-tasks {name}`",
        names.join(", ")
    );
    refuse(Code::FailedPrecondition, Reason::MayRunTwice, message)
}

#[cfg(test)]
mod tests {
    use model::{ClusterSpec, Service, TaskState, TaskStatus};
    use spec::Timestamp;
    use store::{State, Transaction};

    use super::*;

    /// A node that runs `db.1`, as far as is known: it is in that state.
    fn view(node: NodeState, task: TaskState) -> View {
        let mut known = Node {
            id: "n".to_owned(),
            ..Node::default()
        };
        known.description.hostname = "node3".to_owned();
        known.status.state = node.into();
        let mut service = Service {
            id: "s".to_owned(),
            ..Service::default()
        };
        service.spec.name = "db".to_owned();
        let task = Task {
            id: "t".to_owned(),
            service_id: "s".to_owned(),
            slot: 1,
            node_id: "n".to_owned(),
            desired_state: TaskState::Running.into(),
            status: TaskStatus {
                state: task.into(),
                routable: task == TaskState::Running,
                ..TaskStatus::default()
            },
            ..Task::default()
        };
        let mut state = State::default();
        state.advance(1, 1);
        let applied = state.apply(Transaction {
            changes: vec![
                Change::create(Cluster {
                    id: "c".to_owned(),
                    ..Cluster::default()
                }),
                Change::create(known),
                Change::create(service),
                Change::create(task),
            ],
            ..Transaction::default()
        });
        assert_eq!(applied.reply.refusal, None);
        state
    }

    fn word(view: &View, request: &RemoveNodeRequest) -> &'static str {
        let node = view.nodes().get("n").expect("the node");
        match next(view, node, false, request) {
            Ok(Step::Clear(_)) => "clear",
            Ok(Step::Wait) => "wait",
            Ok(Step::Remove(_)) => "remove",
            Err(status) if api::refusal::reason(&status) == Reason::MayRunTwice => "in doubt",
            Err(_) => "refused",
        }
    }

    #[test]
    fn nothing_of_a_removed_node_runs_on_unless_a_person_says_so() {
        use NodeState::{Disconnected, Down, Ready};
        use TaskState::{Orphaned, Running, Shutdown};
        let request = |force, allow_duplicate_tasks| RemoveNodeRequest {
            force,
            allow_duplicate_tasks,
            ..RemoveNodeRequest::default()
        };
        let table = [
            (Ready, Running, request(false, false), "refused"),
            (Ready, Running, request(false, true), "refused"),
            (Ready, Running, request(true, false), "clear"),
            (Ready, Running, request(true, true), "remove"),
            (Ready, Shutdown, request(true, false), "remove"),
            (Down, Running, request(false, false), "in doubt"),
            (Down, Running, request(true, false), "in doubt"),
            (Down, Orphaned, request(true, false), "in doubt"),
            (Down, Orphaned, request(false, true), "remove"),
            (Down, Shutdown, request(false, false), "remove"),
            (Disconnected, Running, request(false, false), "remove"),
        ];
        for (node, task, request, expected) in table {
            let found = word(&view(node, task), &request);
            assert_eq!(found, expected, "{node} {task} {request:?}");
        }
    }

    #[test]
    fn a_removed_node_stays_revoked_for_as_long_as_the_longest_life_of_a_certificate() {
        const YEAR_S: i64 = 365 * 24 * 3600;
        let mut state = view(NodeState::Down, TaskState::Shutdown);
        let mut cluster = Cluster::clone(state.cluster().expect("a cluster"));
        for certificate_life_s in [YEAR_S as u64, 10] {
            cluster.replace_spec(ClusterSpec {
                certificate_life_s,
                ..ClusterSpec::standard()
            });
        }
        let mut change = |changes| {
            let transaction = Transaction {
                changes,
                ..Transaction::default()
            };
            assert_eq!(state.apply(transaction).reply.refusal, None);
            state.clone()
        };
        let state = change(vec![Change::update(cluster)]);
        let removed_at = now();
        let node = state.nodes().get("n").expect("the node");
        let state = change(remove(&state, node).expect("it is removed"));
        let revoked = &state.cluster().expect("a cluster").revoked;
        assert!(revoked[0].until >= removed_at + Duration::from_secs(YEAR_S.unsigned_abs()));
    }

    #[test]
    fn why_a_node_cannot_be_removed_is_what_is_known_of_it() {
        let state = view(NodeState::Ready, TaskState::Running);
        let node = state.nodes().get("n").expect("the node");
        let request = RemoveNodeRequest::default();
        for (suspected, expected) in [(false, "node3 is up: "), (true, "node3 may be down: ")] {
            let refused = next(&state, node, suspected, &request).expect_err("it is not down");
            assert!(refused.message().starts_with(expected), "{refused}");
        }
    }

    #[test]
    fn a_repeated_request_continues_the_removal_of_a_node() {
        let mut state = view(NodeState::Ready, TaskState::Running);
        let request = RemoveNodeRequest {
            force: true,
            ..RemoveNodeRequest::default()
        };
        let node = state.nodes().get("n").expect("the node").clone();
        assert_eq!(unfinished(&node), None);

        // It is drained first. No successor comes, so its task is stopped then.
        for is_leaving in [false, true] {
            let node = state.nodes().get("n").expect("the node");
            let Ok(Step::Clear(changes)) = next(&state, node, false, &request) else {
                panic!("its task runs");
            };
            let applied = state.apply(Transaction {
                changes,
                ..Transaction::default()
            });
            assert_eq!(applied.reply.refusal, None);
            let node = state.nodes().get("n").expect("the node");
            assert_eq!(unfinished(node).is_some(), is_leaving);
        }

        let mut node = Node::clone(state.nodes().get("n").expect("the node"));
        assert_eq!(node.spec.availability(), Availability::Drain);
        assert_eq!(word(&state, &request), "wait");
        node.leaving_since = Some(Timestamp::from_millis(1_700_000_000_123));
        let told = unfinished(&node).expect("it is still there").to_string();
        for words in ["(since 2023-11-14T22:13:20Z); ", "node rm --force n`"] {
            assert!(told.contains(words), "{told}");
        }
        node.status.state = NodeState::Disconnected.into();
        assert_eq!(unfinished(&node), None, "it has left");
    }
}
