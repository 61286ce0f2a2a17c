//! Which nodes keep the images that were pushed to the cluster, and for how long.
//!
//! Every manager keeps every image. Another node gets an image when one of its tasks names it, or
//! when a rollout is about to replace one of its tasks with such a task. Nodes report what they
//! have ([`Inventory`]), and are told what to fetch or remove ([`next_for`]). [`downloads`] decides
//! where each layer comes from, also for images of registries.

pub mod downloads;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::image::CLUSTER_PREFIX;
use model::pinning::repository;
use model::{ClusterImage, Node, NodeState, Service};
use spec::Timestamp;
use store::{Change, View};

use crate::constraint::Constraint;

/// An image that can't be removed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "can't remove image {reference}: service {service} runs it; update or remove the service first"
)]
pub struct ImageInUse {
    /// The name of the image.
    pub reference: String,
    /// A service that runs it.
    pub service: String,
}

/// How long an unused image stays after its name was pushed again. Somebody may be
/// about to deploy it.
const SUPERSEDED_GRACE: Duration = Duration::from_hours(1);
/// [`ClusterImage::superseded_at`] of an image that a person has removed, so that its grace period
/// is over.
const REMOVED_AT: Timestamp = Timestamp::from_millis(1);
/// How many characters of a node's error are stored.
const MAX_FAILURE_CHARS: usize = 500;

/// The images of the cluster that a node has, by [`ClusterImage::id`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    /// The digests of their manifests.
    pub manifests: BTreeMap<String, String>,
    /// Why it could not fetch or remove others.
    pub failures: BTreeMap<String, String>,
}

impl Inventory {
    fn has(&self, image: &ClusterImage) -> bool {
        self.manifests.get(&image.id).map(String::as_str) == Some(image.manifest())
    }
}

/// The next changes of a node's images.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NodeWork {
    /// The image that it fetches.
    pub fetch: Option<Arc<ClusterImage>>,
    /// The IDs of the images that it removes.
    pub remove: Vec<String>,
}

/// The image of the cluster that a service with the image `reference` runs.
pub fn find<'v>(view: &'v View, reference: &str) -> Option<&'v Arc<ClusterImage>> {
    let mut images = view.images().iter();
    images.find(|image| image.is_meant_by(reference))
}

/// The nodes that keep all images.
pub fn managers(view: &View) -> impl Iterator<Item = &Arc<Node>> {
    view.nodes().iter().filter(|node| keeps_all(node))
}

fn keeps_all(node: &Node) -> bool {
    node.member.is_some() && !node.spec.is_witness()
}

/// Whether a node can send and receive layers now.
pub fn takes_part(node: &Node) -> bool {
    node.status.state() == NodeState::Ready
}

/// The services that run an image.
pub fn services_of<'v>(
    view: &'v View,
    image: &'v ClusterImage,
) -> impl Iterator<Item = &'v Arc<Service>> {
    let services = view.services().iter();
    services.filter(|service| {
        let mut named = service.spec.task.container.images();
        !service.removing && named.any(|name| image.is_meant_by(name))
    })
}

/// Adds an image that its origin has. The image that had its name is superseded.
pub fn add(view: &View, pushed: &ClusterImage, now: Timestamp) -> Vec<Change> {
    let mut changes = Vec::new();
    if let Some(current) = find(view, pushed.name()).filter(|current| current.id != pushed.id) {
        changes.push(Change::update(ClusterImage {
            superseded_at: Some(now),
            ..ClusterImage::clone(current)
        }));
    }
    let mut image = ClusterImage {
        superseded_at: None,
        unused_since: None,
        nodes: vec![pushed.origin.clone()],
        failures: BTreeMap::new(),
        ..pushed.clone()
    };
    let Some(known) = view.images().get(&pushed.id) else {
        changes.push(Change::create(image));
        return changes;
    };
    image.meta.clone_from(&known.meta);
    if known.blobs == image.blobs {
        let nodes: BTreeSet<&String> = known.nodes.iter().chain([&pushed.origin]).collect();
        image.nodes = nodes.into_iter().cloned().collect();
    }
    if image != **known {
        changes.push(Change::update(image));
    }
    changes
}

/// The images that have, or had, the name `reference`; only one if it has an ID.
pub fn versions<'v>(
    view: &'v View,
    reference: &'v str,
) -> impl Iterator<Item = &'v Arc<ClusterImage>> {
    let images = view.images().iter();
    images.filter(move |image| image.has_name(reference) || image.is_meant_by(reference))
}

/// Removes the [`versions`] of a name. Those that a service can roll back to only lose the name,
/// and are removed later.
///
/// # Errors
/// A message for people if a service runs one of them.
pub fn remove(view: &View, reference: &str) -> Result<Vec<Change>, ImageInUse> {
    let mut changes = Vec::new();
    for image in versions(view, reference) {
        if let Some(service) = services_of(view, image).next() {
            return Err(ImageInUse {
                reference: reference.to_owned(),
                service: service.spec.name.clone(),
            });
        }
        let nameless = ClusterImage {
            superseded_at: Some(REMOVED_AT),
            ..ClusterImage::clone(image)
        };
        changes.push(if is_referenced(view, &nameless) {
            Change::update(nameless)
        } else {
            Change::remove(&**image)
        });
    }
    Ok(changes)
}

/// Records which nodes have each image, and removes the images that nothing refers to any more. For
/// a node that is not in `inventories`, the last record stays.
pub fn reconcile(
    view: &View,
    inventories: &BTreeMap<String, Inventory>,
    now: Timestamp,
) -> Vec<Change> {
    let changes = view.images().iter().filter_map(|known| {
        let is_old = known
            .superseded_at
            .is_some_and(|since| since + SUPERSEDED_GRACE <= now);
        if is_old && !is_referenced(view, known) {
            return Some(Change::remove(&**known));
        }
        let image = with_copies(view, known, inventories);
        (image != **known).then(|| Change::update(image))
    });
    changes.collect()
}

/// Notes which tags are unused, and removes those that have been so for longer than the cluster's
/// retention, or for an hour while a manager has less than the wanted `free_bytes`. The newest tag
/// of each repository stays, because it may exist nowhere else.
pub fn expire_tags(view: &View, free_bytes: Option<u64>, now: Timestamp) -> Vec<Change> {
    let Some(cluster) = view.cluster().filter(|_| !view.images().is_empty()) else {
        return Vec::new();
    };
    let limits = cluster.spec.effective_retention().cache_limits();
    let max_age = if free_bytes.is_some_and(|free| free < limits.min_free_bytes) {
        limits.age.min(SUPERSEDED_GRACE)
    } else {
        limits.age
    };

    let tagged = || {
        view.images()
            .iter()
            .filter(|image| image.superseded_at.is_none())
    };
    let mut newest = BTreeMap::<&str, Timestamp>::new();
    for image in tagged() {
        let pushed_at = newest.entry(image.repository()).or_default();
        *pushed_at = image.meta.created_at.max(*pushed_at);
    }
    let referenced: BTreeSet<&str> = references(view).map(|(name, _)| name).collect();

    let mut changes = Vec::new();
    for known in tagged() {
        let is_unused = known.meta.created_at < newest[known.repository()]
            && !referenced.iter().any(|name| known.is_meant_by(name));
        let unused_since = is_unused.then(|| known.unused_since.unwrap_or(now));

        if unused_since != known.unused_since {
            changes.push(Change::update(ClusterImage {
                unused_since,
                ..ClusterImage::clone(known)
            }));
        } else if unused_since.is_some_and(|since| now - since >= max_age) {
            changes.push(Change::remove(&**known));
        }
    }
    changes
}

fn with_copies(
    view: &View,
    known: &ClusterImage,
    inventories: &BTreeMap<String, Inventory>,
) -> ClusterImage {
    let mut image = known.clone();
    let mut nodes: BTreeSet<&String> = known.nodes.iter().collect();
    for (node_id, inventory) in inventories {
        if inventory.has(known) {
            nodes.insert(node_id);
            image.failures.remove(node_id);
            continue;
        }
        nodes.remove(node_id);
        // Only the first error is stored, so that retries write nothing.
        if let Some(failure) = inventory.failures.get(&known.id) {
            let shortened = || failure.chars().take(MAX_FAILURE_CHARS).collect();
            let stored = image.failures.entry(node_id.clone());
            stored.or_insert_with(shortened);
        }
    }
    let exists = |node_id: &String| view.nodes().get(node_id).is_some();
    image.nodes = nodes.into_iter().filter(|id| exists(id)).cloned().collect();
    image.failures.retain(|node_id, _| exists(node_id));
    image
}

/// Whether a service runs an image, or a rollback of a service or stack may lead to it.
fn is_referenced(view: &View, image: &ClusterImage) -> bool {
    references(view).any(|(name, _)| image.is_meant_by(name))
}

/// Why the cluster may run an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImageUse {
    /// A task or a service names it, or a rollback by one step leads to it.
    Needed,
    /// An older revision of a service or deployment of a stack names it.
    InHistory,
}

/// The names of all images that the cluster may run. A name can occur several times.
pub fn references(view: &View) -> impl Iterator<Item = (&str, ImageUse)> {
    let services = view.services().iter();
    let services = services.flat_map(|service| [Some(&service.spec), service.previous.as_deref()]);
    let current = services
        .flatten()
        .map(|spec| (&spec.task, ImageUse::Needed));
    let revisions = view.revisions().iter().map(|revision| {
        let mut tasks = view.tasks_of(&revision.service_id);
        if tasks.any(|task| task.revision == revision.number && task.is_wanted()) {
            (&revision.task, ImageUse::Needed)
        } else {
            (&revision.task, ImageUse::InHistory)
        }
    });
    let deployed = view.deployments().iter().flat_map(|deployment| {
        let mut others = view.deployments_of(&deployment.stack_id);
        let is_recent = others.all(|other| other.number <= deployment.number + 1);
        let stack = view.stacks().get(&deployment.stack_id);
        let target = stack.and_then(|stack| crate::stack::rollback_target(view, stack));
        let why = if is_recent || target.is_some_and(|target| target.id == deployment.id) {
            ImageUse::Needed
        } else {
            ImageUse::InHistory
        };
        deployment
            .spec
            .services
            .iter()
            .map(move |spec| (&spec.task, why))
    });
    let tasks = current.chain(revisions).chain(deployed);
    tasks.flat_map(|(task, why)| task.container.images().map(move |name| (name, why)))
}

/// Decides what a node fetches and removes next. Images of rollouts come first, because those wait
/// for them.
pub fn next_for(view: &View, node: &Node, inventory: &Inventory) -> NodeWork {
    let has_failed = |id: &str| inventory.failures.contains_key(id);
    let all = view.images().iter().filter(|_| keeps_all(node));
    let mut wanted = upcoming_on(view, node).chain(all);
    let fetch = wanted.find(|image| !inventory.has(image) && !has_failed(&image.id));
    // A copy that no manager has may be the last one.
    let is_spare = |image: &ClusterImage| {
        !may_have(view, node, image) && managers(view).any(|manager| image.is_on(&manager.id))
    };
    let held = inventory.manifests.keys().filter(|id| !has_failed(id));
    let remove = held.filter(|id| view.images().get(id).is_none_or(|image| is_spare(image)));
    NodeWork {
        fetch: fetch.cloned(),
        remove: remove.cloned().collect(),
    }
}

/// Whether a node may download the layers of an image, of the cluster or of a registry.
pub fn may_download(view: &View, node: &Node, reference: &str) -> bool {
    if reference.starts_with(CLUSTER_PREFIX) {
        find(view, reference).is_some_and(|image| may_have(view, node, image))
    } else {
        task_images(view, node).any(|named| named == reference)
    }
}

/// Returns an earlier version of an image that two nodes may both read, and probably have. A layer
/// can then travel between them as a patch.
pub fn patch_base(view: &View, reference: &str, sender: &Node, receiver: &Node) -> Option<String> {
    let may_both_read =
        |name: &str| may_download(view, sender, name) && may_download(view, receiver, name);

    if let Some(image) = find(view, reference) {
        let versions = view.images().iter().filter(|other| {
            other.id != image.id
                && other.repository() == image.repository()
                && other.is_on(&sender.id)
                && other.is_on(&receiver.id)
                && may_both_read(&other.id)
        });
        let best =
            versions.max_by_key(|other| (other.name() == image.name(), other.meta.created_at));
        return best.map(|base| base.id.clone());
    }

    let revisions = view
        .tasks_on(&receiver.id)
        .filter_map(|task| view.revision(&task.service_id, task.revision));
    let versions = revisions.filter(|revision| {
        let other = &revision.task.container.image;
        other != reference && repository(other) == repository(reference) && may_both_read(other)
    });
    let newest = versions.max_by_key(|revision| revision.meta.created_at);
    newest.map(|revision| revision.task.container.image.clone())
}

fn may_have(view: &View, node: &Node, image: &ClusterImage) -> bool {
    keeps_all(node)
        || task_images(view, node).any(|named| image.is_meant_by(named))
        || upcoming_on(view, node).any(|upcoming| upcoming.id == image.id)
}

fn task_images<'v>(view: &'v View, node: &'v Node) -> impl Iterator<Item = &'v str> {
    view.tasks_on(&node.id)
        .filter_map(|task| view.revision(&task.service_id, task.revision))
        .flat_map(|revision| revision.task.container.images())
        .chain(crate::volumes::upcoming_images(view, &node.id))
}

/// The images that rollouts are about to run on a node.
fn upcoming_on<'v>(view: &'v View, node: &'v Node) -> impl Iterator<Item = &'v Arc<ClusterImage>> {
    view.tasks_on(&node.id)
        .filter(|task| task.is_live())
        .filter_map(|task| view.services().get(&task.service_id))
        .filter_map(|service| rollout_image(view, service).filter(|_| suits(service, node)))
}

/// The image of the cluster that a service's rollout leads to, while that moves.
pub fn rollout_image<'v>(view: &'v View, service: &Service) -> Option<&'v Arc<ClusterImage>> {
    let rollout = service.rollout.as_ref();
    rollout.filter(|rollout| rollout.state().moves())?;
    find(view, &service.spec.task.container.image)
}

/// What a service's rollout waits for before it begins: `the image on node2, node3`. `None` if
/// every node that runs the service has the new image. A node that has failed to fetch it is not
/// waited for: its task will fail with the reason.
pub(crate) fn awaited(view: &View, service: &Service) -> Option<String> {
    let image = rollout_image(view, service)?;
    let live = view.tasks_of(&service.id).filter(|task| task.is_live());
    let names: BTreeSet<&str> = live
        .filter(|task| !image.is_on(&task.node_id) && !image.failures.contains_key(&task.node_id))
        .filter_map(|task| view.nodes().get(&task.node_id))
        .filter(|node| takes_part(node) && suits(service, node))
        .map(|node| node.description.hostname.as_str())
        .collect();
    let names = Vec::from_iter(names).join(", ");
    (!names.is_empty()).then(|| format!("the image on {names}"))
}

/// Whether the constraints of a service allow new tasks on a node.
fn suits(service: &Service, node: &Node) -> bool {
    let constraints = service.spec.task.placement.constraints.iter();
    constraints
        .filter_map(|constraint| Constraint::parse(constraint).ok())
        .all(|constraint| constraint.matches(node))
}
