#![forbid(unsafe_code)]
//! What the hosts of a cluster share: overlay networks and balanced services, in the kernel of one host.
//!
//! The caller describes the cluster as a [`Fabric`]. A [`Dataplane`] programs the kernel for it: a VXLAN link, another one within a tunnel for encrypted
//! networks, routes to each host's slices, and an nftables table that keeps networks apart and balances connections. Endpoints and the bridges that they
//! are on belong to the crate `network`.

mod dataplane;
mod departed;
mod flows;
mod ipv6;
mod key;
mod links;
mod model;
mod outages;
mod snapshot;
mod table;
mod tables;
mod wireguard;

#[cfg(test)]
mod lab;

pub use dataplane::Dataplane;
pub use flows::open as open_flows;
pub use key::{PrivateKey, PublicKey};
pub use model::{Backend, Fabric, Host, Overlay, PublishedPort, Service};
pub use wireguard::has_wireguard;
