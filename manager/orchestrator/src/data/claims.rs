//! Creates, confirms and removes claims.

use std::collections::BTreeMap;

use model::{ClaimState, DataAccess, DataClaim, Node, Service, Task, TaskState, anonymous_volume};
use store::{Change, View};

use super::{DataMount, is_active, is_path, mounts, mounts_of, node_of, own_claim};
use crate::service::slots::{Slots, node_name};

/// What follows from placing a task on a node.
#[derive(Debug, Default)]
pub(crate) struct Claimed {
    /// New and changed claims. Those that exist keep their `meta`.
    pub(crate) claims: Vec<DataClaim>,
    /// The data that must already exist on the node, for [`Task::existing_data`].
    pub(crate) existing: Vec<String>,
}

/// Claims the data of a task on the node that the scheduler has chosen.
pub(crate) fn claim_for(view: &View, service: &Service, task: &Task, node: &Node) -> Claimed {
    let mut claimed = Claimed::default();
    for mount in mounts_of(view, service, task) {
        let known = own_claim(view, service, task.slot, &mount.source);
        let here = known.filter(|claim| node_of(view, claim) == node.id);
        let is_used_here = |claim: &DataClaim| {
            claim.state() == ClaimState::Used && node_of(view, claim) == node.id
        };
        let mut owners = view
            .claims_to(&mount.source)
            .filter(|claim| claim.access() == DataAccess::Owner);
        let exists = match here {
            Some(own) if own.access() == DataAccess::Owner => is_used_here(own),
            own => {
                own.is_some_and(is_used_here)
                    || owners.any(|claim| is_active(view, claim) && is_used_here(claim))
            }
        };
        if exists {
            claimed.existing.push(mount.source.clone());
        }
        if !needs_claim(view, &mount, known, node) {
            continue;
        }
        let state = match here.map(DataClaim::state) {
            None => ClaimState::Tentative,
            // An earlier task was placed there, and may have started.
            Some(ClaimState::Tentative) => ClaimState::Reserved,
            Some(state) => state,
        };
        let claim = DataClaim {
            task_id: match state {
                ClaimState::Used => String::new(),
                _ => task.id.clone(),
            },
            ..new_claim(view, service, task.slot, &mount, &node.id, state)
        };
        if known != Some(&claim) {
            claimed.claims.push(claim);
        }
    }
    claimed
}

/// Whether placing a slot on a node has to be recorded for this mount.
fn needs_claim(view: &View, mount: &DataMount, known: Option<&DataClaim>, node: &Node) -> bool {
    let source = &mount.source;
    let was_owner = known.is_some_and(|claim| claim.access() == DataAccess::Owner);
    !node.has_remote_volume(source)
        && match mount.access {
            DataAccess::Owner => true,
            DataAccess::Job => !was_owner,
            // A reader that comes first creates the volume, and writers have to find it.
            DataAccess::Reader => {
                !is_path(source)
                    && !node.has_data(source)
                    && view.claims_to(source).next().is_none()
            }
        }
}

/// A slot's claim on a node, based on the claim that it replaces.
pub(super) fn new_claim(
    view: &View,
    service: &Service,
    slot: u64,
    mount: &DataMount,
    node_id: &str,
    state: ClaimState,
) -> DataClaim {
    let known = own_claim(view, service, slot, &mount.source);
    DataClaim {
        id: DataClaim::id_of(&service.spec.name, slot, &mount.source),
        meta: known.map(|claim| claim.meta).unwrap_or_default(),
        service_name: service.spec.name.clone(),
        service_id: service.id.clone(),
        slot,
        source: mount.source.clone(),
        anonymous: known.is_some_and(|claim| claim.anonymous),
        access: mount.access.into(),
        node_id: node_id.to_owned(),
        node_name: node_name(view, node_id),
        state: state.into(),
        task_id: String::new(),
    }
}

/// Lets a slot that has no claim on a source claim it on a node, if it mounts that.
pub(crate) fn claim_on(
    view: &View,
    service: &Service,
    slot: u64,
    source: &str,
    node_id: &str,
) -> Option<Change> {
    if service.spec.is_global() || own_claim(view, service, slot, source).is_some() {
        return None;
    }
    let all = mounts(view, service, &service.spec.task, slot);
    let mount = all.iter().find(|mount| mount.source == source)?;
    let claim = new_claim(view, service, slot, mount, node_id, ClaimState::Used);
    Some(Change::create(claim))
}

/// Creates a claim, or replaces the one that the view has.
pub(crate) fn put(view: &View, mut claim: DataClaim) -> Change {
    match view.claims().get(&claim.id) {
        Some(known) => {
            claim.meta = known.meta;
            Change::update(claim)
        }
        None => Change::create(claim),
    }
}

/// Updates the claims of a service from what its tasks have reported.
pub(crate) fn record(view: &View, service: &Service, slots: &Slots<'_>) -> Vec<Change> {
    let known = view.claims_of(&service.spec.name);
    let mut changes = claims_for_origin(view, service);
    // The name of a one-off command is never used again.
    if service.spec.task.placement.stateless || (service.spec.is_one_off() && service.removing) {
        changes.extend(known.map(|claim| Change::remove(&**claim)));
        return changes;
    }
    for claim in known {
        let task = view.tasks().get(&claim.task_id);
        match (claim.state(), task.and_then(|task| has_started(task))) {
            (ClaimState::Tentative | ClaimState::Reserved, Some(true)) => {
                changes.push(Change::update(DataClaim {
                    state: ClaimState::Used.into(),
                    task_id: String::new(),
                    ..DataClaim::clone(claim)
                }));
            }
            (ClaimState::Tentative, Some(false)) => changes.push(Change::remove(&**claim)),
            _ if is_obsolete(view, service, claim) => changes.push(Change::remove(&**claim)),
            _ => {}
        }
    }
    if !service.spec.is_job() {
        let unclaimed = unclaimed(view, service, slots);
        changes.extend(unclaimed.into_values().map(Change::create));
    }
    changes
}

/// Gives the data that a one-off command has used to the first slot of its service. That may never
/// have had a task, and its volumes must still stay together, and be moved and replicated.
fn claims_for_origin(view: &View, job: &Service) -> Vec<Change> {
    let one_off = job.spec.task.one_off.as_ref();
    let Some(origin) = one_off.and_then(|one_off| view.services().named(&one_off.service)) else {
        return Vec::new();
    };
    let mut tasks = view.tasks_of(&job.id);
    if !tasks.any(|task| has_started(task) == Some(true)) {
        return Vec::new();
    }
    view.claims_of(&job.spec.name)
        .filter_map(|claim| claim_on(view, origin, 1, &claim.source, &claim.node_id))
        .collect()
}

/// Claims for data that tasks own without one: anonymous volumes, which only the node
/// knows, and the data of a service that was stateless until now.
fn unclaimed(view: &View, service: &Service, slots: &Slots<'_>) -> BTreeMap<String, DataClaim> {
    let mut claims = BTreeMap::new();
    for slot in slots.iter().filter(|slot| slot[0].slot != 0) {
        // A prepared task may start while its node can't report that.
        let may_have_written =
            |task: &&&Task| has_started(task).unwrap_or(!task.status.anonymous_volumes.is_empty());
        let Some(task) = slot.iter().rfind(may_have_written) else {
            continue;
        };
        let Some(node) = view.nodes().get(&task.node_id) else {
            continue;
        };
        let named = mounts_of(view, service, task).into_iter();
        let named = named.filter(|mount| {
            mount.access == DataAccess::Owner && !node.has_remote_volume(&mount.source)
        });
        let anonymous = anonymous_volumes(service, task).map(|source| DataMount {
            source,
            access: DataAccess::Owner,
        });
        for (mount, anonymous) in named
            .map(|mount| (mount, false))
            .chain(anonymous.map(|mount| (mount, true)))
        {
            if own_claim(view, service, task.slot, &mount.source).is_none() {
                let claim = new_claim(view, service, task.slot, &mount, &node.id, ClaimState::Used);
                claims.insert(claim.id.clone(), DataClaim { anonymous, ..claim });
            }
        }
    }
    claims
}

fn anonymous_volumes<'a>(
    service: &'a Service,
    task: &'a Task,
) -> impl Iterator<Item = String> + 'a {
    let targets = task.status.anonymous_volumes.iter();
    targets.map(|target| anonymous_volume(&service.spec.name, task.slot, target))
}

/// Whether a task has had a process; `None` while that is not known.
fn has_started(task: &Task) -> Option<bool> {
    let status = &task.status;
    if task.is_live() || status.exit_code.is_some() || status.running_since.is_some() {
        return Some(true);
    }
    match status.state() {
        TaskState::Complete => Some(true),
        TaskState::Shutdown | TaskState::Failed | TaskState::Rejected => Some(false),
        _ => None,
    }
}

/// Whether an anonymous volume was removed from its node, and the slot now runs without it.
fn is_obsolete(view: &View, service: &Service, claim: &DataClaim) -> bool {
    let node = view.nodes().get(&claim.node_id);
    if !claim.anonymous || !node.is_some_and(|node| node.lacks_volume(&claim.source)) {
        return false;
    }
    let mut started = view
        .tasks_of(&service.id)
        .filter(|task| task.slot == claim.slot && task.is_live())
        .peekable();
    started.peek().is_some()
        && started.all(|task| anonymous_volumes(service, task).all(|name| name != claim.source))
}
