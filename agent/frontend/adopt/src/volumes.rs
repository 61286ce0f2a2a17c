//! Copies Docker's volumes of this host to volumes of mini with the same names.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use engine::{Container, Engine, MountKind, changed_since};
use jiff::Timestamp;
use mirror::{Mirror, Pass};
use rustix::fs::syncfs;
use serde::{Deserialize, Serialize};
use spec::volume::{VolumeOptions, VolumeSpec};
use sys::files::if_there;

use crate::LABEL;
use crate::docker::Docker;
use crate::error::{Error, Result, fail, if_found};
use crate::plan::sample;

/// Files that have changed this recently will probably change during the copy too.
const BUSY: Duration = Duration::from_secs(60);
/// Each pass is shorter than the one before, and so leaves less for the pause.
const EARLY_PASSES: usize = 3;
/// The last pass writes its changes to the disk this often.
const SYNC_INTERVAL: Duration = Duration::from_millis(50);

/// Describes a volume of Docker, and what it takes to copy it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Volume {
    pub(crate) name: String,
    pub(crate) driver: String,
    pub(crate) path: PathBuf,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) options: BTreeMap<String, String>,
    pub(crate) bytes: u64,
    /// The files that have changed recently have this size.
    pub(crate) busy_bytes: u64,
    /// A file system is mounted at the volume's directory, or below it.
    pub(crate) has_mounts: bool,
    /// There was a volume with this name in mini before the move.
    pub(crate) is_taken: bool,
}

impl Volume {
    pub(crate) fn is_copied(&self) -> bool {
        self.driver == "local" && self.options.is_empty()
    }
}

/// Returns all volumes of Docker, by name.
pub(crate) fn survey(docker: &Docker, engine: &Engine) -> Result<BTreeMap<String, Volume>> {
    let mut all = BTreeMap::new();
    let mounts = fs::read("/proc/self/mounts").map_err(Error::io("read", "the mounts"))?;
    let mounts = String::from_utf8_lossy(&mounts);
    for listed in docker.volumes()? {
        let mut volume = Volume {
            is_taken: if_found(engine.volumes().get(&listed.name))?.is_some(),
            name: listed.name,
            driver: listed.driver,
            path: listed.mountpoint,
            labels: listed.labels,
            options: listed.options,
            ..Volume::default()
        };
        if volume.is_copied() {
            let real = if_there(volume.path.canonicalize())
                .map_err(Error::io("resolve", volume.path.display()))?;
            volume.path = real.unwrap_or(volume.path);
            let mut points = mounts.lines().filter_map(|line| line.split(' ').nth(1));
            volume.has_mounts = points.any(|point| Path::new(point).starts_with(&volume.path));
            volume.bytes = engine::size_of_tree(&volume.path);
            volume.busy_bytes = changed_since(&volume.path, Timestamp::now() - BUSY)?.bytes;
        }
        all.insert(volume.name.clone(), volume);
    }
    Ok(all)
}

/// Returns the bytes that are available for mini's volumes.
pub(crate) fn free_bytes(engine: &Engine) -> Result<u64> {
    let path = engine.config().data_root.join("volumes");
    let disk = rustix::fs::statvfs(&path).map_err(io::Error::from);
    disk.map(|disk| disk.f_bavail * disk.f_frsize)
        .map_err(Error::io("examine", path.display()))
}

/// Holds the copies that one attempt makes on this host.
#[derive(Default)]
pub(crate) struct Copies {
    copies: Vec<VolumeCopy>,
}

struct VolumeCopy {
    original: Volume,
    /// This is the directory of mini's volume.
    path: PathBuf,
    mirror: Mirror,
}

impl Copies {
    /// Creates the volumes in mini, unless this attempt has done so before.
    pub(crate) fn create(engine: &Engine, attempt: &str, volumes: &[Volume]) -> Result<Copies> {
        let mut copies = Vec::new();
        for volume in volumes {
            let name = &volume.name;
            let mut labels = volume.labels.clone();
            labels.insert(LABEL.to_owned(), attempt.to_owned());
            // With this label, a plain `volume prune` would remove a copy that an undo has kept.
            labels.remove(engine::Volume::ANONYMOUS_LABEL);
            let options = VolumeOptions::new(volume.options.clone())
                .map_err(|why| Error::Failed(format!("volume {name}: {why}")))?;
            let copy = engine
                .volumes()
                .create(Some(name), &VolumeSpec { labels, options })?;
            if !is_from(&copy.labels, attempt) {
                fail!("mini already has the volume {name}");
            }
            if volume.is_copied() {
                if !was_written(engine, name)? {
                    let why = "its copy from Docker is incomplete; finish that with `minictl adopt --apply`, or use --undo";
                    engine.copies().set_volume_incomplete(name, Some(why))?;
                }
                copies.push(VolumeCopy {
                    original: volume.clone(),
                    path: copy.path.clone(),
                    mirror: Mirror::new(copy.path),
                });
            }
        }
        Ok(Copies { copies })
    }

    /// Copies most of the data while Docker's containers run.
    pub(crate) fn fill(&mut self, engine: &Engine) -> Result<()> {
        for _ in 0..EARLY_PASSES {
            self.update(engine, Pass::Early)?;
        }
        Ok(())
    }

    /// Makes the copies exact and durable, and returns when that was. Fails if a container of
    /// Docker can still write to a volume.
    pub(crate) fn complete(&mut self, engine: &Engine, docker: &Docker) -> Result<Timestamp> {
        self.refuse_writers(docker)?;
        self.update(engine, Pass::Last)?;
        self.refuse_writers(docker)?;
        for copy in &self.copies {
            engine
                .copies()
                .set_volume_incomplete(&copy.original.name, None)?;
        }
        Ok(Timestamp::now())
    }

    fn refuse_writers(&self, docker: &Docker) -> Result<()> {
        for container in docker.running_containers()? {
            let writable = container.mounts.iter().filter(|mount| mount.is_writable());
            for volume in writable.filter_map(|mount| mount.name()) {
                let is_copied = self.copies.iter().any(|copy| copy.original.name == volume);
                if is_copied && docker.is_running(&container)? {
                    let name = container.name();
                    fail!("Docker's container {name} still uses volume {volume}; stop it");
                }
            }
        }
        Ok(())
    }

    fn update(&mut self, engine: &Engine, pass: Pass) -> Result<()> {
        for copy in &mut self.copies {
            let Volume { name, path, .. } = &copy.original;
            if was_written(engine, name)? {
                fail!(
                    "a container of mini was started with volume {name} before its copy was complete"
                );
            }
            // Constant syncing would slow down the containers that run during an early pass.
            let interval = match pass {
                Pass::Early => Duration::MAX,
                Pass::Last => SYNC_INTERVAL,
            };
            synced(&copy.path, interval, || copy.mirror.update(path, pass))
                .map_err(Error::io("copy volume", name))?;
        }
        Ok(())
    }
}

/// Runs `write`, and then syncs the file system of `directory`. It also syncs at each `interval`
/// meanwhile, which leaves less for the end.
fn synced(
    directory: &Path,
    interval: Duration,
    write: impl FnOnce() -> io::Result<()>,
) -> io::Result<()> {
    // syncfs(2) reports the write errors that have occurred since its file was opened.
    let directory = &File::open(directory)?;
    thread::scope(|scope| {
        let (writing, written) = mpsc::channel::<()>();
        let syncer = scope.spawn(move || {
            while written.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                syncfs(directory)?;
            }
            syncfs(directory)
        });
        write()?;
        drop(writing);
        Ok(syncer.join().unwrap_or_else(|panic| resume_unwind(panic))?)
    })
}

/// Fails if Docker's volumes were written to after their copies were `completed`.
pub(crate) fn check_unchanged(volumes: &[Volume], completed: Timestamp) -> Result<()> {
    for Volume { name, path, .. } in volumes.iter().filter(|volume| volume.is_copied()) {
        let paths = changed_since(path, completed)?.paths;
        if !paths.is_empty() {
            fail!(
                "Docker's volume {name} was written to after it was copied: {}",
                sample(&paths)
            );
        }
    }
    Ok(())
}

/// Returns whether an attempt has created the object with these labels.
pub(crate) fn is_from(labels: &BTreeMap<String, String>, attempt: &str) -> bool {
    labels.get(LABEL).is_some_and(|label| label == attempt)
}

/// Returns whether a container of mini can write to a volume.
pub(crate) fn writes_to(container: &Container, volume: &str) -> bool {
    let mut writable = container
        .record
        .mounts
        .iter()
        .filter(|mount| !mount.read_only);
    writable.any(|mount| matches!(&mount.kind, MountKind::Volume { name, .. } if name == volume))
}

fn was_written(engine: &Engine, volume: &str) -> Result<bool> {
    Ok(engine
        .containers()
        .list(true)?
        .iter()
        .any(|container| container.state.started_at.is_some() && writes_to(container, volume)))
}

/// Removes the copies that were never in use after an undo, and describes the others.
/// `completed` is the result of [`Copies::complete`].
pub(crate) fn release(
    engine: &Engine,
    attempt: &str,
    completed: Option<Timestamp>,
) -> Result<Vec<String>> {
    let mut kept = Vec::new();
    for volume in engine
        .volumes()
        .list()?
        .iter()
        .filter(|volume| is_from(&volume.labels, attempt))
    {
        let name = &volume.name;
        match completed {
            Some(time) => kept.push(describe_kept(volume, time)?),
            None if was_written(engine, name)? => kept.push(format!(
                "mini keeps its volume {name}; it was used before it was complete"
            )),
            None => engine.volumes().remove(name, false)?,
        }
    }
    Ok(kept)
}

/// Says that mini keeps a volume after an undo, and what was written to it since a time.
pub(crate) fn describe_kept(volume: &engine::Volume, time: Timestamp) -> Result<String> {
    let written = if volume.options.is_empty() {
        match &changed_since(&volume.path, time)?.paths[..] {
            [] => "nothing was written to it".to_owned(),
            paths => format!(
                "Docker lacks what was written to it since {time:.0}: {}",
                sample(paths)
            ),
        }
    } else {
        "Docker mounts the same files".to_owned()
    };
    Ok(format!("mini keeps its volume {}; {written}", volume.name))
}
