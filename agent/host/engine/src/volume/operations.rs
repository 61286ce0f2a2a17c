//! Volumes as a person handles them.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;
use std::time::{Duration, Instant};

use nix::fcntl::OFlag;
use spec::volume::VolumeSpec;
use sys::files::{Durable, if_there};
use sys::watch::DirectoryCache;

use crate::error::{Error, Result};
use crate::events::{self, Event};
use crate::host::disk::Disk;
use crate::record::{Record, records};
use crate::rootfs::in_root;
use crate::state::{json, layout};
use crate::volume::{self, Volume, Volumes};

/// How long a node may take to learn that a service has been removed.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a node may take to remove the containers of such a service.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The names of the volumes below a data root, without anonymous ones, each with whether its files
/// are stored on this host. Changes nothing. A volume with a damaged record counts as local.
pub fn named_volumes(data_root: &Path) -> Result<Vec<(String, bool)>> {
    let (volumes, damaged) = volume::readable(&layout::volumes(data_root))?;
    let named = volumes
        .into_iter()
        .filter(|volume| volume.anonymous_of.is_none());
    let damaged = damaged.into_iter().filter_map(|error| match error {
        Error::DamagedVolume { name, .. } => Some((name, true)),
        _ => None,
    });
    let named = named.map(|volume| (volume.name, volume.options.is_local()));
    Ok(named.chain(damaged).collect())
}

/// Returns a cache for anything that is read from the records of the volumes below a data root.
pub fn volume_cache<T: Clone>(data_root: &Path) -> DirectoryCache<T> {
    DirectoryCache::new(layout::volumes(data_root))
}

/// The names of the volumes below a data root that services of a cluster need.
pub fn needed_volumes(data_root: &Path) -> Result<Vec<String>> {
    let ids: BTreeSet<String> = json::read(&layout::needed_volumes(data_root))?.unwrap_or_default();
    let (volumes, _) = volume::readable(&layout::volumes(data_root))?;
    let needed = volumes
        .into_iter()
        .filter(|volume| ids.contains(&volume.id()));
    Ok(needed.map(|volume| volume.name).collect())
}

/// Why the disk of a data root, or that of its volumes, takes no new containers: one of the states
/// in [`spec::disk`]. It is full if fewer than `reserve` bytes are free.
pub fn disk_fault(data_root: &Path, reserve: u64) -> Option<&'static str> {
    let fault = |directory: &Path| Disk::of(directory)?.fault_with_reserve(reserve);
    fault(&layout::volumes(data_root)).or_else(|| fault(data_root))
}

impl Volumes<'_> {
    /// Lists all volumes with a readable record, sorted by name.
    pub fn list(&self) -> Result<Vec<Volume>> {
        self.sweep();
        Ok(volume::readable(&self.base.layout.volumes())?.0)
    }

    /// Returns one error for each volume that [`list`](Self::list) leaves out because its
    /// record is damaged.
    pub fn damaged(&self) -> Result<Vec<Error>> {
        Ok(volume::readable(&self.base.layout.volumes())?.1)
    }

    /// The volume of this name.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is none, and [`Error::DamagedVolume`] if its record can't be
    /// read. Its data may be intact then.
    pub fn get(&self, name: &str) -> Result<Volume> {
        volume::get(&self.base.layout.volumes(), name)?.ok_or_else(|| Error::NotFound {
            what: "volume",
            name: name.to_owned(),
        })
    }

    /// Creates a volume (`None` generates a name), or returns the existing one. Fails if that was
    /// created with other options.
    pub fn create(&self, name: Option<&str>, spec: &VolumeSpec) -> Result<Volume> {
        let mut spec = spec.clone();
        if name.is_none() {
            spec.labels
                .insert(Volume::ANONYMOUS_LABEL.to_owned(), String::new());
        }
        let volume = self.ensure(name, &spec, None)?;
        volume.check_options(&spec.options)?;
        Ok(volume)
    }

    /// Creates a volume with the files that `fill` puts into a directory, unless the volume exists.
    /// If it has nothing at `subpath`, that is created as a directory.
    pub fn ensure_with_files(
        &self,
        name: &str,
        spec: &VolumeSpec,
        subpath: Option<&Path>,
        fill: impl FnOnce(&Path) -> Result<()>,
    ) -> Result<Volume> {
        let volumes = self.base.layout.volumes();
        let is_new = volume::get(&volumes, name)?.is_none();
        let volume = volume::create_filled(&volumes, Some(name), spec, None, fill)?;
        if is_new {
            events::record(self.base, Event::volume("create", name));
        }

        let Some(subpath) = subpath else {
            return Ok(volume);
        };
        let root = File::open(&volume.path).map_err(Error::io("open", &volume.path))?;
        let subpath = Path::new("/").join(subpath);
        let failed = || Error::io("create", format!("{} in volume {name}", subpath.display()));

        if if_there(in_root::open(&root, &subpath, OFlag::O_PATH))
            .map_err(failed())?
            .is_none()
        {
            in_root::create_directories(&root, &subpath).map_err(failed())?;
        }
        Ok(volume)
    }

    /// Removes a volume that no container uses. With `force` it need not exist, its record may be
    /// damaged, and a service of the cluster may need it.
    ///
    /// # Errors
    /// [`NotFound`](crate::ErrorKind::NotFound) if there is none, and
    /// [`Conflict`](crate::ErrorKind::Conflict) if a container or a service uses it.
    pub fn remove(&self, name: &str, force: bool) -> Result<()> {
        self.sweep();
        match self.get(name) {
            Err(Error::NotFound { .. }) if force => return Ok(()),
            Err(Error::DamagedVolume { .. }) if force => {}
            Ok(volume) if !force && self.stays_needed(&volume)? => {
                return Err(Error::State {
                    operation: "remove",
                    object: format!("volume {name}"),
                    why: "a service of the cluster keeps its data in it; remove that service first, or add --force".to_owned(),
                });
            }
            other => drop(other?),
        }

        self.wait_for_removed_tasks(name)?;
        if self.delete_if_unused(name)? {
            return Ok(());
        }

        let users = self.users_of(name)?.into_iter();
        let names: Vec<String> = users.map(|record| record.name).collect();
        let users = match names.as_slice() {
            [] => "a container that is being created".to_owned(),
            names => names.join(", "),
        };
        Err(Error::State {
            operation: "remove",
            object: format!("volume {name}"),
            why: format!("it is in use by {users}; remove the container first"),
        })
    }

    /// Returns the volume of this name, and creates it if it is missing. `owner` is the container
    /// of an anonymous volume.
    pub(crate) fn ensure(
        &self,
        name: Option<&str>,
        spec: &VolumeSpec,
        owner: Option<&str>,
    ) -> Result<Volume> {
        let volumes = self.base.layout.volumes();
        let is_new = name.is_none_or(|name| !volumes.join(name).exists());
        let volume = volume::create(&volumes, name, spec, owner)?;
        if is_new {
            events::record(self.base, Event::volume("create", &volume.name));
        }
        Ok(volume)
    }

    /// Keeps the volumes with these IDs from being pruned, until the next call.
    pub fn set_needed(&self, ids: &BTreeSet<String>) -> Result<()> {
        let path = self.base.layout.needed_volumes();
        match self.needed() {
            Ok(known) if known == *ids => Ok(()),
            _ if ids.is_empty() => json::remove(&path),
            _ => json::write(&path, ids, Durable::Yes),
        }
    }

    /// Whether a service needs a volume, after this host has had time to learn of its removal.
    fn stays_needed(&self, volume: &Volume) -> Result<bool> {
        let began = Instant::now();
        while self.needed()?.contains(&volume.id()) {
            if began.elapsed() > RELEASE_TIMEOUT {
                return Ok(true);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(false)
    }

    /// Waits while only tasks mount a volume that no service needs. A service counts as removed
    /// when its tasks have stopped, and their containers go a moment later.
    fn wait_for_removed_tasks(&self, name: &str) -> Result<()> {
        let Ok(volume) = self.get(name) else {
            return Ok(());
        };
        let began = Instant::now();
        while began.elapsed() < CLEANUP_TIMEOUT && !self.needed()?.contains(&volume.id()) {
            let users = self.users_of(name)?;
            if users.is_empty() || users.iter().any(|record| !record.spec.of_cluster) {
                break;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    pub(crate) fn needed(&self) -> Result<BTreeSet<String>> {
        Ok(json::read(&self.base.layout.needed_volumes())?.unwrap_or_default())
    }

    /// Returns whether the volume is gone. Fails if the record of any container can't be read.
    pub(crate) fn delete_if_unused(&self, name: &str) -> Result<bool> {
        let is_used = || Ok(!self.users_of(name)?.is_empty());
        let is_gone = volume::remove(&self.base.layout.volumes(), name, is_used)?;
        if is_gone {
            events::record(self.base, Event::volume("destroy", name));
        }
        Ok(is_gone)
    }

    /// The containers that mount a volume.
    fn users_of(&self, name: &str) -> Result<Vec<Record>> {
        let records = records::all(&self.base.layout)?.into_iter();
        // A volume whose record is damaged is only known by its name.
        let volume = volume::get(&self.base.layout.volumes(), name).unwrap_or(None);
        let users = records.filter(|record| {
            record.mounts_volume(name)
                || volume
                    .as_ref()
                    .is_some_and(|known| known.is_used_by(record))
        });
        Ok(users.collect())
    }

    /// Removes the rest of interrupted removals. The next command tries again if that fails.
    pub fn sweep(&self) {
        let _ = volume::sweep(&self.base.layout.volumes());
    }
}
