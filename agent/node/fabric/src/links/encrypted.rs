//! The encrypted transport: a WireGuard tunnel, and the VXLAN link within it.
//!
//! The VXLAN link is bound to the tunnel: its frames leave by that or not at all, whatever the
//! routes say. When the tunnel's link is deleted, the kernel deletes the VXLAN link too, and the
//! routes by it.

use network::netlink::Neighbour;
use network::transport::tunnel_mtu;

use super::*;
use crate::wireguard::{Peer, Wireguard};

const ALIAS: &str = "mini: the tunnel of encrypted networks";

/// The links of the encrypted transport.
pub(super) struct Encrypted {
    /// The index of the VXLAN link.
    link: u32,
    /// The index of the tunnel's link.
    tunnel: u32,
    peers: BTreeSet<Peer>,
}

impl Encrypted {
    /// Returns the indexes of the VXLAN link and of the tunnel.
    pub(super) fn indexes(&self) -> (u32, u32) {
        (self.link, self.tunnel)
    }
}

impl Links {
    /// Sets up the encrypted transport, if the fabric needs it.
    pub(super) fn encrypt(
        &mut self,
        programmed: &mut Programmed,
        plain: Plain,
        fabric: &Fabric,
    ) -> Result<()> {
        if !fabric.encrypts() {
            return Ok(());
        }
        let peers = peers(fabric);
        if let Some(encrypted) = programmed.encrypted.take() {
            if peers != encrypted.peers {
                Wireguard::open()?.configure(&self.key, &peers)?;
            }
            programmed.encrypted = Some(Encrypted { peers, ..encrypted });
            return Ok(());
        }
        let underlay = self.underlay(fabric.own.address)?;
        let own = fabric.own.address;
        let tunnel = self.tunnel(tunnel_mtu(underlay.link.mtu), own)?;
        Wireguard::open()?.configure(&self.key, &peers)?;
        let wanted = Vxlan {
            id: Transport::Encrypted.vni(),
            port: Transport::Encrypted.port(),
            local: Some(own),
            mac: Transport::Encrypted.mac_of(own),
            over: Some(tunnel),
        };
        let mtu = Transport::Encrypted.mtu(underlay.link.mtu);
        let link = self.set_up(Transport::Encrypted, &wanted, mtu, own, plain.ipv6)?;
        programmed
            .entries
            .extend(self.entries(Transport::Encrypted, link, Some(tunnel))?);
        let mut tunnelled = self.route.neighbours(plain.link, Some(tunnel))?;
        tunnelled.retain(|neighbour| matches!(neighbour, Neighbour::Fdb(..)));
        programmed
            .entries
            .extend(tunnelled.into_iter().map(Entry::Tunnelled));
        programmed.encrypted = Some(Encrypted {
            link,
            tunnel,
            peers,
        });
        Ok(())
    }

    /// Whether the links of the encrypted transport are there if they are needed, and as large as
    /// they can be.
    pub(super) fn is_encryption_current(
        &mut self,
        programmed: &Programmed,
        fabric: &Fabric,
        underlay_mtu: u32,
    ) -> Result<bool> {
        let Some(encrypted) = &programmed.encrypted else {
            return Ok(!fabric.encrypts());
        };
        let link = self.route.link(ENCRYPTED_LINK)?;
        let tunnel = self.route.link(TUNNEL_LINK)?;
        let (Some(link), Some(tunnel)) = (link, tunnel) else {
            return Ok(false);
        };
        Ok(fabric.encrypts()
            && (link.index, tunnel.index) == encrypted.indexes()
            && link.up
            && tunnel.up
            && link.mtu == Transport::Encrypted.mtu(underlay_mtu)
            && tunnel.mtu == tunnel_mtu(underlay_mtu))
    }

    /// Deletes the links of the encrypted transport.
    pub(super) fn unencrypt(&mut self) -> Result<()> {
        self.route.delete_link(ENCRYPTED_LINK)?;
        self.route.delete_link(TUNNEL_LINK)
    }

    /// Creates or changes the tunnel's link. Returns its index.
    fn tunnel(&mut self, mtu: u32, own: Ipv4Addr) -> Result<u32> {
        let found = self.route.link(TUNNEL_LINK)?;
        if let Some(other) = found.filter(|link| link.kind != "wireguard") {
            return Err(Error::Invalid {
                what: "link",
                value: TUNNEL_LINK.to_owned(),
                reason: format!(
                    "a link of this name exists and is a {}: rename or delete it",
                    other.kind
                ),
            });
        }

        if self.route.link(TUNNEL_LINK)?.is_none() {
            self.route.create_wireguard(TUNNEL_LINK, mtu)?;
        }
        let gone = || std::io::Error::from_raw_os_error(libc::ENODEV);
        let link = self.route.link(TUNNEL_LINK)?;
        let link = link.ok_or_else(|| Error::system("look up link", TUNNEL_LINK)(gone()))?;
        if link.mtu != mtu {
            self.route.set_mtu(TUNNEL_LINK, mtu)?;
        }
        sysctl::without_ipv6(TUNNEL_LINK)?;
        sysctl::any_source(TUNNEL_LINK)?;
        // The other hosts accept no other source from the tunnel, and behind NAT no link has it.
        self.set_address(&link, own)?;
        if !link.up || link.alias.as_deref() != Some(ALIAS) {
            self.route.set_up_as(TUNNEL_LINK, ALIAS)?;
        }
        Ok(link.index)
    }
}

/// The hosts that the tunnel leads to.
fn peers(fabric: &Fabric) -> BTreeSet<Peer> {
    let hosts = plan::peers(fabric, Transport::Encrypted).into_values();
    let peers = hosts.filter_map(|host| {
        Some(Peer {
            address: host.address,
            key: host.key?,
        })
    });
    peers.collect()
}
