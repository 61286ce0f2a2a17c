//! Decides what is due for the backups of a volume, and what needs a person.
//!
//! Times are milliseconds since 1970 (UTC). A stored time that lies in the future shows that a
//! clock has jumped, and what depends on it is due at once.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::backup::record::{Backup, Cause, Consent, Failure, Outcome, Report};
use crate::backup::subject::BackupOf;
use crate::duration::rough;
use crate::schedule::Schedule;
use crate::units::decimal;

const MINUTE_MS: i64 = 60_000;
const DAY_MS: i64 = 24 * 60 * MINUTE_MS;

/// The pause before work that has failed is tried again.
const RETRY_MS: i64 = 15 * MINUTE_MS;

/// How far the clocks of two leaders may differ without counting as a jump.
const SKEW_MS: i64 = 5000;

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
pub enum Duty {
    /// Try a new destination, so that a mistake doesn't wait for the schedule.
    Probe,
    /// Make a backup.
    BackUp,
    /// Read a part of the repository, to find damage.
    ReadBack,
    /// Restore the last backup, and start the service's image on it.
    Drill,
}

impl Duty {
    /// All duties, the most urgent first.
    pub const ALL: [Duty; 4] = [Duty::Probe, Duty::BackUp, Duty::ReadBack, Duty::Drill];
}

/// How the backups of a volume have gone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct History {
    /// Since when backups go to the current destination.
    pub since_ms: i64,
    /// The instant that the last good backup shows; `None` before the first.
    #[serde(default, deserialize_with = "instant")]
    pub good_ms: Option<i64>,
    /// When the last attempt has ended; `None` before the first.
    #[serde(default, deserialize_with = "instant")]
    pub tried_ms: Option<i64>,
    /// Why that has failed; empty if it hasn't.
    pub error: String,
    /// The kind of that failure.
    pub cause: Cause,
    /// The damage that was found since the last good backup.
    pub damage: Option<Attempt>,
    /// The last backup of full size, while the new ones are only a fraction of that.
    pub shrunk_from: Option<Backup>,
    /// The last backup that was read back.
    pub verified: Option<Proof>,
    /// The last backup that has passed a drill.
    pub drilled: Option<Proof>,
    /// The last attempt to read the repository back.
    pub read_back: Option<Attempt>,
    /// The last drill.
    pub drill: Option<Attempt>,
    /// The [part](PARTS) that is read back next.
    pub next_part: u32,
    /// When the part before that was read.
    pub part_read_ms: Option<i64>,
}

/// Some work that has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// When it has ended.
    pub ended_ms: i64,
    /// Why it has failed.
    pub error: Option<String>,
}

/// The evidence that a backup is good.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proof {
    /// The ID of the backup.
    pub backup_id: String,
    /// When it was found to be good.
    pub at_ms: i64,
}

/// Something about the backups of a volume that needs a person.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trouble {
    /// The rest of a sentence about the volume.
    pub cause: String,
    /// What to do, with `{}` in place of the command.
    pub advice: &'static str,
    /// The command that ends it.
    pub command: String,
    /// Whether a backup has not begun in time, so that whatever begins them may not be running.
    pub is_late: bool,
}

impl std::fmt::Display for Trouble {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let advice = self.advice.replace("{}", &format!("`{}`", self.command));
        write!(f, "{}; {advice}", self.cause)
    }
}

/// Reads an optional instant. Earlier versions have written 0 for none.
fn instant<'de, D: serde::Deserializer<'de>>(input: D) -> Result<Option<i64>, D::Error> {
    Ok(Option::deserialize(input)?.filter(|at_ms| *at_ms != 0))
}

impl History {
    /// Begins the history of a new destination.
    pub fn since(now_ms: i64) -> History {
        History {
            since_ms: now_ms,
            ..History::default()
        }
    }

    /// Returns when a duty is due; `None` for never. One that was missed is made up for.
    pub fn due_ms(&self, duty: Duty, plan: &Plan, now_ms: i64) -> Option<i64> {
        let after = |last_ms: i64, next: &dyn Fn(i64) -> Option<i64>| {
            if last_ms > now_ms + SKEW_MS {
                Some(now_ms)
            } else {
                next(last_ms)
            }
        };
        let by_schedule = |text: &str, last_ms| {
            let schedule = Schedule::parse(text).ok()?;
            after(last_ms, &|last_ms| schedule.next_after(last_ms))
        };
        let later = |last_ms, pause_ms| after(last_ms, &|last_ms| Some(last_ms + pause_ms));
        let ended_ms = |last: &Option<Attempt>| {
            last.as_ref()
                .map_or(self.since_ms, |attempt| attempt.ended_ms)
        };
        match duty {
            Duty::Probe => (self.tried_ms.is_none()).then_some(now_ms),
            Duty::BackUp => {
                let last_ms = self.tried_ms.unwrap_or(self.since_ms);
                let damaged_ms = self.damage.as_ref().map(|found| found.ended_ms);
                let failed_ms = (!self.error.is_empty()).then_some(last_ms).or(damaged_ms);
                let retry = failed_ms.and_then(|ms| later(ms.max(last_ms), RETRY_MS));
                by_schedule(&plan.cron, last_ms)
                    .into_iter()
                    .chain(retry)
                    .min()
            }
            _ if self.good_ms.is_none() => None,
            Duty::ReadBack => {
                let has_failed = error_of(&self.read_back).is_some();
                let pause_ms = if has_failed { RETRY_MS } else { DAY_MS };
                later(ended_ms(&self.read_back), pause_ms)
            }
            Duty::Drill => by_schedule(plan.drill.schedule.as_ref()?, ended_ms(&self.drill)),
        }
    }

    /// Returns how a duty has last ended; `None` if it never has.
    pub fn last_attempt(&self, duty: Duty) -> Option<Attempt> {
        match duty {
            Duty::Probe | Duty::BackUp => {
                let error = Some(self.error.clone()).filter(|error| !error.is_empty());
                (self.good_ms.is_some() || error.is_some()).then_some(Attempt {
                    ended_ms: self.tried_ms.unwrap_or(self.since_ms),
                    error,
                })
            }
            Duty::ReadBack => {
                // Each new backup is read back too.
                let of_backup = self.verified.as_ref().map(|proof| Attempt {
                    ended_ms: proof.at_ms,
                    error: None,
                });
                self.damage.clone().or(self.read_back.clone()).or(of_backup)
            }
            Duty::Drill => self.drill.clone(),
        }
    }

    /// Returns the [parts](PARTS) to read back now: one for each day since the last.
    pub fn parts_due(&self, now_ms: i64) -> Vec<u32> {
        let days = (now_ms - self.part_read_ms.unwrap_or(self.since_ms)) / DAY_MS;
        let count = days.clamp(1, PARTS.into()) as u32;
        (0..count)
            .map(|offset| (self.next_part + offset) % PARTS)
            .collect()
    }

    /// Notes the outcome of a duty.
    pub fn record(&mut self, duty: Duty, outcome: &Outcome, now_ms: i64) {
        let failure = outcome.as_ref().err();
        let cause = failure.map(|failure| failure.cause);
        let error = failure.map(|failure| failure.message.clone());
        let attempt = |earlier: &Option<Attempt>| Attempt {
            ended_ms: now_ms,
            error: match cause {
                Some(Cause::Cancelled) => error_of(earlier).cloned(),
                // It is a problem of its own.
                Some(Cause::Damage) => None,
                _ => error.clone(),
            },
        };
        match duty {
            Duty::Probe if self.tried_ms.is_some() => return,
            // It doesn't postpone the first backup.
            Duty::Probe => self.tried_ms = Some(self.since_ms),
            Duty::BackUp => {
                self.tried_ms = Some(now_ms);
                if let Some(damage) = &mut self.damage {
                    damage.ended_ms = damage.ended_ms.min(now_ms);
                }
            }
            Duty::ReadBack => self.read_back = Some(attempt(&self.read_back)),
            Duty::Drill => self.drill = Some(attempt(&self.drill)),
        }
        // Only a backup can tell that a destination is in order again.
        if (duty <= Duty::BackUp && cause != Some(Cause::Cancelled)) || cause == Some(Cause::Lost) {
            self.error = error.clone().unwrap_or_default();
            self.cause = cause.unwrap_or_default();
        }
        match outcome {
            Ok(report) => self.record_success(duty, report, now_ms),
            Err(failure) => self.note_damage(failure, now_ms),
        }
    }

    /// Notes a failure of any work, such as a restore, if it shows that the repository is damaged.
    pub fn note_damage(&mut self, failure: &Failure, now_ms: i64) {
        if failure.cause == Cause::Damage {
            self.damage = Some(Attempt {
                ended_ms: now_ms,
                error: Some(failure.message.clone()),
            });
        }
    }

    fn record_success(&mut self, duty: Duty, report: &Report, now_ms: i64) {
        let Some(backup) = report.backups.last() else {
            return;
        };
        let proof = Some(Proof {
            backup_id: backup.id.clone(),
            at_ms: now_ms,
        });
        match duty {
            Duty::Probe => {}
            Duty::BackUp => {
                self.good_ms = Some(backup.taken_ms);
                self.shrunk_from.clone_from(&report.shrunk_from);
                self.damage = None;
                self.verified = proof;
                if let Some(attempt) = &mut self.read_back {
                    attempt.error = None;
                }
            }
            Duty::ReadBack => {
                self.next_part = (self.next_part + report.parts_read) % PARTS;
                self.part_read_ms = Some(now_ms);
                self.damage.take_if(|_| report.parts_read == PARTS);
                if self.damage.is_none() {
                    self.verified = proof;
                }
            }
            Duty::Drill => self.drilled = proof,
        }
    }

    /// Fails if a repository has none of the backups that the volume has made.
    pub fn require_backups(&self, backups: &[Backup], owner_id: &str) -> Result<(), Failure> {
        if self.good_ms.is_none() || backups.iter().any(|backup| backup.owner_id == owner_id) {
            return Ok(());
        }
        let message = "the backups that were made there are gone, or their disk is not mounted";
        Err(Failure::new(Cause::Lost, message))
    }

    /// Returns what needs a person.
    pub fn troubles(&self, of: &BackupOf, plan: &Plan, now_ms: i64) -> Vec<Trouble> {
        let mut troubles: Vec<Trouble> =
            self.backup_trouble(of, plan, now_ms).into_iter().collect();
        let mut add = |cause, advice, command| {
            troubles.push(Trouble {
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
                of.backup_command(Some(Consent::AcceptSize)),
            );
        }
        if let Some(error) = error_of(&self.read_back).filter(|error| **error != self.error) {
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
        troubles
    }

    /// A backup may take a quarter of its interval, but at least 5 minutes and at most 6 hours.
    fn backup_trouble(&self, of: &BackupOf, plan: &Plan, now_ms: i64) -> Option<Trouble> {
        let last = match self.good_ms {
            None => "it has no good one yet".to_owned(),
            Some(good_ms) => format!("the last good one is {} old", rough(now_ms - good_ms)),
        };
        if !self.error.is_empty() {
            let cause = if self.cause == Cause::Foreign && self.good_ms.is_none() {
                format!("it makes no backups yet: {}", self.error)
            } else {
                format!("its backup has failed, and {last}: {}", self.error)
            };
            return Some(Trouble::of_backup(cause, self.cause, of));
        }
        let schedule = match Schedule::parse(&plan.cron) {
            Ok(schedule) => schedule,
            // A time zone may have been known where the schedule was checked, and not here.
            Err(why) => {
                return Some(Trouble {
                    cause: format!("its schedule can't be followed, and {last}: {why}"),
                    advice: "change the schedule, and back it up now with {}",
                    command: of.backup_command(None),
                    is_late: false,
                });
            }
        };
        let due_ms = self.due_ms(Duty::BackUp, plan, now_ms)?;
        let interval_ms = schedule.next_after(due_ms)? - due_ms;
        let is_late = now_ms > due_ms + (interval_ms / 4).clamp(5 * MINUTE_MS, 360 * MINUTE_MS);
        is_late.then(|| Trouble {
            cause: format!("its backup is late, and {last}"),
            advice: "back it up now with {}",
            command: of.backup_command(None),
            is_late: true,
        })
    }
}

impl Trouble {
    /// Adds the advice for a backup that has failed.
    pub fn of_backup(cause: String, kind: Cause, of: &BackupOf) -> Trouble {
        let advice = match kind {
            Cause::Foreign => {
                "choose another destination, or if that writer is no longer in use, restore what you need from it, and then run {}"
            }
            Cause::Lost => "bring them back, or begin again with {}",
            _ => "when the cause is gone, back it up with {}",
        };
        Trouble {
            cause,
            advice,
            command: of.backup_command(kind.consent()),
            is_late: false,
        }
    }
}

fn error_of(attempt: &Option<Attempt>) -> Option<&String> {
    attempt.as_ref()?.error.as_ref()
}

#[cfg(test)]
mod tests;
