//! Backups of this host's volumes. Another process works on the repository: see the crate `backup`.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use diagnosis::{Advice, Kind, Problem, Subject};
use serde::{Deserialize, Serialize};
use spec::backup::{Action, Backup, Destination, History, Job, LATEST};
use spec::schedule::Schedule;
use sys::error::chain;
use sys::files::Durable;

use super::capture::{Capture, Taken};
use super::store::{Draft, Place, now_ms, refusal};
use crate::engine::Engine;
use crate::error::{Error, ErrorKind, Result};
use crate::state::json;
use crate::state::lock::Lock;
use crate::volume::Volume;

/// The file of a volume with its [`ScheduledBackups`].
pub(super) const SCHEDULE: &str = spec::backup::SCHEDULE_FILE;

/// Where and when a volume is backed up without a cluster.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSchedule {
    /// Where.
    pub destination: Destination,
    /// The five fields of cron, in UTC.
    pub cron: String,
}

/// A schedule, and how it has gone.
#[derive(Serialize, Deserialize)]
pub struct ScheduledBackups {
    /// The schedule.
    pub schedule: BackupSchedule,
    /// The results.
    pub history: History,
}

impl ScheduledBackups {
    /// Whether a backup should begin now.
    pub fn is_due(&self) -> Result<bool> {
        Ok(self
            .history
            .due_ms(&self.cron()?)
            .is_some_and(|due_ms| due_ms <= now_ms()))
    }

    fn cron(&self) -> Result<Schedule> {
        Schedule::parse(&self.schedule.cron).map_err(|error| Error::Invalid(error.to_string()))
    }
}

impl Engine {
    /// The schedule that this host has for a volume.
    pub fn scheduled_backups(&self, volume: &Volume) -> Result<Option<ScheduledBackups>> {
        json::read(&self.directory_of(volume, &Place::Live)?.join(SCHEDULE))
    }

    /// Sets or removes the schedule of a volume.
    pub fn schedule_backups(
        &self,
        volume: &Volume,
        schedule: Option<BackupSchedule>,
    ) -> Result<()> {
        let path = self.directory_of(volume, &Place::Live)?.join(SCHEDULE);
        let _turn = Lock::wait(&self.layout.volumes())?;
        let Some(schedule) = schedule else {
            return json::remove(&path);
        };
        let history = match self.scheduled_backups(volume) {
            Ok(Some(known)) if known.schedule == schedule => return Ok(()),
            Ok(Some(known)) if known.schedule.destination.to == schedule.destination.to => {
                known.history
            }
            Ok(_) | Err(Error::Damaged { .. }) => History {
                since_ms: now_ms(),
                ..History::default()
            },
            Err(error) => return Err(error),
        };
        json::write(&path, &ScheduledBackups { schedule, history }, Durable::Yes)
    }

    /// Returns the problem if the scheduled backup of a volume has failed or is late.
    pub fn backup_problem(&self, volume: &Volume) -> Option<Problem> {
        let name = &volume.name;
        let problem = |cause: String| {
            Problem::new(
                Subject::Host,
                Kind::Volume,
                format!("volume {name}: {cause}"),
            )
        };
        let check = || -> Result<Option<Problem>> {
            let Some(known) = self.scheduled_backups(volume)? else {
                return Ok(None);
            };
            let sentence = if known.history.error.is_empty() {
                "check that mini-backup.timer is active, and back it up now with {}"
            } else {
                "when the cause is gone, back it up with {}"
            };
            let advice = Advice::run(sentence, format!("minictl volume backup {name}"));
            let cause = known.history.problem(&known.cron()?, now_ms());
            Ok(cause.map(|cause| problem(cause).with_advice(advice)))
        };
        check().unwrap_or_else(|error| Some(problem(chain(&error))))
    }

    /// Backs up volumes as they are at one instant, and notes the result in their schedules.
    ///
    /// # Errors
    /// As [`Capture::take`], and those of a repository. One that fails doesn't stop the others.
    pub fn back_up(&self, volumes: &[(Volume, Destination)]) -> Result<(Taken, Vec<Backup>)> {
        // One at a time: a repository has one writer, and the disk holds one set of copies.
        let path = self.layout.backup_lock();
        let _turn = File::options()
            .append(true)
            .create(true)
            .mode(0o600)
            .open(&path)
            .and_then(sys::lock::Lock::wait)
            .map_err(Error::io("lock", &path))?;
        let done = self.upload(volumes);
        match self.note_result(volumes, &done) {
            // That its data has left a full or read-only disk matters more than the note.
            Err(error) if done.is_ok() && self.has_room_for_copies() => Err(error),
            _ => done,
        }
    }

    fn note_result(
        &self,
        volumes: &[(Volume, Destination)],
        done: &Result<(Taken, Vec<Backup>)>,
    ) -> Result<()> {
        let _turn = Lock::wait(&self.layout.volumes())?;
        for (volume, destination) in volumes {
            let known = self.scheduled_backups(volume)?;
            if let Some(mut known) = known.filter(|it| it.schedule.destination == *destination) {
                let history = &mut known.history;
                history.tried_ms = now_ms();
                history.good_ms = done
                    .as_ref()
                    .map_or(history.good_ms, |(taken, _)| taken.at_ms);
                history.error = done
                    .as_ref()
                    .err()
                    .map(|error| chain(error))
                    .unwrap_or_default();
                json::write(
                    &self.directory_of(volume, &Place::Live)?.join(SCHEDULE),
                    &known,
                    Durable::Yes,
                )?;
            }
        }
        Ok(())
    }

    fn upload(&self, destinations: &[(Volume, Destination)]) -> Result<(Taken, Vec<Backup>)> {
        let volumes = Vec::from_iter(destinations.iter().map(|(volume, _)| volume.clone()));
        let captured = Capture::new(self, volumes.clone())
            .and_then(|mut capture| Ok((capture.take(self, None)?, capture)));
        match captured {
            Ok((taken, capture)) => {
                let drafts = capture.copies.iter();
                let sources = drafts.map(|(draft, _)| draft.directory.clone()).collect();
                self.save(destinations, sources, taken)
            }
            // Without a copy, the files only show one instant if nothing writes to them.
            Err(error) if error.kind() == ErrorKind::Environment && !self.has_room_for_copies() => {
                let (_locks, running) = self.block_starts(&volumes)?;
                let names = Vec::from_iter(running.into_iter().map(|record| record.name));
                if !names.is_empty() {
                    let why = format!(
                        "its disk takes no copy of it ({}); make room, or run `minictl stop {}` to back it up without one",
                        chain(&error),
                        names.join(" ")
                    );
                    return Err(refusal("back up", &volumes[0], why));
                }
                let live = |volume| self.directory_of(volume, &Place::Live);
                let sources = volumes.iter().map(live).collect::<Result<_>>()?;
                let taken = Taken {
                    at_ms: now_ms(),
                    ..Taken::default()
                };
                self.save(destinations, sources, taken)
            }
            Err(error) => Err(error),
        }
    }

    /// Sends directories that don't change to the repositories of their volumes.
    fn save(
        &self,
        destinations: &[(Volume, Destination)],
        sources: Vec<PathBuf>,
        taken: Taken,
    ) -> Result<(Taken, Vec<Backup>)> {
        let mut results = Vec::new();
        for ((volume, destination), source) in destinations.iter().zip(sources) {
            let action = Action::Save {
                source,
                volume_id: volume.id(),
                taken_ms: taken.at_ms,
            };
            results.push(self.run_job(&volume.name, destination, action));
        }
        let saved = results.into_iter().collect::<Result<Vec<_>>>()?;
        Ok((taken, saved.concat()))
    }

    /// The backups of the volumes that have had this name, oldest first.
    pub fn backups(&self, name: &str, destination: &Destination) -> Result<Vec<Backup>> {
        self.run_job(name, destination, Action::List)
    }

    /// Fills a draft with the last backup until `at_ms`, and returns its instant.
    pub(super) fn download(
        &self,
        volume: &Volume,
        destination: &Destination,
        at_ms: i64,
        to: &Draft,
    ) -> Result<i64> {
        let (name, backups) = (&volume.name, self.backups(&volume.name, destination)?);
        let Some(backup) = backups.iter().rfind(|it| it.taken_ms <= at_ms) else {
            return Err(refusal(
                "restore",
                volume,
                match backups.len() {
                    0 => format!("{} has no backup of it", destination.to),
                    _ => {
                        format!("all of its backups are newer; see `minictl volume backups {name}`")
                    }
                },
            ));
        };
        if at_ms == LATEST && backups.iter().any(|it| it.volume_id != backup.volume_id) {
            // The latest one may show the empty database of a new cluster.
            let why = format!(
                "several volumes with this name have backups; choose a time from `minictl volume backups {name}`"
            );
            return Err(refusal("restore", volume, why));
        }
        match self
            .run_job(
                name,
                destination,
                Action::Restore {
                    id: backup.id.clone(),
                    target: to.data(),
                },
            )?
            .pop()
        {
            Some(restored) => Ok(restored.taken_ms),
            None => Err(refusal(
                "restore",
                volume,
                "its backups have just been removed",
            )),
        }
    }

    fn run_job(
        &self,
        name: &str,
        destination: &Destination,
        action: Action,
    ) -> Result<Vec<Backup>> {
        let volume =
            spec::mount::volume_name(name).map_err(|error| Error::Invalid(error.to_string()))?;
        let job = Job {
            destination: destination.clone(),
            volume,
            action,
        };
        let words = self.internal_command("backup");
        let run = || {
            let mut command = Command::new(&words[0]);
            let mut child = command
                .args(&words[1..])
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()?;
            // The process ends when this is closed, so it doesn't outlive us.
            let mut input = child.stdin.take().ok_or(io::ErrorKind::BrokenPipe)?;
            writeln!(input, "{}", serde_json::to_string(&job)?)?;
            let output = child.wait_with_output()?;
            let said = String::from_utf8_lossy(&output.stderr);
            match said.trim() {
                _ if output.status.success() => Ok(serde_json::from_slice(&output.stdout)?),
                "" => Err(io::Error::other(format!(
                    "the process has ended ({})",
                    output.status
                ))),
                said => Err(io::Error::other(format!(
                    "{:.500}",
                    said.rsplit("minictl: ")
                        .next()
                        .unwrap_or(said)
                        .replace('\n', " ")
                ))),
            }
        };
        run().map_err(Error::io("repository", job.repository()))
    }
}
