//! A switch for hosts that are network namespaces: a bridge in a namespace of its own, which can
//! drop the packets between two of its ports.

use std::collections::BTreeSet;
use std::fs::File;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, OwnedFd};

use ipnet::Ipv4Net;

use crate::error::{Error, Result};
use crate::names::{check_link_name, mac_of};
use crate::netlink::{Link, Route, Veth};
use crate::netns::Netns;
use crate::nft::Nft;
use crate::nft::clause::Clause;
use crate::nft::table::{Chain, Datum, Element, Hook, HookPoint, NAME, Set, Table, Type};
use crate::nft::wire::Family;

/// A bridge in a network namespace of its own, by descriptors of that namespace: it is there as
/// long as the namespace.
pub struct Switch {
    netns: OwnedFd,
    route: Route,
    bridge: Link,
}

/// What is plugged into a [`Switch`]: a host's link, made together with its port.
#[derive(Debug)]
pub struct SwitchPort<'a> {
    /// The name of the port on the switch: 1 to 15 characters.
    pub port: &'a str,
    /// The host.
    pub netns: &'a OwnedFd,
    /// The name of the host's link, e.g. `eth0`.
    pub link: &'a str,
    /// The host's address.
    pub address: Ipv4Addr,
    /// The length of its prefix in bits.
    pub prefix_len: u8,
}

/// The two ends of a cable that a process has to carry frames over. Both are TAP devices.
#[derive(Debug)]
pub struct CableEnds {
    /// The host's link: a read returns a frame that the host sends.
    pub host: File,
    /// The port of the switch: a read returns a frame for the host.
    pub port: File,
}

const BRIDGE: &str = "switch";
/// Ethernet's MTU.
const MTU: u32 = 1500;
const CUT: &str = "cut";

impl Switch {
    /// Makes the bridge in `netns`, where there is none yet.
    pub fn create(netns: OwnedFd) -> Result<Switch> {
        let mut route = Route::open_in(&netns)?;
        route.create_bridge(BRIDGE, mac_of(Ipv4Addr::UNSPECIFIED), MTU)?;
        route.set_up(BRIDGE)?;
        Switch::find(netns, route)
    }

    /// The one that was made in `netns` before.
    pub fn open(netns: OwnedFd) -> Result<Switch> {
        let route = Route::open_in(&netns)?;
        Switch::find(netns, route)
    }

    fn find(netns: OwnedFd, mut route: Route) -> Result<Switch> {
        let absent = || std::io::Error::from_raw_os_error(libc::ENODEV);
        let bridge = route
            .link(BRIDGE)?
            .ok_or_else(|| Error::system("look up bridge", BRIDGE)(absent()))?;
        Ok(Switch {
            netns,
            route,
            bridge,
        })
    }

    /// Connects a host: a veth pair whose one end is a port here and whose other end is the host's
    /// link, with its address and up.
    pub fn plug(&mut self, plug: &SwitchPort<'_>) -> Result<()> {
        check_link_name(plug.port)?;
        check_link_name(plug.link)?;
        self.route.create_veth(&Veth {
            host_name: plug.port,
            bridge: &self.bridge,
            netns: plug.netns,
            name: plug.link,
            mac: mac_of(plug.address),
            mtu: MTU,
        })?;
        let mut host = Route::open_in(plug.netns)?;
        let absent = || std::io::Error::from_raw_os_error(libc::ENODEV);
        let link = host
            .link(plug.link)?
            .ok_or_else(|| Error::system("look up link", plug.link)(absent()))?;
        host.add_address(&link, plug.address, plug.prefix_len)?;
        host.set_up(plug.link)?;
        self.route.notice_carrier(plug.port)
    }

    /// Connects a host like [`Switch::plug`], but the caller carries the frames, and can delay or
    /// drop them.
    ///
    /// The host's TCP uses CUBIC on this link, as on most distributions. A kernel whose default is
    /// BBR would hide what losses do to transfers.
    pub fn plug_open(&mut self, plug: &SwitchPort<'_>) -> Result<CableEnds> {
        let tap = |netns: &OwnedFd, name: &str| {
            check_link_name(name)?;
            Netns::enter(netns, || {
                sys::tap::create(name).map_err(Error::system("create TAP device", name))
            })
        };
        let ends = CableEnds {
            host: tap(plug.netns, plug.link)?,
            port: tap(&self.netns, plug.port)?,
        };
        self.route.set_master(plug.port, &self.bridge)?;
        self.route.set_up(plug.port)?;

        let mut host = Route::open_in(plug.netns)?;
        host.set_mac(plug.link, mac_of(plug.address))?;
        let link = host.existing_link(plug.link)?;
        host.add_address(&link, plug.address, plug.prefix_len)?;
        host.set_up(plug.link)?;
        let subnet = Ipv4Net::new_assert(plug.address, plug.prefix_len);
        host.set_congestion_control(&link, subnet, "cubic")?;
        Ok(ends)
    }

    /// Silently drops all IPv4 packets between the ports of these pairs, in both directions.
    /// Earlier cuts that are not listed are removed.
    ///
    /// ARP still passes. Otherwise a host would get "no route to host" from its own kernel after
    /// three seconds, unlike in a partition behind a router.
    pub fn cut(&self, pairs: &BTreeSet<(String, String)>) -> Result<()> {
        let table = cut_table(pairs);
        Netns::enter(self.netns.as_fd(), || Nft::open()?.replace(&table))
    }
}

fn cut_table(pairs: &BTreeSet<(String, String)>) -> Table {
    let one_way = |from: &str, to: &str| Element {
        key: vec![Datum::Link(from.to_owned()), Datum::Link(to.to_owned())],
        value: vec![],
    };
    Table {
        family: Family::Bridge,
        name: NAME,
        sets: vec![Set {
            name: CUT,
            key: &[Type::Link, Type::Link],
            value: &[],
            timeout: None,
            elements: pairs
                .iter()
                .flat_map(|(a, b)| [one_way(a, b), one_way(b, a)])
                .collect(),
        }],
        chains: vec![Chain {
            name: "forward".into(),
            hook: Some(Hook {
                kind: "filter",
                point: HookPoint::Forward,
                priority: 0,
            }),
            rules: vec![vec![Clause::Ipv4, Clause::LinksIn(CUT), Clause::Drop]],
        }],
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{SocketAddr, TcpListener, TcpStream};
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_cut_holds_in_both_directions() {
        fn check(pairs: &[(&str, &str)], expected: &[&str]) {
            let pairs = pairs
                .iter()
                .map(|(a, b)| ((*a).to_owned(), (*b).to_owned()));
            let text = cut_table(&pairs.collect()).to_string();
            let elements = text.lines().filter(|line| line.contains(" . \""));
            let elements: Vec<_> = elements
                .map(|line| line.trim().trim_start_matches("elements = { "))
                .map(|line| line.trim_end_matches(" }").trim_end_matches(','))
                .collect();
            assert_eq!(elements, expected);
            assert!(text.contains("meta protocol ip iifname . oifname @cut drop"));
        }
        check(&[], &[]);
        check(&[("a", "b")], &[r#""a" . "b""#, r#""b" . "a""#]);
        check(
            &[("a", "b"), ("a", "c")],
            &[
                r#""a" . "b""#,
                r#""a" . "c""#,
                r#""b" . "a""#,
                r#""c" . "a""#,
            ],
        );
    }

    #[test]
    fn hosts_talk_until_they_are_cut_off_and_again_afterwards() {
        if !testkit::has(testkit::Need::Networking) {
            return;
        }
        let hosts = [Netns::create().unwrap(), Netns::create().unwrap()];
        let mut switch = Switch::create(Netns::create().unwrap()).unwrap();
        for (index, netns) in hosts.iter().enumerate() {
            let plug = SwitchPort {
                port: ["a", "b"][index],
                netns,
                link: "eth0",
                address: Ipv4Addr::new(192, 0, 2, 1 + index as u8),
                prefix_len: 24,
            };
            switch.plug(&plug).unwrap();
        }
        let server = Netns::enter(&hosts[1], || Ok(TcpListener::bind("0.0.0.0:7000").unwrap()));
        let server = server.unwrap();
        let target: SocketAddr = "192.0.2.2:7000".parse().unwrap();
        let call = |max_wait: u64| {
            let max_wait = Duration::from_millis(max_wait);
            Netns::enter(&hosts[0], || {
                Ok(TcpStream::connect_timeout(&target, max_wait))
            })
            .unwrap()
        };
        let mut caller = call(3000).unwrap();
        let mut called = server.accept().unwrap().0;
        let max_wait = Some(Duration::from_millis(300));
        called.set_read_timeout(max_wait).unwrap();
        let mut byte = [0];

        let pairs = BTreeSet::from([("a".to_owned(), "b".to_owned())]);
        switch.cut(&pairs).unwrap();
        let refused = call(300).unwrap_err();
        assert_eq!(refused.kind(), std::io::ErrorKind::TimedOut, "{refused}");
        caller.write_all(b"x").unwrap();
        let silence = called.read(&mut byte).unwrap_err();
        assert_eq!(silence.kind(), std::io::ErrorKind::WouldBlock, "{silence}");

        let switch = Switch::open(switch.netns).unwrap();
        switch.cut(&BTreeSet::new()).unwrap();
        called
            .set_read_timeout(Some(testkit::wait::timeout()))
            .unwrap();
        assert_eq!(called.read(&mut byte).unwrap(), 1, "what was sent arrives");
        call(3000).unwrap();
    }
}
