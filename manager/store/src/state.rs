//! The state with all tables, and how transactions change it.

use std::sync::Arc;

use imbl::{OrdMap, Vector};
use model::{
    Alerting, Build, Cluster, ClusterImage, Config, DataClaim, Deployment, FEATURE_LEVEL,
    Following, Network, Node, Revision, Secret, Service, SiteCertificate, Stack, Task, Timestamp,
    Volume, VolumeOperation,
};

use crate::change::{Action, Change, Kind, Object, Removal};
use crate::events::{Event, EventKind, EventObject};
use crate::key::Key;
use crate::object::{BY_NAME, BY_NODE, BY_OWNER, BY_SOURCE, Stored};
use crate::table::Table;
use crate::transaction::{Refusal, Transaction, TransactionReply};

/// How many requests are remembered, so that repeated ones get the same reply.
pub(crate) const MAX_REQUESTS: usize = 10_000;

/// The state of the cluster. A clone is cheap, and is an immutable view.
#[derive(Clone, Default)]
pub struct State {
    pub(crate) version: u64,
    pub(crate) term: u64,
    pub(crate) clusters: Table<Cluster>,
    pub(crate) alerting: Table<Alerting>,
    pub(crate) following: Table<Following>,
    pub(crate) builds: Table<Build>,
    pub(crate) nodes: Table<Node>,
    pub(crate) tasks: Table<Task>,
    pub(crate) configs: Table<Config>,
    pub(crate) services: Table<Service>,
    pub(crate) revisions: Table<Revision>,
    pub(crate) stacks: Table<Stack>,
    pub(crate) deployments: Table<Deployment>,
    pub(crate) secrets: Table<Secret>,
    pub(crate) networks: Table<Network>,
    pub(crate) images: Table<ClusterImage>,
    pub(crate) claims: Table<DataClaim>,
    pub(crate) volumes: Table<Volume>,
    pub(crate) operations: Table<VolumeOperation>,
    pub(crate) certificates: Table<SiteCertificate>,
    pub(crate) requests: OrdMap<Arc<str>, TransactionReply>,
    pub(crate) request_order: Vector<Arc<str>>,
}

/// A view of the state for readers.
pub type View = State;

/// The result of a transaction.
#[derive(Clone, Debug, PartialEq)]
pub struct Applied {
    /// The reply to the proposer.
    pub reply: TransactionReply,
    /// The events that describe what changed.
    pub events: Vec<Event>,
}

impl State {
    /// Index of the last entry that was applied.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Term of that entry.
    pub fn term(&self) -> u64 {
        self.term
    }

    /// The cluster, if it exists.
    pub fn cluster(&self) -> Option<&Arc<Cluster>> {
        self.clusters.iter().next()
    }

    /// The settings and state of alerts, if they were ever set up.
    pub fn alerting(&self) -> Option<&Arc<Alerting>> {
        self.alerting.iter().next()
    }

    /// The followed branches and tags, if there ever were any.
    pub fn following(&self) -> Option<&Arc<Following>> {
        self.following.iter().next()
    }

    /// The nodes.
    pub fn nodes(&self) -> &Table<Node> {
        &self.nodes
    }

    /// The tasks.
    pub fn tasks(&self) -> &Table<Task> {
        &self.tasks
    }

    /// The configuration files.
    pub fn configs(&self) -> &Table<Config> {
        &self.configs
    }

    /// The tasks of a service, by id.
    pub fn tasks_of(&self, service_id: &str) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.in_group(BY_OWNER, service_id)
    }

    /// The tasks that are bound to a node, by id.
    pub fn tasks_on(&self, node_id: &str) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.in_group(BY_NODE, node_id)
    }

    /// The services.
    pub fn services(&self) -> &Table<Service> {
        &self.services
    }

    /// The services of a stack, by id.
    pub fn services_of(&self, stack_id: &str) -> impl Iterator<Item = &Arc<Service>> {
        self.services.in_group(BY_OWNER, stack_id)
    }

    /// The services of a stack without those of one-off commands, which no deployment knows.
    pub fn deployed_services_of(&self, stack_id: &str) -> impl Iterator<Item = &Arc<Service>> {
        let services = self.services_of(stack_id);
        services.filter(|service| !service.spec.is_one_off())
    }

    /// The revisions of services.
    pub fn revisions(&self) -> &Table<Revision> {
        &self.revisions
    }

    /// A revision of a service.
    pub fn revision(&self, service_id: &str, number: u64) -> Option<&Arc<Revision>> {
        self.revisions.at(&Key::of_numbered(service_id, number))
    }

    /// The revisions of a service, by ID.
    pub fn revisions_of(&self, service_id: &str) -> impl Iterator<Item = &Arc<Revision>> {
        self.revisions.in_group(BY_OWNER, service_id)
    }

    /// The stacks.
    pub fn stacks(&self) -> &Table<Stack> {
        &self.stacks
    }

    /// The deployments of stacks.
    pub fn deployments(&self) -> &Table<Deployment> {
        &self.deployments
    }

    /// The deployments of a stack, by ID.
    pub fn deployments_of(&self, stack_id: &str) -> impl Iterator<Item = &Arc<Deployment>> {
        self.deployments.in_group(BY_OWNER, stack_id)
    }

    /// The service with this name in any spelling: `shop/web`, or Swarm's `shop_web`.
    pub fn service_spelled(&self, name: &str) -> Option<&Arc<Service>> {
        let names = model::spellings(name);
        names.iter().find_map(|name| self.services.named(name))
    }

    /// The builds of followed commits.
    pub fn builds(&self) -> &Table<Build> {
        &self.builds
    }

    /// The builds of the application with this name, by ID.
    pub fn builds_of(&self, stack: &str) -> impl Iterator<Item = &Arc<Build>> {
        self.builds.in_group(BY_OWNER, stack)
    }

    /// The secrets.
    pub fn secrets(&self) -> &Table<Secret> {
        &self.secrets
    }

    /// The images that were pushed to the cluster.
    pub fn images(&self) -> &Table<ClusterImage> {
        &self.images
    }

    /// The claims of slots on their data.
    pub fn claims(&self) -> &Table<DataClaim> {
        &self.claims
    }

    /// The claims of the service with this name, which may have been removed.
    pub fn claims_of(&self, service_name: &str) -> impl Iterator<Item = &Arc<DataClaim>> {
        self.claims.in_group(BY_OWNER, service_name)
    }

    /// The claims on data of a node.
    pub fn claims_on(&self, node_id: &str) -> impl Iterator<Item = &Arc<DataClaim>> {
        self.claims.in_group(BY_NODE, node_id)
    }

    /// The claims on a volume or a path, on all nodes.
    pub fn claims_to(&self, source: &str) -> impl Iterator<Item = &Arc<DataClaim>> {
        self.claims.in_group(BY_SOURCE, source)
    }

    /// The volumes.
    pub fn volumes(&self) -> &Table<Volume> {
        &self.volumes
    }

    /// The volumes with a name, on all nodes.
    pub fn volumes_named(&self, name: &str) -> impl Iterator<Item = &Arc<Volume>> {
        self.volumes.in_group(BY_NAME, name)
    }

    /// The automatic certificates of sites, by name.
    pub fn certificates(&self) -> &Table<SiteCertificate> {
        &self.certificates
    }

    /// The operations on volumes.
    pub fn operations(&self) -> &Table<VolumeOperation> {
        &self.operations
    }

    /// The networks.
    pub fn networks(&self) -> &Table<Network> {
        &self.networks
    }

    /// The networks of a stack, by id.
    pub fn networks_of(&self, stack_id: &str) -> impl Iterator<Item = &Arc<Network>> {
        self.networks.in_group(BY_OWNER, stack_id)
    }

    /// The earlier reply to a request.
    pub fn answered(&self, request_id: &str) -> Option<&TransactionReply> {
        self.requests.get(request_id)
    }

    /// Advances to the log entry at `version`, which was written in `term`. Call this before
    /// applying its transactions.
    pub fn advance(&mut self, term: u64, version: u64) {
        debug_assert!(version >= self.version, "entries are applied in order");
        self.version = version;
        self.term = term;
    }

    /// The deploy keys that were not revoked.
    pub fn deploy_keys(&self) -> &[model::DeployKey] {
        self.cluster().map_or(&[], |cluster| &cluster.deploy_keys)
    }

    /// Applies a transaction of the current log entry (see [`State::advance`]) completely, or not
    /// at all.
    pub fn apply(&mut self, transaction: Transaction) -> Applied {
        if let Some(reply) = self.requests.get(transaction.request_id.as_str()) {
            return Applied {
                reply: reply.clone(),
                events: Vec::new(),
            };
        }

        let Transaction {
            request_id,
            term,
            at,
            changes,
            actor,
            action,
            ..
        } = transaction;
        let actor = (!actor.is_empty()).then(|| Arc::<str>::from(actor));
        let action = (!action.is_empty()).then(|| Arc::<str>::from(action));
        let (refusal, events) = if term != 0 && term != self.term {
            (Some(Refusal::fenced(term, self.term)), Vec::new())
        } else {
            // Works on a cheap copy, so that a refused transaction changes nothing.
            let before = self.clone();
            match changes
                .into_iter()
                .map(|change| self.change(change, at, actor.clone(), action.clone()))
                .collect::<Result<Vec<_>, _>>()
            {
                Ok(events) => (None, events),
                Err(refusal) => {
                    *self = before;
                    (Some(refusal), Vec::new())
                }
            }
        };

        let reply = TransactionReply {
            version: self.version,
            refusal,
        };
        // A refused request is not remembered, so it may be tried again with the same ID.
        if reply.refusal.is_none() {
            self.remember(&request_id, &reply);
        }
        Applied { reply, events }
    }

    /// Whether this version understands a transaction. Others must not be applied or skipped.
    pub fn understands(transaction: &Transaction) -> bool {
        transaction.feature_level <= FEATURE_LEVEL
    }

    fn remember(&mut self, request_id: &str, reply: &TransactionReply) {
        if request_id.is_empty() {
            return;
        }
        let id = Arc::<str>::from(request_id);
        self.requests.insert(id.clone(), reply.clone());
        self.request_order.push_back(id);
        while self.request_order.len() > MAX_REQUESTS {
            if let Some(oldest) = self.request_order.pop_front() {
                self.requests.remove(&oldest);
            }
        }
    }

    fn change(
        &mut self,
        change: Change,
        at: Timestamp,
        actor: Option<Arc<str>>,
        action: Option<Arc<str>>,
    ) -> Result<Event, Refusal> {
        let unknown = || Refusal::invalid("a change of a kind that this version does not know");
        let version = self.version;
        let (kind, object) = match change.action.ok_or_else(unknown)? {
            Action::Create(Object { kind }) => (
                EventKind::Created,
                self.create(kind.ok_or_else(unknown)?, version, at)?,
            ),
            Action::Update(Object { kind }) => (
                EventKind::Updated,
                self.update(kind.ok_or_else(unknown)?, version, at)?,
            ),
            Action::Remove(removal) => (
                EventKind::Removed,
                self.remove(&removal).ok_or_else(unknown)??,
            ),
        };
        Ok(Event {
            version,
            actor,
            action,
            kind,
            object,
            at,
        })
    }

    fn create(
        &mut self,
        object: Kind,
        version: u64,
        at: Timestamp,
    ) -> Result<EventObject, Refusal> {
        match object {
            Kind::Cluster(cluster) => {
                if !self.clusters.is_empty() {
                    return Err(Refusal::invalid("there is a cluster already"));
                }
                create(&mut self.clusters, cluster, version, at)
            }
            Kind::Alerting(alerting) => create(&mut self.alerting, alerting, version, at),
            Kind::Following(following) => create(&mut self.following, following, version, at),
            Kind::Build(build) => create(&mut self.builds, build, version, at),
            Kind::Node(node) => create(&mut self.nodes, *node, version, at),
            Kind::Task(task) => create(&mut self.tasks, task, version, at),
            Kind::Config(config) => create(&mut self.configs, config, version, at),
            Kind::Service(service) => create(&mut self.services, *service, version, at),
            Kind::Revision(revision) => create(&mut self.revisions, *revision, version, at),
            Kind::Stack(stack) => create(&mut self.stacks, stack, version, at),
            Kind::Deployment(deployment) => create(&mut self.deployments, *deployment, version, at),
            Kind::Secret(secret) => create(&mut self.secrets, secret, version, at),
            Kind::ClusterImage(image) => create(&mut self.images, image, version, at),
            Kind::DataClaim(claim) => create(&mut self.claims, claim, version, at),
            Kind::Volume(volume) => create(&mut self.volumes, *volume, version, at),
            Kind::VolumeOperation(operation) => {
                create(&mut self.operations, *operation, version, at)
            }
            Kind::SiteCertificate(certificate) => {
                create(&mut self.certificates, *certificate, version, at)
            }
            Kind::Network(network) => create(&mut self.networks, network, version, at),
        }
    }

    fn update(
        &mut self,
        object: Kind,
        version: u64,
        at: Timestamp,
    ) -> Result<EventObject, Refusal> {
        match object {
            Kind::Cluster(cluster) => update(&mut self.clusters, cluster, version, at),
            Kind::Alerting(alerting) => update(&mut self.alerting, alerting, version, at),
            Kind::Following(following) => update(&mut self.following, following, version, at),
            Kind::Build(build) => update(&mut self.builds, build, version, at),
            Kind::Node(node) => update(&mut self.nodes, *node, version, at),
            Kind::Task(task) => update(&mut self.tasks, task, version, at),
            Kind::Config(config) => update(&mut self.configs, config, version, at),
            Kind::Service(service) => update(&mut self.services, *service, version, at),
            Kind::Revision(revision) => update(&mut self.revisions, *revision, version, at),
            Kind::Stack(stack) => update(&mut self.stacks, stack, version, at),
            Kind::Deployment(deployment) => update(&mut self.deployments, *deployment, version, at),
            Kind::Secret(secret) => update(&mut self.secrets, secret, version, at),
            Kind::ClusterImage(image) => update(&mut self.images, image, version, at),
            Kind::DataClaim(claim) => update(&mut self.claims, claim, version, at),
            Kind::Volume(volume) => update(&mut self.volumes, *volume, version, at),
            Kind::VolumeOperation(operation) => {
                update(&mut self.operations, *operation, version, at)
            }
            Kind::SiteCertificate(certificate) => {
                update(&mut self.certificates, *certificate, version, at)
            }
            Kind::Network(network) => update(&mut self.networks, network, version, at),
        }
    }

    /// Returns `None` for an unknown table.
    fn remove(&mut self, removal: &Removal) -> Option<Result<EventObject, Refusal>> {
        match removal.table {
            Cluster::TABLE => Some(Err(Refusal::invalid("the cluster itself can't be removed"))),
            Build::TABLE => Some(remove(&mut self.builds, removal)),
            Node::TABLE => Some(remove(&mut self.nodes, removal)),
            Task::TABLE => Some(remove(&mut self.tasks, removal)),
            Config::TABLE => Some(remove(&mut self.configs, removal)),
            Service::TABLE => Some(remove(&mut self.services, removal)),
            Revision::TABLE => Some(remove(&mut self.revisions, removal)),
            Stack::TABLE => Some(remove(&mut self.stacks, removal)),
            Deployment::TABLE => Some(remove(&mut self.deployments, removal)),
            Secret::TABLE => Some(remove(&mut self.secrets, removal)),
            ClusterImage::TABLE => Some(remove(&mut self.images, removal)),
            DataClaim::TABLE => Some(remove(&mut self.claims, removal)),
            Volume::TABLE => Some(remove(&mut self.volumes, removal)),
            VolumeOperation::TABLE => Some(remove(&mut self.operations, removal)),
            SiteCertificate::TABLE => Some(remove(&mut self.certificates, removal)),
            Network::TABLE => Some(remove(&mut self.networks, removal)),
            _ => None,
        }
    }
}

fn create<T: Stored>(
    table: &mut Table<T>,
    mut object: T,
    version: u64,
    at: Timestamp,
) -> Result<EventObject, Refusal>
where
    Arc<T>: Into<EventObject>,
{
    table.check_create(&object)?;
    let meta = object.meta_mut();
    (meta.version, meta.created_at, meta.updated_at) = (version, at, at);
    Ok(table.put(object).into())
}

fn update<T: Stored>(
    table: &mut Table<T>,
    mut object: T,
    version: u64,
    at: Timestamp,
) -> Result<EventObject, Refusal>
where
    Arc<T>: Into<EventObject>,
{
    table.check_update(&object)?;
    let created_at = table
        .get(object.id())
        .map_or(at, |known| known.meta().created_at);
    let meta = object.meta_mut();
    (meta.version, meta.created_at, meta.updated_at) = (version, created_at, at);
    Ok(table.put(object).into())
}

fn remove<T: Stored>(table: &mut Table<T>, removal: &Removal) -> Result<EventObject, Refusal>
where
    Arc<T>: Into<EventObject>,
{
    table.check_version(&removal.id, removal.version)?;
    let taken = table
        .take(&removal.id)
        .ok_or_else(|| Refusal::missing(T::NOUN, &removal.id))?;
    Ok(taken.into())
}
