//! Decides what is due for the backups of a volume, and what needs a person.
//!
//! A stored time that lies in the future shows that a clock has jumped, and what depends on it
//! is due at once.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::backup::record::{Backup, Cause, Failure, Outcome, Report, SafetyOverride};
use crate::backup::subject::BackupSubject;
use spec::Timestamp;
use spec::duration::rough;
use spec::schedule::Schedule;
use spec::units::decimal;

const MINUTE: Duration = Duration::from_mins(1);
const DAY: Duration = Duration::from_hours(24);

/// The pause before work that has failed is tried again.
const RETRY_AFTER: Duration = Duration::from_mins(15);

/// How far the clocks of two leaders may differ without counting as a jump.
const SKEW: Duration = Duration::from_secs(5);

/// A repository is divided into this many parts, and one is read back each day.
pub const PARTS: u32 = 28;

/// When a volume is backed up and tried out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The [`Schedule`] of its backups.
    pub cron: String,
    /// How they are tried out.
    #[serde(default)]
    pub drill: Drill,
    /// The mounts of its services that need no backup, by their paths in the containers.
    #[serde(default)]
    pub without: Vec<String>,
}

/// How a backup is tried out with the image of its service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Drill {
    /// The [`Schedule`] of drills; `None` if only a person begins them.
    pub schedule: Option<String>,
    /// A shell command that must succeed in the container.
    pub check: Option<String>,
    /// How long the container may take to become healthy and to pass its check.
    pub timeout: Option<Duration>,
}

/// The kinds of work on the backups of a volume, the most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BackupJob {
    /// Try a new destination, so that a mistake doesn't wait for the schedule.
    Probe,
    /// Make a backup.
    BackUp,
    /// Read a part of the repository, to find damage.
    ReadBack,
    /// Restore the last backup, and start the service's image on it.
    Drill,
}

impl BackupJob {
    /// All jobs, the most urgent first.
    pub const ALL: [BackupJob; 4] = [
        BackupJob::Probe,
        BackupJob::BackUp,
        BackupJob::ReadBack,
        BackupJob::Drill,
    ];
}

/// How the backups of a volume have gone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct History {
    /// Since when backups go to the current destination.
    #[serde(rename = "since_ms")]
    pub since: Timestamp,
    /// The instant that the last good backup shows; `None` before the first.
    #[serde(rename = "good_ms")]
    pub last_good: Option<Timestamp>,
    /// When the last attempt has ended; `None` before the first.
    #[serde(rename = "tried_ms")]
    pub tried_at: Option<Timestamp>,
    /// Why that has failed; `None` if it hasn't.
    pub failure: Option<Failure>,
    /// The damage that was found since the last good backup.
    pub damage: Option<Attempt>,
    /// The last backup of full size, while the new ones are only a fraction of that.
    pub shrunk_from: Option<Backup>,
    /// The last backup that was read back.
    pub verified: Option<Verification>,
    /// The last backup that has passed a drill.
    pub drilled: Option<Verification>,
    /// The last attempt to read the repository back.
    pub read_back: Option<Attempt>,
    /// The last drill.
    pub drill: Option<Attempt>,
    /// The [part](PARTS) that is read back next.
    pub next_part: u32,
    /// When the part before that was read.
    #[serde(rename = "part_read_ms")]
    pub part_read_at: Option<Timestamp>,
}

/// Some work that has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// When it has ended.
    #[serde(rename = "ended_ms")]
    pub ended_at: Timestamp,
    /// Why it has failed.
    pub error: Option<String>,
}

/// The evidence that a backup is good.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verification {
    /// The ID of the backup.
    pub backup_id: String,
    /// When it was found to be good.
    #[serde(rename = "at_ms")]
    pub at: Timestamp,
}

/// Something about the backups of a volume that needs a person.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupProblem {
    /// The rest of a sentence about the volume.
    pub cause: String,
    /// What to do, with `{}` in place of the command.
    pub advice: &'static str,
    /// The command that ends it.
    pub command: String,
    /// Whether a backup has not begun in time, so that whatever begins them may not be running.
    pub is_late: bool,
}

impl std::fmt::Display for BackupProblem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let advice = self.advice.replace("{}", &format!("`{}`", self.command));
        write!(f, "{}; {advice}", self.cause)
    }
}

impl History {
    /// Begins the history of a new destination.
    pub fn since(now: Timestamp) -> History {
        History {
            since: now,
            ..History::default()
        }
    }

    /// Returns when a job is due; `None` for never. One that was missed is made up for.
    pub fn due_at(&self, job: BackupJob, plan: &Plan, now: Timestamp) -> Option<Timestamp> {
        let after = |last_at: Timestamp, next: &dyn Fn(Timestamp) -> Option<Timestamp>| {
            if last_at > now + SKEW {
                Some(now)
            } else {
                next(last_at)
            }
        };
        let by_schedule = |text: &str, last_at| {
            let schedule = Schedule::parse(text).ok()?;
            after(last_at, &|last_at| schedule.next_after(last_at))
        };
        let later = |last_at, pause| after(last_at, &|last_at| Some(last_at + pause));
        let ended_at =
            |last: &Option<Attempt>| last.as_ref().map_or(self.since, |attempt| attempt.ended_at);
        match job {
            BackupJob::Probe => (self.tried_at.is_none()).then_some(now),
            BackupJob::BackUp => {
                let last_at = self.tried_at.unwrap_or(self.since);
                let damaged_at = self.damage.as_ref().map(|found| found.ended_at);
                let failed_at = self.failure.is_some().then_some(last_at).or(damaged_at);
                let retry = failed_at.and_then(|time| later(time.max(last_at), RETRY_AFTER));
                by_schedule(&plan.cron, last_at)
                    .into_iter()
                    .chain(retry)
                    .min()
            }
            _ if self.last_good.is_none() => None,
            BackupJob::ReadBack => {
                let has_failed = error_of(&self.read_back).is_some();
                let pause = if has_failed { RETRY_AFTER } else { DAY };
                later(ended_at(&self.read_back), pause)
            }
            BackupJob::Drill => by_schedule(plan.drill.schedule.as_ref()?, ended_at(&self.drill)),
        }
    }

    /// Returns how a job has last ended; `None` if it never has.
    pub fn last_attempt(&self, job: BackupJob) -> Option<Attempt> {
        match job {
            BackupJob::Probe | BackupJob::BackUp => {
                let error = self.failure.as_ref().map(Failure::to_string);
                (self.last_good.is_some() || error.is_some()).then_some(Attempt {
                    ended_at: self.tried_at.unwrap_or(self.since),
                    error,
                })
            }
            BackupJob::ReadBack => {
                // Each new backup is read back too.
                let of_backup = self.verified.as_ref().map(|proof| Attempt {
                    ended_at: proof.at,
                    error: None,
                });
                self.damage.clone().or(self.read_back.clone()).or(of_backup)
            }
            BackupJob::Drill => self.drill.clone(),
        }
    }

    /// Returns the [parts](PARTS) to read back now: one for each day since the last.
    pub fn parts_due(&self, now: Timestamp) -> Vec<u32> {
        let days = (now - self.part_read_at.unwrap_or(self.since)).as_secs() / DAY.as_secs();
        let count = days.clamp(1, PARTS.into()) as u32;
        (0..count)
            .map(|offset| (self.next_part + offset) % PARTS)
            .collect()
    }

    /// Notes the outcome of a job.
    pub fn record(&mut self, job: BackupJob, outcome: &Outcome, now: Timestamp) {
        let failure = outcome.as_ref().err();
        let cause = failure.map(|failure| failure.cause);
        let error = failure.map(|failure| failure.message.clone());
        let attempt = |earlier: &Option<Attempt>| Attempt {
            ended_at: now,
            error: match cause {
                Some(Cause::Cancelled) => error_of(earlier).cloned(),
                // It is a problem of its own.
                Some(Cause::Damage) => None,
                _ => error.clone(),
            },
        };
        match job {
            BackupJob::Probe if self.tried_at.is_some() => return,
            // It doesn't postpone the first backup.
            BackupJob::Probe => self.tried_at = Some(self.since),
            BackupJob::BackUp => {
                self.tried_at = Some(now);
                if let Some(damage) = &mut self.damage {
                    damage.ended_at = damage.ended_at.min(now);
                }
            }
            BackupJob::ReadBack => self.read_back = Some(attempt(&self.read_back)),
            BackupJob::Drill => self.drill = Some(attempt(&self.drill)),
        }
        // Only a backup can tell that a destination is in order again.
        if (job <= BackupJob::BackUp && cause != Some(Cause::Cancelled))
            || cause == Some(Cause::Lost)
        {
            self.failure = failure.cloned();
        }
        match outcome {
            Ok(report) => self.record_success(job, report, now),
            Err(failure) => self.note_damage(failure, now),
        }
    }

    /// Notes a failure of any work, such as a restore, if it shows that the repository is damaged.
    pub fn note_damage(&mut self, failure: &Failure, now: Timestamp) {
        if failure.cause == Cause::Damage {
            self.damage = Some(Attempt {
                ended_at: now,
                error: Some(failure.message.clone()),
            });
        }
    }

    fn record_success(&mut self, job: BackupJob, report: &Report, now: Timestamp) {
        let Some(backup) = report.backups.last() else {
            return;
        };
        let proof = Some(Verification {
            backup_id: backup.id.clone(),
            at: now,
        });
        match job {
            BackupJob::Probe => {}
            BackupJob::BackUp => {
                self.last_good = Some(backup.taken_at);
                self.shrunk_from.clone_from(&report.shrunk_from);
                self.damage = None;
                self.verified = proof;
                if let Some(attempt) = &mut self.read_back {
                    attempt.error = None;
                }
            }
            BackupJob::ReadBack => {
                self.next_part = (self.next_part + report.parts_read) % PARTS;
                self.part_read_at = Some(now);
                self.damage.take_if(|_| report.parts_read == PARTS);
                if self.damage.is_none() {
                    self.verified = proof;
                }
            }
            BackupJob::Drill => self.drilled = proof,
        }
    }

    /// Fails if a repository has none of the backups that the volume has made.
    pub fn require_backups(&self, backups: &[Backup], owner_id: &str) -> Result<(), Failure> {
        if self.last_good.is_none() || backups.iter().any(|backup| backup.owner_id == owner_id) {
            return Ok(());
        }
        let message = "the backups that were made there are gone, or their disk is not mounted";
        Err(Failure::new(Cause::Lost, message))
    }

    /// Returns what needs a person.
    pub fn problems(&self, of: &BackupSubject, plan: &Plan, now: Timestamp) -> Vec<BackupProblem> {
        let mut problems: Vec<BackupProblem> =
            self.backup_problem(of, plan, now).into_iter().collect();
        let mut add = |cause, advice, command| {
            problems.push(BackupProblem {
                cause,
                advice,
                command,
                is_late: false,
            });
        };
        if let Some(damage) = error_of(&self.damage) {
            add(
                format!("its backups are damaged: {damage}"),
                "the next backup repairs that, or at once {}",
                of.backup_command(None),
            );
        }
        if let Some(full) = &self.shrunk_from {
            add(
                format!(
                    "its backups have shrunk to a fraction of {}, so backup {} and all before it are kept",
                    decimal(full.bytes),
                    full.short_id()
                ),
                "restore that one, or if it was meant to shrink, run {}",
                of.backup_command(Some(SafetyOverride::AcceptSize)),
            );
        }
        if let Some(error) = error_of(&self.read_back)
            && self
                .failure
                .as_ref()
                .is_none_or(|failure| failure.message != *error)
        {
            add(
                format!("its backups can't be read back: {error}"),
                "when the cause is gone, run {}",
                of.verify_command(),
            );
        }
        if let Some(error) = error_of(&self.drill) {
            add(
                format!("the drill of its backup has failed: {error}"),
                "when the cause is gone, run {}",
                format!("minictl volume drill {}", of.repository_name()),
            );
        }
        problems
    }

    /// A backup may take a quarter of its interval, but at least 5 minutes and at most 6 hours.
    fn backup_problem(
        &self,
        of: &BackupSubject,
        plan: &Plan,
        now: Timestamp,
    ) -> Option<BackupProblem> {
        let last = match self.last_good {
            None => "it has no good one yet".to_owned(),
            Some(last_good) => format!("the last good one is {} old", rough(now - last_good)),
        };
        if let Some(failure) = &self.failure {
            let cause = if failure.cause == Cause::Foreign && self.last_good.is_none() {
                format!("it makes no backups yet: {failure}")
            } else {
                format!("its backup has failed, and {last}: {failure}")
            };
            return Some(BackupProblem::of_backup(cause, failure.cause, of));
        }
        let schedule = match Schedule::parse(&plan.cron) {
            Ok(schedule) => schedule,
            // A time zone may have been known where the schedule was checked, and not here.
            Err(why) => {
                return Some(BackupProblem {
                    cause: format!("its schedule can't be followed, and {last}: {why}"),
                    advice: "change the schedule, and back it up now with {}",
                    command: of.backup_command(None),
                    is_late: false,
                });
            }
        };
        let due_at = self.due_at(BackupJob::BackUp, plan, now)?;
        let interval = schedule.next_after(due_at)? - due_at;
        let is_late = now > due_at + (interval / 4).clamp(5 * MINUTE, 360 * MINUTE);
        is_late.then(|| BackupProblem {
            cause: format!("its backup is late, and {last}"),
            advice: "back it up now with {}",
            command: of.backup_command(None),
            is_late: true,
        })
    }
}

impl BackupProblem {
    /// Adds the advice for a backup that has failed.
    pub fn of_backup(cause: String, kind: Cause, of: &BackupSubject) -> BackupProblem {
        let advice = match kind {
            Cause::Foreign => {
                "choose another destination, or if that writer is no longer in use, restore what you need from it, and then run {}"
            }
            Cause::Lost => "bring them back, or begin again with {}",
            _ => "when the cause is gone, back it up with {}",
        };
        BackupProblem {
            cause,
            advice,
            command: of.backup_command(kind.safety_override()),
            is_late: false,
        }
    }
}

fn error_of(attempt: &Option<Attempt>) -> Option<&String> {
    attempt.as_ref()?.error.as_ref()
}

#[cfg(test)]
mod tests;
