//! A running member of the group.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{
    ClientWriteError, Fatal, ForwardToLeader, InitializeError, LinearizableReadError, RaftError,
};
use openraft::raft::ClientWriteResponse;
use openraft::{ChangeMembers, Raft, ReadPolicy};
use tokio::sync::watch;
use tokio::time::Instant;
use wal::{Cipher, Disk, Submit};

use crate::barrier::Barrier;
use crate::config::{SNAPSHOT_EVERY, Timings, TimingsError};
use crate::distance::Distances;
use crate::log_store::LogStore;
use crate::machine::{Machine, Position, StateMachine};
use crate::member::Member;
use crate::network::{Network, Rpc, Transport};
use crate::record::{Command, Group};
use crate::reversion::{Divergence, ReversionGuard};
use crate::snapshots::{SnapshotError, SnapshotStore};
use crate::status::{Leadership, Status, leadership, status};

mod admission;
mod measure;
mod serve;

pub use admission::NotReady;
pub use serve::ServeError;

type Engine<S, D> = Raft<Group, Machine<S, D>>;
type WriteResult = Result<ClientWriteResponse<Group>, RaftError<Group, ClientWriteError<Group>>>;

/// How long a membership change waits for the previous one.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// How often it tries again. Waiting for new metrics would spin, because each refused change
/// publishes some.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// The configuration of a member.
pub struct Setup<D: Disk, T> {
    /// Its Raft ID, which must never be used again.
    pub id: u64,
    /// Name of the group. Snapshots of other groups are refused.
    pub group: String,
    /// The log of the member.
    pub log: Arc<dyn Submit>,
    /// The disk for its snapshots.
    pub snapshots: D,
    /// The cipher that encrypts the snapshots.
    pub cipher: Arc<dyn Cipher>,
    /// Connects it to the other members.
    pub transport: T,
    /// Heartbeats and election timeouts.
    pub timings: Timings,
    /// Entries between two snapshots; `None` for the default, 10,000.
    pub snapshot_every: Option<u64>,
    /// Whether to write snapshots on another thread. False in simulations.
    pub threads: bool,
}

/// A member that cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Its timings could not work.
    #[error(transparent)]
    Timings(#[from] TimingsError),
    /// Its snapshot cannot be read.
    #[error("open the newest snapshot: {0}")]
    Snapshot(#[from] SnapshotError),
    /// Its log cannot be read, or the engine refused.
    #[error("start the consensus: {0}")]
    Engine(String),
}

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// Its position in the log.
    pub at: Position,
    /// The reply of the state machine.
    pub reply: Bytes,
}

/// A command that was not applied, or whose result is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Another member leads, and nothing was done.
    #[error("this manager does not lead{}", led_by(.0))]
    NotLeader(Option<Member>),
    /// It may have been applied, or still be applied later: the leader changed or this member
    /// stopped before it was committed.
    #[error("it is unknown whether the change was made: {0}; look before you try again")]
    Unknown(String),
}

fn led_by(leader: &Option<Member>) -> String {
    leader.as_ref().map_or_else(
        || "; no leader is known".to_owned(),
        |leader| format!("; the leader is {leader}"),
    )
}

/// A read that can't be guaranteed to be current.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// Another member leads.
    #[error("this manager does not lead{}", led_by(.0))]
    NotLeader(Option<Member>),
    /// Too few members answer to confirm that this one still leads.
    #[error("too few managers answer")]
    NoQuorum,
    /// This member has stopped.
    #[error("{0}")]
    Stopped(String),
}

/// A membership change that has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// Another member leads.
    #[error("this manager does not lead{}", led_by(.0))]
    NotLeader(Option<Member>),
    /// Another change is in progress.
    #[error("another change of the managers is under way; try again when it is done")]
    Busy,
    /// The change is not allowed.
    #[error("{0}")]
    Refused(String),
    /// It may still happen.
    #[error("it is unknown whether the managers were changed: {0}; look before you try again")]
    Unknown(String),
}

/// A running member.
pub struct Consensus<S: StateMachine, D: Disk> {
    raft: Engine<S, D>,
    snapshots: SnapshotStore<D>,
    barrier: Barrier,
    distances: Distances,
    guard: Arc<ReversionGuard>,
    group: String,
    threads: bool,
    arrivals: Arc<AtomicU64>,
    leadership: watch::Receiver<Leadership>,
    end: watch::Receiver<Option<StopResult>>,
}

/// Why a member has stopped: `Ok` after a shutdown, otherwise the error.
type StopResult = Result<(), String>;

impl<S: StateMachine, D: Disk> Clone for Consensus<S, D> {
    fn clone(&self) -> Self {
        Consensus {
            raft: self.raft.clone(),
            snapshots: self.snapshots.clone(),
            barrier: self.barrier.clone(),
            distances: self.distances.clone(),
            guard: self.guard.clone(),
            group: self.group.clone(),
            threads: self.threads,
            arrivals: self.arrivals.clone(),
            leadership: self.leadership.clone(),
            end: self.end.clone(),
        }
    }
}

impl<S: StateMachine, D: Disk> Consensus<S, D> {
    /// Starts a member from its disk. A new one waits until it is added, or for
    /// [`Consensus::bootstrap`].
    pub async fn start<T: Transport>(setup: Setup<D, T>, state: S) -> Result<Self, StartError> {
        setup.timings.check()?;
        let snapshots = SnapshotStore::new(setup.snapshots, setup.cipher, &setup.group);
        let machine = Machine::open(state, snapshots.clone(), setup.threads)?;
        let config = setup
            .timings
            .openraft(&setup.group, setup.snapshot_every.unwrap_or(SNAPSHOT_EVERY));
        let config = config
            .validate()
            .map_err(|error| StartError::Engine(error.to_string()))?;
        let distances = Distances::new(setup.timings);
        let guard = Arc::<ReversionGuard>::default();
        let network = Network::<T, D>::new(
            setup.transport.clone(),
            &setup.group,
            distances.clone(),
            guard.clone(),
        );
        let log = LogStore::new(setup.log, guard.clone());
        let starting = Raft::new(setup.id, Arc::new(config), network, log, machine);
        let started = distances.clock().scope(starting).await;
        let raft = started.map_err(|error| StartError::Engine(error.to_string()))?;
        tokio::spawn(measure::run(
            raft.clone(),
            setup.transport,
            distances.clone(),
        ));
        let confirming = raft.clone();
        let barrier = Barrier::spawn(move || {
            let raft = confirming.clone();
            async move {
                raft.ensure_linearizable(ReadPolicy::ReadIndex)
                    .await
                    .map(|_| ())
                    .map_err(read_error)
            }
        });
        let (leadership, end) = watch(&raft);
        Ok(Consensus {
            raft,
            snapshots,
            barrier,
            distances,
            guard,
            group: setup.group,
            threads: setup.threads,
            arrivals: Arc::default(),
            leadership,
            end,
        })
    }

    /// Creates a group with this member as the only one. Fails if it has data.
    pub async fn bootstrap(&self, member: Member) -> Result<(), MembershipError> {
        let members = BTreeMap::from([(*self.raft.node_id(), member)]);
        self.raft
            .initialize(members)
            .await
            .map_err(|error| match error {
                RaftError::APIError(InitializeError::NotAllowed(_)) => {
                    MembershipError::Refused("this manager belongs to a group already".to_owned())
                }
                other => MembershipError::Unknown(other.to_string()),
            })
    }

    /// Proposes a command. Returns when it is on the disks of a majority and applied here.
    pub async fn propose(&self, command: Bytes) -> Result<Outcome, ProposeError> {
        let writing = self.raft.client_write(Command(command));
        match self.distances.clock().scope(writing).await {
            Ok(written) => Ok(Outcome {
                at: written.log_id.into(),
                reply: written.data.0,
            }),
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward))) => {
                Err(ProposeError::NotLeader(leader(forward)))
            }
            Err(RaftError::Fatal(fatal)) => Err(ProposeError::Unknown(reason(&fatal))),
            Err(other) => Err(ProposeError::Unknown(other.to_string())),
        }
    }

    /// Returns when everything that any member had acknowledged before this call is applied here.
    /// Only works on the leader.
    pub async fn read_barrier(&self) -> Result<(), ReadError> {
        self.barrier.wait().await
    }

    /// The current leader, and all changes.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    /// Returns when this member has stopped: the error, or `None` after a shutdown.
    pub async fn stopped(&self) -> Option<String> {
        let mut end = self.end.clone();
        let end = end.wait_for(Option::is_some).await;
        end.ok()?.clone()?.err()
    }

    /// Returns why this member has shut itself down, if it has. It must not be started again.
    pub fn divergence(&self) -> Option<Divergence> {
        self.guard.divergence()
    }

    /// The group as this member sees it.
    pub fn status(&self) -> Status {
        status(&self.raft.metrics().borrow_watched(), &self.distances)
    }

    /// Adds a member without a vote, and returns when it has caught up.
    pub async fn add_learner(&self, id: u64, member: Member) -> Result<(), MembershipError> {
        self.change_in_turn(|| self.raft.add_learner(id, member.clone(), true))
            .await
    }

    /// Makes learners voters. Check them with [`Consensus::await_ready`] first.
    pub async fn promote(&self, ids: BTreeSet<u64>) -> Result<(), MembershipError> {
        self.change(ChangeMembers::AddVoterIds(ids), true).await
    }

    /// Changes the address of a member.
    pub async fn move_member(&self, id: u64, member: Member) -> Result<(), MembershipError> {
        let moved = BTreeMap::from([(id, member)]);
        self.change(ChangeMembers::SetNodes(moved), true).await
    }

    /// Removes a member, voter or learner. Removing the last voter is refused.
    pub async fn remove(&self, id: u64) -> Result<(), MembershipError> {
        let known = self.status();
        let voter = known
            .members
            .iter()
            .any(|member| member.id == id && member.voter);
        if voter && known.voters() == 1 {
            return Err(MembershipError::Refused(
                "the last manager can't be removed: the cluster would be gone".to_owned(),
            ));
        }
        // Also if the member does not exist, because only a confirmed leader knows that.
        let ids = BTreeSet::from([id]);
        let change = if voter {
            ChangeMembers::RemoveVoters(ids)
        } else {
            ChangeMembers::RemoveNodes(ids)
        };
        self.change(change, false).await
    }

    /// Changes the membership. With `retain`, removed voters stay as learners.
    async fn change(
        &self,
        change: ChangeMembers<u64, Member>,
        retain: bool,
    ) -> Result<(), MembershipError> {
        self.change_in_turn(|| self.raft.change_membership(change.clone(), retain))
            .await
    }

    /// Repeats a membership change for as long as openraft refuses it as too early: while another
    /// change is in progress, or before a new leader has committed its first entry.
    async fn change_in_turn<Attempt: Future<Output = WriteResult>>(
        &self,
        attempt: impl Fn() -> Attempt,
    ) -> Result<(), MembershipError> {
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        loop {
            let result = membership(self.distances.clock().scope(attempt()).await);
            if result != Err(MembershipError::Busy) || Instant::now() >= deadline {
                return result;
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Transfers the leadership to `to`, or to the most up-to-date voter. Returns when another
    /// member leads.
    pub async fn transfer_leadership(
        &self,
        to: Option<u64>,
        within: Duration,
    ) -> Result<(), MembershipError> {
        let known = self.status();
        if !known.leadership.is_self {
            return Ok(());
        }
        let others = known
            .members
            .iter()
            .filter(|member| member.voter && member.id != known.id);
        let chosen = to.or_else(|| {
            others
                .max_by_key(|member| member.matched)
                .map(|member| member.id)
        });
        let Some(to) = chosen else {
            return Err(MembershipError::Refused(
                "there is no other manager that could lead".to_owned(),
            ));
        };
        self.raft
            .trigger()
            .transfer_leader(to)
            .await
            .map_err(|error| MembershipError::Unknown(error.to_string()))?;
        let mut leadership = self.leadership();
        let moved = leadership
            .wait_for(|now| !now.is_self && now.leader.is_some_and(|leader| leader != known.id));
        match tokio::time::timeout(within, moved).await {
            Ok(_) => Ok(()),
            Err(_) => Err(MembershipError::Refused(format!(
                "the manager {to} did not take over within {within:?}"
            ))),
        }
    }

    /// Starts writing a snapshot and returns at once.
    pub async fn take_snapshot(&self) -> Result<(), MembershipError> {
        self.raft
            .trigger()
            .snapshot()
            .await
            .map_err(|error| MembershipError::Unknown(error.to_string()))
    }

    /// A number for a received snapshot.
    fn arrivals(&self) -> u64 {
        self.arrivals.fetch_add(1, Ordering::Relaxed)
    }

    /// Stops this member. Its disk is left like after a crash, which it can recover from.
    pub async fn shutdown(&self) {
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(%error, "the consensus did not stop in order");
        }
    }
}

/// Watches the leadership and the end of this member. openraft publishes metrics a hundred times a
/// second, and other threads should only wake up for these two.
fn watch<S: StateMachine, D: Disk>(
    raft: &Engine<S, D>,
) -> (
    watch::Receiver<Leadership>,
    watch::Receiver<Option<StopResult>>,
) {
    let mut metrics = raft.metrics();
    let (tells_leadership, leadership_heard) =
        watch::channel(leadership(&metrics.borrow_watched()));
    let (tells_end, end_heard) = watch::channel(end(&metrics.borrow_watched().running_state));
    tokio::spawn(async move {
        while metrics.changed().await.is_ok() {
            let (leads, ended) = {
                let now = metrics.borrow_watched();
                (leadership(&now), end(&now.running_state))
            };
            tells_leadership.send_if_modified(|known| std::mem::replace(known, leads) != leads);
            if ended.is_some() {
                tells_end.send_replace(ended);
            }
        }
    });
    (leadership_heard, end_heard)
}

fn end(running: &Result<(), Fatal<Group>>) -> Option<StopResult> {
    match running {
        Ok(()) => None,
        Err(Fatal::Stopped) => Some(Ok(())),
        Err(fatal) => Some(Err(reason(fatal))),
    }
}

fn leader(forward: ForwardToLeader<Group>) -> Option<Member> {
    forward.leader_node
}

fn read_error(error: RaftError<Group, LinearizableReadError<Group>>) -> ReadError {
    match error {
        RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)) => {
            ReadError::NotLeader(leader(forward))
        }
        RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)) => ReadError::NoQuorum,
        RaftError::Fatal(fatal) => ReadError::Stopped(stopped(&fatal)),
    }
}

fn stopped(fatal: &Fatal<Group>) -> String {
    format!("this manager's consensus has stopped: {}", reason(fatal))
}

/// The root cause.
fn reason(fatal: &Fatal<Group>) -> String {
    match fatal {
        // openraft's prefix has only names of its types.
        Fatal::StorageError(error) => {
            let text = error.to_string();
            let cause = text.split_once("::io::error::Error: ");
            cause.map_or(text.clone(), |(_, cause)| cause.to_owned())
        }
        other => other.to_string(),
    }
}

fn membership(result: WriteResult) -> Result<(), MembershipError> {
    use openraft::errors::ChangeMembershipError as Change;
    match result {
        Ok(_) => Ok(()),
        Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward))) => {
            Err(MembershipError::NotLeader(leader(forward)))
        }
        Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(
            Change::InProgress(_) | Change::UncommittedLeaderLog(_),
        ))) => Err(MembershipError::Busy),
        Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(refused))) => {
            Err(MembershipError::Refused(refused.to_string()))
        }
        Err(RaftError::Fatal(fatal)) => Err(MembershipError::Unknown(reason(&fatal))),
        Err(other) => Err(MembershipError::Unknown(other.to_string())),
    }
}

/// The next bytes of a received snapshot.
pub(crate) async fn next<St: Stream<Item = std::io::Result<Bytes>> + Unpin>(
    records: &mut St,
) -> std::io::Result<Option<Bytes>> {
    records.next().await.transpose()
}
