//! What is on the disk: definitions, endpoint records, leases, the lock.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder};
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::os::unix::fs::{DirBuilderExt, symlink};
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;
use sys::files::{self, Draft, Durable, if_there};
use sys::lock::{self, Lock};

use crate::error::{Error, Result};
use crate::ipam;
use crate::model::{Driver, Endpoint, Network};
use crate::resolver::SharedNames;
use crate::reuse;

/// The file of the names of shared networks.
pub(crate) const SHARED_NAMES: &str = "names.json";

/// The files of one pair of roots.
#[derive(Debug, Clone)]
pub(crate) struct State {
    definitions: PathBuf,
    run: PathBuf,
}

impl State {
    pub(crate) fn new(data_root: &Path, run_root: &Path) -> State {
        State {
            definitions: data_root.join("networks"),
            run: run_root.join("network"),
        }
    }

    /// Where endpoint records are, one file each.
    pub(crate) fn endpoints_dir(&self) -> PathBuf {
        self.run.join("endpoints")
    }

    /// What sysctls were before we changed them.
    pub(crate) fn marks_dir(&self) -> PathBuf {
        self.run.join("sysctl")
    }

    /// What lives until reboot.
    pub(crate) fn run_dir(&self) -> &Path {
        &self.run
    }

    /// Writes the names of the networks that are shared with other hosts.
    pub(crate) fn put_shared_names(&self, names: &SharedNames) -> Result<()> {
        make_dir(&self.run)?;
        write_over(&self.run.join(SHARED_NAMES), names)
    }

    /// Removes the names of the networks that are shared with other hosts.
    pub(crate) fn remove_shared_names(&self) -> Result<()> {
        remove(&self.run.join(SHARED_NAMES))
    }

    /// Published TCP ports that a process of this host answers on.
    pub(crate) fn open_ports(&self) -> Result<BTreeSet<u16>> {
        Ok(read(&self.open_ports_file())?.unwrap_or_default())
    }

    /// Records the ports that are open for the ingress.
    pub(crate) fn put_open_ports(&self, ports: &BTreeSet<u16>) -> Result<()> {
        if ports.is_empty() {
            return remove(&self.open_ports_file());
        }
        make_dir(&self.run)?;
        write_over(&self.open_ports_file(), ports)
    }

    /// Returns whether this host is a node of a cluster, or is joining one.
    pub(crate) fn is_node(&self) -> Result<bool> {
        Ok(read(&self.node_file())?.unwrap_or_default())
    }

    /// Records whether this host is a node of a cluster.
    pub(crate) fn put_is_node(&self, is_node: bool) -> Result<()> {
        if !is_node {
            return remove(&self.node_file());
        }
        make_dir(&self.run)?;
        write_over(&self.node_file(), &is_node)
    }

    fn node_file(&self) -> PathBuf {
        self.run.join("node.json")
    }

    fn open_ports_file(&self) -> PathBuf {
        self.run.join("open-ports.json")
    }

    /// Locked by the resolver while it runs. Contains its PID.
    pub(crate) fn resolver_lock(&self) -> PathBuf {
        self.run.join("resolver.lock")
    }

    /// Takes the lock under which bridges, records and the table change together.
    pub(crate) fn lock(&self) -> Result<Lock> {
        self.lock_file("lock")
    }

    /// Takes the lock under which firewalld is configured.
    pub(crate) fn lock_firewalld(&self) -> Result<Lock> {
        self.lock_file("firewalld.lock")
    }

    fn lock_file(&self, name: &str) -> Result<Lock> {
        make_dir(&self.run)?;
        let path = self.run.join(name);
        lock::open(&path)
            .and_then(Lock::wait)
            .map_err(Error::system("lock", path.display()))
    }

    /// Lists all networks except the predefined one, sorted by name. One with a damaged definition
    /// is included while it has endpoints, so that they stay connected.
    pub(crate) fn networks(&self) -> Result<Vec<Network>> {
        let mut all = self.own_networks()?;
        all.extend(self.overlays()?);
        all.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(all)
    }

    /// Lists those of the [networks](Self::networks) that were created on this host.
    pub(crate) fn own_networks(&self) -> Result<Vec<Network>> {
        let (mut all, damaged) = self.defined()?;
        if !damaged.is_empty() {
            let overlays = self.overlays()?;
            let mut endpoints = self.endpoints()?;
            endpoints.retain(|one| !overlays.iter().any(|other| other.id == one.network_id));
            all.extend(damaged.iter().filter_map(|error| match error {
                Error::DamagedNetwork { name, .. } => {
                    let known = endpoints.iter().find(|one| one.network == *name);
                    known.map(Endpoint::recorded_network)
                }
                _ => None,
            }));
        }
        all.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(all)
    }

    /// The networks that were made on this host, and what is wrong with definitions that can't be
    /// read.
    pub(crate) fn defined(&self) -> Result<(Vec<Network>, Vec<Error>)> {
        let mut networks = Vec::new();
        let mut damaged = Vec::new();
        for path in records(&self.definitions)? {
            let name = path.file_stem().unwrap_or_default().to_string_lossy();
            match read::<Network>(&path) {
                Err(Error::Corrupt { source, .. }) => damaged.push(Error::DamagedNetwork {
                    name: name.into_owned(),
                    why: source,
                }),
                other => networks.extend(other?),
            }
        }
        Ok((networks, damaged))
    }

    /// The cluster's networks that are known here, by name.
    pub(crate) fn overlays(&self) -> Result<Vec<Network>> {
        read_all(&self.overlays_dir())
    }

    /// The cluster's network of this name, if it is known here.
    pub(crate) fn overlay(&self, name: &str) -> Result<Option<Network>> {
        read(&self.overlays_dir().join(format!("{name}.json")))
    }

    /// Makes a network of the cluster known until reboot, in place of one of that name.
    pub(crate) fn define_overlay(&self, network: &Network) -> Result<()> {
        make_dir(&self.overlays_dir())?;
        let path = self.overlays_dir().join(format!("{}.json", network.name));
        write_over(&path, network)
    }

    fn overlays_dir(&self) -> PathBuf {
        self.run.join("overlays")
    }

    /// Writes a new definition; `false` if the name is taken.
    pub(crate) fn define(&self, network: &Network) -> Result<bool> {
        files::create_private_directory(&self.definitions).map_err(Error::system(
            "create directory",
            self.definitions.display(),
        ))?;
        let path = self.definition(&network.name);
        let draft = draft(&path, network).map_err(Error::system("write", path.display()))?;
        match draft.publish_new(Durable::Yes) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
            Err(error) => Err(Error::system("create", path.display())(error)),
            Ok(()) => Ok(true),
        }
    }

    /// Removes a definition.
    pub(crate) fn undefine(&self, network: &Network) -> Result<()> {
        if network.driver == Driver::Overlay {
            return remove(&self.overlays_dir().join(format!("{}.json", network.name)));
        }
        self.undefine_here(&network.name)
    }

    /// Removes the definition of a network that was made on this host.
    pub(crate) fn undefine_here(&self, name: &str) -> Result<()> {
        remove(&self.definition(name))?;
        let directory = &self.definitions;
        files::sync_directory(directory).map_err(Error::system("sync", directory.display()))
    }

    fn definition(&self, name: &str) -> PathBuf {
        self.definitions.join(format!("{name}.json"))
    }

    /// The predefined network, once its subnet was settled.
    pub(crate) fn default_network(&self) -> Result<Option<Network>> {
        read(&self.run.join("default.json"))
    }

    /// Settles the predefined network until reboot.
    pub(crate) fn settle_default(&self, network: &Network) -> Result<()> {
        make_dir(&self.run)?;
        write_over(&self.run.join("default.json"), network)
    }

    /// Every endpoint, by id and network.
    pub(crate) fn endpoints(&self) -> Result<Vec<Endpoint>> {
        read_all(&self.endpoints_dir())
    }

    /// Whether there is any endpoint.
    pub(crate) fn has_endpoints(&self) -> Result<bool> {
        Ok(!records(&self.endpoints_dir())?.is_empty())
    }

    /// The endpoints of one id.
    pub(crate) fn endpoints_of(&self, id: &str) -> Result<Vec<Endpoint>> {
        let prefix = format!("{id}@");
        let mut found = Vec::new();
        for path in records(&self.endpoints_dir())? {
            if path
                .file_name()
                .is_some_and(|name| name.to_string_lossy().starts_with(&prefix))
            {
                found.extend(read(&path)?);
            }
        }
        Ok(found)
    }

    /// Writes an endpoint's record.
    pub(crate) fn record(&self, endpoint: &Endpoint) -> Result<()> {
        make_dir(&self.endpoints_dir())?;
        write_over(&self.endpoint_file(endpoint), endpoint)
    }

    /// Removes an endpoint's record.
    pub(crate) fn forget(&self, endpoint: &Endpoint) -> Result<()> {
        remove(&self.endpoint_file(endpoint))
    }

    /// Removes the temporary files of killed writers of an endpoint's record. No writer may be
    /// running.
    pub(crate) fn forget_drafts(&self, id: &str) -> Result<()> {
        let prefix = format!(".{id}@");
        for path in entries(&self.endpoints_dir())? {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if name.starts_with(&prefix) {
                remove(&path)?;
            }
        }
        Ok(())
    }

    /// Whether the endpoint is still connected.
    pub(crate) fn is_recorded(&self, endpoint: &Endpoint) -> bool {
        self.endpoint_file(endpoint).exists()
    }

    fn endpoint_file(&self, endpoint: &Endpoint) -> PathBuf {
        self.endpoints_dir()
            .join(format!("{}@{}.json", endpoint.id, endpoint.network))
    }

    /// Leases the address asked for, or the next free one, to `id`.
    pub(crate) fn lease(
        &self,
        network: &Network,
        id: &str,
        wanted: Option<Ipv4Addr>,
    ) -> Result<Ipv4Addr> {
        if let Some(address) = wanted {
            network.subnet_for(address.into())?;
            return self.lease_this(network, id, address);
        }

        let directory = self.leases_dir(network);
        make_dir(&directory)?;
        // Where the last one was found; a hint, so it need not be safe against a crash.
        let hint = directory.join("last");
        let last = fs::read_to_string(&hint)
            .ok()
            .and_then(|text| text.parse().ok());
        let released = match network.driver {
            Driver::Bridge | Driver::Macvlan | Driver::Ipvlan => Vec::new(),
            Driver::Overlay => reuse::recently_released(&self.released_dir())?,
        };
        let ranges = network.ranges();
        let subnets = network.subnets();
        let candidates = ipam::candidates_of(&ranges, last);
        for (address, _) in ipam::released_last(candidates, &released) {
            let is_offered = subnets.iter().any(|subnet| subnet.offers(address.into()));
            if is_offered && claim(&directory.join(address.to_string()), id)? {
                let _ = fs::write(&hint, address.to_string());
                return Ok(address);
            }
        }
        Err(match network.driver {
            Driver::Bridge | Driver::Macvlan | Driver::Ipvlan => Error::NoAddressLeft {
                network: network.name.clone(),
                subnet: subnets
                    .iter()
                    .find(|subnet| subnet.cidr == network.subnet.into())
                    .and_then(|subnet| subnet.ip_range)
                    .unwrap_or(network.subnet.into()),
            },
            Driver::Overlay => Error::NoAddressHere {
                network: network.name.clone(),
                slices: network.slices.clone(),
            },
        })
    }

    /// Leases an address, whether or not the network would offer it.
    pub(crate) fn lease_this(
        &self,
        network: &Network,
        id: &str,
        address: Ipv4Addr,
    ) -> Result<Ipv4Addr> {
        make_dir(&self.leases_dir(network))?;
        let file = self.lease_file(network, address);
        if claim(&file, id)? {
            return Ok(address);
        }
        let owner = fs::read_link(&file)
            .map(|owner| owner.display().to_string())
            .unwrap_or_default();
        if owner == id {
            // Left over from an earlier run of the same endpoint.
            return Ok(address);
        }
        Err(Error::AddressTaken {
            network: network.name.clone(),
            address: address.into(),
            owner,
        })
    }

    /// Gives a lease back, if it is `id`'s.
    pub(crate) fn unlease(&self, network_id: &str, address: Ipv4Addr, id: &str) -> Result<()> {
        let file = self.leases_of(network_id).join(address.to_string());
        if fs::read_link(&file).is_ok_and(|owner| owner.as_os_str() == id) {
            remove(&file)
        } else {
            Ok(())
        }
    }

    /// Releases the leases of `id` that none of its endpoints has. No lease may be taken for it
    /// concurrently.
    pub(crate) fn unlease_strays(&self, id: &str) -> Result<()> {
        let endpoints = self.endpoints_of(id)?;
        let lease = |of: &Endpoint| self.leases_of(&of.network_id).join(of.ip.to_string());
        let held: Vec<PathBuf> = endpoints.iter().map(lease).collect();
        for (owner, file) in self.leases()? {
            if owner == id && !held.contains(&file) {
                remove(&file)?;
            }
        }
        Ok(())
    }

    /// Every lease: its owner's id and its file.
    pub(crate) fn leases(&self) -> Result<Vec<(String, PathBuf)>> {
        let mut found = Vec::new();
        for directory in entries(&self.run.join("leases"))? {
            for file in entries(&directory)? {
                if let Some(owner) = lease_owner(&file) {
                    found.push((owner, file));
                }
            }
        }
        Ok(found)
    }

    /// Forgets the leases of a network that is gone, unless there are endpoints that linger.
    pub(crate) fn forget_leases(&self, network: &Network) {
        let lingering = self.lingering().unwrap_or_default();
        if lingering.iter().any(|other| other.network.id == network.id) {
            return;
        }
        let _ = fs::remove_dir_all(self.leases_dir(network));
    }

    /// Delays the reuse of an address, if it is of a network of the cluster.
    pub(crate) fn note_release(&self, endpoint: &Endpoint) -> Result<()> {
        let network = self.overlay(&endpoint.network)?;
        if network.is_some_and(|network| network.id == endpoint.network_id) {
            reuse::note_release(&self.released_dir(), endpoint.ip)
        } else {
            Ok(())
        }
    }

    fn released_dir(&self) -> PathBuf {
        self.run.join("resting")
    }

    /// The lease of an address.
    pub(crate) fn lease_file(&self, network: &Network, address: Ipv4Addr) -> PathBuf {
        self.leases_dir(network).join(address.to_string())
    }

    fn leases_dir(&self, network: &Network) -> PathBuf {
        self.leases_of(&network.id)
    }

    fn leases_of(&self, network_id: &str) -> PathBuf {
        self.run.join("leases").join(short(network_id))
    }
}

fn short(id: &str) -> &str {
    id.get(..12).unwrap_or(id)
}

/// A lease is a symlink to its owner's id, so it is created atomically with its owner, and only one
/// caller succeeds.
fn claim(file: &Path, id: &str) -> Result<bool> {
    match symlink(id, file) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
        Err(error) => Err(Error::system("create lease", file.display())(error)),
    }
}

/// Whose lease a file is.
pub(crate) fn lease_owner(file: &Path) -> Option<String> {
    Some(fs::read_link(file).ok()?.display().to_string())
}

/// Makes a directory, with those above it, unless it is there. Only root may enter it: it has
/// names, addresses and locks.
pub(crate) fn make_dir(path: &Path) -> Result<()> {
    let made = DirBuilder::new().recursive(true).mode(0o700).create(path);
    made.map_err(Error::system("create directory", path.display()))
}

pub(crate) fn remove(path: &Path) -> Result<()> {
    files::remove(path).map_err(Error::system("remove", path.display()))
}

pub(crate) fn read<T: DeserializeOwned>(path: &Path) -> Result<Option<T>> {
    let bytes = if_there(fs::read(path)).map_err(Error::system("read", path.display()))?;
    let Some(bytes) = bytes else {
        return Ok(None);
    };
    let value = serde_json::from_slice(&bytes).map_err(|source| Error::Corrupt {
        path: path.display().to_string(),
        source,
    })?;
    Ok(Some(value))
}

pub(crate) fn read_all<T: DeserializeOwned>(directory: &Path) -> Result<Vec<T>> {
    let mut all = Vec::new();
    for path in records(directory)? {
        // Skip a file that was removed meanwhile.
        all.extend(read(&path)?);
    }
    Ok(all)
}

fn records(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut paths = entries(directory)?;
    paths.retain(|path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.ends_with(".json") && !name.starts_with('.')
    });
    paths.sort_unstable();
    Ok(paths)
}

pub(crate) fn entries(directory: &Path) -> Result<Vec<PathBuf>> {
    let names = files::names(directory).map_err(Error::system("list", directory.display()))?;
    Ok(names.iter().map(|name| directory.join(name)).collect())
}

/// Replaces a record that is not needed after a reboot.
pub(crate) fn write_over<T: Serialize>(path: &Path, value: &T) -> Result<()> {
    draft(path, value)
        .and_then(|draft| draft.publish(Durable::No))
        .map_err(Error::system("write", path.display()))
}

fn draft<T: Serialize>(path: &Path, value: &T) -> io::Result<Draft> {
    let mut draft = Draft::new(path)?;
    draft.write_all(&serde_json::to_vec_pretty(value)?)?;
    Ok(draft)
}
