//! [`Networks`]: lists and removes networks, which are made in `create`. Endpoints are added in
//! `connect` and removed in `release`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use ipnet::{IpNet, Ipv4Net};

use crate::error::{Error, Result};
use crate::ipam;
use crate::model::{Driver, Endpoint, Network, first_host};
use crate::names;
use crate::netlink::{Link, Route};
use crate::nft::Nft;
use crate::resolver::resolv_conf::NameServers;
use crate::rootless::Rootless;
use crate::state::State;
use crate::transport::Transport;

/// The name of the predefined network.
pub const DEFAULT_NETWORK: &str = "bridge";

/// Where the networks keep their state.
#[derive(Debug, Clone)]
pub struct Options {
    /// Durable: `networks/NAME.json` beneath it.
    pub data_root: PathBuf,
    /// Until reboot: `network/` beneath it.
    pub run_root: PathBuf,
    /// The command that calls [`resolver::serve`](crate::resolver::serve) on the same roots in the
    /// background; empty where names on user-made networks are not wanted.
    pub resolver: Vec<OsString>,
}

/// The networks of this host: of the network namespace that the first call is made in.
#[derive(Debug, Clone)]
pub struct Networks {
    pub(crate) options: Options,
    pub(crate) state: State,
    /// Kept open, because closing the socket soon after a deletion waits for the kernel to clean up
    /// (10 ms).
    nft: Arc<Mutex<Option<Nft>>>,
    /// Set for an ordinary user. Every public operation that changes links or nftables must then go
    /// through it.
    pub(crate) rootless: Option<Arc<Rootless>>,
}

impl Networks {
    /// Opens the networks; nothing is read or made yet.
    pub fn open(options: Options) -> Result<Networks> {
        let state = State::new(&options.data_root, &options.run_root);
        Ok(Networks {
            options,
            state,
            nft: Arc::default(),
            rootless: None,
        })
    }

    /// Talks to nf_tables.
    pub(crate) fn nft<T>(&self, talk: impl FnOnce(&mut Nft) -> Result<T>) -> Result<T> {
        let mut nft = self.nft.lock().unwrap_or_else(PoisonError::into_inner);
        match &mut *nft {
            Some(nft) => talk(nft),
            closed => talk(closed.insert(Nft::open()?)),
        }
    }

    /// Every network, the predefined one first, the others by name; without those whose definition
    /// is damaged and that have no endpoint.
    pub fn list(&self) -> Result<Vec<Network>> {
        let mut all = vec![self.default_network()?];
        all.extend(self.state.networks()?);
        Ok(all)
    }

    /// Returns one error for each network whose definition is damaged.
    pub fn damaged(&self) -> Result<Vec<Error>> {
        Ok(self.state.defined()?.1)
    }

    /// The network with this ID, or else with this name, or else the only one whose ID begins so.
    pub fn get(&self, name_or_id: &str) -> Result<Network> {
        if name_or_id == DEFAULT_NETWORK {
            return self.default_network();
        }
        let mut all = self.list()?;
        let by_id = all.iter().position(|network| network.id == name_or_id);
        let by_name = all.iter().position(|network| network.name == name_or_id);
        if let Some(index) = by_id.or(by_name) {
            return Ok(all.swap_remove(index));
        }
        let is_meant = |error: &Error| matches!(error, Error::DamagedNetwork { name, .. } if name == name_or_id);
        if let Some(error) = self.damaged()?.into_iter().find(is_meant) {
            return Err(error);
        }
        all.retain(|network| !name_or_id.is_empty() && network.id.starts_with(name_or_id));
        match all.len() {
            0 => Err(Error::NetworkNotFound(name_or_id.to_owned())),
            1 => Ok(all.swap_remove(0)),
            _ => {
                let names = all.into_iter().map(|network| network.name).collect();
                Err(Error::Ambiguous {
                    prefix: name_or_id.to_owned(),
                    names,
                })
            }
        }
    }

    /// The predefined network. Its subnet is settled by its first endpoint after a boot; until then
    /// this is the one that would be taken now.
    pub fn default_network(&self) -> Result<Network> {
        match self.state.default_network()? {
            Some(network) => Ok(network),
            None => self.choose_default(),
        }
    }

    /// Chooses the predefined network's subnet again.
    pub(crate) fn choose_default(&self) -> Result<Network> {
        let taken = self.taken(names::DEFAULT_BRIDGE, Driver::Bridge)?;
        let subnets: Vec<IpNet> = taken.into_iter().map(|(subnet, _)| subnet).collect();
        let subnet = ipam::first_free(ipam::default_pool(), &subnets)
            .ok_or_else(|| Error::NoSubnetLeft(DEFAULT_NETWORK.to_owned()))?;
        Ok(Network {
            name: DEFAULT_NETWORK.to_owned(),
            id: names::DEFAULT_ID.to_owned(),
            driver: Driver::Bridge,
            bridge: names::DEFAULT_BRIDGE.to_owned(),
            subnet,
            slices: Vec::new(),
            gateway: first_host(subnet),
            internal: false,
            ipv6: None,
            attachable: false,
            encrypted: false,
            mtu: None,
            labels: Default::default(),
            options: Default::default(),
            subnets: Vec::new(),
            settings: Default::default(),
            // It has always been there, like `host` and `none`.
            created: jiff::Timestamp::UNIX_EPOCH,
            default: true,
        })
    }

    /// Removes a network; refused while it has endpoints. One whose definition is damaged is
    /// removed by its name.
    pub fn remove(&self, name_or_id: &str) -> Result<()> {
        let network = match self.get(name_or_id) {
            Err(Error::DamagedNetwork { name, .. }) => {
                let _lock = self.state.lock()?;
                self.check_unused(&name, |endpoint| endpoint.network == name)?;
                return self.state.undefine_here(&name);
            }
            other => other?,
        };
        if network.default {
            return Err(Error::Predefined(network.name));
        }
        let _lock = self.state.lock()?;
        self.check_unused(&network.name, |endpoint| endpoint.network_id == network.id)?;
        self.state.undefine(&network)?;
        self.state.forget_leases(&network);
        Ok(())
    }

    /// Fails if the network has endpoints. The lock is held.
    fn check_unused(&self, name: &str, is_on: impl Fn(&Endpoint) -> bool) -> Result<()> {
        let mut endpoints = self.state.endpoints()?;
        endpoints.retain(is_on);
        if endpoints.is_empty() {
            return Ok(());
        }
        Err(Error::InUse {
            network: name.to_owned(),
            endpoints: endpoints.into_iter().map(|endpoint| endpoint.id).collect(),
        })
    }

    /// Every connected endpoint, by id and network.
    pub fn endpoints(&self) -> Result<Vec<Endpoint>> {
        self.state.endpoints()
    }

    /// The endpoints of one id, by network.
    pub fn endpoints_of(&self, id: &str) -> Result<Vec<Endpoint>> {
        self.state.endpoints_of(id)
    }

    /// The address that an endpoint puts as `nameserver` into its resolv.conf: `None` on the
    /// predefined network, which has no names and takes over the host's resolvers.
    pub fn resolver_conf(&self, endpoint: &Endpoint) -> Option<Ipv4Addr> {
        let is_named = endpoint.network != DEFAULT_NETWORK && !self.options.resolver.is_empty();
        is_named.then_some(endpoint.name_server())
    }

    /// The resolver's PID file.
    pub fn resolver_file(&self) -> PathBuf {
        self.state.resolver_lock()
    }

    /// The directory of what this host's networks keep until reboot. It may not exist yet.
    pub fn run_dir(&self) -> &Path {
        self.state.run_dir()
    }

    /// Whether a resolver answers on this network.
    pub(crate) fn is_named(&self, network: &Network) -> bool {
        !network.default && !self.options.resolver.is_empty()
    }

    /// What is in use on this host: our networks, routes (except for those of the links whose name
    /// is `besides` or of a bridge of ours), name servers. With macvlan and ipvlan, only our
    /// networks count.
    pub(crate) fn taken(&self, besides: &str, driver: Driver) -> Result<Vec<(IpNet, String)>> {
        let mut taken: Vec<(IpNet, String)> = Vec::new();
        for network in self.state.networks()? {
            taken.extend(used_by(&network));
        }
        // A removed network keeps its bridge while endpoints linger on it.
        for lingering in self.state.lingering()? {
            if besides.is_empty() || lingering.network.bridge != besides {
                taken.extend(used_by(&lingering.network));
            }
        }
        if !driver.is_direct() {
            taken.extend(used_by_host(&mut Route::open()?, &[besides])?);
        }
        Ok(taken)
    }

    /// The IPv4 ranges that this host uses for something other than the cluster's networks, in
    /// order; none is within another.
    pub fn ranges_of_host(&self) -> Result<Vec<Ipv4Net>> {
        let local = self.state.own_networks()?;
        let local = local.iter().flat_map(Network::ranges).map(|range| range.0);
        let mut ranges: Vec<Ipv4Net> = local.chain([self.default_network()?.subnet]).collect();
        let used = used_by_host(&mut Route::open()?, &Transport::ALL.map(Transport::link))?;
        ranges.extend(used.into_iter().filter_map(|(range, _)| match range {
            IpNet::V4(range) if !range.addr().is_loopback() => Some(range),
            _ => None,
        }));
        Ok(ipam::summary(ranges))
    }

    /// Repairs what it can, and returns the remaining problems of this host's networks, one
    /// sentence each.
    pub fn problems(&self) -> Result<Vec<String>> {
        if let Some(rootless) = &self.rootless {
            return rootless.problems();
        }
        self.mend_table()?;
        self.mend_links()?;
        let mut problems = self.pass_firewalls()?.blocking;
        problems.extend(self.firewalld_problem()?);
        let mut route = Route::open()?;
        let used = used_by_host(&mut route, &[])?;
        let local = self.local(&mut route)?;
        problems.extend(
            local
                .iter()
                .filter(|network| !network.driver.is_direct())
                .filter_map(|network| overlapped(network, &used)),
        );
        Ok(problems)
    }

    /// The networks that are this host's alone.
    fn local(&self, route: &mut Route) -> Result<Vec<Network>> {
        let mut local = self.state.own_networks()?;
        // The predefined network can move to another subnet while it has no endpoints.
        local.extend(self.state.default_network()?.filter(|_| {
            let link = route.link(names::DEFAULT_BRIDGE);
            link.is_ok_and(|link| link.is_some())
        }));
        Ok(local)
    }

    /// The ranges that this host uses for something other than the cluster's networks, each with
    /// its owner.
    pub fn ranges_in_use(&self, route: &mut Route) -> Result<Vec<(IpNet, String)>> {
        let mut used: Vec<_> = self.local(route)?.iter().flat_map(used_by).collect();
        used.extend(used_by_host(route, &Transport::ALL.map(Transport::link))?);
        Ok(used)
    }
}

/// The ranges of a network, each with the network as its owner.
pub(crate) fn used_by(network: &Network) -> impl Iterator<Item = (IpNet, String)> {
    let cidrs = network.cidrs().into_iter();
    cidrs.map(|cidr| (cidr, format!("network {:?}", network.name)))
}

/// The warning for a network whose range something else on this host uses by now: a VPN, or a link
/// that came later.
fn overlapped(network: &Network, used: &[(IpNet, String)]) -> Option<String> {
    let ranges = network.cidrs().into_iter();
    let (range, other, owner) = ipam::collision(ranges, used)?;
    let name = &network.name;
    let remedy = if network.default {
        "stop and start all of its containers to move it to a free range".to_owned()
    } else {
        format!(
            "disconnect its containers, remove it with `minictl network rm {name}` and create it again to get a free range"
        )
    };
    Some(format!(
        "network {name} ({range}) overlaps {other} of {owner}: only one of the two can be reached; {remedy}"
    ))
}

/// Addresses and routes, except for those of the links whose names are `besides` or of a bridge of
/// ours, and name servers.
fn used_by_host(route: &mut Route, besides: &[&str]) -> Result<Vec<(IpNet, String)>> {
    // Other processes add and delete our bridges meanwhile. The links are listed last, so one that
    // is missing from the list is gone, and its routes and addresses with it.
    let routes = route.routes()?;
    let addresses = route.addresses()?;
    let mut links = route.links()?;
    links.retain(|link| !besides.contains(&link.name.as_str()) && !names::is_our_bridge(link));
    let links: BTreeMap<u32, Link> = links.into_iter().map(|link| (link.index, link)).collect();
    let other_link = |index: u32| links.get(&index);
    let mut used: Vec<(IpNet, String)> = Vec::new();
    for entry in routes {
        if ipam::is_catch_all(&entry.destination) {
            continue;
        }
        let owner = match entry.link.map(other_link) {
            Some(None) => continue,
            Some(Some(link)) if is_transport(link) => "a network of the cluster".to_owned(),
            Some(Some(link)) => format!("a route of this host by {}", link.name),
            None => "a route of this host".to_owned(),
        };
        used.push((entry.destination, owner));
    }
    // A host may have an address without a route to its subnet.
    for (index, address, _) in addresses {
        if other_link(index).is_some_and(|link| !is_transport(link)) && !address.is_loopback() {
            let owner = "an address of this host".to_owned();
            used.push((Ipv4Net::from(address).into(), owner));
        }
    }
    for server in NameServers::read().v4() {
        used.push((
            Ipv4Net::from(server).into(),
            "a name server of this host".to_owned(),
        ));
    }
    Ok(used)
}

fn is_transport(link: &Link) -> bool {
    Transport::ALL
        .iter()
        .any(|transport| transport.link() == link.name)
}
