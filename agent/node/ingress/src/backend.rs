//! A backend task: its requests in flight and its idle connections.

use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::atomic::{
    AtomicBool, AtomicU8, AtomicU32, AtomicU64,
    Ordering::{Relaxed, SeqCst},
};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use connections::Client;
use tokio::sync::Notify;

use crate::clock;
use crate::config::{self, Protocol};
use crate::departure::Departure;
use crate::evidence::TaskEvidence;
use crate::log::FixedFields;
use crate::mutex::lock;
use crate::sender::{Sender, SharedConnection};
use crate::site::{Site, pseudonym};
use crate::stats::{BackendStats, Counters, SiteCounters};

/// Idle connections are closed after this time, before the five-second timeout that many servers
/// have.
const LONGEST_IDLE_MS: u64 = 4_000;
/// A request that can't be retried uses a new connection, or one that has been idle for at most
/// this long.
const FRESH_MS: u64 = 1_000;
/// How long a task is tried last after a failed connect.
const SUSPECT_MS: u64 = 1_000;
/// The least and the most time for which a task that refuses connections counts as starting.
const STARTING_MS: RangeInclusive<u64> = 5_000..=60_000;
/// The maximum of idle connections per task and thread.
const MOST_IDLE: usize = 256;

/// A task. It lives while a configuration or a request refers to it.
#[derive(Debug)]
pub(crate) struct Backend {
    pub(crate) id: String,
    pub(crate) address: SocketAddr,
    /// The hash of the name of its version. Tasks of one version have the same files.
    pub(crate) version: u64,
    pub(crate) log_fields: FixedFields,

    /// Its value in sticky cookies.
    pub(crate) cookie: String,
    ready: AtomicBool,
    tier: AtomicU8,
    suspect_until: AtomicU64,
    pub(crate) departure: Departure,
    /// Since when it has refused every connection; `u64::MAX` if it has not.
    refusing_since: AtomicU64,
    pub(crate) evidence: TaskEvidence,
    in_flight: AtomicU32,
    requests: AtomicU64,
    rate: Mutex<Rate>,
    is_removed: AtomicBool,
    removal: Notify,
    /// The connection pools, one per thread to avoid contention.
    pools: Box<[Pool]>,
}

#[derive(Debug, Default)]
struct Pool {
    idle: Mutex<VecDeque<Idle>>,
    shared: Mutex<HashMap<Client, Weak<SharedConnection>>>,
}

#[derive(Debug)]
struct Idle {
    sender: Sender,
    since: u64,
    until: u64,
}

#[derive(Debug, Default)]
struct Rate {
    seen: u64,
    per_second: f64,
}

/// Counts a request as in flight until dropped.
#[derive(Debug)]
pub(crate) struct Lease(Arc<Backend>);

impl Lease {
    pub(crate) fn backend(&self) -> &Arc<Backend> {
        &self.0
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.0.in_flight.fetch_sub(1, Relaxed);
    }
}

impl Backend {
    pub(crate) fn new(config: &config::Backend, threads: usize) -> Self {
        Self {
            id: config.id.clone(),
            address: config.address,
            version: BuildHasherDefault::<DefaultHasher>::new().hash_one(&config.names.version),
            log_fields: FixedFields::of([
                ("task", Some(&config.id)),
                ("task_name", config.names.name.as_ref()),
                ("version", config.names.version.as_ref()),
            ]),
            ready: AtomicBool::new(config.ready),
            tier: AtomicU8::new(config.tier),
            suspect_until: AtomicU64::new(0),
            departure: Departure::default(),
            refusing_since: AtomicU64::new(u64::MAX),
            evidence: TaskEvidence::default(),
            cookie: pseudonym(&config.id),
            in_flight: AtomicU32::new(0),
            requests: AtomicU64::new(0),
            rate: Mutex::default(),
            is_removed: AtomicBool::new(false),
            removal: Notify::new(),
            pools: (0..threads).map(|_| Pool::default()).collect(),
        }
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.ready.load(Relaxed)
    }

    /// Sets whether the task is ready. If it isn't, idle connections are closed now, and busy ones
    /// after their request.
    pub(crate) fn set_ready(&self, ready: bool) {
        self.ready.store(ready, Relaxed);
        if !ready {
            self.close_idle();
        }
    }

    pub(crate) fn set_tier(&self, tier: u8) {
        self.tier.store(tier, Relaxed);
    }

    /// Whether its sticky clients stay with it.
    pub(crate) fn keeps_clients(&self) -> bool {
        self.is_ready() && self.suspect_until.load(Relaxed) <= clock::now()
    }

    /// Marks the task as removed from the configuration.
    pub(crate) fn remove(&self) {
        self.is_removed.store(true, SeqCst);
        self.set_ready(false);
        self.removal.notify_waiters();
    }

    /// Whether it may be asked for a file that another version lacks, even if it is not ready.
    pub(crate) fn serves_files(&self) -> bool {
        self.departure.serves_files()
            && !self.is_removed.load(Relaxed)
            && self.suspect_until.load(Relaxed) <= clock::now()
    }

    /// Of the tasks of one version, that with the lowest rank is asked for a file.
    pub(crate) fn rank_for_files(&self) -> impl Ord + use<> {
        (
            !self.is_ready(),
            self.tier.load(Relaxed),
            self.in_flight.load(Relaxed),
        )
    }

    /// Waits until it is removed.
    pub(crate) async fn removed(&self) {
        let removal = self.removal.notified();
        if !self.is_removed.load(SeqCst) {
            removal.await;
        }
    }

    pub(crate) fn lease(self: &Arc<Self>) -> Lease {
        self.in_flight.fetch_add(1, Relaxed);
        self.requests.fetch_add(1, Relaxed);
        Lease(self.clone())
    }

    /// Records a failed connect.
    pub(crate) fn connect_failed(&self) {
        self.suspect_until.store(clock::now() + SUSPECT_MS, Relaxed);
    }

    /// Records that nothing listens on its port.
    pub(crate) fn refused(&self) {
        self.refusing_since.fetch_min(clock::now(), Relaxed);
    }

    /// Takes back what [`Backend::refused`] has recorded.
    pub(crate) fn forget_refusal(&self) {
        self.refusing_since.store(u64::MAX, Relaxed);
    }

    /// Whether it should get requests, but has refused the last connection.
    pub(crate) fn is_refusing(&self) -> bool {
        self.is_ready() && self.refusing_since.load(Relaxed) != u64::MAX
    }

    /// Whether it has done so for longer than a start may take. That is `wait_ms`, for which
    /// requests wait for it without failing.
    pub(crate) fn keeps_refusing(&self, wait_ms: u64) -> bool {
        let refusing_ms = clock::now().saturating_sub(self.refusing_since.load(Relaxed));
        self.is_ready() && refusing_ms > wait_ms.clamp(*STARTING_MS.start(), *STARTING_MS.end())
    }

    pub(crate) fn connected(&self) {
        self.forget_refusal();
        if self.suspect_until.load(Relaxed) != 0 {
            self.suspect_until.store(0, Relaxed);
        }
    }

    /// An idle connection, the one used last.
    pub(crate) fn take_idle(&self, thread: usize, only_fresh: bool) -> Option<Sender> {
        let mut pool = lock(&self.pools[thread].idle);
        if pool.is_empty() {
            return None;
        }
        let now = clock::now();
        while let Some(idle) = pool.pop_back() {
            if now >= idle.until || idle.sender.is_closed() {
                continue;
            }
            if only_fresh && now > idle.since + FRESH_MS {
                pool.push_back(idle);
                return None;
            }
            return Some(idle.sender);
        }
        None
    }

    /// Takes a connection back whose response has been read. `keep_ms` is the task's keep-alive
    /// timeout.
    pub(crate) fn put_idle(&self, thread: usize, sender: Sender, keep_ms: Option<u64>) {
        if !self.is_ready() || sender.is_closed() {
            return;
        }
        let keep = keep_ms.map_or(LONGEST_IDLE_MS, |keep| {
            keep.saturating_sub(FRESH_MS).min(LONGEST_IDLE_MS)
        });
        let mut pool = lock(&self.pools[thread].idle);
        if keep > 0 && pool.len() < MOST_IDLE {
            let since = clock::now();
            pool.push_back(Idle {
                sender,
                since,
                until: since + keep,
            });
        }
    }

    /// Returns the connection that the requests of a visitor share on this thread. It is closed
    /// after the last of them.
    pub(crate) fn shared(&self, thread: usize, visitor: Client) -> Arc<SharedConnection> {
        let mut shared = lock(&self.pools[thread].shared);
        shared.retain(|_, connection| connection.strong_count() > 0);
        shared
            .get(&visitor)
            .and_then(Weak::upgrade)
            .unwrap_or_else(|| {
                let connection = Arc::default();
                shared.insert(visitor, Arc::downgrade(&connection));
                connection
            })
    }

    /// Closes the idle connections of this thread.
    pub(crate) fn close_idle_of(&self, thread: usize) {
        lock(&self.pools[thread].idle).clear();
        lock(&self.pools[thread].shared).clear();
    }

    pub(crate) fn close_idle(&self) {
        for thread in 0..self.pools.len() {
            self.close_idle_of(thread);
        }
    }

    /// Closes expired idle connections. Call it every second.
    pub(crate) fn tick(&self) {
        if !self.is_ready() {
            // A connection may have been returned concurrently.
            self.close_idle();
        }
        let now = clock::now();
        for pool in &self.pools {
            lock(&pool.idle).retain(|idle| now < idle.until && !idle.sender.is_closed());
        }
        let mut rate = lock(&self.rate);
        let requests = self.requests.load(Relaxed);
        let fresh = requests - rate.seen;
        rate.seen = requests;
        #[expect(clippy::cast_precision_loss, reason = "requests of one second")]
        let fresh = fresh as f64;
        rate.per_second += (fresh - rate.per_second) * 0.2;
    }

    pub(crate) fn stats(&self) -> BackendStats {
        BackendStats {
            id: self.id.clone(),
            ready: self.is_ready(),
            serves_files: self.departure.serves_files(),
            requests: self.requests.load(Relaxed),
            in_flight: self.in_flight.load(Relaxed),
            answers: model::ResponseCounts {
                has_transfers: self.departure.has_transfers(),
                ..self.evidence.answers()
            },
            requests_per_second: lock(&self.rate).per_second,
        }
    }
}

/// Where the requests of a route go.
#[derive(Debug)]
pub(crate) struct Target {
    pub(crate) service: String,
    pub(crate) backends: Vec<Arc<Backend>>,
    /// See [`is_changing`](crate::proxy::files::is_changing).
    pub(crate) is_changing: bool,
    pub(crate) retries: u32,
    pub(crate) timeout: Duration,
    pub(crate) protocol: Protocol,
    pub(crate) counters: Arc<Counters>,
    pub(crate) traffic: Arc<SiteCounters>,
    pub(crate) log_fields: FixedFields,
    pub(crate) site: Arc<Site>,
    /// The port to which plain requests are redirected, as in [`config::Route`].
    pub(crate) tls_port: Option<u16>,
    pub(crate) thumbprint: String,
}

impl Target {
    /// Whether it can take a request that was checked and built for an `earlier` one.
    pub(crate) fn continues(&self, earlier: &Target) -> bool {
        self.protocol == earlier.protocol && self.site.admits_alike(&earlier.site)
    }
}

/// Picks the task for the next attempt. Prefers, in this order: verified, untried, ready,
/// no recent failed connect, lowest tier, fewest requests. Ties go to the first from `start` on.
/// A withdrawn task is never picked.
pub(crate) fn pick<'a>(
    backends: &'a [Arc<Backend>],
    tried: &[Arc<Backend>],
    start: usize,
) -> Option<&'a Arc<Backend>> {
    match backends.len() {
        0 => None,
        1 => backends
            .first()
            .filter(|only| !only.departure.is_withdrawn()),
        count => {
            let now = clock::now();
            (0..count)
                .map(|at| &backends[(at + start) % count])
                .filter(|backend| !backend.departure.is_withdrawn())
                .min_by_key(|backend| {
                    (
                        backend.evidence.is_unverified(),
                        tried
                            .iter()
                            .filter(|before| Arc::ptr_eq(before, backend))
                            .count(),
                        !backend.is_ready(),
                        backend.suspect_until.load(Relaxed) > now,
                        backend.tier.load(Relaxed),
                        backend.in_flight.load(Relaxed),
                    )
                })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn which_task_is_next() {
        /// Checks which backend is chosen. Each task is given as (ready, suspect, requests).
        fn check(
            tasks: &[(bool, bool, usize)],
            tried: &[usize],
            start: usize,
            expected: Option<usize>,
        ) {
            let mut leases = Vec::new();
            let backends: Vec<Arc<Backend>> = tasks
                .iter()
                .map(|(ready, suspect, requests)| {
                    let backend = Arc::new(Backend::new(
                        &config::Backend {
                            names: Default::default(),
                            role: Default::default(),
                            id: String::new(),
                            address: ([127, 0, 0, 1], 1).into(),
                            ready: *ready,
                            tier: 0,
                        },
                        1,
                    ));
                    if *suspect {
                        backend.connect_failed();
                    }
                    leases.extend((0..*requests).map(|_| backend.lease()));
                    backend
                })
                .collect();
            let before: Vec<_> = tried.iter().map(|at| backends[*at].clone()).collect();
            let picked = pick(&backends, &before, start).and_then(|picked| {
                backends
                    .iter()
                    .position(|backend| Arc::ptr_eq(backend, picked))
            });
            assert_eq!(picked, expected, "{tasks:?} {tried:?}");
            drop(leases);
            assert!(
                backends
                    .iter()
                    .all(|backend| backend.stats().in_flight == 0)
            );
        }
        const IDLE: (bool, bool, usize) = (true, false, 0);
        const BUSY: (bool, bool, usize) = (true, false, 3);
        const DRAINING: (bool, bool, usize) = (false, false, 0);
        const SUSPECT: (bool, bool, usize) = (true, true, 0);
        check(&[], &[], 5, None);
        check(&[DRAINING], &[], 5, Some(0));
        check(&[IDLE, IDLE, IDLE], &[], 0, Some(0));
        check(&[IDLE, IDLE, IDLE], &[], 2, Some(2));
        check(&[BUSY, IDLE], &[], 0, Some(1));
        check(&[BUSY, DRAINING], &[], 1, Some(0));
        check(&[BUSY, SUSPECT], &[], 1, Some(0));
        check(&[SUSPECT, DRAINING], &[], 1, Some(0));
        check(&[DRAINING, DRAINING], &[0], 0, Some(1));
        check(&[BUSY, IDLE, IDLE], &[1, 2], 0, Some(0));
        check(&[IDLE, DRAINING], &[0], 0, Some(1));
        check(&[IDLE, BUSY], &[0, 1, 0], 0, Some(1));
    }

    #[test]
    fn a_distant_task_is_picked_only_when_the_near_one_fails_or_drains() {
        let [near, far] = [0, 1].map(|tier| {
            let config = config::Backend {
                names: Default::default(),
                role: Default::default(),
                id: tier.to_string(),
                address: ([127, 0, 0, 1], 1).into(),
                ready: true,
                tier,
            };
            Arc::new(Backend::new(&config, 1))
        });
        let backends = [far.clone(), near.clone()];
        let picked = |tried: &[Arc<Backend>]| pick(&backends, tried, 0).unwrap().id.clone();
        let _busy = near.lease();
        assert_eq!(picked(&[]), near.id);
        assert_eq!(picked(std::slice::from_ref(&near)), far.id);
        near.set_ready(false);
        assert_eq!(picked(&[]), far.id);
    }

    #[test]
    fn requests_per_second_follow_what_comes() {
        let backend = Arc::new(Backend::new(
            &config::Backend {
                names: Default::default(),
                role: Default::default(),
                id: "t".to_owned(),
                address: ([127, 0, 0, 1], 1).into(),
                ready: true,
                tier: 0,
            },
            1,
        ));
        for _ in 0..30 {
            for _ in 0..100 {
                drop(backend.lease());
            }
            backend.tick();
        }
        let rate = backend.stats().requests_per_second;
        assert!((99.0..=100.0).contains(&rate), "{rate}");
        (0..30).for_each(|_| backend.tick());
        assert!(backend.stats().requests_per_second < 1.0);
    }
}
