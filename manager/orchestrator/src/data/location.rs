//! Decides on which nodes a slot may run because of its data, and explains why it waits.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use model::{DataAccess, DataClaim, Node, OperationPhase, Service, Task, TaskSpec, TaskState};
use store::View;

use super::advice::{
    DataWait, for_constraints, is_about_to_be_restored, outdated, volume_on, with_data,
};
use super::storage::{holders, is_superseded};
use super::users::{leaving, outdated_on, stays};
use super::{
    DataMount, Source, is_active, is_path, is_stranded, may_have_data, mounts, node_of, own_claim,
    pod_slots, slot_count, spec_of, suits,
};
use crate::groups::Group;
use crate::service::slots::{NodeCondition, condition_and_node, node_name};

/// The names of nodes, by ID.
type Nodes = BTreeMap<String, String>;

/// The nodes on which a slot may run: those that meet all needs.
#[derive(Debug, Default)]
pub(crate) struct Location {
    needs: Vec<Need>,
    /// Another service that has to be placed first, because it writes what this slot only reads.
    awaited: Option<String>,
    /// The phase of a relocation that is about to replace its volumes.
    relocation: Option<OperationPhase>,
    /// What a person has to decide first, because one of its volumes has gone back in time.
    choice: Option<DataWait>,
    /// The strongest access of the slot's mounts, which decides whether a person can move it.
    access: Option<DataAccess>,
}

/// Data that is only on some nodes.
#[derive(Debug)]
pub(super) struct Need {
    source: String,
    nodes: Nodes,
    /// The other service whose data this slot follows.
    followed: Option<String>,
}

/// Locates the data of slots. It knows which services mount what, so it is built once for many
/// tasks.
pub(crate) struct Locator {
    /// The services that have slots and mount data, with what their first slot mounts.
    users: Vec<(Arc<Service>, Vec<DataMount>)>,
}

impl Locator {
    pub(crate) fn new(view: &View) -> Self {
        let services = view.services().iter();
        let users = services
            .filter(|service| !service.removing && slot_count(service) > 0)
            .map(|service| {
                (
                    service.clone(),
                    mounts(view, service, &service.spec.task, 1),
                )
            })
            .filter(|(_, mounts)| !mounts.is_empty());
        Locator {
            users: users.collect(),
        }
    }

    /// Where a slot may run with this task specification. The data of its pod counts too.
    pub(crate) fn locate(
        &self,
        view: &View,
        service: &Service,
        task: &TaskSpec,
        slot: u64,
    ) -> Location {
        let mut location = self.locate_alone(view, service, task, slot);
        for (other, slot) in pod_slots(view, service, task) {
            let theirs = self.locate_alone(view, other, &other.spec.task, slot);
            location.needs.extend(theirs.needs.into_iter().map(|need| {
                Need {
                    followed: need
                        .followed
                        .or_else(|| Some(format!("{}.{slot}", other.spec.name))),
                    ..need
                }
            }));
            location.relocation = location.relocation.max(theirs.relocation);
            location.choice = location.choice.or(theirs.choice);

            // That one is placed where this slot is, so neither can wait for the other.
            location
                .awaited
                .take_if(|writer| *writer == other.spec.name);
        }
        location
    }

    fn locate_alone(&self, view: &View, service: &Service, task: &TaskSpec, slot: u64) -> Location {
        let mounts = mounts(view, service, task, slot);
        let mut location = Location {
            access: mounts.iter().map(|mount| mount.access).min(),
            ..Location::default()
        };
        let mut preferred = Vec::new();
        for mount in &mounts {
            match self.demand(view, service, slot, mount) {
                Demand::Any => {}
                Demand::Required(need) => location.needs.push(need),
                Demand::Preferred(need) => preferred.push(need),
                Demand::Awaits(writer) => location.awaited = Some(writer),
            }
        }
        let is_first = |mount: &DataMount| view.claims_to(&mount.source).next().is_none();
        if location.needs.is_empty() && preferred.is_empty() && mounts.iter().all(is_first) {
            preferred = self.with_neighbours(view, service, &mounts);
        }
        for mut need in preferred {
            // A node that was removed is kept, so that the slot waits instead of starting empty.
            let suits = |id: &str| view.nodes().get(id).is_none_or(|node| suits(task, node));
            need.nodes.retain(|id, _| location.allows(id) && suits(id));
            if !need.nodes.is_empty() {
                location.needs.push(need);
            }
        }
        location.relocation = location
            .places()
            .filter_map(|(source, node)| Some(leaving(view, source, node)?.phase()))
            .max();
        let choice = location
            .places()
            .find_map(|(source, node)| outdated_on(view, source, node))
            .map(|volume| outdated(view, volume));
        Location { choice, ..location }
    }

    /// What one mount asks of the node.
    fn demand(&self, view: &View, service: &Service, slot: u64, mount: &DataMount) -> Demand {
        let name = &service.spec.name;
        let source = mount.source.as_str();
        let own = own_claim(view, service, slot, source)
            .filter(|claim| claim.access == mount.access as i32);
        let mut claims = related_claims(view, service, source);
        let has_owner = claims
            .iter()
            .any(|claim| claim.access() == DataAccess::Owner);
        match (own, mount.access) {
            (Some(own), DataAccess::Owner) => {
                return Demand::Required(need(view, name, source, &[own]));
            }
            (Some(own), DataAccess::Job) if !has_owner => {
                return Demand::Required(need(view, name, source, &[own]));
            }
            _ => {}
        }
        // As in Swarm, each further replica gets a copy of its own, unless another service needs
        // the same files. It takes a copy that no slot uses, if there is one.
        let is_replica = |claim: &DataClaim| {
            claim.service_name == *name
                && claim.access() == DataAccess::Owner
                && is_active(view, claim)
        };
        let replicas = claims.iter().filter(|claim| is_replica(claim));
        let taken: BTreeSet<&str> = replicas.map(|claim| node_of(view, claim)).collect();
        if mount.access == DataAccess::Owner
            && !taken.is_empty()
            && !self.is_shared(view, name, source)
        {
            claims.retain(|claim| !taken.contains(node_of(view, claim)));
            let mut spare = copies(view, name, source, &claims);
            let is_usable = |id: &str| condition_and_node(view, id).0 == NodeCondition::Active;
            spare.nodes.retain(|id, _| {
                !taken.contains(id.as_str()) && (!claims.is_empty() || is_usable(id))
            });
            return Demand::Preferred(spare);
        }
        let only_reads = mount.access == DataAccess::Reader;
        if is_path(source)
            && only_reads
            && claims.is_empty()
            && let Some(writer) = self.writer_of(service, source)
        {
            return Demand::Awaits(writer);
        }
        let copies = copies(view, name, source, &claims);
        let is_everywhere = claims.is_empty() && copies.nodes.len() == view.nodes().len();
        if copies.nodes.is_empty() || is_everywhere {
            Demand::Any
        } else if is_path(source) && (claims.is_empty() || !only_reads) {
            // Services with constraints for different nodes often use the same path.
            Demand::Preferred(copies)
        } else {
            Demand::Required(copies)
        }
    }

    /// Whether another service needs the same files. A job that only reads runs on any one copy.
    pub(super) fn is_shared(&self, view: &View, service_name: &str, source: &str) -> bool {
        if is_path(source) {
            let mut claims = view.claims_to(source);
            return claims
                .any(|claim| claim.service_name != service_name && is_active(view, claim));
        }
        self.others(service_name).any(|(other, mounts)| {
            let needs =
                |mount: &DataMount| mount.access != DataAccess::Reader || !other.spec.is_job();
            mounts
                .iter()
                .any(|mount| mount.source == source && needs(mount))
        })
    }

    /// The name of another service that will own a path.
    fn writer_of(&self, service: &Service, path: &str) -> Option<String> {
        let writes = |mount: &DataMount| {
            mount.access == DataAccess::Owner && overlaps(service, path, &mount.source)
        };
        let mut others = self.others(&service.spec.name);
        let (writer, _) = others.find(|(_, mounts)| mounts.iter().any(writes))?;
        Some(writer.spec.name.clone())
    }

    /// Where to create new volumes so that all services that share them, also indirectly, can run
    /// on one node: where these have data already, and where their constraints allow.
    fn with_neighbours(&self, view: &View, service: &Service, own: &[DataMount]) -> Vec<Need> {
        let volumes = |mounts: &[DataMount]| -> Vec<String> {
            let sources = mounts.iter().map(|mount| mount.source.clone());
            sources.filter(|source| !is_path(source)).collect()
        };
        let mut shared = volumes(own);
        let Some(source) = shared.first().cloned() else {
            return Vec::new();
        };
        let mut rest: Vec<_> = self.others(&service.spec.name).collect();
        let mut neighbours = Vec::new();
        while let Some(at) = rest
            .iter()
            .position(|(_, mounts)| mounts.iter().any(|mount| shared.contains(&mount.source)))
        {
            let (neighbour, mounts) = rest.swap_remove(at);
            shared.extend(volumes(mounts));
            neighbours.push(neighbour);
        }
        if neighbours.is_empty() {
            return Vec::new();
        }
        let claims = neighbours
            .iter()
            .flat_map(|neighbour| view.claims_of(&neighbour.spec.name));
        let claims: Vec<&DataClaim> = claims.map(Arc::as_ref).collect();
        let suitable = view.nodes().iter().filter(|node| {
            neighbours
                .iter()
                .all(|neighbour| suits(&neighbour.spec.task, node))
        });
        let candidates = [
            need(view, "", &source, &claims).nodes,
            names(view, suitable.map(Arc::as_ref)),
        ];
        // There is no data to lose yet, so the slot doesn't wait for these nodes.
        let preference = |mut nodes: Nodes| {
            nodes.retain(|id, _| condition_and_node(view, id).0 == NodeCondition::Active);
            Need {
                source: source.clone(),
                nodes,
                followed: None,
            }
        };
        candidates.map(preference).into()
    }

    /// Returns the other services that mount data, and what they mount.
    pub(super) fn others(
        &self,
        service_name: &str,
    ) -> impl Iterator<Item = &(Arc<Service>, Vec<DataMount>)> {
        let users = self.users.iter();
        users.filter(move |(other, _)| other.spec.name != service_name)
    }
}

/// What a mount asks of the node.
enum Demand {
    Any,
    Required(Need),
    /// The node must meet the need, unless that contradicts the constraints or the slot's other
    /// data.
    Preferred(Need),
    /// The service with this name has to be placed first.
    Awaits(String),
}

/// The claims on a volume, or on the paths that have the same files as a path.
pub(super) fn related_claims<'a>(
    view: &'a View,
    service: &Service,
    source: &str,
) -> Vec<&'a DataClaim> {
    if !is_path(source) {
        return view.claims_to(source).map(Arc::as_ref).collect();
    }
    // Unrelated services use the same paths, so forget those of which nothing is left.
    let matters = |claim: &DataClaim| {
        claim.service_name == service.spec.name
            || view.services().named(&claim.service_name).is_some()
            || view.nodes().get(&claim.node_id).is_some()
    };
    let claims = view.claims().iter().map(Arc::as_ref);
    claims
        .filter(|claim| overlaps(service, source, &claim.source) && matters(claim))
        .collect()
}

/// Whether a service that mounts `path` needs the files that are written to `written`. A job also
/// does if it mounts a directory above, as backups do.
fn overlaps(service: &Service, path: &str, written: &str) -> bool {
    Path::new(path).starts_with(written)
        || (service.spec.is_job() && Path::new(written).starts_with(path))
}

/// The nodes with the current copies of some data, by the best evidence that there is: slots that
/// use it, then the newest claim of the lowest slot, then jobs, then what nodes report.
pub(super) fn copies(view: &View, service_name: &str, source: &str, claims: &[&DataClaim]) -> Need {
    let with = |access: DataAccess| {
        claims
            .iter()
            .copied()
            .filter(move |claim| claim.access() == access)
    };
    let last_used =
        with(DataAccess::Owner).min_by_key(|claim| (claim.slot, Reverse(claim.meta.version)));
    let ranks: [Vec<&DataClaim>; 3] = [
        with(DataAccess::Owner)
            .filter(|claim| is_active(view, claim))
            .collect(),
        Vec::from_iter(last_used),
        with(DataAccess::Job).collect(),
    ];
    if let Some(best) = ranks.iter().find(|claims| !claims.is_empty()) {
        return need(view, service_name, source, best);
    }
    let readers: Vec<_> = with(DataAccess::Reader).collect();
    let mut nodes = need(view, service_name, source, &readers).nodes;
    let mut current = holders(view, source);
    current.retain(|node| !is_superseded(view, source, node));
    nodes.extend(names(view, current.into_iter()));
    Need {
        source: source.to_owned(),
        nodes,
        followed: None,
    }
}

/// The nodes of some claims.
fn need(view: &View, service_name: &str, source: &str, claims: &[&DataClaim]) -> Need {
    let node = |claim: &&DataClaim| {
        let id = node_of(view, claim);
        let name = match view.nodes().get(id) {
            Some(_) => node_name(view, id),
            None => claim.node_name.clone(),
        };
        (id.to_owned(), name)
    };
    let followed = claims
        .iter()
        .find(|claim| claim.service_name != service_name && is_active(view, claim));
    Need {
        source: source.to_owned(),
        nodes: claims.iter().map(node).collect(),
        followed: followed.map(|claim| format!("{}.{}", claim.service_name, claim.slot)),
    }
}

fn names<'a>(view: &View, nodes: impl Iterator<Item = &'a Node>) -> Nodes {
    nodes
        .map(|node| (node.id.clone(), node_name(view, &node.id)))
        .collect()
}

impl Location {
    pub(super) fn of(needs: Vec<Need>) -> Self {
        Location {
            needs,
            ..Location::default()
        }
    }

    /// Returns each source with each node that has it.
    fn places(&self) -> impl Iterator<Item = (&str, &str)> {
        self.needs
            .iter()
            .flat_map(|need| need.nodes.keys().map(|node| (&*need.source, &**node)))
    }

    /// The drained node that may still run the slot, because its volumes could not leave.
    pub(crate) fn last_resort(&self, view: &View, task: &TaskSpec) -> Option<&str> {
        let is_only_drained = |id| {
            let (condition, node) = condition_and_node(view, id);
            condition == NodeCondition::Draining
                && node.is_some_and(|node| suits(task, node) && node.status.shutdown.is_none())
        };
        let found = self.places().find(|(source, node)| {
            stays(view, source, node) && is_only_drained(*node) && self.allows(node)
        });
        found.map(|(_, node)| node)
    }

    /// Whether the slot may run on any node.
    pub(crate) fn is_anywhere(&self) -> bool {
        self.needs.is_empty() && self.awaited.is_none()
    }

    /// Whether the slot may run on this node.
    pub(crate) fn allows(&self, node_id: &str) -> bool {
        self.awaited.is_none()
            && self.choice.is_none()
            && self.relocation < Some(OperationPhase::Stop)
            && self
                .needs
                .iter()
                .all(|need| need.nodes.contains_key(node_id))
    }

    /// Why none of the allowed nodes is chosen, if [`Location::wait`] gives no reason. `refusal`
    /// explains it for the node with an ID.
    pub(crate) fn explain(&self, refusal: impl Fn(&str) -> Option<String>) -> String {
        match &self.awaited {
            Some(writer) => format!("it reads what service {writer} writes, which has no node yet"),
            None if self.relocation.is_some() => {
                "its volumes are being moved or restored; see `minictl volume ls`".to_owned()
            }
            None => self.describe(|id| Some(format!("can't run it now ({})", refusal(id)?))),
        }
    }

    /// Why a slot can't run until a person acts or a node returns; `None` if a node may take it.
    pub(crate) fn wait(
        &self,
        view: &View,
        service: &Service,
        task: &TaskSpec,
        slot_name: &str,
    ) -> Option<DataWait> {
        let obstacle = |id: &str| {
            let (condition, node) = condition_and_node(view, id);
            let text = match condition {
                NodeCondition::Down => "is down",
                NodeCondition::Gone if node.is_none() => "was removed from the cluster",
                NodeCondition::Gone => "has left the cluster",
                NodeCondition::Leaving => "is leaving the cluster",
                _ if node.is_some_and(|node| node.status.shutdown.is_some()) => "was shut down",
                NodeCondition::Draining => "is drained",
                NodeCondition::Paused => match node.and_then(|node| node.disk_fault()) {
                    Some(fault) => return Some(format!("has a {fault} disk")),
                    None => "is paused",
                },
                NodeCondition::Active if node.is_some_and(|node| suits(task, node)) => return None,
                NodeCondition::Active => "does not satisfy its constraints",
            };
            Some(text.to_owned())
        };
        let is_usable = |id: &String| {
            self.needs.iter().all(|need| need.nodes.contains_key(id)) && obstacle(id).is_none()
        };
        if self.relocation.is_some() || self.last_resort(view, task).is_some() {
            return None;
        }
        if self.needs.first()?.nodes.keys().any(is_usable) {
            return self.choice.clone();
        }
        let command = |slot: &str| format!("`minictl service move --without-data {slot} NODE`");
        // Advice that keeps a volume comes before advice that gives up all.
        let volume_of = |need: &Need| volume_on(view, &need.source, &need.nodes);
        let keeping = |need: &Need| {
            with_data(
                view,
                volume_of(need)?,
                need.followed.as_deref().unwrap_or(slot_name),
            )
        };
        let blocked = self
            .needs
            .iter()
            .filter(|need| need.nodes.keys().all(|id| obstacle(id).is_some()))
            .min_by_key(|need| keeping(need).is_none());
        let volume = blocked.and_then(volume_of);
        if volume.is_some_and(|volume| is_about_to_be_restored(view, volume, task)) {
            return None;
        }
        if let Some(advice) =
            blocked.and_then(|need| for_constraints(view, task, &need.nodes).or(keeping(need)))
        {
            return Some(DataWait {
                reason: self.describe(obstacle),
                advice,
            });
        }
        let advice = match (self.access, blocked.and_then(|need| need.followed.as_ref())) {
            (Some(DataAccess::Owner), _) if Group::certain(view, service).is_some() => format!(
                "let that node run it again; if it is lost for good, replace this member with the database's own tools first, and then start it on an empty volume with {}",
                command(slot_name)
            ),
            (Some(DataAccess::Owner), _) | (Some(DataAccess::Job), None) => {
                format!(
                    "let that node run it again, or start it elsewhere without that data: {}",
                    command(slot_name)
                )
            }
            (_, Some(owner)) => format!(
                "it follows {owner}, which {} starts on another node without that data",
                command(owner)
            ),
            (_, None) => "it starts when that node can run it again".to_owned(),
        };
        Some(DataWait {
            reason: self.describe(obstacle),
            advice,
        })
    }

    /// ``its data (volume `a`) is on node2, which is down``, for each set of nodes.
    pub(super) fn describe(&self, obstacle: impl Fn(&str) -> Option<String>) -> String {
        let mut by_nodes = BTreeMap::<&Nodes, BTreeSet<String>>::new();
        for need in &self.needs {
            let sources = by_nodes.entry(&need.nodes).or_default();
            sources.insert(Source(&need.source).to_string());
        }
        let node = |(id, name): (&String, &String)| match obstacle(id) {
            Some(obstacle) => format!("{name}, which {obstacle}"),
            None => name.clone(),
        };
        let place = |(nodes, sources): (&Nodes, BTreeSet<String>)| {
            let nodes: Vec<String> = nodes.iter().map(node).collect();
            let sources = Vec::from_iter(sources).join(", ");
            format!("data ({sources}) is on {}", nodes.join(", and on "))
        };
        let places: Vec<String> = by_nodes.into_iter().map(place).collect();
        format!("its {}", places.join(", but its other "))
    }
}

/// Why a task waits for the node that has its data; `None` if it doesn't.
pub fn wait_of(view: &View, task: &Task) -> Option<DataWait> {
    let service = view.services().get(&task.service_id)?;
    let is_unplaced = task.status.state() < TaskState::Assigned && may_have_data(view, task);
    if !task.is_wanted() || !(is_unplaced || is_stranded(view, service, task)) {
        return None;
    }
    let spec = spec_of(view, service, task);
    let location = Locator::new(view).locate(view, service, spec, task.slot);
    location.wait(view, service, spec, &task.name(&service.spec.name))
}

/// Whether the volumes of a task are being moved or restored.
pub(crate) fn is_relocated(view: &View, task: &Task) -> bool {
    relocation_phase(view, task).is_some()
}

/// Returns how far the move or the restore of a task's volumes is.
pub(crate) fn relocation_phase(view: &View, task: &Task) -> Option<OperationPhase> {
    let service = view.services().get(&task.service_id);
    let service = service.filter(|_| !view.operations().is_empty())?;
    Locator::new(view)
        .locate(view, service, spec_of(view, service, task), task.slot)
        .relocation
}

/// The tasks that still run on a drained node because their data is there, one line for each.
pub fn kept_by_drain(view: &View, node: &Node) -> Vec<String> {
    if condition_and_node(view, &node.id).0 != NodeCondition::Draining {
        return Vec::new();
    }
    let kept = |task: &Arc<Task>| {
        let service = view.services().get(&task.service_id)?;
        let mut successors = view
            .tasks_of(&service.id)
            .filter(|other| other.slot == task.slot);
        let wait = may_have_data(view, task)
            .then(|| successors.find_map(|successor| wait_of(view, successor)))??;
        Some(format!(
            "{} still runs here: {wait}",
            task.name(&service.spec.name)
        ))
    };
    let tasks = view.tasks_on(&node.id).filter(|task| task.is_wanted());
    tasks.filter_map(kept).collect()
}
