//! Members of the gossip, and their liveness.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

/// The identity of a node in gossip messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Node {
    pub(crate) address: SocketAddr,
    /// Its ID in the cluster; empty if only the address is known.
    pub(crate) id: String,
    /// When the node has started, in milliseconds since 1970 (UTC), or a little later. A later life
    /// replaces earlier ones.
    pub(crate) life: u64,
}

impl Node {
    /// An unknown node at an address.
    pub(crate) fn at(address: SocketAddr) -> Self {
        Node {
            address,
            id: String::new(),
            life: 0,
        }
    }
}

impl foca::Identity for Node {
    type Addr = SocketAddr;

    fn renew(&self) -> Option<Self> {
        Some(Node {
            life: self.life.saturating_add(1),
            ..self.clone()
        })
    }

    fn addr(&self) -> SocketAddr {
        self.address
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self.life > adversary.life
    }
}

/// Whether a node is alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Liveness {
    /// The node answers.
    Alive,
    /// It answers other nodes, but not this one.
    Unreachable,
    /// It has not answered a node, nor others that have probed it too.
    Suspected,
    /// It has not refuted the suspicion.
    Down,
}
