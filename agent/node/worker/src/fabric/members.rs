//! The routes and the names of the members of groups, whose addresses follow them to their nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use fabric::{Host, Overlay};
use model::{MemberEndpoint, MemberState};

use super::AssignedState;

impl AssignedState {
    /// Routes the address of each member to its node, and refuses connections while it is absent.
    pub(super) fn add_members(
        &self,
        networks: &mut BTreeMap<String, Overlay>,
        hosts: &BTreeMap<String, Host>,
    ) {
        for member in self.endpoints.values().flat_map(|service| &service.members) {
            for (id, network) in networks.iter_mut() {
                let address = address_on(member, id);
                let Some(address) = address.filter(|address| network.subnet.contains(address))
                else {
                    continue;
                };

                if let Some(host) = hosts.get(&member.node_id) {
                    network.slices.insert(address.into(), host.number);
                }
                if member.state() == MemberState::Absent {
                    network.closed.insert(address);
                }
            }
        }
    }

    /// Returns the names of the members on a network, in lower case, each with its addresses.
    /// `is_taken` says which names other services have.
    pub(super) fn member_names(
        &self,
        network_id: &str,
        is_taken: impl Fn(&str) -> bool,
    ) -> BTreeMap<String, BTreeSet<Ipv4Addr>> {
        let mut names = BTreeMap::<String, BTreeSet<Ipv4Addr>>::new();
        for member in self.endpoints.values().flat_map(|service| &service.members) {
            for name in member.names.iter().map(|name| name.to_ascii_lowercase()) {
                if let Some(address) = address_on(member, network_id).filter(|_| !is_taken(&name)) {
                    names.entry(name).or_default().insert(address);
                }
            }
        }
        names
    }
}

/// Returns the address that a member has on a network.
pub(super) fn address_on(member: &MemberEndpoint, network_id: &str) -> Option<Ipv4Addr> {
    let mut addresses = member.addresses.iter();
    let own = addresses.find(|own| own.network_id == network_id)?;
    own.address.parse().ok()
}
