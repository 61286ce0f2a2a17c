//! Finds out which of the hosts that the cluster has lost are really gone. A host may only have
//! lost its daemon, and then its endpoints still work.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::thread::JoinHandle;
use std::time::Duration;

use crate::departed::find_alive;
use crate::model::Fabric;

/// How long a lost host may take to answer. It covers a second attempt to connect.
const TIMEOUT: Duration = Duration::from_millis(1800);

/// The lost hosts that don't answer this one either.
#[derive(Debug, Default)]
pub(crate) struct LostHosts {
    /// Their numbers.
    dead: BTreeSet<u32>,
    /// The running probe, which returns the numbers of the hosts that have not answered. It has its
    /// own thread, so that changes are programmed meanwhile.
    probe: Option<JoinHandle<BTreeSet<u32>>>,
}

impl LostHosts {
    /// Returns the numbers of the hosts that are gone.
    pub(crate) fn dead(&self) -> &BTreeSet<u32> {
        &self.dead
    }

    /// Takes the result of the last probe, and begins the next one. Returns whether that has
    /// changed which hosts are [dead](Self::dead).
    pub(crate) fn update(&mut self, fabric: &Fabric) -> bool {
        let before = self.dead.clone();
        if let Some(probe) = self.probe.take_if(|probe| probe.is_finished()) {
            self.dead = probe.join().unwrap_or_default();
        }
        self.dead.retain(|host| fabric.lost.contains(host));

        if fabric.lost.is_empty() {
            // Its result would be outdated when a host is lost again.
            self.probe = None;
        } else if self.probe.is_none() {
            let lost = fabric.lost.iter().filter_map(|host| fabric.peers.get(host));
            let hosts = lost.map(|host| (host.number, host.address)).collect();
            self.probe = Some(std::thread::spawn(move || find_silent(hosts)));
        }
        self.dead != before
    }
}

fn find_silent(hosts: Vec<(u32, Ipv4Addr)>) -> BTreeSet<u32> {
    let addresses = hosts.iter().map(|(_, address)| *address).collect();
    let alive = find_alive(addresses, TIMEOUT);

    let silent = hosts
        .into_iter()
        .filter(|(_, address)| !alive.contains(address));
    silent.map(|(number, _)| number).collect()
}
