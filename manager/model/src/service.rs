//! Services and their revisions.

use std::collections::BTreeMap;

use spec::Timestamp;

use crate::triggers::Triggers;
use crate::{
    Autoscale, Autoscaled, ComposeNaming, ContainerSpec, GateWait, Hook, Latch, Meta,
    NetworkAttachment, NodeAttachment, Placement, PortSpec, PreStart, Resources, Rollout, Share,
    ShareKind, UpdateConfig,
};

/// A service: its specification, and the managers' state of it.
#[derive(Clone, PartialEq, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct Service {
    /// Drawn when it was made.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The version of the object, and when it was created and last changed.
    #[prost(message, required, tag = "2")]
    pub meta: Meta,
    /// The wanted configuration of the service.
    #[prost(message, required, tag = "3")]
    pub spec: ServiceSpec,
    /// The previous specification, for `service rollback`.
    #[prost(message, optional, boxed, tag = "4")]
    pub previous: Option<Box<ServiceSpec>>,
    /// Number of the newest [`Revision`], from 1. All tasks are updated to it.
    #[prost(uint64, tag = "5")]
    pub revision: u64,
    /// The stack that it belongs to; empty for one of its own.
    #[prost(string, tag = "6")]
    pub stack_id: String,
    /// The current or last rollout; `None` before the first update.
    #[prost(message, optional, tag = "7")]
    pub rollout: Option<Rollout>,
    /// The snapshot before its update, and the run that a rollback has left out.
    #[prost(message, required, tag = "30")]
    pub release: crate::ServiceRelease,
    /// Gates that have opened and stay open.
    #[prost(message, repeated, tag = "8")]
    pub latches: Vec<Latch>,
    /// A gate that is waited at.
    #[prost(message, optional, tag = "9")]
    pub waiting: Option<GateWait>,
    /// Whether it is being removed.
    #[prost(bool, tag = "10")]
    pub removing: bool,
    /// The number of a job's run, from 1. Raised by an update of the job and by its schedule.
    #[prost(uint64, tag = "11")]
    pub job_iteration: u64,
    /// Set until a job has completed again on data that has gone back.
    #[prost(message, optional, tag = "40")]
    pub rerun: Option<crate::volume::Rerun>,
    /// What the managers gave it.
    #[prost(message, required, tag = "12")]
    pub allocation: ServiceAllocation,
    /// The last change that the autoscaler has made.
    #[prost(message, optional, tag = "13")]
    pub autoscaled: Option<Autoscaled>,
    /// Why it can't be allocated, for people; empty if it can.
    #[prost(string, tag = "14")]
    pub error: String,
    /// The next scheduled run; `None` for none.
    #[prost(message, optional, tag = "15")]
    pub next_run: Option<Timestamp>,
    /// A text for people that names the nodes that delay the end of old tasks; empty if none does.
    #[prost(string, tag = "16")]
    pub holdup: String,
    /// Tasks that had failed up to this version of the cluster's state are tried again at once.
    #[prost(uint64, tag = "17")]
    pub retry_version: u64,
    /// Why the scheduled run before the current one failed, for people; empty if it didn't.
    #[prost(string, tag = "18")]
    pub previous_failure: String,
    /// The number of the last run that had not ended when the next one was due; 0 for none.
    #[prost(uint64, tag = "25")]
    pub overdue_run: u64,
    /// The number of scheduled runs that wait for the one in progress.
    #[prost(uint32, tag = "80")]
    pub queued_runs: u32,
    /// Counts the requests that have changed `spec` or suspended the service; not automatic
    /// rollbacks or autoscaling.
    #[prost(uint64, tag = "19")]
    pub generation: u64,
    /// Set while `minictl maintenance on` is in effect.
    #[prost(message, optional, tag = "41")]
    pub maintenance: Option<crate::Maintenance>,
    /// Set while the operator has stopped or paused it.
    #[prost(message, optional, tag = "90")]
    pub suspension: Option<crate::Suspension>,
    /// The front pages that its sites have when they work, by the name of the site.
    #[prost(btree_map = "string, message", tag = "91")]
    pub usual_pages: BTreeMap<String, crate::http::UsualPage>,
}

impl Service {
    /// Whether `other` is this service, or belongs to the same stack.
    pub fn is_of_same_application(&self, other: &Service) -> bool {
        self.id == other.id || (!self.stack_id.is_empty() && self.stack_id == other.stack_id)
    }
}

/// The spec of a service.
#[derive(Clone, PartialEq, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct ServiceSpec {
    /// Unique; within a stack `<stack>_<name>`.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Labels of the service itself.
    #[prost(btree_map = "string, string", tag = "2")]
    pub labels: BTreeMap<String, String>,
    /// What its tasks run.
    #[prost(message, required, tag = "3")]
    pub task: TaskSpec,
    /// How many tasks, and where.
    #[prost(oneof = "ServiceMode", tags = "4, 5, 6, 7")]
    pub mode: Option<ServiceMode>,
    /// How an update is rolled out.
    #[prost(message, optional, tag = "8")]
    pub update: Option<UpdateConfig>,
    /// How a rollback is rolled out.
    #[prost(message, optional, tag = "9")]
    pub rollback: Option<UpdateConfig>,
    /// How it is reached.
    #[prost(message, required, tag = "10")]
    pub endpoint: EndpointSpec,
    /// Services that must be ready before its tasks start.
    #[prost(message, repeated, tag = "11")]
    pub depends_on: Vec<Dependency>,
    /// How it waits for its dependencies, and how its dependents wait for it.
    #[prost(message, required, tag = "12")]
    pub gate: GateSpec,
    /// Limits and targets of automatic scaling.
    #[prost(message, optional, tag = "13")]
    pub autoscale: Option<Autoscale>,
    /// When a job runs: five fields of cron, UTC; empty for once.
    #[prost(string, tag = "14")]
    pub schedule: String,
    /// Set for a job of the section `jobs`, which a deployment doesn't start.
    #[prost(message, optional, tag = "80")]
    pub triggers: Option<Triggers>,
    /// How many tasks of a new revision are updated first; `None` for no canaries.
    #[prost(message, optional, tag = "15")]
    pub canary: Option<Canary>,
    /// How its volumes are replicated and backed up.
    #[prost(message, repeated, tag = "16")]
    pub volumes: Vec<crate::VolumePolicy>,
    /// How a client of Docker's API wrote it, so that it reads the same back. It affects no task.
    #[prost(string, tag = "17")]
    pub spelling: String,
    /// The image on which a followed commit has built this one, as `NAME:TAG@DIGEST`. It affects no
    /// task.
    #[prost(string, optional, tag = "18")]
    pub base_image: Option<String>,
}

/// The first tasks of a new revision, watched before the others follow.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct Canary {
    /// The number of canaries.
    #[prost(uint64, tag = "1")]
    pub replicas: u64,
    /// How long they have to run before the others follow, in milliseconds; 0 to wait for a person.
    #[prost(uint64, tag = "2")]
    pub for_ms: u64,
}

/// How many tasks a service has.
#[derive(Clone, PartialEq, Eq, Hash, prost::Oneof)]
pub enum ServiceMode {
    /// A number of tasks, on any nodes.
    #[prost(message, tag = "4")]
    Replicated(Replicated),
    /// One task on each suitable node.
    #[prost(message, tag = "5")]
    Global(Global),
    /// Tasks that run until a number of them has completed.
    #[prost(message, tag = "6")]
    ReplicatedJob(ReplicatedJob),
    /// One task on each suitable node, which runs to completion.
    #[prost(message, tag = "7")]
    GlobalJob(GlobalJob),
}

/// A fixed number of tasks.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct Replicated {
    /// The number of tasks.
    #[prost(uint64, tag = "1")]
    pub replicas: u64,
}

/// The mode with one task on each node.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct Global {}

/// A job of so many tasks.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct ReplicatedJob {
    /// How many have to end well.
    #[prost(uint64, tag = "1")]
    pub completions: u64,
    /// How many run at once; 0 for all.
    #[prost(uint64, tag = "2")]
    pub concurrent: u64,
}

/// A job of one task on each node.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct GlobalJob {}

/// What the tasks of a service run, and where.
#[derive(Clone, PartialEq, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct TaskSpec {
    /// The container.
    #[prost(message, required, tag = "1")]
    pub container: ContainerSpec,
    /// What it needs, and what it must not exceed.
    #[prost(message, required, tag = "2")]
    pub resources: ResourceSpec,
    /// What is done when it ends.
    #[prost(message, required, tag = "3")]
    pub restart: RestartPolicy,
    /// Where it may run.
    #[prost(message, required, tag = "4")]
    pub placement: Placement,
    /// The networks that it is attached to.
    #[prost(message, repeated, tag = "5")]
    pub networks: Vec<NetworkAttachment>,
    /// Incremented to replace the tasks without another change (`service update --force`).
    #[prost(uint64, tag = "6")]
    pub force: u64,
    /// Set if the task is a single command that `compose run` has asked for.
    #[prost(message, optional, tag = "7")]
    pub one_off: Option<OneOff>,
    /// The networks of its node that it is attached to.
    #[prost(message, repeated, tag = "42")]
    pub node_networks: Vec<NodeAttachment>,
    /// The namespaces and volumes that it takes from other containers.
    #[prost(message, repeated, tag = "43")]
    pub shares: Vec<Share>,
    /// Set if the task is a `pre_start` hook of another service.
    #[prost(message, optional, tag = "44")]
    pub pre_start: Option<PreStart>,
    /// The commands that run in the container after its start.
    #[prost(message, repeated, tag = "45")]
    pub post_start: Vec<Hook>,
    /// The commands that run in the container before it is stopped.
    #[prost(message, repeated, tag = "46")]
    pub pre_stop: Vec<Hook>,
    /// Set if its container has the name and the labels that Docker Compose would give it.
    #[prost(message, optional, tag = "47")]
    pub naming: Option<ComposeNaming>,
}

/// A command that runs once, with the settings of a service. It is the only task of a job, which
/// is removed afterwards.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct OneOff {
    /// Whether its node keeps its streams for the caller.
    #[prost(bool, tag = "1")]
    pub attached: bool,
    /// The rows of its terminal at the start; 0 for the default.
    #[prost(uint32, tag = "2")]
    pub rows: u32,
    /// The columns of its terminal at the start; 0 for the default.
    #[prost(uint32, tag = "3")]
    pub columns: u32,
    /// The name of the service whose settings it has.
    #[prost(string, tag = "4")]
    pub service: String,
    /// The name of its container, if the caller has chosen one.
    #[prost(string, optional, tag = "90")]
    pub container_name: Option<String>,
}

/// What tasks of a service run. It never changes. Tasks refer to it by service and number.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Revision {
    /// The ID of the revision: `<service id>.<number>`.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The version of the object, and when it was created and last changed.
    #[prost(message, required, tag = "2")]
    pub meta: Meta,
    /// The service.
    #[prost(string, tag = "3")]
    pub service_id: String,
    /// The number of the revision, from 1.
    #[prost(uint64, tag = "4")]
    pub number: u64,
    /// The spec of the revision's tasks.
    #[prost(message, required, tag = "5")]
    pub task: TaskSpec,
    /// Its ports that a node publishes for its own tasks.
    #[prost(message, repeated, tag = "6")]
    pub ports: Vec<PortSpec>,
    /// Name of the service when it was made.
    #[prost(string, tag = "7")]
    pub service_name: String,
    /// The number of the stack's deployment that has made it, if one has.
    #[prost(uint64, optional, tag = "8")]
    pub deployment: Option<u64>,
}

impl Revision {
    /// Returns its name for people: `deployment 12`, or `revision 3` if no deployment has made it.
    pub fn version(&self) -> String {
        match self.deployment {
            Some(number) => format!("deployment {number}"),
            None => format!("revision {}", self.number),
        }
    }

    /// The id of a service's revision.
    pub fn id_of(service_id: &str, number: u64) -> String {
        format!("{service_id}.{number}")
    }
}

/// What a task needs of its node, and what it must not exceed.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct ResourceSpec {
    /// Reserved resources; 0 for none.
    #[prost(message, required, tag = "1")]
    pub reservations: Resources,
    /// What it must not exceed; 0 for no limit.
    #[prost(message, required, tag = "2")]
    pub limits: Resources,
    /// Most processes and threads; 0 for no limit.
    #[prost(int64, tag = "3")]
    pub pids: i64,
}

/// What happens when a task has ended.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct RestartPolicy {
    /// When another one is started in its slot.
    #[prost(enumeration = "RestartCondition", tag = "1")]
    pub condition: i32,
    /// The delay before a restart; 0 for the default.
    #[prost(uint64, tag = "2")]
    pub delay_ms: u64,
    /// The maximum number of restarts within the window; 0 for no limit.
    #[prost(uint64, tag = "3")]
    pub max_attempts: u64,
    /// The window in which restarts are counted; 0 for all time.
    #[prost(uint64, tag = "4")]
    pub window_ms: u64,
}

/// When another task is started in the slot of one that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum RestartCondition {
    /// A task is always restarted. For jobs, this is the same as `OnFailure`.
    Any = 0,
    /// When it ended with another code than 0.
    OnFailure = 1,
    /// A task is never restarted.
    None = 2,
}

impl TaskSpec {
    /// Returns the full names of the services whose namespaces or volumes it shares. A name may
    /// come twice.
    pub fn owners(&self) -> impl Iterator<Item = &str> {
        self.shares.iter().filter_map(Share::service)
    }

    /// Returns the names of the containers of its node that it shares something with, or links to.
    pub fn containers_of_node(&self) -> impl Iterator<Item = &str> {
        let shared = self.shares.iter().filter(|share| share.of_container);
        let links = self.container.options.external_links.iter();
        let linked = links.filter_map(|link| link.split(':').next());
        shared.map(|share| share.owner.as_str()).chain(linked)
    }

    /// Whether it is on the networks of another container, and has none of its own.
    pub fn shares_network(&self) -> bool {
        self.shares
            .iter()
            .any(|share| share.kind() == ShareKind::Network)
    }

    /// Whether its container has an address that no other may have at the same time.
    pub fn has_fixed_address(&self) -> bool {
        let of_node = self.node_networks.iter().map(|on| &on.attachment);
        let mut attachments = self.networks.iter().chain(of_node);

        !self.container.options.mac_address.is_empty()
            || attachments.any(|on| on.mac_address.is_some() || on.ipv6_address.is_some())
            || self
                .node_networks
                .iter()
                .any(|on| on.ipv4_address.is_some())
    }

    /// Returns the full name of the service whose image it runs, if it is such a `pre_start` hook.
    pub fn image_lender(&self) -> Option<&str> {
        let hook = self.pre_start.as_ref()?;
        (!hook.has_own_image).then_some(&hook.service)
    }

    /// Returns the `container_name` of its compose file, if it has Docker Compose's names.
    pub fn container_name(&self) -> Option<&str> {
        self.naming.as_ref()?.container_name.as_deref()
    }
}

impl ServiceSpec {
    /// Whether its tasks run to completion.
    pub fn is_job(&self) -> bool {
        self.mode.as_ref().is_some_and(ServiceMode::is_job)
    }

    /// Whether it only exists for one command: see [`OneOff`].
    pub fn is_one_off(&self) -> bool {
        self.task.one_off.is_some()
    }

    /// Whether it has one task on each node.
    pub fn is_global(&self) -> bool {
        matches!(
            self.mode,
            Some(ServiceMode::Global(_) | ServiceMode::GlobalJob(_))
        )
    }

    /// How it is updated: by default one task after another.
    pub fn update_config(&self) -> UpdateConfig {
        self.update.unwrap_or_else(UpdateConfig::one_by_one)
    }
}

impl ServiceMode {
    /// Whether tasks run to completion.
    pub fn is_job(&self) -> bool {
        matches!(
            self,
            ServiceMode::ReplicatedJob(_) | ServiceMode::GlobalJob(_)
        )
    }
}

/// How a service is reached.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct EndpointSpec {
    /// Whether the service is reached by one address, or by those of its tasks.
    #[prost(enumeration = "EndpointMode", tag = "1")]
    pub mode: i32,
    /// The ports that the service publishes.
    #[prost(message, repeated, tag = "2")]
    pub ports: Vec<PortSpec>,
    /// Whether tasks of the node that is asked are preferred while there is one.
    #[prost(bool, tag = "3")]
    pub prefer_local: bool,
    /// How long a draining task may keep its connections, in milliseconds; `None` for 10 s.
    #[prost(uint64, optional, tag = "4")]
    pub drain_ms: Option<u64>,
    /// Requested virtual addresses, by the name of the network. The managers choose the others.
    #[prost(btree_map = "string, string", tag = "5")]
    pub addresses: BTreeMap<String, String>,
    /// Whether distant tasks get the same share as near ones.
    #[prost(bool, tag = "6")]
    pub balance_evenly: bool,
}

impl EndpointSpec {
    /// The limit for the drain of a task; `None` for the defaults of [`safeguards::stop`].
    pub fn drain_timeout(&self) -> Option<std::time::Duration> {
        self.drain_ms.map(std::time::Duration::from_millis)
    }
}

/// Whether a service is reached by one address, or by those of its tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum EndpointMode {
    /// The service has one virtual address, whose connections are balanced.
    Vip = 0,
    /// The name answers with the addresses of the tasks.
    Dnsrr = 1,
}

/// A service that must be ready before another one starts.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct Dependency {
    /// Full name of the service.
    #[prost(string, tag = "1")]
    pub service: String,
    /// What must be true of it.
    #[prost(enumeration = "DependencyCondition", tag = "2")]
    pub condition: i32,
    /// Whether the service may start, with a warning, if the dependency is missing or has failed.
    #[prost(bool, tag = "3")]
    pub optional: bool,
    /// Whether the service is restarted after the dependency was updated.
    #[prost(bool, tag = "4")]
    pub restart: bool,
}

/// The condition that a dependency has to meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum DependencyCondition {
    /// A task of it has a live process.
    Started = 0,
    /// All replicas of the dependency, or the given number of them, are healthy.
    Healthy = 1,
    /// All tasks of the dependency have ended with 0.
    CompletedSuccessfully = 2,
}

/// How a service waits for its dependencies, and how its dependents wait for it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct GateSpec {
    /// Whether restarted, scaled and moved tasks wait too, not only those of a new revision.
    #[prost(bool, tag = "1")]
    pub always: bool,
    /// How long it waits; 0 for five minutes.
    #[prost(uint64, tag = "2")]
    pub timeout_ms: u64,
    /// How many replicas have to be healthy for dependents; 0 for all.
    #[prost(uint64, tag = "3")]
    pub min_healthy: u64,
}

/// What the managers allocated to a service.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct ServiceAllocation {
    /// Its ports, every published one chosen.
    #[prost(message, repeated, tag = "1")]
    pub ports: Vec<PortSpec>,
    /// Its address on each network that it is attached to.
    #[prost(message, repeated, tag = "2")]
    pub vips: Vec<VirtualAddress>,
    /// The addresses of its slots, if these may be members of a group and can't use `vips`.
    #[prost(message, repeated, tag = "3")]
    pub slot_addresses: Vec<SlotAddress>,
}

impl ServiceAllocation {
    /// Returns the addresses of the service and of its slots.
    pub fn addresses(&self) -> impl Iterator<Item = &VirtualAddress> {
        let of_slots = self.slot_addresses.iter().map(|of_slot| &of_slot.address);
        self.vips.iter().chain(of_slots)
    }
}

/// The address of one slot on a network. It stays the same when the slot changes its node.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct SlotAddress {
    /// The number of the slot, from 1.
    #[prost(uint64, tag = "1")]
    pub slot: u64,
    /// The network and the address.
    #[prost(message, required, tag = "2")]
    pub address: VirtualAddress,
}

/// The address of a service on a network.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct VirtualAddress {
    /// The network.
    #[prost(string, tag = "1")]
    pub network_id: String,
    /// The address, without prefix length.
    #[prost(string, tag = "2")]
    pub address: String,
}
