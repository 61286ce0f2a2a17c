//! Endpoints whose owner has ended, and whose namespace still delivers what was written to its
//! connections.
//!
//! The process that keeps such a namespace locks its file ([`Networks::linger_file`]). An endpoint
//! that is released meanwhile loses its names and published ports at once; its link, its address,
//! and the bridge and the rules of its network stay until the lock is free, or until the address is
//! needed.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use sys::files;
use sys::lock::{Lock, is_held};

use crate::error::{Error, Result};
use crate::model::{Endpoint, Network};
use crate::netlink::Route;
use crate::networks::Networks;
use crate::state::{self, State, entries, make_dir, remove};

/// How long a caller that needs a lingering address waits for its data to be delivered.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(3);

/// An endpoint that lingers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lingering {
    /// The endpoint without its ports, which may belong to another endpoint by now.
    pub(crate) endpoint: Endpoint,
    /// Its network, which may be removed meanwhile.
    pub(crate) network: Network,
}

/// The inode of a network namespace, which identifies it as long as it exists.
pub(crate) fn number_of(netns: impl AsFd) -> Result<u64> {
    let failed = Error::system("stat", "network namespace");
    let file = netns.as_fd().try_clone_to_owned().map(File::from);
    let meta = file.and_then(|file| file.metadata()).map_err(failed)?;
    Ok(meta.ino())
}

impl State {
    fn lingering_dir(&self) -> PathBuf {
        self.run_dir().join("lingering")
    }

    fn linger_dir(&self) -> PathBuf {
        self.run_dir().join("namespaces")
    }

    fn linger_file(&self, netns: u64) -> PathBuf {
        self.linger_dir().join(netns.to_string())
    }

    /// Every endpoint that lingers.
    pub(crate) fn lingering(&self) -> Result<Vec<Lingering>> {
        state::read_all(&self.lingering_dir())
    }

    fn lingering_file(&self, endpoint: &Endpoint) -> PathBuf {
        let name = format!("{}.json", endpoint.host_ifname);
        self.lingering_dir().join(name)
    }

    /// Whether a process keeps the endpoint's namespace although its owner has ended.
    fn is_kept(&self, endpoint: &Endpoint) -> bool {
        is_held(&self.linger_file(endpoint.netns)).unwrap_or(false)
    }

    /// The lease is held in the name of the link from now on: the owner may be back soon, with
    /// another address.
    fn begin_to_linger(&self, endpoint: &Endpoint, network: Network) -> Result<()> {
        make_dir(&self.lingering_dir())?;
        let mut endpoint = endpoint.clone();
        endpoint.ports.clear();
        endpoint.cloud_metadata = false;
        let lease = self.lease_file(&network, endpoint.ip);
        let lingering = Lingering { endpoint, network };
        let endpoint = &lingering.endpoint;
        state::write_over(&self.lingering_file(endpoint), &lingering)?;
        let draft = lease.with_extension("new");
        remove(&draft)?;
        symlink(&endpoint.host_ifname, &draft)
            .and_then(|()| fs::rename(&draft, &lease))
            .map_err(Error::system("replace lease", lease.display()))
    }
}

/// Removes the file of a namespace unless it is locked. The next process to lock it sees that it
/// was removed.
fn remove_if_free(path: &Path) -> Result<()> {
    match File::open(path).and_then(Lock::attempt) {
        Ok(Some(_held)) => remove(path),
        _ => Ok(()),
    }
}

impl Networks {
    /// The file that a process must lock to keep this namespace after its owner ends. Lock it
    /// before the endpoints are [released](Self::release). Once the lock is free,
    /// [`tidy_after_unlock`](Self::tidy_after_unlock) removes what is left of them.
    pub fn linger_file(&self, netns: impl AsFd) -> Result<PathBuf> {
        make_dir(&self.state.linger_dir())?;
        Ok(self.state.linger_file(number_of(netns)?))
    }

    /// Lets an endpoint that is being released linger, if its namespace is kept. The lock is held.
    pub(crate) fn lingers(&self, endpoint: &Endpoint) -> Result<bool> {
        if !self.state.is_kept(endpoint) {
            return Ok(false);
        }
        let mut networks = self.list()?.into_iter();
        match networks.find(|network| network.id == endpoint.network_id) {
            Some(network) => self.state.begin_to_linger(endpoint, network).map(|()| true),
            None => Ok(false),
        }
    }

    /// Removes what is left of a namespace whose [file](Self::linger_file) the caller has just
    /// unlocked, and the bridges and rules that only it has needed.
    pub fn tidy_after_unlock(&self) -> Result<()> {
        // A release that has still found the file locked may not have written its record yet.
        drop(self.state.lock()?);

        self.tidy()?;
        self.sweep()
    }

    /// Removes lingering endpoints whose namespaces are no longer kept. Only reads some directories
    /// if there are none.
    pub fn tidy(&self) -> Result<()> {
        if let Some(rootless) = &self.rootless {
            return rootless.inside(Networks::tidy);
        }
        // Leftovers of killed processes.
        for path in entries(&self.state.linger_dir())? {
            remove_if_free(&path)?;
        }
        for directory in [self.state.lingering_dir(), self.state.endpoints_dir()] {
            files::remove_abandoned_drafts(&directory)
                .map_err(Error::system("list", directory.display()))?;
        }

        let over = |lingering: &Lingering| !self.state.is_kept(&lingering.endpoint);
        if self.state.lingering()?.iter().any(over) && self.end_lingering(over)? {
            self.sweep()?;
        }
        Ok(())
    }

    /// Frees a lingering address, after a short wait for its data to be delivered.
    pub(crate) fn free_address(&self, network: &str, address: IpAddr) -> Result<()> {
        let holds = |lingering: &Lingering| {
            lingering.endpoint.addresses().any(|own| own == address)
                && [&lingering.network.name, &lingering.network.id].contains(&&network.to_owned())
        };
        let deadline = Instant::now() + DELIVERY_TIMEOUT;
        while let Some(lingering) = self.state.lingering()?.into_iter().find(holds) {
            if !self.state.is_kept(&lingering.endpoint) || Instant::now() >= deadline {
                self.end_lingering(holds)?;
                break;
            }
            std::thread::sleep(Duration::from_millis(5));
        }
        Ok(())
    }

    /// Makes a range free for the network with this id, where endpoints linger on others that were
    /// removed. The lock is held.
    pub(crate) fn free_range(&self, range: IpNet, id: &str) -> Result<()> {
        if let Some(rootless) = &self.rootless {
            return rootless.inside(|networks| networks.free_range(range, id));
        }
        let known = self.list()?;
        let overlap = |other: &IpNet| other.contains(&range) || range.contains(other);
        let ended = self.end_these(|lingering| {
            lingering.network.cidrs().iter().any(overlap)
                && lingering.network.id != id
                && !known
                    .iter()
                    .any(|network| network.id == lingering.network.id)
        })?;
        if !ended {
            return Ok(());
        }
        let mut route = Route::open()?;
        for bridge in self.idle_bridges(&mut route)? {
            route.delete_link(&bridge)?;
        }
        Ok(())
    }

    /// Removes the matching lingering endpoints. Returns whether there were any.
    fn end_lingering(&self, which: impl Fn(&Lingering) -> bool) -> Result<bool> {
        let _lock = self.state.lock()?;
        self.end_these(which)
    }

    /// The lock is held. The record is removed last, so that the next caller can finish an
    /// interrupted removal.
    pub(crate) fn end_these(&self, which: impl Fn(&Lingering) -> bool) -> Result<bool> {
        let mut all = self.state.lingering()?;
        all.retain(which);
        if all.is_empty() {
            return Ok(false);
        }
        let known = self.list()?;
        let mut route = Route::open()?;
        for Lingering { endpoint, network } in &all {
            route.delete_link(&endpoint.host_ifname)?;
            self.state.note_release(endpoint)?;
            self.state
                .unlease(&network.id, endpoint.ip, &endpoint.host_ifname)?;
            remove(&self.state.lingering_file(endpoint))?;
            if !known.iter().any(|known| known.id == network.id) {
                self.state.forget_leases(network);
            }
        }
        let left = self.state.lingering()?;
        for Lingering { endpoint, .. } in all {
            let is_same = |left: &Lingering| left.endpoint.netns == endpoint.netns;
            if !left.iter().any(is_same) {
                // This tells the process that keeps the namespace to release it.
                remove(&self.state.linger_file(endpoint.netns))?;
            }
        }
        Ok(true)
    }

    /// The networks and endpoints that need bridges and rules, including lingering ones.
    pub(crate) fn occupied(&self) -> Result<(Vec<Network>, Vec<Endpoint>)> {
        let mut endpoints = self.state.endpoints()?;
        let used: BTreeSet<&String> = endpoints
            .iter()
            .map(|endpoint| &endpoint.network_id)
            .collect();
        // While the predefined network is unused, listing it means searching for a free range.
        let mut networks = if used.iter().any(|id| *id == crate::names::DEFAULT_ID) {
            self.list()?
        } else {
            self.state.networks()?
        };
        networks.retain(|network| used.contains(&network.id));

        for lingering in self.state.lingering()? {
            if !networks
                .iter()
                .any(|known| known.id == lingering.network.id)
            {
                networks.push(lingering.network);
            }
            endpoints.push(lingering.endpoint);
        }
        Ok((networks, endpoints))
    }
}
