//! Starts a new group from one member after the majority was lost.
//!
//! It is unknown which of the last entries in this member's log were committed, so all of them are
//! kept. They include every acknowledged command that this member has received, and perhaps
//! commands that were never acknowledged.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use tokio::sync::oneshot;
use wal::{Change, Cipher, Disk, Submit};

use crate::log_store::marker;
use crate::machine::{Machine, Position, StateMachine};
use crate::member::Member;
use crate::record::{
    GroupMembership, LogId, LogIdRecord, Membership, SnapshotMeta, VoteRecord, decode_entry,
};
use crate::snapshots::{SnapshotError, SnapshotStore};

/// Bytes of entries to read at once.
const BATCH: usize = 8 << 20;

/// The start of a forced group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForcedGroup {
    /// The last entry that was kept.
    pub last: Position,
    /// How many entries were replayed on top of the snapshot.
    pub replayed: u64,
}

/// The group can't be forced. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum ForceError {
    /// The member has no data.
    #[error("this manager has neither a log nor a snapshot: there is no cluster here to force")]
    Empty,
    /// A snapshot cannot be read or written.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// The log cannot be read or written.
    #[error("the log: {0}")]
    Log(String),
    /// The state machine does not understand its log.
    #[error("{0}")]
    Refused(crate::machine::MachineError),
}

/// Makes `member`, with the new Raft ID `id`, the only member of its group: replays the whole log
/// into a snapshot with this membership. The caller starts the member afterwards. After a crash, it
/// can be repeated.
pub async fn force_new_group<S: StateMachine, D: Disk>(
    group: &str,
    id: u64,
    member: Member,
    log: Arc<dyn Submit>,
    snapshots: D,
    cipher: Arc<dyn Cipher>,
    state: S,
) -> Result<ForcedGroup, ForceError> {
    let store = SnapshotStore::new(snapshots, cipher, group);
    let mut machine = Machine::open(state, store, true)?;
    let replayed = replay(&*log, &mut machine)?;
    let last: LogId = machine.applied().ok_or(ForceError::Empty)?;
    machine.set_membership(sole_member(last, id, member)?);
    // The old log is removed after the new snapshot is written, so that this can be repeated after
    // a crash.
    machine.builder().write()?;
    reset_log(&log, last, id).await?;
    Ok(ForcedGroup {
        last: last.into(),
        replayed,
    })
}

/// Applies the snapshot and the whole log of a stopped member to `state`, without a quorum. That
/// may include entries that were never committed.
pub fn read_state<S: StateMachine, D: Disk>(
    group: &str,
    log: &dyn Submit,
    snapshots: D,
    cipher: Arc<dyn Cipher>,
    state: S,
) -> Result<(), ForceError> {
    let store = SnapshotStore::new(snapshots, cipher, group);
    replay(log, &mut Machine::open(state, store, true)?).map(drop)
}

/// Applies the entries that follow the snapshot, and returns their number.
fn replay<S: StateMachine, D: Disk>(
    log: &dyn Submit,
    machine: &mut Machine<S, D>,
) -> Result<u64, ForceError> {
    let mut replayed = 0;
    let mut position = machine.applied().map_or(0, |id| id.index + 1) + 1;
    while log.last_index().is_some_and(|last| position <= last) {
        let from = position.max(log.first_index().unwrap_or(1));
        let entries = log
            .read(from..=log.last_index().unwrap_or(from), BATCH)
            .map_err(|error| ForceError::Log(error.to_string()))?;
        for (at, bytes) in entries {
            let entry = decode_entry(bytes).map_err(|error| ForceError::Log(error.to_string()))?;
            machine.replay(entry).map_err(ForceError::Refused)?;
            position = at + 1;
            replayed += 1;
        }
    }
    Ok(replayed)
}

/// Writes a state to the disk of a new member, which becomes the only one of its group, at that
/// position of the log.
#[allow(
    clippy::too_many_arguments,
    reason = "a disk in three parts, a member in two, a state in two"
)]
pub async fn seed_group<D: Disk>(
    group: &str,
    id: u64,
    member: Member,
    log: Arc<dyn Submit>,
    snapshots: D,
    cipher: Arc<dyn Cipher>,
    at: Position,
    records: impl Iterator<Item = Bytes>,
) -> Result<(), ForceError> {
    let store = SnapshotStore::new(snapshots, cipher, group);
    let last: LogId = LogIdRecord {
        term: at.term,
        index: at.index,
    }
    .into();
    let mut draft = store.draft("planted")?;
    draft.begin(SnapshotMeta {
        last_log_id: Some(last),
        last_membership: sole_member(last, id, member)?,
    })?;
    for record in records {
        draft.add(record)?;
    }
    store.publish(&draft.finish()?)?;
    reset_log(&log, last, id).await
}

fn sole_member(last: LogId, id: u64, member: Member) -> Result<GroupMembership, ForceError> {
    let membership = Membership::new(vec![BTreeSet::from([id])], BTreeMap::from([(id, member)]));
    let membership = membership.map_err(|error| ForceError::Log(error.to_string()))?;
    Ok(GroupMembership::new(Some(last), membership))
}

/// Starts the log after `last`, in a higher term than this member has ever seen, so that an old
/// member that returns can't win an election.
async fn reset_log(log: &Arc<dyn Submit>, last: LogId, id: u64) -> Result<(), ForceError> {
    change(
        log,
        Change::Purge {
            to: last.index + 1,
            marker: marker(last),
        },
    )
    .await?;
    let promised = log
        .vote()
        .and_then(|bytes| VoteRecord::decode(bytes).ok())
        .map_or(0, |vote| vote.term);
    let vote = VoteRecord {
        term: promised.max(last.leader_id.term) + 1,
        candidate: id,
        committed: false,
    };
    change(log, Change::Vote(vote.encode_to_vec().into())).await
}

async fn change(log: &Arc<dyn Submit>, change: Change) -> Result<(), ForceError> {
    let (tx, rx) = oneshot::channel();
    log.submit(
        change,
        Box::new(move |result| {
            let _ = tx.send(result);
        }),
    );
    let done = rx
        .await
        .unwrap_or_else(|_| Err(std::io::Error::other("the log was closed")));
    done.map_err(|error| ForceError::Log(error.to_string()))
}
