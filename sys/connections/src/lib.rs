//! The open connections of a port, counted by client: each client has a share, so that none crowds
//! out the others. Pure: the caller accepts the connections and closes them.

#![forbid(unsafe_code)]

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::net::{IpAddr, Ipv6Addr};

/// The unit for counting connections: an IPv4 address, or a /64 of IPv6, which a single host can
/// own (RFC 4291, section 2.5.4).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Client(IpAddr);

impl From<IpAddr> for Client {
    fn from(address: IpAddr) -> Self {
        Client(match address.to_canonical() {
            IpAddr::V6(address) => {
                let network = u128::from(address) & (u128::MAX << 64);
                Ipv6Addr::from(network).into()
            }
            address => address,
        })
    }
}

/// Open connections, oldest first, each with its client and the caller's data.
#[derive(Debug)]
pub struct Connections<C, T> {
    open: BTreeMap<u64, (C, T)>,
    counts: HashMap<C, usize>,
    next: u64,
}

impl<C, T> Default for Connections<C, T> {
    fn default() -> Self {
        Connections {
            open: BTreeMap::new(),
            counts: HashMap::new(),
            next: 0,
        }
    }
}

impl<C: Clone + Eq + Hash, T> Connections<C, T> {
    /// How many there are.
    pub fn len(&self) -> usize {
        self.open.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// How many a client has.
    pub fn count(&self, client: &C) -> usize {
        self.counts.get(client).copied().unwrap_or_default()
    }

    /// Adds the newest connection. Returns its number.
    pub fn add(&mut self, client: C, kept: T) -> u64 {
        let number = self.next;
        self.next += 1;
        *self.counts.entry(client.clone()).or_default() += 1;
        self.open.insert(number, (client, kept));
        number
    }

    /// The caller's data for a connection.
    pub fn get(&self, number: u64) -> Option<&T> {
        self.open.get(&number).map(|(_, kept)| kept)
    }

    /// Returns the caller's data for a connection, to change it.
    pub fn get_mut(&mut self, number: u64) -> Option<&mut T> {
        self.open.get_mut(&number).map(|(_, kept)| kept)
    }

    /// Removes a connection, if it is still there.
    pub fn remove(&mut self, number: u64) -> Option<T> {
        let (client, kept) = self.open.remove(&number)?;
        if let Some(count) = self.counts.get_mut(&client) {
            *count -= 1;
            if *count == 0 {
                self.counts.remove(&client);
            }
        }
        Some(kept)
    }

    /// Keeps only the connections that match.
    pub fn retain(&mut self, is_kept: impl Fn(&T) -> bool) {
        let removed = self.open.iter().filter(|(_, (_, kept))| !is_kept(kept));
        for number in removed.map(|(number, _)| *number).collect::<Vec<u64>>() {
            self.remove(number);
        }
    }

    /// Returns all connections, beginning with this number; the earlier ones follow at the end.
    pub fn starting_at(&self, number: u64) -> impl Iterator<Item = (u64, &C, &T)> {
        let later = self.open.range(number..);
        let all = later.chain(self.open.range(..number));
        all.map(|(number, (client, kept))| (*number, client, kept))
    }

    /// Adds a connection. Returns the [surplus](Self::surplus) one, which the caller must close.
    pub fn admit(&mut self, client: C, kept: T, share: usize, most: usize) -> Option<T> {
        let surplus = self.surplus(&client, share, most);
        self.add(client, kept);
        self.remove(surplus?)
    }

    /// The connection to close before this client opens another one: its own oldest if it has
    /// `share` connections, the oldest of all if there are `most`.
    pub fn surplus(&self, client: &C, share: usize, most: usize) -> Option<u64> {
        if self.count(client) >= share {
            let own = self.open.iter().find(|(_, (other, _))| other == client);
            return own.map(|(number, _)| *number);
        }
        let oldest = self.open.first_key_value().map(|(number, _)| *number);
        oldest.filter(|_| self.len() >= most)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_one_host_are_one_client() {
        let check = |one: &str, other: &str, same: bool| {
            let [one, other] = [one, other].map(|text| {
                let address: IpAddr = text.parse().expect("an address");
                Client::from(address)
            });
            assert_eq!(one == other, same, "{one:?} {other:?}");
        };
        check("192.0.2.1", "::ffff:192.0.2.1", true);
        check("192.0.2.1", "192.0.2.2", false);
        check("2001:db8:0:1::1", "2001:db8:0:1:ffff::2", true);
        check("2001:db8:0:1::1", "2001:db8:0:2::1", false);
    }

    #[test]
    fn a_client_with_its_share_closes_its_own_connections_first() {
        let check = |open: &[u8], client: u8, expected: Option<u64>| {
            let mut connections = Connections::default();
            for client in open {
                connections.add(*client, ());
            }
            let surplus = connections.surplus(&client, 4, 6);
            assert_eq!(surplus, expected, "{open:?} {client}");
        };
        check(&[], 1, None);
        check(&[1, 1, 1], 1, None);
        check(&[2, 1, 1, 1, 1], 1, Some(1));
        check(&[2, 1, 1, 1, 1], 2, None);
        check(&[1, 2, 3, 4, 5, 6], 9, Some(0));
        check(&[1, 2, 3, 4, 5, 6], 3, Some(0));
        check(&[1, 3, 3, 3, 3, 2], 3, Some(1));
    }

    #[test]
    fn a_closed_connection_is_not_counted() {
        let mut connections = Connections::default();
        let [first, second, other] = ["a", "a", "b"].map(|client| connections.add(client, client));
        assert_eq!((connections.len(), connections.count(&"a")), (3, 2));
        assert_eq!(connections.remove(first), Some("a"));
        assert_eq!(connections.remove(first), None);
        assert_eq!((connections.len(), connections.count(&"a")), (2, 1));
        assert_eq!(connections.get(other), Some(&"b"));
        let numbers = |from: u64| -> Vec<u64> {
            let all = connections.starting_at(from);
            all.map(|(number, ..)| number).collect()
        };
        assert_eq!(numbers(other), [other, second]);
        connections.retain(|kept| *kept == "b");
        assert_eq!((connections.len(), connections.count(&"a")), (1, 0));
        connections.remove(other);
        assert!(connections.is_empty() && connections.counts.is_empty());
    }
}
