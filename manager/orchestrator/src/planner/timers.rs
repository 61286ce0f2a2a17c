//! Times at which something has to be planned again without an event.

use std::collections::{BTreeMap, BTreeSet};

use spec::Timestamp;

/// What is planned for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Key {
    /// Ranges, addresses and ports.
    Allocation,
    /// Tasks that wait for a node.
    Waiting,
    /// Volumes, and the operations on them.
    Volumes,
    /// A stack, by id.
    Stack(String),
    /// A service, by id.
    Service(String),
}

/// A set of timers, with one time for each key.
#[derive(Debug, Default)]
pub(super) struct Timers {
    at: BTreeMap<Key, Timestamp>,
    order: BTreeSet<(Timestamp, Key)>,
}

impl Timers {
    /// Sets or clears the time of a key. It replaces an earlier one.
    pub(super) fn set(&mut self, key: Key, at: Option<Timestamp>) {
        if let Some(before) = self.at.remove(&key) {
            self.order.remove(&(before, key.clone()));
        }
        if let Some(at) = at {
            self.at.insert(key.clone(), at);
            self.order.insert((at, key));
        }
    }

    /// When the first is due.
    pub(super) fn next(&self) -> Option<Timestamp> {
        self.order.first().map(|(at, _)| *at)
    }

    /// Takes out what is due.
    pub(super) fn take(&mut self, now: Timestamp) -> Vec<Key> {
        let mut due = Vec::new();
        while let Some((at, _)) = self.order.first()
            && *at <= now
            && let Some((_, key)) = self.order.pop_first()
        {
            self.at.remove(&key);
            due.push(key);
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use spec::Timestamp;

    use super::{Key, Timers};

    #[test]
    fn each_key_has_one_time() {
        let service = |id: &str| Key::Service(id.to_owned());
        let mut timers = Timers::default();
        assert_eq!(timers.next(), None);
        timers.set(service("a"), Some(Timestamp::from_millis(20)));
        timers.set(service("b"), Some(Timestamp::from_millis(10)));
        timers.set(service("a"), Some(Timestamp::from_millis(5)));
        assert_eq!(timers.next(), Some(Timestamp::from_millis(5)));
        assert_eq!(timers.take(Timestamp::from_millis(4)), []);
        assert_eq!(
            timers.take(Timestamp::from_millis(10)),
            [service("a"), service("b")]
        );
        assert_eq!(
            (timers.take(Timestamp::from_millis(100)), timers.next()),
            (vec![], None)
        );
        timers.set(service("a"), Some(Timestamp::from_millis(1)));
        timers.set(service("a"), None);
        assert_eq!(timers.next(), None);
    }
}
