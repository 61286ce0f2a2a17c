//! The SWIM protocol without clock and sockets: messages and the time are inputs, messages to send
//! and the state of nodes are outputs.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::{NonZeroU8, NonZeroUsize};
use std::time::Duration;

use foca::{
    AccumulatingRuntime, Config, Foca, Incarnation, Member, NoCustomBroadcast, PeriodicParams,
    PostcardCodec, State, Timer,
};
use rand::rngs::SmallRng;

use crate::links::Links;
use crate::member::{Liveness, Node};
use crate::wire::{MAX_DATAGRAM, SEAL, mentioned_nodes};

/// The protocol state of a node.
pub(crate) struct Core {
    foca: Foca<Node, PostcardCodec, SmallRng, NoCustomBroadcast>,
    runtime: AccumulatingRuntime<Node>,
    /// Timers by due time, in the order in which they were set.
    timers: BTreeMap<(Duration, u64), Timer<Node>>,
    set: u64,
    links: Links,
    /// The interval of probes among nodes that are close to each other.
    interval: Duration,
    /// The factor by which all timers are stretched because some nodes are far away.
    slowdown: f64,
    /// Probes of `links` that are still to be sent.
    repeated: Vec<(SocketAddr, Vec<u8>)>,
}

/// How often each node probes another one by default. A dead node is suspected within a second.
pub const PROBE_INTERVAL: Duration = Duration::from_millis(300);

/// The interval lasts at least this many of the longest round trips. Within it, a probe has to be
/// repeated, and to take a detour over a third node.
const ROUND_TRIPS_PER_INTERVAL: u32 = 5;
/// Longer round trips are a sign of overload, and don't stretch the timers any further.
const MAX_ROUND_TRIP: Duration = Duration::from_secs(1);

fn config(interval: Duration) -> Config {
    let several = |number| NonZeroUsize::new(number).unwrap_or(NonZeroUsize::MIN);
    let every = |frequency, number| {
        Some(PeriodicParams {
            frequency,
            num_members: several(number),
        })
    };
    Config {
        probe_period: interval,
        // After this time without an answer, other nodes probe it too.
        probe_rtt: interval / 3,
        num_indirect_probes: several(3),
        max_transmissions: NonZeroU8::new(10).unwrap_or(NonZeroU8::MIN),
        // How long a suspected node can refute the suspicion.
        suspect_to_down_after: interval * 10 / 3,
        remove_down_after: Some(Duration::from_secs(24 * 3600)),
        max_packet_size: several(MAX_DATAGRAM - SEAL),
        notify_down_members: true,
        periodic_announce: every(Duration::from_secs(30), 1),
        periodic_announce_to_down_members: every(Duration::from_secs(5), 2),
        periodic_gossip: every(interval * 2 / 3, 3),
    }
}

impl Core {
    /// Creates the state for a node that probes another one in each `interval`.
    pub(crate) fn new(own: Node, interval: Duration, random: SmallRng) -> Self {
        Core {
            foca: Foca::new(own, config(interval), random, PostcardCodec),
            runtime: AccumulatingRuntime::new(),
            timers: BTreeMap::new(),
            set: 0,
            links: Links::new(interval),
            interval,
            slowdown: 1.0,
            repeated: Vec::new(),
        }
    }

    /// Adapts the timers to the longest round trip to another node.
    pub(crate) fn set_round_trip(&mut self, longest: Duration) {
        let needed = longest.min(MAX_ROUND_TRIP) * ROUND_TRIPS_PER_INTERVAL;
        self.slowdown = needed.div_duration_f64(self.interval).max(1.0);
        self.links.set_interval(self.interval.max(needed));
    }

    /// Returns the IDs of the other nodes that are not down, by address.
    pub(crate) fn live_nodes(&self) -> BTreeMap<SocketAddr, String> {
        let nodes = self.foca.iter_members().map(Member::id);
        let known = nodes.filter(|node| !node.id.is_empty());
        known.map(|node| (node.address, node.id.clone())).collect()
    }

    /// Returns when [`Core::tick`] has something to do next.
    pub(crate) fn next_due(&self) -> Option<Duration> {
        let timer = self.timers.keys().next().map(|(due, _)| *due);
        timer.into_iter().chain(self.links.next_due()).min()
    }

    /// Handles a message. Invalid ones are ignored, and so are those with a node whose life starts
    /// after `latest`, because no later life could replace it.
    pub(crate) fn receive(&mut self, now: Duration, latest: u64, message: &[u8]) {
        let nodes = mentioned_nodes(message).unwrap_or_default();
        if nodes.is_empty() || nodes.iter().any(|node| node.life > latest) {
            return;
        }
        self.refute(nodes.iter());
        self.links.received(message);
        let _ = self.foca.handle_data(message, &mut self.runtime);
        self.schedule(now);
    }

    /// Announces this node to an address.
    pub(crate) fn announce(&mut self, now: Duration, address: SocketAddr) {
        if address != self.foca.identity().address {
            let _ = self.foca.announce(Node::at(address), &mut self.runtime);
            self.schedule(now);
        }
    }

    /// Merges the members that another node knows. Ignores lives that start after `latest`.
    pub(crate) fn learn(&mut self, now: Duration, latest: u64, mut members: Vec<Member<Node>>) {
        members.retain(|member| member.id().life <= latest);
        self.refute(members.iter().map(Member::id));
        let _ = self
            .foca
            .apply_many(members.into_iter(), true, &mut self.runtime);
        self.schedule(now);
    }

    /// Starts a later life of this node if others know a later one at its address, for example
    /// after the clock was set back. The latest life wins.
    fn refute<'a>(&mut self, known: impl Iterator<Item = &'a Node>) {
        let own = self.foca.identity().clone();
        let others = known.filter(|node| node.address == own.address && **node != own);
        let latest = others.map(|node| node.life).max();
        if let Some(life) = latest.filter(|life| *life >= own.life) {
            let later = Node {
                life: life.saturating_add(1),
                ..own
            };
            // This only fails if the identity is the same.
            let _ = self.foca.change_identity(later, &mut self.runtime);
        }
    }

    /// Returns all known members, including this node.
    pub(crate) fn state(&self) -> Vec<Member<Node>> {
        let own = Member::alive(self.foca.identity().clone());
        let others = self.foca.iter_membership_state().cloned();
        others.chain([own]).collect()
    }

    /// Runs the timers that are due.
    pub(crate) fn tick(&mut self, now: Duration) {
        while let Some(first) = self.timers.first_entry()
            && first.key().0 <= now
        {
            let timer = first.remove();
            let suspected = match &timer {
                Timer::ChangeSuspectToDown {
                    member_id,
                    incarnation,
                    ..
                } => Some((member_id.clone(), *incarnation)),
                _ => None,
            };

            let _ = self.foca.handle_timer(timer, &mut self.runtime);
            if let Some((node, incarnation)) = suspected {
                self.clear_suspicion(node, incarnation);
            }
            self.schedule(now);
        }

        let current = |address| {
            let mut alive = self.foca.iter_members().map(Member::id);
            alive.find(|node| node.address == address).cloned()
        };
        self.repeated
            .extend(self.links.repeat(now, self.foca.identity(), current));
    }

    /// Removes a suspicion from before this node's current life, because no node will confirm or
    /// refute it. The node counts as alive, and is probed like any other.
    fn clear_suspicion(&mut self, node: Node, incarnation: Incarnation) {
        let suspicion = Member::new(node.clone(), incarnation, State::Suspect);
        let stands = {
            let mut members = self.foca.iter_membership_state();
            members.any(|member| *member == suspicion)
        };
        if stands {
            let alive = Member::new(node, incarnation.saturating_add(1), State::Alive);
            let _ = self
                .foca
                .apply_many([alive].into_iter(), false, &mut self.runtime);
        }
    }

    /// The next message to send.
    pub(crate) fn outgoing(&mut self, now: Duration) -> Option<(SocketAddr, Vec<u8>)> {
        let Some((to, message)) = self.runtime.to_send() else {
            return self.repeated.pop();
        };
        self.links.sent(now, &message);
        Some((to.address, message.to_vec()))
    }

    /// The liveness of the other nodes, by ID.
    pub(crate) fn liveness(&self) -> BTreeMap<String, Liveness> {
        let own = &self.foca.identity().id;
        let members = self.foca.iter_membership_state();
        // Earlier lives of this node are down, which does not matter for the current one.
        let known = members.filter(|member| !member.id().id.is_empty() && member.id().id != *own);

        let mut standings = BTreeMap::new();
        for member in known {
            let standing = match member.state() {
                State::Alive if self.links.is_broken(member.id().address) => Liveness::Unreachable,
                State::Alive => Liveness::Alive,
                State::Suspect => Liveness::Suspected,
                State::Down => Liveness::Down,
            };
            // A node that has returned with another address has the best state of its addresses.
            let known = standings.entry(member.id().id.clone()).or_insert(standing);
            *known = (*known).min(standing);
        }
        standings
    }

    fn schedule(&mut self, now: Duration) {
        while let Some((after, timer)) = self.runtime.to_schedule() {
            self.set += 1;
            self.timers
                .insert((now + after.mul_f64(self.slowdown), self.set), timer);
        }
        // Notifications are not needed, because the state is read directly.
        while self.runtime.to_notify().is_some() {}
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet, VecDeque};

    use foca::{Header, Message};
    use rand::{RngExt, SeedableRng};

    use super::*;

    /// The latest start of a life that is accepted.
    const LATEST: u64 = 1 << 40;

    /// Nodes on a network whose every message takes a millisecond, and where some are cut off.
    struct World {
        now: Duration,
        nodes: BTreeMap<SocketAddr, Core>,
        silent: BTreeSet<SocketAddr>,
        interval: Duration,
        /// What a message takes beyond that millisecond, and the share of those that are lost.
        delay: Duration,
        loss: f64,
        under_way: VecDeque<(Duration, SocketAddr, SocketAddr, Vec<u8>)>,
        random: SmallRng,
    }

    fn address(number: u16) -> SocketAddr {
        SocketAddr::from(([10, 0, (number >> 8) as u8, number as u8], 7946))
    }

    impl World {
        fn of(count: u16) -> Self {
            World::probing_every(PROBE_INTERVAL, count)
        }

        fn probing_every(interval: Duration, count: u16) -> Self {
            let mut world = World {
                now: Duration::ZERO,
                nodes: BTreeMap::new(),
                silent: BTreeSet::new(),
                interval,
                delay: Duration::ZERO,
                loss: 0.0,
                under_way: VecDeque::new(),
                random: SmallRng::seed_from_u64(0),
            };
            for number in 1..=count {
                world.begin(number, 1);
            }
            world.run(Duration::from_secs(5));
            world
        }

        fn begin(&mut self, number: u16, life: u64) {
            let own = Node {
                address: address(number),
                id: format!("n{number}"),
                life,
            };
            let mut core = Core::new(own, self.interval, SmallRng::seed_from_u64(number.into()));
            core.announce(self.now, address(1));
            self.nodes.insert(address(number), core);
        }

        fn run(&mut self, time: Duration) {
            let end = self.now + time;
            while self.now < end {
                self.now += Duration::from_millis(1);
                for (from, core) in &mut self.nodes {
                    core.tick(self.now);
                    while let Some((to, message)) = core.outgoing(self.now) {
                        if !self.random.random_bool(self.loss) {
                            self.under_way
                                .push_back((self.now + self.delay, *from, to, message));
                        }
                    }
                }
                while let Some((due, ..)) = self.under_way.front()
                    && *due <= self.now
                    && let Some((_, from, to, message)) = self.under_way.pop_front()
                {
                    let lost = self.silent.contains(&from) || self.silent.contains(&to);
                    if let Some(core) = self.nodes.get_mut(&to).filter(|_| !lost) {
                        core.receive(self.now, LATEST, &message);
                    }
                }
            }
        }

        fn seen(&self, by: u16, of: u16) -> Option<Liveness> {
            let standings = self.nodes[&address(by)].liveness();
            standings.get(&format!("n{of}")).copied()
        }

        /// Milliseconds until all other nodes see a node in this state.
        fn until(&mut self, of: u16, standing: Liveness, most: u64) -> u64 {
            let begun = self.now;
            loop {
                let waited = (self.now - begun).as_millis() as u64;
                let others: Vec<u16> = (1..=self.nodes.len() as u16)
                    .filter(|number| *number != of && !self.silent.contains(&address(*number)))
                    .collect();
                if others.iter().all(|by| self.seen(*by, of) == Some(standing)) {
                    return waited;
                }
                assert!(waited < most, "n{of} is not {standing:?} after {waited} ms");
                self.run(Duration::from_millis(10));
            }
        }
    }

    #[test]
    fn a_silent_node_is_suspected_and_then_down() {
        for count in [3, 5, 20] {
            let mut world = World::of(count);
            for of in 1..=count {
                for by in (1..=count).filter(|by| *by != of) {
                    assert_eq!(world.seen(by, of), Some(Liveness::Alive), "{by} sees {of}");
                }
            }
            world.silent.insert(address(2));
            let begun = world.now;
            let suspected = loop {
                world.run(Duration::from_millis(10));
                if world.seen(1, 2) != Some(Liveness::Alive) {
                    break (world.now - begun).as_millis();
                }
            };
            assert!(suspected <= 1000, "of {count} nodes: {suspected} ms");
            let down = world.until(2, Liveness::Down, 3000);
            assert!(down <= 2500, "of {count} nodes: {down} ms");
        }
    }

    #[test]
    fn a_node_that_returns_or_restarts_is_alive_again() {
        let mut world = World::of(4);
        world.silent.insert(address(3));
        world.until(3, Liveness::Down, 3000);
        world.silent.clear();
        world.until(3, Liveness::Alive, 15_000);
        world.begin(3, 9);
        world.until(3, Liveness::Alive, 15_000);
        world.run(Duration::from_secs(5));
        assert_eq!(world.seen(1, 3), Some(Liveness::Alive));
    }

    #[test]
    fn a_restarted_node_does_not_count_itself_as_down() {
        let mut world = World::of(3);
        // It is back before the others have noticed, so they still know its first life.
        let reported = world.nodes[&address(1)].state();
        world.begin(2, 9);
        let now = world.now;
        let back = world.nodes.get_mut(&address(2)).expect("it is there");
        back.learn(now, LATEST, reported);
        world.until(2, Liveness::Alive, 15_000);
        world.run(Duration::from_secs(3));
        assert_eq!(world.seen(2, 2), None);
        // It was frozen until the others counted it as down. It learns that and starts another
        // life.
        world.silent.insert(address(3));
        world.until(3, Liveness::Down, 3000);
        let reported = world.nodes[&address(1)].state();
        world.silent.clear();
        let now = world.now;
        let back = world.nodes.get_mut(&address(3)).expect("it is there");
        back.learn(now, LATEST, reported);
        for of in 1..=3 {
            world.until(of, Liveness::Alive, 15_000);
        }
        world.run(Duration::from_secs(3));
        assert_eq!(world.seen(3, 3), None);
    }

    #[test]
    fn a_host_that_joined_again_is_seen_with_any_clock() {
        let mut world = World::of(3);
        let own = Node {
            address: address(3),
            id: "again".to_owned(),
            life: 0,
        };
        let mut core = Core::new(own, PROBE_INTERVAL, SmallRng::seed_from_u64(9));
        core.announce(world.now, address(1));
        // As when they meet over TCP.
        core.learn(world.now, LATEST, world.nodes[&address(1)].state());
        world.nodes.insert(address(3), core);
        world.run(Duration::from_secs(10));
        for by in [1, 2] {
            let standings = world.nodes[&address(by)].liveness();
            assert_eq!(
                standings.get("again"),
                Some(&Liveness::Alive),
                "{standings:?}"
            );
        }
    }

    #[test]
    fn a_node_that_answers_does_not_stay_suspected() {
        let check = |life: u64, incarnation: Incarnation, state: State, is_believed: bool| {
            let mut world = World::of(3);
            let of = |number: u16, life: u64| Node {
                address: address(number),
                id: format!("n{number}"),
                life,
            };
            let reported = Member::new(of(2, life), incarnation, state);
            for to in [1, 3] {
                let header = Header {
                    src: of(99, 1),
                    src_incarnation: 0,
                    dst: of(to, 1),
                    message: Message::Gossip,
                };
                let mut message = postcard::to_vec(&header).expect("bytes");
                message.extend(1_u16.to_be_bytes());
                message.extend(postcard::to_vec(&reported).expect("bytes"));
                let now = world.now;
                let core = world.nodes.get_mut(&address(to)).expect("it is there");
                core.receive(now, LATEST, &message);
                core.learn(now, LATEST, vec![reported.clone()]);
                let seen = world.seen(to, 2);
                let is_alive = seen == Some(Liveness::Alive);
                assert_eq!(is_alive, !is_believed, "{reported:?}: {seen:?}");
            }
            world.until(2, Liveness::Alive, 10_000);
            world.run(Duration::from_secs(3));
            world.until(2, Liveness::Alive, 10_000);
        };
        check(1, Incarnation::MAX, State::Suspect, true);
        check(1, 0, State::Down, true);
        check(LATEST - 10, 0, State::Suspect, true);
        check(LATEST - 10, Incarnation::MAX, State::Down, true);
        check(LATEST + 1, 0, State::Suspect, false);
        check(u64::MAX, 0, State::Down, false);
    }

    #[test]
    fn invalid_messages_have_no_effect() {
        let mut world = World::of(3);
        for message in [&b""[..], b"x", &[0; 1400], &[255; 3000]] {
            let now = world.now;
            let core = world.nodes.get_mut(&address(1)).expect("it is there");
            core.receive(now, LATEST, message);
        }
        world.run(Duration::from_secs(2));
        assert_eq!(world.seen(1, 2), Some(Liveness::Alive));
        assert_eq!(world.seen(2, 1), Some(Liveness::Alive));
    }

    #[test]
    fn loss_at_a_distance_causes_no_suspicion_but_silence_does() {
        for count in [2, 3] {
            let mut world = World::of(count);
            for core in world.nodes.values_mut() {
                core.set_round_trip(Duration::from_millis(300));
            }
            world.run(Duration::from_secs(1));
            world.delay = Duration::from_millis(150);
            world.loss = 0.005;
            for _ in 0..12_000 {
                world.run(Duration::from_millis(100));
                assert_eq!(
                    [world.seen(1, 2), world.seen(2, 1)],
                    [Some(Liveness::Alive); 2]
                );
            }
            world.silent.insert(address(2));
            world.until(2, Liveness::Down, 12_000);
        }
    }

    #[test]
    fn a_longer_interval_gives_a_silent_node_more_time() {
        let mut world = World::probing_every(Duration::from_secs(2), 3);
        world.silent.insert(address(2));
        assert!(world.until(2, Liveness::Down, 20_000) > 6_000);
    }
}
