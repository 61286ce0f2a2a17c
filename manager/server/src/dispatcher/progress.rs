//! How far a node has programmed what it was sent. Can be read without a lock, because many nodes
//! are checked at once.

use std::sync::atomic::{AtomicU64, Ordering};

/// What was sent to a node, and what it has acknowledged.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// How often there was something to send; 0 before the first stream.
    expected: AtomicU64,
    /// How many of these were sent.
    done: AtomicU64,
    /// The last version that it has to acknowledge.
    sent: AtomicU64,
    acknowledged: AtomicU64,
}

impl Progress {
    /// A new stream of assignments begins, in which nothing has been sent yet.
    pub(super) fn begin(&self) {
        self.expected.fetch_add(1, Ordering::SeqCst);
        self.sent.store(0, Ordering::SeqCst);
    }

    /// There is something to send to the node, if it has a stream.
    pub(super) fn expect(&self) {
        let more = |known: u64| (known > 0).then_some(known + 1);
        // Before the first stream, everything is unsent.
        let _ = self
            .expected
            .try_update(Ordering::SeqCst, Ordering::SeqCst, more);
    }

    /// The counter of pending changes. Read it before the message is computed.
    pub(super) fn expected(&self) -> u64 {
        self.expected.load(Ordering::SeqCst)
    }

    /// A message with this version was sent; 0 if it needs no acknowledgement. Returns whether
    /// there may now be less left to program.
    pub(super) fn sent(&self, version: u64, expected: u64) -> bool {
        if version != 0 {
            self.sent.store(version, Ordering::SeqCst);
        }
        self.done.swap(expected, Ordering::SeqCst) != expected && version == 0
    }

    /// The node has programmed everything up to a version. Returns whether that is new.
    pub(crate) fn acknowledge(&self, version: u64) -> bool {
        let version = version.min(self.sent.load(Ordering::SeqCst));
        self.acknowledged.fetch_max(version, Ordering::SeqCst) < version
    }

    /// The version up to which the node has nothing left to program. `looked` is the version up to
    /// which events were processed before this call.
    pub(crate) fn covered(&self, looked: u64) -> u64 {
        let expected = self.expected();
        let is_sent = expected > 0 && self.done.load(Ordering::SeqCst) == expected;
        let sent = self.sent.load(Ordering::SeqCst);
        let acknowledged = self.acknowledged.load(Ordering::SeqCst);
        if is_sent && acknowledged >= sent {
            looked
        } else {
            acknowledged
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Progress;

    #[test]
    fn a_node_covers_the_versions_that_it_has_acknowledged_or_was_not_sent() {
        let node = Progress::default();
        assert_eq!(node.covered(7), 0, "it has no stream");
        node.expect();
        assert_eq!(node.covered(7), 0);
        node.begin();
        assert_eq!(node.covered(7), 0, "it was told nothing");
        assert!(node.sent(0, node.expected()), "nobody else says so");
        assert_eq!(node.covered(7), 7, "there was nothing to program");
        assert!(!node.sent(0, node.expected()), "nothing has changed");
        node.expect();
        assert_eq!(node.covered(9), 0, "there is something to tell");
        assert!(!node.sent(9, node.expected()), "the node will say so");
        assert_eq!(node.covered(9), 0);
        assert!(node.acknowledge(9) && !node.acknowledge(9));
        assert_eq!(node.covered(12), 12);
        node.expect();
        node.sent(15, node.expected());
        assert_eq!(node.covered(16), 9);
        assert!(!node.acknowledge(8), "it is old");
        assert!(node.acknowledge(99), "not more than it was told");
        node.sent(20, node.expected());
        assert_eq!(node.covered(21), 15);
        node.begin();
        assert!(!node.acknowledge(20), "it is told anew");
        assert_eq!(node.covered(21), 15);
        node.sent(0, node.expected());
        assert_eq!(
            node.covered(22),
            22,
            "nothing is left that it was told before"
        );
    }

    #[test]
    fn a_change_during_a_send_stays_pending() {
        let node = Progress::default();
        node.begin();
        let expected = node.expected();
        node.expect();
        node.sent(0, expected);
        assert_eq!(node.covered(7), 0);
        node.sent(0, node.expected());
        assert_eq!(node.covered(7), 7);
    }
}
