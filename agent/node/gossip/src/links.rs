//! Finds the nodes that this one can't reach itself. SWIM counts them as alive as long as a third
//! node reaches them, but the packets of containers take no such detour.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use foca::{Header, Message};

use crate::member::Node;

/// After this many repetitions, the node is unreachable.
const MAX_REPEATS: u32 = 10;

/// The probes that have no direct answer yet, by the address of their receiver.
pub(crate) struct Links {
    unanswered: BTreeMap<SocketAddr, (Header<Node>, u32)>,
    /// How often a probe is repeated until the node itself answers.
    interval: Duration,
    due: Duration,
}

impl Links {
    pub(crate) fn new(interval: Duration) -> Links {
        Links {
            unanswered: BTreeMap::new(),
            interval,
            due: Duration::ZERO,
        }
    }

    pub(crate) fn sent(&mut self, datagram: &[u8]) {
        if let Some(probe) = header(datagram).filter(|it| matches!(it.message, Message::Ping(_))) {
            let to = probe.dst.address;
            let repeats = self.unanswered.get(&to).map_or(0, |(_, repeats)| *repeats);
            self.unanswered.insert(to, (probe, repeats));
        }
    }

    pub(crate) fn received(&mut self, datagram: &[u8]) {
        if let Some(answer) = header(datagram).filter(|it| matches!(it.message, Message::Ack(_))) {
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
        if now < self.due {
            return probes;
        }
        self.due = now + self.interval;
        self.unanswered.retain(|to, (probe, repeats)| {
            let Some(receiver) = current(*to) else {
                return false;
            };
            if probe.src != *own {
                (probe.src, probe.src_incarnation) = (own.clone(), 0);
            }
            probe.dst = receiver;
            *repeats = repeats.saturating_add(1);
            probes.extend(postcard::to_extend(&*probe, Vec::new()).map(|bytes| (*to, bytes)));
            true
        });
        probes
    }

    pub(crate) fn is_broken(&self, to: SocketAddr) -> bool {
        self.unanswered
            .get(&to)
            .is_some_and(|(_, repeats)| *repeats > MAX_REPEATS)
    }
}

fn header(datagram: &[u8]) -> Option<Header<Node>> {
    postcard::from_bytes(datagram).ok()
}
