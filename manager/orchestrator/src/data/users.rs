//! Which slots use the data of a node, and what a relocation of their volumes means to their tasks.

use std::collections::BTreeMap;

use model::volume::{Inheritance, SlotRef};
use model::{
    ClaimState, DataAccess, MountSpec, OperationPhase, Service, Task, TaskState, Volume,
    VolumeOperation,
};
use store::View;

use super::{
    claims_of_slot, expand, is_active, is_vacated, mounts, mounts_of, mounts_with_pod, node_of,
    own_claim, pod_slots, slot_count, spec_of, user_of,
};

/// A slot with data on a node.
#[derive(Clone)]
pub(crate) struct User<'a> {
    pub(crate) service: &'a Service,
    pub(crate) slot: u64,
    /// Its volumes and paths, each with whether it writes to them.
    pub(crate) sources: Vec<(String, bool)>,
}

impl User<'_> {
    pub(crate) fn name(&self) -> String {
        self.slot_ref().to_string()
    }

    /// Returns a reference to the slot that can be stored.
    pub(crate) fn slot_ref(&self) -> SlotRef {
        SlotRef {
            service: self.service.spec.name.clone(),
            number: self.slot,
        }
    }

    /// Whether it should have a task running all the time.
    pub(crate) fn should_run(&self) -> bool {
        !self.service.spec.is_job()
            && !self.service.removing
            && !self.service.is_stopped()
            && self.slot <= slot_count(self.service)
    }

    /// Whether scaling or `compose rm` has removed it, and its last task has ended. Only its data
    /// is left.
    pub(crate) fn has_ended(&self, view: &View) -> bool {
        let mut tasks = view.tasks_of(&self.service.id);
        is_vacated(self.service, self.slot)
            && tasks.all(|task| task.slot != self.slot || task.status.state().is_final())
    }

    /// Returns the node on which a person has let it start without a source, while its other data
    /// is still on the node `from`.
    pub(crate) fn new_home<'v>(&self, view: &'v View, source: &str, from: &str) -> Option<&'v str> {
        let claim = own_claim(view, self.service, self.slot, source)?;
        let node_id = node_of(view, claim);
        let has_rest = claims_of_slot(view, self.service, self.slot)
            .any(|other| node_of(view, other) == from && is_active(view, other));
        (claim.state() == ClaimState::Reserved && node_id != from && has_rest).then_some(node_id)
    }

    /// Whether its tasks run where its data is.
    pub(crate) fn follows_data(&self) -> bool {
        let spec = &self.service.spec;
        spec.is_job() || !(spec.is_global() || spec.task.placement.stateless)
    }
}

/// The slots that have a claim on a node, or a task there that has not ended.
pub(crate) fn users_on<'a>(view: &'a View, node_id: &str) -> Vec<User<'a>> {
    let claims = view
        .claims()
        .iter()
        .filter(|claim| node_of(view, claim) == node_id);
    let claimants = claims
        .filter_map(|claim| user_of(view, claim).map(|user| (user, claim.slot, &user.spec.task)));
    let tasks = view
        .tasks_on(node_id)
        .filter(|task| !task.status.state().is_final());
    let running = tasks.filter_map(|task| {
        let service = &**view.services().get(&task.service_id)?;
        Some((service, task.slot, spec_of(view, service, task)))
    });
    let mut users = BTreeMap::new();
    for (service, slot, task) in claimants.chain(running) {
        let user = users.entry((&service.spec.name, slot)).or_insert(User {
            service,
            slot,
            sources: Vec::new(),
        });
        let kept = mounts(view, service, task, slot).into_iter();
        user.sources
            .extend(kept.map(|mount| (mount.source, mount.access != DataAccess::Reader)));
        // The data of a pod moves as a whole, but that of a vacated slot may be removed.
        let of_pod = pod_slots(view, service, task);
        for (other, slot) in of_pod.filter(|(other, slot)| !is_vacated(other, *slot)) {
            let of_pod = mounts(view, other, &other.spec.task, slot).into_iter();
            user.sources
                .extend(of_pod.map(|mount| (mount.source, mount.access != DataAccess::Reader)));
        }
        // A stateless service keeps nothing, but uses what it finds.
        let all = task.container.mounts.iter();
        user.sources.extend(all.filter_map(|mount| {
            Some((
                expand(&mount.local_source()?, service, slot)?,
                !mount.read_only,
            ))
        }));
    }
    users.into_values().collect()
}

/// Whether a service expects a volume on a node, even if it has no task now.
pub(crate) fn has_user(view: &View, name: &str, node_id: &str) -> bool {
    let mut claims = view.claims_to(name);
    claims.any(|claim| node_of(view, claim) == node_id && user_of(view, claim).is_some())
        || has_future_user(view, name)
}

/// Whether a service mounts a volume that no slot has claimed yet, as after a rename whose first
/// task can't start. That task will go to the node that has the volume.
pub(crate) fn has_future_user(view: &View, name: &str) -> bool {
    view.claims_to(name)
        .all(|claim| user_of(view, claim).is_none())
        && future_users(view, name).next().is_some()
}

fn future_users<'a>(view: &'a View, name: &str) -> impl Iterator<Item = &'a Service> {
    let services = view.services().iter().map(AsRef::as_ref);
    services.filter(move |service: &&Service| {
        let mut mounts = service.spec.task.container.mounts.iter();
        !service.removing && !service.spec.is_global() && mounts.any(|mount| mount.source == name)
    })
}

/// Returns the services whose slots would go wherever a volume goes. One may be listed twice.
pub(crate) fn services_of<'a>(view: &'a View, volume: &Volume) -> Vec<&'a Service> {
    let claims = view.claims_to(&volume.name);
    let here = claims.filter(|claim| claim.node_id == volume.node_id);
    let claimants: Vec<&Service> = here.filter_map(|claim| user_of(view, claim)).collect();

    if claimants.is_empty() {
        future_users(view, &volume.name).collect()
    } else {
        claimants
    }
}

/// Says why a global service has no tasks yet in a cluster that was restored without its nodes. It
/// has no claims that would keep it from starting empty.
pub(crate) fn global_restore_wait(view: &View, service: &Service) -> Option<String> {
    if !service.spec.is_global() {
        return None;
    }
    let mounts = service.spec.task.container.mounts.iter();
    let mut names = mounts.flat_map(MountSpec::local_sources);
    let awaited = names.find(|name| {
        let mut volumes = view.volumes_named(name);
        volumes.any(|volume| volume.inheritance() == Inheritance::AwaitsRestore)
    })?;
    Some(format!("its volume `{awaited}` is not restored yet"))
}

/// Whether a task waits for a volume that a restored cluster has yet to get from its backups.
pub(crate) fn awaits_restore(view: &View, service: &Service, task: &Task) -> bool {
    mounts_of(view, service, task).iter().any(|mount| {
        let claim = own_claim(view, service, task.slot, &mount.source);
        claim.is_some_and(|claim| {
            named_on(view, &claim.source, &claim.node_id)
                .any(|volume| volume.inheritance() == Inheritance::AwaitsRestore)
        })
    })
}

/// The volumes with this name that belong to a node.
fn named_on<'a>(
    view: &'a View,
    name: &'a str,
    node_id: &'a str,
) -> impl Iterator<Item = &'a Volume> {
    view.volumes_named(name)
        .map(AsRef::as_ref)
        .filter(move |volume| volume.node_id == node_id)
}

/// The relocation that is about to replace a volume or a directory of a node.
pub(super) fn leaving<'a>(
    view: &'a View,
    name: &str,
    node_id: &str,
) -> Option<&'a VolumeOperation> {
    let mut operations = view.operations().iter().map(AsRef::as_ref);
    operations.find(|operation| {
        let ids = operation.volume_ids.iter();
        let mut volumes = ids.filter_map(|id| view.volumes().get(id));
        operation.kind().relocates()
            && operation.phase() < OperationPhase::Start
            && volumes.any(|volume| {
                volume.node_id == node_id && volume.sources().any(|source| source == name)
            })
    })
}

/// Returns the volume with this name on a node, if it is older than a copy or a backup of it.
pub(super) fn outdated_on<'a>(
    view: &'a View,
    name: &'a str,
    node_id: &'a str,
) -> Option<&'a Volume> {
    named_on(view, name, node_id).find(|volume| volume.is_outdated())
}

/// Says why a task has to stop because of its volumes; `None` if it may run.
pub(crate) fn reason_to_stop(view: &View, service: &Service, task: &Task) -> Option<&'static str> {
    // Work that is done, or that a job is doing, is not begun again.
    let is_spared = task.status.state() == TaskState::Complete
        || (service.spec.is_job() && task.desired_state() == TaskState::Running);
    if is_spared || view.volumes().is_empty() {
        return None;
    }

    mounts_with_pod(view, service, task)
        .iter()
        .find_map(|mount| {
            let relocation = leaving(view, &mount.source, &task.node_id);
            if relocation.is_some_and(|operation| operation.phase() >= OperationPhase::Stop) {
                return Some("its volumes are moved or restored");
            }
            outdated_on(view, &mount.source, &task.node_id)
                .map(|_| "its volume has gone back in time")
        })
}

/// Whether a volume could not leave its drained node.
pub(super) fn stays(view: &View, name: &str, node_id: &str) -> bool {
    named_on(view, name, node_id).any(|volume| !volume.stay_reason.is_empty())
}

/// Whether a task runs on its node in spite of a drain, because its volumes could not leave.
pub(crate) fn ignores_drain(view: &View, service: &Service, task: &Task) -> bool {
    mounts_with_pod(view, service, task)
        .iter()
        .any(|mount| stays(view, &mount.source, &task.node_id))
}
