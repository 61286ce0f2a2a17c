//! Rotates the key that encrypts gossip between nodes. This is necessary after a node was removed,
//! because it still knows the key.
//!
//! Every node receives the next key before it is used, so that no message is lost. Nodes without a
//! session get it when they come back.

use std::time::{Duration, Instant};

use identity::GossipKey;
use model::Cluster;
use store::{Change, View};
use tonic::Status;

use crate::manager::Manager;

/// Creates a next key, because a node that knows the current one is being removed. If there already
/// is a next key, the node knows that too. It is used nevertheless, and replaced afterwards.
/// Otherwise, frequent removals could delay the rotation for ever.
pub(crate) fn draw_next(cluster: &mut Cluster) {
    if cluster.next_gossip_key.is_empty() {
        cluster.next_gossip_key = draw()
    } else {
        cluster.replace_next_gossip_key = true
    }
}

fn draw() -> Vec<u8> {
    GossipKey::generate().bytes().to_vec()
}

/// The next key, and since when this leader has been sending it to nodes.
#[derive(Default)]
pub(super) struct KeyRotation(Option<(Vec<u8>, Instant)>);

impl KeyRotation {
    /// Starts to use the next key when every node has it.
    pub(super) async fn keep(&mut self, manager: &Manager) -> Result<(), Status> {
        let grace = manager.sessions().grace();
        let view = manager.replica().view();
        let Some(cluster) = view.cluster() else {
            return Ok(());
        };
        let due = self.due(&cluster.next_gossip_key, grace, Instant::now());
        if with_successor(cluster, due.as_deref()).is_none() {
            return Ok(());
        }
        let change = |view: &View| {
            let changed = view
                .cluster()
                .and_then(|known| with_successor(known, due.as_deref()));
            Ok(changed.map(Change::update).into_iter().collect())
        };
        manager.change("", change).await.map(|_| ())
    }

    /// The next key, if it has been known for longer than a node may be silent.
    fn due(&mut self, next: &[u8], grace: Duration, now: Instant) -> Option<Vec<u8>> {
        match &self.0 {
            Some((key, since)) if key == next => {
                (now.duration_since(*since) >= grace).then(|| key.clone())
            }
            _ => {
                self.0 = (!next.is_empty()).then(|| (next.to_vec(), now));
                None
            }
        }
    }
}

/// The cluster with its next key in use, if that is due.
fn with_successor(cluster: &Cluster, due: Option<&[u8]>) -> Option<Cluster> {
    let mut changed = Cluster {
        gossip_key: due.filter(|due| *due == cluster.next_gossip_key)?.to_vec(),
        next_gossip_key: Vec::new(),
        ..cluster.clone()
    };
    if std::mem::take(&mut changed.replace_next_gossip_key) {
        draw_next(&mut changed);
    }
    Some(changed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_used_when_every_node_has_received_it() {
        let start = Instant::now();
        let second = Duration::from_secs(1);
        let mut key_rotation = KeyRotation::default();
        let mut check = |next: &[u8], seconds: u32, expected: Option<&[u8]>| {
            let due = key_rotation.due(next, second * 15, start + second * seconds);
            assert_eq!(due.as_deref(), expected, "{next:?} after {seconds} s");
        };
        check(b"", 0, None);
        check(b"one", 1, None);
        check(b"one", 15, None);
        check(b"one", 16, Some(b"one"));
        // Another one follows at once.
        check(b"two", 17, None);
        check(b"two", 31, None);
        check(b"two", 32, Some(b"two"));
        check(b"", 33, None);
        check(b"two", 34, None);
    }

    #[test]
    fn which_key_comes_next() {
        let mut cluster = Cluster::default();
        draw_next(&mut cluster);
        let next = cluster.next_gossip_key.clone();
        assert_eq!(next.len(), 32);
        assert_eq!(with_successor(&cluster, None), None);
        let changed = with_successor(&cluster, Some(&next)).expect("it is due");
        assert!(changed.gossip_key == next && changed.next_gossip_key.is_empty());
    }

    #[test]
    fn however_often_nodes_are_removed_the_key_changes() {
        let mut cluster = Cluster {
            gossip_key: b"old".to_vec(),
            ..Cluster::default()
        };
        draw_next(&mut cluster);
        let next = cluster.next_gossip_key.clone();
        for _ in 0..3 {
            draw_next(&mut cluster);
        }
        let cluster = with_successor(&cluster, Some(&next)).expect("it is due");
        assert_eq!(cluster.gossip_key, next);
        // The nodes that were removed last know this one.
        let last = cluster.next_gossip_key.clone();
        assert!(last.len() == 32 && last != next);
        let cluster = with_successor(&cluster, Some(&last)).expect("it is due");
        assert!(cluster.gossip_key == last && cluster.next_gossip_key.is_empty());
    }
}
