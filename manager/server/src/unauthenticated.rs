//! Limits the connections without a node's certificate, and decides which one is closed if there
//! are too many. Also limits the connections of each worker.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, Shutdown, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use connections::{Client, Connections};
use tokio::sync::Notify;

/// The maximum size of a request without a certificate. It contains a certificate request and the
/// description of the host.
pub(crate) const MAX_UNAUTHENTICATED_BYTES: usize = 64 << 10;
/// The maximum number of connections without a certificate. An idle one takes about 35 KB.
const MAX_CONNECTIONS: usize = 512;
/// Most of these from one address.
const MAX_PER_ADDRESS: usize = 128;
/// The most bytes that all these connections together may have received and sent, any of which may
/// still be in a buffer. A join takes less than an equal share, so it is never the one that is
/// closed.
const MAX_TRAFFIC: usize = MAX_CONNECTIONS * (16 << 10);
/// The minimum time before a connection may be closed to make room. A handshake takes some
/// milliseconds, and some round trips.
const MIN_TIME: Duration = Duration::from_secs(1);
/// An address that has opened more connections than this without showing a node's certificate gets
/// no minimum time. Otherwise some hundred addresses could keep all others waiting.
const MAX_PROTECTED: usize = 4;
/// The most addresses whose attempts are counted. Then all are forgotten.
const MAX_ADDRESSES: usize = 16_384;
/// The maximum number of connections of one worker. It needs at most two, but broken ones count
/// until they are noticed.
const MAX_PER_WORKER: usize = 32;

/// The connections without a certificate. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct UnauthenticatedConnections(Arc<Inner>);

#[derive(Default)]
struct Inner {
    all: Mutex<Connections<Client, Connection>>,
    /// How many connections each address has opened since one of them showed a node's certificate.
    /// Locked after `all`.
    attempts: Mutex<HashMap<Client, usize>>,
    /// Notified when one of the connections has gone.
    left: Notify,
}

struct Connection {
    since: Instant,
    /// The bytes received and sent so far.
    traffic: usize,
    /// The socket, which is kept to end the connection.
    socket: TcpStream,
}

impl Connection {
    fn close(self) {
        // It may have ended by itself.
        let _ = self.socket.shutdown(Shutdown::Both);
    }
}

/// The permit of a connection, until it is dropped.
pub(crate) struct Permit {
    connections: UnauthenticatedConnections,
    client: Client,
    number: u64,
}

impl UnauthenticatedConnections {
    /// Waits for a permit for a connection. If an address has too many, its oldest one is closed.
    /// If there are too many in total, one of an address with many attempts is closed, or else the
    /// oldest of all after its minimum time.
    pub(crate) async fn admit(&self, address: IpAddr, connection: OwnedFd) -> Permit {
        let client = Client::from(address);
        while let Err(due) = self.make_room(client, Instant::now()) {
            tokio::select! {
                () = self.0.left.notified() => {}
                () = tokio::time::sleep_until(due.into()) => {}
            }
        }
        self.enter(client, connection, Instant::now())
    }

    /// Closes a connection to make room, or returns when that will be possible.
    fn make_room(&self, client: Client, now: Instant) -> Result<(), Instant> {
        let mut all = self.all();
        let Some(mut surplus) = all.surplus(&client, MAX_PER_ADDRESS, MAX_CONNECTIONS) else {
            return Ok(());
        };
        if all.count(&client) < MAX_PER_ADDRESS {
            let attempts = self.attempts();
            let unprotected = all.starting_at(0).find(|(_, holder, _)| {
                all.count(holder) > MAX_PROTECTED || attempts.get(holder) > Some(&MAX_PROTECTED)
            });
            let due = all
                .get(surplus)
                .map_or(now, |oldest| oldest.since + MIN_TIME);
            match unprotected {
                Some((number, ..)) => surplus = number,
                None if due > now => return Err(due),
                None => {}
            }
        }
        if let Some(connection) = all.remove(surplus) {
            connection.close();
        }
        Ok(())
    }

    fn enter(&self, client: Client, connection: OwnedFd, since: Instant) -> Permit {
        let connection = Connection {
            since,
            traffic: 0,
            socket: connection.into(),
        };
        let number = self.all().add(client, connection);
        let mut attempts = self.attempts();
        if attempts.len() >= MAX_ADDRESSES {
            attempts.clear();
        }
        *attempts.entry(client).or_default() += 1;
        Permit {
            connections: self.clone(),
            client,
            number,
        }
    }

    fn attempts(&self) -> MutexGuard<'_, HashMap<Client, usize>> {
        self.0
            .attempts
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn all(&self) -> MutexGuard<'_, Connections<Client, Connection>> {
        self.0.all.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Permit {
    /// Returns the permit, because the peer has shown a node's certificate.
    pub(crate) fn authenticated(self) {
        self.connections.attempts().remove(&self.client);
    }

    /// Counts bytes that were received or sent. If all connections together have too many, those
    /// with the most are closed.
    ///
    /// # Errors
    /// If this connection has been closed. What the kernel still has for it must not be read.
    pub(crate) fn count(&self, bytes: usize) -> io::Result<()> {
        let mut all = self.connections.all();
        all.get_mut(self.number)
            .ok_or(io::ErrorKind::ConnectionAborted)?
            .traffic += bytes;
        loop {
            let traffic = || {
                let open = all.starting_at(0);
                open.map(|(number, _, connection)| (connection.traffic, Reverse(number)))
            };
            let total: usize = traffic().map(|(bytes, _)| bytes).sum();
            let busiest = traffic().max().filter(|_| total > MAX_TRAFFIC);
            match busiest.and_then(|(_, Reverse(number))| all.remove(number)) {
                Some(connection) => connection.close(),
                None => return Ok(()),
            }
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.connections.all().remove(self.number);
        self.connections.0.left.notify_one();
    }
}

/// The connections of workers, by node ID. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct WorkerConnections(Arc<Mutex<Connections<String, ()>>>);

/// A counted connection of a worker. Dropping it ends the count.
pub(crate) struct WorkerConnection {
    all: WorkerConnections,
    number: u64,
}

impl WorkerConnections {
    /// Counts a new connection of a worker; `None` if it has too many already.
    pub(crate) fn admit(&self, node_id: String) -> Option<WorkerConnection> {
        let mut open = self.open();
        let count = open.count(&node_id) + 1;
        if count > MAX_PER_WORKER {
            return None;
        }
        if count == MAX_PER_WORKER {
            tracing::warn!(
                node = node_id,
                count,
                "a worker has too many connections to this manager: new ones are refused"
            );
        }
        let number = open.add(node_id, ());
        Some(WorkerConnection {
            all: self.clone(),
            number,
        })
    }

    fn open(&self) -> MutexGuard<'_, Connections<String, ()>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for WorkerConnection {
    fn drop(&mut self) {
        self.all.open().remove(self.number);
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::io::Read;
    use std::os::unix::net::UnixStream;

    use super::*;

    /// A connection, and its other end.
    fn connect() -> (OwnedFd, UnixStream) {
        let (own, other) = UnixStream::pair().expect("a pair");
        other.set_nonblocking(true).expect("it doesn't wait");
        (own.into(), other)
    }

    fn has_ended(mut other: &UnixStream) -> bool {
        other.read(&mut [0]).is_ok_and(|count| count == 0)
    }

    fn client(address: &str) -> Client {
        let address: IpAddr = address.parse().expect("an address");
        address.into()
    }

    /// Adds `count` connections of an address that nobody looks at.
    fn crowd(
        connections: &UnauthenticatedConnections,
        address: &str,
        count: usize,
        since: Instant,
    ) -> Vec<Permit> {
        let nothing = || OwnedFd::from(File::open("/dev/null").expect("a file"));
        (0..count)
            .map(|_| connections.enter(client(address), nothing(), since))
            .collect()
    }

    #[test]
    fn an_address_that_has_its_share_ends_its_own_connections() {
        let connections = UnauthenticatedConnections::default();
        let now = Instant::now();
        let greedy = client("192.0.2.1");
        let other = client("192.0.2.2");
        let (first, its_end) = connect();
        let (second, others_end) = connect();
        let _places = (
            connections.enter(other, second, now),
            connections.enter(greedy, first, now),
            crowd(&connections, "192.0.2.1", MAX_PER_ADDRESS - 2, now),
        );
        assert_eq!(connections.make_room(greedy, now), Ok(()));
        assert!(!has_ended(&its_end), "there was room for one more");
        let _last = crowd(&connections, "192.0.2.1", 1, now);
        assert_eq!(connections.make_room(other, now), Ok(()));
        assert!(!has_ended(&its_end), "others have shares of their own");
        assert_eq!(connections.make_room(greedy, now), Ok(()));
        assert!(has_ended(&its_end) && !has_ended(&others_end));
    }

    #[test]
    fn the_oldest_ends_when_there_is_no_room_and_it_has_had_its_time() {
        let connections = UnauthenticatedConnections::default();
        let now = Instant::now();
        let (first, its_end) = connect();
        let address = |number: usize| format!("192.0.2.{number}");
        let permit = connections.enter(client(&address(0)), first, now);
        let all = (1..=MAX_CONNECTIONS - 1)
            .map(|number| crowd(&connections, &address(number % 200), 1, now));
        let mut all: Vec<_> = all.collect();
        let new = client("198.51.100.1");
        assert_eq!(connections.make_room(new, now), Err(now + MIN_TIME));
        assert!(!has_ended(&its_end));
        assert_eq!(connections.make_room(new, now + MIN_TIME), Ok(()));
        assert!(has_ended(&its_end), "nobody waits for it any longer");
        all.extend([crowd(&connections, "198.51.100.1", 1, now)]);
        assert!(connections.make_room(new, now).is_err(), "full again");
        all.pop();
        assert_eq!(connections.make_room(new, now), Ok(()));
        drop((permit, all));
        assert!(connections.all().is_empty());
    }

    #[test]
    fn a_few_addresses_cannot_keep_others_waiting() {
        let connections = UnauthenticatedConnections::default();
        let now = Instant::now();
        let (oldest, its_end) = connect();
        let _node = connections.enter(client("198.51.100.1"), oldest, now);
        let _flood: Vec<_> = (1..MAX_CONNECTIONS)
            .map(|number| crowd(&connections, &format!("192.0.2.{}", number % 5), 1, now))
            .collect();
        assert_eq!(connections.make_room(client("198.51.100.2"), now), Ok(()));
        assert_eq!(connections.all().len(), MAX_CONNECTIONS - 1);
        assert!(!has_ended(&its_end));
    }

    #[test]
    fn many_addresses_that_keep_connecting_cannot_keep_others_waiting() {
        let connections = UnauthenticatedConnections::default();
        let now = Instant::now();
        let from_each = |count: usize| -> Vec<Vec<Permit>> {
            let addresses = (0..=255).map(|number| format!("192.0.2.{number}"));
            addresses
                .map(|address| crowd(&connections, &address, count, now))
                .collect()
        };
        let new = client("198.51.100.1");
        // Nodes may connect as often as they like.
        from_each(MAX_PROTECTED)
            .into_iter()
            .flatten()
            .for_each(Permit::authenticated);
        let nodes = from_each(2);
        assert_eq!(connections.make_room(new, now), Err(now + MIN_TIME));
        drop(nodes);
        drop(from_each(1));
        let _unauthenticated = from_each(2);
        assert_eq!(connections.make_room(new, now), Ok(()));
    }

    #[test]
    fn the_connection_with_the_most_traffic_ends_when_all_have_too_much() {
        let connections = UnauthenticatedConnections::default();
        let now = Instant::now();
        let (first, joining_end) = connect();
        let (second, greedy_end) = connect();
        let joining = connections.enter(client("192.0.2.1"), first, now);
        let greedy = connections.enter(client("192.0.2.2"), second, now);
        greedy.count(MAX_TRAFFIC - 10).expect("there is room");
        joining.count(10).expect("there is room");
        assert!(!has_ended(&greedy_end));
        joining.count(1).expect("the other one makes room");
        assert!(has_ended(&greedy_end) && !has_ended(&joining_end));
        assert!(greedy.count(1).is_err());
    }

    #[test]
    fn a_worker_has_no_more_than_its_share_of_connections() {
        let workers = WorkerConnections::default();
        let admit = |node: &str| workers.admit(node.to_owned());
        let mut held: Vec<_> = (0..MAX_PER_WORKER).filter_map(|_| admit("w1")).collect();
        assert!(held.len() == MAX_PER_WORKER && admit("w1").is_none());
        assert!(admit("w2").is_some(), "it has a share of its own");
        held.pop();
        assert!(admit("w1").is_some(), "one has ended");
    }
}
