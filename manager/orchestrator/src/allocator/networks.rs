//! Ranges of networks.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use ipnet::{IpNet, Ipv4Net};
use model::{ClusterSpec, Network, NetworkSpec, Node, Service};
use spec::Timestamp;
use store::{Change, View};

use super::hosts::{HostRanges, overlaps};
use super::{INGRESS, attached_networks};
use crate::Plan;

/// Why a network gets no range of addresses.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RangeError {
    /// The stored range is invalid.
    #[error("its range `{0}` can't be read")]
    Unreadable(String),
    /// The requested range is invalid.
    #[error("subnet `{0}` is not a valid range; use one such as 10.1.0.0/24")]
    Invalid(String),
    /// The requested range has too few addresses.
    #[error("subnet {0} is too small; choose /{MAX_PREFIX} or a larger one")]
    TooSmall(Ipv4Net),
    /// The requested range, and a reserved one.
    #[error("subnet {0} overlaps the reserved range {1}; use a private one, such as 10.1.0.0/24")]
    Reserved(Ipv4Net, Ipv4Net),
    /// The requested range, and the range and name of another network.
    #[error("subnet {0} overlaps {1} of network `{2}`; choose another one")]
    Taken(Ipv4Net, Ipv4Net, String),
    /// The length of the prefix, the pools, and a note on what hosts use of them.
    #[error(
        "no /{0} range is left in {1}{2}: add another pool with `minictl cluster update --default-addr-pool`, or set a subnet for the network"
    )]
    Exhausted(u8, String, String),
}

/// A smaller range has no room for a gateway, a service and a task.
const MAX_PREFIX: u8 = 29;
/// Ranges that no network may use: "this network", loopback, link-local, and multicast with all
/// above it (RFC 6890).
const RESERVED: [Ipv4Net; 4] = [
    Ipv4Net::new_assert(Ipv4Addr::UNSPECIFIED, 8),
    Ipv4Net::new_assert(Ipv4Addr::new(127, 0, 0, 0), 8),
    Ipv4Net::new_assert(Ipv4Addr::new(169, 254, 0, 0), 16),
    Ipv4Net::new_assert(Ipv4Addr::new(224, 0, 0, 0), 3),
];

/// The networks as the plan leaves them, by id.
pub(super) type Networks = BTreeMap<String, Network>;

/// Allocates a range to every network, and creates the network `ingress` if a service needs it.
pub(super) fn allocate(view: &View, hosts: &HostRanges<'_>) -> Networks {
    let mut all: Networks = view
        .networks()
        .iter()
        .map(|network| (network.id.clone(), Network::clone(network)))
        .collect();
    // Problems of networks that have a range are found again each time.
    for network in all
        .values_mut()
        .filter(|network| !network.subnet.is_empty())
    {
        network.error.clear();
    }
    if needs_ingress(view) && view.networks().named(INGRESS).is_none() {
        all.insert(INGRESS.to_owned(), new_ingress_network());
    }
    let mut taken = UsedRanges::new(&all, hosts);
    // One that is only being made was made last.
    let age = |network: &Network| match network.meta.version {
        0 => Timestamp::MAX,
        _ => network.meta.created_at,
    };
    let mut missing: Vec<_> = all
        .values()
        .filter(|network| network.subnet.is_empty())
        .map(|network| (age(network), network.id.clone()))
        .collect();
    missing.sort();
    let standard = ClusterSpec::standard();
    let settings = view.cluster().map_or(&standard, |cluster| &cluster.spec);
    for (_, id) in missing {
        if let Some(network) = all.get_mut(&id) {
            match taken.allocate_range(network, settings) {
                Ok(subnet) => {
                    network.subnet = subnet.to_string();
                    network.error.clear();
                }
                Err(error) => network.error = error.to_string(),
            }
        }
    }
    all
}

/// Reports networks whose ranges overlap with what hosts use. This happens if a host joined later,
/// or if the range was requested.
pub(super) fn report_overlaps(networks: &mut Networks, hosts: &HostRanges<'_>) {
    let usable = networks
        .values_mut()
        .filter(|network| network.error.is_empty());
    for network in usable {
        let range = network.subnet.parse::<Ipv4Net>().ok();
        let Some((range, users)) = range.and_then(|range| Some((range, hosts.users_of(range)?)))
        else {
            continue;
        };
        let is_chosen = network
            .spec
            .subnets
            .iter()
            .all(|requested| requested.contains(':'));
        let remedy = if is_chosen {
            "remove it and create it again to get a free range"
        } else {
            "remove it and create it again with another subnet"
        };
        network.error = format!(
            "range {range} overlaps {users}, so no tasks of this network are placed there; {remedy}"
        );
    }
}

/// Refuses address pools in which the hosts of these nodes leave no range free.
pub fn check_pools<'a>(
    settings: &ClusterSpec,
    nodes: impl Iterator<Item = &'a Node>,
) -> Result<(), RangeError> {
    let hosts = HostRanges::new(nodes);
    UsedRanges::new(&Networks::new(), &hosts)
        .free_range(settings)
        .map(drop)
}

/// Adds the networks that have changed to the plan.
pub(super) fn write_changes(view: &View, networks: &Networks, plan: &mut Plan) {
    for network in networks.values() {
        match view.networks().get(&network.id) {
            None => plan.changes.push(Change::create(network.clone())),
            Some(known) if **known != *network => {
                plan.changes.push(Change::update(network.clone()));
            }
            Some(_) => {}
        }
    }
}

/// IDs of networks by what services call them: ID or name.
pub(super) fn ids_by_name(networks: &Networks) -> BTreeMap<&str, &str> {
    let ids = networks.keys().map(|id| (id.as_str(), id.as_str()));
    let names = networks
        .values()
        .map(|network| (network.spec.name.as_str(), network.id.as_str()));
    ids.chain(names).collect()
}

fn needs_ingress(view: &View) -> bool {
    let is_on =
        |service: &Service| attached_networks(&service.spec.task).any(|name| name == INGRESS);
    let mut services = view.services().iter();
    services.any(|service| !service.removing && is_on(service))
}

/// The network `ingress` before it has a range.
pub fn new_ingress_network() -> Network {
    Network {
        id: INGRESS.to_owned(),
        spec: NetworkSpec {
            name: INGRESS.to_owned(),
            ..NetworkSpec::default()
        },
        ..Network::default()
    }
}

/// What is given away, or in use.
struct UsedRanges<'a> {
    hosts: &'a HostRanges<'a>,
    /// Whose each range is, by name.
    ranges: BTreeMap<Ipv4Net, String>,
    /// The address below which nothing is free, for each search of a pool. Without it, the work for
    /// many new networks would grow with the square of their number.
    searched: BTreeMap<(Ipv4Net, bool), u64>,
}

impl<'a> UsedRanges<'a> {
    fn new(networks: &Networks, hosts: &'a HostRanges<'a>) -> Self {
        UsedRanges {
            hosts,
            searched: BTreeMap::new(),
            ranges: networks
                .values()
                .filter_map(|network| {
                    Some((network.subnet.parse().ok()?, network.spec.name.clone()))
                })
                .collect(),
        }
    }

    fn allocate_range(
        &mut self,
        network: &Network,
        settings: &ClusterSpec,
    ) -> Result<Ipv4Net, RangeError> {
        let subnet = if !network.subnet.is_empty() {
            let range = network.subnet.parse();
            range.map_err(|_| RangeError::Unreadable(network.subnet.clone()))?
        } else {
            match self.requested_range(&network.spec.subnets)? {
                Some(range) => range,
                None => self.free_range(settings)?,
            }
        };
        if network.subnet.is_empty() {
            self.ranges.insert(subnet, network.spec.name.clone());
        }
        Ok(subnet)
    }

    /// The first requested IPv4 range. The IPv6 range is derived elsewhere.
    fn requested_range(&self, subnets: &[String]) -> Result<Option<Ipv4Net>, RangeError> {
        let mut requested = None;
        for subnet in subnets {
            match subnet.parse::<IpNet>() {
                Ok(IpNet::V4(range)) => requested = requested.or(Some(range.trunc())),
                Ok(IpNet::V6(_)) => {}
                Err(_) => {
                    return Err(RangeError::Invalid(subnet.clone()));
                }
            }
        }
        let Some(range) = requested else {
            return Ok(None);
        };
        if range.prefix_len() > MAX_PREFIX {
            return Err(RangeError::TooSmall(range));
        }
        let overlaps = |other: &&Ipv4Net| other.contains(&range) || range.contains(*other);
        if let Some(reserved) = RESERVED.iter().find(overlaps) {
            return Err(RangeError::Reserved(range, *reserved));
        }
        match self.overlapping(range) {
            None => Ok(Some(range)),
            Some((other, name)) => Err(RangeError::Taken(range, *other, name.clone())),
        }
    }

    /// The lowest free range of the cluster's pools, preferably not near the hosts.
    fn free_range(&mut self, settings: &ClusterSpec) -> Result<Ipv4Net, RangeError> {
        let length = u8::try_from(settings.subnet_length)
            .ok()
            .filter(|length| (1..=MAX_PREFIX).contains(length))
            .unwrap_or(20);
        let pools = settings.address_pools.iter();
        let pools: Vec<Ipv4Net> = pools.filter_map(|pool| pool.parse().ok()).collect();
        let mut find = |is_near: bool| {
            let mut pools = pools.iter();
            pools.find_map(|pool| self.free_range_in(*pool, length, is_near))
        };
        find(false).or_else(|| find(true)).ok_or_else(|| {
            let used = pools.iter().find_map(|pool| self.hosts.users_of(*pool));
            let used = used.map_or_else(String::new, |users| format!(" (hosts use {users})"));
            RangeError::Exhausted(length, settings.address_pools.join(", "), used)
        })
    }

    /// The lowest free range of a pool. `is_near` says whether it may be near the hosts.
    fn free_range_in(&mut self, pool: Ipv4Net, length: u8, is_near: bool) -> Option<Ipv4Net> {
        if pool.prefix_len() > length {
            return None;
        }
        let last = u64::from(u32::from(pool.broadcast()));
        let start = u64::from(u32::from(pool.network()));
        let mut next = self
            .searched
            .get(&(pool, is_near))
            .map_or(start, |next| *next);
        while next <= last {
            let first = u32::try_from(next).ok()?;
            let range = Ipv4Net::new(Ipv4Addr::from(first), length).ok()?;
            let near = || self.hosts.near(range).filter(|_| !is_near);
            let other = self.overlapping(range).map(|(other, _)| *other);
            let Some(other) = other
                .or_else(|| self.hosts.overlapping(range))
                .or_else(near)
            else {
                return Some(range);
            };
            // Past both: the other may be the larger one.
            next = u64::from(u32::from(range.broadcast()).max(u32::from(other.broadcast()))) + 1;
            self.searched.insert((pool, is_near), next);
        }
        None
    }

    /// Returns a range that contains this one or lies inside it, with its network.
    fn overlapping(&self, range: Ipv4Net) -> Option<(&Ipv4Net, &String)> {
        let mut larger = std::iter::successors(Some(range), Ipv4Net::supernet);
        let around = larger.find_map(|larger| self.ranges.get_key_value(&larger));
        let next = self.ranges.range(range..).next();
        around.or(next.filter(|(other, _)| overlaps(**other, range)))
    }
}
