//! What is left to do of a suite, and its summary.

use std::collections::BTreeMap;

use super::Part;
use super::results::ByStep;

/// A part that takes longer should be split.
const LONGEST_PART_SECONDS: u64 = 30 * 60;

/// The state of a step, in the order in which steps are run. After a commit, a run first finishes
/// what the last one has left, and only then repeats what has passed before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Status {
    NotRun,
    Failed,
    /// It has passed with other sources.
    Outdated,
    Passed,
}

pub(super) struct Progress {
    pub(super) results: ByStep,
    /// The hash of the current sources.
    pub(super) tree: String,
}

impl Progress {
    fn status(&self, step: &str) -> Status {
        match self.results.get(step) {
            None => Status::NotRun,
            Some(result) if !result.passed => Status::Failed,
            Some(result) if result.sources.tree != self.tree => Status::Outdated,
            Some(_) => Status::Passed,
        }
    }

    pub(super) fn steps_to_run<'a>(&self, steps: &[&'a str]) -> Vec<&'a str> {
        let mut left = steps.to_vec();
        left.retain(|step| self.status(step) != Status::Passed);
        left.sort_by_key(|step| self.status(step));
        left
    }

    /// Returns a table. The steps of a part that have the same result and commit share a row.
    pub(super) fn summary(&self, parts: &[Part]) -> String {
        let mut table = row(["PART", "RESULT", "COMMIT", "TIME", "STEPS"]);

        for part in parts {
            let mut groups: BTreeMap<(Status, String), Vec<String>> = BTreeMap::new();
            for step in &part.steps {
                let result = self.results.get(step);
                let commit = result.map_or("-".to_owned(), |result| result.sources.to_string());
                groups
                    .entry((self.status(step), commit))
                    .or_default()
                    .push(step.clone());
            }

            for ((status, commit), steps) in groups.iter().rev() {
                let time = match status {
                    Status::NotRun => "-".to_owned(),
                    _ => format!("{} s", self.seconds_of(steps)),
                };
                table += &row([&part.name, status.text(), commit, &time, &steps.join(", ")]);
            }
            if self.seconds_of(&part.steps) > LONGEST_PART_SECONDS {
                table += "  That is over 30 minutes; split this part in tests/runner/parts.toml.\n";
            }
        }
        table
    }

    fn seconds_of(&self, steps: &[String]) -> u64 {
        let results = steps.iter().filter_map(|step| self.results.get(step));
        results.map(|result| result.seconds).sum()
    }
}

impl Status {
    fn text(self) -> &'static str {
        match self {
            Status::NotRun => "not run",
            Status::Failed => "FAILED",
            Status::Outdated => "passed earlier",
            Status::Passed => "passed",
        }
    }
}

fn row([part, result, commit, time, steps]: [&str; 5]) -> String {
    format!("{part:13} {result:15} {commit:17} {time:>6}  {steps}\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::git::Sources;
    use crate::parts::results::StepResult;

    const STEPS: [&str; 5] = ["old", "good", "reworded", "bad", "new"];

    fn progress() -> Progress {
        let mut results = ByStep::new();
        for (step, passed, commit, tree) in [
            ("old", true, "c1", "before"),
            ("good", true, "c3", "now"),
            ("reworded", true, "c2", "now"),
            ("bad", false, "c3", "now"),
        ] {
            let sources = Sources {
                commit: commit.to_owned(),
                tree: tree.to_owned(),
                is_modified: false,
            };
            results.insert(
                step.to_owned(),
                StepResult {
                    passed,
                    seconds: 500,
                    sources,
                },
            );
        }

        Progress {
            results,
            tree: "now".to_owned(),
        }
    }

    #[test]
    fn a_run_continues_and_trusts_only_results_of_the_same_sources() {
        assert_eq!(progress().steps_to_run(&STEPS), ["new", "bad", "old"]);
    }

    #[test]
    fn the_summary_names_the_commit_of_each_result() {
        let part = Part {
            name: "host".to_owned(),
            steps: STEPS.map(str::to_owned).into(),
        };

        let expected = "\
PART          RESULT          COMMIT              TIME  STEPS
host          passed          c3                 500 s  good
host          passed          c2                 500 s  reworded
host          passed earlier  c1                 500 s  old
host          FAILED          c3                 500 s  bad
host          not run         -                      -  new
  That is over 30 minutes; split this part in tests/runner/parts.toml.
";
        assert_eq!(progress().summary(&[part]), expected);
    }
}
