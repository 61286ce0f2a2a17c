//! Fabrics for tests.

use std::collections::{BTreeMap, BTreeSet};

use network::Protocol;

use crate::key::PublicKey;
use crate::model::{Backend, Fabric, Host, Overlay, PublishedPort, Service};

pub(crate) fn host(number: u32) -> Host {
    Host {
        number,
        address: format!("192.0.2.{number}").parse().unwrap(),
        key: None,
        tunnelled: false,
    }
}

/// A network `10.NUMBER.0.0/16` whose hosts' slices are `10.NUMBER.HOST.0/24`.
pub(crate) fn overlay(number: u32, hosts: &[u32], bridge: Option<&str>) -> Overlay {
    let slice = |host: &u32| (format!("10.{number}.{host}.0/24").parse().unwrap(), *host);
    Overlay {
        isolated: false,
        subnet: format!("10.{number}.0.0/16").parse().unwrap(),
        ipv6: None,
        internal: false,
        encrypted: false,
        slices: hosts.iter().map(slice).collect(),
        bridge: bridge.map(str::to_owned),
        closed: Default::default(),
    }
}

pub(crate) fn backend(host: u32, ready: bool, addresses: &[(&str, &str)]) -> Backend {
    let addresses = addresses.iter();
    Backend {
        host,
        addresses: addresses
            .map(|(network, address)| ((*network).to_owned(), address.parse().unwrap()))
            .collect(),
        ipv6: BTreeSet::new(),
        ready,
        tier: 0,
    }
}

pub(crate) fn tcp(published: u16, target: u16) -> PublishedPort {
    PublishedPort {
        protocol: Protocol::Tcp,
        published,
        target,
        private: false,
        only: None,
    }
}

pub(crate) fn service(
    vips: &[(&str, &str)],
    ports: &[PublishedPort],
    published_by: &str,
    backends: &[(&str, Backend)],
) -> Service {
    let vips = vips.iter();
    let backends = backends.iter();
    Service {
        proxied_ports: Default::default(),
        starting: Default::default(),
        awaits_successor: false,
        vips: vips
            .map(|(network, vip)| ((*network).to_owned(), vip.parse().unwrap()))
            .collect(),
        ports: ports.iter().copied().collect(),
        published_by: published_by.to_owned(),
        backends: backends
            .map(|(name, backend)| ((*name).to_owned(), backend.clone()))
            .collect(),
        standby: Default::default(),
    }
}

/// Host 1 of three, with a network that has a way out and one that has none: a service with tasks
/// on each host, one on host 1 that drains; and one with none at all.
pub(crate) fn three_hosts() -> Fabric {
    let web = service(
        &[("front", "10.20.0.3")],
        &[tcp(8080, 80)],
        "front",
        &[
            ("web1", backend(1, true, &[("front", "10.20.1.2")])),
            ("web2", backend(2, true, &[("front", "10.20.2.2")])),
            ("web3", backend(1, false, &[("front", "10.20.1.3")])),
        ],
    );
    let idle = service(
        &[("front", "10.20.0.4"), ("vault", "10.21.0.4")],
        &[PublishedPort {
            protocol: Protocol::Udp,
            published: 5353,
            target: 53,
            private: false,
            only: None,
        }],
        "front",
        &[],
    );
    let vault = Overlay {
        internal: true,
        ..overlay(21, &[1, 3], Some("mini-b"))
    };
    Fabric {
        own: host(1),
        peers: BTreeMap::from([(2, host(2)), (3, host(3))]),
        networks: BTreeMap::from([
            ("front".to_owned(), overlay(20, &[1, 2], Some("mini-a"))),
            ("vault".to_owned(), vault),
            ("far".to_owned(), overlay(22, &[2, 3], None)),
        ]),
        services: BTreeMap::from([("idle".to_owned(), idle), ("web".to_owned(), web)]),
        silent: Default::default(),
        lost: Default::default(),
        callers: BTreeMap::new(),
    }
}

/// Returns the fabric of three hosts with `front` encrypted: host 2 has a key, host 3 has none.
pub(crate) fn encrypted() -> Fabric {
    let mut fabric = three_hosts();
    if let Some(front) = fabric.networks.get_mut("front") {
        front.encrypted = true;
    }
    if let Some(peer) = fabric.peers.get_mut(&2) {
        peer.key = Some(PublicKey([2; 32]));
    }
    fabric
}

/// Adds IPv6 to the networks of a fabric, and to all backends but `web2`.
pub(crate) fn with_ipv6(mut fabric: Fabric) -> Fabric {
    for network in fabric.networks.values_mut() {
        let [_, number, ..] = network.subnet.addr().octets();
        network.ipv6 = Some([0xfd00, u16::from(number), 0, 0, 0, 0, 0, 0].into());
    }
    for service in fabric.services.values_mut() {
        for (name, backend) in &mut service.backends {
            if name != "web2" {
                backend.ipv6 = backend.addresses.keys().cloned().collect();
            }
        }
    }
    fabric
}

/// Returns a fabric with `services` services, each with `backends` backends and a published port.
pub(crate) fn large(services: u16, backends: u8) -> Fabric {
    let name = |service: u16, backend: u8| format!("task-{service:05}-{backend:03}");
    let services = (0..services).map(|number| {
        let [high, low] = number.to_be_bytes();
        let vip = format!("10.20.{}.{low}", 10 + high);
        let backends: BTreeMap<String, Backend> = (0..backends)
            .map(|index| {
                let address = format!("10.{}.{high}.{low}", 30 + index);
                let backend = backend(1 + u32::from(index) % 3, true, &[("front", &address)]);
                (name(number, index), backend)
            })
            .collect();
        let service = Service {
            proxied_ports: Default::default(),
            starting: Default::default(),
            awaits_successor: false,
            vips: BTreeMap::from([("front".to_owned(), vip.parse().unwrap())]),
            ports: BTreeSet::from([tcp(10_000 + number, 80)]),
            published_by: "front".to_owned(),
            backends,
            standby: Default::default(),
        };
        (format!("service-{number:05}"), service)
    });
    Fabric {
        services: services.collect(),
        ..three_hosts()
    }
}
