//! Progress for logs and pipes: a line for each new state of a service, and for each new problem.
//! Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::RolloutState;

use crate::progress::{Progress, ServiceProgress};

/// The ordinary waits of a release are only worth a line after this time.
const PATIENCE: Duration = Duration::from_secs(10);

/// What was printed already.
#[derive(Debug, Default)]
pub(crate) struct PlainOutput {
    /// The last printed state of each service.
    states: BTreeMap<String, &'static str>,
    /// Printed problems by service, without times and counts.
    problems: BTreeSet<(String, String)>,
    /// The printed lines about the release.
    release_lines: BTreeSet<String>,
}

impl PlainOutput {
    /// The lines that are new, after the command has waited for the time that has `passed`.
    pub(crate) fn lines(&mut self, now: &Progress, passed: Duration) -> Vec<String> {
        let mut lines = Vec::new();
        let is_slow = passed >= PATIENCE;
        if let Some(release) = &now.release {
            let message = Some(release.message.as_str()).filter(|text| is_slow && !text.is_empty());
            for line in release.activity.into_iter().chain(message) {
                if self.release_lines.insert(line.to_owned()) {
                    lines.push(line.to_owned());
                }
            }
            if release.is_undone {
                return lines;
            }
        }

        let is_joint = now.release.as_ref().is_some_and(|release| release.is_joint);
        for service in &now.services {
            let name = &service.name;
            // Problems of a service that has converged or is being removed are over.
            for problem in service
                .problems
                .iter()
                .filter(|_| !service.converged && !service.leaving)
                .filter(|_| is_slow || !is_joint)
            {
                if self
                    .problems
                    .insert((name.clone(), without_numbers(&problem.detail)))
                {
                    lines.push(format!("{name}: {problem}"));
                }
            }
            let is_on_its_way = is_joint && service.rollout.is_some_and(RolloutState::moves);
            let Some(state) = outcome(service).filter(|_| !is_on_its_way) else {
                self.states.entry(name.clone()).or_insert("");
                continue;
            };
            let known = self.states.insert(name.clone(), state);
            let is_new = match known {
                // The initial state of an unchanged service isn't news.
                None => service.concerned,
                Some(known) => known != state,
            };
            if is_new {
                lines.push(format!("{name}: {} {state}", service.count()));
            }
        }
        let is_there = |name: &String| now.services.iter().any(|service| service.name == *name);
        let gone: Vec<String> = self
            .states
            .keys()
            .filter(|name| !is_there(name))
            .cloned()
            .collect();
        for name in gone {
            self.states.remove(&name);
            lines.push(format!("{name}: removed"));
        }
        lines
    }
}

/// The state of a service, if it is worth a line.
fn outcome(service: &ServiceProgress) -> Option<&'static str> {
    let is_shown = match service.rollout {
        _ if service.leaving => false,
        _ if service.converged => service.unproven.is_zero(),
        Some(RolloutState::Completed) | None => service.failed || service.failing,
        Some(_) => true,
    };
    is_shown.then(|| service.state())
}

/// The text without its clocks, which go on though nothing changes.
pub(crate) fn without_clocks(text: &str) -> String {
    without(text, |word| word.contains(':'))
}

/// The text without clocks and counts: `db service_healthy 1/2, 00:12` is no news after
/// `db service_healthy 0/2, 00:01`.
fn without_numbers(text: &str) -> String {
    without(text, |word| word.contains([':', '/']))
}

/// The text without words that are numbers of that kind.
fn without(text: &str, is_meant: impl Fn(&str) -> bool) -> String {
    let is_left = |word: &&str| {
        let word = word.trim_matches([',', ')', '(']);
        let is_number = word
            .chars()
            .all(|c| c.is_ascii_digit() || matches!(c, ':' | '/'));
        !(is_number && is_meant(word))
    };
    text.split(' ')
        .filter(is_left)
        .collect::<Vec<_>>()
        .join(" ")
}

#[cfg(test)]
mod tests {
    use model::{Reason, ReasonKind};

    use super::*;

    fn web(running: u64, problems: &[Reason]) -> ServiceProgress {
        ServiceProgress {
            name: "web".to_owned(),
            concerned: true,
            running,
            wanted: 2,
            converged: running == 2,
            problems: problems.to_vec(),
            ..ServiceProgress::default()
        }
    }

    fn progress(service: ServiceProgress) -> Progress {
        Progress {
            services: vec![service],
            ..Progress::default()
        }
    }

    /// One look after another, with the lines that each adds.
    fn check(looks: &[(ServiceProgress, &[&str])]) {
        let mut plain = PlainOutput::default();
        for (service, expected) in looks {
            let progress = progress(service.clone());
            assert_eq!(
                plain.lines(&progress, Duration::ZERO),
                *expected,
                "{progress:?}"
            );
        }
    }

    #[test]
    fn a_service_that_starts_is_one_line() {
        let unproven = ServiceProgress {
            unproven: Duration::from_secs(3),
            ..web(2, &[])
        };
        check(&[
            (web(0, &[]), &[]),
            (web(1, &[]), &[]),
            (unproven, &[]),
            (web(2, &[]), &["web: 2/2 running"]),
            (web(2, &[]), &[]),
        ]);
        let unchanged = ServiceProgress {
            concerned: false,
            ..web(2, &[])
        };
        check(&[(unchanged, &[])]);
    }

    #[test]
    fn an_obstacle_is_printed_once() {
        let gate = ReasonKind::Gate.with("db service_healthy 0/2, 00:01, deadline 04:59");
        let later = ReasonKind::Gate.with("db service_healthy 1/2, 00:13, deadline 04:47");
        let crash = ReasonKind::Obstacle.with("failed: task: non-zero exit (3)");
        let twice = Reason {
            tasks: 2,
            ..crash.clone()
        };
        let failing = ServiceProgress {
            failing: true,
            ..web(0, &[twice])
        };
        check(&[
            (
                web(0, &[gate]),
                &["web: waiting: db service_healthy 0/2, 00:01, deadline 04:59"],
            ),
            (web(0, &[later]), &[]),
            (web(0, &[crash]), &["web: failed: task: non-zero exit (3)"]),
            (web(1, &[]), &[]),
            (failing, &["web: 0/2 failing"]),
        ]);
    }

    #[test]
    fn the_start_and_the_end_of_an_update_are_printed() {
        let rolls = |state: RolloutState, converged: bool| ServiceProgress {
            rollout: Some(state),
            converged,
            failed: state == RolloutState::Paused,
            ..web(2, &[])
        };
        check(&[
            (rolls(RolloutState::Updating, false), &["web: 2/2 updating"]),
            (rolls(RolloutState::Updating, false), &[]),
            (rolls(RolloutState::Completed, true), &["web: 2/2 running"]),
        ]);
        check(&[
            (rolls(RolloutState::Updating, false), &["web: 2/2 updating"]),
            (
                rolls(RolloutState::Paused, false),
                &["web: 2/2 update paused"],
            ),
        ]);
    }

    #[test]
    fn the_removal_of_a_service_is_printed() {
        let mut plain = PlainOutput::default();
        let leaving = ServiceProgress {
            leaving: true,
            ..web(2, &[])
        };
        assert_eq!(
            plain.lines(&progress(leaving), Duration::ZERO),
            Vec::<String>::new()
        );
        assert_eq!(
            plain.lines(&Progress::default(), Duration::ZERO),
            ["web: removed"]
        );
        assert_eq!(
            plain.lines(&Progress::default(), Duration::ZERO),
            Vec::<String>::new()
        );
    }
}
