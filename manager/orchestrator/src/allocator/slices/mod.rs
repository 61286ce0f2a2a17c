//! Slices of networks: the parts of a network's range from which nodes give addresses to their
//! tasks. They are allocated from the end of the range, addresses of services from its beginning.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

use ipnet::Ipv4Net;
use model::{Network, Node, NodeState, Slice, TaskState, VirtualAddress};
use spec::Timestamp;
use store::View;

use super::can_encrypt;
use super::ingress::attached_networks;
use super::networks::{Networks, ids_by_name};
use super::services::requested_addresses;
use crate::Plan;

/// How long a node keeps its slice after its last task there has ended. Otherwise, late packets for
/// the task could reach another node.
const HOLD_FOR: Duration = Duration::from_mins(1);
/// The smallest slice, unless the range is smaller.
const MAX_PREFIX: u8 = 28;
/// How many slices a large range has, as a power of two.
const SLICE_BITS: u8 = 10;
/// Most nodes that a line names.
const MAX_NAMED: usize = 3;

/// The reason why the tasks of a service can't get addresses, by service.
pub(super) type AddressShortages = BTreeMap<String, String>;

/// The users of a network on a node.
#[derive(Default)]
struct NetworkUse<'a> {
    /// Tasks that have not ended.
    tasks: usize,
    /// The services of the tasks that have not ended.
    services: BTreeSet<&'a str>,
    /// When the last of the others ended.
    ended_at: Timestamp,
}

/// The users of each network on each node, by network ID and then by node ID.
type Uses<'a> = BTreeMap<String, BTreeMap<&'a str, NetworkUse<'a>>>;

/// Allocates the slices that tasks need, and frees those of nodes without tasks. A node that is
/// down keeps its slices, because its tasks may still run.
pub(super) fn allocate(
    view: &View,
    networks: &mut Networks,
    now: Timestamp,
    plan: &mut Plan,
) -> AddressShortages {
    let mut uses = uses(view, networks);
    let mut taken = addresses(view);
    let mut requested = requested_addresses(view, networks);
    let mut shortages = AddressShortages::new();
    for network in networks.values_mut() {
        let Ok(range) = network.subnet.parse::<Ipv4Net>() else {
            network.slices.clear();
            continue;
        };
        let uses = uses.remove(&network.id).unwrap_or_default();
        keep(view, network, range, &uses, now, plan);
        let mut vips = taken.remove(network.id.as_str()).unwrap_or_default();
        vips.extend(requested.remove(&network.id).unwrap_or_default());
        let missing = give(view, network, range, &uses, vips);
        network.error = shortage_message(view, range, &missing);
        for node in missing {
            for service in uses.get(node).iter().flat_map(|used| &used.services) {
                let line = format!("network `{}`: {}", network.spec.name, network.error);
                shortages.entry((*service).to_owned()).or_insert(line);
            }
        }
    }
    shortages
}

/// Length of the prefix of a range's parts.
pub(super) fn slice_length(range: Ipv4Net) -> u8 {
    let length = range.prefix_len();
    (length + SLICE_BITS)
        .min(MAX_PREFIX)
        .max((length + 2).min(30))
}

/// How many tasks a slice has addresses for: without its own address, the gateway, the last one,
/// and one that is not reused yet.
fn task_capacity(part: u8) -> usize {
    let size = 1_usize << (32 - part);
    size.saturating_sub(4).max(1)
}

/// Whether an address is in a part of some node.
pub(super) fn is_given(parts: &[Ipv4Net], address: u32) -> bool {
    parts
        .iter()
        .any(|part| part.contains(&Ipv4Addr::from(address)))
}

/// The parts of a network that are given.
pub(super) fn parts(network: &Network) -> Vec<Ipv4Net> {
    let slices = network.slices.iter();
    slices
        .filter_map(|slice| slice.subnet.parse().ok())
        .collect()
}

/// Takes back what is not needed any more.
fn keep(
    view: &View,
    network: &mut Network,
    range: Ipv4Net,
    uses: &BTreeMap<&str, NetworkUse<'_>>,
    now: Timestamp,
    plan: &mut Plan,
) {
    let attachable = network.spec.attachable;
    network.slices.retain(|slice| {
        let Some(node) = view.nodes().get(&slice.node_id) else {
            return false;
        };
        let fits = slice
            .subnet
            .parse()
            .is_ok_and(|part: Ipv4Net| range.contains(&part));
        if !fits || attachable || node.status.state() == NodeState::Down {
            return fits;
        }
        let Some(used) = uses.get(slice.node_id.as_str()) else {
            return false;
        };
        let until = used.ended_at + HOLD_FOR;
        if used.tasks == 0 && until > now {
            plan.recheck_at(until);
        }
        used.tasks > 0 || until > now
    });
}

/// Allocates missing slices, and returns the nodes that did not get enough. On an attachable
/// network, every node gets a slice if there are enough.
fn give<'a>(
    view: &'a View,
    network: &mut Network,
    range: Ipv4Net,
    uses: &BTreeMap<&'a str, NetworkUse<'_>>,
    vips: BTreeSet<u32>,
) -> Vec<&'a str> {
    let length = slice_length(range);
    let mut has = BTreeMap::<String, usize>::new();
    for part in &network.slices {
        let room = part
            .subnet
            .parse()
            .map_or(0, |part: Ipv4Net| task_capacity(part.prefix_len()));
        *has.entry(part.node_id.clone()).or_default() += room;
    }
    let mut free = FreeSlices::new(range, length, &parts(network), vips);
    let mut missing = Vec::new();
    for (node, used) in uses {
        // One that was removed gets nothing.
        if view.nodes().get(node).is_none() {
            continue;
        }
        let mut room_there = has.get(*node).copied().unwrap_or(0);
        while room_there < used.tasks {
            let Some(part) = free.take() else {
                missing.push(*node);
                break;
            };
            room_there += task_capacity(length);
            network.slices.push(slice(node, part));
        }
    }
    if network.spec.attachable {
        let without = |node: &&std::sync::Arc<Node>| {
            let mut slices = network.slices.iter();
            !node.status.state().is_away()
                && !node.pending
                && (!network.spec.encrypted || can_encrypt(node))
                && !slices.any(|slice| slice.node_id == node.id)
        };
        let without: Vec<_> = view.nodes().iter().filter(without).collect();
        for node in without {
            if let Some(part) = free.take() {
                network.slices.push(slice(&node.id, part));
            }
        }
    }
    missing
}

fn slice(node: &str, part: Ipv4Net) -> Slice {
    Slice {
        node_id: node.to_owned(),
        subnet: part.to_string(),
    }
}

/// Why a network has no room; empty if it has.
fn shortage_message(view: &View, range: Ipv4Net, missing: &[&str]) -> String {
    if missing.is_empty() {
        return String::new();
    }
    let name = |id: &&str| match view.nodes().get(id) {
        Some(node) if !node.description.hostname.is_empty() => node.description.hostname.clone(),
        _ => (*id).to_owned(),
    };
    let mut names: Vec<_> = missing.iter().map(name).collect();
    names.sort();
    let more = match names.len().saturating_sub(MAX_NAMED) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    names.truncate(MAX_NAMED);
    format!(
        "{range} has no addresses left for tasks on {}{more}: create it again with a larger subnet",
        names.join(", ")
    )
}

/// The free slices of a range, last first. The first one is never used, because services have their
/// addresses there.
struct FreeSlices {
    first: u32,
    length: u8,
    taken: BTreeSet<u32>,
    next: u32,
}

impl FreeSlices {
    fn new(range: Ipv4Net, length: u8, parts: &[Ipv4Net], vips: BTreeSet<u32>) -> Self {
        let first = u32::from(range.network());
        let part_of = |address: u32| address.wrapping_sub(first) >> (32 - length);
        let mut taken: BTreeSet<u32> = vips.into_iter().map(part_of).collect();
        for part in parts {
            taken.extend(part_of(part.network().into())..=part_of(part.broadcast().into()));
        }
        FreeSlices {
            first,
            length,
            taken,
            next: part_of(range.broadcast().into()),
        }
    }

    fn take(&mut self) -> Option<Ipv4Net> {
        while self.next > 0 {
            let part = self.next;
            self.next -= 1;
            if !self.taken.contains(&part) {
                let address = self.first + (part << (32 - self.length));
                return Ipv4Net::new(address.into(), self.length).ok();
            }
        }
        None
    }
}

/// Addresses of services, by network id.
fn addresses(view: &View) -> BTreeMap<&str, BTreeSet<u32>> {
    let mut taken = BTreeMap::<&str, BTreeSet<u32>>::new();
    let services = view.services().iter();
    let allocated = services.flat_map(|service| service.allocation.addresses());
    for vip in allocated.chain(held_by_tasks(view)) {
        if let Ok(address) = vip.address.parse::<Ipv4Addr>() {
            let taken = taken.entry(&vip.network_id).or_default();
            taken.insert(address.into());
        }
    }
    taken
}

/// The addresses of members. A task keeps them until it ends, even if its service gives them up.
pub(super) fn held_by_tasks(view: &View) -> impl Iterator<Item = &VirtualAddress> {
    view.tasks()
        .iter()
        .filter(|task| !task.status.state().is_final())
        .flat_map(|task| &task.own_addresses)
}

fn uses<'a>(view: &'a View, networks: &Networks) -> Uses<'a> {
    let names = ids_by_name(networks);
    let mut attachments = BTreeMap::<&str, BTreeMap<u64, BTreeSet<&str>>>::new();
    for revision in view.revisions().iter() {
        let attached: BTreeSet<&str> = attached_networks(&revision.task)
            .filter_map(|name| names.get(name).copied())
            .collect();
        if !attached.is_empty() {
            let of_service = attachments.entry(&revision.service_id).or_default();
            of_service.insert(revision.number, attached);
        }
    }
    let mut uses = Uses::new();
    for (service, revisions) in attachments {
        for task in view.tasks_of(service) {
            let state = task.status.state();
            let Some(attached) = revisions.get(&task.revision) else {
                continue;
            };
            if task.node_id.is_empty() || state < TaskState::Assigned {
                continue;
            }
            for network in attached {
                let nodes = match uses.get_mut(*network) {
                    Some(nodes) => nodes,
                    None => uses.entry((*network).to_owned()).or_default(),
                };
                let used = nodes.entry(&task.node_id).or_default();
                if state.is_final() {
                    used.ended_at = used.ended_at.max(task.meta.updated_at);
                } else {
                    used.tasks += 1;
                    used.services.insert(service);
                }
            }
        }
    }
    uses
}

#[cfg(test)]
mod tests;
