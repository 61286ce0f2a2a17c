//! Why an operation on volumes can't begin, or fails. The messages follow the name of a volume, and
//! name nodes by their host names.

use crate::data::DataWait;
use crate::groups::Hold;

/// Why the policy of a volume is not in force.
pub(super) const LEFT_OUT: &str = "it is neither replicated nor backed up, because another node has an older volume with its name; keep its tasks on one node, or put {{.Task.Slot}} in its name";

/// The reason why an operation can't begin.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Obstacle {
    #[error("it has driver options, so its files are stored elsewhere")]
    StoredElsewhere,
    #[error("it is busy ({operation}); wait, or use `minictl volume cancel {volume}`")]
    Busy { operation: String, volume: String },
    #[error("{what} is running; try again when that has ended")]
    BackupJobRuns { what: &'static str },
    #[error("the name {name} is taken; choose another one")]
    SnapshotExists { name: String },
    #[error("{node} is down; try again when it is back")]
    TargetDown { node: String },
    #[error("it was just found on {node}; try again")]
    JustFound { node: String },
    #[error("{node} {state}; see `minictl volume failover` and `minictl volume restore`")]
    Unavailable { node: String, state: &'static str },
    #[error(
        "no service has backups of {subject}; add `x-backup` to it in the compose file, and deploy that"
    )]
    NoBackups { subject: String },
    #[error("{user} uses it; remove that service first")]
    InUse { user: String },
    #[error(
        "{node} has it and is not down; `minictl volume move` takes it elsewhere without losing anything"
    )]
    NeedsNoFailover { node: String },
    #[error(
        "{holder} has a newer copy, but can't use it; repair that node, or give up that copy with `minictl volume failover {volume} {target}`"
    )]
    StrandedCopy {
        holder: String,
        volume: String,
        target: String,
    },
    #[error("{nodes} complete copy of it; bring its node back, or see `minictl volume restore`")]
    NoCompleteCopy { nodes: String },
    #[error("{node} has it, with newer data")]
    NewerOriginal { node: String },
    #[error(
        "{node} has a newer copy; let that node take over, or give up its newer writes for good with `minictl volume rm --node {node} {volume}`"
    )]
    NewerCopy { node: String, volume: String },
    #[error("{slot} uses it, and as a global or stateless service would not follow it")]
    WouldNotFollow { slot: String },
    #[error("{path} is a directory of its node, and can't be moved; use a volume")]
    Directory { path: String },
    #[error("{slot} also writes to {data}, which can't go with it{advice}")]
    OtherData {
        slot: String,
        data: String,
        advice: &'static str,
    },
    #[error("no node can take it: {why}")]
    NoTarget { why: Box<Obstacle> },
    #[error("no node can run {name}")]
    NoNodeForService { name: String },
    #[error(
        "that snapshot is of an earlier volume with this name; to go back to it, take a snapshot of the current one, and then remove that volume with `minictl volume rm --node {node} {volume}`"
    )]
    EarlierVolume { node: String, volume: String },
    #[error("it can't be restored from itself; leave --from out")]
    OwnSource,
    #[error("there is no volume {name} to restore it from")]
    NoSuchSource { name: String },
    #[error("several nodes have a volume named {name}")]
    AmbiguousSource { name: String },
    #[error("name a snapshot, a backup or another volume")]
    NoSource,
    #[error("the volumes of its snapshot are busy or on different nodes; restore each with --only")]
    GroupApart,
    #[error("{volume} has no snapshot {snapshot:?}")]
    NoSuchSnapshot { volume: String, snapshot: String },
    #[error("the newest files of {volume} are out of reach")]
    SourceOutOfReach { volume: String },
    #[error("the files are on {node}; restore it there, and then move it")]
    FilesElsewhere { node: String },
    #[error(
        "{slot} also writes to {data}, which can't go with it; to give that up, first run `minictl service move --detach --without-data --only {data} {slot} NODE`"
    )]
    Incomplete { slot: String, data: String },
    #[error("{nodes} each have a snapshot with that name; choose one with --node")]
    AmbiguousSnapshot { nodes: String },
    #[error(
        "{node} has left the cluster with newer data than any copy; join that host again, or give up those writes with `minictl volume failover {volume}`"
    )]
    LeftBehind { node: String, volume: String },
    #[error("{slot} has no lease, and may still be running")]
    Unfenced { slot: String },
    #[error(
        "{node} was lost before `failover` was in force there, so containers may still run on it; switch it off, and run `minictl volume failover {volume}`"
    )]
    LostWithoutLeases { node: String, volume: String },
    #[error("the leases of its tasks have not expired yet")]
    LeasesRun,
    #[error("its node may still come back")]
    NodeAwaited,
    #[error("its newest copy was {age} old when its node was lost, which is more than `max-age`")]
    CopyTooOld { age: String },
    #[error("the secret of its backups is missing")]
    NoSecret,
    #[error("{LEFT_OUT}")]
    LeftOut,
    #[error("there is no other node")]
    NoOtherNode,
    /// It has one sentence for each of the first nodes.
    #[error("{}", .0.join(", "))]
    NoneSuits(Vec<String>),
    #[error("{node} {why}")]
    Unsuitable { node: String, why: Unsuitable },
    #[error("{}", spec::volume::other_mounts(.0))]
    OtherMounts(String),
    #[error("{0}")]
    RestoredTogether(String),
    /// A copy or a backup is newer than the volume, and a person has to choose.
    #[error("{0}")]
    Disputed(DataWait),
    /// A move would stop a member of a group that can't do without it now.
    #[error("{0}")]
    Held(Hold),
    /// The stored error of an earlier attempt.
    #[error("{0}")]
    Earlier(String),
}

/// The reason why a node can't take volumes. The message follows the name of the node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Unsuitable {
    #[error("has left the cluster")]
    Gone,
    #[error("does not answer")]
    Silent,
    #[error("has no usable disk")]
    NoDisk,
    #[error("takes no new tasks")]
    Inactive,
    #[error("is not the node that {slot} was moved to")]
    SlotElsewhere { slot: String },
    #[error("has it already")]
    IsSource,
    #[error(
        "has another volume named {name} (save what you need from it, then run `minictl volume rm --node {node} {name}`)"
    )]
    NameTaken { name: String, node: String },
    #[error("can't run {slot} ({why})")]
    CannotRun { slot: String, why: String },
    #[error("lacks {name}, which {slot} mounts")]
    LacksMount { name: String, slot: String },
}

/// The reason why an operation that has begun fails.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum StepError {
    #[error("it was cancelled")]
    Cancelled,
    #[error("on {node}: {error}")]
    Reported { node: String, error: String },
    #[error(
        "{node} went down meanwhile, and its containers may still run; repeat this to go on anyway"
    )]
    SourceLostMeanwhile { node: String },
    #[error("{slot} does not stop")]
    SlotDoesNotStop { slot: String },
    #[error("{node} went down after it had taken over")]
    DownAfterTakeOver { node: String },
    #[error("{node} went down, and may have replaced the files; repeat this when it is back")]
    DownDuringRestore { node: String },
    #[error("{node} can keep it after all")]
    NoLongerNeeded { node: String },
    #[error("{node} is back, with newer data")]
    SourceIsBack { node: String },
    #[error("{slot} does not start on {node} ({why})")]
    SlotDoesNotStart {
        slot: String,
        node: String,
        why: String,
    },
    #[error(
        "job {job} has to run again on this data, and has not succeeded ({why}); see `minictl service logs {job}`"
    )]
    JobFails { job: String, why: String },
    #[error("{problem}")]
    AheadOfCode { problem: String },
    #[error("{node} is down")]
    Down { node: String },
    #[error("the disk of {node} has failed")]
    DiskFailed { node: String },
    #[error(transparent)]
    Obstacle(#[from] Obstacle),
}
