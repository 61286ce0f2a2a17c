//! The work that a host or a cluster repeats by itself, as `minictl system jobs` lists it.

use std::time::Duration;

use safeguards::backup::{BackupJob, BackupSubject, History, Plan};
use spec::Timestamp;

use crate::volume::StoredAttempt;

/// One periodic job, with its last result.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct PeriodicJob {
    /// The kind of work that the job does.
    #[prost(enumeration = "PeriodicWork", tag = "1")]
    pub work: i32,
    /// What it works on, for people: `volume shop_db`, `node node2`.
    #[prost(string, tag = "2")]
    pub subject: String,
    /// How it has last ended; `None` if that is not known.
    #[prost(message, optional, tag = "3")]
    pub last: Option<StoredAttempt>,
    /// When it is due next; `None` if that is not known.
    #[prost(message, optional, tag = "4")]
    pub due_at: Option<Timestamp>,
}

/// The kinds of periodic jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum PeriodicWork {
    /// Makes a backup.
    MakeBackup = 0,
    /// Reads backups back.
    VerifyBackups = 1,
    /// Tries a backup out.
    DrillBackup = 2,
    /// Sends problems to the webhook.
    SendAlerts = 3,
    /// Removes old images, logs and build cache.
    CleanUp = 4,
}

impl PeriodicWork {
    /// Returns its name for people.
    pub fn name(self) -> &'static str {
        match self {
            PeriodicWork::MakeBackup => "backup",
            PeriodicWork::VerifyBackups => "verify",
            PeriodicWork::DrillBackup => "drill",
            PeriodicWork::SendAlerts => "alerts",
            PeriodicWork::CleanUp => "clean-up",
        }
    }
}

impl PeriodicJob {
    /// Describes a job that is due again `interval` after it has ended.
    pub fn every(
        interval: Duration,
        work: PeriodicWork,
        subject: String,
        last: Option<StoredAttempt>,
    ) -> PeriodicJob {
        PeriodicJob {
            work: work.into(),
            subject,
            due_at: last.as_ref().map(|last| last.ended_at + interval),
            last,
        }
    }

    /// Lists the jobs that make and prove the backups of a volume or a cluster.
    pub fn of_backups(
        of: &BackupSubject,
        history: &History,
        plan: &Plan,
        now: Timestamp,
    ) -> Vec<PeriodicJob> {
        let mut jobs = vec![
            (BackupJob::BackUp, PeriodicWork::MakeBackup),
            (BackupJob::ReadBack, PeriodicWork::VerifyBackups),
        ];
        if plan.drill.schedule.is_some() {
            jobs.push((BackupJob::Drill, PeriodicWork::DrillBackup));
        }
        let describe = |(job, work): (BackupJob, PeriodicWork)| PeriodicJob {
            work: work.into(),
            subject: of.to_string(),
            last: history.last_attempt(job).map(Into::into),
            due_at: history.due_at(job, plan, now),
        };
        jobs.into_iter().map(describe).collect()
    }
}
