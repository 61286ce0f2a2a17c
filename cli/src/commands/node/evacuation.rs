//! Follows the tasks of a node that is being drained, and reports those that can't move.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::v1::{ListTasksRequest, TaskView, VolumeSummary};
use client::Client;
use console::warn;
use model::{Availability, MountKind, Node, OperationKind, Reason, Revision, Task, TaskState};
use tokio::time::Instant;
use tonic::Code;
use waiting::{ChangeWatcher, MAX_INTERVAL};

use super::requests::get;
use crate::cluster_volumes;
use crate::commands::task::view::tasks;
use crate::failure::{Failure, Outcome};

/// The minimum time between two checks: each lists all tasks of several services.
const MIN_INTERVAL: Duration = Duration::from_millis(200);
/// How long the managers may take to find other nodes, without `--wait`.
const PLACEMENT_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a task that cannot move is waited for: another node may just be coming.
const STUCK_TIMEOUT: Duration = Duration::from_secs(10);

/// A slot that had a task on the node: service and number.
type Slot = (String, u64);

/// What becomes of the task of a slot.
#[derive(Clone, Debug, PartialEq, Eq)]
enum SlotState {
    /// Its successor has lasted on another node, or it isn't needed any more.
    Moved,
    /// Its successor runs, but has not lasted yet.
    Monitored,
    /// It has not ended yet, or its successor is still starting.
    Moving,
    /// It keeps running on the node, for this reason.
    Stuck(String),
    /// It has ended, and no other node is suitable, for this reason.
    Unplaced(String),
    /// It has ended, and its successor has a node but doesn't run, for this reason.
    NotRunning(String),
}

/// The slots that have a task on a node.
pub(super) fn slots(client: &Client, node: &Node) -> Result<BTreeSet<Slot>, Failure> {
    let there = tasks(client, &node.id, "", "")?;
    let there = there.iter().filter_map(|view| view.task.as_ref());
    let running = there.filter(|task| !task.status.state().is_final());
    Ok(running
        .map(|task| (task.service_id.clone(), task.slot))
        .collect())
}

/// Warns of the read-only folders that tasks mount on a node. On any other node they get a copy,
/// which lacks the edits since the last deployment.
pub(super) fn warn_of_folders(client: &Client, node: &Node) -> Result<(), Failure> {
    let listed = client.list_tasks(ListTasksRequest {
        node: node.id.clone(),
        ..ListTasksRequest::default()
    })?;
    let is_running = |revision: &&Revision| {
        let mut tasks = listed.tasks.iter().filter_map(|view| view.task.as_ref());
        tasks.any(|task| {
            task.is_live()
                && task.service_id == revision.service_id
                && task.revision == revision.number
        })
    };

    let folders: BTreeSet<&str> = listed
        .revisions
        .iter()
        .filter(is_running)
        .flat_map(|revision| &revision.task.container.mounts)
        .filter(|mount| mount.kind() == MountKind::Files)
        .filter_map(|mount| mount.files.as_ref()?.folder_on(&node.id))
        .collect();
    for folder in folders {
        warn(&format!(
            "other nodes get {folder} as it was at the last deployment; if you have edited it since, run `minictl up -d` in its project on {}",
            node.description.hostname
        ));
    }
    Ok(())
}

/// Follows the moves of a drained node's volumes, and names what stays there. `node` is as it was
/// before this command: if it was drained already, moves that have failed are tried again.
pub(super) fn move_volumes(client: &Client, node: &Node) -> Result<(), Failure> {
    let name = &node.description.hostname;
    let mut handled = BTreeSet::new();
    let began = Instant::now();
    let volumes = loop {
        let volumes = cluster_volumes::list(client)?;
        // A move that has reached its target may still come back.
        let is_leaving = |volume: &&VolumeSummary| {
            volume.leaves_node_id == node.id && !handled.contains(&volume.id)
        };
        let Some(next) = volumes.iter().find(is_leaving) else {
            break volumes;
        };
        let moved = if !next.relocation.is_empty() {
            cluster_volumes::follow(client, &next.relocation)
        } else if began.elapsed() < PLACEMENT_TIMEOUT {
            // The managers are about to begin it.
            std::thread::sleep(MIN_INTERVAL);
            continue;
        } else if node.spec.availability() == Availability::Drain {
            cluster_volumes::run(
                client,
                &cluster_volumes::request(OperationKind::Move, &next.name, Some(&node.id)),
            )
        } else {
            Err(next.problems.join("; ").into())
        };
        let group = volumes.iter().filter(|volume| {
            volume.id == next.id || (volume.node_id == node.id && volume.users == next.users)
        });
        handled.extend(group.map(|volume| volume.id.clone()));
        moved
            .map(drop)
            .unwrap_or_else(|failure| warn(&failure.into_message()));
    };
    let mut stuck = Vec::new();
    for volume in volumes {
        if volume.leaves_node_id == node.id {
            stuck.push(volume.name);
        } else if volume.node_id == node.id {
            warn(&format!(
                "volume {0} stays on {name}; `minictl volume move {0}` takes it elsewhere",
                volume.name
            ));
        } else if volume
            .snapshots
            .iter()
            .any(|snapshot| snapshot.node == *name)
        {
            warn(&format!(
                "snapshots of volume {} stay on {name}",
                volume.name
            ));
        }
    }
    if stuck.is_empty() {
        Ok(())
    } else {
        Err(format!(
            "{name} is not empty: volume {} can't move",
            stuck.join(", ")
        )
        .into())
    }
}

/// Warns about tasks that can't leave the node. With `wait`, returns when the node is empty and
/// its tasks have lasted elsewhere, or when it is clear that this won't happen.
pub(super) fn follow(client: &Client, node: &Node, slots: &BTreeSet<Slot>, wait: bool) -> Outcome {
    if slots.is_empty() {
        return Ok(0);
    }
    let name = &node.description.hostname;
    let begun = Instant::now();
    let mut warned = BTreeMap::new();
    let mut changed = begun;
    let mut changes = ChangeWatcher::default();
    loop {
        let looked = Instant::now();
        // It may stop answering while its tasks move.
        let (now, _) = get(client, &node.id)?;
        if now.status.state().is_away() {
            let why = format!("{name} does not answer, so its tasks may still be running");
            return if wait { Err(Failure::new(why)) } else { Ok(0) };
        }
        let states = fetch_states(client, node, slots)?;
        for (task, state) in &states {
            let line = match state {
                SlotState::Stuck(why) => format!("{task} stays on {name}: {why}"),
                SlotState::Unplaced(why) => {
                    format!("{task} has stopped and no other node can run it: {why}")
                }
                // A successor often waits for a moment, as for a dependency that moves too.
                SlotState::NotRunning(_) => continue,
                SlotState::Moved | SlotState::Monitored | SlotState::Moving => continue,
            };
            if warned.insert(task.clone(), line.clone()).as_ref() != Some(&line) {
                warn(&line);
                changed = Instant::now();
            }
        }
        let moving = states
            .values()
            .any(|state| *state == SlotState::Moving || (wait && *state == SlotState::Monitored));
        if moving {
            changed = Instant::now();
        }

        let problem = problem(name, &states);
        if !moving && problem.is_none() || !wait && (!moving || begun.elapsed() > PLACEMENT_TIMEOUT)
        {
            return Ok(0);
        }
        if let Some(why) = problem
            && !moving
            && changed.elapsed() > STUCK_TIMEOUT
        {
            return Err(Failure::new(why));
        }
        client.run(changes.wait_for_change(client, looked + MIN_INTERVAL, looked + MAX_INTERVAL));
    }
}

/// Why the drain isn't complete; `None` if all tasks have moved or are moving.
fn problem(node: &str, states: &BTreeMap<String, SlotState>) -> Option<String> {
    let mut stuck = Vec::new();
    let mut unplaced = Vec::new();
    let mut not_running = Vec::new();
    for (task, state) in states {
        match state {
            SlotState::Stuck(_) => stuck.push(task.as_str()),
            SlotState::Unplaced(_) => unplaced.push(task.as_str()),
            SlotState::NotRunning(why) => not_running.push(format!(
                "{task} doesn't run ({why}); see `minictl why {task}`"
            )),
            SlotState::Moved | SlotState::Monitored | SlotState::Moving => {}
        }
    }

    if !stuck.is_empty() {
        let stuck = stuck.join(", ");
        Some(format!("{node} is not empty: {stuck} can't move"))
    } else if !unplaced.is_empty() {
        let unplaced = unplaced.join(", ");
        Some(format!(
            "{node} is empty, but no other node can run {unplaced}"
        ))
    } else if !not_running.is_empty() {
        let not_running = not_running.join(", and ");
        Some(format!("{node} is empty, but {not_running}"))
    } else {
        None
    }
}

fn fetch_states(
    client: &Client,
    node: &Node,
    slots: &BTreeSet<Slot>,
) -> Result<BTreeMap<String, SlotState>, Failure> {
    let services: BTreeSet<&str> = slots.iter().map(|(service, _)| service.as_str()).collect();
    let mut all = Vec::new();
    for service in services {
        let request = ListTasksRequest {
            service: service.to_owned(),
            ..ListTasksRequest::default()
        };
        match client.list_tasks(request) {
            Ok(reply) => all.extend(reply.tasks),
            // The service was removed meanwhile.
            Err(error) if error.is(Code::NotFound) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(slot_states(&node.id, slots, &all))
}

/// What becomes of slots, by the name of their task; `tasks` are all tasks of their services.
fn slot_states(
    node_id: &str,
    slots: &BTreeSet<Slot>,
    tasks: &[TaskView],
) -> BTreeMap<String, SlotState> {
    let mut states = BTreeMap::new();
    for (service, slot) in slots {
        let known = tasks
            .iter()
            .filter_map(|view| Some((view, view.task.as_ref()?)));
        // All tasks of a global service have slot 0, on every node.
        let is_of_slot = |task: &Task| {
            task.service_id == *service
                && task.slot == *slot
                && (*slot != 0 || task.node_id == node_id)
        };
        let of_slot: Vec<(&TaskView, &Task)> = known.filter(|(_, task)| is_of_slot(task)).collect();
        if let Some((view, _)) = of_slot.first() {
            states.insert(view.name.clone(), slot_state(node_id, &of_slot));
        }
    }
    states
}

/// Decides what becomes of one slot, from all of its tasks.
fn slot_state(node_id: &str, tasks: &[(&TaskView, &Task)]) -> SlotState {
    let (here, elsewhere): (Vec<_>, Vec<_>) =
        tasks.iter().partition(|(_, task)| task.node_id == node_id);
    let remaining = here
        .iter()
        .find(|(_, task)| !task.status.state().is_final());

    // Tasks that ran elsewhere before the slot came to this node say nothing about the drain.
    let arrived_at = here.iter().map(|(_, task)| task.meta.created_at).max();
    let successors: Vec<_> = elsewhere
        .into_iter()
        .filter(|(_, task)| task.is_wanted() || Some(task.meta.created_at) > arrived_at)
        .collect();

    let has_moved = successors.iter().any(|(view, _)| view.has_lasted);
    let failures: Vec<String> = successors
        .iter()
        .filter_map(|(view, task)| failure(view, task))
        .collect();
    let is_running = successors.iter().any(|(view, task)| {
        task.status.state() == TaskState::Running && failure(view, task).is_none()
    });
    // One failure is normal, as while a dependency moves too. A crash loop is not waited for.
    if is_running && !has_moved && failures.len() <= 1 {
        return SlotState::Monitored;
    }

    let failure = failures.into_iter().next();
    let successor = successors.iter().find(|(_, task)| task.is_wanted());
    let is_placed = successor.is_some_and(|(_, task)| task.status.state() >= TaskState::Assigned);
    let obstacle = successor
        .filter(|(view, _)| view.waiting.as_ref().is_some_and(Reason::is_problem))
        .map(|(view, _)| reason(view));

    if let Some((_, task)) = remaining {
        let why = failure.or(obstacle.filter(|_| !is_placed));
        return match why {
            Some(why) if task.is_wanted() && !has_moved => SlotState::Stuck(why),
            // The managers keep a task whose successor has finished before it could take over.
            _ if task.is_wanted() && has_moved && successor.is_none() => {
                SlotState::Stuck("its successor has finished, but it still runs".to_owned())
            }
            _ => SlotState::Moving,
        };
    }

    match (failure, obstacle) {
        _ if has_moved => SlotState::Moved,
        (Some(why), _) => SlotState::NotRunning(why),
        (None, Some(why)) if is_placed => SlotState::NotRunning(why),
        (None, Some(why)) => SlotState::Unplaced(why),
        (None, None) if successor.is_some() => SlotState::Moving,
        (None, None) => SlotState::Moved,
    }
}

/// Why a successor has ended although it should not have, or doesn't work although it runs.
fn failure(view: &TaskView, task: &Task) -> Option<String> {
    let node = &view.node_name;
    match task.status.state() {
        TaskState::Failed | TaskState::Rejected => {
            Some(format!("it failed on {node}: {}", task.status.error))
        }
        TaskState::Complete if !view.has_lasted => Some(format!("it exited with 0 on {node}")),
        _ if task.move_failure.is_some() && view.waiting.is_some() => {
            Some(format!("on {node}, {}", reason(view)))
        }
        _ => None,
    }
}

/// Why a task waits, and what to do if that is known.
fn reason(view: &TaskView) -> String {
    let waiting = view.waiting.clone().unwrap_or_default();
    match view.advice.as_str() {
        "" => waiting.to_string(),
        advice => format!("{waiting}; {advice}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(node: &str, state: TaskState, desired: TaskState, waiting: &str) -> TaskView {
        let mut task = Task {
            id: format!("{node} {state}"),
            service_id: "s".to_owned(),
            slot: 1,
            node_id: node.to_owned(),
            desired_state: desired.into(),
            ..Task::default()
        };
        task.status.set_state(state);
        TaskView {
            task: Some(task),
            name: "db.1".to_owned(),
            has_lasted: state == TaskState::Running,
            waiting: (!waiting.is_empty()).then(|| model::ReasonKind::Obstacle.with(waiting)),
            ..TaskView::default()
        }
    }

    #[test]
    fn tasks_that_cannot_move_are_listed_with_the_reason() {
        use TaskState::{Pending, Ready, Running, Shutdown};
        let why = "no suitable node";
        let stays = || view("n", Running, Running, "");
        let ends = || view("n", Running, Shutdown, "");
        let ended = || view("n", Shutdown, Shutdown, "");
        let nowhere = || view("", Pending, Ready, why);
        let elsewhere = || view("m", Running, Running, "");
        let table = [
            (vec![stays()], SlotState::Moving),
            (
                vec![stays(), view("", Pending, Ready, "")],
                SlotState::Moving,
            ),
            (vec![stays(), elsewhere()], SlotState::Moving),
            (vec![ends(), nowhere()], SlotState::Moving),
            (vec![stays(), nowhere()], SlotState::Stuck(why.to_owned())),
            (
                vec![ended(), nowhere()],
                SlotState::Unplaced(why.to_owned()),
            ),
            (vec![ended(), elsewhere()], SlotState::Moved),
            (vec![ended()], SlotState::Moved),
        ];
        let slots = BTreeSet::from([("s".to_owned(), 1)]);
        for (tasks, expected) in table {
            let found = slot_states("n", &slots, &tasks);
            assert_eq!(found.get("db.1"), Some(&expected), "{tasks:#?}");
        }
        assert_eq!(slot_states("n", &slots, &[]), BTreeMap::new());
    }

    #[test]
    fn a_task_has_moved_only_when_its_successor_has_lasted() {
        use TaskState::{Complete, Failed, Preparing, Ready, Running, Shutdown, Starting};
        let created = |mut view: TaskView, second| {
            view.task.as_mut().unwrap().meta.created_at =
                model::Timestamp::default() + Duration::from_secs(second);
            view
        };
        let failed = |second| {
            let mut failed = created(view("m", Failed, Shutdown, ""), second);
            failed.node_name = "m".to_owned();
            failed.task.as_mut().unwrap().status.error = "exit 1".to_owned();
            failed
        };
        let stays = || created(view("n", Running, Running, ""), 2);
        let ended = || created(view("n", Shutdown, Shutdown, ""), 2);
        let next = |state| view("m", state, Running, "");
        let young = || TaskView {
            has_lasted: false,
            ..next(Running)
        };
        let exited = || TaskView {
            node_name: "m".to_owned(),
            ..created(next(Complete), 3)
        };
        let why = || "it failed on m: exit 1".to_owned();

        let table = [
            (vec![stays(), young()], SlotState::Monitored),
            (vec![ended(), young()], SlotState::Monitored),
            (vec![ended(), failed(3), young()], SlotState::Monitored),
            (
                vec![ended(), failed(3), failed(4), young()],
                SlotState::NotRunning(why()),
            ),
            (
                vec![stays(), exited()],
                SlotState::Stuck("it exited with 0 on m".to_owned()),
            ),
            (vec![ended(), next(Preparing)], SlotState::Moving),
            (vec![ended(), next(Starting)], SlotState::Moving),
            (vec![ended(), failed(1), next(Starting)], SlotState::Moving),
            (vec![ended(), failed(3), next(Running)], SlotState::Moved),
            (vec![ended(), failed(3)], SlotState::NotRunning(why())),
            (
                vec![ended(), failed(3), next(Starting)],
                SlotState::NotRunning(why()),
            ),
            (
                vec![ended(), view("m", Preparing, Ready, "still pulling")],
                SlotState::NotRunning("still pulling".to_owned()),
            ),
            (vec![stays(), failed(3)], SlotState::Stuck(why())),
            (vec![stays(), failed(3), next(Running)], SlotState::Moving),
        ];
        let slots = BTreeSet::from([("s".to_owned(), 1)]);
        for (tasks, expected) in table {
            let found = slot_states("n", &slots, &tasks);
            assert_eq!(found.get("db.1"), Some(&expected), "{tasks:#?}");
        }
    }

    #[test]
    fn a_node_is_left_when_its_tasks_run_elsewhere() {
        let stays = || SlotState::Stuck("no suitable node".to_owned());
        let ended = || SlotState::Unplaced("no suitable node".to_owned());
        let table = [
            (SlotState::Moved, SlotState::Moving, None),
            (
                SlotState::Moved,
                ended(),
                Some("n is empty, but no other node can run web.1"),
            ),
            (stays(), ended(), Some("n is not empty: db.1 can't move")),
        ];
        for (db, web, expected) in table {
            let states = BTreeMap::from([("db.1".to_owned(), db), ("web.1".to_owned(), web)]);
            assert_eq!(problem("n", &states).as_deref(), expected);
        }
    }

    #[test]
    fn tasks_of_a_global_service_on_other_nodes_do_not_count() {
        use TaskState::{Pending, Running, Shutdown};
        let mut tasks = [
            view("n", Shutdown, Shutdown, ""),
            view("m", Pending, Running, "no suitable node"),
        ];
        for view in &mut tasks {
            view.task.as_mut().unwrap().slot = 0;
        }
        let slots = BTreeSet::from([("s".to_owned(), 0)]);
        let expected = BTreeMap::from([("db.1".to_owned(), SlotState::Moved)]);
        assert_eq!(slot_states("n", &slots, &tasks), expected);
    }
}
