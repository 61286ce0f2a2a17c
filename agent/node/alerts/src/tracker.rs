//! Decides when a problem is reported, and when its end is. Pure. The state only changes
//! when a problem comes, goes or is reported.

use std::collections::BTreeMap;
use std::time::Duration;

use diagnosis::{Kind, Problem, Subject};
use serde::{Deserialize, Serialize};
use spec::Timestamp;
use spec::duration::whole_millis;

/// How long a problem is remembered after it has gone. If it comes back meanwhile, its times add
/// up.
const MEMORY: Duration = Duration::from_mins(30);
/// The maximum number of queued notices. Older ones are only counted.
const MAX_QUEUED: usize = 100;
/// The maximum number of notices of one check that get the text of `why`, which is long.
const MAX_EXPLAINED: usize = 5;
/// The maximum length of a text in a notice.
const MAX_CHARS: usize = 1500;

/// Remembers the problems, and the notices that are still to be sent.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tracker {
    /// By subject, and then by kind.
    pub problems: BTreeMap<String, BTreeMap<String, AlertHistory>>,
    /// What the webhook has not accepted yet, the oldest first.
    pub(crate) queue: Vec<Notice>,
    /// The number of notices that did not fit into the queue.
    pub(crate) omitted: usize,
    last_id: i64,
}

/// How the problems of one subject and kind have come and gone.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct AlertHistory {
    is_present: bool,
    /// When it last came or went.
    #[serde(rename = "changed_ms")]
    changed_at: Timestamp,
    /// For how long it was present before that, since it was last resolved.
    earlier_ms: u64,
    is_firing: bool,
    was_resolved: bool,
    /// The most problems that were reported at once, since it last began to fire.
    reported: usize,
    /// Since when there are more than that.
    #[serde(rename = "more_since_ms")]
    more_since: Option<Timestamp>,
}

/// That problems of one subject have begun or ended, or a deployment has. This is also the JSON of
/// webhooks.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Notice {
    /// It grows, and stays the same if the notice is sent again.
    pub(crate) id: i64,
    #[serde(rename = "time_ms")]
    pub(crate) time: Timestamp,
    pub(crate) status: Status,
    pub(crate) subject: String,
    pub(crate) problems: Vec<String>,
    /// What `doctor` says.
    pub(crate) text: String,
    /// What `why` says.
    pub(crate) why: String,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Status {
    Firing,
    /// It fires again soon after it was resolved.
    Flapping,
    Resolved,
    /// A commit was deployed.
    Deployed,
    /// A commit was not deployed.
    Failed,
    #[default]
    Test,
}

/// What has become of the queued notices, by their IDs.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Receipt {
    pub(crate) accepted: Vec<i64>,
    /// The webhook has refused these, but accepted a later one.
    pub(crate) given_up: Vec<i64>,
    /// The number of omitted notices that the webhook was told of.
    pub(crate) omitted: usize,
}

impl Tracker {
    /// Takes a list of problems, and queues the notices that are due. `after` is how long a
    /// problem must last. `explain` returns the text of `why` for a subject.
    pub(crate) fn observe(
        &mut self,
        list: &[Problem],
        after: Duration,
        now: Timestamp,
        explain: impl Fn(&Subject) -> String,
    ) {
        let mut found = BTreeMap::<String, Vec<&Problem>>::new();
        // A webhook can't be told that it fails.
        for problem in list
            .iter()
            .filter(|problem| problem.needs_action() && problem.kind != Kind::Webhook)
        {
            let subject = problem.subject.to_string();
            let known = self.problems.entry(subject.clone()).or_default();
            known.entry(problem.kind.to_string()).or_default();
            found.entry(subject).or_default().push(problem);
        }
        let is_complete = list.iter().all(|problem| problem.kind != Kind::Unchecked);
        let of = |subject: &str| found.get(subject).into_iter().flatten();

        let mut due = BTreeMap::<(Status, String), Vec<String>>::new();
        self.problems.retain(|subject, known| {
            known.retain(|kind, problem| {
                let count = of(subject)
                    .filter(|found| found.kind.name() == kind)
                    .count();
                let is_present = count > 0;
                // A problem has not gone just because it could not be looked for.
                if !is_present && !is_complete {
                    return true;
                }
                let status = problem.step(is_present, after, now);
                if let Some(status) = problem.count(count, status, after, now) {
                    due.entry((status, subject.clone()))
                        .or_default()
                        .push(kind.clone());
                }
                is_present || now - problem.changed_at < MEMORY
            });
            !known.is_empty()
        });

        let cut = |text: String| text.chars().take(MAX_CHARS).collect::<String>();
        for (number, ((status, subject), problems)) in due.into_iter().enumerate() {
            let mut notice = Notice {
                status,
                subject,
                problems,
                ..Notice::default()
            };
            if status != Status::Resolved {
                let texts: Vec<String> = of(&notice.subject).map(ToString::to_string).collect();
                notice.text = cut(texts.join("; "));
                if number < MAX_EXPLAINED
                    && let Some(problem) = of(&notice.subject).next()
                {
                    notice.why = cut(explain(&problem.subject));
                }
            }
            self.push(notice, now);
        }
    }

    /// Returns the number of notices that have not reached the webhook.
    pub fn undelivered(&self) -> usize {
        self.queue.len() + self.omitted
    }

    /// Whether a problem was reported, and its end was not.
    pub(crate) fn is_firing(&self, problem: &Problem) -> bool {
        let of_subject = self.problems.get(&problem.subject.to_string());
        let course = of_subject.and_then(|kinds| kinds.get(problem.kind.name()));
        course.is_some_and(|course| course.is_firing)
    }

    /// Whether any problem was reported, and its end was not.
    pub(crate) fn has_firing(&self) -> bool {
        let mut courses = self.problems.values().flat_map(|kinds| kinds.values());
        courses.any(|course| course.is_firing)
    }

    /// Queues a notice, and returns its ID.
    pub(crate) fn push(&mut self, notice: Notice, now: Timestamp) -> i64 {
        // With the time, IDs are not used again after alerts were switched off and on.
        self.last_id = now.as_millis().max(self.last_id + 1);
        self.queue.push(Notice {
            id: self.last_id,
            time: now,
            ..notice
        });
        if self.queue.len() > MAX_QUEUED {
            self.queue.remove(0);
            self.omitted += 1;
        }
        self.last_id
    }

    /// Removes the notices that the webhook has accepted, and counts those that are given up as
    /// omitted.
    pub(crate) fn acknowledge(&mut self, receipt: &Receipt) {
        let is_done = |id| receipt.accepted.contains(&id) || receipt.given_up.contains(&id);
        self.queue.retain(|notice| !is_done(notice.id));
        self.omitted = self.omitted.saturating_sub(receipt.omitted) + receipt.given_up.len();
    }
}

impl AlertHistory {
    /// A word for people; `None` if it is only remembered.
    pub fn state(&self) -> Option<&'static str> {
        match (self.is_firing, self.is_present) {
            (true, true) => Some("firing"),
            (true, false) => Some("recovering"),
            (false, true) => Some("pending"),
            (false, false) => None,
        }
    }

    /// Returns what has to be reported.
    fn step(&mut self, is_present: bool, after: Duration, now: Timestamp) -> Option<Status> {
        // The clock may have been set back, or be that of another leader.
        self.changed_at = self.changed_at.min(now);
        if is_present != self.is_present {
            if self.is_present {
                self.earlier_ms += whole_millis(now - self.changed_at);
            }
            (self.is_present, self.changed_at) = (is_present, now);
        }
        let unchanged = now - self.changed_at;
        let (begin, quiet) = if self.was_resolved {
            (Status::Flapping, MEMORY)
        } else {
            (Status::Firing, after.min(MEMORY))
        };
        let earlier = Duration::from_millis(self.earlier_ms);
        if is_present && !self.is_firing && earlier + unchanged >= after {
            self.is_firing = true;
            return Some(begin);
        }
        if !is_present && self.is_firing && unchanged >= quiet {
            (self.is_firing, self.was_resolved, self.earlier_ms) = (false, true, 0);
            return Some(Status::Resolved);
        }
        None
    }

    /// Notes the number of problems after a [step](Self::step) with this `status`. It fires again
    /// if that has grown, or a problem that lasts would hide each later one of its kind.
    fn count(
        &mut self,
        count: usize,
        status: Option<Status>,
        after: Duration,
        now: Timestamp,
    ) -> Option<Status> {
        let has_grown = self.is_firing && count > self.reported.max(1);
        self.more_since = has_grown.then(|| self.more_since.unwrap_or(now));

        let has_lasted = self.more_since.is_some_and(|since| now - since >= after);
        let status = status.or(has_lasted.then_some(Status::Firing));
        if status.is_some() {
            self.reported = count;
            self.more_since = None;
        }
        status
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
            let kinds: &[Kind] = match letter {
                't' => &[Kind::Failing],
                'v' => &[Kind::Volume],
                'b' => &[Kind::Failing, Kind::Volume],
                'w' => &[Kind::Volume, Kind::Volume],
                '?' => &[Kind::Unchecked],
                _ => &[Kind::RolledBack, Kind::Webhook],
            };
            let problem =
                |kind: &Kind| Problem::new(Subject::Host, *kind, format!("for {minute} minutes"));
            let found: Vec<Problem> = kinds.iter().map(problem).collect();
            tracker.observe(
                &found,
                Duration::from_mins(2),
                Timestamp::from_secs(minute * 60),
                Subject::to_string,
            );
        }
        assert!(tracker.problems.is_empty());
        let show = |notice: &Notice| {
            format!(
                "{} {:?} {}",
                notice.time.as_secs() / 60,
                notice.status,
                notice.problems.join("+")
            )
        };
        tracker.queue.iter().map(show).collect()
    }

    #[test]
    fn a_problem_is_reported_when_it_lasts_and_when_it_has_ended() {
        for (minutes, expected) in [
            ("tt", ""),
            (
                "vvvwwwvwww",
                "2 Firing volume, 5 Firing volume, 12 Resolved volume",
            ),
            ("tttttt", "2 Firing failing, 8 Resolved failing"),
            ("ttt..t", "2 Firing failing, 8 Resolved failing"),
            ("t...t...t", "8 Firing failing, 11 Resolved failing"),
            ("bbb", "2 Firing failing+volume, 5 Resolved failing+volume"),
            (
                "vvvbbbv",
                "2 Firing volume, 5 Firing failing, 8 Resolved failing, 9 Resolved volume",
            ),
            ("ttt??", "2 Firing failing, 7 Resolved failing"),
            (
                "ttt...ttt",
                "2 Firing failing, 5 Resolved failing, 8 Flapping failing, 39 Resolved failing",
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
        let node = |number: u32| Subject::Node(diagnosis::Object::new("", &number.to_string()));
        let found: Vec<Problem> = (0..130)
            .map(|number| Problem::new(node(number), Kind::Disk, ""))
            .collect();
        tracker.observe(&found, Duration::ZERO, Timestamp::EPOCH, Subject::to_string);
        let sent = tracker.clone();
        assert_eq!((sent.queue.len(), sent.omitted), (100, 30));
        tracker.observe(
            &found,
            Duration::ZERO,
            Timestamp::from_secs(5),
            Subject::to_string,
        );
        assert_eq!(tracker, sent, "nothing has to be stored");
        let id = tracker.push(Notice::default(), Timestamp::EPOCH);
        tracker.acknowledge(&Receipt {
            accepted: sent.queue.iter().map(|notice| notice.id).collect(),
            given_up: Vec::new(),
            omitted: sent.omitted,
        });
        assert_eq!(
            tracker
                .queue
                .iter()
                .map(|notice| notice.id)
                .collect::<Vec<_>>(),
            [id]
        );
    }
}
