//! Addresses and their mirrors, and the IPv6 table as text.

use network::transport::Transport;

use super::*;
use crate::links::plan;
use crate::table::{self, samples};

fn fabric() -> Fabric {
    samples::with_ipv6(samples::three_hosts())
}

#[test]
fn addresses_and_ranges_have_their_mirrors() {
    let mirror = Mirror::of(&fabric());
    let check = |range: &str, expected: &str| {
        let found = mirror.range(range.parse().unwrap());
        assert_eq!(found.to_string(), expected, "{range}");
    };
    check("127.0.0.0/8", "::1/128");
    check("0.0.0.0/0", "::/0");
    check("10.20.1.0/24", "fd00:14::a14:100/120");
    check("10.21.0.0/16", "fd00:15::a15:0/112");
    check("192.0.2.1/32", "fd6d:696e:6900::c000:201/128");
    // Two networks that are one IPv4 range.
    let both = mirror.ranges("10.20.0.0/15".parse().unwrap());
    let both: Vec<String> = both.iter().map(IpNet::to_string).collect();
    assert_eq!(both, ["fd00:14::a14:0/112", "fd00:15::a15:0/112"]);
}

#[test]
fn only_what_has_ipv6_is_in_its_part() {
    assert_eq!(part(&samples::three_hosts()), None);
    assert_eq!(part(&without(fabric())), None);
    let mut some = fabric();
    some.networks.get_mut("vault").unwrap().ipv6 = None;
    let left = part(&some).unwrap();
    let networks: Vec<&str> = left.networks.keys().map(String::as_str).collect();
    assert_eq!(networks, ["far", "front"]);
    let web = &left.services["web"];
    let served = |name: &str| !web.backends[name].addresses.is_empty();
    assert!(served("web1") && !served("web2"));
    assert_eq!(left.services["idle"].vips.len(), 1);
    assert_eq!(web.ports.len(), 1);
    // Ports of a network without IPv6 don't answer over IPv6.
    some.networks.get_mut("front").unwrap().ipv6 = None;
    assert!(part(&some).unwrap().services["web"].ports.is_empty());
}

#[test]
fn the_table_is_that_of_ipv4_in_other_words() {
    let table = table::of_ipv6(&fabric(), &BTreeSet::new()).unwrap();
    let text = table.to_string();
    for line in [
        "table ip6 mini-cluster {",
        "type ipv6_addr : verdict",
        "elements = { fd00:14::a14:3 : goto vip-1 }",
        "elements = { tcp . 8080 . 0 : fd00:14::a14:102 . 80 }",
        "ip6 daddr ::1 iifname != \"lo\" drop",
        "ip6 saddr fd00:14::a14:100/120 return",
        "ip6 daddr fd00:15::a15:0/112 return",
        "ct state untracked accept",
        "oifname \"mini-vx\" ct status dnat snat to 64:ff9b::f000:1",
    ] {
        assert!(text.contains(line), "{line}:\n{text}");
    }
    assert!(!text.contains("ip daddr") && !text.contains("10.20."));
    assert_eq!(
        table::of_ipv6(&samples::three_hosts(), &BTreeSet::new()),
        None
    );
}

#[test]
fn other_hosts_are_next_hops() {
    let fabric = fabric();
    let entries = plan::entries(&fabric, &[Transport::Plain], &BTreeSet::new());
    let entries = Mirror::of(&fabric).entries(&entries);
    let words = entries.iter().map(|entry| match entry {
        Entry::Neighbour(_, neighbour) | Entry::Tunnelled(neighbour) => neighbour.to_string(),
        Entry::Route(_, via) => via.to_string(),
        Entry::Rule(rule) => rule.to_string(),
    });
    let words: Vec<String> = words.collect();
    for entry in [
        "fd6d:696e:6900::c000:202 with 02:4d:c0:00:02:02",
        "to fd00:14::a14:200/120 via fd6d:696e:6900::c000:202",
        "to ::/0 via fd6d:696e:6900::c000:202 in table 1828716546",
        "ipv6 901: from all fwmark 0x6d000002/0xffffffff lookup 1828716546",
    ] {
        assert!(words.iter().any(|word| word == entry), "{entry}: {words:?}");
    }
    assert!(words.iter().all(|word| !word.contains("on host")));
}
