#![forbid(unsafe_code)]
//! The network of one host: network namespaces, bridges, addresses, published ports and names.
//!
//! A caller opens [`Networks`] on its two state directories, creates a network namespace with
//! [`Netns::create`] and [connects](Networks::connect) it to a network under an ID of its own
//! choosing. What that creates in the kernel - a bridge, a veth pair, map elements in one nftables
//! table - lives until [`Networks::disconnect`], and [`Networks::heal`] removes what was left by
//! callers that died.
//!
//! [`netlink`], [`nft`], [`conntrack`] and [`sysctl`] talk to the kernel. The crate `fabric` uses
//! them too, to join this host's networks to those of other hosts: only what a host itself has to
//! know of that is here ([`transport`]).
//!
//! Invariants:
//! - The crate knows neither containers nor clusters: an endpoint is an ID, a namespace and a list
//!   of ports.
//! - The crate owns the tables `mini` and `mini-limits` of `ip` and `ip6` (a [`Switch`] has
//!   `bridge mini` in its own namespace). Other programs' chains that would drop our packets get
//!   rules with a comment that marks them as ours; nothing else in their tables is changed.
//! - In the namespace of an endpoint, it owns the table `mini`, for DNS.
//! - Everything is a netlink message. No program is started except the resolver's commands, which
//!   the caller gives, and `iptables-legacy` and `firewall-cmd` on hosts that have tables of them.
//!   An ordinary user's networks also need an uplink ([`Networks::rootless`]).
//! - An address is a lease file, a network a definition file: each is created by one system call
//!   that only one process can win. A lock is held only while a bridge comes or goes.

mod change;
mod conflict;
mod connect;
pub mod conntrack;
mod create;
mod direct;
mod error;
mod firewall;
mod forwarder;
mod heal;
mod ipam;
mod isolation;
mod linger;
mod model;
mod names;
pub mod netlink;
mod netns;
mod networks;
pub mod nft;
mod overlay;
mod owner;
mod plug;
mod ports;
mod protocol;
mod release;
mod repair;
pub mod resolver;
mod reuse;
mod rootless;
mod sock_diag;
mod sockets;
mod state;
mod switch;
pub mod sysctl;
mod targets;
pub mod transport;

#[cfg(test)]
mod lab;

pub use error::{Error, ErrorKind, Holder, Result};
pub use firewall::FirewallProblems;
pub use forwarder::{ForwardedPort, Forwarder};
pub use heal::HealReport;
pub use ipnet::Ipv4Net;
pub use model::{
    Attachment, Driver, Endpoint, EndpointSpec, FORWARDING_TARGETS, LOCAL_NAME_SERVER, Network,
    NetworkSpec, OverlaySpec, PortMapping, Problem, embed_ipv4,
};
pub use names::{OUR_LINKS, overlay_bridge};
pub use netns::Netns;
pub use networks::{DEFAULT_NETWORK, Networks, Options};
pub use nft::external::{EXTERNAL_IPV6, translate_proxied};
pub use overlay::find_overlap;
pub use ports::{check_ephemeral_ports, forward_target};
pub use protocol::{ParsePortError, Protocol};
pub use rootless::uplink_problem;
pub use sock_diag::accepted_connections;
pub use sockets::{
    count_connections, has_connection, has_ever_connected, listeners, listening_ports,
};
pub use spec::subnet::Subnet;
pub use switch::{CableEnds, Switch, SwitchPort};
