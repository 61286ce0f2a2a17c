//! Keeps tasks with their data.
//!
//! Volumes and bind mounts are on one node. When the scheduler places a task that mounts one, it
//! stores a [`DataClaim`] in the same transaction. From then on, the slot runs only on that node,
//! and other services that mount the same data run there too. If the node can't run them, they
//! wait. A slot gets another node together with its [volumes](crate::volumes), or without them by
//! [`move_slot`].
//!
//! - `location` decides on which nodes a slot may run, and explains why it waits. `advice` says
//!   how its data can reach another node.
//! - `claims` creates, confirms and removes claims.
//! - `storage` handles the nodes' reports, which find data that has no claim yet.
//! - `users` finds the slots that a relocation of volumes concerns.
//! - `writers` decides which services may write to one volume.
//! - `project_files` guards the volumes that start with files of a project, and `adoption` claims
//!   the data of a project that becomes a stack.
//! - `moves` has what a person can do, and `check` what a person is told before a deployment.
//!
//! A claim doesn't say that a task has written anything, only that it could have. The tests are in
//! `tests/sim/services/tests/simulations`, where simulated nodes have disks.

mod adoption;
mod advice;
mod check;
mod claims;
mod error;
mod global_jobs;
mod location;
mod moves;
mod project_files;
mod replaced;
mod storage;
mod users;
mod writers;

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;
use std::sync::Arc;

use model::template::TemplateValues;
use model::{
    DataAccess, DataClaim, Node, Service, ServiceMode, ServiceSpec, SuspensionKind, Task, TaskSpec,
    anonymous_volume,
};
use spec::mount::normal;
use store::View;

pub use adoption::{Adoption, AnonymousVolume};
pub use advice::DataWait;
pub(crate) use advice::{outdated, unknown_copy};
pub(crate) use check::{abandoned, check, left_behind, renamed_volumes};
pub(crate) use claims::{claim_for, claim_on, put, record};
pub(crate) use error::DataError;
pub(crate) use global_jobs::{global_job_fits, global_job_wait};
pub(crate) use location::{Location, Locator, is_relocated, relocation_phase};
pub use location::{kept_by_drain, wait_of};
pub use moves::{MoveError, SlotMove, move_slot};
pub use project_files::nodes_with_files;
pub(crate) use project_files::{check_renamed, node_of_folder};
pub use replaced::unused_volumes;
pub(crate) use replaced::{replaced_by_empty, unshared_folders};
pub(crate) use storage::sources;
pub use storage::{has_unclaimed_volume, mounted_paths, new_sources, report};
pub(crate) use users::{
    User, awaits_restore, global_restore_wait, has_future_user, has_user, ignores_drain,
    reason_to_stop, services_of, users_on,
};
pub use writers::is_going;
pub(crate) use writers::{check_orphans, check_owner, other_writer, writes_of};

use crate::constraint::Constraint;
use crate::pod::members;
use crate::service::slots::{NodeCondition, node_condition};

/// A volume or a path of the node that a slot mounts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct DataMount {
    /// The name of the volume, or the absolute path.
    source: String,
    access: DataAccess,
}

/// The data that a slot mounts with this task specification, sorted by source. Anonymous volumes
/// are included once a node has reported them.
fn mounts(view: &View, service: &Service, task: &TaskSpec, slot: u64) -> Vec<DataMount> {
    if service.spec.task.placement.stateless {
        return Vec::new();
    }
    let writer = if service.spec.is_job() {
        DataAccess::Job
    } else {
        DataAccess::Owner
    };
    let named = task.container.mounts.iter().flat_map(|mount| {
        let access = if mount.read_only {
            DataAccess::Reader
        } else {
            writer
        };
        let sources = mount.local_sources();
        sources.filter_map(move |source| {
            let source = expand(&source, service, slot)?;
            Some(DataMount { source, access })
        })
    });
    let is_replaced = |claim: &DataClaim| {
        let mut with_source = task
            .container
            .mounts
            .iter()
            .filter(|mount| !mount.source.is_empty());
        with_source.any(|mount| {
            let target = normal(Path::new(&mount.target)).display().to_string();
            anonymous_volume(&service.spec.name, slot, &target) == claim.source
        })
    };
    let anonymous = claims_of_slot(view, service, slot)
        .filter(|claim| claim.anonymous && writer == DataAccess::Owner && !is_replaced(claim))
        .map(|claim| DataMount {
            source: claim.source.clone(),
            access: writer,
        });
    let mut mounts: Vec<DataMount> = named.chain(anonymous).collect();
    mounts.sort();
    mounts.dedup_by(|later, first| later.source == first.source);
    mounts
}

/// The data that a task mounts. Tasks of global services have a node of their own, and no claims.
fn mounts_of(view: &View, service: &Service, task: &Task) -> Vec<DataMount> {
    match task.slot {
        0 => Vec::new(),
        slot => mounts(view, service, spec_of(view, service, task), slot),
    }
}

/// Returns the volumes and paths that the slots of a service write to, each with the ID of the node
/// on which its slot has claimed it.
pub(crate) fn written_sources<'a>(
    view: &'a View,
    service: &Service,
) -> BTreeSet<(String, Option<&'a str>)> {
    let mut sources = BTreeSet::new();
    if service.spec.is_global() || view.volumes().is_empty() {
        return sources;
    }

    // A slot without a claim has no data yet, but the first may take over that of another service.
    let claimed = view.claims_of(&service.spec.name).map(|claim| claim.slot);
    let slots: BTreeSet<u64> = claimed.chain([1]).collect();
    for slot in slots
        .into_iter()
        .filter(|slot| !is_scaled_away(service, *slot))
    {
        for mount in mounts(view, service, &service.spec.task, slot) {
            if mount.access != DataAccess::Reader {
                let claim = own_claim(view, service, slot, &mount.source);
                sources.insert((mount.source, claim.map(|claim| node_of(view, claim))));
            }
        }
    }
    sources
}

/// What a task runs. A revision that the view lacks is being created from the service.
pub(crate) fn spec_of<'a>(view: &'a View, service: &'a Service, task: &Task) -> &'a TaskSpec {
    let revision = view.revision(&task.service_id, task.revision);
    revision.map_or(&service.spec.task, |revision| &revision.task)
}

/// Fills in the placeholders that are the same for all tasks of a slot, and keeps those of the
/// node. Returns `None` if each task has a source of its own.
pub(crate) fn expand(source: &str, service: &Service, slot: u64) -> Option<String> {
    const OF_TASK: &str = "\0";
    let values = TemplateValues {
        service: (&service.id, &model::swarm_name(&service.spec.name)),
        task: (OF_TASK, OF_TASK),
        slot: &slot.to_string(),
        node: ("{{.Node.ID}}", "{{.Node.Hostname}}"),
    };
    // Nodes reject a task with an unknown placeholder, so it has no data.
    let expanded = values.expand(source).ok()?;
    (!expanded.contains(OF_TASK)).then_some(expanded)
}

/// Whether a node satisfies the constraints. Invalid ones are refused when a service is checked.
pub fn suits(task: &TaskSpec, node: &Node) -> bool {
    let mut constraints = task.placement.constraints.iter();
    constraints.all(|text| Constraint::parse(text).is_ok_and(|parsed| parsed.matches(node)))
}

/// Whether the source of a mount is a path of the node, and not the name of a volume.
pub fn is_path(source: &str) -> bool {
    source.starts_with('/')
}

/// A source for people: ``volume `pgdata` `` or `/srv/data`.
struct Source<'a>(&'a str);

impl fmt::Display for Source<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if is_path(self.0) {
            f.write_str(self.0)
        } else {
            write!(f, "volume `{}`", self.0)
        }
    }
}

fn claims_of_slot<'a>(
    view: &'a View,
    service: &Service,
    slot: u64,
) -> impl Iterator<Item = &'a Arc<DataClaim>> + use<'a> {
    let prefix = DataClaim::id_of(&service.spec.name, slot, "");
    let claims: Vec<_> = view.claims().with_prefix(&prefix).collect();
    claims.into_iter()
}

fn own_claim<'a>(
    view: &'a View,
    service: &Service,
    slot: u64,
    source: &str,
) -> Option<&'a DataClaim> {
    let id = DataClaim::id_of(&service.spec.name, slot, source);
    view.claims().get(&id).map(Arc::as_ref)
}

/// The service of a claim, if it exists and still mounts that data.
fn user_of<'a>(view: &'a View, claim: &DataClaim) -> Option<&'a Service> {
    let service = view.services().named(&claim.service_name)?;
    (!service.removing && is_mounted(view, service, claim)).then_some(service)
}

/// Whether the slot of a claim mounts its data with the specification of this service.
fn is_mounted(view: &View, service: &Service, claim: &DataClaim) -> bool {
    let mounts = mounts(view, service, &service.spec.task, claim.slot);
    mounts.iter().any(|mount| mount.source == claim.source)
}

/// Whether the slot of a claim should run, with that data.
pub(crate) fn is_active(view: &View, claim: &DataClaim) -> bool {
    user_of(view, claim).is_some_and(|service| claim.slot <= slot_count(service))
}

pub(crate) fn slot_count(service: &Service) -> u64 {
    match service.spec.mode {
        Some(ServiceMode::Replicated(mode)) => mode.replicas,
        Some(ServiceMode::ReplicatedJob(job)) => job.completions,
        Some(ServiceMode::Global(_) | ServiceMode::GlobalJob(_)) | None => 0,
    }
}

/// Whether scaling has removed a slot. The first one still counts in a service without replicas.
pub(crate) fn is_scaled_away(service: &Service, slot: u64) -> bool {
    slot > slot_count(service).max(1)
}

/// Whether a slot has no container and gets none, so that its volumes may be removed.
fn is_vacated(service: &Service, slot: u64) -> bool {
    is_scaled_away(service, slot) || service.suspended() == Some(SuspensionKind::Removed)
}

/// The ID of the node that has the data of a claim. A host that has joined the cluster again has a
/// new ID; it is recognised by its name and by the data.
pub(crate) fn node_of<'a>(view: &'a View, claim: &'a DataClaim) -> &'a str {
    let is_present = |node: &Node| !node.status.state().is_away() && !node.pending;
    let node = view.nodes().get(&claim.node_id);
    if node.is_some_and(|node| is_present(node)) {
        return &claim.node_id;
    }
    let rejoined = view.nodes().iter().find(|node| {
        is_present(node)
            && node.description.hostname == claim.node_name
            && node.has_data(&claim.source)
    });
    rejoined.map_or(&claim.node_id, |node| &node.id)
}

/// The claims that tie a task's slot to a node.
fn owned<'a>(view: &'a View, service: &Service, task: &Task) -> Vec<&'a DataClaim> {
    let mounts = mounts_of(view, service, task).into_iter();
    mounts
        .filter(|mount| mount.access == DataAccess::Owner)
        .filter_map(|mount| own_claim(view, service, task.slot, &mount.source))
        .filter(|claim| claim.access() == DataAccess::Owner)
        .collect()
}

/// Whether any slot of a service belongs to a node.
pub(crate) fn has_own_data(view: &View, service: &Service) -> bool {
    let mut claims = view.claims_of(&service.spec.name);
    claims.any(|claim| claim.access() == DataAccess::Owner)
}

/// The numbers of the slots of a service that belong to a node.
pub(crate) fn slots_with_data(view: &View, service: &Service) -> BTreeSet<u64> {
    let claims = view.claims_of(&service.spec.name);
    let owned = claims.filter(|claim| claim.access() == DataAccess::Owner);
    owned.map(|claim| claim.slot).collect()
}

/// A service as it will be with a new specification.
pub(crate) fn with_spec(view: &View, spec: &ServiceSpec) -> Service {
    let known = view.services().named(&spec.name);
    Service {
        spec: spec.clone(),
        ..known.map(|known| Service::clone(known)).unwrap_or_default()
    }
}

/// Whether a source depends on the node, so that reports of nodes say nothing about it.
pub(crate) fn has_placeholder(source: &str) -> bool {
    source.contains("{{")
}

/// Whether the placement of a task may depend on data.
pub(crate) fn may_have_data(view: &View, task: &Task) -> bool {
    let service = view.services().get(&task.service_id);
    service.is_some_and(|service| !mounts_with_pod(view, service, task).is_empty())
}

/// Returns the slots of the other services in the pod of a slot. A service without replicas keeps
/// its data, so its first slot counts.
fn pod_slots<'a>(
    view: &'a View,
    service: &Service,
    task: &TaskSpec,
) -> impl Iterator<Item = (&'a Service, u64)> + use<'a> {
    let others = members::others(view, service, task).into_iter();
    others
        .filter(|other| !other.spec.is_global())
        .flat_map(|other| (1..=slot_count(other).max(1)).map(move |slot| (other, slot)))
}

/// The data that a task mounts, and that of its pod, which it has to stay with.
fn mounts_with_pod(view: &View, service: &Service, task: &Task) -> Vec<DataMount> {
    let mut all = mounts_of(view, service, task);
    if task.slot != 0 {
        for (other, slot) in pod_slots(view, service, spec_of(view, service, task)) {
            all.extend(mounts(view, other, &other.spec.task, slot));
        }
    }
    all
}

/// Whether a slot of a service owns data on another node than this one.
pub(crate) fn is_elsewhere(view: &View, service: &Service, node_id: &str) -> bool {
    view.claims_of(&service.spec.name).any(|claim| {
        claim.access() == DataAccess::Owner
            && is_active(view, claim)
            && node_of(view, claim) != node_id
    })
}

/// Whether a task's slot was given another node than the one that the task is on.
pub(crate) fn is_displaced(view: &View, service: &Service, task: &Task) -> bool {
    let is_elsewhere = |claim: &&DataClaim| node_of(view, claim) != task.node_id;
    !task.node_id.is_empty()
        && has_own_data(view, service)
        && owned(view, service, task).iter().any(is_elsewhere)
}

/// Whether a task is on a node that is down, and no other node can take over. Such a task is not
/// replaced, so it continues undisturbed if only the network or the daemon has failed.
pub(crate) fn is_stranded(view: &View, service: &Service, task: &Task) -> bool {
    node_condition(view, &task.node_id) == NodeCondition::Down
        && !owned(view, service, task).is_empty()
        && !is_displaced(view, service, task)
}

/// The data that slots have left on a node, for people: ``volume `pgdata` of db.1``.
pub fn on_node(view: &View, node_id: &str) -> Vec<String> {
    view.claims_on(node_id)
        .filter(|claim| claim.access() != DataAccess::Reader && node_of(view, claim) == node_id)
        .map(|claim| {
            let source = Source(&claim.source);
            format!("{source} of {}.{}", claim.service_name, claim.slot)
        })
        .collect()
}
