//! Volumes as a person handles them.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use spec::volume::VolumeSpec;
use sys::files::Durable;

use crate::container::records;
use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::events::Event;
use crate::host::disk::Disk;
use crate::lifecycle::remove::uses;
use crate::state::{json, layout};
use crate::volume::{self, Volume};

/// How long a node may take to learn that a service has been removed.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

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
/// in [`spec::disk`].
pub fn disk_fault(data_root: &Path) -> Option<&'static str> {
    let fault = |directory: &Path| Disk::of(directory)?.fault();
    fault(&layout::volumes(data_root)).or_else(|| fault(data_root))
}

impl Engine {
    /// Lists all volumes with a readable record, sorted by name.
    pub fn volumes(&self) -> Result<Vec<Volume>> {
        self.sweep_volumes();
        Ok(volume::readable(&self.layout.volumes())?.0)
    }

    /// Returns one error for each volume that [`volumes`](Self::volumes) leaves out because its
    /// record is damaged.
    pub fn damaged_volumes(&self) -> Result<Vec<Error>> {
        Ok(volume::readable(&self.layout.volumes())?.1)
    }

    /// The volume of this name.
    pub fn volume(&self, name: &str) -> Result<Volume> {
        volume::get(&self.layout.volumes(), name)?.ok_or_else(|| Error::NotFound {
            what: "volume",
            name: name.to_owned(),
        })
    }

    /// Creates a volume (`None` generates a name), or returns the existing one. Fails if that was
    /// created with other options.
    pub fn create_volume(&self, name: Option<&str>, spec: &VolumeSpec) -> Result<Volume> {
        let mut spec = spec.clone();
        if name.is_none() {
            spec.labels
                .insert(Volume::ANONYMOUS_LABEL.to_owned(), String::new());
        }
        let volume = self.ensure_volume(name, &spec, None)?;
        volume.check_options(&spec.options)?;
        Ok(volume)
    }

    /// Removes a volume that no container uses. With `force` it need not exist, its record may be
    /// damaged, and a service of the cluster may need it.
    pub fn remove_volume(&self, name: &str, force: bool) -> Result<()> {
        self.sweep_volumes();
        match self.volume(name) {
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
        if self.delete_volume_if_unused(name)? {
            return Ok(());
        }
        let users = match self.users_of_volume(name)?.as_slice() {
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
    pub(crate) fn ensure_volume(
        &self,
        name: Option<&str>,
        spec: &VolumeSpec,
        owner: Option<&str>,
    ) -> Result<Volume> {
        let volumes = self.layout.volumes();
        let is_new = name.is_none_or(|name| !volumes.join(name).exists());
        let volume = volume::create(&volumes, name, spec, owner)?;
        if is_new {
            self.record_event(Event::volume("create", &volume.name));
        }
        Ok(volume)
    }

    /// Keeps the volumes with these IDs from being pruned, until the next call.
    pub fn set_needed_volumes(&self, ids: &BTreeSet<String>) -> Result<()> {
        let path = self.layout.needed_volumes();
        match self.needed_volumes() {
            Ok(known) if known == *ids => Ok(()),
            _ if ids.is_empty() => json::remove(&path),
            _ => json::write(&path, ids, Durable::Yes),
        }
    }

    /// Whether a service needs a volume, after this host has had time to learn of its removal.
    fn stays_needed(&self, volume: &Volume) -> Result<bool> {
        let began = Instant::now();
        while self.needed_volumes()?.contains(&volume.id()) {
            if began.elapsed() > RELEASE_TIMEOUT {
                return Ok(true);
            }
            std::thread::sleep(RELEASE_TIMEOUT / 40);
        }
        Ok(false)
    }

    pub(crate) fn needed_volumes(&self) -> Result<BTreeSet<String>> {
        Ok(json::read(&self.layout.needed_volumes())?.unwrap_or_default())
    }

    /// Returns whether the volume is gone. Fails if the record of any container can't be read.
    pub(crate) fn delete_volume_if_unused(&self, name: &str) -> Result<bool> {
        let is_used = || Ok(!self.users_of_volume(name)?.is_empty());
        let is_gone = volume::remove(&self.layout.volumes(), name, is_used)?;
        if is_gone {
            self.record_event(Event::volume("destroy", name));
        }
        Ok(is_gone)
    }

    /// The names of the containers that mount a volume.
    fn users_of_volume(&self, name: &str) -> Result<Vec<String>> {
        let records = records::all(&self.layout)?.into_iter();
        // A volume whose record is damaged is only known by its name.
        let volume = volume::get(&self.layout.volumes(), name).unwrap_or(None);
        let users = records.filter(|record| {
            uses(record, name)
                || volume
                    .as_ref()
                    .is_some_and(|known| known.is_used_by(record))
        });
        Ok(users.map(|record| record.name).collect())
    }

    /// Removes the rest of interrupted removals. The next command tries again if that fails.
    pub fn sweep_volumes(&self) {
        let _ = volume::sweep(&self.layout.volumes());
    }
}
