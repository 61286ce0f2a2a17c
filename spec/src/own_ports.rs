//! The ports that mini uses itself. Some are bound only when they are first needed, so finding one
//! free doesn't mean that it can be published.

use crate::port::Protocol;

/// The default TCP port of managers.
pub const CLUSTER_PORT: u16 = 2377;
/// The UDP port of VXLAN (IANA).
pub const VXLAN_PORT: u16 = 4789;
/// The TCP and UDP port on which nodes probe each other.
pub const GOSSIP_PORT: u16 = 7946;
/// The UDP port of the tunnel: beside the gossip's, below the ephemeral ports, and not WireGuard's
/// usual one, on which a host may have a tunnel of its own.
pub const TUNNEL_PORT: u16 = 7947;
/// The UDP port of the encrypted link's packets, which are never seen outside of the tunnel.
pub const INNER_PORT: u16 = 7948;
/// The TCP port on which nodes download layers and volumes from each other.
pub const IMAGE_PORT: u16 = 7949;
/// Where the resolver listens, on the gateway of each user-made network. Packets to port 53 are
/// brought here, so that neither a name server of the host nor an endpoint that publishes port 53
/// stands in the way. It can be published, except by the HTTP ingress.
pub const RESOLVER_PORT: u16 = 10053;

/// A port that can't be published, because mini needs it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "port {port}/{protocol} can't be published, because mini needs it for {purpose}; choose another one"
)]
pub struct OwnPort {
    port: u16,
    protocol: Protocol,
    /// What it is needed for.
    pub purpose: &'static str,
}

/// Refuses the ports that a node of a cluster needs.
pub fn check_on_node(port: u16, protocol: Protocol) -> Result<(), OwnPort> {
    let purpose = match (port, protocol) {
        (CLUSTER_PORT, Protocol::Tcp) => "managers",
        (GOSSIP_PORT, Protocol::Tcp | Protocol::Udp) => "gossip between nodes",
        (IMAGE_PORT, Protocol::Tcp) => "transfers of images and volumes",
        (VXLAN_PORT | TUNNEL_PORT | INNER_PORT, Protocol::Udp) => "the networks of the cluster",
        _ => return Ok(()),
    };
    Err(OwnPort {
        port,
        protocol,
        purpose,
    })
}

/// Refuses the ports on which an HTTP ingress must not listen.
pub fn check_for_ingress(port: u16) -> Result<(), OwnPort> {
    if port == RESOLVER_PORT {
        return Err(OwnPort {
            port,
            protocol: Protocol::Tcp,
            purpose: "the names of containers",
        });
    }
    check_on_node(port, Protocol::Tcp)
}
