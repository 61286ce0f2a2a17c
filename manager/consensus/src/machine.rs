//! The state machine that applies the group's commands.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use futures_util::{Stream, TryStreamExt};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};

use crate::record::{Entry, Group, GroupMembership, LogId, Reply, SnapshotMeta};
use crate::snapshots::{SnapshotError, SnapshotStore, StoredSnapshot};
use wal::Disk;

type Snapshot<D> = openraft::type_config::alias::SnapshotOf<Group, StoredSnapshot<D>>;

/// The position of a command in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// Term of the leader that wrote it.
    pub term: u64,
    /// The index in the log, counted from 0.
    pub index: u64,
}

impl From<LogId> for Position {
    fn from(id: LogId) -> Self {
        Position {
            term: id.leader_id.term,
            index: id.index,
        }
    }
}

/// Why a [`StateMachine`] refuses a command or a snapshot.
pub type MachineError = Box<dyn std::error::Error + Send + Sync>;

/// The state that the group replicates. It must be deterministic: no clock, no randomness, and no
/// input except the commands.
pub trait StateMachine: Send + Sync + 'static {
    /// Applies a command and returns its reply. Called in the order of the log, once for every
    /// index.
    ///
    /// # Errors
    /// If the command can't be understood. Then the state must not change, and the member stops,
    /// because it can't skip a command.
    fn apply(&mut self, at: Position, command: &[u8]) -> Result<Bytes, MachineError>;

    /// Makes everything that was applied visible to readers. Called after a batch, in a long one
    /// after every thousand commands, and before their replies are sent.
    fn publish(&mut self, at: Position);

    /// Returns the current state as records, for a snapshot. They are iterated later, on another
    /// thread.
    fn image(&self) -> Box<dyn Iterator<Item = Bytes> + Send + Sync>;

    /// Replaces the state by that of a snapshot. After an error, the old state stays.
    fn restore(
        &mut self,
        at: Position,
        records: &mut dyn Iterator<Item = Result<Bytes, SnapshotError>>,
    ) -> Result<(), MachineError>;
}

/// How many entries of a long batch are published together. After a restart, there may be a
/// million.
const PUBLISH_AFTER: usize = 1000;
/// How many bytes of a long batch are published together.
const PUBLISH_AFTER_BYTES: usize = 2 << 20;
/// Batches of more bytes are applied on another thread, so that they don't delay heartbeats.
const LARGE_BATCH: usize = 16 << 10;

pub(crate) struct Machine<S, D: Disk> {
    state: Arc<Mutex<S>>,
    applied: Option<LogId>,
    membership: GroupMembership,
    store: SnapshotStore<D>,
    current: Option<StoredSnapshot<D>>,
    /// Whether to use other threads for slow work. A simulation has only one.
    threads: bool,
}

/// Entries that are applied together.
#[derive(Default)]
struct Batch {
    entries: Vec<Entry>,
    responders: Vec<Option<ApplyResponder<Group>>>,
    bytes: usize,
}

/// The replies to a batch, up to the first entry that was refused.
struct BatchResult {
    replies: Vec<Bytes>,
    membership: Option<GroupMembership>,
    applied: Option<LogId>,
    refused: Option<MachineError>,
}

impl Batch {
    fn add(&mut self, (entry, responder): EntryResponder<Group>) {
        if let EntryPayload::Normal(command) = &entry.payload {
            self.bytes += command.0.len();
        }
        self.entries.push(entry);
        self.responders.push(responder);
    }

    fn is_full(&self) -> bool {
        self.entries.len() >= PUBLISH_AFTER || self.bytes >= PUBLISH_AFTER_BYTES
    }
}

/// Applies entries and publishes the state.
fn apply_batch<S: StateMachine>(state: &mut S, entries: Vec<Entry>) -> BatchResult {
    let mut answers = BatchResult {
        replies: Vec::with_capacity(entries.len()),
        membership: None,
        applied: None,
        refused: None,
    };
    for entry in entries {
        let reply = match entry.payload {
            EntryPayload::Blank => Bytes::new(),
            EntryPayload::Normal(command) => match state.apply(entry.log_id.into(), &command.0) {
                Ok(reply) => reply,
                Err(reason) => {
                    answers.refused = Some(reason);
                    break;
                }
            },
            EntryPayload::Membership(membership) => {
                answers.membership = Some(GroupMembership::new(Some(entry.log_id), membership));
                Bytes::new()
            }
        };
        answers.replies.push(reply);
        answers.applied = Some(entry.log_id);
    }
    if let Some(applied) = answers.applied {
        state.publish(applied.into());
    }
    answers
}

impl<S: StateMachine, D: Disk> Machine<S, D> {
    /// Opens the state machine with its newest snapshot.
    pub(crate) fn open(
        state: S,
        store: SnapshotStore<D>,
        threads: bool,
    ) -> Result<Self, SnapshotError> {
        store.remove_drafts()?;
        let current = store.newest()?;
        let mut machine = Machine {
            state: Arc::new(Mutex::new(state)),
            applied: None,
            membership: GroupMembership::default(),
            store,
            current: None,
            threads,
        };
        if let Some(snapshot) = current {
            machine.load(&snapshot)?;
            machine.current = Some(snapshot);
        }
        Ok(machine)
    }

    fn load(&mut self, snapshot: &StoredSnapshot<D>) -> Result<(), SnapshotError> {
        let at = snapshot
            .meta
            .last_log_id
            .map(Position::from)
            .unwrap_or_default();
        let refused = |error: MachineError| SnapshotError::Refused {
            name: snapshot.name.clone(),
            reason: error.to_string(),
        };
        {
            let mut state = lock(&self.state);
            state.restore(at, &mut snapshot.body()).map_err(refused)?;
            state.publish(at);
        }
        self.applied = snapshot.meta.last_log_id;
        self.membership = snapshot.meta.last_membership.clone();
        Ok(())
    }

    /// Applies an entry outside of the protocol, to replay the log of a forced group.
    pub(crate) fn replay(&mut self, entry: Entry) -> Result<(), MachineError> {
        let at = Position::from(entry.log_id);
        let mut state = lock(&self.state);
        if let EntryPayload::Normal(command) = &entry.payload {
            state.apply(at, &command.0)?;
        }
        state.publish(at);
        drop(state);
        self.applied = Some(entry.log_id);
        Ok(())
    }

    /// Applies entries, publishes the state, and then sends the replies.
    async fn apply_batch(&mut self, batch: Batch) -> Result<(), io::Error> {
        let Batch {
            entries,
            responders,
            bytes,
        } = batch;
        let answers = if self.threads && bytes > LARGE_BATCH {
            let state = self.state.clone();
            tokio::task::spawn_blocking(move || apply_batch(&mut *lock(&state), entries))
                .await
                .map_err(io::Error::other)?
        } else {
            apply_batch(&mut *lock(&self.state), entries)
        };
        self.applied = answers.applied.or(self.applied);
        if let Some(membership) = answers.membership {
            self.membership = membership;
        }
        for (responder, reply) in responders.into_iter().zip(answers.replies) {
            if let Some(responder) = responder {
                responder.send(Reply(reply));
            }
        }
        answers
            .refused
            .map_or(Ok(()), |reason| Err(io::Error::other(reason)))
    }

    pub(crate) fn applied(&self) -> Option<LogId> {
        self.applied
    }

    pub(crate) fn set_membership(&mut self, membership: GroupMembership) {
        self.membership = membership;
    }

    pub(crate) fn builder(&self) -> Builder<D> {
        Builder {
            meta: SnapshotMeta {
                last_log_id: self.applied,
                last_membership: self.membership.clone(),
            },
            image: Some(lock(&self.state).image()),
            store: self.store.clone(),
            threads: self.threads,
        }
    }
}

impl<S: StateMachine, D: Disk> RaftStateMachine<Group> for Machine<S, D> {
    type SnapshotData = StoredSnapshot<D>;
    type SnapshotBuilder = Builder<D>;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, GroupMembership), io::Error> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<Group>, io::Error>> + Unpin + OptionalSend,
    {
        let mut batch = Batch::default();
        while let Some(entry) = entries.try_next().await? {
            batch.add(entry);
            if batch.is_full() {
                self.apply_batch(std::mem::take(&mut batch)).await?;
            }
        }
        self.apply_batch(batch).await
    }

    async fn get_snapshot_builder(&mut self) -> Builder<D> {
        self.builder()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: StoredSnapshot<D>,
    ) -> Result<(), io::Error> {
        debug_assert_eq!(meta.last_log_id, snapshot.meta.last_log_id);
        // Restored first, because a snapshot that the state machine refuses must not become the
        // newest on disk.
        let snapshot = self.store.adopt(snapshot).map_err(io::Error::other)?;
        self.load(&snapshot).map_err(io::Error::other)?;
        self.current = Some(self.store.publish(&snapshot).map_err(io::Error::other)?);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<D>>, io::Error> {
        // A builder may have published a newer snapshot.
        self.current = self.store.newest().map_err(io::Error::other)?;
        Ok(self.current.clone().map(|stored| Snapshot {
            meta: stored.meta.clone(),
            snapshot: stored,
        }))
    }
}

fn lock<S>(state: &Mutex<S>) -> MutexGuard<'_, S> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Writes one snapshot.
pub(crate) struct Builder<D: Disk> {
    meta: SnapshotMeta,
    image: Option<Box<dyn Iterator<Item = Bytes> + Send + Sync>>,
    store: SnapshotStore<D>,
    threads: bool,
}

impl<D: Disk> Builder<D> {
    pub(crate) fn write(self) -> Result<StoredSnapshot<D>, SnapshotError> {
        let mut draft = self.store.draft("built")?;
        draft.begin(self.meta)?;
        for record in self.image.into_iter().flatten() {
            draft.add(record)?;
        }
        self.store.publish(&draft.finish()?)
    }
}

impl<D: Disk> RaftSnapshotBuilder<Group> for Builder<D> {
    type SnapshotData = StoredSnapshot<D>;

    async fn build_snapshot(&mut self) -> Result<Snapshot<D>, io::Error> {
        let work = Builder {
            meta: self.meta.clone(),
            image: self.image.take(),
            store: self.store.clone(),
            threads: self.threads,
        };
        let stored = if self.threads {
            tokio::task::spawn_blocking(move || work.write())
                .await
                .map_err(io::Error::other)?
        } else {
            work.write()
        };
        let stored = stored.map_err(io::Error::other)?;
        Ok(Snapshot {
            meta: stored.meta.clone(),
            snapshot: stored,
        })
    }
}
