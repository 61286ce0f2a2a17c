//! Decides when a problem is reported, and when its end is. Pure. Times are milliseconds since
//! 1970 (UTC). The state only changes when a problem comes, goes or is reported.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::system::doctor::finding::{Finding, UNCHECKED};

/// How long a problem is remembered after it has gone. If it comes back meanwhile, its times add
/// up.
const MEMORY_MS: i64 = 30 * 60_000;
/// The maximum number of queued notices. Older ones are only counted.
const MAX_QUEUED: usize = 100;
/// The maximum number of notices of one check that get an explanation, which takes time.
const MAX_EXPLAINED: usize = 5;
/// The maximum length of a text in a notice.
const MAX_CHARS: usize = 1500;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Tracker {
    /// By subject, and then by kind.
    pub(super) problems: BTreeMap<String, BTreeMap<String, Problem>>,
    /// What the webhook has not accepted yet, the oldest first.
    pub(super) queue: Vec<Notice>,
    /// The number of notices that did not fit into the queue.
    pub(super) omitted: usize,
    last_id: i64,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Problem {
    is_present: bool,
    /// When it last came or went.
    changed_ms: i64,
    /// For how long it was present before that, since it was last resolved.
    earlier_ms: i64,
    is_firing: bool,
    was_resolved: bool,
}

/// That problems of one subject have begun or ended. This is also the JSON of webhooks.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Notice {
    /// It grows, and stays the same if the notice is sent again.
    pub(super) id: i64,
    pub(super) time_ms: i64,
    pub(super) status: Status,
    pub(super) subject: String,
    pub(super) problems: Vec<String>,
    /// What `doctor` says.
    pub(super) text: String,
    /// What `why` says.
    pub(super) why: String,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Status {
    Firing,
    /// It fires again soon after it was resolved.
    Flapping,
    Resolved,
    #[default]
    Test,
}

impl Tracker {
    /// Takes the result of a check, and queues the notices that are due. `after_ms` is how long a
    /// problem must last. `explain` returns the text of `why` for a subject.
    pub(super) fn observe(
        &mut self,
        findings: &[Finding],
        after_ms: i64,
        now_ms: i64,
        explain: impl Fn(&str) -> String,
    ) {
        let mut found = BTreeMap::<&str, Vec<&Finding>>::new();
        let mut is_complete = true;
        for finding in findings.iter().filter(|it| !it.is_note) {
            found.entry(&finding.subject).or_default().push(finding);
            let known = self.problems.entry(finding.subject.clone()).or_default();
            for kind in &finding.kinds {
                known.entry(kind.clone()).or_default();
                is_complete &= kind != UNCHECKED;
            }
        }
        let of = |subject: &str| found.get(subject).into_iter().flatten();

        let mut due = BTreeMap::<(Status, String), Vec<String>>::new();
        self.problems.retain(|subject, known| {
            known.retain(|kind, problem| {
                let is_present = of(subject).any(|it| it.kinds.contains(kind));
                // A problem has not gone just because it could not be looked for.
                if !is_present && !is_complete {
                    return true;
                }
                if let Some(status) = problem.step(is_present, after_ms, now_ms) {
                    due.entry((status, subject.clone()))
                        .or_default()
                        .push(kind.clone());
                }
                is_present || now_ms - problem.changed_ms < MEMORY_MS
            });
            !known.is_empty()
        });

        let cut = |text: String| String::from_iter(text.chars().take(MAX_CHARS));
        for (number, ((status, subject), problems)) in due.into_iter().enumerate() {
            let mut notice = Notice {
                status,
                subject,
                problems,
                ..Notice::default()
            };
            if status != Status::Resolved {
                let texts = Vec::from_iter(of(&notice.subject).map(|it| it.problem.as_str()));
                notice.text = cut(texts.join("; "));
                if number < MAX_EXPLAINED {
                    notice.why = cut(explain(&notice.subject));
                }
            }
            self.push(notice, now_ms);
        }
    }

    /// Queues a notice, and returns its ID.
    pub(super) fn push(&mut self, notice: Notice, now_ms: i64) -> i64 {
        // With the time, IDs are not used again after alerts were switched off and on.
        self.last_id = now_ms.max(self.last_id + 1);
        self.queue.push(Notice {
            id: self.last_id,
            time_ms: now_ms,
            ..notice
        });
        if self.queue.len() > MAX_QUEUED {
            self.queue.remove(0);
            self.omitted += 1;
        }
        self.last_id
    }

    /// Removes what was queued in an earlier state, which the webhook has accepted.
    pub(super) fn acknowledge(&mut self, sent: &Tracker) {
        self.queue.retain(|it| it.id > sent.last_id);
        self.omitted = self.omitted.saturating_sub(sent.omitted);
    }
}

impl Problem {
    /// A word for people; `None` if it is only remembered.
    pub(super) fn state(&self) -> Option<&'static str> {
        match (self.is_firing, self.is_present) {
            (true, true) => Some("firing"),
            (true, false) => Some("recovering"),
            (false, true) => Some("pending"),
            (false, false) => None,
        }
    }

    /// Returns what has to be reported.
    fn step(&mut self, is_present: bool, after_ms: i64, now_ms: i64) -> Option<Status> {
        // The clock may have been set back, or be that of another leader.
        self.changed_ms = self.changed_ms.min(now_ms);
        if is_present != self.is_present {
            if self.is_present {
                self.earlier_ms += now_ms - self.changed_ms;
            }
            (self.is_present, self.changed_ms) = (is_present, now_ms);
        }
        let unchanged_ms = now_ms - self.changed_ms;
        let (begin, quiet_ms) = match self.was_resolved {
            false => (Status::Firing, after_ms.min(MEMORY_MS)),
            true => (Status::Flapping, MEMORY_MS),
        };
        if is_present && !self.is_firing && self.earlier_ms + unchanged_ms >= after_ms {
            self.is_firing = true;
            return Some(begin);
        }
        if !is_present && self.is_firing && unchanged_ms >= quiet_ms {
            (self.is_firing, self.was_resolved, self.earlier_ms) = (false, true, 0);
            return Some(Status::Resolved);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks once a minute with a limit of two, and goes on until all is quiet. Returns the minute
    /// and the content of each notice.
    fn notices(minutes: &str) -> Vec<String> {
        let mut tracker = Tracker::default();
        for (minute, letter) in (0..).zip(minutes.chars().chain(['.'; 31])) {
            let kinds: &[&str] = match letter {
                't' => &["tasks"],
                'v' => &["volume"],
                'b' => &["tasks", "volume"],
                '?' => &[UNCHECKED],
                _ => &[],
            };
            let finding = |kind: &&str| Finding::of("web", kind, format!("for {minute} minutes"));
            let found = Vec::from_iter(kinds.iter().map(finding).chain([Finding::note("starts")]));
            tracker.observe(&found, 120_000, minute * 60_000, str::to_owned);
        }
        assert!(tracker.problems.is_empty());
        let show = |it: &Notice| {
            format!(
                "{} {:?} {}",
                it.time_ms / 60_000,
                it.status,
                it.problems.join("+")
            )
        };
        tracker.queue.iter().map(show).collect()
    }

    #[test]
    fn a_problem_is_reported_when_it_lasts_and_when_it_has_ended() {
        for (minutes, expected) in [
            ("tt", ""),
            ("tttttt", "2 Firing tasks, 8 Resolved tasks"),
            ("ttt..t", "2 Firing tasks, 8 Resolved tasks"),
            ("t...t...t", "8 Firing tasks, 11 Resolved tasks"),
            ("bbb", "2 Firing tasks+volume, 5 Resolved tasks+volume"),
            (
                "vvvbbbv",
                "2 Firing volume, 5 Firing tasks, 8 Resolved tasks, 9 Resolved volume",
            ),
            ("ttt??", "2 Firing tasks, 7 Resolved tasks"),
            (
                "ttt...ttt",
                "2 Firing tasks, 5 Resolved tasks, 8 Flapping tasks, 39 Resolved tasks",
            ),
        ] {
            assert_eq!(notices(minutes).join(", "), expected, "{minutes}");
        }
    }

    #[test]
    fn an_hour_of_flapping_is_reported_in_at_most_four_notices() {
        for (down, up) in (1..=25).flat_map(|down| (1..=25).map(move |up| (down, up))) {
            let minutes = ("t".repeat(down) + &".".repeat(up)).repeat(30);
            let found = notices(&minutes[..60]);
            assert!(matches!(found.len(), 2 | 4), "{down} {up}: {found:?}");
        }
    }

    #[test]
    fn a_full_queue_counts_what_it_omits_and_keeps_what_was_not_sent() {
        let mut tracker = Tracker::default();
        let found = Vec::from_iter((0..130).map(|it| Finding::of(&it.to_string(), "disk", "")));
        tracker.observe(&found, 0, 0, str::to_owned);
        let sent = tracker.clone();
        assert_eq!((sent.queue.len(), sent.omitted), (100, 30));
        tracker.observe(&found, 0, 5000, str::to_owned);
        assert_eq!(tracker, sent, "nothing has to be stored");
        let id = tracker.push(Notice::default(), 0);
        tracker.acknowledge(&sent);
        assert_eq!(Vec::from_iter(tracker.queue.iter().map(|it| it.id)), [id]);
    }
}
