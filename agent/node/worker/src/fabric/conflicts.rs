//! Resolves conflicting assignments. The kernel would reject the whole update or keep the last
//! entry, so one side is left out here and reported. Managers prevent such conflicts: this is the
//! second line of defence.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use api::v1::Problem;
use fabric::{Host, Overlay, PublicKey};
use network::Ipv4Net;

use super::AssignedState;

impl AssignedState {
    /// Settles conflicts between nodes that share an address. This node wins, or else the one with
    /// the highest number, which joined last.
    pub(super) fn settle_addresses(
        &self,
        own_id: &str,
        hosts: &mut BTreeMap<String, Host>,
        problems: &mut Vec<Problem>,
    ) {
        let mut reached: BTreeMap<Ipv4Addr, String> = BTreeMap::new();
        for id in by_rank(own_id, hosts) {
            let Some(address) = hosts.get(&id).map(|host| host.address) else {
                continue;
            };
            let Some(other) = reached.get(&address) else {
                reached.insert(address, id);
                continue;
            };
            let name = self.name_of(&id);
            let other = self.name_of(other);
            problems.push(Problem {
                about: vec![id.clone()],
                text: format!(
                    "node {name} can't be reached: node {other} has the same address, {address}; remove the old one with \
                     `minictl node rm`, or give one of them another address"
                ),
                ..Problem::default()
            });
            hosts.remove(&id);
        }
    }

    /// Settles conflicts between nodes that share a key. Encrypted networks reach only one of them.
    pub(super) fn settle_keys(
        &self,
        own_id: &str,
        hosts: &mut BTreeMap<String, Host>,
        problems: &mut Vec<Problem>,
    ) {
        let mut known: BTreeMap<PublicKey, String> = BTreeMap::new();
        for id in by_rank(own_id, hosts) {
            let Some(host) = hosts.get_mut(&id) else {
                continue;
            };
            let Some(key) = host.key else { continue };
            let Some(other) = known.get(&key) else {
                known.insert(key, id);
                continue;
            };
            host.key = None;
            let name = self.name_of(&id);
            let other = self.name_of(other);
            problems.push(Problem {
                about: vec![id.clone()],
                text: format!(
                    "node {name} can't be reached by encrypted networks: it has the same key as node {other}; delete the file \
                     wireguard/key in the run root of one of them and restart its minid"
                ),
                ..Problem::default()
            });
        }
    }

    /// Settles conflicts between networks whose ranges overlap. Only the oldest network is shared.
    pub(super) fn settle_ranges(
        &self,
        overlays: &mut BTreeMap<String, Overlay>,
        problems: &mut Vec<Problem>,
    ) {
        let mut ids: Vec<&String> = self.networks.keys().collect();
        ids.sort_by_key(|id| (self.networks[*id].meta.created_at, *id));
        // By their first address; they do not overlap.
        let mut shared: BTreeMap<Ipv4Addr, (Ipv4Net, &String)> = BTreeMap::new();
        for id in ids {
            let Some(subnet) = overlays.get(id).map(|overlay| overlay.subnet.trunc()) else {
                continue;
            };
            let first = shared.range(..=subnet.network()).next_back();
            let next = shared.range(subnet.network()..).next();
            let mut beside = first.into_iter().chain(next);
            let other =
                beside.find(|(_, (range, _))| range.contains(&subnet) || subnet.contains(range));
            let Some((_, (range, other))) = other else {
                shared.insert(subnet.network(), (subnet, id));
                continue;
            };
            let name = |id: &String| self.networks[id].spec.name.clone();
            problems.push(Problem {
                about: vec![id.clone()],
                text: format!(
                    "network {} is not shared: its range {subnet} overlaps {range} of network {}; create it again with another --subnet",
                    name(id),
                    name(other)
                ),
                ..Problem::default()
            });
            overlays.remove(id);
        }
    }

    fn name_of<'a>(&'a self, id: &'a str) -> &'a str {
        let peer = self.peers.get(id);
        peer.map_or(id, |peer| peer.hostname.as_str())
    }
}

/// This node first, then those with the highest numbers.
fn by_rank(own_id: &str, hosts: &BTreeMap<String, Host>) -> Vec<String> {
    let ranked = hosts
        .iter()
        .map(|(id, host)| (id == own_id, host.number, id));
    let ranked: BTreeSet<_> = ranked.collect();
    ranked
        .into_iter()
        .rev()
        .map(|(_, _, id)| id.clone())
        .collect()
}
