//! IPv6 on the networks of hosts that reach each other by IPv4.

use std::net::IpAddr;

use testkit::wait;

use super::*;

impl Cluster {
    /// Gives networks IPv6, and hosts and client addresses in 2001:db8::/64, which end in their
    /// numbers.
    fn with_ipv6(&mut self) {
        self.fabric = samples::with_ipv6(self.fabric.clone());
        let hosts = self.hosts.iter().map(|host| &host.netns);
        for (number, netns) in (1..).zip(hosts.chain([&self.client])) {
            let last = if number > 3 { 100 } else { number };
            let address = format!(
                "echo 0 >/proc/sys/net/ipv6/conf/eth0/disable_ipv6; ip address add 2001:db8::{last}/64 dev eth0 nodad"
            );
            assert!(sh(netns, &address));
        }
        assert_eq!(self.program(), Vec::<String>::new());
    }

    /// The IPv6 address of an endpoint.
    fn ipv6(&mut self, number: u32, id: &str) -> String {
        let endpoints = self.on(number, |_, networks| networks.endpoints_of(id).unwrap());
        endpoints[0].ipv6.unwrap().to_string()
    }
}

/// An [`Echo`] that answers IPv6.
fn echo(netns: &OwnedFd, name: &str) -> Echo {
    let listener = inside(netns, || TcpListener::bind("[::]:80").unwrap());
    Echo::on(listener, name)
}

const VIP: &str = "[fd00:14::a14:9]:80";
const OUTSIDE: &str = "2001:db8::100";

/// The backend that answered, and the client address it saw.
fn ask(from: &OwnedFd, to: &str) -> (String, IpAddr) {
    let mut stream =
        dial(from, to, wait::timeout()).unwrap_or_else(|error| panic!("{to}: {error}"));
    let answer = say(&mut stream).unwrap();
    let (name, peer) = answer.split_once(' ').unwrap();
    (name.to_owned(), peer.parse().unwrap())
}

#[test]
fn ipv6_is_reached_as_ipv4_is() {
    let Some(mut cluster) = Cluster::new() else {
        return;
    };
    cluster.with_ipv6();
    let (one, a1) = cluster.endpoint(1, "one", "front");
    let (two, a2) = cluster.endpoint(2, "two", "front");
    let (three, _) = cluster.endpoint(3, "three", "front");
    let (sibling, _) = cluster.endpoint(1, "sibling", "front");
    let (back, _) = cluster.endpoint(1, "back", "back");
    let (vault, _) = cluster.endpoint(1, "vault", "vault");
    cluster.web(&[("one", 1, &a1, true), ("two", 2, &a2, true)]);
    let _echoes = [
        (&one, "one"),
        (&two, "two"),
        (&back, "back"),
        (&vault, "vault"),
    ]
    .map(|(netns, name)| echo(netns, name));
    let six = |cluster: &mut Cluster, number: u32, id: &str| cluster.ipv6(number, id);
    let of_one = six(&mut cluster, 1, "one");
    let of_three = six(&mut cluster, 3, "three");
    assert_eq!(
        (of_one.as_str(), of_three.as_str()),
        ("fd00:14::a14:102", "fd00:14::a14:302")
    );
    // At once, on its own host and on others; by the virtual address, also its own.
    for from in [&sibling, &three, &two, &one] {
        assert_eq!(ask(from, "[fd00:14::a14:102]:80").0, "one");
        assert_eq!(ask_names(from, VIP), ["one", "two"]);
    }
    assert_eq!(
        ask(&three, "[fd00:14::a14:102]:80").1,
        of_three.parse::<IpAddr>().unwrap()
    );
    // Published ports, on every host and from each of them; a backend on the host that was asked
    // sees the client.
    for number in 1..=3 {
        let to = format!("[2001:db8::{number}]:8080");
        for from in [
            &cluster.client,
            cluster.host(1),
            cluster.host(2),
            cluster.host(3),
            &three,
            &one,
        ] {
            assert_eq!(ask_names(from, &to), ["one", "two"], "{to}");
        }
        assert_eq!(
            ask_names(cluster.host(number), VIP),
            ["one", "two"],
            "{number}"
        );
    }
    // Where frames of bridges go through the rules too, answers to `::1` get lost.
    for number in 1..=3 {
        let rules = "f=/proc/sys/net/bridge/bridge-nf-call-ip6tables; [ ! -e $f ] || echo 0 >$f";
        assert!(sh(cluster.host(number), rules));
        let names = ask_names(cluster.host(number), "[::1]:8080");
        assert_eq!(names, ["one", "two"], "{number}");
    }
    let seen: BTreeSet<_> = (0..ASKED)
        .map(|_| ask(&cluster.client, "[2001:db8::1]:8080"))
        .collect();
    let expected = [
        ("one".to_owned(), OUTSIDE.parse().unwrap()),
        ("two".to_owned(), IpAddr::V6(network::EXTERNAL_IPV6)),
    ];
    assert_eq!(seen, expected.into());
    // Outbound, with the host's address.
    let _outside = echo(&cluster.client, "outside");
    assert_eq!(
        ask(&three, &format!("[{OUTSIDE}]:80")).1,
        "2001:db8::3".parse::<IpAddr>().unwrap()
    );
    let apart = |from: &OwnedFd, to: &str| {
        assert!(dial(from, to, SILENCE_TIMEOUT).is_err(), "{to}");
    };
    apart(&vault, &format!("[{OUTSIDE}]:80"));
    // Networks are isolated, even from outsiders with a route.
    let of_back = six(&mut cluster, 1, "back");
    let of_vault = six(&mut cluster, 1, "vault");
    for target in [&of_back, &of_vault] {
        for from in [&one, &sibling, &three] {
            apart(from, &format!("[{target}]:80"));
        }
    }
    for from in [&back, &vault] {
        apart(from, &format!("[{of_one}]:80"));
        apart(from, VIP);
    }
    assert!(sh(
        &cluster.client,
        "ip route add fd00::/16 via 2001:db8::1"
    ));
    for target in [&of_one, &of_back, &of_vault] {
        apart(&cluster.client, &format!("[{target}]:80"));
    }
    // A spoofed source.
    let other = "ip address add fd00:14::a14:202/128 dev eth0 nodad; ip route add fd00:14::a14:102 via fd00:15::a15:101 dev eth0 onlink src fd00:14::a14:202";
    assert!(sh(&back, other));
    apart(&back, &format!("[{of_one}]:80"));
    cluster.end(&["one", "two", "three", "sibling", "back", "vault"]);
}

#[test]
fn what_drains_and_what_dies_has_ipv6_too() {
    let Some(mut cluster) = Cluster::new() else {
        return;
    };
    cluster.with_ipv6();
    let (one, a1) = cluster.endpoint(1, "one", "front");
    let (two, a2) = cluster.endpoint(2, "two", "front");
    let (three, _) = cluster.endpoint(3, "three", "front");
    let _echoes = [echo(&one, "one"), echo(&two, "two")];
    cluster.web(&[("one", 1, &a1, true)]);
    let mut kept = dial(&three, VIP, wait::timeout()).unwrap();
    assert!(say(&mut kept).unwrap().starts_with("one "));
    let address = cluster.ipv6(1, "one").parse().unwrap();
    assert_eq!(
        cluster.on(1, |_, _| open_flows(&[address].into()).unwrap()),
        1
    );
    for (ready, expected) in [
        ((false, true), "two"),
        ((false, false), "one two"),
        ((true, false), "one"),
    ] {
        cluster.web(&[("one", 1, &a1, ready.0), ("two", 2, &a2, ready.1)]);
        assert_eq!(ask_names(&three, VIP).join(" "), expected, "{ready:?}");
        assert!(say(&mut kept).unwrap().starts_with("one "), "{ready:?}");
    }
    // A backend dies: new clients don't notice, and its connections end.
    cluster.web(&[("one", 1, &a1, true), ("two", 2, &a2, true)]);
    cluster.on(1, |plane, _| plane.withdraw("one").unwrap());
    assert_eq!(ask_names(cluster.host(1), VIP), ["two"]);
    cluster.nobody_for_a_while();
    for from in [&three, cluster.host(1)] {
        let error = dial(from, VIP, wait::timeout()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::ConnectionRefused);
    }
    let error = dial(&cluster.client, "[2001:db8::2]:8080", wait::timeout()).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::ConnectionRefused);
    drop(kept);
    // Without networks that have IPv6 nothing of it is left.
    for network in cluster.fabric.networks.values_mut() {
        network.ipv6 = None;
    }
    cluster.program();
    let left = "nft list tables | grep 'ip6 mini-cluster' || ip -6 rule | grep -e 90 || ip -6 route show table all | grep 'proto 109.*mini-vx'";
    assert!(!sh(cluster.host(1), left));
    cluster.end(&["one", "two", "three"]);
}

#[test]
fn a_host_without_ipv6_says_so_and_has_ipv4() {
    let Some(mut cluster) = Cluster::new() else {
        return;
    };
    assert!(sh(
        cluster.host(1),
        "echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6"
    ));
    cluster.fabric = samples::with_ipv6(cluster.fabric.clone());
    let warnings = cluster.program();
    assert!(
        warnings.len() == 1 && warnings[0].contains("no IPv6"),
        "{warnings:?}"
    );
    let (one, a1) = cluster.endpoint(1, "one", "front");
    let (two, _) = cluster.endpoint(2, "two", "front");
    let endpoints = cluster.on(1, |_, networks| networks.endpoints_of("one").unwrap());
    assert_eq!(endpoints[0].ipv6, None);
    let _server = Server::tcp(&one, "one", 80);
    assert!(ask_tcp(&two, &format!("{a1}:80"), wait::timeout()).is_some());
    cluster.end(&["one", "two"]);
}

#[test]
fn a_large_answer_gets_through_by_ipv6() {
    let Some(mut cluster) = Cluster::new() else {
        return;
    };
    cluster.with_ipv6();
    let (one, a1) = cluster.endpoint(1, "one", "front");
    let (two, _) = cluster.endpoint(2, "two", "front");
    cluster.web(&[("one", 1, &a1, true)]);
    // Its own MTU is too large, so it needs path MTU discovery.
    assert!(sh(&one, "ip link set eth0 mtu 1500"));
    let listener = inside(&one, || TcpListener::bind("[::]:80").unwrap());
    let sender = std::thread::spawn(move || {
        for _ in 0..3 {
            let mut stream = listener.accept().unwrap().0;
            stream.write_all(&vec![7; 1 << 20]).unwrap();
        }
    });
    // To another host's endpoint, and to a client that asks another host or this one.
    for (from, to) in [
        (&two, VIP),
        (&cluster.client, "[2001:db8::2]:8080"),
        (&cluster.client, "[2001:db8::1]:8080"),
    ] {
        let mut stream = dial(from, to, Duration::from_secs(5)).unwrap();
        let mut all = Vec::new();
        stream.read_to_end(&mut all).unwrap();
        assert_eq!(all.len(), 1 << 20, "{to}");
    }
    sender.join().unwrap();
    cluster.end(&["one", "two"]);
}
