//! Finds the nodes that this one can't reach itself. SWIM counts them as alive as long as a third
//! node reaches them, but the packets of containers take no such detour.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use foca::{Header, Message};

use crate::member::Node;

/// The first repetitions of a probe come so early that SWIM still takes their answer. Then a lost
/// packet causes no suspicion, also where there is no third node to ask.
const EARLY_REPEATS: u32 = 3;
/// After this many repetitions, the node is unreachable.
const MAX_REPEATS: u32 = EARLY_REPEATS + 9;

/// The probes that have no direct answer yet, by the address of their receiver.
pub(crate) struct Links {
    unanswered: BTreeMap<SocketAddr, Unanswered>,
    /// The interval of SWIM's probes.
    interval: Duration,
}

struct Unanswered {
    probe: Header<Node>,
    repeats: u32,
    /// When it is repeated next.
    due: Duration,
}

impl Links {
    pub(crate) fn new(interval: Duration) -> Links {
        Links {
            unanswered: BTreeMap::new(),
            interval,
        }
    }

    pub(crate) fn set_interval(&mut self, interval: Duration) {
        self.interval = interval;
    }

    pub(crate) fn sent(&mut self, now: Duration, datagram: &[u8]) {
        if let Some(probe) =
            header(datagram).filter(|header| matches!(header.message, Message::Ping(_)))
        {
            let to = probe.dst.address;
            let known = self.unanswered.get(&to);
            let repeats = known.map_or(0, |known| known.repeats);
            let due = known.map_or(now + pause(self.interval, 0), |known| known.due);
            self.unanswered.insert(
                to,
                Unanswered {
                    probe,
                    repeats,
                    due,
                },
            );
        }
    }

    /// Returns when the next probe is to be repeated.
    pub(crate) fn next_due(&self) -> Option<Duration> {
        self.unanswered
            .values()
            .map(|unanswered| unanswered.due)
            .min()
    }

    pub(crate) fn received(&mut self, datagram: &[u8]) {
        if let Some(answer) =
            header(datagram).filter(|header| matches!(header.message, Message::Ack(_)))
        {
            self.unanswered.remove(&answer.src.address);
        }
    }

    /// The probes to send again now. `current` gives the node that lives at an address, if any.
    pub(crate) fn repeat(
        &mut self,
        now: Duration,
        own: &Node,
        current: impl Fn(SocketAddr) -> Option<Node>,
    ) -> Vec<(SocketAddr, Vec<u8>)> {
        let mut probes = Vec::new();
        self.unanswered.retain(
            |to,
             Unanswered {
                 probe,
                 repeats,
                 due,
             }| {
                if now < *due {
                    return true;
                }
                let Some(receiver) = current(*to) else {
                    return false;
                };
                if probe.src != *own {
                    (probe.src, probe.src_incarnation) = (own.clone(), 0);
                }
                probe.dst = receiver;
                *repeats = repeats.saturating_add(1);
                *due = now + pause(self.interval, *repeats);
                probes.extend(postcard::to_vec(&*probe).map(|bytes| (*to, bytes)));
                true
            },
        );
        probes
    }

    pub(crate) fn is_broken(&self, to: SocketAddr) -> bool {
        self.unanswered
            .get(&to)
            .is_some_and(|unanswered| unanswered.repeats > MAX_REPEATS)
    }
}

/// Returns the time between a probe that was repeated so often and its next repetition.
fn pause(interval: Duration, repeats: u32) -> Duration {
    if repeats < EARLY_REPEATS {
        interval / 4
    } else {
        interval * 5 / 6
    }
}

fn header(datagram: &[u8]) -> Option<Header<Node>> {
    postcard::from_bytes(datagram).ok()
}
