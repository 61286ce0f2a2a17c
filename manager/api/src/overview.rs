//! Helpers for the messages of `overview.proto`, shared by the leader and the dashboard. Pure.

use std::collections::{HashMap, VecDeque};
use std::ops::AddAssign;

pub use crate::v1::subject_ref::Subject;
pub use crate::v1::task_summary::Phase;
use crate::v1::{Fact, Link, SubjectRef, UsageSample};

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;

/// Samples are averaged by the minute once they are this old.
const RECENT_MS: i64 = 2 * MINUTE_MS;
/// The maximum number of histories of one kind of subject. Each takes about 4 KiB.
const MAX_HISTORIES: usize = 1000;

impl Phase {
    /// The word for people: `running`.
    pub fn name(self) -> &'static str {
        match self {
            Phase::Starting => "starting",
            Phase::Waiting => "waiting",
            Phase::Running => "running",
            Phase::Draining => "draining",
            Phase::Failed => "failed",
            Phase::Done => "done",
            Phase::Stopped => "stopped",
            Phase::Unknown => "unknown",
        }
    }
}

pub(crate) fn serialize_phase<S: serde::Serializer>(phase: &i32, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(Phase::try_from(*phase).unwrap_or(Phase::Unknown).name())
}

impl From<Subject> for SubjectRef {
    fn from(subject: Subject) -> Self {
        SubjectRef {
            subject: Some(subject),
        }
    }
}

impl Fact {
    /// A fact without a time.
    pub fn new(name: &str, value: impl ToString) -> Fact {
        Fact::at(name, value, 0)
    }

    /// A fact with a time, in milliseconds since 1970 (UTC).
    pub fn at(name: &str, value: impl ToString, at_ms: i64) -> Fact {
        Fact {
            name: name.to_owned(),
            value: value.to_string(),
            at_ms,
        }
    }
}

impl Link {
    /// A link to another subject.
    pub fn new(to: Subject, label: String) -> Link {
        Link {
            to: Some(to.into()),
            label,
            at_ms: 0,
        }
    }
}

/// Adds the usage; the time stays.
impl AddAssign for UsageSample {
    fn add_assign(&mut self, other: UsageSample) {
        self.cpus += other.cpus;
        self.memory_bytes += other.memory_bytes;
        self.network_bytes_per_second += other.network_bytes_per_second;
        self.requests_per_second += other.requests_per_second;
    }
}

/// The usage of the last hour, for at most 1,000 subjects of each kind. After two minutes, a minute
/// is one sample with its peaks.
#[derive(Debug, Default)]
pub struct Histories(HashMap<Subject, History>);

#[derive(Debug, Default)]
struct History {
    minutes: VecDeque<UsageSample>,
    recent: VecDeque<UsageSample>,
}

impl Histories {
    /// Records one moment. The samples of a subject that occurs more than once are added up.
    /// Subjects without a sample in the last hour are forgotten, and so are those that no longer
    /// `exist`.
    pub fn record(
        &mut self,
        now_ms: i64,
        samples: impl IntoIterator<Item = (Subject, UsageSample)>,
        exists: impl Fn(&Subject) -> bool,
    ) {
        let mut counts = HashMap::new();
        self.0.retain(|subject, history| {
            history.age(now_ms);
            let is_kept = history.samples().next().is_some() && exists(subject);
            *counts.entry(std::mem::discriminant(subject)).or_insert(0) += usize::from(is_kept);
            is_kept
        });
        for (subject, sample) in samples {
            if !self.0.contains_key(&subject) {
                let count = counts.entry(std::mem::discriminant(&subject)).or_insert(0);
                if *count == MAX_HISTORIES {
                    continue;
                }
                *count += 1;
            }
            let recent = &mut self.0.entry(subject).or_default().recent;
            match recent.back_mut() {
                Some(last) if last.at_ms == now_ms => *last += sample,
                _ => recent.push_back(UsageSample {
                    at_ms: now_ms,
                    ..sample
                }),
            }
        }
    }

    /// The samples of a subject, the oldest first.
    pub fn of(&self, subject: &Subject) -> Vec<UsageSample> {
        let history = self.0.get(subject).into_iter();
        history.flat_map(History::samples).copied().collect()
    }
}

impl History {
    fn samples(&self) -> impl Iterator<Item = &UsageSample> {
        self.minutes.iter().chain(&self.recent)
    }

    fn age(&mut self, now_ms: i64) {
        // The clock may have been set back.
        self.recent.retain(|sample| sample.at_ms < now_ms);
        while let Some(first) = self.recent.front() {
            let minute = first.at_ms / MINUTE_MS;
            if (minute + 1) * MINUTE_MS > now_ms - RECENT_MS {
                break;
            }
            let in_minute = |sample: &&UsageSample| sample.at_ms / MINUTE_MS == minute;
            let count = self.recent.iter().take_while(in_minute).count();
            let middle = UsageSample {
                at_ms: minute * MINUTE_MS + MINUTE_MS / 2,
                ..UsageSample::default()
            };
            let peaks = self
                .recent
                .drain(..count)
                .fold(middle, |peak, sample| UsageSample {
                    at_ms: peak.at_ms,
                    cpus: peak.cpus.max(sample.cpus),
                    memory_bytes: peak.memory_bytes.max(sample.memory_bytes),
                    network_bytes_per_second: peak
                        .network_bytes_per_second
                        .max(sample.network_bytes_per_second),
                    requests_per_second: peak.requests_per_second.max(sample.requests_per_second),
                });
            self.minutes.push_back(peaks);
        }
        let last_hour = now_ms - HOUR_MS..now_ms;
        self.minutes
            .retain(|sample| last_hour.contains(&sample.at_ms));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cpus(cpus: f32) -> UsageSample {
        UsageSample {
            cpus,
            ..UsageSample::default()
        }
    }

    #[test]
    fn a_day_of_samples_leaves_the_last_hour() {
        let mut histories = Histories::default();
        let web = Subject::Service("web".to_owned());
        let day_ms = 24 * HOUR_MS;
        for step in 1..=day_ms / 5000 {
            let two_tasks = [1.0, (step % 2) as f32].map(|used| (web.clone(), cpus(used)));
            histories.record(step * 5000, two_tasks, |_| true);
        }
        let samples = histories.of(&web);
        assert_eq!(samples.len(), 58 + 25);
        assert!(samples.is_sorted_by_key(|sample| sample.at_ms));
        assert_eq!(
            (samples[0].at_ms, samples[0].cpus),
            (day_ms - HOUR_MS + 30_000, 2.0)
        );
        assert_eq!(
            samples.last().map(|sample| (sample.at_ms, sample.cpus)),
            Some((day_ms, 1.0))
        );
        histories.record(day_ms + 2 * HOUR_MS, [], |_| true);
        assert!(histories.0.is_empty());
    }

    #[test]
    fn many_tasks_leave_room_for_services_and_for_later_tasks() {
        let mut histories = Histories::default();
        let task = |number: usize| Subject::Task(number.to_string());
        let web = Subject::Service("web".to_owned());
        let subjects = (0..3000).map(task).chain([web.clone()]);
        histories.record(1, subjects.map(|subject| (subject, cpus(1.0))), |_| true);
        assert_eq!((histories.0.len(), histories.of(&web).len()), (1001, 1));
        histories.record(2, [(task(2999), cpus(1.0))], |subject| *subject != task(0));
        assert_eq!(histories.of(&task(2999)).len(), 1);
    }
}
