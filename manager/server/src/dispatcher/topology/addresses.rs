//! Decides which node is reached at an address that several nodes have. If a host joins again, it
//! becomes a new node with the address of the old one, which may still exist.

use std::collections::{BTreeMap, BTreeSet};

use model::Node;
use spec::Timestamp;

/// The addresses that nodes have.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct AddressOwners {
    /// The last one is reached there.
    by_address: BTreeMap<String, BTreeSet<AddressClaim>>,
    of: BTreeMap<String, (String, AddressClaim)>,
    /// Nodes that are not reached, because another node has their address.
    displaced: BTreeSet<String>,
}

/// The order of precedence: nodes that are up before those that are down, then the newest.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct AddressClaim {
    is_up: bool,
    joined_at: Timestamp,
    node: String,
}

impl AddressOwners {
    /// Sets a node's address. Returns the nodes, possibly including this one, that are now reached
    /// or no longer reached.
    pub(super) fn put(&mut self, node: &Node) -> BTreeSet<String> {
        let address = &node.status.address;
        let claim = AddressClaim {
            is_up: node.status.gets_traffic(),
            joined_at: node.meta.created_at,
            node: node.id.clone(),
        };
        let known = self.of.get(&node.id);
        if known.is_some_and(|known| known == &(address.clone(), claim.clone())) {
            return BTreeSet::new();
        }
        let mut changed = self.remove(&node.id);
        if !address.is_empty() {
            let there = self.by_address.entry(address.clone()).or_default();
            there.insert(claim.clone());
            self.of.insert(node.id.clone(), (address.clone(), claim));
            // Two changes cancel out.
            let again = self.settle(address);
            changed = changed.symmetric_difference(&again).cloned().collect();
        }
        changed
    }

    /// Removes a node. Returns the nodes that are now reached or no longer reached.
    pub(super) fn remove(&mut self, node: &str) -> BTreeSet<String> {
        let Some((address, claim)) = self.of.remove(node) else {
            return BTreeSet::new();
        };
        if let Some(there) = self.by_address.get_mut(&address) {
            there.remove(&claim);
        }
        let mut changed = self.settle(&address);
        if self.displaced.remove(node) {
            changed.insert(node.to_owned());
        }
        changed
    }

    /// Whether another node is reached at this node's address.
    pub(super) fn is_displaced(&self, node: &str) -> bool {
        !self.displaced.is_empty() && self.displaced.contains(node)
    }

    /// The nodes that are not reached, each with the one that has its address.
    pub(crate) fn displaced(&self) -> impl Iterator<Item = (&str, &str)> {
        let displaced = self.displaced.iter();
        displaced.filter_map(|node| Some((node.as_str(), self.in_place_of(node)?)))
    }

    /// The node that is reached at this node's address, if it is another one.
    fn in_place_of(&self, node: &str) -> Option<&str> {
        let (address, _) = self.of.get(node)?;
        let holder = self.by_address.get(address)?.last()?;
        (holder.node != node).then_some(&holder.node)
    }

    fn settle(&mut self, address: &str) -> BTreeSet<String> {
        let mut changed = BTreeSet::new();
        let Some(there) = self.by_address.get(address) else {
            return changed;
        };
        let holder = there.last().map(|claim| &claim.node);
        for claim in there {
            let is_news = if holder == Some(&claim.node) {
                self.displaced.remove(&claim.node)
            } else {
                self.displaced.insert(claim.node.clone())
            };
            if is_news {
                changed.insert(claim.node.clone());
            }
        }
        if there.is_empty() {
            self.by_address.remove(address);
        }
        changed
    }
}

#[cfg(test)]
mod tests {
    use model::NodeState;

    use super::*;

    #[test]
    fn the_newest_node_that_is_up_is_reached() {
        let mut owners = AddressOwners::default();
        let mut check =
            |id: &str, joined_ms: i64, state: NodeState, address: &str, changed: &str| {
                let mut node = Node {
                    id: id.to_owned(),
                    ..Node::default()
                };
                node.meta.created_at = Timestamp::from_millis(joined_ms);
                node.status.state = state.into();
                address.clone_into(&mut node.status.address);
                let told = Vec::from_iter(owners.put(&node)).join(" ");
                assert_eq!(told, changed, "{id} {state:?} {address}");
                Vec::from_iter(owners.displaced.clone()).join(" ")
            };
        use NodeState::{Down, Ready};
        assert_eq!(check("old", 1, Ready, "x", ""), "");
        assert_eq!(check("other", 2, Ready, "y", ""), "");
        assert_eq!(
            check("new", 3, Ready, "x", "old"),
            "old",
            "joined before anybody missed it"
        );
        assert_eq!(check("old", 1, Down, "x", ""), "old");
        assert_eq!(check("new", 3, Down, "x", ""), "old");
        assert_eq!(check("old", 1, Ready, "x", "new old"), "new", "it is back");
        assert_eq!(check("new", 3, Ready, "z", "new"), "", "it has moved");
        assert_eq!(check("new", 3, Ready, "y", "other"), "other");
        assert_eq!(owners.in_place_of("other"), Some("new"));
        assert_eq!(owners.in_place_of("new"), None);
        assert_eq!(owners.remove("new"), ["other".to_owned()].into());
        assert_eq!(owners.in_place_of("other"), None);
    }
}
