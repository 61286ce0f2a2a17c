//! The schedule and the history of a volume's backups on a host without a cluster.

use safeguards::backup::{BackupJob, Destination, History, Outcome, Plan};
use serde::{Deserialize, Serialize};
use sys::files::Durable;

use super::job::{Author, BackupTarget};
use crate::copies::handle::{Backups, Copies};
use crate::copies::store::{Place, now};
use crate::error::{Error, Result};
use crate::state::json;
use crate::state::lock::Lock;
use crate::volume::Volume;

/// The file of a volume with its [`ScheduledBackups`]. It has the keys, so no backup contains it.
pub(in crate::copies) const SCHEDULE: &str = "backup.json";

/// Where and when a volume is backed up without a cluster.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSchedule {
    /// The place where the backups go.
    pub destination: Destination,
    /// The plan that says when backups are made.
    #[serde(flatten)]
    pub plan: Plan,
    /// The project whose compose file has the schedule.
    pub project: String,
}

/// A schedule, and how it has gone.
#[derive(Serialize, Deserialize)]
pub struct ScheduledBackups {
    /// The schedule.
    pub schedule: BackupSchedule,
    /// The results.
    pub history: History,
    /// Whether its project is down. Nothing is due then, but the backups can be restored.
    #[serde(default)]
    pub is_paused: bool,
}

impl Backups<'_> {
    /// The schedule that this host has for a volume.
    pub fn scheduled(&self, volume: &Volume) -> Result<Option<ScheduledBackups>> {
        json::read(
            &Copies::new(self.base)
                .directory_of(volume, &Place::Live)?
                .join(SCHEDULE),
        )
    }

    /// Sets or removes the schedule of a volume.
    pub fn schedule(&self, volume: &Volume, schedule: Option<BackupSchedule>) -> Result<()> {
        let path = Copies::new(self.base)
            .directory_of(volume, &Place::Live)?
            .join(SCHEDULE);
        let _guard = Lock::wait(&self.base.layout.volumes())?;
        let Some(schedule) = schedule else {
            return json::remove(&path);
        };
        let history = match self.scheduled(volume) {
            Ok(Some(known)) if known.schedule == schedule && !known.is_paused => return Ok(()),
            Ok(Some(known))
                if known
                    .schedule
                    .destination
                    .has_place_of(&schedule.destination) =>
            {
                known.history
            }
            Ok(_) | Err(Error::Damaged { .. }) => History::since(now()),
            Err(error) => return Err(error),
        };
        json::write(
            &path,
            &ScheduledBackups {
                schedule,
                history,
                is_paused: false,
            },
            Durable::Yes,
        )
    }

    /// Pauses the schedule that a project has given a volume, until it is [set](Self::schedule)
    /// again. Returns whether there is one.
    pub fn pause(&self, volume: &Volume, project: &str) -> Result<bool> {
        let _guard = Lock::wait(&self.base.layout.volumes())?;
        let known = self.scheduled(volume)?;
        let Some(mut known) = known.filter(|known| known.schedule.project == project) else {
            return Ok(false);
        };

        known.is_paused = true;
        let directory = Copies::new(self.base).directory_of(volume, &Place::Live)?;
        json::write(&directory.join(SCHEDULE), &known, Durable::Yes)?;
        Ok(true)
    }

    /// Gathers what this host knows about the backups of a volume, which need not exist. They are
    /// at the `given` destination, or else at that of its schedule; `None` if there is neither.
    pub fn protected(
        &self,
        volume: Volume,
        given: Option<Destination>,
    ) -> Result<Option<BackupTarget>> {
        let scheduled = match self.scheduled(&volume) {
            Err(Error::Damaged { .. }) if given.is_some() => None,
            read => read?,
        };
        let of_schedule = scheduled.as_ref().map(|known| &known.schedule.destination);
        let Some(destination) = given.or(of_schedule.cloned()) else {
            return Ok(None);
        };
        let plan = scheduled.as_ref().map(|known| known.schedule.plan.clone());
        let plan = plan.unwrap_or_default();
        let project = scheduled
            .as_ref()
            .map(|known| known.schedule.project.clone());
        let same = scheduled.filter(|known| known.schedule.destination.has_place_of(&destination));
        Ok(Some(BackupTarget {
            nested: self.nested_volumes(&volume, &plan.without)?,
            history: same.map(|known| known.history).unwrap_or_default(),
            owner_id: volume.id(),
            author: project.map_or(Author::Person, Author::Project),
            volume,
            destination,
            plan,
        }))
    }

    /// Notes an outcome in the history of a volume, and returns it.
    pub(super) fn record(&self, of: &BackupTarget, job: BackupJob, outcome: Outcome) -> Outcome {
        match self.update_history(of, |history| history.record(job, &outcome, now())) {
            // That its data has left a full or read-only disk matters more than the note.
            Err(error) if outcome.is_ok() && Copies::new(self.base).has_room_for_copies() => {
                Err(error.into())
            }
            _ => outcome,
        }
    }

    /// Changes the history of a volume, if this host keeps one for that destination.
    pub(in crate::copies) fn update_history(
        &self,
        of: &BackupTarget,
        change: impl FnOnce(&mut History),
    ) -> Result<()> {
        let _guard = Lock::wait(&self.base.layout.volumes())?;
        let known = self.scheduled(&of.volume)?;
        // The schedule of a cluster is not in this file, and a wrong password is not its fault.
        let is_same = |known: &ScheduledBackups| {
            let own = &known.schedule.destination;
            own.has_place_of(&of.destination) && own.secret == of.destination.secret
        };
        let Some(mut known) = known.filter(is_same) else {
            return Ok(());
        };
        change(&mut known.history);
        let path = Copies::new(self.base)
            .directory_of(&of.volume, &Place::Live)?
            .join(SCHEDULE);
        json::write(&path, &known, Durable::Yes)
    }
}
