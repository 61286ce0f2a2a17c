//! Decides whether the visitors whose requests fail at a task are enough to blame it. Pure.

use connections::Client;

/// The sum of [`Reputation::weight`] at which failures count.
const ENOUGH: u32 = 6;
/// For how long a visitor's failure supports those of others.
const WINDOW_MS: u64 = 10 * 60_000;

/// What the past says about a request and its visitor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reputation {
    /// No request of this kind has ever worked.
    UnknownRequest,
    /// Requests of its kind have worked, but this very request not repeatedly for this visitor.
    Newcomer,
    /// The very same request has worked for this visitor. Its kind has also worked at this task, or
    /// lately for others.
    Regular,
    /// The same request has worked for this visitor, but only at other tasks. No other visitor
    /// sends similar requests.
    OnlyUser,
}

impl Reputation {
    fn weight(self) -> u32 {
        match self {
            Reputation::UnknownRequest => 0,
            Reputation::Newcomer => ENOUGH / 3,
            Reputation::Regular => ENOUGH / 2,
            Reputation::OnlyUser => ENOUGH,
        }
    }
}

/// The last visitors whose requests have failed, the oldest first.
#[derive(Debug, Default)]
pub(super) struct FailedVisitors(Vec<FailedVisitor>);

#[derive(Debug)]
struct FailedVisitor {
    visitor: Client,
    weight: u32,
    at: u64,
}

impl FailedVisitors {
    /// Notes a failure at a time of [`crate::clock`], and returns whether it counts.
    pub(super) fn confirm(&mut self, visitor: Client, reputation: Reputation, now: u64) -> bool {
        let weight = reputation.weight();
        if weight == 0 {
            return false;
        }

        self.0
            .retain(|failed| failed.visitor != visitor && now < failed.at + WINDOW_MS);
        if self.0.len() >= ENOUGH as usize {
            self.0.remove(0);
        }
        self.0.push(FailedVisitor {
            visitor,
            weight,
            at: now,
        });
        self.0.iter().map(|failed| failed.weight).sum::<u32>() >= ENOUGH
    }
}

/// The last requests to a task, if they have all failed.
#[derive(Debug, Default)]
pub(super) struct Streak {
    failures: u64,
    /// The first few of their visitors.
    visitors: Vec<Client>,
    /// The task's count of other requests. Comparing that costs those requests no lock.
    successes: u64,
    last_failure_at: u64,
}

impl Streak {
    const MIN_FAILURES: u64 = 10;
    const MIN_VISITORS: usize = 3;
    const MAX_PAUSE_MS: u64 = 30 * 60_000;

    /// Notes a failure at a time of [`crate::clock`], after the task has had so many `successes`.
    pub(super) fn extend(&mut self, visitor: Client, successes: u64, now: u64) {
        if self.has_ended(successes, now) {
            *self = Streak {
                successes,
                ..Streak::default()
            };
        }

        self.failures += 1;
        self.last_failure_at = now;
        if self.visitors.len() < Self::MIN_VISITORS && !self.visitors.contains(&visitor) {
            self.visitors.push(visitor);
        }
    }

    /// Returns the number of its failures, or 0 if they are too few or from too few visitors.
    pub(super) fn length(&self, successes: u64, now: u64) -> u64 {
        let is_telling =
            self.failures >= Self::MIN_FAILURES && self.visitors.len() >= Self::MIN_VISITORS;
        if is_telling && !self.has_ended(successes, now) {
            self.failures
        } else {
            0
        }
    }

    fn has_ended(&self, successes: u64, now: u64) -> bool {
        successes != self.successes || now >= self.last_failure_at + Self::MAX_PAUSE_MS
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    #[test]
    fn a_streak_needs_several_visitors_and_ends_with_one_success() {
        for (visitors, requests, expected) in [(1, 99, 0), (2, 99, 0), (3, 9, 0), (3, 12, 12)] {
            let mut streak = Streak::default();
            for turn in 0..requests {
                streak.extend(IpAddr::from([192, 0, 2, turn % visitors]).into(), 7, 0);
            }

            assert_eq!(streak.length(7, 0), expected);
            assert_eq!(streak.length(8, 0), 0);
            assert_eq!(streak.length(7, Streak::MAX_PAUSE_MS), 0);
        }
    }

    #[test]
    fn one_visitor_decides_only_where_there_is_no_other() {
        // So many visitors take turns at 12 requests, with this pause; so many of them count.
        for (reputation, visitors, pause_ms, expected) in [
            (Reputation::UnknownRequest, 12, 0, 0),
            (Reputation::Newcomer, 2, 0, 0),
            (Reputation::Newcomer, 3, 0, 10),
            (Reputation::Newcomer, 3, WINDOW_MS, 0),
            (Reputation::Regular, 1, 0, 0),
            (Reputation::Regular, 2, 0, 11),
            (Reputation::OnlyUser, 1, WINDOW_MS, 12),
        ] {
            let mut failed_visitors = FailedVisitors::default();
            let counted = (0..12).filter(|turn| {
                let visitor = IpAddr::from([192, 0, 2, turn % visitors]);
                failed_visitors.confirm(visitor.into(), reputation, u64::from(*turn) * pause_ms)
            });
            assert_eq!(counted.count(), expected, "{reputation:?} {visitors}");
        }
    }
}
