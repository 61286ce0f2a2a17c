//! The names of services and tasks, as endpoints of each network find them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use fabric::Overlay;
use model::{Endpoint, EndpointMode, EndpointState, Network, ServiceEndpoints, ServiceNetwork};
use network::resolver::{NetworkNames, SharedNames};

use super::members::address_on;
use super::{AssignedState, is_ipv6};

/// The prefix that makes a service's name resolve to its tasks.
const TASKS: &str = "tasks.";

impl AssignedState {
    /// The host names and container names of the tasks on a network. They count only if no service
    /// has the same name.
    fn hostnames(&self, network_id: &str) -> impl Iterator<Item = (String, Ipv4Addr)> {
        let is_named =
            move |on: &ServiceNetwork| on.network_id == network_id && !on.names.is_empty();
        let services = self
            .endpoints
            .values()
            .filter(move |service| service.networks.iter().any(is_named));
        let names = move |task: &Endpoint| {
            let on = task.addresses.iter().find(|on| on.network_id == network_id);
            let address = on.and_then(|on| on.address.parse::<Ipv4Addr>().ok());
            let names = [&task.hostname, &task.container_name].into_iter();
            names
                .filter(|name| !name.is_empty())
                .filter_map(|name| Some((name.to_ascii_lowercase(), address?)))
                .collect::<Vec<_>>()
        };

        services.flat_map(move |service| {
            let tasks = service.endpoints.iter();
            let ready = tasks.filter(|task| task.state() == EndpointState::Ready);
            let mut found: Vec<_> = ready.flat_map(names).collect();

            // A task that is starting doesn't take a name from one that is ready.
            let taken: BTreeSet<String> = found.iter().map(|(name, _)| name.clone()).collect();
            let starting = service.starting.iter().flat_map(names);
            found.extend(starting.filter(|(name, _)| !taken.contains(name)));
            found
        })
    }

    /// The names on the networks that are here.
    pub(super) fn names(&self, networks: &BTreeMap<String, Overlay>) -> SharedNames {
        let of = |id: &String, overlay: &Overlay| {
            let network = self.networks.get(id)?;
            let mut names = NetworkNames {
                network: network.spec.name.clone(),
                starting: Default::default(),
                subnet: overlay.subnet,
                names: BTreeMap::new(),
                addresses: BTreeMap::new(),
                ipv6: BTreeMap::new(),
            };
            for service in self.endpoints.values() {
                for on in service.networks.iter().filter(|on| on.network_id == *id) {
                    add(&mut names, network, service, on);
                }
            }
            let members = self.member_names(id, |name| names.names.contains_key(name));
            names.names.extend(members);

            let hostnames = self
                .hostnames(id)
                .filter(|(name, _)| !names.names.contains_key(name));
            for (name, address) in hostnames.collect::<Vec<_>>() {
                names.names.entry(name).or_default().insert(address);
            }
            Some((id.clone(), names))
        };
        // A network without local endpoints gets no queries.
        let here = networks
            .iter()
            .filter(|(_, overlay)| overlay.bridge.is_some());
        SharedNames {
            networks: here.filter_map(|(id, overlay)| of(id, overlay)).collect(),
        }
    }
}

fn add(all: &mut NetworkNames, network: &Network, service: &ServiceEndpoints, on: &ServiceNetwork) {
    let mut ready = BTreeSet::new();
    let mut draining = BTreeSet::new();
    for endpoint in &service.endpoints {
        let of_network = |address: &&model::EndpointAddress| address.network_id == on.network_id;
        let mut addresses = endpoint.addresses.iter().filter(of_network);
        let has_ipv6 = addresses.any(|address| is_ipv6(&address.address));
        for address in endpoint.addresses.iter().filter(of_network) {
            let Ok(address) = address.address.parse::<Ipv4Addr>() else {
                continue;
            };
            match endpoint.state() {
                EndpointState::Ready => ready.insert(address),
                EndpointState::Draining => draining.insert(address),
            };
            let task = model::swarm_name(&endpoint.name);
            let long = format!("{task}.{}", all.network).to_ascii_lowercase();
            all.addresses.insert(address, long);
            if has_ipv6 {
                add_ipv6(all, network, address);
            }
        }
    }
    let vip = on.vip.parse::<Ipv4Addr>().ok();
    if let (Some(vip), Some(name)) = (vip, on.names.first()) {
        let long = format!("{name}.{}", all.network).to_ascii_lowercase();
        all.addresses.insert(vip, long);
    }
    // If all tasks have only IPv4, clients must not try IPv6 first.
    let mut served = ready.iter().chain(&draining);
    if let Some(vip) = vip
        && (ready.is_empty() && draining.is_empty()
            || served.any(|address| all.ipv6.contains_key(address)))
    {
        add_ipv6(all, network, vip);
    }

    for member in &service.members {
        let address = address_on(member, &on.network_id);
        if let Some(address) = address.filter(|address| !all.addresses.contains_key(address)) {
            add_ipv6(all, network, address);
        }
    }

    let starting: BTreeSet<Ipv4Addr> = service
        .starting
        .iter()
        .flat_map(|task| &task.addresses)
        .filter(|address| address.network_id == on.network_id)
        .filter_map(|address| address.address.parse().ok())
        .collect();
    let listed = if ready.is_empty() { &starting } else { &ready };
    let vip = vip.filter(|_| service.mode() == EndpointMode::Vip);
    let member = service
        .members
        .iter()
        .find(|member| member.is_whole_service);
    let fixed = member.and_then(|member| address_on(member, &on.network_id));
    let own = match fixed.or(vip) {
        Some(address) => BTreeSet::from([address]),
        // Draining tasks are better than none.
        None if listed.is_empty() => draining,
        None => listed.clone(),
    };
    for name in &on.names {
        let name = name.to_ascii_lowercase();
        let tasks = format!("{TASKS}{name}");
        all.starting
            .entry(tasks.clone())
            .or_default()
            .extend(&starting);
        if vip.is_none() {
            all.starting
                .entry(name.clone())
                .or_default()
                .extend(&starting);
        }
        all.names.entry(tasks).or_default().extend(listed);
        all.names.entry(name).or_default().extend(&own);
    }
}

fn add_ipv6(all: &mut NetworkNames, network: &Network, address: Ipv4Addr) {
    let ipv6 = network.beside(address);
    all.ipv6.extend(ipv6.map(|ipv6| (address, ipv6)));
}
