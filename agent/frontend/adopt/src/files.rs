//! Looks at the files of containers. Those of Docker are found through the root of a process.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use engine::Engine;
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use sys::root::{Links, OFlag, Root};

use crate::docker::{Container, Docker, Image, Mount};
use crate::error::Result;
use crate::plan::own_files;

/// Holds the facts about a container's files that a plan needs.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Files {
    /// The container has changed these paths in its own layer. If it runs, none is a directory.
    pub(crate) changes: Vec<PathBuf>,
    /// The container has also changed these directories.
    pub(crate) directories: Vec<PathBuf>,
    /// At these paths of the host, this process finds other files than the container, or none.
    pub(crate) hidden: Vec<String>,
    /// The image needs this much room in mini.
    pub(crate) image_bytes: u64,
    /// The container mounts these images, by their names. Those that Docker has lost are missing.
    #[serde(default)]
    pub(crate) mounted_images: BTreeMap<String, MountedImage>,
    /// Docker would save these images of the container without their layers.
    #[serde(default)]
    pub(crate) incomplete_images: Vec<String>,
}

/// Describes the image that the name in a mount means now.
#[derive(Serialize, Deserialize)]
pub(crate) struct MountedImage {
    pub(crate) id: String,
    /// It needs this much room in mini.
    pub(crate) bytes: u64,
    /// It got its name after the container was created, which may thus have another one. Docker
    /// doesn't report the ID of a mounted image.
    pub(crate) is_newer: bool,
}

impl Files {
    pub(crate) fn of(docker: &Docker, container: &Container) -> Result<Files> {
        let (directories, changes) = docker
            .changed_paths(container.id())?
            .into_iter()
            .partition(|path| is_directory(container, path));
        let hidden = hidden_paths(docker, container);
        let image = docker.find_image(container.image_id())?;
        let image_bytes = image.as_ref().map_or(0, room_for);
        let mut images = Vec::from_iter(image);

        let mut mounted_images = BTreeMap::new();
        for name in container.mounts().iter().filter_map(Mount::image) {
            if let Some(image) = docker.find_image(name)? {
                let mounted = MountedImage {
                    bytes: room_for(&image),
                    is_newer: !name.contains('@') && image.tagged_at() > container.created(),
                    id: image.id.clone(),
                };
                mounted_images.insert(name.to_owned(), mounted);
                images.push(image);
            }
        }

        let mut incomplete_images = Vec::new();
        for image in &images {
            if docker.saves_without_layers(&image.id)? {
                incomplete_images.push(image.exact_name().to_owned());
            }
        }

        Ok(Files {
            changes,
            directories,
            hidden,
            image_bytes,
            mounted_images,
            incomplete_images,
        })
    }

    /// Returns all paths that the container has changed in its own layer.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.changes.iter().chain(&self.directories)
    }
}

/// Returns the room for an image in mini, which keeps the layers and their archives.
fn room_for(image: &Image) -> u64 {
    image.bytes().map_or(0, |bytes| 2 * bytes)
}

fn is_directory(container: &Container, path: &Path) -> bool {
    let flags = OFlag::O_PATH | OFlag::O_NOFOLLOW | OFlag::O_DIRECTORY;
    open(container, path, flags).is_ok()
}

/// Returns the paths at which this process does not see what dockerd sees. That happens if Docker
/// is a snap, or behind a forwarded socket.
fn hidden_paths(docker: &Docker, container: &Container) -> Vec<String> {
    if container.status() == "running" {
        return container
            .lasting_mounts()
            .filter(|mount| !is_visible(container, mount))
            .map(|mount| mount.source().to_owned())
            .collect();
    }
    let root = docker.info.docker_root_dir.display();
    let directory = format!("{root}/containers/{}", container.id());
    if Path::new(&directory).exists() {
        Vec::new()
    } else {
        vec![directory]
    }
}

/// Returns whether the source of a mount has the files that the container has at its target. What
/// can't be compared counts as hidden.
fn is_visible(container: &Container, mount: &Mount) -> bool {
    let source = Path::new(mount.source());
    if spec::mount::is_system_path(source) {
        return true;
    }
    let ours = match container.spec_of(mount).and_then(|spec| spec.subpath()) {
        Some(subpath) => fs::metadata(source.join(subpath)),
        None => fs::metadata(source),
    };
    // An editor replaces a mounted file, and a restart in Docker would get the new one too.
    let identity = |metadata: Metadata| metadata.is_dir().then(|| (metadata.dev(), metadata.ino()));
    ours.is_ok_and(|ours| {
        open(container, mount.target(), OFlag::O_PATH)
            .and_then(|file| file.metadata())
            .is_ok_and(|theirs| identity(ours) == identity(theirs))
    })
}

/// Lists the files that a container of mini has written outside its volumes.
pub(crate) fn written_in_mini(
    engine: &Engine,
    container: &engine::Container,
) -> engine::Result<Vec<String>> {
    let mut changes: Vec<_> = engine
        .containers()
        .changes(container.id())?
        .into_iter()
        .map(|change| change.path)
        .collect();
    // Its files can't be opened if a bind mount is missing. Directories then count as written.
    if let Ok(files) = engine.containers().files(container.id()) {
        changes.retain(|path| !files.stat(path).is_ok_and(|stat| stat.metadata.is_dir()));
    }
    let mounts: Vec<_> = container
        .record
        .mounts
        .iter()
        .map(|mount| mount.target.clone())
        .collect();
    Ok(own_files(&changes, &mounts))
}

/// Reads a file of a running container. For a secret, `docker cp` would give an empty file.
pub(crate) fn read(container: &Container, path: &Path) -> io::Result<Vec<u8>> {
    /// This is far more than any secret or config has.
    const LIMIT: u64 = 16 << 20;
    root_of(container)?.read(path, LIMIT)
}

fn open(container: &Container, path: &Path, flags: OFlag) -> io::Result<File> {
    Ok(root_of(container)?.open(path, flags)?.into())
}

fn root_of(container: &Container) -> io::Result<Root> {
    let pid = container.pid().ok_or(Errno::NOENT)?;
    Root::at(format!("/proc/{pid}/root").as_ref(), Links::AsInContainer)
}
