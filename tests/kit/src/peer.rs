//! A second machine on the network of a host.

use std::process::Command;

use crate::host::Host;
use crate::namespaces::Namespaces;

/// A network namespace connected to a host by a veth pair. The host is `192.0.2.1`, the peer
/// `192.0.2.2`.
#[derive(Debug)]
pub struct Peer {
    namespaces: Namespaces,
}

impl Peer {
    /// The host's address on this link.
    pub const HOST: &'static str = "192.0.2.1";
    /// The peer's address on this link.
    pub const ADDRESS: &'static str = "192.0.2.2";

    /// Connects a new peer to `host`, as its default gateway.
    pub fn join(host: &Host) -> Peer {
        let namespaces = Namespaces::new();
        let target = namespaces.net_path();
        host.namespaces().enter(|| {
            ip(&format!(
                "link add wire0 type veth peer name wire1 netns {}",
                target.display()
            ));
            ip("address add 192.0.2.1/24 dev wire0");
            ip("link set wire0 up");
            ip("route add default via 192.0.2.2");
        });
        namespaces.enter(|| {
            ip("address add 192.0.2.2/24 dev wire1");
            ip("link set wire1 up");
        });
        Peer { namespaces }
    }

    /// The namespaces of the peer.
    pub fn namespaces(&self) -> &Namespaces {
        &self.namespaces
    }

    /// Adds a route on the peer to `subnet`, through the host.
    pub fn route_through_host(&self, subnet: &str) {
        self.namespaces
            .enter(|| ip(&format!("route add {subnet} via 192.0.2.1")));
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        self.namespaces.enter(|| {
            let _ = Command::new("ip")
                .args(["link", "delete", "wire1"])
                .status();
        });
    }
}

fn ip(line: &str) {
    let status = Command::new("ip")
        .args(line.split(' '))
        .status()
        .expect("ip (iproute2) runs");
    assert!(status.success(), "ip {line}");
}
