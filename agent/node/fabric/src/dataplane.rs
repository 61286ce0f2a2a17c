//! The fabric in the kernel: links, tables, flows; and the snapshot from which a restarted daemon
//! continues.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use network::nft::table::CLUSTER_TABLE;
use network::{FirewallProblems, Networks, Problem, Result, sysctl};

use crate::backends::{
    self, addresses, addresses_on, dead_here, drained, hosts, in_use, ports, routed, without,
    without_hosts,
};
use crate::departed::{self, DepartedBackends};
use crate::key::PrivateKey;
use crate::links::Links;
use crate::lost_hosts::LostHosts;
use crate::model::{Caller, Fabric};
use crate::outages::Outages;
use crate::snapshot::{self, Snapshot};
use crate::tables::{DesiredTables, Tables};
use crate::{flows, ipv6, table};

/// The fabric of this host: of the network namespace that the calling thread is in, for every call.
///
/// What is in the kernel stays when this is dropped. Only [`remove`](Dataplane::remove) removes it.
pub struct Dataplane {
    networks: Networks,
    links: Links,
    tables: Tables,
    snapshot_file: PathBuf,
    /// The last desired state.
    fabric: Option<Fabric>,
    /// The tasks that run on this host, by container ID.
    callers: BTreeMap<String, Caller>,
    /// Backends that died on this host, the oldest first.
    withdrawn: Vec<String>,
    /// Addresses of such backends, each with the time when the managers knew of its death.
    dead_addresses: Vec<(IpAddr, Instant)>,
    departed: DepartedBackends,
    lost_hosts: LostHosts,
    /// The addresses of departed backends whose host is gone, each with the time when that was
    /// found. They refuse connections for a while, so that their clients get a reset.
    lost_addresses: BTreeMap<IpAddr, Instant>,
    outages: Outages,
    /// The fabric without withdrawn backends, and without those on dead hosts.
    programmed: Option<Fabric>,
    /// Networks that are not routed here.
    refused: BTreeSet<String>,
    firewalls: FirewallProblems,
    /// Why networks that have IPv6 have none here.
    no_ipv6: Option<&'static str>,
}

const NO_IPV6: &str = "this host has no IPv6 (net.ipv6.conf.all.disable_ipv6): tasks and containers here have only IPv4 addresses";

/// How many withdrawn backends are remembered. The managers learn of a death long before it drops
/// out.
const WITHDRAWN: usize = 1000;
/// How long other hosts may still send to a dead backend after the managers know of its death.
const UNTIL_ALL_KNOW: Duration = Duration::from_secs(20);

impl Dataplane {
    /// Opens the fabric of this host, which encrypts with this key. Repairs the kernel's tables and
    /// links at once if they were changed while the daemon was not running. If the repair fails,
    /// the next [`program`](Dataplane::program) returns the error.
    pub fn open(networks: &Networks, key: PrivateKey) -> Result<Dataplane> {
        let mut dataplane = Dataplane {
            networks: networks.clone(),
            links: Links::open(networks, key)?,
            tables: Tables::open()?,
            snapshot_file: networks.run_dir().join(snapshot::FILE),
            fabric: None,
            callers: BTreeMap::new(),
            withdrawn: Vec::new(),
            dead_addresses: Vec::new(),
            departed: DepartedBackends::default(),
            lost_hosts: LostHosts::default(),
            lost_addresses: BTreeMap::new(),
            outages: Outages::default(),
            programmed: None,
            refused: BTreeSet::new(),
            firewalls: FirewallProblems::default(),
            no_ipv6: None,
        };
        if let Some(snapshot) = Snapshot::load(&dataplane.snapshot_file)? {
            dataplane.withdrawn = snapshot.withdrawn;
            dataplane.callers.clone_from(&snapshot.fabric.callers);
            let left = without(&snapshot.fabric, &dataplane.withdrawn);
            dataplane.programmed = Some(left);
            dataplane.fabric = Some(snapshot.fabric);
            let _ = dataplane.resync();
        }
        Ok(dataplane)
    }

    /// Whether a fabric was programmed before a restart, and not removed since.
    pub fn is_programmed(networks: &Networks) -> bool {
        networks.run_dir().join(snapshot::FILE).exists()
    }

    /// Programs the kernel for this fabric, without backends that were withdrawn. New connections
    /// follow it when this returns; established ones stay where they are, unless their backend is
    /// gone. Returns warnings for people, one sentence each. What the kernel lacks is also in
    /// [`problems`](Dataplane::problems).
    ///
    /// After an error, everything else is programmed, and the next call tries the rest again.
    pub fn program(&mut self, fabric: &Fabric) -> Result<Vec<String>> {
        self.no_ipv6 = (!sysctl::has_ipv6() && fabric.has_ipv6()).then_some(NO_IPV6);
        match self.no_ipv6 {
            Some(_) => self.program_here(&ipv6::without(fabric.clone())),
            None => self.program_here(fabric),
        }
    }

    fn program_here(&mut self, fabric: &Fabric) -> Result<Vec<String>> {
        self.check_lost_hosts(fabric)?;
        let left = self.remaining(fabric);
        let encrypted = |fabric: &Fabric| -> BTreeSet<String> {
            let networks = fabric.networks.iter();
            let encrypted = networks.filter(|(_, network)| network.encrypted);
            encrypted.map(|(id, _)| id.clone()).collect()
        };
        let known = self.programmed.as_ref().map(encrypted).unwrap_or_default();
        if !encrypted(fabric).is_subset(&known) {
            // Before a packet of the network can leave, the tables must drop what is not encrypted.
            self.tables.put(self.desired_tables(&left))?;
        }
        // Hosts come before the backends on them. An error of the links must not stop backends that
        // can be reached.
        let linked = self.links.program(&left);
        self.update_refused();
        // The firewalls are opened for the VXLAN link, which only a host with peers has.
        let had_no_peers = self.programmed.as_ref().map(|known| known.peers.is_empty());
        let changes_firewalls = had_no_peers != Some(fabric.peers.is_empty());
        let known_dead = self.note_known_deaths(fabric);
        self.fabric = Some(fabric.clone());
        let in_use = in_use(&left);
        self.balance(left)?;
        flows::forget_ended(&(&known_dead - &in_use))?;
        self.end_expired_flows()?;
        self.store_snapshot()?;
        if changes_firewalls {
            self.pass_firewalls()?;
        }
        let mut warnings = linked?;
        warnings.extend(self.standing_warnings());
        Ok(warnings)
    }

    /// Compares the kernel's tables and links with the wanted state, and repairs them if they
    /// differ. Call it from time to time. Returns warnings for people, one sentence each.
    pub fn resync(&mut self) -> Result<Vec<String>> {
        if let Some(fabric) = self.fabric.clone() {
            self.check_lost_hosts(&fabric)?;
        }
        let Some(programmed) = self.programmed.clone() else {
            return Ok(Vec::new());
        };
        let linked = self.links.resync(&programmed);
        let refused_before = self.refused.clone();
        self.update_refused();
        let mut warnings = Vec::new();
        if self.tables.reconcile(self.desired_tables(&programmed))? {
            warnings.push(format!(
                "nftables table {CLUSTER_TABLE} was changed or flushed by another program: it is written again"
            ));
        }
        if self.refused != refused_before {
            self.store_snapshot()?;
        }
        self.pass_firewalls()?;
        // This host may have got another address.
        flows::forget_unpublished(&ports(&programmed))?;
        warnings.extend(linked?);
        warnings.extend(self.standing_warnings());
        warnings.extend(flows::warn_if_full());
        self.end_expired_flows()?;
        Ok(warnings)
    }

    /// What is missing in the kernel while everything else works. A firewall that can't be changed
    /// is only a warning, because it may well let our packets pass.
    pub fn problems(&self) -> Vec<Problem> {
        let problems = self.tables.refused().map(|reason| Problem {
            network: None,
            reason: reason.to_owned(),
        });
        let mut all = self.links.problems();
        all.extend(problems);
        all
    }

    /// Removes a backend that has died on this host, even if the managers do not know it yet: it
    /// gets no new connections. Those that it has are kept while it may still deliver what it had
    /// written.
    pub fn withdraw(&mut self, backend: &str) -> Result<()> {
        if !self.withdrawn.iter().any(|known| known == backend) {
            self.withdrawn.push(backend.to_owned());
            let surplus = self.withdrawn.len().saturating_sub(WITHDRAWN);
            self.withdrawn.drain(..surplus);
        }
        self.apply_withdrawn()
    }

    /// Adds a withdrawn backend again, because it was restarted with the same addresses.
    pub fn reinstate(&mut self, backend: &str) -> Result<()> {
        self.withdrawn.retain(|known| known != backend);
        self.apply_withdrawn()
    }

    /// Notes that a task's container has got its addresses. When this returns, its connections go
    /// to its own side of a release.
    pub fn enter(&mut self, container: &str, caller: Caller) -> Result<()> {
        // The end of the last container with these addresses may not have been noticed yet.
        self.callers
            .retain(|_, other| other.addresses.is_disjoint(&caller.addresses));
        self.callers.insert(container.to_owned(), caller);
        self.apply_callers()
    }

    /// Notes that a task's container has ended, so that its addresses may go to another one.
    pub fn leave(&mut self, container: &str) -> Result<()> {
        match self.callers.remove(container) {
            Some(_) => self.apply_callers(),
            None => Ok(()),
        }
    }

    /// Without sides the kernel needs no change, and the snapshot follows when the managers have
    /// heard of the task.
    fn apply_callers(&mut self) -> Result<()> {
        let Some(programmed) = self.programmed.as_ref().filter(|known| known.has_sides()) else {
            return Ok(());
        };
        self.tables.put(self.desired_tables(programmed))?;
        self.store_snapshot()
    }

    fn apply_withdrawn(&mut self) -> Result<()> {
        let Some(fabric) = &self.fabric else {
            return Ok(());
        };
        self.balance(self.remaining(fabric))?;
        self.store_snapshot()
    }

    /// Returns a fabric without the backends that this host knows to be dead.
    fn remaining(&self, fabric: &Fabric) -> Fabric {
        without_hosts(without(fabric, &self.withdrawn), self.lost_hosts.dead())
    }

    /// Gives up the backends of hosts that have turned out to be dead, without the grace that
    /// others get, or takes them back. `newest` says which hosts are lost.
    fn check_lost_hosts(&mut self, newest: &Fabric) -> Result<()> {
        let has_changed = self.lost_hosts.update(newest);
        let Some(fabric) = self.fabric.as_ref().filter(|_| has_changed) else {
            return Ok(());
        };

        let gone = addresses_on(fabric, self.lost_hosts.dead());
        let remaining = self.remaining(fabric);
        self.tables.put(self.desired_tables(&remaining))?;
        self.programmed = Some(remaining);
        flows::reset_lost(&gone)
    }

    /// Removes everything: tables, links, snapshot.
    pub fn remove(mut self) -> Result<()> {
        let removed = self.tables.remove();
        let unlinked = self.links.remove();
        Snapshot::remove(&self.snapshot_file)?;
        // For as long as the snapshot was there, `restore_tables` could bring them back.
        let removed = removed.and(self.tables.remove());
        self.networks.open_ports(&BTreeSet::new())?;
        removed.and(unlinked)?;
        self.networks.pass_firewalls().map(drop)
    }

    fn pass_firewalls(&mut self) -> Result<()> {
        self.firewalls = self.networks.pass_firewalls()?;
        Ok(())
    }

    fn standing_warnings(&self) -> impl Iterator<Item = String> {
        let FirewallProblems {
            blocking,
            unreadable,
        } = &self.firewalls;
        let firewalls = blocking.iter().chain(unreadable).cloned();
        let refused = self.tables.refused().map(str::to_owned);
        firewalls
            .chain(refused)
            .chain(self.no_ipv6.map(str::to_owned))
    }

    /// Updates the tables, and deletes the flows that are wrong after that.
    fn balance(&mut self, fabric: Fabric) -> Result<()> {
        if let Some(before) = &self.programmed {
            self.outages.update(before, &fabric, Instant::now());
        }
        self.tables.put(self.desired_tables(&fabric))?;
        if let Some(before) = &self.programmed {
            let were = addresses(before);
            let are = addresses(&fabric);
            let gone: BTreeSet<IpAddr> = were.difference(&are).copied().collect();
            let drained = drained(before);
            let now = Instant::now();
            self.departed.note_silent(&fabric.silent, now);
            let hosts = hosts(before);
            for address in &gone {
                match hosts.get(address) {
                    Some(host) if !drained.contains(address) => {
                        self.departed.add_lost(*address, host, now);
                    }
                    _ => self.departed.add_drained(*address, now),
                }
            }
            flows::forget_unanswered(&gone)?;
            flows::forget_moved(&backends::moved(before, &fabric))?;
        }
        let draining = drained(&fabric);
        let mut backends = hosts(&fabric);
        backends.retain(|address, _| draining.contains(address));
        self.departed.note_draining(&backends);

        let same_host = |before: &&Fabric| before.own.address == fabric.own.address;
        let before = self.programmed.as_ref().filter(same_host);
        let were = before.map(ports).unwrap_or_default();
        let are = ports(&fabric);
        flows::forget_unpublished(&are.difference(&were).copied().collect())?;
        self.programmed = Some(fabric);
        Ok(())
    }

    /// Deletes the flows of departed backends whose time is over.
    fn end_expired_flows(&mut self) -> Result<()> {
        let in_use = self.programmed.as_ref().map(in_use).unwrap_or_default();
        let now = Instant::now();
        let expired = self.departed.take_expired(&in_use, now, |hosts| {
            departed::find_alive(hosts, departed::ANSWER)
        });

        self.lost_addresses
            .retain(|_, at| now.duration_since(*at) < UNTIL_ALL_KNOW);
        if let Some(programmed) = self
            .programmed
            .as_ref()
            .filter(|_| !expired.lost.is_empty())
        {
            self.lost_addresses
                .extend(expired.lost.iter().map(|address| (*address, now)));
            self.tables.put(self.desired_tables(programmed))?;
            flows::reset_lost(&expired.lost)?;
        }
        flows::forget_ended(&expired.ended)?;
        flows::forget_dead(&expired.dead)
    }

    fn desired_tables(&self, fabric: &Fabric) -> DesiredTables {
        let dead = self.fabric.iter();
        let dead = dead.flat_map(|fabric| dead_here(fabric, &self.withdrawn));
        let known_dead = self.dead_addresses.iter();
        // A single address stays that of its service, which says what its clients get meanwhile.
        let single: BTreeMap<IpAddr, u32> = backends::single_addresses(fabric).collect();
        let known_dead = known_dead
            .filter(|(address, at)| at.elapsed() < UNTIL_ALL_KNOW && !single.contains_key(address));
        let mut departed: BTreeSet<IpAddr> = known_dead
            .map(|(address, _)| *address)
            .chain(dead)
            .collect();
        let in_use = in_use(fabric);
        departed.retain(|address| !in_use.contains(address));

        // The IPv6 addresses are derived from these.
        let departed = departed.into_iter().filter_map(|address| match address {
            IpAddr::V4(address) => Some(address),
            IpAddr::V6(_) => None,
        });
        let mut departed: BTreeSet<Ipv4Addr> = departed.collect();
        let mut fabric = self.with_callers(fabric);
        let lost = self.lost_addresses.iter().filter(|(address, at)| {
            at.elapsed() < UNTIL_ALL_KNOW
                && !in_use.contains(address)
                && !single.contains_key(address)
        });
        backends::close(&mut fabric, &lost.map(|(address, _)| *address).collect());
        departed.extend(
            self.outages
                .restore_backends(&mut fabric, &in_use, Instant::now()),
        );
        let fabric = routed(&fabric, &self.refused);
        DesiredTables {
            ip: table::of(&fabric, &departed),
            ip6: table::of_ipv6(&fabric, &departed),
        }
    }

    fn with_callers(&self, fabric: &Fabric) -> Fabric {
        Fabric {
            callers: self.callers.clone(),
            ..fabric.clone()
        }
    }

    /// Notes which withdrawn backends are no longer in the managers' fabric. Returns their
    /// addresses.
    fn note_known_deaths(&mut self, fabric: &Fabric) -> BTreeSet<IpAddr> {
        let now = Instant::now();
        self.dead_addresses
            .retain(|(_, at)| now.duration_since(*at) < UNTIL_ALL_KNOW);
        let are = dead_here(fabric, &self.withdrawn);
        let before = self.fabric.as_ref();
        let were = before.map(|fabric| dead_here(fabric, &self.withdrawn));
        let gone: BTreeSet<IpAddr> = were.unwrap_or_default().difference(&are).copied().collect();
        self.dead_addresses
            .extend(gone.iter().map(|address| (*address, now)));
        gone
    }

    /// While nothing is known of the links, the networks that were refused before stay refused.
    fn update_refused(&mut self) {
        if let Some(refused) = self.links.refused() {
            self.refused = refused;
        }
    }

    fn store_snapshot(&self) -> Result<()> {
        let Some(fabric) = &self.fabric else {
            return Ok(());
        };
        let snapshot = Snapshot {
            fabric: self.with_callers(fabric),
            withdrawn: self.withdrawn.clone(),
            refused: self.refused.clone(),
        };
        snapshot.store(&self.snapshot_file)
    }
}
