//! What the containers of a project need: networks, volumes, and files for secrets and configs.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{PermissionsExt, fchown};
use std::path::Path;

use compose::{Project, Service};
use engine::{ErrorKind, MountKind, NetworkSpec};
use spec::network_driver::DriverOptions;
use spec::volume::VolumeSpec;
use sys::files::{Draft, Durable};

use crate::desired::{self, File};
use crate::error::{Error, Result};
use crate::labels;
use crate::runner::Runner;

impl Runner<'_> {
    /// Creates what these services need, unless it exists.
    pub(crate) fn prepare(&self, project: &Project, services: &[&Service]) -> Result<()> {
        // External ones come first, so that nothing is created if one of them is missing.
        for external in [true, false] {
            for network in project
                .networks_of(services)
                .filter(|one| one.external == external)
            {
                self.ensure_network(network)?;
            }
            for volume in project
                .volumes_of(services)
                .filter(|one| one.external == external)
            {
                self.ensure_volume(volume)?;
            }
        }

        let directory = self.directory();
        let salt = self.salt(project)?;
        for service in services {
            for reader in service.with_hooks() {
                for file in desired::files(project, reader, &salt)? {
                    let path = directory.join(&file.name);
                    write(&directory, &path, &file).map_err(Error::io("write", &path))?;
                }
            }
        }
        Ok(())
    }

    /// Warns if a volume is about to be created while one of the project has left the files.
    pub(crate) fn warn_of_renamed_volumes(
        &self,
        project: &Project,
        services: &[&Service],
    ) -> Result<()> {
        let mut own = project.volumes_of(services).filter(|one| !one.external);
        let Some(new) = own.find(|one| self.engine.volumes().get(&one.name).is_err()) else {
            return Ok(());
        };
        for old in self.engine.volumes().list()? {
            let is_in_files =
                old.directory().is_some() || project.volumes.iter().any(|one| one.name == old.name);
            if self.owns(&old.labels) && old.anonymous_of.is_none() && !is_in_files {
                self.warn(&format!(
                    "volume {} starts empty, and the files no longer have volume {}; if you have renamed it, give it `name: {1}`",
                    new.name, old.name
                ));
            }
        }
        Ok(())
    }

    /// What a network is created with. A label has the hash of its settings.
    pub(crate) fn network_spec(&self, network: &compose::Network) -> NetworkSpec {
        let compose::Network {
            key,
            name,
            external: _,
            internal,
            driver,
            subnets,
            ipv6,
            labels,
            options: given,
        } = network;
        let mut options = given.clone();
        options.retain(|key, value| DriverOptions::default().set(*driver, key, value) != Ok(false));
        let hash = network_hash(network, &options);
        let mut labels = self.labelled(labels, labels::NETWORK, key);
        labels.insert(labels::HASH.to_owned(), hash);
        NetworkSpec {
            name: name.clone(),
            driver: *driver,
            subnets: subnets.clone(),
            ipv6: *ipv6,
            internal: *internal,
            labels,
            options,
        }
    }

    fn ensure_network(&self, network: &compose::Network) -> Result<()> {
        let name = &network.name;
        if self
            .engine
            .networks()
            .list()?
            .iter()
            .any(|other| other.name == *name)
        {
            return Ok(());
        }
        if network.external {
            return Err(missing("network", name));
        }
        let spec = self.network_spec(network);
        for option in network
            .options
            .keys()
            .filter(|key| !spec.options.contains_key(*key))
        {
            self.warn(&format!(
                "network {name}: the driver option {option} is ignored"
            ));
        }
        self.engine.networks().create(&spec)?;
        self.tell("Network", name, "Created");
        Ok(())
    }

    pub(crate) fn ensure_volume(&self, volume: &compose::Volume) -> Result<()> {
        let compose::Volume {
            key,
            name,
            external,
            spec,
        } = volume;
        match self.engine.volumes().get(name) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            found => {
                let creator = found?.labels.remove(labels::PROJECT);
                if let Some(other) = creator.filter(|other| !*external && other != self.name) {
                    self.warn(&format!(
                        "volume {name} already exists, but was created for project {other}; use `external: true` to share it"
                    ));
                }
                return Ok(());
            }
        }
        if *external {
            return Err(missing("volume", name));
        }
        let mounts_it = |mount: &engine::Mount| matches!(&mount.kind, MountKind::Volume { name: own, .. } if own == name);
        let containers = self.containers()?;
        if let Some(user) = containers
            .iter()
            .find(|one| one.record.mounts.iter().any(mounts_it))
        {
            return Err(Error::Invalid(format!(
                "{} has used volume {name}, which is no longer on this host; restore it, or run `minictl volume create {name}` to start with an empty one",
                user.name()
            )));
        }
        let spec = VolumeSpec {
            labels: self.labelled(&spec.labels, labels::VOLUME, key),
            options: spec.options.clone(),
        };
        self.engine.volumes().create(Some(name), &spec)?;
        self.tell("Volume", name, "Created");
        Ok(())
    }

    fn labelled(&self, given: &Labels, label: &str, key: &str) -> Labels {
        let mut labels = given.clone();
        labels.insert(labels::PROJECT.to_owned(), self.name.to_owned());
        labels.insert(label.to_owned(), key.to_owned());
        labels
    }

    /// Whether the project has created the network or volume with these labels.
    pub(crate) fn owns(&self, labels: &Labels) -> bool {
        labels
            .get(labels::PROJECT)
            .is_some_and(|name| name == self.name)
    }

    /// Whether a volume was created without a name. In doubt it was not, so that `-v` leaves it.
    pub(crate) fn is_anonymous(&self, volume: &str) -> bool {
        let found = self.engine.volumes().get(volume);
        found.is_ok_and(|volume| volume.anonymous_of.is_some())
    }

    /// Removes the secrets and configs that no container of the project mounts.
    pub(crate) fn remove_unused_files(&self) -> Result<()> {
        let directory = self.directory();
        if !directory.exists() {
            return Ok(());
        }
        let containers = self.containers()?;
        let mounts = containers.iter().flat_map(|one| &one.record.mounts);
        let used: BTreeSet<&Path> = mounts
            .filter_map(|mount| match &mount.kind {
                MountKind::Bind { source, .. } => Some(source.as_path()),
                _ => None,
            })
            .collect();
        for name in sys::files::names(&directory).map_err(Error::io("list", &directory))? {
            let path = directory.join(name);
            if !used.contains(path.as_path()) {
                sys::files::remove(&path).map_err(Error::io("remove", &path))?;
            }
        }
        // This fails if files are left.
        let _ = fs::remove_dir(&directory);
        Ok(())
    }
}

/// The error for an external network or volume.
pub(crate) fn missing(kind: &str, name: &str) -> Error {
    Error::Invalid(format!(
        "the external {kind} {name} does not exist; create it with `minictl {kind} create {name}`"
    ))
}

type Labels = BTreeMap<String, String>;

fn network_hash(network: &compose::Network, options: &BTreeMap<String, String>) -> String {
    let settings = serde_json::json!((
        network.driver,
        network.internal,
        network.ipv6,
        &network.subnets,
        options
    ));
    desired::digest(settings.to_string().as_bytes())
}

/// Writes a file to the disk, because a container that is restarted after a reboot needs it. Other
/// users can't enter its directory.
fn write(directory: &Path, path: &Path, file: &File<'_>) -> io::Result<()> {
    if file.original.is_some() || path.exists() {
        return Ok(());
    }
    engine::private_directory(directory.parent().unwrap_or(directory))?;
    engine::private_directory(directory)?;
    let mut draft = Draft::new(path)?;
    draft.write_all(file.data)?;
    fchown(&*draft, Some(file.mounted.uid), Some(file.mounted.gid))?;
    draft.set_permissions(Permissions::from_mode(file.mounted.mode))?;
    draft.publish(Durable::Yes)
}
