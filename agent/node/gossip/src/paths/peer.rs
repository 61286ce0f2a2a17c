//! The rounds of probes to one node, and what they have shown.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::round_trip::RoundTrip;
use super::{Fault, OverlayLink, PathReport, Probe};

/// The pause between rounds while their results are known.
const INTERVAL: Duration = Duration::from_secs(4);
/// An answer may take this long, plus two round trips.
const PROBE_TIMEOUT: Duration = Duration::from_millis(450);
/// A probe that is missed in this many rounds in a row is a fault. Where one packet in ten is lost,
/// that happens by chance to one probe in 20,000.
const MAX_MISSES: u32 = 6;
/// The size of the small packet through an overlay link, in bytes.
const SMALL: u16 = 200;

pub(super) struct Peer {
    pub(super) node_id: String,
    round_trip: RoundTrip,
    round: u32,
    phase: Phase,
    /// How many greetings in a row got no answer.
    unanswered: u32,
    /// The links that the last round has tested.
    links: Vec<OverlayLink>,
    /// How often in a row each probe of the last round was missed; `None` before the first round.
    misses: Option<BTreeMap<Probe, u32>>,
    /// The largest size that has passed each link that loses full-size packets.
    largest: BTreeMap<String, u16>,
    /// Whether the node says that the overlay loses its packets to this one.
    loses_its_packets: bool,
}

enum Phase {
    /// The next round begins at this time.
    Idle { until: Duration },
    /// The greeting is under way.
    Greeted { until: Duration },
    /// The probes are under way. Each is true when it has arrived.
    Probing {
        until: Duration,
        probes: BTreeMap<Probe, bool>,
    },
}

impl Peer {
    pub(super) fn new(node_id: String) -> Peer {
        Peer {
            node_id,
            round_trip: RoundTrip::default(),
            round: 0,
            phase: Phase::Idle {
                until: Duration::ZERO,
            },
            unanswered: 0,
            links: Vec::new(),
            misses: None,
            largest: BTreeMap::new(),
            loses_its_packets: false,
        }
    }

    pub(super) fn estimate(&self) -> Duration {
        self.round_trip.estimate()
    }

    /// Returns when the next round is due; `None` during a round.
    pub(super) fn next_round(&self) -> Option<Duration> {
        match self.phase {
            Phase::Idle { until } => Some(until),
            Phase::Greeted { .. } | Phase::Probing { .. } => None,
        }
    }

    pub(super) fn test_soon(&mut self) {
        if let Phase::Idle { until } = &mut self.phase {
            *until = Duration::ZERO;
        }
    }

    /// Begins a round, and returns its number.
    pub(super) fn begin_round(&mut self, now: Duration) -> u32 {
        self.round = self.round.wrapping_add(1);
        self.phase = Phase::Greeted {
            until: self.deadline(now),
        };
        self.round
    }

    /// Notes the answer to a greeting, which may be that of an earlier round.
    pub(super) fn welcomed(&mut self, after: Duration, loses_its_packets: bool) {
        self.round_trip.add(after);
        self.loses_its_packets = loses_its_packets;
        self.unanswered = 0;
    }

    /// Returns the probes to send after the greeting of this round was answered.
    pub(super) fn send_probes(
        &mut self,
        now: Duration,
        round: u32,
        links: Vec<OverlayLink>,
        mut probes: BTreeSet<Probe>,
    ) -> BTreeSet<Probe> {
        if round != self.round || !matches!(self.phase, Phase::Greeted { .. }) {
            return BTreeSet::new();
        }
        let mut searching = BTreeSet::new();
        for link in &links {
            probes.extend([through(link, SMALL), through(link, link.mtu)]);
            if self.misses_of(&through(link, link.mtu)) > 1
                && self.misses_of(&through(link, SMALL)) == 0
            {
                let largest = *self.largest.entry(link.name.clone()).or_insert(SMALL);
                let sizes = sizes_above(largest).filter(|size| *size < link.mtu);
                searching.extend(sizes.map(|size| through(link, size)));
            } else {
                self.largest.remove(&link.name);
            }
        }
        self.links = links;
        self.phase = Phase::Probing {
            until: self.deadline(now),
            probes: probes.iter().map(|probe| (probe.clone(), false)).collect(),
        };
        probes.append(&mut searching);
        probes
    }

    pub(super) fn arrived(&mut self, round: u32, probe: Probe) {
        if let Probe::Overlay { link, size } = &probe
            && let Some(largest) = self.largest.get_mut(link)
        {
            *largest = (*largest).max(*size);
        }
        if round == self.round
            && let Phase::Probing { probes, .. } = &mut self.phase
            && let Some(has_arrived) = probes.get_mut(&probe)
        {
            *has_arrived = true;
        }
    }

    /// Ends the round if it is complete or its time is up.
    pub(super) fn end_round(&mut self, now: Duration) {
        let is_in_doubt = match &self.phase {
            Phase::Greeted { until } if *until <= now => {
                self.unanswered = self.unanswered.saturating_add(1);
                self.unanswered < MAX_MISSES
            }
            Phase::Probing { until, probes }
                if *until <= now || probes.values().all(|&arrived| arrived) =>
            {
                let count = |(probe, &has_arrived): (&Probe, &bool)| {
                    let misses = self.misses_of(probe).saturating_add(1);
                    (probe.clone(), if has_arrived { 0 } else { misses })
                };
                self.misses = Some(probes.iter().map(count).collect());
                !self.is_tested()
            }
            _ => return,
        };
        let until = if is_in_doubt { now } else { now + INTERVAL };
        self.phase = Phase::Idle { until };
    }

    /// Returns whether the overlay loses packets on their way to the node.
    pub(super) fn loses_packets(&self) -> bool {
        self.links.iter().any(|link| self.fault_of(link).is_some())
    }

    pub(super) fn report(&self) -> PathReport {
        let failed = self.misses.iter().flatten();
        let failed = failed.filter(|(_, misses)| **misses >= MAX_MISSES);
        let of_ports = failed.filter_map(|(probe, _)| match *probe {
            Probe::Tcp { port } => Some(Fault::TcpPort(port)),
            Probe::Udp { port } => Some(Fault::UdpPort(port)),
            Probe::Overlay { .. } => None,
        });
        let of_links = self.links.iter().filter_map(|link| self.fault_of(link));
        PathReport {
            round_trip: self.round_trip.measured(),
            steady_round_trip: self.round_trip.steady(),
            is_tested: self.is_tested(),
            faults: of_ports.chain(of_links).collect(),
            is_broken: self.loses_packets() || self.loses_its_packets,
        }
    }

    fn fault_of(&self, link: &OverlayLink) -> Option<Fault> {
        if self.misses_of(&through(link, SMALL)) >= MAX_MISSES {
            Some(Fault::Overlay(link.port))
        } else if self.misses_of(&through(link, link.mtu)) >= MAX_MISSES {
            let largest = self.largest.get(&link.name);
            Some(Fault::Size(largest.copied().unwrap_or(SMALL)))
        } else {
            None
        }
    }

    fn is_tested(&self) -> bool {
        let is_known = |misses: &u32| *misses == 0 || *misses >= MAX_MISSES;
        let misses = self.misses.as_ref();
        self.round_trip.measured().is_some()
            && misses.is_some_and(|misses| misses.values().all(is_known))
    }

    fn misses_of(&self, probe: &Probe) -> u32 {
        let misses = self.misses.as_ref().and_then(|misses| misses.get(probe));
        misses.copied().unwrap_or(0)
    }

    fn deadline(&self, now: Duration) -> Duration {
        now + PROBE_TIMEOUT + self.round_trip.estimate() * 2
    }
}

fn through(link: &OverlayLink, size: u16) -> Probe {
    Probe::Overlay {
        link: link.name.clone(),
        size: size.min(link.mtu),
    }
}

/// Returns the sizes to try above one that passes. Each round finds one more hexadecimal digit of
/// the limit, and a lost packet only costs another round.
fn sizes_above(passing: u16) -> impl Iterator<Item = u16> {
    let steps = [1, 0x10, 0x100].into_iter();
    steps.flat_map(move |step| (1..0x10).map(move |count| passing.saturating_add(step * count)))
}
