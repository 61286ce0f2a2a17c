//! Divides the resolver's connections and pending queries among its clients. Pure.
//!
//! A client is a network namespace, because a container can choose among many addresses. The host
//! and unknown senders count as one client.

use std::collections::BTreeMap;

/// The TCP connections that each client can always have.
const OWN_CONNECTIONS: usize = 8;
/// The further connections of all clients together.
const SHARED_CONNECTIONS: usize = 64;

/// The numbers of open TCP connections, by client.
#[derive(Debug, Default)]
pub(super) struct Connections(BTreeMap<u64, usize>);

impl Connections {
    /// Counts a new connection. Returns false if the client may have no more.
    pub(super) fn admit(&mut self, client: u64) -> bool {
        let counts = self.0.values();
        let shared: usize = counts
            .map(|count| count.saturating_sub(OWN_CONNECTIONS))
            .sum();
        let count = self.0.entry(client).or_default();
        let has_room = *count < OWN_CONNECTIONS || shared < SHARED_CONNECTIONS;
        *count += usize::from(has_room);
        has_room
    }

    /// Forgets a connection that was admitted.
    pub(super) fn release(&mut self, client: u64) {
        self.0.entry(client).and_modify(|count| *count -= 1);
        self.0.retain(|_, count| *count > 0);
    }
}

/// Returns the client that has to give up a pending query: the one that occurs most often.
pub(super) fn busiest(clients: impl Iterator<Item = u64>) -> Option<u64> {
    let mut counts = BTreeMap::<u64, usize>::new();
    for client in clients {
        *counts.entry(client).or_default() += 1;
    }
    let most = counts.into_iter().max_by_key(|(_, count)| *count);
    most.map(|(client, _)| client)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_client_has_connections_that_no_other_can_take() {
        let mut connections = Connections::default();
        let mut admitted = |client| (0..100).filter(|_| connections.admit(client)).count();
        assert_eq!([1, 2, 3, 1].map(&mut admitted), [72, 8, 8, 0]);

        connections.release(1);
        assert!(connections.admit(2));
        assert!(!connections.admit(1));
    }

    #[test]
    fn the_client_with_the_most_pending_queries_loses_one() {
        assert_eq!(busiest([].into_iter()), None);
        assert_eq!(busiest([1, 2, 3, 2].into_iter()), Some(2));
    }
}
