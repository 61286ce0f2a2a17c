//! Networks that hosts share, beneath the table that balances: hosts are namespaces on a switch,
//! endpoints reach each other.

mod changes;
mod reach;

use std::collections::BTreeMap;

use ipnet::Ipv4Net;
use network::transport::VXLAN_LINK;
use network::{
    Driver, ErrorKind, Network, NetworkSpec, OverlaySpec, Switch, SwitchPort, overlay_bridge,
};
use rustix::net::sockopt::{Ipv4PathMtuDiscovery, set_ip_mtu_discover};
use testkit::wait;

use super::*;
use crate::links::Links;
use crate::{Fabric, Overlay};

/// Hosts on a switch, numbered from 1: host N has the address 192.0.2.N and the N-th /24 of each
/// network's range.
struct Hosts {
    all: Vec<Member>,
    fabric: Fabric,
    _switch: Switch,
}

struct Member {
    netns: OwnedFd,
    networks: Networks,
    links: Links,
    roots: tempfile::TempDir,
}

const FRONT: (&str, &str) = ("front", "10.20.0.0/16");
const BACK: (&str, &str) = ("back", "10.21.0.0/16");
/// Less than the switch's MTU, so that tests can tell which of the two is used.
const MTU: u32 = 1400;

impl Hosts {
    fn new(count: u32) -> Option<Hosts> {
        if !testkit::has(testkit::Need::Networking) {
            return None;
        }
        let mut switch = Switch::create(Netns::create().unwrap()).unwrap();
        let mut all = Vec::new();
        for number in 1..=count {
            let netns = Netns::create().unwrap();
            switch
                .plug(&SwitchPort {
                    port: &format!("port{number}"),
                    netns: &netns,
                    link: "eth0",
                    address: address(number),
                    prefix_len: 24,
                })
                .unwrap();
            Route::open_in(&netns)
                .unwrap()
                .set_mtu("eth0", MTU)
                .unwrap();
            let roots = tempfile::tempdir().unwrap();
            let networks = open_networks(roots.path(), Vec::new());
            all.push(Member {
                links: inside(&netns, || Links::open(&networks, KEY).unwrap()),
                netns,
                networks,
                roots,
            });
        }
        let mut hosts = Hosts {
            all,
            fabric: fabric_of(count, &[FRONT, BACK]),
            _switch: switch,
        };
        for number in 1..=count {
            hosts.program(number);
        }
        Some(hosts)
    }

    fn host(&mut self, number: u32) -> &mut Member {
        &mut self.all[number as usize - 1]
    }

    /// Programs a host; returns warnings.
    fn program(&mut self, number: u32) -> Vec<String> {
        let fabric = seen_by(&self.fabric, number);
        let host = self.host(number);
        let links = &mut host.links;
        inside(&host.netns, || links.program(&fabric).unwrap())
    }

    fn resync(&mut self, number: u32) -> Vec<String> {
        let fabric = seen_by(&self.fabric, number);
        let host = self.host(number);
        let links = &mut host.links;
        inside(&host.netns, || links.resync(&fabric).unwrap())
    }

    /// Defines a network on a host, with that host's slices.
    fn put(&mut self, number: u32, change: &dyn Fn(&mut OverlaySpec)) -> network::Result<Network> {
        let network = &self.fabric.networks["front"];
        let slices = network.slices.iter().filter(|(_, of)| **of == number);
        let mut spec = OverlaySpec {
            isolated: false,
            id: "front".into(),
            name: "front".into(),
            subnet: network.subnet,
            slices: slices.map(|(slice, _)| *slice).collect(),
            ipv6: network.ipv6,
            internal: false,
            attachable: false,
            encrypted: network.encrypted,
            mtu: None,
            labels: BTreeMap::new(),
        };
        change(&mut spec);
        let host = self.host(number);
        inside(&host.netns, || host.networks.put_overlay(&spec))
    }

    /// Connects an endpoint to a network that is known on the host.
    fn connect(
        &mut self,
        number: u32,
        id: &str,
        network: &str,
        ifname: &str,
        netns: &OwnedFd,
    ) -> Attachment {
        let host = self.host(number);
        let mut spec = spec(id, netns, network, &[]);
        spec.of_cluster = true;
        spec.ifname = ifname;
        inside(&host.netns, || host.networks.connect(&spec).unwrap())
    }

    /// An endpoint of its own on network `front` of a host.
    fn endpoint(&mut self, number: u32, id: &str) -> (OwnedFd, Attachment) {
        self.put(number, &|_| {}).unwrap();
        let netns = Netns::create().unwrap();
        let attachment = self.connect(number, id, "front", "eth0", &netns);
        (netns, attachment)
    }

    fn output(&self, number: u32, command: &str) -> String {
        let host = &self.all[number as usize - 1];
        let output = inside(&host.netns, || {
            Command::new("sh").args(["-c", command]).output().unwrap()
        });
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Returns all that is programmed on a host, as text.
    fn state(&self, number: u32) -> String {
        self.output(
            number,
            "ip -d link show type vxlan; ip -d link show type bridge | grep -v -e timer -e gc_; ip -4 address; ip route show table all; \
             ip rule; ip neigh show dev mini-vx; bridge fdb show dev mini-vx",
        )
    }

    /// Takes everything down, and checks that nothing stays.
    fn end(mut self, ids: &[&str]) {
        for host in &mut self.all {
            let networks = &host.networks;
            let links = &mut host.links;
            inside(&host.netns, || {
                for id in ids {
                    networks.disconnect(id).unwrap();
                }
                links.remove().unwrap();
                links.remove().unwrap();
                let mut overlays = networks.list().unwrap();
                overlays.retain(|network| network.driver == Driver::Overlay);
                for network in overlays {
                    networks.remove(&network.name).unwrap();
                }
                let is_left = Nft::open().unwrap().has_table(Family::Ip, "mini").unwrap();
                assert!(!is_left, "the table is left");
            });
            let leases = std::fs::read_dir(host.roots.path().join("run/network/leases"));
            assert_eq!(leases.map_or(0, Iterator::count), 0, "leases are left");
        }
        for number in 1..=self.all.len() as u32 {
            let mut wait = testkit::Wait::start();
            loop {
                let left = self.output(number, "ip -o link | grep -e mini -e ': mv'");
                if left.is_empty() {
                    break;
                }
                assert!(wait.pause(), "links are left: {left}");
            }
            let rules = self.output(number, "ip rule; ip route show table all");
            assert!(
                !rules.contains("proto 109") && !rules.contains("90"),
                "{rules}"
            );
            let settings = self.output(
                number,
                "cat /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv4/conf/all/send_redirects",
            );
            assert_eq!(settings, "0\n1\n");
        }
    }
}

fn address(number: u32) -> Ipv4Addr {
    Ipv4Addr::from(u32::from(Ipv4Addr::new(192, 0, 2, 0)) + number)
}

fn member(number: u32) -> crate::Host {
    crate::Host {
        number,
        address: address(number),
        key: None,
        tunnelled: false,
    }
}

fn fabric_of(count: u32, networks: &[(&str, &str)]) -> Fabric {
    let overlay = |range: &str| {
        let subnet: Ipv4Net = range.parse().unwrap();
        let slice = |number: u32| {
            Ipv4Net::new(
                Ipv4Addr::from(u32::from(subnet.network()) + number * 256),
                24,
            )
        };
        Overlay {
            isolated: false,
            subnet,
            ipv6: None,
            internal: false,
            encrypted: false,
            slices: (1..=count)
                .map(|number| (slice(number).unwrap(), number))
                .collect(),
            bridge: None,
            closed: Default::default(),
        }
    };
    Fabric {
        own: member(1),
        peers: (1..=count).map(|number| (number, member(number))).collect(),
        networks: networks
            .iter()
            .map(|(id, range)| ((*id).to_owned(), overlay(range)))
            .collect(),
        services: BTreeMap::new(),
        silent: Default::default(),
        lost: Default::default(),
        callers: BTreeMap::new(),
    }
}

/// Returns a fabric as the host with this number sees it.
fn seen_by(fabric: &Fabric, number: u32) -> Fabric {
    let mut seen = fabric.clone();
    seen.own = member(number);
    seen.peers.remove(&number);
    for (id, network) in &mut seen.networks {
        let is_here = network.slices.values().any(|host| *host == number);
        network.bridge = is_here.then(|| overlay_bridge(id));
    }
    seen
}

/// Checks that an unfragmented message of this size is answered.
fn fits(from: &OwnedFd, to: &str, size: usize) -> std::io::Result<usize> {
    inside(from, || {
        let socket = UdpSocket::bind("0.0.0.0:0")?;
        set_ip_mtu_discover(&socket, Ipv4PathMtuDiscovery::DO)?;
        socket.set_read_timeout(Some(wait::timeout()))?;
        socket.connect(to)?;
        socket.send(&vec![0; size])?;
        socket.recv(&mut [0; 100])
    })
}
