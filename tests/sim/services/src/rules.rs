//! What must hold after every commit.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{
    Availability, EndpointState, NodeState, OperationKind, Service, ServiceMode, Task, TaskState,
};
use orchestrator::constraint::Constraint;
use orchestrator::{endpoints, groups};
use store::{Event, EventKind, EventObject, View};

use crate::machine::Machine;

/// A description of a rule that the cluster has broken.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Violation(String);

impl Violation {
    fn new(description: impl Into<String>) -> Self {
        Violation(description.into())
    }
}

/// What nodes do, by name.
pub(crate) type Machines = BTreeMap<String, Machine>;

/// What was seen of tasks before.
#[derive(Debug, Default)]
pub(crate) struct Rules {
    tasks: BTreeMap<String, Seen>,
}

#[derive(Debug)]
struct Seen {
    state: TaskState,
    desired: TaskState,
    is_draining: bool,
    node_id: String,
}

impl Rules {
    /// The first rule that a commit broke.
    pub(crate) fn check(
        &mut self,
        view: &View,
        events: &[Event],
        machines: &Machines,
    ) -> Result<(), Violation> {
        let mut slots = BTreeMap::new();
        for event in events {
            match &event.object {
                EventObject::Task(task) if event.kind == EventKind::Removed => {
                    self.tasks.remove(&task.id);
                }
                EventObject::Task(task) => {
                    let told_to_run = self.goes_forward(view, task, machines)?;
                    let key = (task.service_id.as_str(), slot(task));
                    *slots.entry(key).or_default() |= told_to_run;
                }
                EventObject::Revision(revision) if event.kind == EventKind::Updated => {
                    return Err(Violation::new(format!(
                        "revision {} was changed",
                        revision.id
                    )));
                }
                _ => {}
            }
        }
        slots
            .into_iter()
            .try_for_each(|((service_id, slot), is_new)| one_runs(view, service_id, &slot, is_new))
    }

    /// Whether the task was told to run just now.
    fn goes_forward(
        &mut self,
        view: &View,
        task: &Task,
        machines: &Machines,
    ) -> Result<bool, Violation> {
        let state = task.status.state();
        let desired = task.desired_state();
        let before = self.tasks.insert(
            task.id.clone(),
            Seen {
                state,
                desired,
                is_draining: task.draining_since.is_some(),
                node_id: task.node_id.clone(),
            },
        );
        let name = &task.id;
        let (was, wanted) = match &before {
            None => (TaskState::New, TaskState::New),
            Some(before) => {
                if state < before.state || desired < before.desired {
                    return Err(Violation::new(format!(
                        "task {name} went back: from {} ({}) to {state} ({desired})",
                        before.state, before.desired
                    )));
                }
                if !before.node_id.is_empty() && before.node_id != task.node_id {
                    return Err(Violation::new(format!(
                        "task {name} moved from {} to {}",
                        before.node_id, task.node_id
                    )));
                }
                (before.state, before.desired)
            }
        };
        if state >= TaskState::Assigned && was < TaskState::Assigned && !state.is_final() {
            fits(view, task)?;
        }
        if desired > TaskState::Running && wanted <= TaskState::Running {
            nobody_sends(view, task, machines)?;
            stops_after_dependents(view, task)?;
        }
        let was_in_use =
            before.is_some_and(|seen| !seen.is_draining && wanted == TaskState::Running);
        if was_in_use && (task.draining_since.is_some() || desired > TaskState::Running) {
            leaves_a_majority(view, task)?;
        }
        let told_to_run = desired == TaskState::Running && wanted < TaskState::Running;
        if told_to_run {
            may_start(view, task)?;
            has_its_owners(view, task)?;
        }
        if matches!(state, TaskState::Starting | TaskState::Running) && desired < TaskState::Running
        {
            return Err(Violation::new(format!(
                "task {name} is {state} and was never told to start"
            )));
        }
        Ok(told_to_run)
    }
}

/// A task that shares a namespace or volumes only starts on the node of its owners, and after them.
fn has_its_owners(view: &View, task: &Task) -> Result<(), Violation> {
    let Some(revision) = view.revision(&task.service_id, task.revision) else {
        return Ok(());
    };

    for name in revision.task.owners() {
        let owner = task.owners.get(name).and_then(|id| view.tasks().get(id));
        let is_there = |owner: &Arc<Task>| {
            owner.node_id == task.node_id && owner.status.state() >= TaskState::Starting
        };
        if !owner.is_some_and(is_there) {
            return Err(Violation::new(format!(
                "task {} is told to start without a task of {name} on its node",
                task.id
            )));
        }
    }
    Ok(())
}

/// A working task is only stopped when no node sends requests to it any more, as far as the leader
/// knows. Tasks of a removed or stopped service are stopped together.
fn nobody_sends(view: &View, task: &Task, machines: &Machines) -> Result<(), Violation> {
    let is_up = |id: &str| {
        let node = view.nodes().get(id);
        node.is_some_and(|node| node.status.state() == NodeState::Ready)
    };
    let service = view.services().get(&task.service_id);
    if service
        .is_none_or(|service| service.removing || service.is_stopped() || service.spec.is_job())
        || !is_up(&task.node_id)
        || task.status.state() != TaskState::Running
    {
        return Ok(());
    }
    let attached = view
        .revision(&task.service_id, task.revision)
        .is_some_and(|revision| !revision.task.networks.is_empty());
    let sender = machines
        .values()
        .find(|machine| attached && is_up(&machine.id) && machine.fabric.sends_to(&task.id));
    match sender {
        None => Ok(()),
        Some(machine) => Err(Violation::new(format!(
            "task {} is told to end ({}), and node {} sends to it",
            task.id, task.reason, machine.id
        ))),
    }
}

/// A working member of a group is only stopped if a majority of the group is left. That doesn't
/// hold if the operator has asked to stop, remove or restore it, or if its host goes anyway.
fn leaves_a_majority(view: &View, task: &Task) -> Result<(), Violation> {
    let service = view.services().get(&task.service_id);
    let node = view.nodes().get(&task.node_id);
    let (Some(service), Some(node)) = (service, node) else {
        return Ok(());
    };

    let mut operations = view.operations().iter();
    let is_restored = operations
        .any(|operation| operation.kind() == OperationKind::Restore && !operation.has_ended());
    let host_goes = !node.status.gets_traffic()
        || node.status.shutdown.is_some()
        || node.leaving_since.is_some()
        || node.has_broken_disk();
    let is_asked_for = service.removing || service.is_stopped() || task.slot > replicas(service);
    let group = groups::member_services(view, service);
    let is_forced = group
        .iter()
        .any(|member| member.spec.labels.contains_key(model::IGNORE_DOWN_LABEL));
    if !task.status.routable || is_restored || host_goes || is_asked_for || is_forced {
        return Ok(());
    }

    // A member that has never run may be waiting for this change.
    let members: BTreeSet<_> = group
        .iter()
        .flat_map(|member| view.tasks_of(&member.id).map(move |task| (member, task)))
        .filter(|(member, task)| task.slot <= replicas(member) && task.has_run())
        .map(|(member, task)| (&member.id, task.slot))
        .collect();
    let left: usize = group.iter().map(|member| ready(view, member).len()).sum();
    if members.len() > 2 && 2 * left <= members.len() {
        return Err(Violation::new(format!(
            "task {} of {} is stopped, and only {left} of {} members are left",
            task.id,
            service.spec.name,
            members.len()
        )));
    }
    Ok(())
}

fn replicas(service: &Service) -> u64 {
    match service.spec.mode {
        Some(ServiceMode::Replicated(mode)) => mode.replicas,
        _ => 0,
    }
}

/// Of the services that are stopped, one that depends on another ends first, unless that is killed.
fn stops_after_dependents(view: &View, task: &Task) -> Result<(), Violation> {
    let is_stopped_in_order =
        task.is_live() && task.keeps_container && task.stop_terms.is_some_and(|terms| !terms.kills);
    let service = view.services().get(&task.service_id);
    let Some(service) = service.filter(|_| is_stopped_in_order) else {
        return Ok(());
    };

    let dependent = view.services_of(&service.stack_id).find(|other| {
        let mut needed = other.spec.depends_on.iter();
        let mut tasks = view.tasks_of(&other.id);
        other.is_stopped()
            && needed.any(|needed| needed.service == service.spec.name)
            && tasks.any(|task| task.is_live() && task.is_wanted())
    });
    match dependent {
        None => Ok(()),
        Some(other) => Err(Violation::new(format!(
            "task {} of {} is stopped before {}, which depends on it",
            task.id, service.spec.name, other.spec.name
        ))),
    }
}

/// A minimum number of slots serves, and nodes only send requests to tasks that serve.
pub(crate) fn serves(
    view: &View,
    service: &Service,
    least: usize,
    machines: &Machines,
) -> Result<(), Violation> {
    let ready = ready(view, service);
    let slots: BTreeSet<_> = ready.iter().map(|task| slot(task)).collect();
    let name = &service.spec.name;
    if slots.len() < least {
        return Err(Violation::new(format!(
            "{} slots of {name} serve, {least} did before",
            slots.len()
        )));
    }
    for machine in machines.values() {
        let sends = machine.fabric.sends(&service.id);
        if sends.is_empty() && least > 0 {
            return Err(Violation::new(format!(
                "node {} sends to no task of {name}",
                machine.id
            )));
        }
        for id in sends {
            let task = view.tasks().get(&id);
            let works = |task: &Arc<Task>| {
                task.status.state() == TaskState::Running
                    && task.desired_state() == TaskState::Running
            };
            if !task.is_some_and(works) {
                return Err(Violation::new(format!(
                    "node {} sends to task {id} of {name}, which ends",
                    machine.id
                )));
            }
        }
    }
    Ok(())
}

/// The tasks of a service that should receive new connections.
pub(crate) fn ready<'a>(view: &'a View, service: &Service) -> Vec<&'a Arc<Task>> {
    let tasks = view.tasks_of(&service.id);
    let is_ready = |task: &&Arc<Task>| endpoints::state(view, task) == Some(EndpointState::Ready);
    tasks.filter(is_ready).collect()
}

pub(crate) fn slot(task: &Task) -> (u64, String) {
    match task.slot {
        0 => (0, task.node_id.clone()),
        slot => (slot, String::new()),
    }
}

/// Checks that only one task of a slot should run. There may be two while one replaces the other,
/// because of an update, of an unsuitable node, or to spread the service evenly.
fn one_runs(
    view: &View,
    service_id: &str,
    of: &(u64, String),
    is_new: bool,
) -> Result<(), Violation> {
    let mut running: Vec<_> = view
        .tasks_of(service_id)
        .filter(|task| {
            slot(task) == *of
                && task.desired_state() == TaskState::Running
                && !task.status.state().is_final()
        })
        .collect();
    running.sort_by_key(|task| (task.meta.created_at, task.revision));

    // Each side of a release has slots of its own.
    let service = view.services().get(service_id);
    let has_sides = orchestrator::stack::releasing(view).any(|(deployment, release)| {
        let is_own = service.is_some_and(|service| service.stack_id == deployment.stack_id);
        is_own && (release.has_sides() || !release.retired.is_empty())
    });
    if !has_sides {
        return one_of_side_runs(view, &running, is_new);
    }
    running.sort_by_key(|task| task.revision);
    running
        .chunk_by(|one, other| one.revision == other.revision)
        .try_for_each(|side| one_of_side_runs(view, side, is_new))
}

fn one_of_side_runs(view: &View, running: &[&Arc<Task>], is_new: bool) -> Result<(), Violation> {
    match running {
        [] | [_] => Ok(()),
        [older, newer]
            if !is_new
                || older.revision != newer.revision
                || rebalances(view, newer)
                || spreads(view, older, newer)
                || !stays(view, older)
                || !stays(view, newer) =>
        {
            Ok(())
        }
        more => Err(Violation::new(format!(
            "a slot has {} tasks that are to run: {more:#?}",
            more.len()
        ))),
    }
}

/// Whether a task is the first of its service to leave the node that has all the others.
fn spreads(view: &View, older: &Task, newer: &Task) -> bool {
    let tasks = view.tasks_of(&older.service_id);
    let mut others = tasks.filter(|task| task.is_wanted() && task.id != newer.id);
    newer.node_id != older.node_id && others.all(|task| task.node_id == older.node_id)
}

fn rebalances(view: &View, task: &Task) -> bool {
    view.revision(&task.service_id, task.revision)
        .is_some_and(|revision| revision.task.placement.rebalance)
}

/// Whether a task is where it may be.
fn stays(view: &View, task: &Task) -> bool {
    if task.node_id.is_empty() {
        return true;
    }
    let Some(node) = view.nodes().get(&task.node_id) else {
        return false;
    };
    let constraints = view
        .revision(&task.service_id, task.revision)
        .map(|revision| revision.task.placement.constraints.as_slice())
        .unwrap_or_default();
    node.status.state() == NodeState::Ready
        && node.spec.availability() != Availability::Drain
        && node.status.shutdown.is_none()
        && constraints.iter().all(|expression| {
            Constraint::parse(expression).is_ok_and(|constraint| constraint.matches(node))
        })
}

/// A newly assigned task fits on its node.
fn fits(view: &View, task: &Task) -> Result<(), Violation> {
    let told = |what: String| {
        Err(Violation::new(format!(
            "node {}: {what}, by task {}",
            task.node_id, task.id
        )))
    };
    let Some(node) = view.nodes().get(&task.node_id) else {
        return told("there is none".to_owned());
    };
    let keeps_volume = view
        .volumes()
        .iter()
        .any(|volume| volume.node_id == node.id && !volume.stay_reason.is_empty());
    if (node.spec.availability() != Availability::Active && !keeps_volume)
        || node.status.state() != NodeState::Ready
    {
        return told("it takes no tasks".to_owned());
    }
    let mut memory_bytes = 0;
    let mut nano_cpus = 0;
    let mut of_service = 0;
    let mut ports = BTreeSet::new();
    for other in view.tasks_on(&node.id) {
        if other.status.state().is_final() || other.status.state() < TaskState::Assigned {
            continue;
        }
        of_service += u64::from(other.service_id == task.service_id);
        for port in &other.ports {
            if port.published != 0 && !ports.insert((port.protocol, port.published)) {
                return told(format!("port {} twice", port.published));
            }
        }
        if let Some(revision) = view.revision(&other.service_id, other.revision) {
            let needs = &revision.task.resources.reservations;
            memory_bytes += needs.memory_bytes;
            nano_cpus += needs.nano_cpus;
        }
    }
    let has = &node.description.resources;
    let Some(revision) = view.revision(&task.service_id, task.revision) else {
        return told(format!("revision {} is not there", task.revision));
    };
    let needs = &revision.task.resources.reservations;
    if needs.memory_bytes > 0 && memory_bytes > has.memory_bytes {
        return told(format!(
            "{memory_bytes} bytes of {} are set aside",
            has.memory_bytes
        ));
    }
    if needs.nano_cpus > 0 && nano_cpus > has.nano_cpus {
        return told(format!(
            "{nano_cpus} billionths of {} processors are set aside",
            has.nano_cpus
        ));
    }
    let most = revision.task.placement.max_replicas_per_node;
    if most > 0 && of_service > most {
        return told(format!(
            "{of_service} tasks of a service that may have {most}"
        ));
    }
    Ok(())
}

/// When a task is started, its service is not stopped, and the gate that let it start is stored.
fn may_start(view: &View, task: &Task) -> Result<(), Violation> {
    let Some(service) = view.services().get(&task.service_id) else {
        return Ok(());
    };
    if service.is_stopped() {
        return Err(Violation::new(format!(
            "task {} is told to start, and service {} is stopped",
            task.id, service.spec.name
        )));
    }
    if task.revision != service.revision || service.spec.gate.always {
        return Ok(());
    }
    let latched = |name: &str| {
        service
            .latches
            .iter()
            .any(|latch| latch.dependency == name && latch.revision == task.revision)
    };
    match service
        .spec
        .depends_on
        .iter()
        .find(|dependency| !latched(&dependency.service))
    {
        None => Ok(()),
        Some(dependency) => Err(Violation::new(format!(
            "task {} of service {} is told to start before the gate of {} has opened",
            task.id, service.spec.name, dependency.service
        ))),
    }
}
