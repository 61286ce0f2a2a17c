//! The steps in which a rollback differs from any other `up`: it may return data, it runs no old
//! job, and it checks that the old version works with the data that it finds.

use compose::{Project, Service};
use engine::copies::Place;
use engine::{Container, Volume};
use model::{ReleaseSnapshot, ResponseCounts};
use orchestrator::release::{self, FrontPage, Refusal};
use orchestrator::rollout::{DEFAULT_MONITOR, trial};
use spec::Timestamp;

use crate::error::{Error, Result};
use crate::history::{Deployment, Entry, Version, default_target};
use crate::options::UpOptions;
use crate::runner::{Runner, age, has_completed, is_active};
use crate::snapshots::now;
use crate::{readiness, site};

/// Describes where a rollback leads.
#[derive(Clone, Debug)]
pub struct RollbackTarget {
    /// The number of the deployment.
    pub number: u64,
    /// The snapshots that its record names.
    pub(crate) snapshots: Vec<ReleaseSnapshot>,
    /// The volumes that return to their snapshots.
    pub(crate) restores: Vec<Restore>,
}

#[derive(Clone, Debug)]
pub(crate) struct Restore {
    snapshot: ReleaseSnapshot,
    volume: Volume,
    taken_at: Timestamp,
}

impl RollbackTarget {
    /// Returns the name of each volume that goes back, with a text about the writes that it loses.
    pub fn losses(&self) -> Vec<(String, String)> {
        let mut losses = Vec::new();
        for restore in &self.restores {
            let loss = release::loss(&restore.snapshot, restore.taken_at, now());
            losses.push((restore.volume.name.clone(), loss));
        }
        losses
    }
}

/// Whether a rollback leaves a service out. One whose container others share can't be spared.
pub(crate) fn is_skipped(project: &Project, service: &Service) -> bool {
    let application: Vec<_> = project.services.iter().map(|other| &other.spec).collect();
    let mut others = project.services.iter();
    release::is_awaited(&service.spec, &application)
        && !others.any(|other| other.shares_with(service))
}

/// Whether a rollback to this version keeps the container of a job. It removes any other, because
/// `compose start` would run that.
pub(crate) fn keeps_job(container: &Container, version: Option<&Version>) -> bool {
    has_completed(container) && version.is_some_and(|version| version.is_run_by(container))
}

impl Runner<'_> {
    /// Finds the snapshots that bring back the data of a deployment.
    pub(crate) fn plan_restores(
        &self,
        target: &Deployment,
        history: &[Deployment],
    ) -> Result<Vec<Restore>> {
        let volumes = self.engine.volumes().list()?;
        let application: Vec<_> = target
            .project
            .services
            .iter()
            .map(|service| &service.spec)
            .collect();
        let exists = |id: &str| volumes.iter().any(|volume| volume.id() == id);

        let mut restores = Vec::new();
        for snapshot in release::to_restore(target.number, &target.snapshots, &application, exists)?
        {
            for later in history.iter().filter(|other| other.number > target.number) {
                let services: Vec<_> = later
                    .project
                    .services
                    .iter()
                    .map(|service| &service.spec)
                    .collect();
                release::check_not_too_late(&snapshot, &application, &services, &later.snapshots)?;
            }

            let copy = self
                .engine
                .copies()
                .find_snapshot(&snapshot.volume_id, &snapshot.name)?;
            let volume = volumes
                .iter()
                .find(|volume| volume.id() == snapshot.volume_id);
            let Some((volume, taken_at)) = volume
                .cloned()
                .zip(copy.and_then(|copy| copy.info.taken_at))
            else {
                return Err(Refusal::Gone(snapshot).into());
            };
            restores.push(Restore {
                snapshot,
                volume,
                taken_at,
            });
        }
        Ok(restores)
    }

    /// Stops the whole project if its data goes back. The rollback is first recorded as
    /// interrupted, so that the next one has the same target even if this command is killed.
    pub(crate) fn begin_rollback(
        &self,
        project: &Project,
        services: &[&Service],
        options: &UpOptions,
    ) -> Result<Entry> {
        let (Some(target), Some(reason)) = (&options.rollback, &options.reason) else {
            return Ok(Entry::default());
        };
        self.check_restores(&target.restores)?;

        let mut entry = Entry {
            began: None,
            rollback_to: Some(target.number),
            replaces: None,
            touches_data: !target.restores.is_empty() || self.is_half_rolled_back()?,
        };
        let recorded = self.record(project, services, reason, Some(&Error::Cancelled), entry);
        entry.replaces = self
            .warn_if_unrecorded(recorded)
            .flatten()
            .map(|record| record.number);

        if !target.restores.is_empty() {
            self.stop(None, &self.containers()?, options.stop_timeout)?;
        }
        Ok(entry)
    }

    /// Fails if a snapshot is damaged, or if a container outside the project runs with its volume.
    fn check_restores(&self, restores: &[Restore]) -> Result<()> {
        let copies = self.engine.copies();
        for Restore {
            snapshot, volume, ..
        } in restores
        {
            let own = self.containers()?;
            for other in self.engine.containers().list(false)? {
                if own.iter().all(|container| container.id() != other.id())
                    && copies.is_used_by(volume, other.id())?
                {
                    return Err(Error::Invalid(format!(
                        "volume {} is also used outside the project; run `minictl stop {}` first",
                        volume.name,
                        other.name()
                    )));
                }
            }

            let copy = copies.find_snapshot(&snapshot.volume_id, &snapshot.name)?;
            let copy = copy.ok_or_else(|| Refusal::Gone(snapshot.clone()))?;
            if copy.place != Place::Live {
                copies.prepare_return(std::slice::from_ref(volume), &copy.place)?;
            }
        }
        Ok(())
    }

    /// Makes the snapshots the volumes.
    pub(crate) fn return_data(&self, restores: &[Restore]) -> Result<()> {
        for Restore {
            snapshot,
            volume,
            taken_at,
        } in restores
        {
            let kept = self
                .engine
                .copies()
                .return_to(volume, &snapshot.name, *taken_at)?;
            self.edit_snapshots(|record| release::note_restore(record, snapshot, &kept))?;
            let text = format!("Restored; the newer files are kept as snapshot {kept}");
            self.tell("Volume", &volume.name, &text);
        }
        Ok(())
    }

    /// Whether a rollback of the data has not finished. Some volumes may have gone back, and are
    /// then the only copy of the old data.
    pub(crate) fn is_half_rolled_back(&self) -> Result<bool> {
        Ok(self
            .history()?
            .first()
            .is_some_and(|newest| newest.returns_data && newest.error.is_some()))
    }

    /// Fails if the existing containers and the volumes may belong to different deployments.
    pub(crate) fn refuse_half_rollback(&self) -> Result<()> {
        if self.is_half_rolled_back()? {
            return Err(Error::Invalid(format!(
                "a rollback of the data has not finished; repeat it with `minictl compose -p {} rollback --with-data`, or deploy with `minictl up -d`",
                self.name
            )));
        }
        Ok(())
    }

    /// Whether the last deployment is a rollback that had no use for a container of this service.
    pub(crate) fn was_left_out(&self, name: &str) -> Result<bool> {
        let history = self.history()?;
        Ok(history.first().is_some_and(|newest| {
            newest.rollback_to.is_some() && !newest.versions.contains_key(name)
        }))
    }

    /// Waits until a service has shown that it works, if its data may have changed its form.
    pub(crate) fn check_old_version(
        &self,
        project: &Project,
        service: &Service,
        containers: &[Container],
        options: &UpOptions,
    ) -> Result<()> {
        let Some(target) = &options.rollback else {
            return Ok(());
        };

        let timeout = options.wait_timeout;
        let skips_job = project
            .services
            .iter()
            .any(|other| is_skipped(project, other));
        if (target.snapshots.is_empty() && !skips_job) || !containers.iter().any(is_active) {
            return Ok(());
        }

        if target.restores.is_empty() {
            let lasts =
                |state: &engine::State| readiness::of_lasting(state, age(state), DEFAULT_MONITOR);
            self.wait_for_containers(
                &service.name,
                containers,
                containers.len() as u64,
                timeout,
                lasts,
            )?;
        }

        if trial::margin_of(&service.spec).is_none() {
            return Ok(());
        }

        let site = [site::name(project, service)];
        let mut page = FrontPage::default();
        self.wait("Service", &service.name, timeout, |waited| {
            let mut answers = ResponseCounts::default();
            for stats in sites::probe(self.engine, &site)? {
                for backend in stats.backends {
                    if containers
                        .iter()
                        .any(|container| container.short_id() == backend.id)
                    {
                        answers.include(backend.answers);
                    }
                }
            }
            Ok(page.judge(&site[0], answers, waited))
        })
    }

    /// Says how the data can go back too, if it has changed since the target of a rollback, or
    /// since the deployment whose images these `services` have.
    pub(crate) fn advise_on_data(&self, services: &[&Service], is_rollback: bool) -> Result<()> {
        let history = self.history()?;
        let good: Vec<_> = history
            .iter()
            .filter(|known| known.error.is_none())
            .map(|known| release::GoodDeployment {
                number: known.number,
                rollback_to: known.rollback_to,
                services: known
                    .project
                    .services
                    .iter()
                    .map(|service| &service.spec)
                    .collect(),
            })
            .collect();
        let specs: Vec<_> = services.iter().map(|service| &service.spec).collect();

        let target = match release::reverted_to(&specs, &good).filter(|_| !is_rollback) {
            Some(number) => history.iter().find(|known| known.number == number),
            None => default_target(&history, &self.versions()?),
        };
        if let Some(target) = target {
            let number = target.number;
            let command = format!("minictl compose -p {} rollback --to {number}", self.name);
            if let Some(advice) = release::advice(number, &target.snapshots, &command) {
                self.warn(&advice);
            }
        }
        Ok(())
    }
}
