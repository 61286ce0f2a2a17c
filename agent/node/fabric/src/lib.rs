#![forbid(unsafe_code)]
//! What the hosts of a cluster share: overlay networks and balanced services, in the kernel of one
//! host.
//!
//! The caller describes the cluster as a [`Fabric`]. A [`Dataplane`] programs the kernel for it: a
//! VXLAN link, another one within a tunnel for encrypted networks, routes to each host's slices,
//! and an nftables table that keeps networks apart and balances connections. Endpoints and the
//! bridges that they are on belong to the crate `network`.
//!
//! # A request to a published port
//!
//! ```text
//! client ──▶ node1:3001                              every node answers
//!              │  ip mini-cluster: prerouting        local address, port 3001  ─▶ a backend, chosen at random: 10.0.15.66 on node3
//!              │                                     (conntrack remembers it: the connection stays there)
//!              │  route 10.0.15.64/26                a slice of node3 ─▶ mini-vx, VXLAN to node3's address
//!              ▼
//!            node3: mini-vx                          came from node1's VXLAN address ─▶ the connection is marked "node1"
//!              │  bridge of the network
//!              ▼
//!            task 10.0.15.66:8080                    sees the client's own address; answers to it
//!              │  mark restored ─▶ rule ─▶ route     back through node1, where the translation is undone
//!              ▼
//! client ◀── node1
//! ```
//!
//! - **One device, with routes.** All networks of the cluster use one VXLAN device per node. The
//!   range of a network is divided into *slices*, which the allocator gives to nodes on demand;
//!   each slice is a route. Each other node takes one forwarding entry and one neighbour entry,
//!   however many networks and tasks there are. The nftables table keeps networks apart: a packet
//!   must come from the slice of its bridge, and may go to its own network, to a balanced service
//!   of it, or out.
//! - **A host without peers has no such device.** Its bridges leave room for the headers of VXLAN
//!   all the same, so no task restarts when a second node joins.
//! - **Encrypted networks use a second VXLAN device**, `mini-vxe`, inside the WireGuard tunnel
//!   `mini-wg`. The device shows which way a packet came, and the answer takes the same way. The
//!   kernel encrypts; the tunnel knows only nodes. The device is bound to the tunnel, and the table
//!   drops packets that take another way.
//! - **On a public path, the plain device uses the tunnel too.** Its forwarding entry for such a
//!   host names `mini-wg` as the way out. So networks that exist need no change when a distant node
//!   joins, and without the tunnel their frames go nowhere.
//! - **A task has one address and no neighbours** (`/32`, with the gateway on the link). All its
//!   packets are routed, also to a task on the same bridge, so translated addresses are always
//!   translated back.
//! - **The address of a group's member is in no node's slice.** It has a route of its own, which
//!   follows the member. For a service with one task, it is the virtual address.
//! - **The kernel's state is computed** from a `Fabric` (own host, peers, networks, services).
//!   `Dataplane` sends the difference to the last state as one netlink transaction. A restarted
//!   daemon continues from a snapshot, and every 30 s the kernel is compared. Nothing is removed
//!   when the daemon ends.
//! - **During a release, a virtual address has two sets of backends.** The revision of the caller
//!   chooses between them, so that new tasks call new ones, and old tasks old ones. A task is
//!   entered before its process starts, because a connection never changes its backend.
//! - **Endpoints are computed, never stored** (`orchestrator::endpoints`): the tasks that can
//!   receive requests and are not being taken out.
//!
//! # Where is it?
//!
//! | question | look in |
//! |---|---|
//! | Which way does a packet take to another node? | `links/mod.rs`, `links/` |
//! | Who encrypts it? | the kernel: `links/encrypted.rs`, `wireguard.rs` |
//! | What do clients see when a service has just lost its last task? | `outages.rs` |
//! | What happens to open connections when a task or its node is gone? | `departed.rs`, `lost_hosts.rs`, `reset.rs` |
//! | What is left out because the kernel would refuse it? | `agent/node/worker/src/fabric/conflicts.rs`, `agent/host/network/src/nft/kernel.rs` (`replace_most`) |

mod backends;
mod dataplane;
mod departed;
mod flows;
mod ipv6;
mod key;
mod links;
mod lost_hosts;
mod model;
mod outages;
mod reset;
mod restore;
mod snapshot;
mod table;
mod tables;
pub mod takeover;
mod wireguard;

#[cfg(test)]
mod lab;

pub use dataplane::Dataplane;
pub use flows::open as open_flows;
pub use key::{PrivateKey, PublicKey};
pub use model::{
    Backend, Caller, Fabric, Host, IpVersion, Overlay, PublishedPort, Service, Standby,
};
pub use restore::restore_tables;
pub use wireguard::has_wireguard;
