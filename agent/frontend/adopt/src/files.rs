//! Looks at the files of containers; at those of Docker through the roots of their processes.

use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use engine::{Container, Engine};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sys::root::{Links, OFlag, Root};

use crate::docker::{Docker, Json};
use crate::error::Result;
use crate::plan::own_files;

/// The facts about a container's files that a plan needs.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Files {
    /// The paths that it has changed in its own layer; if it runs, without directories.
    pub(crate) changes: Vec<PathBuf>,
    /// The directories that are left out of these.
    pub(crate) directories: Vec<PathBuf>,
    /// The sources of its mounts at which this process finds other files, or none.
    pub(crate) hidden: Vec<String>,
    /// The room that its image needs in mini, which keeps the layers and their archives.
    pub(crate) image_bytes: u64,
}

impl Files {
    pub(crate) fn of(docker: &Docker, inspect: &Value) -> Result<Files> {
        let status = |path: &Path| open(inspect, path, OFlag::O_PATH)?.metadata();
        let (directories, changes) = changes(docker, inspect["Id"].text())?
            .into_iter()
            .partition(|path| {
                open(
                    inspect,
                    path,
                    OFlag::O_PATH | OFlag::O_NOFOLLOW | OFlag::O_DIRECTORY,
                )
                .is_ok()
            });
        // Docker may be a snap, or behind a forwarded socket. What can't be compared is hidden.
        let is_visible = |mount: &Value| {
            let source = Path::new(mount["Source"].text());
            let target = Path::new(mount["Destination"].text());
            let given = inspect["HostConfig"]["Mounts"]
                .items()
                .find(|mount| Path::new(mount["Target"].text()) == target);
            let subpath = given.and_then(|mount| mount["VolumeOptions"]["Subpath"].as_str());
            let ours =
                fs::metadata(subpath.map_or(source.to_owned(), |subpath| source.join(subpath)));
            // An editor replaces a mounted file, and a restart in Docker would get the new one too.
            let identity =
                |metadata: Metadata| metadata.is_dir().then(|| (metadata.dev(), metadata.ino()));
            spec::mount::is_system_path(source)
                || ours.is_ok_and(|ours| {
                    status(target).is_ok_and(|theirs| identity(ours) == identity(theirs))
                })
        };
        let hidden = if inspect["State"]["Status"] == "running" {
            let mounts = inspect["Mounts"]
                .items()
                .filter(|mount| mount["Type"] != "tmpfs" && !is_visible(mount));
            mounts.map(|mount| mount["Source"].string()).collect()
        } else {
            let own = format!(
                "{}/containers/{}",
                docker.info["DockerRootDir"].text(),
                inspect["Id"].text()
            );
            Vec::from_iter((!Path::new(&own).exists()).then_some(own))
        };
        let image = docker.find(&format!("/images/{}/json", inspect["Image"].text()))?;
        Ok(Files {
            changes,
            directories,
            hidden,
            image_bytes: image
                .and_then(|image| image["Size"].as_u64())
                .map_or(0, |size| 2 * size),
        })
    }

    /// All paths that it has changed in its own layer.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.changes.iter().chain(&self.directories)
    }
}

/// The paths that a container has changed in its own layer.
pub(crate) fn changes(docker: &Docker, id: &str) -> Result<Vec<PathBuf>> {
    let changes = docker.get(&format!("/containers/{id}/changes"))?;
    Ok(changes
        .items()
        .map(|change| change["Path"].text().into())
        .collect())
}

/// Lists the files that a container of mini has written outside its volumes.
pub(crate) fn written_in_mini(
    engine: &Engine,
    container: &Container,
) -> engine::Result<Vec<String>> {
    let mut changes: Vec<_> = engine
        .changes(container.id())?
        .into_iter()
        .map(|change| change.path)
        .collect();
    // Its files can't be opened if a bind mount is missing. Directories then count as written.
    if let Ok(files) = engine.files(container.id()) {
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
pub(crate) fn read(inspect: &Value, path: &Path) -> io::Result<Vec<u8>> {
    /// Far more than any secret or config has.
    const LIMIT: u64 = 16 << 20;
    root_of(inspect)?.read(path, LIMIT)
}

fn open(inspect: &Value, path: &Path, flags: OFlag) -> io::Result<File> {
    Ok(root_of(inspect)?.open(path, flags)?.into())
}

fn root_of(inspect: &Value) -> io::Result<Root> {
    let path = format!("/proc/{}/root", inspect["State"]["Pid"]);
    Root::at(path.as_ref(), Links::AsInContainer)
}
