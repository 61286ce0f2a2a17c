//! This node's volumes with those files of projects that containers can write to.
//!
//! A volume gets the files of a task just before that starts, so an update, a rollback, a restore
//! and the return of a node all take the same way. If the task ends while only tasks with other
//! files run, as a failed migration does, those get their files back.
//!
//! A volume that is the folder of a project has no versions: only people and containers change it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use api::v1::{CompareFilesReply, CompareFilesRequest};
use engine::merge::{self, FileOrigin, VolumeFiles};
use engine::{Engine, Folder};
use model::image::CLUSTER_PREFIX;
use model::{MountKind, ProjectFiles, STACK_LABEL};
use safeguards::merge::FilesVersion;
use spec::ContainerConfig;
use spec::mount::MountSource;
use spec::volume::VolumeSpec;
use sys::root::{Links, OFlag, Root};
use tokio::sync::OwnedMutexGuard;

use crate::assigned_task::AssignedTask;
use crate::failure::{Failure, absent};
use crate::turns::Locks;

/// The label of a container that has its [`Versions`] as JSON.
const LABEL: &str = "mini.files.versions";

/// The files of a task, by the names of their volumes.
type Versions = BTreeMap<String, FilesVersion>;

/// Lets the tasks of a volume take turns to change the files in it.
#[derive(Debug, Default)]
pub(super) struct WritableFiles(Locks<String>);

impl WritableFiles {
    /// Creates the volumes with the files of a task, and points its container to them.
    pub(super) fn provide(
        &self,
        engine: &Engine,
        assigned: &AssignedTask,
        container: &mut ContainerConfig,
    ) -> Result<(), Failure> {
        let versions = versions_of(engine, assigned)?;
        // A service must not name the volumes and images of others by setting the label itself.
        container.labels.remove(LABEL);
        if !versions.is_empty() {
            let text = serde_json::to_string(&versions).map_err(invalid)?;
            container.labels.insert(LABEL.to_owned(), text);
        }

        let requested = assigned.revision.task.container.mounts.iter();
        for (requested, mount) in requested.zip(&mut container.mounts) {
            let (
                Some(files),
                MountSource::Volume {
                    name: Some(name),
                    made,
                    ..
                },
            ) = (&requested.files, &mount.source)
            else {
                continue;
            };
            let mut spec = made.clone();
            spec.labels.extend(files.volume_labels());
            let version = versions.get(name);
            use_folder(
                engine,
                name,
                spec.clone(),
                files.folder_on(&assigned.task.node_id),
            )?;

            // A container can't be created before the part that it mounts exists.
            let subpath = mount.subpath.as_deref();
            if let Some(part) = subpath.or(files.file_name().map(Path::new))
                && let Some(version) = version
                && let Some(volume) = absent(engine.volumes().get(name))?
                && !has_entry(&volume.path, part)?
            {
                let _guard = self.lock(name);
                update(engine, name, version)?;
            }
            let volume = ensure(engine, name, &spec, subpath, version)?;

            let file = match &files.content {
                Some(content) if volume.folder.is_none() => content.file_name.as_ref(),
                _ => volume.labels.get(ProjectFiles::FILE_LABEL),
            };
            if let Some(file) = file {
                *mount = mount.clone().with_subpath(file.into()).map_err(invalid)?;
            }
        }
        Ok(())
    }

    /// Gives the volumes of a task its files. The result must be held until its container runs.
    pub(super) fn update(
        &self,
        engine: &Engine,
        assigned: &AssignedTask,
    ) -> Result<Vec<OwnedMutexGuard<()>>, Failure> {
        let versions = versions_of(engine, assigned)?;
        // All tasks lock their volumes in the order of the names, so none waits in a circle.
        let guards = versions.keys().map(|name| self.lock(name)).collect();
        for (name, version) in &versions {
            update(engine, name, version)?;
        }
        Ok(guards)
    }

    /// Gives the running tasks their files back, if a container that has ended had replaced them.
    pub(super) fn hand_back(&self, engine: &Engine, ended: &str) -> Result<(), Failure> {
        let Some(ended) = absent(engine.containers().get(ended))? else {
            return Ok(());
        };
        for (name, version) in labelled_versions(&ended)? {
            let _guard = self.lock(&name);
            let mut running = engine.containers().list(false)?;
            running.retain(|other| other.record.spec.of_cluster && other.id() != ended.id());
            running.sort_by_key(|other| other.state.started_at);

            let mut others = Vec::new();
            for container in &running {
                others.extend(labelled_versions(container)?.remove(&name));
            }
            if let Some(newest) = others.last()
                && others
                    .iter()
                    .all(|other| other.checksum != version.checksum)
                && files_in(engine, &name)?.has(&version)?
            {
                update(engine, &name, newest)?;
            }
        }
        Ok(())
    }

    fn lock(&self, volume: &str) -> OwnedMutexGuard<()> {
        self.0.of(volume.to_owned()).blocking_lock_owned()
    }
}

/// Returns the images with those files of a task that its volumes don't have yet.
pub(super) fn needed_images(
    engine: &Engine,
    assigned: &AssignedTask,
) -> Result<Vec<String>, Failure> {
    let mut images = Vec::new();
    for (name, version) in versions_of(engine, assigned)? {
        match absent(files_in(engine, &name))? {
            Some(files) if files.has(&version)? => {}
            _ => images.extend(version.image),
        }
    }
    Ok(images)
}

/// Returns the image that tells [`compare`] what was last sent, if this node has no record of that.
pub(super) fn image_to_compare(
    engine: &Engine,
    request: &CompareFilesRequest,
) -> Result<Option<String>, Failure> {
    let Some(files) = compared_files(engine, request)? else {
        return Ok(None);
    };

    // A container can forge the name, and must not choose what this node downloads.
    let own = format!(
        "{CLUSTER_PREFIX}{}-{}:",
        request.stack.to_lowercase(),
        ProjectFiles::IMAGE_NAME
    );
    Ok(files
        .image_for_record()?
        .filter(|image| image.starts_with(&own)))
}

/// Compares a volume with new files of its project.
pub(super) fn compare(
    engine: &Engine,
    request: &CompareFilesRequest,
) -> Result<CompareFilesReply, Failure> {
    if let Some(folder) = own_volume(engine, request)?.and_then(|volume| volume.folder) {
        let refusal = format!(
            "the stack uses {} on its server, which a copy can't replace; run `minictl up` there, or make it a volume with `minictl volume move {}`",
            folder.path().display(),
            request.volume
        );
        return Ok(CompareFilesReply {
            refusal: Some(refusal),
            warnings: Vec::new(),
        });
    }
    let Some(files) = compared_files(engine, request)? else {
        return Ok(CompareFilesReply::default());
    };
    let wanted = serde_json::from_slice(&request.files).map_err(invalid)?;
    let absent: Vec<PathBuf> = request.absent.iter().map(PathBuf::from).collect();

    let comparison = files.compare(wanted, &absent)?;
    let directory = Path::new(&request.directory);
    Ok(CompareFilesReply {
        refusal: comparison.refusal(directory),
        warnings: comparison.warnings(directory),
    })
}

/// Returns the files that a request is about, if this node has such a volume of its stack.
fn compared_files<'a>(
    engine: &'a Engine,
    request: &CompareFilesRequest,
) -> Result<Option<VolumeFiles<'a>>, Failure> {
    Ok(own_volume(engine, request)?
        .filter(|volume| volume.folder.is_none())
        .map(|volume| VolumeFiles::new(engine.images(), &volume.path))
        .transpose()?)
}

fn own_volume(
    engine: &Engine,
    request: &CompareFilesRequest,
) -> Result<Option<engine::Volume>, Failure> {
    let volume = absent(engine.volumes().get(&request.volume))?;
    Ok(volume.filter(|volume| volume.labels.get(STACK_LABEL) == Some(&request.stack)))
}

/// Creates a volume with a version of the files, unless it exists.
fn ensure(
    engine: &Engine,
    name: &str,
    spec: &VolumeSpec,
    subpath: Option<&Path>,
    version: Option<&FilesVersion>,
) -> engine::Result<engine::Volume> {
    let fill = |directory: &Path| {
        let Some(version) = version else {
            return Ok(());
        };
        let image = version.image.as_ref().ok_or_else(|| {
            engine::Error::Invalid(format!(
                "volume {name} would start empty, because its files were too large for `compose adopt` to send; send them with `minictl up -d --force-recreate`, from a project that has them or an empty folder in their place"
            ))
        })?;
        engine.images().copy_project_files(image, directory)?;
        VolumeFiles::new(engine.images(), directory)?.begin(
            version,
            &merge::list(directory)?,
            FileOrigin::Sent,
        )
    };
    engine
        .volumes()
        .ensure_with_files(name, spec, subpath, fill)
}

fn update(engine: &Engine, volume: &str, version: &FilesVersion) -> Result<(), Failure> {
    let kept = files_in(engine, volume)?.update(version)?;
    if !kept.is_empty() {
        let files = safeguards::merge::name_some(&version.directory, &kept);
        tracing::warn!(volume, files, "files stay as a container has changed them");
    }
    Ok(())
}

fn files_in<'a>(engine: &'a Engine, volume: &str) -> engine::Result<VolumeFiles<'a>> {
    VolumeFiles::new(engine.images(), &engine.volumes().get(volume)?.path)
}

fn has_entry(volume: &Path, path: &Path) -> Result<bool, Failure> {
    let root = Root::at(volume, Links::Refuse).map_err(Failure::io("open", volume.display()))?;
    Ok(root.open(path, OFlag::O_PATH).is_ok())
}

fn versions_of(engine: &Engine, assigned: &AssignedTask) -> Result<Versions, Failure> {
    let mut versions = Versions::new();
    for mount in &assigned.revision.task.container.mounts {
        if mount.kind() == MountKind::Volume
            && let Some(version) = mount.files.as_ref().and_then(ProjectFiles::version)
            && folder_of(engine, &mount.source)?.is_none()
        {
            versions.insert(mount.source.clone(), version);
        }
    }
    Ok(versions)
}

fn folder_of(engine: &Engine, volume: &str) -> Result<Option<Folder>, Failure> {
    Ok(absent(engine.volumes().get(volume))?.and_then(|volume| volume.folder))
}

/// Creates a volume in the folder of its project, if this node has that and the volume is new.
fn use_folder(
    engine: &Engine,
    name: &str,
    mut spec: VolumeSpec,
    folder: Option<&str>,
) -> Result<(), Failure> {
    if let Some(path) = folder.map(Path::new) {
        if let Some(file) = path.file_name().filter(|_| path.is_file()) {
            let file = file.to_string_lossy().into_owned();
            spec.labels
                .insert(ProjectFiles::FILE_LABEL.to_owned(), file);
        }
        engine.volumes().ensure_in_folder(name, &spec, path)?;
    }

    // Its disk may not be mounted, and an empty folder would pass for the data.
    match folder_of(engine, name)? {
        Some(folder) if !folder.path().exists() => Err(Failure::Invalid(format!(
            "{} no longer exists, and the task does not start without its data: restore it, or run `minictl up` in its project to start empty",
            folder.path().display()
        ))),
        _ => Ok(()),
    }
}

fn labelled_versions(container: &engine::Container) -> Result<Versions, Failure> {
    match container.own_label(LABEL) {
        Some(text) => serde_json::from_str(text).map_err(invalid),
        None => Ok(Versions::new()),
    }
}

fn invalid(why: impl std::fmt::Display) -> Failure {
    Failure::Invalid(format!("the files of a project: {why}"))
}
