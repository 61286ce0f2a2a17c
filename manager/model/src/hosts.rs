//! Decides which host is a node, if several have its certificate.
//!
//! A virtual machine that is cloned with its disk has all that the original has. The managers can
//! only tell that there are two by seeing both run, so they remember when they have.

/// The number of clones that are remembered for one node.
const MAX_CLONES: usize = 8;

/// A host that has the certificate of a node.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct NodeHost {
    /// A random number that it draws at each boot, and doesn't keep on its disk.
    #[prost(uint64, tag = "1")]
    pub boot_id: u64,
    /// The address from which its connection came, without port.
    #[prost(string, tag = "2")]
    pub address: String,
}

/// The hosts that have registered as one node, or have tried to.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct NodeHosts {
    /// The host that is the node.
    #[prost(message, optional, tag = "1")]
    pub current: Option<NodeHost>,
    /// The host that was the node until that appeared at another address.
    #[prost(message, optional, tag = "2")]
    pub previous: Option<NodeHost>,
    /// The hosts that were seen running beside the node, oldest first.
    #[prost(message, repeated, tag = "3")]
    pub clones: Vec<NodeHost>,
}

/// What the leader knows about the host that is a node now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// It has just answered in its session.
    Responding,
    /// It doesn't answer, but may only be restarting its daemon, or looking for a new leader.
    Silent,
    /// The node is down.
    Down,
}

/// What becomes of a host that wants to register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Registration {
    /// It is the node from now on.
    Accepted,
    /// It is either a clone, or the node after a reboot with a new address. It has to try again.
    Postponed,
    /// It is a clone.
    Refused,
}

impl NodeHosts {
    /// Decides about a host that wants to register, and remembers what that has shown.
    pub fn register(&mut self, host: &NodeHost, presence: Presence) -> Registration {
        let Some(current) = self.current.clone().filter(|current| current != host) else {
            self.current = Some(host.clone());
            return Registration::Accepted;
        };
        let is_other_boot = current.boot_id != host.boot_id;
        let is_other_address = current.address != host.address;

        if self.is_clone(host) {
            return Registration::Refused;
        }

        if self.is_original(host, &current, presence) {
            self.add_clone(current);
            self.previous = None;
            self.current = Some(host.clone());
            return Registration::Accepted;
        }

        match presence {
            Presence::Responding => {
                self.add_clone(host.clone());
                Registration::Refused
            }
            Presence::Silent if is_other_boot && is_other_address => Registration::Postponed,
            Presence::Silent | Presence::Down => {
                if is_other_address {
                    self.previous = Some(current);
                }
                self.current = Some(host.clone());
                Registration::Accepted
            }
        }
    }

    /// Whether a host shows that the node has not moved to its `current` address, but was cloned.
    fn is_original(&self, host: &NodeHost, current: &NodeHost, presence: Presence) -> bool {
        let Some(previous) = &self.previous else {
            return false;
        };
        let has_kept_running = previous == host;
        let both_run = presence == Presence::Responding;

        if previous.boot_id == current.boot_id {
            has_kept_running && both_run
        } else {
            // A machine is usually switched off to be cloned, and keeps its address.
            has_kept_running || (both_run && previous.address == host.address)
        }
    }

    /// Whether a host was seen running beside the node. It may have rebooted or changed its address
    /// since, but not both.
    pub fn is_clone(&self, host: &NodeHost) -> bool {
        self.clones.iter().any(|clone| self.is_same(clone, host))
    }

    /// Forgets a clone that has given up the node's certificate.
    pub fn forget(&mut self, host: &NodeHost) {
        let mut clones = std::mem::take(&mut self.clones);
        clones.retain(|clone| !self.is_same(clone, host));
        self.clones = clones;
    }

    /// Compares a host with a clone. What it has in common with the node itself doesn't count: a
    /// clone behind the same NAT has its address, and one with its memory has its boot ID.
    fn is_same(&self, clone: &NodeHost, host: &NodeHost) -> bool {
        let Some(current) = &self.current else {
            return false;
        };
        if host.boot_id == current.boot_id {
            return clone == host;
        }

        let has_own_address = host.address != current.address;
        clone.boot_id == host.boot_id || (has_own_address && clone.address == host.address)
    }

    fn add_clone(&mut self, host: NodeHost) {
        if self.clones.len() >= MAX_CLONES {
            self.clones.remove(0);
        }
        self.clones.push(host);
    }
}

#[cfg(test)]
mod tests {
    use super::Presence::{Down, Responding, Silent};
    use super::Registration::{Accepted, Postponed, Refused};
    use super::*;

    fn host(boot_id: u64, address: &str) -> NodeHost {
        NodeHost {
            boot_id,
            address: address.to_owned(),
        }
    }

    /// Lets hosts register in turn, after the one with the boot ID 1 at the address `a`.
    #[track_caller]
    fn check(attempts: &[(u64, &str, Presence, Registration)]) -> NodeHosts {
        let mut hosts = NodeHosts::default();
        assert_eq!(hosts.register(&host(1, "a"), Down), Accepted);

        for attempt in attempts {
            let (boot_id, address, presence, expected) = *attempt;
            let registration = hosts.register(&host(boot_id, address), presence);
            assert_eq!(registration, expected, "{attempt:?}");
        }
        hosts
    }

    #[test]
    fn a_node_may_reboot_and_change_its_address() {
        let hosts = check(&[
            (2, "a", Silent, Accepted),
            (2, "b", Silent, Accepted),
            (2, "a", Silent, Accepted),
            (2, "b", Silent, Accepted),
            (3, "a", Silent, Postponed),
            (3, "a", Down, Accepted),
        ]);
        assert_eq!(hosts.clones, []);
    }

    #[test]
    fn a_clone_stays_refused_while_the_node_is_down() {
        let mut hosts = check(&[
            (2, "b", Responding, Refused),
            (2, "b", Down, Refused),
            (3, "b", Down, Refused),
            (2, "c", Down, Refused),
            (4, "a", Down, Accepted),
        ]);

        hosts.forget(&host(3, "b"));
        assert_eq!(hosts.clones, []);
    }

    #[test]
    fn a_clone_may_have_the_address_or_the_memory_of_the_node() {
        for (boot_id, address) in [(2, "a"), (1, "b")] {
            check(&[
                (boot_id, address, Responding, Refused),
                (boot_id, address, Down, Refused),
                (1, "a", Down, Accepted),
                (3, "a", Silent, Accepted),
            ]);
        }
    }

    #[test]
    fn the_original_gets_its_place_back_from_a_clone_that_came_while_it_was_down() {
        check(&[
            (2, "b", Down, Accepted),
            (3, "b", Silent, Accepted),
            (1, "a", Responding, Accepted),
            (3, "b", Down, Refused),
        ]);
        check(&[
            (2, "b", Down, Accepted),
            (3, "a", Responding, Accepted),
            (2, "b", Down, Refused),
        ]);
        // This node has really moved, because it has not rebooted.
        check(&[(1, "b", Silent, Accepted), (2, "a", Responding, Refused)]);
    }
}
