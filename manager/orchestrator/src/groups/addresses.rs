//! The addresses of members.
//!
//! Programs that replicate know each other by their addresses. So a member's container gets an
//! address of its service as its own, and all nodes route that to wherever the member is. A service
//! with one slot gives it its virtual address. The slots of any other have one each.

use model::{EndpointMode, Service, ServiceSpec, UpdateOrder, VirtualAddress};
use store::View;

use super::group::{Group, may_be_member, replicas};

/// Returns the number of a service's slots that need addresses beside its virtual ones. This
/// doesn't depend on other services, so the addresses are there when a group forms.
pub(crate) fn slots_in_need(spec: &ServiceSpec) -> u64 {
    let uses_virtual_address = replicas(spec) == 1 && spec.endpoint.mode() == EndpointMode::Vip;
    if may_be_member(spec) && !uses_virtual_address {
        replicas(spec)
    } else {
        0
    }
}

/// Returns the addresses for a new task in a slot; none if it is no member.
pub(crate) fn of_slot(view: &View, service: &Service, slot: u64) -> Vec<VirtualAddress> {
    let spec = &service.spec;
    // Two tasks can't have one address at the same time.
    let may_overlap = [spec.update, spec.rollback]
        .iter()
        .flatten()
        .any(|config| config.order() == UpdateOrder::StartFirst);
    if may_overlap || Group::of(view, service).is_none() {
        return Vec::new();
    }

    let allocation = &service.allocation;
    let mut addresses: Vec<VirtualAddress> = if slots_in_need(spec) == 0 {
        allocation.vips.clone()
    } else {
        let all = allocation.slot_addresses.iter();
        let own = all.filter(|of_slot| of_slot.slot == slot);
        own.map(|of_slot| of_slot.address.clone()).collect()
    };

    // Tasks don't reach each other on the network of published ports.
    let ingress = view.networks().named(model::network::INGRESS);
    addresses.retain(|on| ingress.is_none_or(|ingress| ingress.id != on.network_id));
    addresses
}
