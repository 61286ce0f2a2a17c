//! This manager's replica of the cluster's state, updated by the consensus.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError, RwLock, Weak};

use bytes::Bytes;
use consensus::{MachineError, Position, SnapshotError, StateMachine};
use prost::Message;
use store::{Batch, BatchReply, Compacted, Event, EventObject, EventRing, State, View};
use tokio::sync::watch;

/// How many events are kept for watchers that reconnect.
const KEPT_EVENTS: usize = 10_000;
/// How many events may wait for a follower before it has to read the whole state again.
const MAX_WAITING: usize = 50_000;

/// A handle to the copy; clones see the same.
#[derive(Clone)]
pub struct Replica {
    shared: Arc<Shared>,
}

struct Shared {
    view: RwLock<View>,
    /// Locked while the view changes, so that events and view match.
    events: Mutex<EventLog>,
    version: watch::Sender<u64>,
}

/// What has happened, for watchers and followers.
struct EventLog {
    ring: EventRing,
    followers: Vec<Weak<Mutex<Inbox>>>,
}

/// Events that a follower has not taken yet.
struct Inbox {
    batches: VecDeque<Arc<[Event]>>,
    waiting: usize,
    /// There were too many events, or the state was replaced, so the whole state has to be read
    /// again.
    lost: bool,
}

/// Follows all events at its own pace, and notices if it missed some.
pub(crate) struct Follower {
    inbox: Arc<Mutex<Inbox>>,
    replica: Replica,
}

impl Default for Replica {
    fn default() -> Self {
        Replica {
            shared: Arc::new(Shared {
                view: RwLock::new(View::default()),
                events: Mutex::new(EventLog {
                    ring: EventRing::new(KEPT_EVENTS),
                    followers: Vec::new(),
                }),
                version: watch::Sender::new(0),
            }),
        }
    }
}

impl Replica {
    /// The current state. This is cheap, and the view doesn't change afterwards.
    pub fn view(&self) -> View {
        self.shared
            .view
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// The current version, and all later ones.
    pub fn version(&self) -> watch::Receiver<u64> {
        self.shared.version.subscribe()
    }

    /// The events after a version, and the version up to which they go.
    pub(crate) fn events_after(&self, version: u64) -> Result<(Vec<Event>, u64), Compacted> {
        let events = self.events();
        let found = events.ring.after(version)?.cloned().collect();
        Ok((found, events.ring.newest()))
    }

    /// The events of one version; none if they are no longer kept.
    pub(crate) fn events_of(&self, version: u64) -> Vec<Event> {
        let events = self.events();
        let since = events.ring.after(version.saturating_sub(1));
        let found = since.into_iter().flatten();
        found
            .take_while(|event| event.version == version)
            .cloned()
            .collect()
    }

    /// Follows all events from now on. The first call of `take` returns the whole view.
    pub(crate) fn follow(&self) -> Follower {
        let inbox = Arc::new(Mutex::new(Inbox {
            batches: VecDeque::new(),
            waiting: 0,
            lost: true,
        }));
        self.events().followers.push(Arc::downgrade(&inbox));
        Follower {
            inbox,
            replica: self.clone(),
        }
    }

    fn events(&self) -> std::sync::MutexGuard<'_, EventLog> {
        self.shared
            .events
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// The state machine that feeds this copy.
    pub(crate) fn machine(&self) -> Machine {
        Machine {
            state: State::default(),
            new_events: Vec::new(),
            replica: self.clone(),
        }
    }
}

impl Follower {
    /// The current view, and the events since the last call; `None` if the whole state has to be
    /// read again.
    pub(crate) fn take(&mut self) -> (View, Option<Vec<Arc<[Event]>>>) {
        let _events = self.replica.events();
        let view = self.replica.view();
        let mut inbox = self.inbox.lock().unwrap_or_else(PoisonError::into_inner);
        inbox.waiting = 0;
        let batches = std::mem::take(&mut inbox.batches);
        let lost = std::mem::take(&mut inbox.lost);
        (view, (!lost).then(|| batches.into()))
    }
}

impl Inbox {
    fn put(&mut self, batch: &Arc<[Event]>) {
        self.waiting += batch.len();
        if self.lost || self.waiting > MAX_WAITING {
            self.lose();
        } else {
            self.batches.push_back(batch.clone());
        }
    }

    fn lose(&mut self) {
        self.batches.clear();
        self.lost = true;
    }
}

impl EventLog {
    fn add(&mut self, new_events: impl Iterator<Item = (u64, Vec<Event>)>) {
        let followers: Vec<_> = self.followers.iter().filter_map(Weak::upgrade).collect();
        for (version, events) in new_events {
            if !followers.is_empty() {
                let batch: Arc<[Event]> = events.clone().into();
                for inbox in &followers {
                    inbox
                        .lock()
                        .unwrap_or_else(PoisonError::into_inner)
                        .put(&batch);
                }
            }
            self.ring.add(version, events);
        }
        self.followers.retain(|inbox| inbox.strong_count() > 0);
    }

    fn forget(&mut self, version: u64) {
        self.ring.reset(version);
        for inbox in self.followers.iter().filter_map(Weak::upgrade) {
            inbox.lock().unwrap_or_else(PoisonError::into_inner).lose();
        }
    }
}

/// The state machine of the cluster.
pub(crate) struct Machine {
    state: State,
    new_events: Vec<(u64, Vec<Event>)>,
    replica: Replica,
}

/// The index of an entry of the log that this version can't read.
#[derive(Debug, thiserror::Error)]
#[error(
    "entry {0} was written by a later version of this program; start that version here, or remove this manager from the cluster"
)]
struct UnknownEntry(u64);

impl StateMachine for Machine {
    fn apply(&mut self, at: Position, command: &[u8]) -> Result<Bytes, MachineError> {
        let batch = match Batch::decode(command) {
            Ok(batch) if batch.transactions.iter().all(State::understands) => batch,
            _ => return Err(UnknownEntry(at.index).into()),
        };
        // Index 0 is the creation of the group. Versions count from 1, and 0 means "any".
        self.state.advance(at.term, at.index);
        let mut replies = Vec::with_capacity(batch.transactions.len());
        for transaction in batch.transactions {
            let mut applied = self.state.apply(transaction);
            // Nobody watches these, and their old versions would stay in memory.
            applied.events.retain(|event| {
                !matches!(
                    event.object,
                    EventObject::Alerting(_) | EventObject::Following(_) | EventObject::Build(_)
                )
            });
            replies.push(applied.reply);
            if !applied.events.is_empty() {
                self.new_events.push((at.index, applied.events));
            }
        }
        Ok(BatchReply { replies }.encode_to_vec().into())
    }

    fn publish(&mut self, at: Position) {
        self.state.advance(self.state.term().max(at.term), at.index);
        {
            let mut events = self.replica.events();
            *self
                .replica
                .shared
                .view
                .write()
                .unwrap_or_else(PoisonError::into_inner) = self.state.clone();
            events.add(self.new_events.drain(..));
            events.ring.add(at.index, []);
        }
        self.replica.shared.version.send_replace(at.index);
    }

    fn image(&self) -> Box<dyn Iterator<Item = Bytes> + Send + Sync> {
        Box::new(self.state.clone().records())
    }

    fn restore(
        &mut self,
        at: Position,
        records: &mut dyn Iterator<Item = Result<Bytes, SnapshotError>>,
    ) -> Result<(), MachineError> {
        self.state = State::from_records(records)?;
        self.new_events.clear();
        let mut events = self.replica.events();
        *self
            .replica
            .shared
            .view
            .write()
            .unwrap_or_else(PoisonError::into_inner) = self.state.clone();
        events.forget(at.index);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use consensus::{Position, StateMachine};
    use model::Config;
    use prost::Message;
    use store::{Batch, Change, Transaction};

    use super::{Machine, Replica};

    fn apply(machine: &mut Machine, index: u64, name: &str) {
        let at = Position { term: 1, index };
        let mut config = Config {
            id: name.to_owned(),
            ..Config::default()
        };
        config.spec.name = name.to_owned();
        let batch = Batch {
            transactions: vec![Transaction {
                changes: vec![Change::create(config)],
                ..Transaction::default()
            }],
        };
        machine.apply(at, &batch.encode_to_vec()).expect("applied");
        machine.publish(at);
    }

    #[test]
    fn a_follower_takes_the_view_first_and_then_what_changed() {
        let replica = Replica::default();
        let mut machine = replica.machine();
        apply(&mut machine, 1, "a");
        let mut follower = replica.follow();
        let (view, events) = follower.take();
        assert!(view.version() == 1 && events.is_none(), "it is new");
        assert!(
            follower.take().1.expect("events").is_empty(),
            "nothing happened"
        );
        apply(&mut machine, 2, "b");
        apply(&mut machine, 3, "c");
        let (view, events) = follower.take();
        let versions: Vec<u64> = events
            .expect("events")
            .iter()
            .flat_map(|batch| batch.iter().map(|event| event.version))
            .collect();
        assert_eq!((view.version(), versions), (3, vec![2, 3]));
        let at = Position { term: 1, index: 4 };
        let records: Vec<_> = machine.image().collect();
        let mut records = records.into_iter().map(Ok);
        machine.restore(at, &mut records).expect("restored");
        machine.publish(at);
        assert!(follower.take().1.is_none(), "the state was replaced");
    }
}
