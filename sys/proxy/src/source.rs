//! The address from which the proxy speaks for a client.

use std::net::{IpAddr, Ipv4Addr};

/// The source of what is forwarded for clients other than those on the loopback. The host's
/// nftables replace it, so that a server doesn't take these clients for the host itself.
pub const EXTERNAL_SOURCE: Ipv4Addr = Ipv4Addr::new(127, 127, 0, 1);

/// Returns the address to bind for a client.
pub(crate) fn of(client: IpAddr) -> Ipv4Addr {
    if client.is_loopback() {
        Ipv4Addr::UNSPECIFIED
    } else {
        EXTERNAL_SOURCE
    }
}
