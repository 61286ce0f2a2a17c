//! Published ports that pass from Docker Swarm to this node without a pause.
//!
//! dockerd listens on the ports of its routing mesh, only to reserve them. A node does not forward
//! a port on which another process listens, unless a file in the run directory allows that.
//! Docker's rules still come first.

use std::path::PathBuf;
use std::{fs, io};

use network::nft::Nft;
use network::nft::table::{CLUSTER_TABLE, Datum};
use network::{Holder, Networks, Protocol};

use crate::table::PORTS;

/// Allows or forbids forwarding a port that dockerd holds, until the next reboot.
pub fn set_allowed(networks: &Networks, port: (Protocol, u16), is_allowed: bool) -> io::Result<()> {
    if is_allowed {
        fs::create_dir_all(networks.run_dir())?;
        fs::write(marker(networks, port), "")
    } else {
        sys::files::if_there(fs::remove_file(marker(networks, port))).map(drop)
    }
}

/// Whether this node may forward a port although `holder` listens on it.
pub fn is_allowed(networks: &Networks, port: (Protocol, u16), holder: &Holder) -> bool {
    matches!(holder, Holder::Process { command, .. } if command == "dockerd")
        && marker(networks, port).exists()
}

/// Whether the kernel has rules that forward a port to at least one task.
pub fn is_forwarded((protocol, number): (Protocol, u16)) -> network::Result<bool> {
    let key = vec![Datum::Protocol(protocol), Datum::Port(number)];
    Nft::open()?.has_key(CLUSTER_TABLE, PORTS, key)
}

fn marker(networks: &Networks, (protocol, number): (Protocol, u16)) -> PathBuf {
    networks
        .run_dir()
        .join(format!("takeover-{number}-{protocol}"))
}
