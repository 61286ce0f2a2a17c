//! The network: delays, losses and partitions.

use std::collections::{BTreeMap, BTreeSet};

use crate::rng::Rng;
use crate::wire::{Address, Message};

/// Simulated time, in milliseconds from the start.
pub(crate) type Time = u64;

/// Connections that are interrupted for a while.
#[derive(Clone, Debug)]
pub(crate) struct Cut {
    pub(crate) until: Time,
    /// Blocked (sender, receiver) pairs.
    pub(crate) pairs: BTreeSet<(u64, u64)>,
    /// Whether messages are delayed until the end instead of lost.
    pub(crate) holds: bool,
}

/// A time of bad weather.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Burst {
    pub(crate) until: Time,
    /// Messages lost, of a thousand.
    pub(crate) loss: u64,
    /// The maximum additional delay of a message, in milliseconds.
    pub(crate) delay: u64,
}

/// The network.
pub(crate) struct Network {
    rng: Rng,
    under_way: BTreeMap<(Time, u64), Message>,
    sent: u64,
    /// Normal loss of messages, per thousand.
    loss: u64,
    /// Requests between members that arrive twice, per thousand.
    twice: u64,
    /// The maximum normal delay of a message, in milliseconds.
    slowest: u64,
    /// Whether the members are on three continents.
    is_wide: bool,
    cuts: Vec<Cut>,
    bursts: Vec<Burst>,
}

/// The minimum delay of a message, in milliseconds. A message never arrives in the tick in which it
/// was sent.
pub(crate) const QUICKEST: u64 = 2;

/// The delays between a member and the middle of a wide network, in milliseconds, by its ID. The
/// round trips between different places are from 100 to 300 ms.
const DISTANCES: [u64; 3] = [10, 40, 110];

impl Network {
    pub(crate) fn new(mut rng: Rng, is_wide: bool) -> Self {
        Network {
            is_wide,
            loss: rng.pick(&[0, 0, 1, 5, 20]),
            twice: rng.pick(&[0, 0, 5, 20]),
            slowest: rng.pick(&[2, 4, 8, 20]),
            rng,
            under_way: BTreeMap::new(),
            sent: 0,
            cuts: Vec::new(),
            bursts: Vec::new(),
        }
    }

    pub(crate) fn cut(&mut self, cut: Cut) {
        self.cuts.push(cut);
    }

    pub(crate) fn burst(&mut self, burst: Burst) {
        self.bursts.push(burst);
    }

    /// Makes every message arrive from now on.
    pub(crate) fn heal(&mut self) {
        self.cuts.clear();
        self.bursts.clear();
        self.loss = 0;
        self.twice = 0;
    }

    fn cut_between(&self, message: &Message) -> Option<&Cut> {
        let (Address::Member(from), Address::Member(to)) = (message.from, message.to) else {
            return None;
        };
        self.cuts.iter().find(|cut| cut.pairs.contains(&(from, to)))
    }

    /// Takes a message from its sender.
    pub(crate) fn send(&mut self, now: Time, message: Message) {
        if self.cut_between(&message).is_some_and(|cut| !cut.holds) {
            return;
        }
        let bursts = self.bursts.iter();
        let (worst_loss, worst_delay) = bursts.fold((self.loss, 0), |(loss, delay), burst| {
            (loss.max(burst.loss), delay.max(burst.delay))
        });
        if self.rng.permille(worst_loss) {
            return;
        }
        let between_members = matches!(
            (message.from, message.to),
            (Address::Member(_), Address::Member(_))
        );
        if between_members && !message.is_answer() && self.rng.permille(self.twice) {
            let later = self.rng.between(QUICKEST, 300);
            self.put(now + later, message.clone());
        }
        let delay = self.rng.between(QUICKEST, self.slowest) + self.rng.between(0, worst_delay);
        self.put(now + delay + self.distance(&message), message);
    }

    pub(crate) fn is_wide(&self) -> bool {
        self.is_wide
    }

    fn distance(&self, message: &Message) -> u64 {
        let (Address::Member(from), Address::Member(to)) = (message.from, message.to) else {
            return 0;
        };
        let [from, to] = [from, to].map(|id| id as usize % DISTANCES.len());
        if self.is_wide && from != to {
            DISTANCES[from] + DISTANCES[to]
        } else {
            0
        }
    }

    fn put(&mut self, due: Time, message: Message) {
        self.sent += 1;
        self.under_way.insert((due, self.sent), message);
    }

    /// The next message that has arrived by now.
    pub(crate) fn arrived(&mut self, now: Time) -> Option<Message> {
        self.cuts.retain(|cut| cut.until > now);
        self.bursts.retain(|burst| burst.until > now);
        loop {
            let next = self.under_way.first_entry()?;
            if next.key().0 > now {
                return None;
            }
            let message = next.remove();
            match self.cut_between(&message) {
                None => return Some(message),
                Some(cut) if cut.holds => {
                    let after = cut.until;
                    let jitter = self.rng.between(0, 20);
                    self.put(after + jitter, message);
                }
                Some(_) => {}
            }
        }
    }
}

/// A random partition of the members.
pub(crate) fn partition(rng: &mut Rng, members: &[u64]) -> (&'static str, BTreeSet<(u64, u64)>) {
    let mut order = members.to_vec();
    rng.shuffle(&mut order);
    let mut pairs = BTreeSet::new();
    let both = |pairs: &mut BTreeSet<(u64, u64)>, one: u64, other: u64| {
        pairs.insert((one, other));
        pairs.insert((other, one));
    };
    let shape = rng.below(5);
    let half = order.len() / 2;
    match shape {
        0 => {
            let (alone, rest) = order.split_at(1);
            for other in rest {
                both(&mut pairs, alone[0], *other);
            }
            ("one alone", pairs)
        }
        1 => {
            let (left, right) = order.split_at(half);
            for one in left {
                for other in right {
                    both(&mut pairs, *one, *other);
                }
            }
            ("halves", pairs)
        }
        2 => {
            // Two sides with only one member in common.
            let (left, right) = order[1..].split_at(half.max(1).min(order.len() - 1));
            for one in left {
                for other in right {
                    both(&mut pairs, *one, *other);
                }
            }
            ("a bridge", pairs)
        }
        3 => {
            let from = order[0];
            let to = order[1];
            pairs.insert((from, to));
            ("one way, one pair", pairs)
        }
        _ => {
            let (alone, rest) = order.split_at(1);
            let outwards = rng.permille(500);
            for other in rest {
                pairs.insert(if outwards {
                    (alone[0], *other)
                } else {
                    (*other, alone[0])
                });
            }
            ("one way, one member", pairs)
        }
    }
}
