//! The table of given fabrics, as text; the kernel's reading of the same.

use std::collections::{BTreeMap, BTreeSet};

use network::Protocol;
use network::nft::table::Table;
use proptest::prelude::*;

use super::samples::*;
use crate::model::{Backend, Fabric, PublishedPort, Service};
use crate::table;

mod kernel;

fn table_of(fabric: &Fabric) -> Table {
    table::of(fabric, &BTreeSet::new())
}

/// The part of a table between two lines.
fn part(text: &str, name: &str) -> String {
    let mut lines = text
        .lines()
        .skip_while(|line| *line != format!("\t{name} {{"));
    lines
        .next()
        .unwrap_or_else(|| panic!("no {name} in {text}"));
    let lines = lines.take_while(|line| *line != "\t}");
    lines.map(|line| format!("{}\n", line.trim())).collect()
}

#[test]
fn the_table_of_three_hosts() {
    let text = table_of(&three_hosts()).to_string();
    let check = |name: &str, expected: &str| {
        let expected: String = expected
            .lines()
            .map(|line| format!("{}\n", line.trim()))
            .collect();
        assert_eq!(part(&text, name), expected, "{name}");
    };
    check(
        "set inside",
        r#"type ifname . ifname
        elements = { "mini-a" . "mini-a",
        "mini-a" . "mini-vx",
        "mini-b" . "mini-b",
        "mini-b" . "mini-vx",
        "mini-vx" . "mini-a",
        "mini-vx" . "mini-b" }"#,
    );
    check(
        "set subnets",
        "type ipv4_addr
        flags interval
        elements = { 10.20.0.0/15,
        10.22.0.0/16 }",
    );
    check(
        "set outgoing",
        "type ipv4_addr
        flags interval
        elements = { 10.20.0.0/16,
        10.22.0.0/16 }",
    );
    check(
        "map zones",
        "typeof ether saddr : ct zone
        elements = { 02:4d:c0:00:02:02 : 2,
        02:4d:c0:00:02:03 : 3 }",
    );
    check(
        "map marks",
        "type ether_addr : mark
        elements = { 02:4d:c0:00:02:02 : 0x6d000002,
        02:4d:c0:00:02:03 : 0x6d000003 }",
    );
    check(
        "map vips",
        "type ipv4_addr : verdict\nelements = { 10.20.0.3 : goto vip-2 }",
    );
    check(
        "map backends",
        "typeof ip daddr . numgen random mod 2 : ip daddr
        elements = { 10.20.0.3 . 0 : 10.20.1.2,
        10.20.0.3 . 1 : 10.20.2.2 }",
    );
    check(
        "map ports",
        "type inet_proto . inet_service : verdict\nelements = { tcp . 8080 : goto port-2 }",
    );
    check(
        "map targets",
        "typeof meta l4proto . th dport . numgen random mod 2 : ip daddr . th dport
        elements = { tcp . 8080 . 0 : 10.20.1.2 . 80,
        tcp . 8080 . 1 : 10.20.2.2 . 80 }",
    );
    check(
        "set refused_vips",
        "type ipv4_addr\nelements = { 10.20.0.4,\n10.21.0.4 }",
    );
    check(
        "set refused_ports",
        "type inet_proto . inet_service\nelements = { udp . 5353 }",
    );
    check(
        "set itself",
        "type ipv4_addr . ipv4_addr
        elements = { 10.20.1.2 . 10.20.1.2,
        10.20.1.3 . 10.20.1.3,
        192.0.2.2 . 10.20.2.2 }",
    );
    check(
        "chain guard",
        r#"type filter hook prerouting priority raw; policy accept;
        ip daddr 192.0.2.1 udp dport 4789 @th,96,24 0x6d696e iifname != "mini*" notrack accept
        ip daddr 127.0.0.0/8 iifname != "lo" drop
        ip saddr 127.0.0.0/8 iifname != "lo" drop
        iifname "mini-vx" jump from-hosts"#,
    );
    check(
        "chain arrive",
        r#"type filter hook prerouting priority mangle; policy accept;
        iifname vmap @sources
        ct state established,related accept
        ct state untracked accept
        ct state new ip daddr @departed drop
        iifname "mini-vx" ct mark set ether saddr map @marks
        iifname vmap @destinations
        iifname @bridges ip daddr @refused_vips jump refuse"#,
    );
    check(
        "chain input",
        r#"type filter hook input priority filter; policy accept;
        udp dport 4789 iifname "mini*" drop
        udp dport 4789 @th,96,24 0x6d696e ip saddr != @hosts drop
        tcp flags rst,ack / fin,syn,rst,ack tcp sequence 0 ip saddr . ip saddr @itself jump shield"#,
    );
    check(
        "chain from-hosts",
        "ct original zone set ether saddr map @zones accept
        drop",
    );
    check(
        "set hosts",
        "type ipv4_addr\nelements = { 192.0.2.2,\n192.0.2.3 }",
    );
    check(
        "chain carry",
        r"type filter hook output priority raw; policy accept;
        ip saddr 192.0.2.1 udp dport 4789 @th,96,24 0x6d696e notrack
        meta priority 6d69:0 accept
        udp dport 4789 @th,96,24 0x6d696e drop
        udp dport 4789 meta skuid != 0 drop",
    );
    check(
        "chain balance",
        "type nat hook prerouting priority dstnat + 1; policy accept;
        iifname @bridges ip daddr vmap @vips
        fib daddr type local meta l4proto . th dport @refused_ports jump refuse
        fib daddr type local meta l4proto . th dport vmap @ports",
    );
    check(
        "chain forward",
        r#"type filter hook forward priority filter; policy accept;
        udp dport 4789 ip daddr @hosts ip saddr != @hosts drop
        udp dport 4789 iifname "mini*" oifname != "mini*" drop
        tcp flags rst,ack / fin,syn,rst,ack tcp sequence 0 ip saddr . ip saddr @itself jump shield
        ct state established,related accept
        iifname @links ct state invalid drop
        iifname != @links oifname @links ip saddr @subnets drop
        iifname "mini-b" ip daddr != 10.21.0.0/16 drop
        oifname "mini-b" ip saddr != 10.21.0.0/16 drop
        iifname "mini-vx" oifname @bridges oifname . ct mark != @members jump visitors
        iifname . oifname @inside accept
        oifname @links ct status ! dnat drop
        iifname "mini-vx" ct status ! dnat drop
        oifname != @links ip daddr @subnets drop"#,
    );
    check(
        "chain postrouting",
        r#"type nat hook postrouting priority srcnat; policy accept;
        ip saddr 127.127.0.1 oifname != "lo" snat to 240.0.0.1
        ip saddr . ip daddr @itself masquerade
        ip saddr 127.0.0.0/8 oifname @links masquerade
        oifname != @links oifname != "lo" ip saddr @outgoing masquerade"#,
    );
    check(
        "chain from-mini-a",
        "ct mark & 0xffe00000 == 0x6d000000 meta mark set ct mark
        ip saddr 10.20.1.0/24 return
        drop",
    );
    check(
        "chain to-mini-a",
        "ip daddr 10.20.0.0/16 return\nip daddr @subnets drop",
    );
    check("chain to-mini-b", "ip daddr 10.21.0.0/16 return\ndrop");
    check(
        "chain vip-2",
        "dnat to ip daddr . numgen random mod 2 map @backends
        dnat to ip daddr . numgen random mod 1 map @backends",
    );
    check(
        "chain port-2",
        "dnat to meta l4proto . th dport . numgen random mod 2 map @targets
        dnat to meta l4proto . th dport . numgen random mod 1 map @targets",
    );
}

#[test]
fn encrypted_traffic_takes_no_other_path() {
    let text = table_of(&encrypted()).to_string();
    let check = |name: &str, expected: &str| {
        let expected: String = expected
            .lines()
            .map(|line| format!("{}\n", line.trim()))
            .collect();
        assert_eq!(part(&text, name), expected, "{name}");
    };
    check(
        "set encrypted",
        "type ipv4_addr
        flags interval
        elements = { 10.20.0.0/16 }",
    );
    check(
        "set encrypted_links",
        r#"type ifname
        elements = { "lo",
        "mini-a",
        "mini-vxe" }"#,
    );
    check(
        "set inside",
        r#"type ifname . ifname
        elements = { "mini-a" . "mini-a",
        "mini-a" . "mini-vxe",
        "mini-b" . "mini-b",
        "mini-b" . "mini-vx",
        "mini-vx" . "mini-b",
        "mini-vxe" . "mini-a" }"#,
    );
    check(
        "map marks",
        "type ether_addr : mark
        elements = { 02:4d:c0:00:02:02 : 0x6d000002,
        02:4d:c0:00:02:03 : 0x6d000003,
        02:57:c0:00:02:02 : 0x6d100002 }",
    );
    check(
        "chain guard",
        r#"type filter hook prerouting priority raw; policy accept;
        ip daddr 192.0.2.1 udp dport 4789 @th,96,24 0x6d696e iifname != "mini*" notrack accept
        ip daddr 127.0.0.0/8 iifname != "lo" drop
        ip saddr 127.0.0.0/8 iifname != "lo" drop
        iifname "mini-wg" udp dport 7948 accept
        iifname "mini-wg" drop
        iifname != @encrypted_links ip saddr @encrypted drop
        iifname != @encrypted_links ip daddr @encrypted drop
        iifname "mini-vx" jump from-hosts
        iifname "mini-vxe" jump from-hosts"#,
    );
    check(
        "chain input",
        r#"type filter hook input priority filter; policy accept;
        udp dport 4789 iifname "mini*" drop
        udp dport 4789 @th,96,24 0x6d696e ip saddr != @hosts drop
        udp dport 7948 iifname != "mini-wg" drop
        tcp flags rst,ack / fin,syn,rst,ack tcp sequence 0 ip saddr . ip saddr @itself jump shield"#,
    );
    check(
        "chain leave",
        r#"type filter hook postrouting priority mangle; policy accept;
        ct state new ip daddr @departed drop
        meta oifkind "vxlan" meta priority set 6d69:0
        ip daddr @encrypted oifname != @encrypted_links drop
        meta mark & 0xfff00000 == 0x6d100000 oifname != "mini-vxe" drop
        ip saddr 192.0.2.1 udp dport 7948 oifname != "mini-wg" drop
        meta mark & 0xffe00000 == 0x6d000000 meta mark set 0x00000000"#,
    );
    let plain = table_of(&three_hosts()).to_string();
    assert!(!plain.contains("encrypted") && !plain.contains("mini-wg"));
}

#[test]
fn backends_that_get_new_connections() {
    fn check(backends: &[(u32, bool)], prefer_local: bool, expected: &[&str]) {
        check_with(backends, &[], prefer_local, expected);
    }
    fn check_with(backends: &[(u32, bool)], silent: &[u32], prefer_local: bool, expected: &[&str]) {
        let addresses = ["10.20.1.1", "10.20.1.2", "10.20.1.3", "10.20.1.4"];
        let names = ["a", "b", "c", "d"];
        let backends: Vec<(&str, Backend)> = backends
            .iter()
            .enumerate()
            .map(|(i, (host, ready))| {
                let address = ("front", addresses[i]);
                let tier = u8::from(prefer_local && *host != 1);
                (
                    names[i],
                    Backend {
                        tier,
                        ..backend(*host, *ready, &[address])
                    },
                )
            })
            .collect();
        let fabric = Fabric {
            services: BTreeMap::from([(
                "web".to_owned(),
                service(
                    &[("front", "10.20.0.9")],
                    &[tcp(80, 8080)],
                    "front",
                    &backends,
                ),
            )]),
            silent: silent.iter().copied().collect(),
            ..three_hosts()
        };
        let text = table_of(&fabric).to_string();
        let values = |name: &str| {
            let lines = part(&text, name);
            let values = lines.lines().filter_map(|line| line.split_once(" : "));
            let values = values
                .skip(1)
                .map(|(_, v)| v.trim_end_matches([',', '}', ' ']));
            values.map(str::to_owned).collect::<Vec<_>>()
        };
        assert_eq!(values("map backends"), expected);
        let targets: Vec<String> = expected.iter().map(|a| format!("{a} . 8080")).collect();
        assert_eq!(values("map targets"), targets);
        let refused = part(&text, "set refused_vips").contains("10.20.0.9");
        assert_eq!(refused, expected.is_empty());
        let refused = part(&text, "set refused_ports").contains("tcp . 80");
        assert_eq!(refused, expected.is_empty());
    }
    let first = "10.20.1.1";
    let second = "10.20.1.2";
    let third = "10.20.1.3";
    check(&[], false, &[]);
    check(&[(1, true), (2, true)], false, &[first, second]);
    check(&[(1, false), (2, true)], false, &[second]);
    check(&[(1, false), (2, false)], false, &[first, second]);
    check(&[(2, true), (1, true), (1, true)], true, &[second, third]);
    check(&[(2, true), (1, false), (3, true)], true, &[first, third]);
    check(&[(2, false), (1, false)], true, &[first, second]);
    // A suspected host gets none, unless no other is ready.
    check_with(&[(2, true), (3, true)], &[2], false, &[second]);
    check_with(&[(2, true), (3, false)], &[2], false, &[first]);
    check_with(&[(2, true), (3, true)], &[2, 3], false, &[first, second]);
}

#[test]
fn nobody_is_let_to_the_departed() {
    let departed = BTreeSet::from(["10.20.1.9".parse().unwrap()]);
    let text = table::of(&three_hosts(), &departed).to_string();
    assert_eq!(
        part(&text, "set departed"),
        "type ipv4_addr\nelements = { 10.20.1.9 }\n"
    );
    assert!(part(&text, "set itself").contains("10.20.1.9 . 10.20.1.9"));
    for chain in ["chain arrive", "chain leave"] {
        assert!(part(&text, chain).contains("ct state new ip daddr @departed drop"));
    }
    let text = table_of(&three_hosts()).to_string();
    assert_eq!(part(&text, "set departed"), "type ipv4_addr\n");
}

/// Small fabrics that have much in common.
fn fabrics() -> impl Strategy<Value = Fabric> {
    let backend = (1..4u32, any::<bool>(), 1..9u8).prop_map(|(host, ready, last)| {
        backend(host, ready, &[("front", &format!("10.20.{host}.{last}"))])
    });
    let port =
        (any::<bool>(), 1..4u16, 1..3u16).prop_map(|(udp, published, target)| PublishedPort {
            protocol: if udp { Protocol::Udp } else { Protocol::Tcp },
            published,
            target,
            private: published == 1,
            only: None,
        });
    let service = (
        proptest::option::of(2..6u8),
        proptest::collection::btree_set(port, 0..3),
        proptest::collection::btree_map("[a-h]", backend, 0..6),
    );
    let service = service.prop_map(|(vip, ports, backends)| Service {
        proxied_ports: Default::default(),
        starting: Default::default(),
        awaits_successor: false,
        vips: vip
            .into_iter()
            .map(|last| ("front".to_owned(), [10, 20, 0, last].into()))
            .collect(),
        ports,
        published_by: "front".to_owned(),
        backends,
        standby: Default::default(),
    });
    let services = proptest::collection::btree_map("[a-d]", service, 0..4);
    let bridges = proptest::collection::vec(any::<bool>(), 3);
    let peers = proptest::collection::btree_set(2..5u32, 0..3);
    let internal = proptest::collection::vec(any::<bool>(), 3);
    let encrypted = proptest::collection::vec(any::<bool>(), 3);
    let parts = (services, bridges, internal, encrypted, peers);
    parts.prop_map(|(services, bridges, internal, encrypted, peers)| {
        let mut fabric = three_hosts();
        fabric.services = services;
        fabric.peers = peers
            .into_iter()
            .map(|number| (number, host(number)))
            .collect();
        let networks = fabric
            .networks
            .values_mut()
            .zip(["mini-a", "mini-b", "mini-c"]);
        for (index, (network, bridge)) in networks.enumerate() {
            network.bridge = bridges[index].then(|| bridge.to_owned());
            network.internal = internal[index];
            network.encrypted = encrypted[index];
        }
        fabric
    })
}
