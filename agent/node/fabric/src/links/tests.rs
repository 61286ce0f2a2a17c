//! The entries for the VXLAN links, as text.

use std::collections::{BTreeMap, BTreeSet};

use ipnet::IpNet;

use super::plan::{self, Entry, return_mark};
use super::*;
use crate::table::samples::with_ipv6;
use crate::{Overlay, PublicKey};

fn fabric(slices: &[(&str, u32)], peers: &[u32]) -> Fabric {
    let host = |number: u32| Host {
        number,
        address: Ipv4Addr::from(0xc000_0200 + number),
        key: None,
        tunnelled: false,
    };
    let front = Overlay {
        isolated: false,
        subnet: "10.20.0.0/16".parse().unwrap(),
        ipv6: None,
        internal: false,
        encrypted: false,
        slices: slices
            .iter()
            .map(|(slice, host)| (slice.parse().unwrap(), *host))
            .collect(),
        bridge: None,
        closed: Default::default(),
    };
    Fabric {
        own: host(1),
        peers: peers
            .iter()
            .map(|number| (*number, host(*number)))
            .collect(),
        networks: [("front".to_owned(), front)].into(),
        services: BTreeMap::new(),
        silent: Default::default(),
        lost: Default::default(),
        callers: BTreeMap::new(),
    }
}

fn words(entry: &Entry) -> String {
    match entry {
        Entry::Neighbour(transport, neighbour) => format!("{neighbour} by {}", transport.link()),
        Entry::Tunnelled(neighbour) => format!("{neighbour} through the tunnel"),
        Entry::Route(transport, route) => format!("{route} by {}", transport.link()),
        Entry::Rule(rule) => rule.to_string(),
    }
}

#[test]
fn entries_of_hosts_and_slices() {
    fn check(fabric: &Fabric, without: &[&str], expected: &[&str]) {
        let entries = plan::entries(
            fabric,
            &[Transport::Plain],
            &without.iter().copied().collect(),
        );
        let found: Vec<String> = entries.iter().map(words).collect();
        assert_eq!(found, expected);
    }
    let own = [("10.20.1.0/24", 1)];
    check(&fabric(&own, &[]), &[], &[]);
    // Nothing for the host itself, for a host that isn't known, and for a network that can't be
    // routed.
    check(&fabric(&own, &[1]), &[], &[]);
    let rules = [
        "900: not from all fwmark 0x6d000000/0xffe00000 goto 902",
        "901: from all fwmark 0x6d000002/0xffffffff lookup 1828716546",
        "902: from all nop",
    ];
    let host = [
        "02:4d:c0:00:02:02 on host 192.0.2.2 by mini-vx",
        "192.0.2.2 with 02:4d:c0:00:02:02 by mini-vx",
        "to 0.0.0.0/0 via 192.0.2.2 in table 1828716546 by mini-vx",
    ];
    let slices = [
        ("10.20.1.0/24", 1),
        ("10.20.2.0/24", 2),
        ("10.20.3.0/24", 3),
    ];
    let route = "to 10.20.2.0/24 via 192.0.2.2 by mini-vx";
    let fabric = fabric(&slices, &[2]);
    check(&fabric, &[], &[&host[..], &[route], &rules[..]].concat());
    check(&fabric, &["front"], &[&host[..], &rules[..]].concat());
}

#[test]
fn entries_of_the_encrypted_transport() {
    let slices = [
        ("10.20.1.0/24", 1),
        ("10.20.2.0/24", 2),
        ("10.20.3.0/24", 3),
    ];
    let mut fabric = fabric(&slices, &[2, 3]);
    fabric.networks.get_mut("front").unwrap().encrypted = true;
    // The key of host 3 is not known: nothing is sent to it.
    fabric.peers.get_mut(&2).unwrap().key = Some(PublicKey([7; 32]));
    let of = |transports: &[Transport], by: &str| {
        let entries = plan::entries(&fabric, transports, &BTreeSet::new());
        let words = entries
            .iter()
            .map(words)
            .filter(|entry| entry.ends_with(by));
        words.collect::<Vec<_>>()
    };
    let encrypted = [
        "02:57:c0:00:02:02 on host 192.0.2.2 by mini-vxe",
        "192.0.2.2 with 02:57:c0:00:02:02 by mini-vxe",
        "to 0.0.0.0/0 via 192.0.2.2 in table 1829765122 by mini-vxe",
        "to 10.20.2.0/24 via 192.0.2.2 by mini-vxe",
    ];
    assert_eq!(of(&Transport::ALL, " by mini-vxe"), encrypted);
    assert_eq!(
        of(&[Transport::Plain], " by mini-vxe"),
        Vec::<String>::new()
    );
    // Nothing leads there unencrypted, whether it can be encrypted or not.
    for transports in [&Transport::ALL[..], &Transport::ALL[..1]] {
        assert!(
            of(transports, " by mini-vx")
                .iter()
                .all(|entry| !entry.contains("10.20."))
        );
    }
}

#[test]
fn marks_are_hosts() {
    fn check(transport: Transport, host: u32, expected: u32) {
        assert_eq!(return_mark(transport, host), expected);
        assert_eq!(expected & plan::RETURN_MASK, plan::RETURN_MARK);
        assert_eq!(
            expected & plan::TRANSPORT_MASK,
            plan::return_marks(transport)
        );
    }
    check(Transport::Plain, 1, 0x6d00_0001);
    check(Transport::Plain, (1 << 20) - 1, 0x6d0f_ffff);
    check(Transport::Encrypted, 1, 0x6d10_0001);
    check(Transport::Encrypted, (1 << 20) - 1, 0x6d1f_ffff);
}

#[test]
fn ranges_in_use_are_refused_where_nobody_has_endpoints() {
    fn check(here: &[&str], used: &[&str], expected: bool) {
        let here: BTreeSet<String> = here.iter().map(|id| (*id).to_owned()).collect();
        let used: Vec<(IpNet, String)> = used
            .iter()
            .map(|range| (range.parse().unwrap(), "a route of this host".to_owned()))
            .collect();
        let refused = plan::overlaps(&with_ipv6(fabric(&[], &[])), &here, &used);
        let ids: Vec<&str> = refused.iter().map(|(id, _)| id.as_str()).collect();
        assert_eq!(ids == ["front"], expected, "{refused:?}");
    }
    check(&[], &[], false);
    check(&[], &["10.21.0.0/16", "192.0.2.0/24"], false);
    check(&[], &["10.20.7.0/24"], true);
    check(&[], &["10.0.0.0/8"], true);
    check(&["front"], &["10.20.7.0/24"], false);
    check(&["back"], &["10.20.7.0/24"], true);
    check(&[], &["fd00:14::a14:700/120"], true);
    check(&[], &["fd00:14::/64"], true);
    check(&[], &["fd00:15::/64", "fd00:14::a15:0/112"], false);
}

#[test]
fn slices_of_one_host() {
    let fabric = fabric(
        &[
            ("10.20.1.0/24", 1),
            ("10.20.2.0/24", 2),
            ("10.20.9.0/28", 1),
        ],
        &[2],
    );
    let check = |host: u32, expected: &[&str]| {
        let found = plan::slices(&fabric, host);
        let found: Vec<String> = found["front"].iter().map(ToString::to_string).collect();
        assert_eq!(found, expected, "host {host}");
    };
    check(1, &["10.20.1.0/24", "10.20.9.0/28"]);
    check(2, &["10.20.2.0/24"]);
    check(3, &[]);
}

#[test]
fn frames_to_a_host_on_a_public_path_take_the_tunnel_or_no_way_at_all() {
    let mut fabric = fabric(&[], &[2, 3]);
    fabric.peers.get_mut(&3).unwrap().tunnelled = true;
    let wanted = plan::entries(&fabric, &[Transport::Plain], &BTreeSet::new());
    let forwarding: Vec<String> = wanted
        .iter()
        .map(words)
        .filter(|entry| entry.contains("on host"))
        .collect();
    assert_eq!(
        forwarding,
        [
            "02:4d:c0:00:02:02 on host 192.0.2.2 by mini-vx",
            "02:4d:c0:00:02:03 on host 192.0.2.3 through the tunnel"
        ]
    );
    let requests = |encrypted| {
        let links = LinkIndexes {
            plain: 1,
            encrypted,
        };
        plan::changes(&wanted, &BTreeSet::new(), links).len()
    };
    assert_eq!(requests(Some((2, 3))), wanted.len());
    assert_eq!(requests(None), wanted.len() - 1);
}
