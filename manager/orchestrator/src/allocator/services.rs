//! Addresses of services on their networks, and their ports.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::ops::Range;
use std::sync::Arc;

use super::error::AllocationError;
use ipnet::Ipv4Net;
use model::{EndpointMode, Network, Service, ServiceAllocation, SlotAddress, VirtualAddress};
use store::{Change, View};

use super::networks::{Networks, ids_by_name};
use super::ports::{Ports, kept_ports};
use super::slices::{self, AddressShortages};
use super::{attach_ingress, attached_networks, find_network, is_published, publishes};
use crate::Plan;
use crate::groups::addresses::slots_in_need;

/// Allocates addresses and ports to services. The plan contains those whose allocation or `error`
/// changes.
pub(super) fn allocate(
    view: &View,
    networks: &Networks,
    shortages: &AddressShortages,
    plan: &mut Plan,
) {
    let mut services: Vec<&Arc<Service>> = view
        .services()
        .iter()
        .filter(|service| !service.removing)
        .collect();
    services.sort_by(|one, other| {
        let age = |service: &Service| service.meta.created_at;
        (age(one), &one.id).cmp(&(age(other), &other.id))
    });
    let names = ids_by_name(networks);
    let mut ports = Ports::default();
    let mut addresses = Addresses::new(view, networks);
    // A service that is being removed keeps its addresses until it is gone, but not its ports.
    for service in view.services().iter().filter(|service| service.removing) {
        for address in service.allocation.addresses() {
            addresses.take(address);
        }
    }
    // Existing allocations are kept before new ones are made.
    let mut asks = Vec::new();
    for service in services {
        ports.keep(service);
        let network_ids = network_ids(service, &names);
        let vips = kept_vips(
            service,
            network_ids.as_deref().unwrap_or_default(),
            networks,
        );
        let vips: Vec<_> = vips.into_iter().filter(|vip| addresses.take(vip)).collect();
        let mut slot_addresses = kept_slot_addresses(
            service,
            network_ids.as_deref().unwrap_or_default(),
            networks,
        );
        slot_addresses.retain(|of_slot| addresses.take(&of_slot.address));
        asks.push((service, network_ids, vips, slot_addresses));
    }
    for address in slices::held_by_tasks(view) {
        addresses.take(address);
    }

    for (service, network_ids, vips, mut slot_addresses) in asks {
        let given = network_ids.and_then(|network_ids| {
            let vips = addresses.allocate(service, &network_ids, vips.clone(), networks)?;
            let ports = ports.allocate(service)?;
            for vip in &vips {
                addresses.take(vip);
            }
            addresses.allocate_slots(service, &network_ids, &mut slot_addresses, networks)?;
            Ok(ServiceAllocation {
                ports,
                vips,
                slot_addresses: slot_addresses.clone(),
            })
        });
        let (allocation, error) = match given {
            Ok(allocation) => {
                let lacks_room = shortages.get(&service.id).cloned();
                let is_unreached = !is_exposed(view, service);
                let error = lacks_room.or_else(|| is_unreached.then(unreachable_message));
                (allocation, error.unwrap_or_default())
            }
            Err(error) => {
                let ports = kept_ports(service).into_iter().flatten().collect();
                let kept = ServiceAllocation {
                    ports,
                    vips,
                    slot_addresses,
                };
                (kept, error.to_string())
            }
        };
        if service.allocation != allocation || service.error != error {
            plan.changes.push(Change::update(Service {
                allocation,
                error,
                ..Service::clone(service)
            }));
        }
    }
}

/// Whether published ports of a service reach its tasks.
fn is_exposed(view: &View, service: &Service) -> bool {
    !publishes(&service.spec) || attach_ingress(view, service.spec.clone()) == service.spec
}

fn unreachable_message() -> String {
    "its tasks can't be reached through its published ports: replace them with `minictl service update --force`".to_owned()
}

/// Whether a service has all that it asks for.
pub(super) fn is_allocated(view: &View, service: &Service) -> bool {
    let ports = &service.allocation.ports;
    let requested = &service.spec.endpoint.ports;
    let ports_given = ports.len() == requested.len()
        && requested
            .iter()
            .zip(ports)
            .all(|(port, given)| port.host_ip == given.host_ip)
        && requested
            .iter()
            .zip(kept_ports(service))
            .all(|(port, kept)| !is_published(port) || kept.is_some());
    let attached = attached_networks(&service.spec.task).all(|name| {
        find_network(view, name).is_some_and(|network| {
            let requested = requested_address(service, network);
            let has = |vip: &VirtualAddress| {
                vip.network_id == network.id
                    && requested.is_none_or(|requested| vip.address == requested)
            };
            let addressed = service.spec.endpoint.mode() == EndpointMode::Dnsrr
                || service.allocation.vips.iter().any(has);
            let of_slots = service.allocation.slot_addresses.iter();
            let of_slots = of_slots.filter(|of_slot| of_slot.address.network_id == network.id);
            !network.subnet.is_empty()
                && addressed
                && of_slots.count() as u64 == slots_in_need(&service.spec)
        })
    });
    ports_given && attached
}

/// The address that was requested for a service on a network.
pub(super) fn requested_address<'a>(service: &'a Service, network: &Network) -> Option<&'a str> {
    let addresses = &service.spec.endpoint.addresses;
    let requested = addresses.get(&network.spec.name);
    requested
        .or_else(|| addresses.get(&network.id))
        .map(String::as_str)
}

/// IDs of the networks of a service, in order.
fn network_ids<'a>(
    service: &Service,
    names: &BTreeMap<&str, &'a str>,
) -> Result<Vec<&'a str>, AllocationError> {
    let mut network_ids = Vec::new();
    for name in attached_networks(&service.spec.task) {
        let id = *names
            .get(name)
            .ok_or_else(|| AllocationError::NoSuchNetwork {
                name: name.to_owned(),
            })?;
        if !network_ids.contains(&id) {
            network_ids.push(id);
        }
    }
    Ok(network_ids)
}

/// The addresses that a service has and still needs.
fn kept_vips(service: &Service, network_ids: &[&str], networks: &Networks) -> Vec<VirtualAddress> {
    let needed = |vip: &&VirtualAddress| {
        service.spec.endpoint.mode() == EndpointMode::Vip
            && network_ids.contains(&vip.network_id.as_str())
            && networks.get(&vip.network_id).is_some_and(|network| {
                let range = network.subnet.parse::<Ipv4Net>().ok();
                let address = vip.address.parse::<Ipv4Addr>().ok();
                let fits = range
                    .zip(address)
                    .is_some_and(|(range, address)| range.contains(&address));
                fits && requested_address(service, network)
                    .is_none_or(|requested| vip.address == requested)
            })
    };
    service
        .allocation
        .vips
        .iter()
        .filter(needed)
        .cloned()
        .collect()
}

/// The addresses that the slots of a service have and still need.
fn kept_slot_addresses(
    service: &Service,
    network_ids: &[&str],
    networks: &Networks,
) -> Vec<SlotAddress> {
    let fits = |on: &VirtualAddress| {
        let range = networks
            .get(&on.network_id)?
            .subnet
            .parse::<Ipv4Net>()
            .ok()?;
        Some(range.contains(&on.address.parse::<Ipv4Addr>().ok()?))
    };

    let mut kept = service.allocation.slot_addresses.clone();
    kept.retain(|of_slot| {
        of_slot.slot <= slots_in_need(&service.spec)
            && network_ids.contains(&of_slot.address.network_id.as_str())
            && fits(&of_slot.address) == Some(true)
    });
    kept
}

/// The addresses that services request, by network ID.
pub(super) fn requested_addresses(
    view: &View,
    networks: &Networks,
) -> BTreeMap<String, BTreeSet<u32>> {
    let mut found = BTreeMap::<String, BTreeSet<u32>>::new();
    let services = view.services().iter();
    for service in services.filter(|service| !service.spec.endpoint.addresses.is_empty()) {
        for network in networks.values() {
            let requested = requested_address(service, network)
                .and_then(|requested| requested.parse::<Ipv4Addr>().ok());
            if let Some(address) = requested {
                let of_network = found.entry(network.id.clone()).or_default();
                of_network.insert(address.into());
            }
        }
    }
    found
}

/// Addresses that are taken, by network.
struct Addresses {
    /// The addresses that services have taken, by network.
    taken: BTreeMap<String, BTreeSet<u32>>,
    /// The ranges that nodes have taken for their tasks, by network.
    parts: BTreeMap<String, Vec<Ipv4Net>>,
    /// Kept for services that ask for them.
    requested: BTreeMap<String, BTreeSet<u32>>,
}

impl Addresses {
    fn new(view: &View, networks: &Networks) -> Self {
        let parts = networks
            .values()
            .map(|network| (network.id.clone(), slices::parts(network)));
        Addresses {
            taken: BTreeMap::new(),
            parts: parts.collect(),
            requested: requested_addresses(view, networks),
        }
    }

    /// Whether it was free.
    fn take(&mut self, vip: &VirtualAddress) -> bool {
        vip.address.parse::<Ipv4Addr>().is_ok_and(|address| {
            let taken = self.taken.entry(vip.network_id.clone()).or_default();
            taken.insert(u32::from(address))
        })
    }

    /// Returns one address for each network, including the kept ones.
    fn allocate(
        &self,
        service: &Service,
        network_ids: &[&str],
        mut kept: Vec<VirtualAddress>,
        networks: &Networks,
    ) -> Result<Vec<VirtualAddress>, AllocationError> {
        let balanced = service.spec.endpoint.mode() == EndpointMode::Vip;
        let mut new = Vec::new();
        for id in network_ids {
            let Some(network) = networks.get(*id) else {
                continue;
            };
            let name = &network.spec.name;
            let range = network.subnet.parse::<Ipv4Net>().map_err(|_| {
                AllocationError::UnusableNetwork {
                    name: name.to_owned(),
                    error: network.error.clone(),
                }
            })?;
            if !balanced || kept.iter().any(|vip| vip.network_id == *id) {
                continue;
            }
            if let Some(requested) = requested_address(service, network) {
                let found = requested.parse::<Ipv4Addr>().ok();
                let Some(address) =
                    found.filter(|address| usable(range).contains(&u32::from(*address)))
                else {
                    return Err(AllocationError::AddressOutside {
                        name: name.to_owned(),
                        range,
                        requested: requested.to_owned(),
                    });
                };
                if !self.is_free(id, address.into()) {
                    return Err(AllocationError::AddressTaken {
                        requested: requested.to_owned(),
                        name: name.to_owned(),
                    });
                }
                new.push(VirtualAddress {
                    network_id: (*id).to_owned(),
                    address: address.to_string(),
                });
                continue;
            }
            new.push(self.first_free(network, range)?);
        }
        kept.extend(new);
        kept.sort_by_key(|vip| network_ids.iter().position(|id| *id == vip.network_id));
        Ok(kept)
    }

    /// Adds the addresses that the slots of a service lack, and takes them.
    fn allocate_slots(
        &mut self,
        service: &Service,
        network_ids: &[&str],
        given: &mut Vec<SlotAddress>,
        networks: &Networks,
    ) -> Result<(), AllocationError> {
        for network in network_ids.iter().filter_map(|id| networks.get(*id)) {
            // `allocate` has refused a network without a range.
            let Ok(range) = network.subnet.parse::<Ipv4Net>() else {
                continue;
            };

            for slot in 1..=slots_in_need(&service.spec) {
                let is_own = |known: &SlotAddress| {
                    known.slot == slot && known.address.network_id == network.id
                };
                if !given.iter().any(is_own) {
                    let address = self.first_free(network, range)?;
                    self.take(&address);
                    given.push(SlotAddress { slot, address });
                }
            }
        }
        Ok(())
    }

    /// Returns the lowest address of a network that no service has or requests.
    fn first_free(
        &self,
        network: &Network,
        range: Ipv4Net,
    ) -> Result<VirtualAddress, AllocationError> {
        let requested = self.requested.get(&network.id);
        let address = usable(range)
            .filter(|address| requested.is_none_or(|requested| !requested.contains(address)))
            .find(|address| self.is_free(&network.id, *address))
            .ok_or_else(|| AllocationError::NetworkFull {
                name: network.spec.name.clone(),
                range,
            })?;

        Ok(VirtualAddress {
            network_id: network.id.clone(),
            address: Ipv4Addr::from(address).to_string(),
        })
    }

    fn is_free(&self, network_id: &str, address: u32) -> bool {
        let taken = self.taken.get(network_id);
        let parts = self.parts.get(network_id).map_or(&[][..], Vec::as_slice);
        taken.is_none_or(|taken| !taken.contains(&address)) && !slices::is_given(parts, address)
    }
}

/// Skips the network address, and the one that people expect to be the gateway.
fn usable(range: Ipv4Net) -> Range<u32> {
    u32::from(range.network()) + 2..u32::from(range.broadcast())
}
