//! Whether the new tasks of an update fail more requests than the old ones.

use diagnosis::requests::Count;
use model::ResponseCounts;

/// Fewer failures prove nothing.
const MIN_FAILED: u64 = 5;
/// How many standard errors the rates must be apart. It is high, because the test is repeated every
/// second.
const MIN_Z: f64 = 4.0;

/// Returns all requests of a task.
pub(super) fn all_of(answers: ResponseCounts) -> Count {
    Count {
        total: answers.total,
        failed: answers.failed.min(answers.total),
    }
}

/// Returns the last requests of a task.
pub(super) fn recent_of(answers: ResponseCounts) -> Count {
    let total = answers.total.min(ResponseCounts::RECENT);
    Count {
        total,
        failed: answers.recently_failed.min(total),
    }
}

/// What the tasks of an update have answered.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Comparison {
    /// The old tasks, since they started.
    pub(super) before: Count,
    /// The old tasks, most recently. A database that is down makes them fail too.
    pub(super) old: Count,
    /// The new tasks.
    pub(super) new: Count,
}

impl Comparison {
    /// Whether the new rate is higher by more than `margin` percentage points.
    pub(super) fn is_worse(&self, margin: u32) -> bool {
        self.excess() > f64::from(margin) / 100.0
    }

    /// Whether it is worse, and chance doesn't explain that (two-proportion z-test). A quiet site
    /// has too few requests for that test, so it is enough if most fail where none did.
    pub(super) fn is_clearly_worse(&self, margin: u32) -> bool {
        let Comparison { before, old, new } = *self;
        let pooled = (before + new).rate();
        let sizes = 1.0 / before.total as f64 + 1.0 / new.total as f64;
        let standard_error = (pooled * (1.0 - pooled) * sizes).sqrt();

        let is_significant = before.total > 0 && self.excess() > MIN_Z * standard_error;
        let is_broken = old.failed == 0 && new.failed > new.total / 2;
        self.is_worse(margin) && new.failed >= MIN_FAILED && (is_significant || is_broken)
    }

    fn excess(&self) -> f64 {
        self.new.rate() - self.before.rate().max(self.old.rate())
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
            ("a quiet site", [(0, 1), (0, 1), (5, 5)], true),
            ("nothing to compare", [(0, 0), (0, 0), (9, 50)], false),
        ] {
            let [before, old, new] = counts.map(|(failed, total)| Count { total, failed });
            assert_eq!(
                Comparison { before, old, new }.is_clearly_worse(1),
                expected,
                "{what}"
            );
            assert!(!Comparison { before, old, new }.is_clearly_worse(100));
        }
    }
}
