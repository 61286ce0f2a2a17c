//! Selects the backends of a fabric, and finds their addresses. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use network::{Protocol, embed_ipv4};

use crate::model::{Backend, Fabric, Host};

/// A fabric without some backends.
pub(crate) fn without(fabric: &Fabric, withdrawn: &[String]) -> Fabric {
    let withdrawn: BTreeSet<&str> = withdrawn.iter().map(String::as_str).collect();
    let mut fabric = fabric.clone();
    for service in fabric.services.values_mut() {
        for backends in [&mut service.backends, &mut service.standby.backends] {
            backends.retain(|name, _| !withdrawn.contains(name.as_str()));
        }
    }
    fabric
}

/// A fabric in which the endpoints of some hosts refuse connections.
pub(crate) fn without_hosts(mut fabric: Fabric, dead: &BTreeSet<u32>) -> Fabric {
    let gone = addresses_on(&fabric, dead);
    close(&mut fabric, &gone);
    for service in fabric.services.values_mut() {
        for backends in [&mut service.backends, &mut service.standby.backends] {
            backends.retain(|_, backend| !dead.contains(&backend.host));
        }
    }
    fabric
}

/// Lets a fabric refuse connections to some addresses. Those of IPv6 follow from those of IPv4.
pub(crate) fn close(fabric: &mut Fabric, addresses: &BTreeSet<IpAddr>) {
    for address in addresses {
        for network in fabric.networks.values_mut() {
            if let IpAddr::V4(address) = address
                && network.subnet.contains(address)
            {
                network.closed.insert(*address);
            }
        }
    }
}

/// The addresses of the backends on some hosts, and those that have moved there with an endpoint.
pub(crate) fn addresses_on(fabric: &Fabric, hosts: &BTreeSet<u32>) -> BTreeSet<IpAddr> {
    let of_backends = fabric
        .backends()
        .filter(|(_, backend)| hosts.contains(&backend.host))
        .flat_map(|(_, backend)| addresses_of(fabric, backend));
    let single = single_addresses(fabric)
        .filter(|(_, host)| hosts.contains(host))
        .map(|(address, _)| address);
    of_backends.chain(single).collect()
}

/// The addresses that have moved to another host with their endpoints.
pub(crate) fn moved(before: &Fabric, after: &Fabric) -> BTreeSet<IpAddr> {
    let hosts_before: BTreeMap<IpAddr, u32> = single_addresses(before).collect();
    single_addresses(after)
        .filter(|(address, host)| hosts_before.get(address).is_some_and(|old| old != host))
        .map(|(address, _)| address)
        .collect()
}

/// The IPv4 and IPv6 addresses that move with their endpoints, each with the number of its host.
pub(crate) fn single_addresses(fabric: &Fabric) -> impl Iterator<Item = (IpAddr, u32)> {
    fabric.networks.values().flat_map(|network| {
        network.single_addresses().flat_map(|(address, host)| {
            let ipv6 = network
                .ipv6
                .map(|prefix| embed_ipv4(prefix, address).into());
            let both = std::iter::once(IpAddr::V4(address)).chain(ipv6);
            both.map(move |address| (address, host))
        })
    })
}

/// The addresses of withdrawn backends of this host that a fabric still has.
pub(crate) fn dead_here(fabric: &Fabric, withdrawn: &[String]) -> BTreeSet<IpAddr> {
    let withdrawn: BTreeSet<&str> = withdrawn.iter().map(String::as_str).collect();
    let dead = fabric.backends().filter(|(name, backend)| {
        backend.host == fabric.own.number && withdrawn.contains(name.as_str())
    });
    dead.flat_map(|(_, backend)| addresses_of(fabric, backend))
        .collect()
}

/// A fabric without networks that are not routed: their addresses are used for something else here.
pub(crate) fn routed(fabric: &Fabric, refused: &BTreeSet<String>) -> Fabric {
    let mut fabric = fabric.clone();
    fabric.networks.retain(|id, _| !refused.contains(id));
    for service in fabric.services.values_mut() {
        service.vips.retain(|id, _| !refused.contains(id));
        let standby = service.standby.backends.values_mut();
        for backend in service.backends.values_mut().chain(standby) {
            backend.addresses.retain(|id, _| !refused.contains(id));
        }
    }
    fabric
}

/// The addresses of backends that get no new connections.
pub(crate) fn drained(fabric: &Fabric) -> BTreeSet<IpAddr> {
    let backends = fabric.backends().map(|(_, backend)| backend);
    let drained = backends.filter(|backend| !backend.ready);
    drained.flat_map(|b| addresses_of(fabric, b)).collect()
}

/// The hosts that addresses of backends are on.
pub(crate) fn hosts(fabric: &Fabric) -> BTreeMap<IpAddr, &Host> {
    let backends = fabric.backends().map(|(_, backend)| backend);
    let hosts = backends.filter_map(|backend| {
        let host = if backend.host == fabric.own.number {
            &fabric.own
        } else {
            fabric.peers.get(&backend.host)?
        };
        Some(addresses_of(fabric, backend).map(move |address| (address, host)))
    });
    hosts.flatten().collect()
}

pub(crate) fn addresses(fabric: &Fabric) -> BTreeSet<IpAddr> {
    let backends = fabric.backends().map(|(_, backend)| backend);
    backends.flat_map(|b| addresses_of(fabric, b)).collect()
}

/// The addresses of all backends, including those that are starting. A host that runs short of
/// addresses reuses them at once, so these may have been a dead backend's a moment ago.
pub(crate) fn in_use(fabric: &Fabric) -> BTreeSet<IpAddr> {
    let starting = fabric
        .services
        .values()
        .flat_map(|service| service.starting.iter().chain(&service.standby.starting));
    fabric
        .backends()
        .chain(starting)
        .flat_map(|(_, backend)| addresses_of(fabric, backend))
        .collect()
}

/// The IPv4 and IPv6 addresses of a backend.
fn addresses_of(fabric: &Fabric, backend: &Backend) -> impl Iterator<Item = IpAddr> {
    backend.addresses.iter().flat_map(|(id, address)| {
        let network = fabric.networks.get(id);
        let network = network.filter(|_| backend.ipv6.contains(id));
        let prefix = network.and_then(|network| network.ipv6);
        let ipv6 = prefix.map(|prefix| embed_ipv4(prefix, *address).into());
        std::iter::once(IpAddr::V4(*address)).chain(ipv6)
    })
}

pub(crate) fn ports(fabric: &Fabric) -> BTreeSet<(Protocol, u16)> {
    let ports = fabric.services.values().flat_map(|s| &s.ports);
    ports.map(|port| (port.protocol, port.published)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::samples;

    #[test]
    fn what_is_left() {
        fn check(withdrawn: &[&str], refused: &[&str], expected: &[&str]) {
            let withdrawn: Vec<String> = withdrawn.iter().map(|name| (*name).to_owned()).collect();
            let refused = refused.iter().map(|name| (*name).to_owned()).collect();
            let left = routed(&without(&samples::three_hosts(), &withdrawn), &refused);
            let addresses: Vec<String> = addresses(&left).iter().map(IpAddr::to_string).collect();
            assert_eq!(addresses, expected, "{withdrawn:?} {refused:?}");
            let networks = left.services.values().flat_map(|s| s.vips.keys());
            assert!(
                networks
                    .chain(left.networks.keys())
                    .all(|id| !refused.contains(id))
            );
            // Ports stay reserved, and refuse connections.
            assert!(ports(&left).contains(&(Protocol::Udp, 5353)));
        }
        check(&[], &[], &["10.20.1.2", "10.20.1.3", "10.20.2.2"]);
        check(&["web2"], &["vault"], &["10.20.1.2", "10.20.1.3"]);
        check(&["web1", "web2", "unknown"], &[], &["10.20.1.3"]);
        check(&[], &["front", "far"], &[]);
    }

    #[test]
    fn who_died_here() {
        fn check(withdrawn: &[&str], expected: &[&str]) {
            let withdrawn: Vec<String> = withdrawn.iter().map(|name| (*name).to_owned()).collect();
            let dead = dead_here(&samples::three_hosts(), &withdrawn);
            let dead: Vec<String> = dead.iter().map(IpAddr::to_string).collect();
            assert_eq!(dead, expected, "{withdrawn:?}");
        }
        check(&[], &[]);
        check(&["web1", "unknown"], &["10.20.1.2"]);
        // It is another host's.
        check(&["web2", "web3"], &["10.20.1.3"]);
    }
}
