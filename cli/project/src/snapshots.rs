//! Takes the snapshots before a release, and removes them when they have expired. The rules are
//! those of a cluster: see [`orchestrator::release`].

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use compose::{Project, Service};
use engine::copies::{Capture, Place};
use engine::{Container, Engine, MountKind, Volume};
use model::{ReleaseSnapshot, ServiceSpec};
use orchestrator::release::{self, Effect, FOLDER_ADVICE, Refusal, RollbackSnapshot};
use spec::Timestamp;
use spec::mount::is_system_path;
use spec::volume::{BEFORE_RELEASE, snapshot_name};

use crate::error::{Error, Result};
use crate::history::{self, Deployment};
use crate::labels::{self, of_service};
use crate::options::{Recreate, UpOptions};
use crate::runner::{Runner, has_completed};
use crate::writers::written;

/// The snapshots that are due in one `up`.
#[derive(Default)]
pub(crate) struct Snapshots {
    name: String,
    groups: Vec<Group>,
    /// The IDs of the volumes that have got theirs.
    taken: Mutex<BTreeSet<String>>,
}

/// Volumes that are copied at one instant, before the first of some services starts.
struct Group {
    services: Vec<String>,
    volumes: Vec<Volume>,
    copied_ahead: Mutex<Option<Capture>>,
}

impl Snapshots {
    /// Decides which snapshots are due. It changes nothing.
    pub(crate) fn plan(
        runner: &Runner<'_>,
        project: &Project,
        services: &[&Service],
        options: &UpOptions,
    ) -> Result<Snapshots> {
        let mut snapshots = Snapshots {
            name: snapshot_name(BEFORE_RELEASE, now()),
            ..Snapshots::default()
        };
        if options.rollback.is_some() || options.no_start {
            return Ok(snapshots);
        }

        let existing = runner.replicas(&[])?;
        let volumes = written_volumes(runner.engine, project, &existing)?;
        let folders = folders_without_snapshots(project, &existing, &volumes);
        if volumes.is_empty() && folders.is_empty() {
            return Ok(snapshots);
        }

        let application: Vec<&ServiceSpec> = project
            .services
            .iter()
            .map(|service| &service.spec)
            .collect();
        let has_volumes = |spec: &ServiceSpec| volumes.contains_key(&*spec.name);

        // If the history can't be read, a snapshot too many is the smaller harm.
        let is_in_doubt = runner.is_half_rolled_back().unwrap_or(true);
        let starts = is_in_doubt || is_release(runner, project, services, &existing, options)?;
        let has_data = |spec: &ServiceSpec| has_volumes(spec) || folders.contains_key(&*spec.name);

        let mut unprotected = BTreeSet::<&Path>::new();
        for service in services {
            let effect = Effect {
                changes_image: is_in_doubt || changes_image(runner, service, &existing, options)?,
                starts: starts && options.replicas(service) > 0,
            };
            let writers =
                release::directly_affected(&service.spec, effect, &application, has_volumes);
            let due = writers.iter().flat_map(|writer| &volumes[&*writer.name]);
            snapshots.add(service, due.cloned().collect());

            for writer in release::directly_affected(&service.spec, effect, &application, has_data)
            {
                unprotected.extend(folders.get(&*writer.name).into_iter().flatten());
            }
        }

        for folder in unprotected {
            let folder = folder.to_string_lossy();
            runner.warn(&release::no_snapshot_warning(&folder, FOLDER_ADVICE));
        }
        Ok(snapshots)
    }

    fn add(&mut self, service: &Service, mut volumes: Vec<Volume>) {
        volumes.sort_by(|one, other| one.name.cmp(&other.name));
        volumes.dedup_by(|one, other| one.name == other.name);

        if let Some(same) = self
            .groups
            .iter_mut()
            .find(|group| group.volumes == volumes)
        {
            same.services.push(service.name.clone());
        } else if !volumes.is_empty() {
            self.groups.push(Group {
                services: vec![service.name.clone()],
                volumes,
                copied_ahead: Mutex::default(),
            });
        }
    }

    /// Returns each volume once, with a service that waits for its snapshot.
    pub(crate) fn volumes(&self) -> impl Iterator<Item = (&Volume, &str)> {
        let mut volumes = BTreeMap::new();
        for group in &self.groups {
            for volume in &group.volumes {
                volumes.insert(&volume.name, (volume, &*group.services[0]));
            }
        }
        volumes.into_values()
    }

    /// Fails unless the disk has room for all snapshots. Earlier ones make way for them if that
    /// helps, and are removed unless this `is_dry`.
    pub(crate) fn make_room(&self, runner: &Runner<'_>, is_dry: bool) -> Result<()> {
        let copies = runner.engine.copies();
        let mut sizes = Vec::new();
        for due in self.volumes() {
            sizes.push((copies.size_of_next_snapshot(due.0)?, due));
        }
        let Some((_, (largest, service))) = sizes.iter().max_by_key(|(bytes, _)| bytes) else {
            return Ok(());
        };
        let needed: u64 = sizes.iter().map(|(bytes, _)| bytes).sum();
        let room = copies.room_for_snapshots()?;
        if needed < room {
            return Ok(());
        }

        // Once this release has begun, a rollback leads to the last deployment that has worked.
        let history = runner.history()?;
        let last_good = history.iter().find(|known| known.error.is_none());
        let targets = Vec::from_iter(last_good.map(|known| (known.clone(), true)));
        let mut spare = expired(runner.engine, &targets, true)?;
        spare.retain(|(volume, _)| self.volumes().any(|(own, _)| own.id() == volume.id()));

        let freed: u64 = spare
            .iter()
            .map(|(copy, _)| engine::size_of_tree(&copy.path))
            .sum();
        if needed >= room + freed {
            return Err(Error::Data(Refusal::NoRoom {
                volume: largest.name.clone(),
                service: (*service).to_owned(),
            }));
        }
        for (volume, place) in spare.iter().filter(|_| !is_dry) {
            copies.remove(volume, place)?;
        }
        Ok(())
    }

    /// Copies the volumes that a service waits for, while the old version runs.
    pub(crate) fn copy_ahead(&self, runner: &Runner<'_>, service: &Service) -> Result<()> {
        let Some(group) = self.group_of(service) else {
            return Ok(());
        };
        let mut ahead = group
            .copied_ahead
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let missing = self.missing(group);

        if ahead.is_none() && !missing.is_empty() {
            for volume in &missing {
                runner.tell("Volume", &volume.name, "Copying for a snapshot");
            }
            *ahead = Some(runner.engine.copies().copy_ahead(missing).map_err(failed)?);
        }
        runner.check_cancelled()
    }

    /// Completes the snapshots that a service waits for, and names them in the earlier deployments.
    pub(crate) fn finish(&self, runner: &Runner<'_>, service: &Service) -> Result<()> {
        let Some(group) = self.group_of(service) else {
            return Ok(());
        };

        let mut ahead = group
            .copied_ahead
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let missing = self.missing(group);
        if missing.is_empty() {
            return Ok(());
        }

        let copies = runner.engine.copies();
        let capture = ahead
            .take()
            .map_or_else(|| copies.copy_ahead(missing.clone()), Ok);
        let mut taken = self.taken.lock().unwrap_or_else(PoisonError::into_inner);
        capture
            .and_then(|capture| copies.finish_snapshot(capture, &self.name))
            .map_err(failed)?;

        for volume in missing {
            let snapshot = ReleaseSnapshot {
                volume_id: volume.id(),
                volume: volume.name,
                name: self.name.clone(),
                restored: false,
            };
            runner.edit_snapshots(|record| release::note_snapshot(record, &snapshot))?;
            runner.tell(
                "Volume",
                &snapshot.volume,
                &format!("Saved as snapshot {}", self.name),
            );
            taken.insert(snapshot.volume_id);
        }
        Ok(())
    }

    /// Whether any snapshot has been taken.
    pub(crate) fn has_taken_any(&self) -> bool {
        !self
            .taken
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .is_empty()
    }

    fn group_of(&self, service: &Service) -> Option<&Group> {
        self.groups
            .iter()
            .find(|group| group.services.contains(&service.name))
    }

    fn missing(&self, group: &Group) -> Vec<Volume> {
        let taken = self.taken.lock().unwrap_or_else(PoisonError::into_inner);
        let volumes = group.volumes.iter();
        volumes
            .filter(|volume| !taken.contains(&volume.id()))
            .cloned()
            .collect()
    }
}

fn failed(source: engine::Error) -> Error {
    Error::Snapshot(sys::error::chain(&source))
}

pub(crate) fn now() -> Timestamp {
    jiff::Timestamp::now().into()
}

/// Returns the existing volumes that each service will write to, by the name in its specification.
/// A project without containers has no version to return to, and so none count.
fn written_volumes<'a>(
    engine: &Engine,
    project: &'a Project,
    existing: &[Container],
) -> Result<BTreeMap<&'a str, Vec<Volume>>> {
    let mut by_service = BTreeMap::new();
    for service in project.services.iter().filter(|_| !existing.is_empty()) {
        let mut volumes = Vec::new();
        for container in of_service(existing, &service.name) {
            volumes.extend(engine.volumes().written_by(&container.record)?);
        }
        for mount in written(service) {
            match engine.volumes().get(&mount.source) {
                Err(error) if error.kind() == engine::ErrorKind::NotFound => {}
                found => volumes.push(found?),
            }
        }

        volumes.retain(|volume| !volume.is_stored_elsewhere());
        if !volumes.is_empty() {
            by_service.insert(&*service.spec.name, volumes);
        }
    }
    Ok(by_service)
}

/// Returns the directories of the host that each service writes to, and for which none of its
/// `volumes` stands.
fn folders_without_snapshots<'a>(
    project: &'a Project,
    existing: &'a [Container],
    volumes: &BTreeMap<&str, Vec<Volume>>,
) -> BTreeMap<&'a str, Vec<&'a Path>> {
    let mut by_service = BTreeMap::<_, Vec<_>>::new();
    for service in &project.services {
        let name = &*service.spec.name;
        let own = existing
            .iter()
            .filter(|container| labels::service(container) == service.name);

        for mount in own.flat_map(|container| &container.record.mounts) {
            let mut protected = volumes
                .get(name)
                .into_iter()
                .flatten()
                .filter_map(Volume::directory);
            if let MountKind::Bind { source, .. } = &mount.kind
                && !mount.read_only
                && !is_system_path(source)
                && source.is_dir()
                && !protected.any(|directory| source.starts_with(directory))
            {
                by_service.entry(name).or_default().push(source.as_path());
            }
        }
    }
    by_service
}

/// Whether `up` does more than repeat jobs that have completed, as it does each time.
fn is_release(
    runner: &Runner<'_>,
    project: &Project,
    services: &[&Service],
    existing: &[Container],
    options: &UpOptions,
) -> Result<bool> {
    for service in services
        .iter()
        .filter(|service| options.replicas(service) > 0)
    {
        let own = of_service(existing, &service.name);
        let is_unfinished = |container: &Container| {
            container.state.started_at.is_none()
                || (project.is_awaited_job(&service.name) && !has_completed(container))
        };
        let outdated = runner.outdated(project, service, existing, &options.recreate)?;
        if own.is_empty()
            || own.iter().any(is_unfinished)
            || outdated.into_values().any(|is_so| is_so)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

fn changes_image(
    runner: &Runner<'_>,
    service: &Service,
    existing: &[Container],
    options: &UpOptions,
) -> Result<bool> {
    let wanted = match runner.image_of(service) {
        // A plan pulls no image.
        Err(Error::Engine(error)) if error.kind() == engine::ErrorKind::NotFound => None,
        id => Some(id?),
    };
    let mut started = of_service(existing, &service.name);
    started.retain(|container| container.state.started_at.is_some());

    let is_other = |container: &Container| Some(&container.record.image_id) != wanted.as_ref();
    Ok(started.is_empty() || (options.recreate != Recreate::Never && started.iter().any(is_other)))
}

/// Removes the snapshots before releases that have expired on this host.
///
/// # Errors
/// The history of a project can't be read, so the snapshots that it needs are unknown.
pub fn expire_snapshots(engine: &Engine) -> Result<()> {
    let copies = engine.copies();
    if copies.own_release_snapshots()?.is_empty() {
        return Ok(());
    }

    let mut targets = Vec::new();
    for name in history::projects(engine)? {
        let runner = Runner::new(engine, &name, &|_| {});
        // A command that is under way may need a snapshot that no record protects.
        if runner.is_locked() {
            return Ok(());
        }
        targets.extend(runner.way_back()?);
    }
    for (volume, place) in expired(engine, &targets, copies.room_for_snapshots()? == 0)? {
        copies.remove(&volume, &place)?;
    }
    Ok(())
}

/// `targets` are the deployments to which rollbacks would lead, each with
/// [`RollbackSnapshot::is_needed`].
fn expired(
    engine: &Engine,
    targets: &[(Deployment, bool)],
    lacks_room: bool,
) -> Result<Vec<(Volume, Place)>> {
    let mut found = Vec::new();
    for (id, copies) in engine.copies().own_release_snapshots()? {
        let way_back = targets.iter().find_map(|(target, is_needed)| {
            RollbackSnapshot::of(&target.snapshots, &id, *is_needed)
        });
        let snapshots = copies
            .iter()
            .map(|(name, copy)| (&**name, copy.info.taken_at));

        for name in release::expired(snapshots, way_back, lacks_room, now()) {
            found.push((copies[name].volume.clone(), copies[name].place.clone()));
        }
    }
    Ok(found)
}
