//! Measures the round trips to the other members, and sets the member's clock by them.
//!
//! A member goes by its own longest round trip, or by that of its leader if that is longer. So a
//! follower never expects heartbeats more often than they are sent, and members that have all just
//! started need no leader to find timings with which they can elect one.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use prost::Message;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::clock::Clock;
use crate::config::Timings;
use crate::member::Member;
use crate::network::{Rpc, Transport};
use crate::record::{PingReply, PingRequest};

/// The pause between two pings of a member, and the same until it is measured and has a vote.
const PING_INTERVAL: Duration = Duration::from_secs(1);
const FIRST_PING_INTERVAL: Duration = Duration::from_millis(10);
/// The pause after a ping that has failed.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// How long a ping may take. The first one includes the handshakes of its connection.
const PING_TIMEOUT: Duration = Duration::from_secs(5);
/// The round trip is the shortest of so many pings. Handshakes, losses and a busy processor only
/// make single pings longer.
const SAMPLES: usize = 5;
/// How many pings it takes before the round trip counts.
const MIN_SAMPLES: usize = 3;

/// What a member knows about the ways to the others; clones share it.
#[derive(Clone)]
pub(crate) struct Distances {
    timings: Timings,
    clock: Clock,
    known: Arc<Mutex<Known>>,
    slowed: Arc<Notify>,
}

#[derive(Default)]
struct Known {
    /// The paths to the other members, by Raft ID.
    paths: BTreeMap<u64, Path>,
    /// The longest round trip of the last leader, unless that is this member.
    of_leader: Duration,
}

/// The way to another member.
#[derive(Clone, Debug, Default)]
pub(crate) struct Path {
    samples: VecDeque<Duration>,
    /// Whether the last ping was answered.
    answers: bool,
    /// The Raft IDs of the members that this one reaches, but the other one doesn't.
    pub(crate) missing: Vec<u64>,
    /// Whether the last attempt to send entries has failed.
    pub(crate) drops_entries: bool,
    /// The highest index at which the member has lacked an entry.
    pub(crate) lacked: Option<u64>,
}

impl Path {
    /// Returns the round trip, once it is measured.
    pub(crate) fn round_trip(&self) -> Option<Duration> {
        let shortest = self.samples.iter().min().copied();
        shortest.filter(|_| self.samples.len() >= MIN_SAMPLES)
    }

    fn is_reached(&self) -> bool {
        self.answers && self.round_trip().is_some()
    }
}

impl Known {
    fn own_longest(&self) -> Duration {
        let round_trips = self.paths.values().filter_map(Path::round_trip);
        round_trips.max().unwrap_or_default()
    }

    fn longest(&self) -> Duration {
        self.own_longest().max(self.of_leader)
    }
}

impl Distances {
    pub(crate) fn new(timings: Timings) -> Distances {
        Distances {
            timings,
            clock: Clock::new(),
            known: Arc::default(),
            slowed: Arc::default(),
        }
    }

    pub(crate) fn clock(&self) -> &Clock {
        &self.clock
    }

    /// Returns the round trip that the timings follow.
    pub(crate) fn longest(&self) -> Duration {
        self.known().longest()
    }

    /// Returns the real interval of heartbeats.
    pub(crate) fn heartbeat(&self) -> Duration {
        self.clock.real(self.timings.heartbeat)
    }

    pub(crate) fn path(&self, id: u64) -> Path {
        self.known().paths.get(&id).cloned().unwrap_or_default()
    }

    /// Notes the longest round trip of the leader, which is in each of its messages.
    pub(crate) fn follow(&self, of_leader: Duration) {
        self.change(|known| known.of_leader = of_leader);
    }

    /// Notes that this member leads, and returns the round trip for its messages.
    pub(crate) fn lead(&self) -> Duration {
        self.follow(Duration::ZERO);
        self.longest()
    }

    /// Notes whether a member has answered the entries that were sent to it.
    pub(crate) fn note_entries(&self, id: u64, is_answered: bool) {
        if let Some(path) = self.known().paths.get_mut(&id) {
            path.drops_entries = !is_answered;
        }
    }

    /// Notes that a member doesn't have the entry at this index.
    pub(crate) fn note_lack(&self, id: u64, index: u64) {
        let mut known = self.known();
        let path = known.paths.entry(id).or_default();
        path.lacked = path.lacked.max(Some(index));
    }

    /// Forgets all but these members.
    pub(crate) fn retain(&self, is_member: impl Fn(u64) -> bool) {
        self.change(|known| known.paths.retain(|id, _| is_member(*id)));
    }

    /// Returns when the clock has become much slower. A leader then has to tell its followers at
    /// once, before they miss its heartbeats.
    pub(crate) async fn slowed(&self) {
        self.slowed.notified().await;
    }

    /// Answers the ping of another member.
    pub(crate) fn answer(&self, request: &PingRequest) -> PingReply {
        let known = self.known();
        let mut missing = request.reached.clone();
        missing.retain(|id| !known.paths.get(id).is_some_and(Path::is_reached));
        PingReply { missing }
    }

    /// Pings a member until the future is dropped.
    pub(crate) async fn measure(
        self,
        transport: impl Transport,
        id: u64,
        member: Member,
        is_voter: bool,
    ) {
        loop {
            let reached = self.reached_except(id);
            let message = PingRequest { reached }.encode_to_vec();
            let sent = Instant::now();
            let answer = transport
                .call(&member, Rpc::Ping, message.into(), PING_TIMEOUT)
                .await;
            let reply = answer.ok().and_then(|bytes| PingReply::decode(bytes).ok());

            let pause = self.change(|known| {
                let path = known.paths.entry(id).or_default();
                path.answers = reply.is_some();
                let Some(reply) = reply else {
                    return RETRY_INTERVAL;
                };
                path.missing = reply.missing;
                path.samples.push_front(sent.elapsed());
                path.samples.truncate(SAMPLES);
                if is_voter && path.is_reached() {
                    PING_INTERVAL
                } else {
                    FIRST_PING_INTERVAL
                }
            });

            tokio::time::sleep(pause).await;
        }
    }

    fn reached_except(&self, except: u64) -> Vec<u64> {
        let known = self.known();
        let paths = known.paths.iter();
        let reached = paths.filter(|(id, path)| **id != except && path.is_reached());
        reached.map(|(id, _)| *id).collect()
    }

    fn change<T>(&self, change: impl FnOnce(&mut Known) -> T) -> T {
        let mut known = self.known();
        let before = known.longest();
        let result = change(&mut known);
        if known.longest() != before {
            let slowdown = self.timings.slowdown(known.longest());
            if slowdown > self.clock.set_slowdown(slowdown) * 1.25 {
                self.slowed.notify_one();
            }
        }
        result
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
