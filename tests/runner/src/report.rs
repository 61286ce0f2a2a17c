//! What a run of tests prints: each failure when it happens, and a summary at the end.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use crate::catalog::Test;

/// How many of the slowest tests the summary names.
const SLOWEST: usize = 10;

/// A test that takes at least this long gets a line of progress.
const WORTH_A_LINE: Duration = Duration::from_secs(1);

/// How many lines from the end of its debug log a failed test prints.
const DEBUG_LINES: usize = 200;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Passed,
    /// With the reason and the remedy.
    Skipped(String),
    /// With the way in which its process has ended.
    Failed(String),
}

/// A test that has ended.
pub(crate) struct Finished {
    pub(crate) test: Test,
    pub(crate) outcome: Outcome,
    pub(crate) took: Duration,
    /// Its standard output and standard error.
    pub(crate) output: String,
    /// What its `minictl` commands would have printed with `--debug`.
    pub(crate) debug_log: String,
}

/// The results so far. It displays as the summary.
#[derive(Default)]
pub(crate) struct Report {
    total: usize,
    passed: Vec<(Duration, String)>,
    /// The number of tests for each reason.
    skipped: BTreeMap<String, usize>,
    failed: Vec<Finished>,
    /// The time of the whole run.
    pub(crate) took: Duration,
}

impl Report {
    pub(crate) fn new(total: usize) -> Report {
        Report {
            total,
            ..Report::default()
        }
    }

    /// Counts a test, and prints it if it has failed or was slow.
    pub(crate) fn add(&mut self, finished: Finished) {
        let number = self.passed.len() + self.skipped_count() + self.failed.len() + 1;
        let seconds = finished.took.as_secs_f32();
        let progress = format!("{number:4}/{} {seconds:6.1} s", self.total);
        let id = finished.test.id();

        match &finished.outcome {
            Outcome::Passed => {
                if finished.took >= WORTH_A_LINE {
                    println!("{progress}  ok  {id}");
                }
                self.passed.push((finished.took, id));
            }
            Outcome::Skipped(reason) => *self.skipped.entry(reason.clone()).or_default() += 1,
            Outcome::Failed(how) => {
                println!("{progress}  FAILED  {id} ({how})\n{}", finished.output);
                self.failed.push(finished);
            }
        }
    }

    pub(crate) fn has_failures(&self) -> bool {
        !self.failed.is_empty()
    }

    pub(crate) fn has_skips(&self) -> bool {
        !self.skipped.is_empty()
    }

    fn skipped_count(&self) -> usize {
        self.skipped.values().sum()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.passed.len() > SLOWEST {
            let mut by_time: Vec<_> = self.passed.iter().collect();
            by_time.sort_by_key(|(took, _)| Reverse(*took));

            writeln!(f, "\nThe slowest tests:")?;
            for (took, id) in &by_time[..SLOWEST] {
                writeln!(f, "{:7.1} s  {id}", took.as_secs_f32())?;
            }
        }

        for failure in &self.failed {
            write_failure(f, failure)?;
        }

        writeln!(f)?;
        for failure in &self.failed {
            writeln!(f, "FAILED: make check TESTS={}", failure.test.id())?;
        }
        for (reason, count) in &self.skipped {
            writeln!(f, "{count} skipped, because {reason}")?;
        }
        writeln!(
            f,
            "{} passed, {} failed, {} skipped, in {} s",
            self.passed.len(),
            self.failed.len(),
            self.skipped_count(),
            self.took.as_secs()
        )
    }
}

fn write_failure(f: &mut fmt::Formatter<'_>, failure: &Finished) -> fmt::Result {
    let id = failure.test.id();

    let lines: Vec<&str> = failure.debug_log.lines().collect();
    let last = &lines[lines.len().saturating_sub(DEBUG_LINES)..];
    if !last.is_empty() {
        let share = format!("the last {} of {} lines", last.len(), lines.len());
        writeln!(
            f,
            "\n--- The debug log of {id}, {share}:\n{}",
            last.join("\n")
        )?;
    }

    writeln!(f, "\n--- The output of {id}:\n{}", failure.output.trim())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Tier;

    #[test]
    fn the_summary_counts_skips_apart_and_has_the_debug_log_of_a_failure() {
        let mut report = Report::new(4);
        for (name, outcome) in [
            ("a", Outcome::Passed),
            (
                "b",
                Outcome::Skipped("nft is missing; install it".to_owned()),
            ),
            (
                "c",
                Outcome::Skipped("nft is missing; install it".to_owned()),
            ),
            ("d", Outcome::Failed("exit status: 101".to_owned())),
        ] {
            report.add(Finished {
                test: Test::example(&format!("tests::{name}"), Tier::Quick),
                outcome,
                took: Duration::ZERO,
                output: format!("output of {name}\n"),
                debug_log: format!("log of {name}\n"),
            });
        }

        let expected = "
--- The debug log of tests::d, the last 1 of 1 lines:
log of d

--- The output of tests::d:
output of d

FAILED: make check TESTS=tests::d
2 skipped, because nft is missing; install it
1 passed, 1 failed, 2 skipped, in 0 s
";
        assert_eq!(report.to_string(), expected);
    }
}
