//! The ways on which the packets of tasks go to other nodes, so that they can be probed.

use std::net::Ipv4Addr;

use fabric::Fabric;
use network::netlink::Route;
use network::transport::{TUNNEL_PORT, Transport};

use super::AssignedState;

/// A VXLAN link that leads to another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OverlayPath {
    /// The address of that node.
    pub peer: Ipv4Addr,
    /// The name of the link.
    pub link: &'static str,
    /// The UDP port that its packets have between the nodes.
    pub port: u16,
    /// The largest packet that tasks send on it, in bytes.
    pub mtu: u16,
}

impl OverlayPath {
    /// The UDP ports that such paths can have.
    pub fn ports() -> Vec<u16> {
        vec![Transport::Plain.port(), TUNNEL_PORT]
    }
}

impl AssignedState {
    /// Returns the paths of a fabric. Their MTUs are those that the networks ask for, or unlimited.
    pub(super) fn paths(&self, fabric: &Fabric) -> Vec<OverlayPath> {
        let mut paths = Vec::new();
        for transport in Transport::ALL {
            let networks = fabric
                .networks
                .keys()
                .filter_map(|id| self.networks.get(id));
            let mtus = networks
                .filter(|network| Transport::of(network.spec.encrypted) == transport)
                .map(|network| network.spec.mtu().and_then(|mtu| u16::try_from(mtu).ok()));
            let Some(mtu) = mtus.map(|mtu| mtu.unwrap_or(u16::MAX)).max() else {
                continue;
            };
            let is_encrypted = transport == Transport::Encrypted;
            let peers = fabric.peers.values();
            paths.extend(
                peers
                    .filter(|peer| !is_encrypted || peer.key.is_some())
                    .map(|peer| OverlayPath {
                        peer: peer.address,
                        link: transport.link(),
                        port: if is_encrypted || peer.tunnelled {
                            TUNNEL_PORT
                        } else {
                            transport.port()
                        },
                        mtu,
                    }),
            );
        }
        paths
    }
}

/// Lowers the MTUs of paths to those of their links, and leaves out the paths without a link.
pub(crate) fn limit_to_links(mut paths: Vec<OverlayPath>) -> Vec<OverlayPath> {
    for name in Transport::ALL.map(Transport::link) {
        if paths.iter().all(|path| path.link != name) {
            continue;
        }
        match Route::open().and_then(|mut route| route.link(name)) {
            Ok(Some(link)) => {
                let limit = u16::try_from(link.mtu).unwrap_or(u16::MAX);
                for path in paths.iter_mut().filter(|path| path.link == name) {
                    path.mtu = path.mtu.min(limit);
                }
            }
            // Programming the network reports this.
            Ok(None) | Err(_) => paths.retain(|path| path.link != name),
        }
    }
    paths
}
