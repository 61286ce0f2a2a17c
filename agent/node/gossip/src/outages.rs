//! Tasks that don't serve. A node that can't tell the managers tells the other nodes instead, and
//! repeats that for as long as it is true. So a lost message needs no special handling.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

/// Begins each message. No SWIM message begins this way.
const MARK: &[u8] = b"\x7foutages ";
/// This many IDs of 25 characters fit into a datagram.
const PER_MESSAGE: usize = 40;
/// How long an announcement counts.
const LIFETIME: Duration = Duration::from_secs(4);
/// Limits the memory that other nodes can use up.
const MAX_TASKS: usize = 10_000;

/// The messages that announce these tasks.
pub(crate) fn messages(tasks: &[String]) -> impl Iterator<Item = Vec<u8>> {
    tasks
        .chunks(PER_MESSAGE)
        .map(|tasks| [MARK, tasks.join(" ").as_bytes()].concat())
}

/// When each task was last announced, by the address of the sender and the ID of the task.
#[derive(Default)]
pub(crate) struct Outages(BTreeMap<(IpAddr, String), Duration>);

impl Outages {
    /// Returns whether the message is an announcement.
    pub(crate) fn receive(&mut self, from: IpAddr, message: &[u8], now: Duration) -> bool {
        let Some(tasks) = message.strip_prefix(MARK) else {
            return false;
        };
        if self.0.len() < MAX_TASKS {
            let tasks = String::from_utf8_lossy(tasks);
            self.0
                .extend(tasks.split(' ').map(|task| ((from, task.to_owned()), now)));
        }
        true
    }

    /// The tasks that were announced recently, each after the address of its sender.
    pub(crate) fn current(&mut self, now: Duration) -> BTreeSet<(IpAddr, String)> {
        self.0.retain(|_, at| now < *at + LIFETIME);
        self.0.keys().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn announcements_fit_into_datagrams_and_expire() {
        use crate::wire::{MAX_DATAGRAM, SEAL, mentioned_nodes};
        let tasks: Vec<_> = (0..100).map(|number| format!("{number:025}")).collect();
        let from = IpAddr::from([10, 0, 0, 1]);
        let mut outages = Outages::default();
        for message in messages(&tasks) {
            assert!(message.len() + SEAL <= MAX_DATAGRAM);
            assert_eq!(mentioned_nodes(&message), None);
            assert!(outages.receive(from, &message, Duration::ZERO));
        }
        let expected: BTreeSet<_> = tasks.into_iter().map(|task| (from, task)).collect();
        assert_eq!(outages.current(LIFETIME / 2), expected);
        assert!(outages.current(LIFETIME).is_empty());
    }
}
