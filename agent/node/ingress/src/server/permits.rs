//! The limit on connections of clients. When it is reached, the client that has the most loses one:
//! no client can keep others out.
//!
//! A client is an IP address: behind a trusted proxy, that of the visitor.
//! Many users may share one (another proxy, an office), so it may use all
//! spare permits, but not for idle connections: each takes about 25 KB. Every additional request on
//! an HTTP/2 connection needs a permit too, because it costs as much as a connection.

use std::cmp::Reverse;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use connections::{Client, Connections};
use tokio::sync::Notify;
use tokio::task::AbortHandle;

use super::uploads::{UploadPermit, Uploads};
use crate::clock;
use crate::mutex::lock;
use crate::upload::Progress;

/// The sample size for an eviction: large enough to include a client with many connections.
const COMPARED: usize = 64;
/// A client that has more connections than this loses an idle one for each new one.
const SHARE: usize = 500;
/// So many connections are allowed however short memory is.
const FEW: usize = 64;

/// The permits of a process.
#[derive(Debug)]
pub(crate) struct Permits {
    most: usize,
    share: usize,
    open: Mutex<OpenConnections>,
    uploads: Uploads,
    many_in_use: Notify,
}

#[derive(Debug, Default)]
struct OpenConnections {
    connections: Connections<Client, Arc<Activity>>,
    /// The number at which the next comparison begins.
    hand: u64,
    /// The lower limit that applies while memory is short.
    reduced: Option<usize>,
}

/// What a connection is doing.
#[derive(Debug)]
pub(crate) struct Activity {
    requests: AtomicU32,
    /// When the last request had been answered, or the connection was made.
    since: AtomicU64,
    service: Mutex<Service>,
}

#[derive(Debug, Default)]
struct Service {
    task: Option<AbortHandle>,
    /// Its permit was given to another connection.
    is_over: bool,
}

/// The permit of a connection, released on drop.
#[derive(Debug)]
pub(crate) struct Permit {
    permits: Arc<Permits>,
    holder: Mutex<PermitHolder>,
    pub(crate) activity: Arc<Activity>,
}

/// Whom a permit counts against, and its number among all.
#[derive(Clone, Copy, Debug)]
struct PermitHolder {
    client: Client,
    number: u64,
}

impl Permits {
    pub(crate) fn new(most: usize) -> Self {
        Self {
            most,
            share: SHARE,
            open: Mutex::default(),
            uploads: Uploads::default(),
            many_in_use: Notify::new(),
        }
    }

    /// How many permits are in use.
    pub(crate) fn in_use(&self) -> usize {
        lock(&self.open).connections.len()
    }

    /// Waits until there are enough connections to need much memory.
    pub(crate) async fn many_in_use(&self) {
        while self.in_use() < FEW {
            self.many_in_use.notified().await;
        }
    }

    /// Takes back a quarter of the permits from the clients that have the most, and gives out no
    /// more than the rest until [`Permits::restore`].
    pub(crate) fn cut(&self) {
        let mut open = lock(&self.open);
        let kept = (open.connections.len() * 3 / 4).max(FEW).min(self.most);
        open.reduced = Some(kept);

        let connections = &mut open.connections;
        let mut ranked: Vec<_> = connections
            .starting_at(0)
            .map(|(number, client, _)| (connections.count(client), Reverse(number)))
            .collect();
        ranked.sort_unstable();
        let ended: Vec<_> = ranked
            .into_iter()
            .skip(kept)
            .filter_map(|(_, Reverse(number))| connections.remove(number))
            .collect();
        drop(open);

        for activity in ended {
            activity.end_connection();
        }
    }

    /// Ends the limit that [`Permits::cut`] has set.
    pub(crate) fn restore(&self) {
        lock(&self.open).reduced = None;
    }

    /// Whether the client with this address has its share or more.
    pub(crate) fn has_share(&self, address: IpAddr) -> bool {
        lock(&self.open).connections.count(&address.into()) >= self.share
    }

    /// Acquires a permit for this address. If none is left, evicts the longest idle connection of
    /// the client with the most. Returns `None` if nothing can be evicted: a client never evicts
    /// one that has fewer connections. A client over its share loses one of its own idle
    /// connections.
    pub(crate) fn acquire(self: &Arc<Self>, address: IpAddr) -> Option<Permit> {
        let activity = Arc::new(Activity {
            requests: AtomicU32::new(0),
            since: AtomicU64::new(clock::now()),
            service: Mutex::default(),
        });
        self.acquire_for(address.into(), activity, self.share)
    }

    fn acquire_for(
        self: &Arc<Self>,
        client: Client,
        activity: Arc<Activity>,
        share: usize,
    ) -> Option<Permit> {
        let mut open = lock(&self.open);
        let evicted = if open.connections.len() >= open.reduced.unwrap_or(self.most) {
            let number = open.find_evictable(client)?;
            Some(number)
        } else if open.connections.count(&client) >= share {
            open.longest_idle(client)
        } else {
            None
        };
        let ended = evicted.and_then(|number| open.connections.remove(number));
        let number = open.connections.add(client, activity.clone());
        if open.connections.len() == FEW {
            self.many_in_use.notify_one();
        }
        drop(open);
        if let Some(ended) = ended {
            ended.end_connection();
        }
        Some(Permit {
            permits: self.clone(),
            holder: Mutex::new(PermitHolder { client, number }),
            activity,
        })
    }
}

impl OpenConnections {
    /// Finds a connection to evict for this client: preferably an idle one whose client has at
    /// least as many, else a busy one whose client has more.
    fn find_evictable(&mut self, client: Client) -> Option<u64> {
        // Count the new one too.
        let own = self.connections.count(&client) + 1;
        self.pick(|holder, activity, count| {
            let count = if holder == client { own } else { count };
            let idle = activity.idle_ms();
            let may_end = (count, idle) > (own, None);
            may_end.then_some((idle.is_some(), count, idle))
        })
    }

    /// The connection of this client that has been idle for longest.
    fn longest_idle(&mut self, client: Client) -> Option<u64> {
        self.pick(|holder, activity, _| {
            let idle = activity.idle_ms();
            idle.filter(|_| holder == client)
        })
    }

    /// The connection with the highest rank in the next sample, skipping those without a rank.
    /// `rank` gets the connection's client, what the connection is doing, and how many its client
    /// has.
    fn pick<R: Ord>(
        &mut self,
        rank: impl Fn(Client, &Activity, usize) -> Option<R>,
    ) -> Option<u64> {
        let mut hand = self.hand;
        let compared = self.connections.starting_at(self.hand).take(COMPARED);
        let ranked = compared.filter_map(|(number, client, activity)| {
            hand = number + 1;
            let count = self.connections.count(client);
            Some((rank(*client, activity, count)?, number))
        });
        let found = ranked.max();
        self.hand = hand;
        found.map(|(_, number)| number)
    }
}

impl Activity {
    /// A request has come.
    pub(crate) fn begin_request(&self) {
        self.requests.fetch_add(1, Relaxed);
    }

    /// Notes that a request has been answered.
    pub(crate) fn end_request(&self) {
        self.since.store(clock::now(), Relaxed);
        self.requests.fetch_sub(1, Relaxed);
    }

    /// The number of requests in progress.
    pub(crate) fn requests(&self) -> u32 {
        self.requests.load(Relaxed)
    }

    /// The idle time in milliseconds; `None` during a request.
    pub(crate) fn idle_ms(&self) -> Option<u64> {
        let idle = clock::now().saturating_sub(self.since.load(Relaxed));
        (self.requests.load(Relaxed) == 0).then_some(idle)
    }

    /// Sets the task that serves the connection. An eviction aborts it.
    pub(crate) fn served_by(&self, task: AbortHandle) {
        let mut service = lock(&self.service);
        if service.is_over {
            task.abort();
        }
        service.task = Some(task);
    }

    fn end_connection(&self) {
        let mut service = lock(&self.service);
        service.is_over = true;
        if let Some(task) = service.task.take() {
            task.abort();
        }
    }
}

impl Permit {
    /// Counts the connection against a visitor, because a trusted proxy uses it for that one.
    pub(crate) fn pass_to(&self, visitor: IpAddr) {
        let client = visitor.into();
        let mut holder = lock(&self.holder);
        if holder.client != client {
            let connections = &mut lock(&self.permits.open).connections;
            if let Some(activity) = connections.remove(holder.number) {
                let number = connections.add(client, activity);
                *holder = PermitHolder { client, number };
            }
        }
    }

    /// Acquires a permit for an additional request of a visitor on this connection. Evicting it
    /// closes the connection.
    pub(crate) fn for_stream(&self, visitor: IpAddr) -> Option<Permit> {
        self.permits
            .acquire_for(visitor.into(), self.activity.clone(), usize::MAX)
    }

    /// Acquires a permit for larger buffers of this connection. It counts against the client's
    /// share like an idle connection.
    pub(crate) fn for_buffer(&self) -> Option<Permit> {
        let client = lock(&self.holder).client;
        self.permits
            .acquire_for(client, self.activity.clone(), self.permits.share)
    }

    /// Queues an upload of a visitor, which holds `held` bytes. Returns `None` if the visitor has
    /// too many.
    pub(crate) fn for_upload(
        &self,
        visitor: IpAddr,
        progress: Arc<Progress>,
        held: usize,
    ) -> Option<UploadPermit<'_>> {
        self.permits.uploads.add(visitor.into(), progress, held)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let number = lock(&self.holder).number;
        lock(&self.permits.open).connections.remove(number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Copy, Debug)]
    enum State {
        InUse,
        Quiet,
        LongQuiet,
    }
    use State::{InUse, LongQuiet, Quiet};

    #[test]
    fn the_client_with_the_most_permits_gives_one_up() {
        /// Checks which connection is evicted when `held` has all permits. `None` means the new one
        /// is refused.
        fn check(held: &[(u8, State)], comes: u8, expected: Option<usize>) {
            let permits = Arc::new(Permits::new(held.len()));
            let take = |client: u8| permits.acquire([192, 0, 2, client].into());
            let mut all = Vec::new();
            for (client, state) in held {
                let permit = take(*client).expect("a permit");
                match state {
                    InUse => permit.activity.begin_request(),
                    Quiet => permit.activity.since.store(u64::MAX, Relaxed),
                    LongQuiet => permit.activity.since.store(0, Relaxed),
                }
                all.push(permit);
            }
            let came = take(comes);
            let ended = all
                .iter()
                .position(|permit| lock(&permit.activity.service).is_over);
            assert_eq!(ended, expected, "{held:?} {comes}");
            assert_eq!(came.is_some(), expected.is_some(), "{held:?} {comes}");
            assert_eq!(lock(&permits.open).connections.len(), held.len());
            drop((all, came));
            assert!(lock(&permits.open).connections.is_empty());
        }
        // One client has all of them.
        check(&[(1, Quiet), (1, LongQuiet), (1, InUse)], 2, Some(1));
        check(&[(1, InUse), (1, InUse)], 2, Some(1));
        check(&[(1, InUse), (1, Quiet)], 1, Some(1));
        check(&[(1, InUse), (1, InUse)], 1, None);
        // It can't evict other clients.
        check(&[(1, InUse), (1, InUse), (2, LongQuiet)], 1, None);
        check(&[(1, InUse), (2, LongQuiet), (1, Quiet)], 1, Some(2));
        // Busy connections go last.
        check(&[(1, InUse), (2, Quiet), (1, InUse)], 3, Some(1));
        check(&[(1, Quiet), (2, LongQuiet), (1, InUse)], 3, Some(0));
        // All clients are tied.
        check(&[(1, Quiet), (2, LongQuiet), (3, InUse)], 4, Some(1));
        check(&[(1, InUse), (2, InUse)], 3, None);
    }

    #[test]
    fn a_client_that_has_more_than_its_share_loses_a_silent_one() {
        let permits = Arc::new(Permits {
            share: 2,
            ..Permits::new(10)
        });
        let take = |client: u8| {
            permits
                .acquire([192, 0, 2, client].into())
                .expect("a permit")
        };
        let is_over = |permit: &Permit| lock(&permit.activity.service).is_over;
        let other = take(2);
        let busy = take(1);
        let idle = take(1);
        busy.activity.begin_request();
        let third = take(1);
        third.activity.begin_request();
        assert!(is_over(&idle));
        // All its connections are busy.
        let fourth = take(1);
        assert!(
            ![&other, &busy, &third, &fourth]
                .map(is_over)
                .contains(&true)
        );
    }
}
