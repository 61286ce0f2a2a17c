//! A volume, and what each node has of it.

use std::collections::BTreeMap;

use spec::Timestamp;
use spec::volume::{DIRECTORY_LABEL, FOLDER_LABEL};

use super::backups::BackupHistory;
use super::lineage::{StoredLineage, StoredMark};
use super::provenance::StoredProvenance;
use crate::Meta;

/// A named volume with its copies. It exists for as long as a node reports anything of it.
/// Different nodes can have different volumes with the same name.
#[derive(Clone, PartialEq, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct Volume {
    /// Follows from its name and the time of its creation.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The version of the object, and when it was created and last changed.
    #[prost(message, required, tag = "2")]
    pub meta: Meta,
    /// The name of the volume.
    #[prost(string, tag = "3")]
    pub name: String,
    /// When it was created: nanoseconds since 1970 (UTC).
    #[prost(int64, tag = "4")]
    pub created_ns: i64,
    /// The labels of the volume.
    #[prost(btree_map = "string, string", tag = "5")]
    pub labels: BTreeMap<String, String>,
    /// Whether it mounts something else: see [`Volume::is_stored_elsewhere`].
    #[prost(bool, tag = "6")]
    pub has_options: bool,
    /// The node whose files count.
    #[prost(string, tag = "7")]
    pub node_id: String,
    /// Its name, which is still needed after the node was removed.
    #[prost(string, tag = "8")]
    pub node_name: String,
    /// What nodes have reported, sorted by node.
    #[prost(message, repeated, tag = "9")]
    pub holdings: Vec<LocalCopies>,
    /// The nodes that have to give it up, if they have it.
    #[prost(message, repeated, tag = "10")]
    pub former_nodes: Vec<FormerNode>,
    /// How its backups have gone.
    #[prost(message, required, tag = "11")]
    pub backups: BackupHistory,
    /// Why it stays on a node that is drained. Its tasks then keep running there.
    #[prost(string, tag = "12")]
    pub stay_reason: String,
    /// When it was last moved, failed over or restored; `None` for never.
    #[prost(message, optional, tag = "13")]
    pub moved_at: Option<Timestamp>,
    /// The instant that the volume went back to, if its last move, failover or restore has
    /// discarded later changes. Otherwise `None`.
    #[prost(message, optional, tag = "14")]
    pub rewound_to: Option<Timestamp>,
    /// The highest generation that the managers know of. Each move, failover and restore begins a
    /// higher one, and nodes store it with the files. If a node reports a higher one than this,
    /// the managers have gone back in time and missed a relocation, or the node lies.
    #[prost(uint64, tag = "15")]
    pub generation: u64,
    /// Since when its node is down, gone, or has a failed disk.
    #[prost(message, optional, tag = "16")]
    pub lost_at: Option<Timestamp>,
    /// Whether its node has left the cluster in working order, and has taken the newest files
    /// along.
    #[prost(bool, tag = "17")]
    pub left_behind: bool,
    /// Whether the managers only know it from a backup of the cluster.
    #[prost(enumeration = "Inheritance", tag = "18")]
    pub inheritance: i32,
    /// See [`Volume::backup_owner`].
    #[prost(string, optional, tag = "19")]
    pub new_backup_owner: Option<String>,
    /// The mark that it had after its last backup.
    #[prost(message, optional, tag = "20")]
    pub backup_mark: Option<StoredMark>,
    /// The IDs of the nodes to which it may have gone after the backup that the managers were
    /// restored from. A node leaves the list with its first report that says otherwise.
    #[prost(string, repeated, tag = "21")]
    pub possible_nodes: Vec<String>,
    /// The warnings of its last failover or restore: the deployments and jobs that this has undone,
    /// and a backup that has had no drill.
    #[prost(string, repeated, tag = "40")]
    pub undone: Vec<String>,
    /// What the drills say against the backup that the managers have restored by themselves. It
    /// ends with the next restore, or when a drill passes.
    #[prost(string, optional, tag = "41")]
    pub doubt: Option<String>,
    /// The ID of the node that it returns to when that is active again. It is set if a drain had to
    /// put two members of a group on one node.
    #[prost(string, optional, tag = "42")]
    pub returns_to: Option<String>,
}

/// What a restored cluster knows about a volume of the cluster that it was restored from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum Inheritance {
    /// The volume is this cluster's own.
    None = 0,
    /// No node has reported it yet. It may be in use in the other cluster.
    Unconfirmed = 1,
    /// Its node was given up, so the managers restore it from its backups.
    AwaitsRestore = 2,
}

/// What one node has of a volume.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct LocalCopies {
    /// The node.
    #[prost(string, tag = "1")]
    pub node_id: String,
    /// Whether containers can mount it there.
    #[prost(bool, tag = "2")]
    pub live: bool,
    /// The size of the live volume on the disk; 0 until it is measured.
    #[prost(uint64, tag = "3")]
    pub bytes: u64,
    /// Whether the disk has no room for another snapshot of the live volume.
    #[prost(bool, tag = "30")]
    pub lacks_room: bool,
    /// A copy that can take over.
    #[prost(message, optional, tag = "4")]
    pub replica: Option<Replica>,
    /// The snapshots of the volume on this node.
    #[prost(message, repeated, tag = "5")]
    pub snapshots: Vec<VolumeSnapshot>,
    /// Why the node can't replicate it, or can't give it up.
    #[prost(string, tag = "6")]
    pub error: String,
    /// The [generation](Volume::generation) of the live volume.
    #[prost(uint64, tag = "7")]
    pub generation: u64,
    /// Why the node can't get an image that the tasks would need to start on its replica.
    #[prost(string, optional, tag = "8")]
    pub image_error: Option<String>,
    /// A container that is no task, and writes to the live volume without a lease, because it was
    /// started before the volume needed one.
    #[prost(string, optional, tag = "9")]
    pub unleased_writer: Option<String>,
    /// Whether every task that writes to the live volume has a lease, and every container that is
    /// started will.
    #[prost(bool, optional, tag = "10")]
    pub requires_leases: Option<bool>,
    /// The lineage of the live volume.
    #[prost(message, optional, tag = "11")]
    pub lineage: Option<StoredLineage>,
    /// The [expected marks](super::ExpectedMarks) that the live volume lacks.
    #[prost(message, repeated, tag = "12")]
    pub missing_marks: Vec<StoredMark>,
    /// The record of what was done to the live volume.
    #[prost(message, optional, tag = "40")]
    pub provenance: Option<StoredProvenance>,
    /// Whether the files of the live volume are still in the [folder](Volume::folder) of a project.
    #[prost(bool, tag = "80")]
    pub is_folder: bool,
}

impl LocalCopies {
    /// Returns the latest mark of the live volume.
    pub fn last_mark(&self) -> Option<StoredMark> {
        self.lineage.as_ref()?.marks.last().copied()
    }
}

/// A copy of a volume on another node.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct Replica {
    /// The instant that it shows; `None` if it is incomplete or damaged.
    #[prost(message, optional, tag = "1")]
    pub taken_at: Option<Timestamp>,
    /// Whether it has failed its checksum.
    #[prost(bool, tag = "2")]
    pub damaged: bool,
    /// Whether replication has made it. Otherwise a move has left it behind.
    #[prost(bool, tag = "3")]
    pub replicated: bool,
    /// The [generation](Volume::generation) of the volume that it was copied from.
    #[prost(uint64, tag = "4")]
    pub generation: u64,
    /// The latest mark of the volume that it was copied from; `None` if it is incomplete, or if
    /// that volume had none.
    #[prost(message, optional, tag = "5")]
    pub mark: Option<StoredMark>,
}

/// A snapshot of a volume.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct VolumeSnapshot {
    /// The name of the snapshot.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The instant that it shows; `None` if it is damaged.
    #[prost(message, optional, tag = "2")]
    pub taken_at: Option<Timestamp>,
    /// The IDs of all volumes that have a snapshot of that instant.
    #[prost(string, repeated, tag = "3")]
    pub group: Vec<String>,
    /// Whether it has changes that were lost when another node took over.
    #[prost(bool, tag = "4")]
    pub diverged: bool,
    /// The deployment that its files belong to, if that is known.
    #[prost(message, optional, tag = "40")]
    pub provenance: Option<StoredProvenance>,
}

/// A node whose files of a volume no longer count.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct FormerNode {
    /// Its name, which stays the same if its host joins again.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The time since which the node's files no longer count.
    #[prost(message, required, tag = "2")]
    pub since: Timestamp,
    /// The IDs of all volumes that have left it then.
    #[prost(string, repeated, tag = "3")]
    pub group: Vec<String>,
    /// The instant of the copy that has taken over. Anything later is only on this node. It is
    /// `None` after a restore, whose files may have nothing in common with those of this node.
    #[prost(message, optional, tag = "4")]
    pub copied_at: Option<Timestamp>,
    /// Whether the node only got its files from a relocation that was not committed. No task has
    /// written to them, so they may be much older than `since`.
    #[prost(bool, tag = "5")]
    pub never_used: bool,
}

impl FormerNode {
    /// Returns the record for a node whose files stop counting although no copy was taken of them.
    pub fn overruled(name: String, volume: &Volume, now: Timestamp) -> FormerNode {
        FormerNode {
            name,
            since: now,
            group: vec![volume.id.clone()],
            copied_at: Some(now),
            never_used: false,
        }
    }
}

impl Volume {
    /// Returns the ID under which its backups are written. That is its own, unless a restored
    /// cluster has taken it from a backup: the original may then still exist, and write under that.
    pub fn backup_owner(&self) -> &str {
        self.new_backup_owner.as_deref().unwrap_or(&self.id)
    }

    /// Returns the directory of a bind mount that it stands for, if any.
    pub fn directory(&self) -> Option<&str> {
        let path = self
            .labels
            .get(DIRECTORY_LABEL)
            .filter(|_| self.has_options);
        path.map(String::as_str)
    }

    /// Returns the path of the project's folder in which it began, if any.
    pub fn first_folder(&self) -> Option<&str> {
        self.labels.get(FOLDER_LABEL).map(String::as_str)
    }

    /// Returns the path of the project's folder that has its files, until a move takes them out.
    pub fn folder(&self) -> Option<&str> {
        let holding = self.on(&self.node_id)?;
        self.first_folder().filter(|_| holding.is_folder)
    }

    /// Returns its name and its [directory](Self::directory), which are what slots claim.
    pub fn sources(&self) -> impl Iterator<Item = &str> {
        std::iter::once(&*self.name).chain(self.directory())
    }

    /// Whether its files are out of our hands, so that they can't be copied or replaced.
    pub fn is_stored_elsewhere(&self) -> bool {
        self.has_options && self.directory().is_none()
    }

    /// What a node has of it.
    pub fn on(&self, node_id: &str) -> Option<&LocalCopies> {
        self.holdings
            .iter()
            .find(|holding| holding.node_id == node_id)
    }

    /// Whether a node has reported it as a volume that containers can mount.
    pub fn is_live_on(&self, node_id: &str) -> bool {
        self.on(node_id).is_some_and(|holding| holding.live)
    }

    /// The instant that the replica of a node shows, if that is complete.
    pub fn replica_time(&self, node_id: &str) -> Option<Timestamp> {
        self.on(node_id)?.replica?.taken_at
    }

    /// Returns the volume's snapshot with this name, and the node that has it. The volume's own
    /// node comes first, because any other could report a snapshot with the same name.
    pub fn snapshot(&self, name: &str) -> Option<(&VolumeSnapshot, &str)> {
        let mut holdings = self.on(&self.node_id).into_iter().chain(&self.holdings);
        holdings.find_map(|on| {
            Some((
                on.snapshots.iter().find(|snapshot| snapshot.name == name)?,
                &*on.node_id,
            ))
        })
    }

    /// Returns the latest mark of the files that a node has beside the volume itself.
    pub fn mark_of_copy(&self, holding: &LocalCopies) -> Option<StoredMark> {
        if holding.live && holding.node_id != self.node_id {
            holding.last_mark()
        } else {
            holding.replica?.mark
        }
    }

    /// Whether its node has found that it is older than a copy or than its last backup, as after
    /// that node's disk was restored from an image.
    pub fn is_outdated(&self) -> bool {
        self.has_newer_backup() || self.newer_copies().next().is_some()
    }

    /// Returns the IDs of the nodes whose copies have writes that it has lost.
    pub fn newer_copies(&self) -> impl Iterator<Item = &str> {
        let holdings = self.holdings.iter();
        holdings
            .filter(|holding| self.lacks(self.mark_of_copy(holding)))
            .map(|holding| &*holding.node_id)
    }

    /// Whether its last backup has writes that it has lost.
    pub fn has_newer_backup(&self) -> bool {
        self.lacks(self.backup_mark)
    }

    fn lacks(&self, mark: Option<StoredMark>) -> bool {
        let home = self.on(&self.node_id);
        home.zip(mark)
            .is_some_and(|(home, mark)| home.missing_marks.contains(&mark))
    }

    /// Returns the volume with only the fields that never change, which are all that a node needs
    /// to know.
    #[must_use]
    pub fn identity(&self) -> Volume {
        Volume {
            id: self.id.clone(),
            name: self.name.clone(),
            created_ns: self.created_ns,
            labels: self.labels.clone(),
            has_options: self.has_options,
            ..Volume::default()
        }
    }
}
