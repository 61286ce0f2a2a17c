//! Keeps the [provenance](safeguards::provenance) of volumes, and finds the jobs of projects that a
//! restore has undone. In a cluster, the managers find those.

use std::collections::BTreeMap;

use diagnosis::{Advice, Kind, Problem, Subject};
use safeguards::provenance::Provenance;
use spec::Timestamp;

use super::store::Place;
use crate::copies::handle::Copies;
use crate::error::Result;
use crate::record::{Container, Status, records};
use crate::volume::{Volume, Volumes};
use crate::{COMPOSE_PROJECT_LABEL, COMPOSE_SERVICE_LABEL};

impl Copies<'_> {
    /// Returns the provenance of a live volume, if it has one.
    pub fn provenance(&self, volume: &Volume) -> Result<Option<Provenance>> {
        Ok(self.live_info(volume)?.and_then(|info| info.provenance))
    }

    /// Returns the provenances of live volumes, by their IDs.
    pub(super) fn provenances(&self, volumes: &[Volume]) -> Result<BTreeMap<String, Provenance>> {
        let mut found = BTreeMap::new();
        for volume in volumes {
            if let Some(provenance) = self.provenance(volume)? {
                found.insert(volume.id(), provenance);
            }
        }
        Ok(found)
    }

    /// Notes that the files of a volume belong to a deployment, and lack none of its jobs. Does
    /// nothing if this host doesn't have the volume.
    pub fn set_provenance(&self, volume: &Volume, provenance: &Provenance) -> Result<()> {
        let known = self.live_info(volume)?;
        if known.is_none_or(|info| {
            info.provenance.as_ref() == Some(provenance) && info.restored_at.is_none()
        }) {
            return Ok(());
        }

        self.change_info(volume, |info| {
            info.provenance = Some(provenance.clone());
            info.restored_at = None;
        })
    }

    /// Whether a volume was restored since its provenance was last set.
    pub fn is_restored(&self, volume: &Volume) -> Result<bool> {
        Ok(self
            .live_info(volume)?
            .is_some_and(|info| info.restored_at.is_some()))
    }

    /// Whether a container shows the [group](Self::volume_group) of a volume, or once has.
    pub fn knows_group(&self, volume: &Volume) -> Result<bool> {
        let is_remembered = self
            .live_info(volume)?
            .is_some_and(|info| !info.group.is_empty());
        let records = records::all(&self.base.layout)?;
        Ok(is_remembered || records.iter().any(|record| volume.is_written_by(record)))
    }

    /// Remembers the [group](Self::volume_group) of a volume, before its containers are removed.
    pub fn remember_group(&self, volume: &Volume) -> Result<()> {
        let group = self.volume_group(&volume.name)?;
        self.change_info(volume, |info| {
            info.group = group.iter().map(Volume::id).collect()
        })
    }

    /// Returns the jobs that services of a volume's project wait for, and that have not succeeded
    /// since it was restored. A job need not mount the volume to change it.
    pub fn undone_jobs<'c>(
        &self,
        volume: &Volume,
        containers: &'c [Container],
    ) -> Result<Vec<&'c Container>> {
        let Some(restored_at) = self.live_info(volume)?.and_then(|info| info.restored_at) else {
            return Ok(Vec::new());
        };

        let is_awaited = |job: &Container| {
            containers
                .iter()
                .any(|other| other.condition_on(job) == Some("service_completed_successfully"))
        };
        let has_succeeded = |job: &Container| {
            let state = &job.state;
            state.status == Status::Exited
                && state.exit_code == Some(0)
                && !state.stopped_by_host
                && state.started_at.map(Timestamp::from) >= Some(restored_at)
        };
        let mut jobs = volume.project_replicas(containers);
        jobs.retain(|job| is_awaited(job) && !has_succeeded(job));
        Ok(jobs)
    }

    /// Returns the problems that restores have left, except for the volumes of a cluster.
    pub fn problems(&self, containers: &[Container]) -> Result<Vec<Problem>> {
        let stored = self.list()?;
        let of_cluster = Volumes::new(self.base).needed()?;
        let mut snapshots = BTreeMap::<&str, Vec<&str>>::new();
        let mut problems = Vec::new();

        for copy in stored
            .iter()
            .filter(|copy| !of_cluster.contains(&copy.volume.id()))
        {
            let volume = &copy.volume;
            let uses_it = |container: &Container| {
                container.is_alive() && volume.is_written_by(&container.record)
            };
            match &copy.place {
                Place::Snapshot(name) => snapshots.entry(&volume.name).or_default().push(name),
                Place::Live if containers.iter().any(uses_it) => {
                    let jobs = self.undone_jobs(volume, containers)?.into_iter();
                    problems.extend(
                        jobs.filter(|job| !job.is_alive())
                            .map(|job| undone(volume, job)),
                    );
                }
                _ => {}
            }
        }

        for (volume, names) in snapshots {
            let cause = spec::volume::piled_up(volume, names, "--local");
            problems.extend(cause.map(|cause| Problem::new(Subject::Host, Kind::Volume, cause)));
        }
        Ok(problems)
    }
}

impl Volume {
    /// Returns the replicas of all services of the projects that write to this volume.
    pub fn project_replicas<'c>(&self, containers: &'c [Container]) -> Vec<&'c Container> {
        let projects: Vec<&str> = containers
            .iter()
            .filter(|container| self.is_written_by(&container.record))
            .filter_map(|writer| writer.own_label(COMPOSE_PROJECT_LABEL))
            .collect();
        let is_replica = |container: &&Container| {
            container.own_label("com.docker.compose.oneoff") == Some("False")
                && !container.is_retired()
                && container
                    .own_label(COMPOSE_PROJECT_LABEL)
                    .is_some_and(|project| projects.contains(&project))
        };
        containers.iter().filter(is_replica).collect()
    }
}

fn undone(volume: &Volume, job: &Container) -> Problem {
    let project = job.own_label(COMPOSE_PROJECT_LABEL).unwrap_or_default();
    let service = job.own_label(COMPOSE_SERVICE_LABEL).unwrap_or_default();
    let cause = format!(
        "volume {}: job {service} has not succeeded since the volume was restored",
        volume.name
    );
    let command = format!("minictl compose -p {project} start {service}");
    Problem::new(Subject::Host, Kind::Volume, cause)
        .with_advice(Advice::run("run it with {}", command))
}
