//! Turns for work whose size a party chooses, such as a pull or the start of a container.
//!
//! Invariant: however long the work of some parties takes, every other party gets a turn.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use model::STACK_LABEL;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};

use crate::assigned_task::AssignedTask;

/// Whose share some work counts against.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Party {
    /// The node itself.
    Node,
    /// The stack with this name.
    Stack(String),
    /// The service with this ID, whose containers name no stack.
    Service(String),
    /// The replica of the volume with this ID, or the operation on volumes with this ID.
    VolumeJob(String),
}

impl Party {
    /// Returns the party of a task.
    pub(crate) fn of(assigned: &AssignedTask) -> Party {
        let labels = &assigned.revision.task.container.labels;
        Party::of_container(labels, &assigned.task.service_id)
    }

    /// Returns the party of a container with these labels. A deploy key can't name another stack.
    pub(crate) fn of_container(labels: &BTreeMap<String, String>, service_id: &str) -> Party {
        match labels.get(STACK_LABEL) {
            Some(stack) => Party::Stack(stack.clone()),
            None => Party::Service(service_id.to_owned()),
        }
    }
}

/// A lock for each key, which exists while it is held or waited for.
#[derive(Debug)]
pub(crate) struct Locks<K>(Mutex<BTreeMap<K, Weak<AsyncMutex<()>>>>);

impl<K> Default for Locks<K> {
    fn default() -> Self {
        Locks(Mutex::default())
    }
}

impl<K: Ord> Locks<K> {
    /// Returns the lock of a key.
    pub(crate) fn of(&self, key: K) -> Arc<AsyncMutex<()>> {
        let mut locks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = locks.get(&key).and_then(Weak::upgrade) {
            return known;
        }

        locks.retain(|_, lock| lock.strong_count() > 0);
        let lock = Arc::default();
        locks.insert(key, Arc::downgrade(&lock));
        lock
    }
}

/// Gives each party one turn of its own, and has some more that all parties share.
#[derive(Debug)]
pub(crate) struct Turns {
    own: Locks<Party>,
    shared: Arc<Semaphore>,
}

/// A turn, which ends when this is dropped.
#[derive(Debug)]
pub(crate) enum Turn {
    Own { _guard: OwnedMutexGuard<()> },
    Shared { _permit: OwnedSemaphorePermit },
}

impl Turns {
    /// Returns turns of which a party that is alone can have `at_once`.
    pub(crate) fn new(at_once: usize) -> Turns {
        Turns {
            own: Locks::default(),
            shared: Arc::new(Semaphore::new(at_once - 1)),
        }
    }

    /// Waits for a turn of a party.
    pub(crate) async fn take(&self, party: Party) -> Turn {
        tokio::select! {
            biased;
            guard = self.own.of(party).lock_owned() => Turn::Own { _guard: guard },
            Ok(permit) = self.shared.clone().acquire_owned() => Turn::Shared { _permit: permit },
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn a_party_gets_its_own_turn_whatever_others_hold() {
        let turns = Turns::new(3);
        let take_all = |stack: &str| -> Vec<Turn> {
            let take = || turns.take(Party::Stack(stack.to_owned())).now_or_never();
            std::iter::from_fn(take).collect()
        };
        let [first, second, third] = ["a", "b", "c"].map(take_all);
        assert_eq!([first.len(), second.len(), third.len()], [3, 1, 1]);

        drop(first);
        assert_eq!(take_all("b").len(), 2);
    }
}
