//! Which names and addresses an asking endpoint sees.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use ipnet::Ipv4Net;

use crate::model::{Endpoint, LOCAL_NAME_SERVER};
use crate::networks::DEFAULT_NETWORK;

use super::shared::{NetworkNames, SharedNames};

/// The endpoints of every user-made network, and the names of those networks that are shared with
/// other hosts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Directory {
    endpoints: Vec<Endpoint>,
    /// The names of shared networks, by network ID.
    shared: BTreeMap<String, Arc<NetworkNames>>,
}

/// What one client is told.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Zone {
    /// Lower-case names of endpoints of this host, with and without the network's name behind them;
    /// without those that are known of all hosts.
    pub(crate) names: BTreeMap<String, BTreeSet<Ipv4Addr>>,
    /// The client's own names while it is starting. They take precedence over all others.
    pub(crate) own_names: BTreeMap<String, BTreeSet<Ipv4Addr>>,
    /// Its addresses meanwhile, which come first in an answer.
    pub(crate) own_addresses: BTreeSet<Ipv4Addr>,
    /// The name of each address of this host's endpoints.
    pub(crate) addresses: BTreeMap<Ipv4Addr, String>,
    /// The IPv6 address for each IPv4 address that has one.
    pub(crate) ipv6: BTreeMap<Ipv4Addr, Ipv6Addr>,
    /// The names on shared networks.
    pub(crate) shared: Vec<Arc<NetworkNames>>,
    /// The ranges whose reverse lookups are never forwarded.
    pub(crate) subnets: Vec<Ipv4Net>,
    /// Whether other names may be looked up outside.
    pub(crate) way_out: bool,
    /// The client's own name servers for other names, and the network namespace from which it
    /// reaches them.
    pub(crate) dns: Vec<IpAddr>,
    pub(crate) netns: u64,
}

impl Directory {
    /// Builds the directory from the shared names and those endpoints that are on user-made
    /// networks.
    pub(crate) fn of(mut endpoints: Vec<Endpoint>, shared: SharedNames) -> Directory {
        endpoints.retain(|endpoint| endpoint.network != DEFAULT_NETWORK);
        let shared = shared.networks.into_iter();
        Directory {
            endpoints,
            shared: shared.map(|(id, names)| (id, Arc::new(names))).collect(),
        }
    }

    /// Returns a directory with the same endpoints and other shared names.
    pub(crate) fn sharing(&self, shared: SharedNames) -> Directory {
        Directory::of(self.endpoints.clone(), shared)
    }

    /// The gateways to listen on.
    pub(crate) fn gateways(&self) -> BTreeSet<Ipv4Addr> {
        self.endpoints
            .iter()
            .filter(|endpoint| !endpoint.is_direct())
            .map(|endpoint| endpoint.gateway)
            .collect()
    }

    /// Returns all places to listen: the gateways, and each namespace. The address of the first
    /// endpoint in a namespace stands for a gateway.
    pub(crate) fn places(&self) -> BTreeMap<Ipv4Addr, Option<Endpoint>> {
        let mut by_age: Vec<&Endpoint> = self.endpoints.iter().collect();
        by_age.sort_by_key(|endpoint| endpoint.connected);
        let by_namespace: BTreeMap<_, _> = by_age
            .into_iter()
            .rev()
            .map(|endpoint| (endpoint.netns, endpoint))
            .collect();
        let inside = by_namespace
            .into_values()
            .map(|endpoint| (endpoint.ip, Some(endpoint.clone())));
        let gateways = self.gateways().into_iter().map(|gateway| (gateway, None));
        gateways.chain(inside).collect()
    }

    /// The network namespaces of the endpoints.
    pub(crate) fn namespaces(&self) -> BTreeSet<u64> {
        self.endpoints
            .iter()
            .map(|endpoint| endpoint.netns)
            .collect()
    }

    /// The endpoint that queries `gateway` from the address `client`, if it is one.
    pub(crate) fn asking(&self, gateway: Ipv4Addr, client: Ipv4Addr) -> Option<&Endpoint> {
        let at = |address| {
            self.endpoints
                .iter()
                .find(|endpoint| endpoint.ip == address)
        };
        at(gateway).or_else(|| at(client))
    }

    /// The zone for a client that queries `gateway`: the names of all its networks; for the host
    /// itself, those of the gateway's network. Other machines that route to the gateway see
    /// nothing. `is_own` says whether an address is the host's: on some networks, its queries from
    /// a gateway address are masqueraded.
    pub(crate) fn zone(
        &self,
        gateway: Ipv4Addr,
        client: Ipv4Addr,
        is_own: impl FnOnce(Ipv4Addr) -> bool,
    ) -> Zone {
        let asking = self.asking(gateway, client);
        let networks: BTreeSet<&str> = match asking {
            Some(asking) => self
                .endpoints
                .iter()
                .filter(|endpoint| endpoint.id == asking.id)
                .map(|endpoint| endpoint.network_id.as_str())
                .collect(),
            None if client == gateway || is_own(client) => self
                .endpoints
                .iter()
                .filter(|endpoint| endpoint.gateway == gateway)
                .map(|endpoint| endpoint.network_id.as_str())
                .collect(),
            None => BTreeSet::new(),
        };

        let mut zone = Zone::default();
        if let Some(asking) = asking {
            zone.dns.clone_from(&asking.dns);
            zone.dns
                .retain(|server| *server != asking.name_server() && *server != LOCAL_NAME_SERVER);
            zone.netns = asking.netns;
        }

        for names in networks.iter().filter_map(|id| self.shared.get(*id)) {
            zone.subnets.push(names.subnet);
            zone.shared.push(names.clone());
        }

        for endpoint in self
            .endpoints
            .iter()
            .filter(|endpoint| networks.contains(endpoint.network_id.as_str()))
        {
            let shared = self.shared.get(&endpoint.network_id);
            zone.add(endpoint, shared.map(Arc::as_ref));
        }

        let is_asking =
            |endpoint: &&Endpoint| asking.is_some_and(|asking| asking.id == endpoint.id);
        for own in self.endpoints.iter().filter(is_asking) {
            self.add_own_names(&mut zone, own);

            for link in &own.links {
                let is_meant = |endpoint: &&Endpoint| {
                    let mut names = [&endpoint.id, &endpoint.hostname]
                        .into_iter()
                        .chain(&endpoint.aliases);
                    endpoint.network_id == own.network_id
                        && names.any(|name| *name == link.container)
                };
                for other in self.endpoints.iter().filter(is_meant) {
                    let alias = link.alias.to_ascii_lowercase();
                    zone.names.entry(alias).or_default().insert(other.ip);
                }
            }
        }

        zone
    }

    /// Lets a replica that is starting find itself by the names of its service, so that it can bind
    /// to them, and its health check tests no other. Names that list replicas keep its peers.
    fn add_own_names(&self, zone: &mut Zone, own: &Endpoint) {
        let Some(shared) = self.shared.get(&own.network_id) else {
            return;
        };
        if shared.addresses.contains_key(&own.ip) {
            return;
        }

        let mut add = |name: String, mut addresses: BTreeSet<Ipv4Addr>| {
            addresses.insert(own.ip);
            let long = format!("{name}.{}", own.network.to_ascii_lowercase());
            for name in [name, long] {
                zone.own_names.entry(name).or_default().extend(&addresses);
            }
        };

        for name in own.aliases.iter().map(|name| name.to_ascii_lowercase()) {
            if let Some(peers) = shared.peers(&name) {
                add(name, peers);
            }
        }

        zone.own_addresses.insert(own.ip);
    }
}

impl Zone {
    /// The addresses of a lower-case name; `None` if it is unknown.
    pub(crate) fn find(&self, name: &str) -> Option<Vec<Ipv4Addr>> {
        if let Some(own) = self.own_names.get(name) {
            return Some(own.iter().copied().collect());
        }
        let shared = self.shared.iter().filter_map(|names| names.find(name));
        let known: Vec<&BTreeSet<Ipv4Addr>> = shared.chain(self.names.get(name)).collect();
        if known.is_empty() {
            return None;
        }
        let addresses: BTreeSet<Ipv4Addr> = known.into_iter().flatten().copied().collect();
        Some(addresses.into_iter().collect())
    }

    /// The name of an address.
    pub(crate) fn name_of(&self, address: Ipv4Addr) -> Option<&str> {
        let shared = self.shared.iter();
        let mut shared = shared.filter_map(|names| names.addresses.get(&address));
        let known = shared.next().or_else(|| self.addresses.get(&address));
        known.map(String::as_str)
    }

    /// The IPv6 address for an IPv4 address.
    pub(crate) fn ipv6_of(&self, address: Ipv4Addr) -> Option<Ipv6Addr> {
        let mut shared = self.shared.iter();
        let known = shared.find_map(|names| names.ipv6.get(&address));
        known.or_else(|| self.ipv6.get(&address)).copied()
    }

    fn add(&mut self, endpoint: &Endpoint, shared: Option<&NetworkNames>) {
        let network = endpoint.network.to_ascii_lowercase();
        let mut own = None;
        for name in std::iter::once(&endpoint.hostname).chain(&endpoint.aliases) {
            let name = name.trim_end_matches('.').to_ascii_lowercase();
            if !is_name(&name) {
                continue;
            }

            let long = format!("{name}.{network}");
            own.get_or_insert_with(|| long.clone());
            // A shared name has the addresses on all hosts; the local ones alone would be
            // incomplete.
            if shared.is_some_and(|shared| shared.names.contains_key(&name)) {
                continue;
            }
            self.names.entry(name).or_default().insert(endpoint.ip);
            self.names.entry(long).or_default().insert(endpoint.ip);
        }

        let own = own
            .unwrap_or_else(|| format!("{}.{network}", endpoint.ip.to_string().replace('.', "-")));
        self.addresses.insert(endpoint.ip, own);
        self.ipv6
            .extend(endpoint.ipv6.map(|ipv6| (endpoint.ip, ipv6)));

        let subnet = Ipv4Net::new(endpoint.ip, endpoint.prefix_len).map(|net| net.trunc());
        if let Ok(subnet) = subnet
            && !self.subnets.contains(&subnet)
        {
            self.subnets.push(subnet);
        }
        self.way_out |= !endpoint.internal;
    }
}

/// Whether a name fits into a question (RFC 1035, 2.3.4).
pub(crate) fn is_name(name: &str) -> bool {
    let fits = |label: &str| {
        (1..=63).contains(&label.len())
            && label
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
    };
    name.len() <= 180 && name.split('.').all(fits)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::model::embed_ipv4;

    pub(crate) fn endpoint(id: &str, network: &str, ip: &str, aliases: &[&str]) -> Endpoint {
        let ip: Ipv4Addr = ip.parse().unwrap();
        let subnet = Ipv4Net::new(ip, 24).unwrap().trunc();
        Endpoint {
            id: id.to_owned(),
            network: network.to_owned(),
            network_id: format!("{network}-id"),
            internal: network == "vault",
            ifname: "eth0".to_owned(),
            host_ifname: format!("mv{id}"),
            hostname: id.to_owned(),
            aliases: aliases.iter().map(|alias| (*alias).to_owned()).collect(),
            dns: vec![],
            netns: 0,
            links: vec![],
            definition: None,
            netns_path: Default::default(),
            ip,
            ipv6: (network == "red").then(|| embed_ipv4("fd00:1::".parse().unwrap(), ip)),
            prefix_len: 24,
            gateway: subnet.hosts().next().unwrap(),
            mac: String::new(),
            mtu: 1500,
            ports: vec![],
            cloud_metadata: false,
            connected: jiff::Timestamp::UNIX_EPOCH,
        }
    }

    pub(crate) fn directory() -> Directory {
        let endpoints = vec![
            endpoint("db", "red", "10.1.0.2", &["Redis", "not a name"]),
            endpoint("web1", "red", "10.1.0.3", &["web"]),
            endpoint("web2", "red", "10.1.0.4", &["web"]),
            endpoint("web2", "blue", "10.2.0.2", &[]),
            endpoint("lone", "blue", "10.2.0.3", &[]),
            endpoint("safe", "vault", "10.3.0.2", &[]),
            endpoint("plain", "bridge", "10.88.0.2", &[]),
            endpoint("api.1", "wide", "10.9.1.2", &["api", "tasks.api", "mine"]),
        ];
        Directory::of(endpoints, shared())
    }

    fn shared() -> SharedNames {
        let wide = NetworkNames {
            network: "wide".to_owned(),
            starting: Default::default(),
            subnet: "10.9.0.0/16".parse().unwrap(),
            names: [
                ("api", &["10.9.0.9"] as &[&str]),
                ("tasks.api", &["10.9.1.2", "10.9.2.2"]),
                ("idle", &[]),
            ]
            .map(|(name, addresses)| {
                let addresses = addresses.iter().map(|address| address.parse().unwrap());
                (name.to_owned(), addresses.collect())
            })
            .into(),
            addresses: [("10.9.1.2", "api.1.wide"), ("10.9.2.2", "api.2.wide")]
                .map(|(address, name)| (address.parse().unwrap(), name.to_owned()))
                .into(),
            ipv6: ["10.9.0.9", "10.9.2.2"]
                .map(|address| address.parse().unwrap())
                .map(|address| (address, embed_ipv4("fd00:9::".parse().unwrap(), address)))
                .into(),
        };
        SharedNames {
            networks: [("wide-id".to_owned(), wide)].into(),
        }
    }

    #[test]
    fn each_client_sees_the_names_of_its_networks() {
        let check = |gateway: &str, client: &str, names: &[&str], way_out: bool| {
            let own = |address| address == Ipv4Addr::new(192, 0, 2, 1);
            let zone = directory().zone(gateway.parse().unwrap(), client.parse().unwrap(), own);
            let seen: Vec<&str> = zone
                .names
                .keys()
                .map(String::as_str)
                .filter(|n| !n.contains('.'))
                .collect();
            assert_eq!(seen, names, "{client} at {gateway}");
            assert_eq!(zone.way_out, way_out, "{client} at {gateway}");
        };
        check(
            "10.1.0.1",
            "10.1.0.2",
            &["db", "redis", "web", "web1", "web2"],
            true,
        );
        check(
            "10.1.0.1",
            "10.1.0.4",
            &["db", "lone", "redis", "web", "web1", "web2"],
            true,
        );
        check("10.2.0.1", "10.2.0.3", &["lone", "web2"], true);
        check("10.3.0.1", "10.3.0.2", &["safe"], false);
        check(
            "10.1.0.1",
            "10.1.0.1",
            &["db", "redis", "web", "web1", "web2"],
            true,
        );
        check("10.9.0.1", "10.9.0.2", &[], false);
        // Of another network, of the default one, and another machine.
        check("10.1.0.1", "10.2.0.3", &["lone", "web2"], true);
        check("10.1.0.1", "10.88.0.2", &[], false);
        check("10.1.0.1", "192.0.2.7", &[], false);
        check(
            "10.1.0.1",
            "192.0.2.1",
            &["db", "redis", "web", "web1", "web2"],
            true,
        );
        check("10.9.1.1", "10.9.1.2", &["mine"], true);
        assert_eq!(directory().gateways().len(), 4);
    }

    #[test]
    fn names_of_all_hosts_come_before_those_of_this_one() {
        let gateway: Ipv4Addr = "10.9.1.1".parse().unwrap();
        let check = |directory: &Directory, name: &str, expected: Option<&[&str]>| {
            let zone = directory.zone(gateway, "10.9.1.2".parse().unwrap(), |_| false);
            let found = zone.find(name);
            let found: Option<Vec<String>> =
                found.map(|addresses| addresses.iter().map(Ipv4Addr::to_string).collect());
            let expected: Option<Vec<String>> =
                expected.map(|addresses| addresses.iter().map(|text| (*text).to_owned()).collect());
            assert_eq!(found, expected, "{name}");
        };
        let known = directory();
        check(&known, "api", Some(&["10.9.0.9"]));
        check(&known, "api.wide", Some(&["10.9.0.9"]));
        check(&known, "tasks.api", Some(&["10.9.1.2", "10.9.2.2"]));
        check(&known, "idle", Some(&[]));
        check(&known, "mine", Some(&["10.9.1.2"]));
        check(&known, "db", None);
        let alone = known.sharing(SharedNames::default());
        check(&alone, "api", Some(&["10.9.1.2"]));
        check(&alone, "idle", None);
    }

    #[test]
    fn names_that_fit() {
        let check = |name: &str, fits: bool| assert_eq!(is_name(name), fits, "{name}");
        check("web", true);
        check("my_app-1.local", true);
        check(&"x".repeat(63), true);
        for bad in ["", ".", "a..b", "a b", "ä", &"x".repeat(64)] {
            check(bad, false);
        }
    }
}
