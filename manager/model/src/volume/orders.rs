//! What the managers want of a node's volumes. Orders follow from the state, and are not stored.

use std::collections::BTreeMap;

use safeguards::backup::BackupSelector;
use safeguards::lineage::{Lineage, Relation};
use spec::Timestamp;

use super::backups::BackupHistory;
use super::lineage::{StoredLineage, StoredMark};
use super::object::{FormerNode, Volume};
use super::operation::{OperationPhase, VolumeRequest};
use super::policy::{BackupPolicy, ReplicationPolicy};
use super::provenance::StoredProvenance;
use crate::{ContainerSpec, SecretSpec};

/// All orders of one node. They replace earlier ones. Volumes have only their identity.
#[derive(Clone, PartialEq, prost::Message)]
pub struct VolumeOrders {
    /// Its parts in operations.
    #[prost(message, repeated, tag = "1")]
    pub steps: Vec<StepOrder>,
    /// Volumes to replicate.
    #[prost(message, repeated, tag = "2")]
    pub replications: Vec<ReplicationOrder>,
    /// Volumes to accept from other nodes.
    #[prost(message, repeated, tag = "3")]
    pub incoming: Vec<IncomingVolumes>,
    /// Volumes to give up.
    #[prost(message, repeated, tag = "4")]
    pub retirements: Vec<Retirement>,
    /// Volumes whose replicas it should delete.
    #[prost(message, repeated, tag = "5")]
    pub surplus: Vec<Volume>,
    /// The IDs of the operations that it takes part in. What it has staged for others can be
    /// deleted.
    #[prost(string, repeated, tag = "6")]
    pub operations: Vec<String>,
    /// The IDs of the volumes that it must not prune, even while no container uses them.
    #[prost(string, repeated, tag = "7")]
    pub needed: Vec<String>,
    /// The IDs of its volumes that fail over. Every container that writes to one needs a lease.
    #[prost(string, repeated, tag = "8")]
    pub leased: Vec<String>,
    /// The images to keep, so that tasks can start on its replicas without a registry.
    #[prost(message, repeated, tag = "9")]
    pub standby: Vec<StandbyImage>,
    /// What its volumes must descend from.
    #[prost(message, repeated, tag = "10")]
    pub expected: Vec<ExpectedMarks>,
    /// Volumes whose replicas it should turn into snapshots, because they don't descend from these.
    #[prost(message, repeated, tag = "11")]
    pub diverged: Vec<Volume>,
    /// The names of its volumes that are outdated or missing, and wait for a person.
    #[prost(string, repeated, tag = "12")]
    pub held: Vec<String>,
    /// The records to store with its volumes.
    #[prost(message, repeated, tag = "40")]
    pub provenances: Vec<ProvenanceOrder>,
}

impl VolumeOrders {
    /// Returns the expected marks that the live volume with an ID lacks.
    pub fn missing_marks(&self, id: &str, lineage: &Lineage, generation: u64) -> Vec<StoredMark> {
        let own = self.expected.iter().filter(|order| order.volume.id == id);
        own.flat_map(|order| order.missing(lineage, generation))
            .collect()
    }
}

/// The marks of the copies of a volume, and of its last backup.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ExpectedMarks {
    /// The volume.
    #[prost(message, required, tag = "1")]
    pub volume: Volume,
    /// The marks, in no order.
    #[prost(message, repeated, tag = "2")]
    pub marks: Vec<StoredMark>,
}

impl ExpectedMarks {
    /// Returns the marks that are ahead of a live volume with this lineage and generation.
    pub fn missing(&self, lineage: &Lineage, generation: u64) -> Vec<StoredMark> {
        let marks = self.marks.iter().copied();
        marks
            .filter(|&mark| lineage.relation(generation, mark.into()) == Relation::Ahead)
            .collect()
    }
}

/// An image that a node needs if it takes over a volume.
#[derive(Clone, PartialEq, prost::Message)]
pub struct StandbyImage {
    /// The ID of the volume.
    #[prost(string, tag = "1")]
    pub volume_id: String,
    /// The image, with its credentials.
    #[prost(message, required, tag = "2")]
    pub container: ContainerSpec,
}

/// A node's part in one phase of an operation.
#[derive(Clone, PartialEq, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct StepOrder {
    /// The ID of the operation.
    #[prost(string, tag = "1")]
    pub operation: String,
    /// The phase.
    #[prost(enumeration = "OperationPhase", tag = "2")]
    pub phase: i32,
    /// What was asked for.
    #[prost(message, required, tag = "3")]
    pub request: VolumeRequest,
    /// The volumes.
    #[prost(message, repeated, tag = "4")]
    pub volumes: Vec<Volume>,
    /// The instant that the copies to activate must show.
    #[prost(message, optional, tag = "5")]
    pub taken_at: Option<Timestamp>,
    /// Where to send the volumes.
    #[prost(message, required, tag = "6")]
    pub target: VolumePeer,
    /// The images to pull, with their credentials.
    #[prost(message, repeated, tag = "7")]
    pub containers: Vec<ContainerSpec>,
    /// The access to the backups of each volume that is not nested, if the step needs them.
    #[prost(message, repeated, tag = "8")]
    pub backups: Vec<BackupAccess>,
    /// The [generation](Volume::generation) that the activated copies begin.
    #[prost(uint64, tag = "9")]
    pub generation: u64,
    /// See [`VolumeOperation::reuses_volumes`](super::VolumeOperation::reuses_volumes).
    #[prost(bool, tag = "10")]
    pub reuses_volumes: bool,
    /// The volume whose files a restore takes, for each volume; empty if they take their own.
    #[prost(message, repeated, tag = "11")]
    pub sources: Vec<Volume>,
    /// Whether the managers have begun it by themselves.
    #[prost(bool, tag = "12")]
    pub automatic: bool,
    /// See [`VolumeOperation::keeps_volumes`](super::VolumeOperation::keeps_volumes).
    #[prost(bool, tag = "13")]
    pub keeps_volumes: bool,
    /// The lineages that restored files continue, by the ID of the volume. They are those of the
    /// files that the restore replaces, if their node keeps these as a snapshot.
    #[prost(btree_map = "string, message", tag = "14")]
    pub lineages: BTreeMap<String, StoredLineage>,
}

impl StepOrder {
    /// Returns the backup that a restore asks for. The managers only begin one by themselves after
    /// the loss of a cluster.
    pub fn wanted_backup(&self) -> BackupSelector {
        if self.automatic {
            return BackupSelector::OfWriter;
        }
        BackupSelector::new(&self.request.backup_id, self.request.at.unwrap_or_default())
    }
}

/// All that is needed to reach the backups of a volume.
#[derive(Clone, PartialEq, prost::Message)]
pub struct BackupAccess {
    /// The policy that says where the backups are.
    #[prost(message, required, tag = "1")]
    pub policy: BackupPolicy,
    /// The password and the keys.
    #[prost(message, required, tag = "2")]
    pub secret: SecretSpec,
    /// The volume that they were made of.
    #[prost(message, required, tag = "3")]
    pub volume: Volume,
    /// How they have gone.
    #[prost(message, required, tag = "4")]
    pub history: BackupHistory,
    /// The nested volumes of the volume that is backed up or restored.
    #[prost(message, repeated, tag = "5")]
    pub nested: Vec<NestedMount>,
    /// The [ID under which they are written](Volume::backup_owner).
    #[prost(string, tag = "6")]
    pub owner_id: String,
    /// The tasks whose containers a drill may copy, because they were deployed with the policy.
    #[prost(string, repeated, tag = "30")]
    pub drill_task_ids: Vec<String>,
}

/// The stored form of [`safeguards::backup::Nested`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct NestedMount {
    /// Where containers see it, relative to the named volume.
    #[prost(string, tag = "1")]
    pub path: String,
    /// The anonymous volume.
    #[prost(message, required, tag = "2")]
    pub volume: Volume,
}

/// A node that receives volumes.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct VolumePeer {
    /// The ID of the node.
    #[prost(string, tag = "1")]
    pub node_id: String,
    /// The name of the node.
    #[prost(string, tag = "2")]
    pub name: String,
    /// Its address, without port.
    #[prost(string, tag = "3")]
    pub address: String,
}

/// Volumes that are copied together.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ReplicationOrder {
    /// The volumes.
    #[prost(message, repeated, tag = "1")]
    pub volumes: Vec<Volume>,
    /// How often, and how fast.
    #[prost(message, required, tag = "2")]
    pub policy: ReplicationPolicy,
    /// The nodes that the volumes are copied to.
    #[prost(message, repeated, tag = "3")]
    pub peers: Vec<VolumePeer>,
}

/// The permission for one node to send some volumes.
#[derive(Clone, PartialEq, prost::Message)]
pub struct IncomingVolumes {
    /// The ID of that node.
    #[prost(string, tag = "1")]
    pub from: String,
    /// The ID of the move; empty for replication.
    #[prost(string, tag = "2")]
    pub operation: String,
    /// The volumes, in the order in which they are sent.
    #[prost(message, repeated, tag = "3")]
    pub volumes: Vec<Volume>,
}

/// A volume that another node has taken over.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Retirement {
    /// The volume.
    #[prost(message, required, tag = "1")]
    pub volume: Volume,
    /// When that was, and with which others.
    #[prost(message, required, tag = "2")]
    pub former: FormerNode,
}

/// The record that the copies of a volume get from now on.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ProvenanceOrder {
    /// The volume.
    #[prost(message, required, tag = "1")]
    pub volume: Volume,
    /// The record.
    #[prost(message, required, tag = "2")]
    pub provenance: StoredProvenance,
}
