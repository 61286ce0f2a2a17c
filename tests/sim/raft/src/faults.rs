//! Random failures: their kinds, their times and their details.

use crate::network::Time;
use crate::rng::Rng;

/// A failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// A member loses power now.
    Crash,
    /// All members lose power at once.
    CrashAll,
    /// A member loses power during one of its next disk operations.
    CrashWithin(u64),
    /// The leader loses power, and is back before anybody has noticed.
    Flicker,
    /// A sync fails.
    SyncFails,
    /// Members are cut off from each other. The flag says whether messages are delayed instead of
    /// lost.
    Partition { holds: bool },
    /// Messages are lost and late.
    Burst,
    /// A member is frozen for a while. The flag says whether its clock continues.
    Freeze { clock_goes_on: bool },
    /// A member is added or removed.
    Membership,
    /// The leader hands over.
    HandOver,
    /// A member writes a snapshot.
    Snapshot,
}

/// Draws random failures.
pub(crate) struct FaultGenerator {
    rng: Rng,
    /// The relative frequency of each kind.
    weights: Vec<(Fault, u64)>,
    next: Time,
    /// Mean of the milliseconds between two.
    pace: u64,
}

impl FaultGenerator {
    /// Creates a generator. Each seed has its own frequencies. Some kinds are left out, so that
    /// others occur undisturbed.
    pub(crate) fn new(mut rng: Rng) -> Self {
        let kinds = [
            (Fault::Crash, 6),
            (Fault::CrashAll, 2),
            (Fault::CrashWithin(0), 6),
            (Fault::Flicker, 3),
            (Fault::SyncFails, 1),
            (Fault::Partition { holds: false }, 8),
            (Fault::Partition { holds: true }, 3),
            (Fault::Burst, 3),
            (
                Fault::Freeze {
                    clock_goes_on: true,
                },
                3,
            ),
            (
                Fault::Freeze {
                    clock_goes_on: false,
                },
                3,
            ),
            (Fault::Membership, 5),
            (Fault::HandOver, 4),
            (Fault::Snapshot, 2),
        ];
        let mut weights: Vec<(Fault, u64)> = kinds
            .into_iter()
            .map(|(kind, weight)| (kind, if rng.permille(300) { 0 } else { weight }))
            .collect();
        if weights.iter().all(|(_, weight)| *weight == 0) {
            weights[0].1 = 1;
        }
        FaultGenerator {
            pace: rng.pick(&[200, 400, 800, 1500]),
            rng,
            weights,
            next: 0,
        }
    }

    /// The failure that happens now, if any.
    pub(crate) fn strikes(&mut self, now: Time) -> Option<Fault> {
        if now < self.next {
            return None;
        }
        self.next = now + self.rng.between(1, self.pace * 2);
        let all: u64 = self.weights.iter().map(|(_, weight)| weight).sum();
        let mut left = self.rng.below(all);
        for (kind, weight) in &self.weights {
            if left < *weight {
                return Some(match kind {
                    Fault::CrashWithin(_) => Fault::CrashWithin(self.rng.below(25)),
                    other => *other,
                });
            }
            left -= weight;
        }
        None
    }

    /// How long a member is away after a crash.
    pub(crate) fn absence(&mut self) -> u64 {
        match self.rng.below(3) {
            0 => self.rng.between(2, 60),
            1 => self.rng.between(60, 600),
            _ => self.rng.between(600, 3000),
        }
    }

    /// The duration of a partition, a burst or a freeze.
    pub(crate) fn duration(&mut self) -> u64 {
        match self.rng.below(3) {
            0 => self.rng.between(20, 300),
            1 => self.rng.between(300, 1200),
            _ => self.rng.between(1200, 4000),
        }
    }
}
