//! The last deployments of a project, and the way back to one of them.
//!
//! Each is a file `deployments/PROJECT/NUMBER.json` in the data root. Only a rollback and the
//! engine's clean-up of images read them: what runs is always taken from the containers. They go
//! with the last container of the project.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use compose::{Project, Service};
use engine::{Container, Engine, Release, RunSpec};
use jiff::Timestamp;
use model::ReleaseSnapshot;
use orchestrator::release;
use serde::{Deserialize, Serialize};
use sys::files::{self, Durable};

use crate::error::{Error, Result};
use crate::inherit::{Inherited, anonymous_volumes};
use crate::labels;
use crate::options::UpOptions;
use crate::rollback::{RollbackTarget, is_skipped};
use crate::runner::Runner;

/// How many deployments are kept, besides the last one that has worked.
const KEPT: usize = 10;

/// One `up` or rollback that has changed something, or has failed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Deployment {
    /// Its number, from 1.
    pub number: u64,
    /// When it has ended.
    pub time: Timestamp,
    /// When it has begun, if that is known.
    #[serde(default)]
    pub began: Option<Timestamp>,
    /// The command, such as `up` or `rollback to 3`.
    pub reason: String,
    /// The number of the deployment that it restores, if it is a rollback.
    #[serde(default)]
    pub rollback_to: Option<u64>,
    /// Whether it is a rollback that restores snapshots, or completes one that has.
    #[serde(default)]
    pub returns_data: bool,
    /// The snapshots that hold its data as it was when later releases began.
    #[serde(default)]
    pub snapshots: Vec<ReleaseSnapshot>,
    /// A line for each service that it has changed, for people: `web: image, env`.
    #[serde(default)]
    pub changes: Vec<String>,
    /// Why it has failed; `None` if it has worked.
    pub error: Option<String>,
    /// The services that it has brought up, and the others as they were deployed before.
    pub project: Project,
    /// What the services ran afterwards, by their names.
    pub versions: Versions,
}

/// The facts for the record of a deployment that its containers don't show.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Entry {
    /// See [`Deployment::began`].
    pub(crate) began: Option<Timestamp>,
    /// See [`Deployment::rollback_to`].
    pub(crate) rollback_to: Option<u64>,
    /// The number of the record that the same command has written at its beginning.
    pub(crate) replaces: Option<u64>,
    /// Whether it has taken or restored a snapshot.
    pub(crate) touches_data: bool,
}

/// What the services of a project run, by their names.
pub type Versions = BTreeMap<String, Version>;

/// Describes the image and the settings that the containers of a service run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// The hash of the configuration of its first replica.
    pub(crate) hash: String,
    /// The ID of the image.
    pub image_id: String,
    /// The IDs of the images that it mounts, by their targets.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) mounted_images: BTreeMap<PathBuf, String>,
    pub(crate) replicas: u64,
    /// The anonymous volumes, by the number of their replica.
    pub(crate) anonymous_volumes: BTreeMap<u64, Vec<Inherited>>,
}

impl Version {
    /// Whether a container has this image and these settings.
    pub(crate) fn is_run_by(&self, container: &Container) -> bool {
        self.hash == labels::get(container, labels::HASH)
            && self.image_id == container.record.image_id
    }
}

/// What [`Runner::up`] needs to return to an earlier deployment.
#[derive(Debug)]
pub struct Rollback {
    /// The project as it was.
    pub project: Project,
    /// The options, which remove the services that were added later.
    pub options: UpOptions,
}

impl Runner<'_> {
    /// Returns the deployments that are kept, the newest first.
    pub fn history(&self) -> Result<Vec<Deployment>> {
        let directory = self.history_directory();
        let mut all = Vec::new();
        for name in files::names(&directory).map_err(Error::io("list", &directory))? {
            let path = directory.join(&name);
            if name.ends_with(".json") && !name.starts_with('.') {
                let read = fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
                let found: Option<Deployment> =
                    files::if_there(read).map_err(Error::io("read", &path))?;
                all.extend(found);
            }
        }
        all.sort_by_key(|deployment| std::cmp::Reverse(deployment.number));
        Ok(all)
    }

    /// Returns what the services run now.
    pub fn versions(&self) -> Result<Versions> {
        Ok(versions(&self.replicas(&[])?))
    }

    /// Prepares the return to a deployment, by default to the last earlier one that has worked.
    ///
    /// # Errors
    /// There is no such deployment, or this host no longer has one of its images or snapshots.
    pub fn rollback(&self, to: Option<u64>, with_data: bool) -> Result<Rollback> {
        let history = self.history()?;
        let current = self.versions()?;
        let target = match to {
            Some(number) => history.iter().find(|known| known.number == number),
            None => default_target(&history, &current),
        };
        let Some(target) = target.filter(|_| !current.is_empty()) else {
            let wanted = to.map_or("earlier deployment that worked".to_owned(), |number| {
                format!("deployment {number}")
            });
            return Err(Error::Invalid(format!(
                "project {} has no {wanted}; see `minictl compose history`",
                self.name
            )));
        };

        let mut project = target.project.clone();
        for service in &mut project.services {
            if let Some(version) = target.versions.get(&service.name)
                && !is_skipped(&target.project, service)
            {
                self.use_images(service, &version.image_id, &version.mounted_images)?;
            }
        }
        self.keep_site_secrets(&mut project, &history[0].project);

        // What had containers then stays, even if it was not in the files.
        project.disabled = target.versions.keys().cloned().collect();
        let is_deployed =
            |name: &String| project.services.iter().any(|service| service.name == *name);
        let scale = target.versions.iter().filter(|(name, _)| is_deployed(name));

        let restores = if with_data {
            self.plan_restores(target, &history)?
        } else {
            Vec::new()
        };

        let options = UpOptions {
            reason: Some(release::rollback_reason(target.number, with_data)),
            rollback: Some(RollbackTarget {
                number: target.number,
                snapshots: target.snapshots.clone(),
                restores,
            }),
            scale: scale
                .map(|(name, version)| (name.clone(), version.replicas))
                .collect(),
            earlier: self.without_removed_volumes(target.versions.clone()),
            recreate_networks: true,
            remove_orphans: true,
            wait: true,
            ..UpOptions::default()
        };
        Ok(Rollback { project, options })
    }

    /// Returns the deployment to which a rollback would lead, and whether none has worked since.
    pub(crate) fn way_back(&self) -> Result<Option<(Deployment, bool)>> {
        let history = self.history()?;
        let target = default_target(&history, &self.versions()?);
        Ok(target.map(|target| {
            let is_needed = history[0].error.is_some() || history[0].number == target.number;
            (target.clone(), is_needed)
        }))
    }

    /// Edits the snapshots that the deployments name. The caller holds the lock.
    pub(crate) fn edit_snapshots(&self, edit: impl Fn(&mut Vec<ReleaseSnapshot>)) -> Result<()> {
        for mut deployment in self.history()? {
            let known = deployment.snapshots.clone();
            edit(&mut deployment.snapshots);
            if deployment.snapshots != known {
                self.store(&deployment)?;
            }
        }
        Ok(())
    }

    /// Leaves out the anonymous volumes that are gone, so that their containers get new ones.
    fn without_removed_volumes(&self, mut versions: Versions) -> Versions {
        let replicas = versions
            .values_mut()
            .flat_map(|version| version.anonymous_volumes.values_mut());
        for volumes in replicas {
            for (name, mount) in volumes.extract_if(.., |(name, _)| !self.is_anonymous(name)) {
                self.warn(&format!(
                    "the anonymous volume {name}, which was at {}, has been removed since",
                    mount.target.display()
                ));
            }
        }
        versions
    }

    /// An old certificate may have expired, and an old password may have been withdrawn.
    fn keep_site_secrets(&self, restored: &mut Project, current: &Project) {
        for service in &mut restored.services {
            let mut known = current.services.iter();
            if let Some(known) = known.find(|known| known.name == service.name)
                && model::http::keep_secrets(&known.spec.labels, &mut service.spec.labels)
            {
                self.warn(&format!(
                    "service {} keeps its current certificate and passwords; to use others, deploy them with `up`",
                    service.name
                ));
            }
        }

        add_missing(&mut restored.secrets, &current.secrets, |secret| {
            &secret.name
        });
        drop_unused_secrets(restored);
    }

    /// Records what an `up` of these services has come to, unless it has changed nothing. Returns
    /// the new deployment. The caller holds the lock.
    pub(crate) fn record(
        &self,
        project: &Project,
        services: &[&Service],
        reason: &str,
        error: Option<&Error>,
        entry: Entry,
    ) -> Result<Option<Deployment>> {
        let mut history = self.history()?;
        history.retain(|known| Some(known.number) != entry.replaces);
        let previous = history.iter().find(|known| known.error.is_none());

        let mut deployment = Deployment {
            number: next_number(&history),
            time: Timestamp::now(),
            began: entry.began,
            reason: reason.to_owned(),
            rollback_to: entry.rollback_to,
            returns_data: entry.rollback_to.is_some() && entry.touches_data,
            snapshots: Vec::new(),
            changes: Vec::new(),
            error: error.map(first_line),
            project: completed(project, services, previous.map(|known| &known.project)),
            versions: self.versions()?,
        };

        if let Some(newest) = history.first()
            && !entry.touches_data
            && newest.error.is_none()
            && deployment.error.is_none()
            && newest.versions == deployment.versions
            && newest.project.volumes == deployment.project.volumes
        {
            if let Some(number) = entry.replaces {
                let path = self.deployment_file(number);
                files::remove(&path).map_err(Error::io("remove", &path))?;
            }
            return Ok(None);
        }

        deployment.changes = deployment.changes_since(history.first());
        self.store(&deployment)?;

        let last_good = previous.map(|known| known.number);
        for old in history.iter().skip(KEPT - 1) {
            if ![last_good, entry.rollback_to].contains(&Some(old.number)) {
                let path = self.deployment_file(old.number);
                files::remove(&path).map_err(Error::io("remove", &path))?;
            }
        }
        Ok(Some(deployment))
    }

    /// Notes that the containers of a deployment have not become ready.
    pub(crate) fn record_failure(&self, mut deployment: Deployment, error: &Error) -> Result<()> {
        deployment.error = Some(first_line(error));
        self.store(&deployment)
    }

    /// Removes the history if the project has no containers.
    pub(crate) fn forget_history_if_gone(&self) -> Result<()> {
        let directory = self.history_directory();
        if directory.exists() && self.replicas(&[])?.is_empty() {
            files::remove_tree(&directory).map_err(Error::io("remove", &directory))?;
        }
        Ok(())
    }

    fn store(&self, deployment: &Deployment) -> Result<()> {
        let path = self.deployment_file(deployment.number);
        let write = || {
            engine::private_directory(&histories(self.engine))?;
            engine::private_directory(&self.history_directory())?;
            files::replace(&path, &serde_json::to_vec(deployment)?, Durable::Yes)
        };
        write().map_err(Error::io("write", &path))
    }

    fn deployment_file(&self, number: u64) -> PathBuf {
        self.history_directory().join(format!("{number}.json"))
    }

    fn history_directory(&self) -> PathBuf {
        histories(self.engine).join(self.name)
    }
}

/// Returns the version that new containers of a service run: that of the deployment which has
/// brought the same image and settings, or else that of the next one. `first_replica` has them.
/// There is no next one if the command is not recorded as a deployment.
pub(crate) fn release_of(
    history: &[Deployment],
    service: &str,
    first_replica: &RunSpec,
    is_recorded: bool,
) -> Option<Release> {
    let label = |name: &str| first_replica.container.labels.get(name);
    let runs_the_same = |deployment: &&Deployment| {
        deployment.versions.get(service).is_some_and(|version| {
            Some(&version.hash) == label(labels::HASH)
                && Some(&version.image_id) == label(labels::IMAGE)
        })
    };

    let (number, time) = match history.iter().take_while(runs_the_same).last() {
        Some(earlier) => (earlier.number, earlier.time),
        None if is_recorded => (next_number(history), Timestamp::now()),
        None => return None,
    };
    Some(Release {
        version: format!("deployment {number}"),
        time,
    })
}

fn next_number(history: &[Deployment]) -> u64 {
    history.first().map_or(1, |newest| newest.number + 1)
}

/// Returns the names of the projects that have a history.
pub(crate) fn projects(engine: &Engine) -> Result<Vec<String>> {
    let directory = histories(engine);
    files::names(&directory).map_err(Error::io("list", &directory))
}

fn histories(engine: &Engine) -> PathBuf {
    engine.config().deployments()
}

/// The containers are sorted by service and number.
fn versions(replicas: &[Container]) -> Versions {
    let mut versions = Versions::new();
    for container in replicas {
        let service = labels::service(container).to_owned();
        let version = versions.entry(service).or_insert_with(|| Version {
            hash: labels::get(container, labels::HASH).to_owned(),
            image_id: container.record.image_id.clone(),
            mounted_images: crate::image::mounted_by(container),
            replicas: 0,
            anonymous_volumes: BTreeMap::new(),
        });

        let volumes = anonymous_volumes(container);
        if !volumes.is_empty() {
            let number = labels::number(container);
            version.anonymous_volumes.insert(number, volumes);
        }
        version.replicas += 1;
    }
    versions
}

/// Returns the last deployment that has worked before the newest one. If a service runs something
/// else than the newest has left, an `up` was killed before its record, and counts as the newest.
/// A rollback that is repeated keeps its target.
pub(crate) fn default_target<'a>(
    history: &'a [Deployment],
    current: &Versions,
) -> Option<&'a Deployment> {
    let newest = history.first()?;
    let is_replaced = current.iter().any(|(name, now)| {
        let then = newest.versions.get(name);
        then.is_some_and(|then| then.hash != now.hash || then.image_id != now.image_id)
    });
    if let Some(number) = newest.rollback_to
        && (newest.error.is_some() || !is_replaced)
    {
        return history.iter().find(|known| known.number == number);
    }

    // A snapshot in the newest record also shows that a later `up` has begun.
    let is_replaced = is_replaced || !newest.snapshots.is_empty();
    let mut earlier = history.iter().skip(usize::from(!is_replaced));
    earlier.find(|known| known.error.is_none())
}

/// Returns a project with these services, and with its others as the `previous` deployment has
/// them.
fn completed(project: &Project, services: &[&Service], previous: Option<&Project>) -> Project {
    let mut whole = Project {
        services: services.iter().copied().cloned().collect(),
        ..project.clone()
    };

    if let Some(previous) = previous {
        let is_in_files = |old: &&Service| {
            project.disabled.contains(&old.name)
                || project
                    .services
                    .iter()
                    .any(|service| service.name == old.name)
        };
        let others = previous.services.iter().filter(is_in_files);
        let others: Vec<Service> = others.cloned().collect();
        add_missing(&mut whole.services, &others, |service| &service.name);

        if whole.services.len() > services.len() {
            add_missing(&mut whole.networks, &previous.networks, |network| {
                &network.name
            });
            add_missing(&mut whole.volumes, &previous.volumes, |volume| &volume.name);
            add_missing(&mut whole.secrets, &previous.secrets, |secret| &secret.name);
            add_missing(&mut whole.configs, &previous.configs, |config| &config.name);
            drop_unused_secrets(&mut whole);
        }
    }

    whole
        .services
        .sort_by(|left, right| left.name.cmp(&right.name));
    whole
}

fn add_missing<T: Clone>(list: &mut Vec<T>, others: &[T], name: fn(&T) -> &String) {
    for other in others {
        if list.iter().all(|known| name(known) != name(other)) {
            list.push(other.clone());
        }
    }
}

/// A secret that has been replaced must not be passed on from one deployment to the next.
fn drop_unused_secrets(project: &mut Project) {
    let mut used: Vec<&str> = Vec::new();
    for Service { spec, .. } in &project.services {
        let mounted = spec.task.container.secrets.iter();
        used.extend(mounted.map(|secret| secret.source.as_str()));
        used.extend(model::http::secrets(&spec.labels));
        let backups = spec.volumes.iter().flat_map(|policy| &policy.backup);
        used.extend(backups.map(|backup| backup.secret.as_str()));
    }
    let backups = project.volumes.iter().flat_map(|volume| &volume.backup);
    used.extend(backups.map(|backup| backup.secret.as_str()));
    project
        .secrets
        .retain(|secret| used.contains(&secret.name.as_str()));
}

/// The rest of an error may be the log of a container.
fn first_line(error: &Error) -> String {
    let text = sys::error::chain(error);
    text.lines().next().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn running(hash: &str, replicas: u64) -> Versions {
        let version = Version {
            hash: hash.to_owned(),
            image_id: "image".to_owned(),
            mounted_images: BTreeMap::new(),
            replicas,
            anonymous_volumes: BTreeMap::new(),
        };
        [("web".to_owned(), version)].into()
    }

    fn deployment(number: u64, hash: &str, error: Option<&str>) -> Deployment {
        Deployment {
            number,
            time: Timestamp::UNIX_EPOCH,
            began: None,
            reason: "up".to_owned(),
            rollback_to: None,
            returns_data: false,
            snapshots: Vec::new(),
            changes: Vec::new(),
            error: error.map(str::to_owned),
            project: Project::default(),
            versions: running(hash, 1),
        }
    }

    #[test]
    fn a_rollback_goes_to_the_last_earlier_deployment_that_worked() {
        let history = [
            deployment(4, "c", None),
            deployment(3, "b", Some("unhealthy")),
            deployment(2, "b", None),
            deployment(1, "a", None),
        ];
        let target = |history, current| default_target(history, &current).map(|one| one.number);
        assert_eq!(target(&history, running("c", 1)), Some(2));
        assert_eq!(target(&history, running("c", 5)), Some(2));
        assert_eq!(target(&history, running("killed", 1)), Some(4));
        assert_eq!(target(&history[1..], running("b", 1)), Some(2));
        assert_eq!(target(&history[3..], running("a", 1)), None);
    }

    #[test]
    fn a_repeated_rollback_keeps_its_target() {
        for (error, now, expected) in [
            (None, "a", 1),
            (Some("interrupted"), "half", 1),
            (None, "killed", 3),
        ] {
            let rollback = Deployment {
                rollback_to: Some(1),
                ..deployment(3, "a", error)
            };
            let history = [rollback, deployment(2, "b", None), deployment(1, "a", None)];
            let target = default_target(&history, &running(now, 1));
            assert_eq!(target.map(|one| one.number), Some(expected), "{now}");
        }
    }

    #[test]
    fn services_that_were_not_named_are_recorded_as_they_were_deployed() {
        let project = |services: &[(&str, &str)]| {
            let service = |(name, image): &(&str, &str)| {
                let mut service = Service {
                    name: (*name).to_owned(),
                    ..Service::default()
                };
                service.spec.task.container.image = (*image).to_owned();
                service
            };
            Project {
                services: services.iter().map(service).collect(),
                ..Project::default()
            }
        };
        let previous = project(&[("db", "db:1"), ("gone", "gone:1"), ("web", "web:1")]);
        let files = project(&[("db", "db:2"), ("new", "new:1"), ("web", "web:2")]);
        let whole = completed(&files, &[&files.services[2]], Some(&previous));
        let services = whole.services.iter();
        let images: Vec<_> = services.map(|one| &one.spec.task.container.image).collect();
        assert_eq!(images, ["db:1", "web:2"]);
    }
}
