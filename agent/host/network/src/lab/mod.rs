//! For tests that need the kernel: hosts made of network namespaces, and small servers and clients
//! inside them.

mod faults;
mod firewalls;
mod kit;
mod names;
mod networks;
mod speed;

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::OwnedFd;
use std::process::Command;
use std::time::{Duration, Instant};

use crate::netlink::Route;
use crate::nft::Nft;
use crate::{Attachment, EndpointSpec, Netns, Networks, Options, PortMapping, Protocol};
pub(crate) use kit::in_own_netns;
use kit::*;

/// A host with a wire to another one, state directories of its own, and nothing else.
struct Host {
    netns: OwnedFd,
    /// The other host: 192.0.2.20, which knows no route to any endpoint.
    outside: OwnedFd,
    networks: Networks,
    roots: tempfile::TempDir,
}

const HOST: &str = "192.0.2.10";
const OUTSIDE: &str = "192.0.2.20";

impl Host {
    /// Creates a host with its wire. Returns `None` if skipped.
    fn new() -> Option<Host> {
        if !testkit::has(testkit::Need::Networking) {
            return None;
        }
        let netns = Netns::create().unwrap();
        let outside = Netns::create().unwrap();
        inside(&netns, || {
            let mut route = Route::open().unwrap();
            let mac = crate::names::mac_of(Ipv4Addr::new(192, 0, 2, 20));
            route
                .create_bridge(
                    "wire",
                    crate::names::mac_of(Ipv4Addr::new(192, 0, 2, 10)),
                    1400,
                )
                .unwrap();
            let wire = route.link("wire").unwrap().unwrap();
            let veth = crate::netlink::Veth {
                host_name: "port",
                bridge: &wire,
                netns: &outside,
                name: "eth0",
                mac,
                mtu: 1400,
            };
            route.create_veth(&veth).unwrap();
            route
                .add_address(&wire, HOST.parse::<Ipv4Addr>().unwrap(), 24)
                .unwrap();
            route.set_up("wire").unwrap();
            let outside: Ipv4Addr = OUTSIDE.parse().unwrap();
            assert!(route.add_default_route(outside, None).unwrap());
        });
        let mut route = Route::open_in(&outside).unwrap();
        let eth0 = route.link("eth0").unwrap().unwrap();
        route
            .add_address(&eth0, OUTSIDE.parse::<Ipv4Addr>().unwrap(), 24)
            .unwrap();
        route.set_up("eth0").unwrap();
        inside(&netns, || {
            let mut route = Route::open().unwrap();
            route.notice_carrier("port").unwrap();
            route.notice_carrier("wire").unwrap();
        });
        let roots = tempfile::tempdir().unwrap();
        let networks = open_networks(roots.path(), Vec::new());
        Some(Host {
            netns,
            outside,
            networks,
            roots,
        })
    }

    /// Runs `work` on the host.
    fn on<T: Send>(&self, work: impl FnOnce(&Networks) -> T + Send) -> T {
        inside(&self.netns, || work(&self.networks))
    }

    fn connect(&self, id: &str, network: &str, ports: &[PortMapping]) -> (OwnedFd, Attachment) {
        let netns = Netns::create().unwrap();
        let attachment = self
            .on(|networks| networks.connect(&spec(id, &netns, network, ports)))
            .unwrap();
        (netns, attachment)
    }

    /// What a test may not leave behind: links, the table, records, leases, the sysctl.
    fn assert_clean(&self) {
        self.on(|networks| {
            // A link dies a little after its namespace.
            let mut wait = testkit::Wait::start();
            loop {
                let mut links: Vec<String> = Route::open()
                    .unwrap()
                    .links()
                    .unwrap()
                    .into_iter()
                    .map(|l| l.name)
                    .collect();
                links.retain(|name| {
                    !["lo", "wire", "port", "ifb0", "ifb1"].contains(&name.as_str())
                });
                if links.is_empty() {
                    break;
                }
                assert!(wait.pause(), "links are left: {links:?}");
            }
            assert!(!Nft::open().unwrap().exists().unwrap(), "the table is left");
            assert_eq!(networks.endpoints().unwrap(), []);
            assert_eq!(networks.state.leases().unwrap(), []);
            assert_eq!(
                std::fs::read_to_string("/proc/sys/net/ipv4/ip_forward")
                    .unwrap()
                    .trim(),
                "0"
            );
        });
    }
}
