//! The periodic jobs of one host.
//!
//! The results of backups are in the histories of the volumes, and those of followed branches and
//! tags in their own record. Those of the other jobs are in the
//! run root, which is in memory, so they can be noted although the disk is full.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use engine::{Config, Engine, ImageUses};
use jiff::Timestamp;
use model::ClusterSpec;
use model::periodic::{PeriodicJob, PeriodicWork};
use safeguards::backup::{Attempt, BackupSubject};
use sys::error::at;
use sys::files::{self, Durable, if_there};
use sys::lock::{self, Lock};

use crate::arguments::system::HostJob;
use crate::backups::outcome;
use crate::commands::follow;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

const MINUTE: Duration = Duration::from_mins(1);

/// With enough room on the disk, there is a clean-up once in this time.
const CLEAN_UP_INTERVAL: Duration = Duration::from_hours(1);

impl HostJob {
    pub(super) const ALL: [HostJob; 5] = [
        HostJob::Backups,
        HostJob::Alerts,
        HostJob::CleanUp,
        HostJob::Follow,
        HostJob::Updates,
    ];

    /// Returns its name on the command line.
    pub(super) fn name(self) -> &'static str {
        match self {
            HostJob::Backups => "backups",
            HostJob::Alerts => "alerts",
            HostJob::CleanUp => "clean-up",
            HostJob::Follow => "follow",
            HostJob::Updates => "updates",
        }
    }

    /// Does what is due for it.
    pub(super) fn run(self, invocation: &Invocation) -> Outcome {
        invocation.require_local()?;
        let config = invocation.config()?;
        let result = match self {
            HostJob::Backups => return back_up(&invocation.engine()?),
            HostJob::Follow => return follow::job::run(invocation),
            HostJob::Updates => return follow::tags::check_host(invocation),
            HostJob::Alerts if !has_alerts(&config) => return Ok(0),
            HostJob::Alerts => crate::commands::alert::check_host(invocation),
            // There, minid knows which images the cluster still needs.
            HostJob::CleanUp if invocation.is_member() => {
                return expire_snapshots(&invocation.engine()?).map(|()| 0);
            }
            HostJob::CleanUp => {
                let engine = invocation.engine()?;
                if !is_clean_up_due(&engine)? {
                    return Ok(0);
                }
                expire_snapshots(&engine).and(clean_up(&engine))
            }
        };
        let error = result
            .as_ref()
            .err()
            .map(|failure| failure.message().to_owned());
        let noted = self.note(&config, error);
        result.and(noted).map(|()| 0)
    }

    /// Notes that it has just ended.
    pub(super) fn note(self, config: &Config, error: Option<String>) -> Result<(), Failure> {
        let ended_at = Timestamp::now().into();
        let json = serde_json::json!(Attempt { ended_at, error }).to_string();
        let path = self.result_file(config);
        Ok(files::replace(&path, json.as_bytes(), Durable::No).map_err(at(&path))?)
    }

    fn last_attempt(self, config: &Config) -> Result<Option<Attempt>, Failure> {
        let path = self.result_file(config);
        let read = || match if_there(fs::read(&path))? {
            Some(json) => Ok(serde_json::from_slice(&json)?),
            None => Ok(None),
        };
        Ok(read().map_err(at(&path))?)
    }

    fn result_file(self, config: &Config) -> PathBuf {
        config.run_root.join(format!("job-{}.json", self.name()))
    }
}

/// Lists the jobs of this host.
pub(super) fn list(invocation: &Invocation) -> Result<Vec<PeriodicJob>, Failure> {
    let engine = invocation.engine()?;
    let now = Timestamp::now().into();
    let mut jobs = Vec::new();
    for volume in engine.volumes().list()? {
        if let Some(known) = engine.backups().scheduled(&volume)?
            && !known.is_paused
        {
            let of = BackupSubject::Volume(volume.name);
            let plan = &known.schedule.plan;
            jobs.extend(PeriodicJob::of_backups(&of, &known.history, plan, now));
        }
    }
    let describe = |job: HostJob, work, interval| -> Result<PeriodicJob, Failure> {
        let last = job.last_attempt(engine.config())?.map(Into::into);
        Ok(PeriodicJob::every(
            interval,
            work,
            "this host".to_owned(),
            last,
        ))
    };
    if has_alerts(engine.config()) {
        jobs.push(describe(HostJob::Alerts, PeriodicWork::SendAlerts, MINUTE)?);
    }
    if !invocation.is_member() {
        jobs.push(describe(
            HostJob::CleanUp,
            PeriodicWork::CleanUp,
            CLEAN_UP_INTERVAL,
        )?);
    }
    Ok(jobs)
}

/// If that can't be told, the check runs and says why.
fn has_alerts(config: &Config) -> bool {
    let files = checkup::alert_files(config);
    files.iter().any(|path| path.try_exists().unwrap_or(true))
}

/// One volume that fails doesn't stop the others.
fn back_up(engine: &Engine) -> Outcome {
    // Two runs at once would both find a backup due, and make it twice.
    let path = engine.config().run_root.join("job-backups.lock");
    let _guard = lock::open(&path).and_then(Lock::wait).map_err(at(&path))?;
    let mut code = 0;
    let mut note = |result: Outcome| code = code.max(result.unwrap_or_else(Failure::report));
    note(
        engine
            .backups()
            .remove_abandoned_drill()
            .map(|()| 0)
            .map_err(Failure::from),
    );
    for volume in engine.volumes().list()? {
        let done = engine
            .backups()
            .carry_out_due(&volume, &mut |volume, job, outcome| {
                let of = BackupSubject::Volume(volume.name.clone());
                note(outcome::show(&of, job, outcome));
            });
        note(done.map(|()| 0).map_err(Failure::from));
    }
    Ok(code)
}

fn is_clean_up_due(engine: &Engine) -> Result<bool, Failure> {
    let last = HostJob::CleanUp.last_attempt(engine.config())?;
    let now = Timestamp::now().into();
    let is_recent = |last: Attempt| last.ended_at.is_within(CLEAN_UP_INTERVAL, now);
    Ok(!last.is_some_and(is_recent) || engine.images().missing_space(limits())? > 0)
}

fn expire_snapshots(engine: &Engine) -> Result<(), Failure> {
    Ok(project::expire_snapshots(engine)?)
}

fn clean_up(engine: &Engine) -> Result<(), Failure> {
    let trimmed = builder::trim_cache(engine, limits(), true);
    let unused = engine.images().unused_task_images()?;
    let uses = ImageUses::default();
    for image in engine.images().remove_old(&unused, &uses, limits())? {
        print(&format!(
            "Removed the unused image {:.12}\n",
            image.id.hex()
        ))?;
    }
    trimmed.map(drop).map_err(|error| Failure::of(&error))
}

/// A host has the default limits of a cluster's nodes.
fn limits() -> spec::disk::CacheLimits {
    ClusterSpec::standard().effective_retention().cache_limits()
}
