//! Which backends a virtual address and a published port have.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use network::Protocol;

use super::*;
use crate::model::{Backend, Service};

/// The backends that new connections get.
#[derive(Debug, Default)]
pub(super) struct Balance {
    vips: BTreeMap<Ipv4Addr, Vec<Ipv4Addr>>,
    ports: BTreeMap<(Protocol, u16), Vec<(Ipv4Addr, u16)>>,
    /// The backends that the virtual addresses have for `standby_calls`.
    standby_vips: BTreeMap<Ipv4Addr, Vec<Ipv4Addr>>,
    /// The sources and the virtual addresses of the connections that go to a standby side.
    standby_calls: BTreeSet<[Ipv4Addr; 2]>,
}

impl Balance {
    pub(super) fn of(fabric: &Fabric) -> Balance {
        let mut balance = Balance::default();
        for service in fabric.services.values() {
            let by_name = if service.backends.is_empty() || service.awaits_successor {
                &service.starting
            } else {
                &service.backends
            };
            for (network, vip) in &service.vips {
                let backends = || addresses(by_name, network, fabric);
                // In a conflict, the first service wins.
                balance.vips.entry(*vip).or_insert_with(backends);
            }
            balance.add_standby(service, fabric);
            if service.ports.is_empty() {
                continue;
            }
            let addresses = addresses(&service.backends, &service.published_by, fabric);
            for port in &service.ports {
                let targets = || addresses.iter().map(|a| (*a, port.target)).collect();
                let key = (port.protocol, port.published);
                balance.ports.entry(key).or_insert_with(targets);
            }
        }

        for address in fabric.networks.values().flat_map(|network| &network.closed) {
            balance.vips.entry(*address).or_default();
        }
        balance
    }

    fn add_standby(&mut self, service: &Service, fabric: &Fabric) {
        let standby = &service.standby;
        if standby.callers.is_empty() {
            return;
        }
        let backends = if standby.backends.is_empty() {
            &standby.starting
        } else {
            &standby.backends
        };

        for (network, vip) in &service.vips {
            self.standby_vips
                .insert(*vip, addresses(backends, network, fabric));

            let subnet = fabric.networks.get(network).map(|network| network.subnet);
            let sources = fabric
                .callers
                .values()
                .filter(|caller| standby.callers.contains(&caller.revision))
                .flat_map(|caller| &caller.addresses)
                .filter(|address| subnet.is_some_and(|subnet| subnet.contains(*address)));
            self.standby_calls
                .extend(sources.map(|source| [*source, *vip]));
        }
    }

    /// Returns the sets that the table only has while a release has two sides.
    pub(super) fn standby_sets(&self) -> [Set; 3] {
        let vips = entries(&self.standby_vips);
        let calls = self.standby_calls.iter().map(|pair| {
            pair.iter()
                .map(|address| Datum::Address((*address).into()))
                .collect()
        });
        [
            set(STANDBY_CALLS, &[Type::Address, Type::Address], calls),
            map(
                STANDBY_VIPS,
                &[Type::Address],
                &[Type::Verdict],
                sizes(&vips, chain_names::standby_vip),
            ),
            map(
                STANDBY_BACKENDS,
                &[Type::Address, Type::Index],
                &[Type::Address],
                numbered(&vips),
            ),
        ]
    }

    /// The largest number of backends.
    pub(super) fn most(&self) -> usize {
        let vips = self.vips.values().chain(self.standby_vips.values());
        let vips = vips.map(Vec::len);
        vips.chain(self.ports.values().map(Vec::len))
            .max()
            .unwrap_or(0)
    }

    pub(super) fn sets(&self, fabric: &Fabric, departed: &BTreeSet<Ipv4Addr>) -> Vec<Set> {
        let vips = entries(&self.vips);
        let ports = self.ports.iter().map(|((protocol, port), targets)| {
            let key = vec![Datum::Protocol(*protocol), Datum::Port(*port)];
            let targets = targets.iter();
            let targets =
                targets.map(|(a, port)| vec![Datum::Address((*a).into()), Datum::Port(*port)]);
            (key, targets.collect::<Vec<_>>())
        });
        let ports: Vec<_> = ports.collect();
        // If a host reaches its own endpoints through another host, packets would return with its
        // own source.
        let itself = fabric.backends().flat_map(|(_, backend)| {
            let host = fabric.peers.get(&backend.host).map(|host| host.address);
            let host = host.filter(|_| backend.host != fabric.own.number);
            let is_here = backend.host == fabric.own.number;
            let of = move |address: &Ipv4Addr| is_here.then_some(*address).or(host);
            let pair = move |address| Some(vec![of(address)?, *address]);
            backend.addresses.values().filter_map(pair)
        });
        let itself = itself.chain(departed.iter().map(|address| vec![*address, *address]));
        let itself = itself.map(|pair| {
            pair.into_iter()
                .map(|address| Datum::Address(address.into()))
                .collect()
        });
        // Connections to these are dropped, like those to a backend that has just died.
        let waiting = fabric
            .services
            .values()
            .filter(|service| service.awaits_successor && service.starting.is_empty())
            .flat_map(|service| service.vips.values());
        let departed = departed
            .iter()
            .chain(waiting)
            .map(|address| vec![Datum::Address((*address).into())]);
        vec![
            set(ITSELF, &[Type::Address, Type::Address], itself),
            set(DEPARTED, &[Type::Address], departed),
            set(REFUSED_VIPS, &[Type::Address], unserved(&vips)),
            set(
                REFUSED_PORTS,
                &[Type::Protocol, Type::Port],
                unserved(&ports),
            ),
            map(
                VIPS,
                &[Type::Address],
                &[Type::Verdict],
                sizes(&vips, chain_names::vip),
            ),
            map(
                BACKENDS,
                &[Type::Address, Type::Index],
                &[Type::Address],
                numbered(&vips),
            ),
            map(
                PORTS,
                &[Type::Protocol, Type::Port],
                &[Type::Verdict],
                sizes(&ports, chain_names::port),
            ),
            map(
                TARGETS,
                &[Type::Protocol, Type::Port, Type::Index],
                &[Type::Address, Type::Port],
                numbered(&ports),
            ),
        ]
    }
}

/// Addresses on a network of the backends that are given new connections: the best that there are.
fn addresses(
    backends: &BTreeMap<String, Backend>,
    network: &str,
    fabric: &Fabric,
) -> Vec<Ipv4Addr> {
    let reached = backends.values().filter_map(|backend| {
        let is_heard = !fabric.silent.contains(&backend.host);
        // Among backends that are not ready, any one may be the one that still answers.
        let rank = if backend.ready {
            (u8::from(!is_heard), backend.tier)
        } else {
            (2, 0)
        };
        Some((rank, *backend.addresses.get(network)?))
    });
    let best = reached.clone().map(|(rank, _)| rank).min();
    let chosen = reached.filter(|(rank, _)| Some(*rank) == best);
    chosen.map(|(_, address)| address).collect()
}

/// A key with the values of all its backends.
type Entry = (Vec<Datum>, Vec<Vec<Datum>>);
type Entries = [Entry];

fn entries(vips: &BTreeMap<Ipv4Addr, Vec<Ipv4Addr>>) -> Vec<Entry> {
    let datum = |address: &Ipv4Addr| vec![Datum::Address((*address).into())];
    vips.iter()
        .map(|(vip, backends)| (datum(vip), backends.iter().map(datum).collect()))
        .collect()
}

fn unserved(entries: &Entries) -> impl Iterator<Item = Vec<Datum>> {
    let empty = entries.iter().filter(|(_, backends)| backends.is_empty());
    empty.map(|(key, _)| key.clone())
}

fn sizes(entries: &Entries, chain: fn(usize) -> String) -> BTreeSet<Element> {
    let served = entries.iter().filter(|(_, backends)| !backends.is_empty());
    let elements = served.map(|(key, backends)| Element {
        key: key.clone(),
        value: vec![Datum::Goto(Cow::Owned(chain(backends.len())))],
    });
    elements.collect()
}

fn numbered(entries: &Entries) -> BTreeSet<Element> {
    let elements = entries.iter().flat_map(|(key, backends)| {
        (0..).zip(backends).map(|(number, backend)| Element {
            key: [key.as_slice(), &[Datum::Index(number)]].concat(),
            value: backend.clone(),
        })
    });
    elements.collect()
}
