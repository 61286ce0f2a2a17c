//! Whether the new tasks of an update fail more requests than the old ones. The leader of a cluster
//! and `minictl up` on one host both decide by this rule.

use std::ops::Add;

/// Fewer failures prove nothing.
const MIN_FAILED: u64 = 5;
/// How many standard errors the rates must be apart. It is high, because the test is repeated every
/// second.
const MIN_Z: f64 = 4.0;

/// A number of requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Requests {
    /// The number of all requests.
    pub total: u64,
    /// The number of requests that have failed.
    pub failed: u64,
}

impl Requests {
    /// Returns the requests that a counter has got since it showed `earlier`.
    pub fn since(self, earlier: Requests) -> Requests {
        Requests {
            total: self.total.saturating_sub(earlier.total),
            failed: self.failed.saturating_sub(earlier.failed),
        }
    }

    fn rate(self) -> f64 {
        self.failed as f64 / self.total.max(1) as f64
    }
}

impl Add for Requests {
    type Output = Requests;

    fn add(self, other: Requests) -> Requests {
        Requests {
            total: self.total.saturating_add(other.total),
            failed: self.failed.saturating_add(other.failed),
        }
    }
}

/// What the tasks of an update have answered.
#[derive(Clone, Copy, Debug, Default)]
pub struct Comparison {
    /// The old tasks, in the minutes before it.
    pub before: Requests,
    /// The old tasks, most recently. A database that is down makes them fail too.
    pub old: Requests,
    /// The new tasks.
    pub new: Requests,
}

impl Comparison {
    /// A sentence if the new rate is higher by more than `margin` percentage points, and chance
    /// doesn't explain that (two-proportion z-test).
    pub fn regression(&self, margin: u32) -> Option<String> {
        let old = self.before + self.old;
        let new = self.new;
        let pooled = (old + new).rate();
        let excess = new.rate() - old.rate().max(self.old.rate());
        let error =
            (pooled * (1.0 - pooled) * (1.0 / old.total as f64 + 1.0 / new.total as f64)).sqrt();
        let is_worse = old.total > 0
            && new.failed >= MIN_FAILED
            && excess > (f64::from(margin) / 100.0).max(MIN_Z * error);
        is_worse.then(|| {
            format!(
                "the new tasks failed {} of {} requests, and the old ones {} of {}",
                new.failed, new.total, old.failed, old.total
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clearly_higher_rate_is_a_regression() {
        for (what, counts, expected) in [
            ("broken", [(0, 20), (0, 0), (5, 5)], true),
            ("one page is broken", [(9, 9000), (1, 900), (50, 900)], true),
            ("too few", [(0, 9000), (0, 0), (4, 4)], false),
            (
                "within the margin",
                [(0, 90_000), (0, 900), (9, 1000)],
                false,
            ),
            ("chance", [(10, 100), (0, 0), (16, 100)], false),
            ("all fail now", [(0, 9000), (50, 50), (50, 50)], false),
            ("nothing to compare", [(0, 0), (0, 0), (50, 50)], false),
        ] {
            let [before, old, new] = counts.map(|(failed, total)| Requests { total, failed });
            assert_eq!(
                Comparison { before, old, new }.regression(1).is_some(),
                expected,
                "{what}"
            );
            assert_eq!(Comparison { before, old, new }.regression(100), None);
        }
    }
}
