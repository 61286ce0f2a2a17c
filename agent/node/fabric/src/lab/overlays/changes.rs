//! Additions, removals, external deletions and refusals, and the cost of programming.

use testkit::wait;

use super::*;

#[test]
fn programming_is_repeated_and_what_was_deleted_comes_back() {
    let Some(mut hosts) = Hosts::new(3) else {
        return;
    };
    let (one, _) = hosts.endpoint(1, "one");
    let (two, _) = hosts.endpoint(2, "two");
    let _server = Server::tcp(&two, "two", 80);
    let reached = |hosts: &Hosts| {
        let answer = ask_tcp(&one, "10.20.2.2:80", SILENCE_TIMEOUT);
        assert_eq!(hosts.all.len(), 3);
        answer.is_some()
    };
    hosts.program(1);
    let before = hosts.state(1);
    for line in [
        "alias mini: networks of the cluster",
        "alias mini: network front of the cluster",
        "vxlan id 7170414 local 192.0.2.1",
        "nolearning",
        "10.20.2.0/24 via 192.0.2.2 dev mini-vx",
        "10.21.3.0/24 via 192.0.2.3 dev mini-vx",
        "default via 192.0.2.3 dev mini-vx table 1828716547",
        "not from all fwmark 0x6d000000/0xffe00000 goto 902",
        "from all fwmark 0x6d000003 lookup 1828716547",
        "192.0.2.3 lladdr 02:4d:c0:00:02:03 PERMANENT",
        "02:4d:c0:00:02:03 dst 192.0.2.3 self permanent",
    ] {
        assert!(before.contains(line), "{line}:\n{before}");
    }
    assert!(!before.contains("unresolved"), "{before}");
    // Nothing changes, with or without a resync, even after a restart.
    hosts.program(1);
    hosts.resync(1);
    let host = hosts.host(1);
    host.links = inside(&host.netns, || Links::open(&host.networks, KEY).unwrap());
    hosts.program(1);
    assert_eq!(hosts.state(1), before);
    assert!(reached(&hosts));

    let bridge = overlay_bridge("front");
    for (broken, at_once) in [
        ("ip link del mini-vx".to_owned(), true),
        ("ip link set mini-vx down".to_owned(), true),
        ("ip link set mini-vx mtu 1000".to_owned(), true),
        (format!("ip link del {bridge}"), true),
        (format!("ip link set {bridge} down"), false),
        (format!("ip address del 10.20.1.1/24 dev {bridge}"), false),
        ("ip route flush proto 109; ip neigh flush nud permanent dev mini-vx".to_owned(), false),
        ("bridge fdb del 02:4d:c0:00:02:02 dev mini-vx dst 192.0.2.2".to_owned(), false),
        ("ip rule flush; ip rule add lookup main pref 32766; ip rule add lookup default pref 32767".to_owned(), false),
        ("ip route replace 10.20.2.0/24 via 192.0.2.3 dev mini-vx onlink".to_owned(), false),
        ("ip neigh replace 192.0.2.77 lladdr 02:00:00:00:00:01 dev mini-vx nud permanent".to_owned(), false),
    ] {
        assert!(sh(&hosts.host(1).netns, &broken), "{broken}");
        if at_once {
hosts.program(1)
} else {
hosts.resync(1)
};
        assert!(reached(&hosts), "after {broken}");
        let stable = |text: &str| -> Vec<String> {
            // Recreated links have new indexes and timestamps.
            let lines = text.lines().map(|line| line.trim_start_matches(|c: char| c.is_ascii_digit() || c == ':'));
            let mut lines: Vec<String> = lines.map(str::to_owned).collect();
            lines.sort();
            lines
        };
        // A bridge takes a moment to see that its ports are up.
        testkit::wait::until(|| (stable(&hosts.state(1)) == stable(&before)).then_some(()));
        assert_eq!(stable(&hosts.state(1)), stable(&before), "after {broken}");
    }
    hosts.end(&["one", "two"]);
}

#[test]
fn peers_and_slices_come_and_go() {
    let Some(mut hosts) = Hosts::new(3) else {
        return;
    };
    let whole = hosts.fabric.clone();
    let third = |text: &str| text.contains("192.0.2.3") || text.contains("0x6d000003");
    assert!(third(&hosts.state(1)));
    hosts.fabric.peers.remove(&3);
    hosts.program(1);
    let left = hosts.state(1);
    assert!(!third(&left), "{left}");
    // Alone, it needs no rules.
    hosts.fabric.peers.clear();
    hosts.program(1);
    let left = hosts.state(1);
    assert!(
        !left.contains("fwmark") && !left.contains("proto 109"),
        "{left}"
    );
    hosts.fabric = whole.clone();
    hosts.program(1);
    assert!(third(&hosts.state(1)));

    // A slice moves to another host: its route follows, never missing.
    let slice: Ipv4Net = "10.20.3.0/24".parse().unwrap();
    let front = hosts.fabric.networks.get_mut("front").unwrap();
    front.slices.insert(slice, 2);
    hosts.program(1);
    assert!(
        hosts
            .state(1)
            .contains("10.20.3.0/24 via 192.0.2.2 dev mini-vx")
    );
    assert!(!hosts.state(1).contains("10.20.3.0/24 via 192.0.2.3"));

    // When a slice is full, the host's next slice is used, and other hosts route to it.
    let small = |text: &str| text.parse::<Ipv4Net>().unwrap();
    let front = hosts.fabric.networks.get_mut("front").unwrap();
    front.slices = [(small("10.20.1.0/30"), 1), (small("10.20.2.0/24"), 2)].into();
    hosts.program(1);
    hosts.program(2);
    let (_one, _) = hosts.endpoint(1, "one");
    let (two, _) = hosts.endpoint(2, "two");
    let netns = Netns::create().unwrap();
    let full = inside(&hosts.all[0].netns, || {
        let mut spec = spec("more", &netns, "front", &[]);
        spec.of_cluster = true;
        hosts.all[0].networks.connect(&spec).unwrap_err()
    });
    assert_eq!(full.kind(), ErrorKind::Exhausted);
    assert_eq!(
        full.to_string(),
        "network \"front\" has no free address left on this host, in 10.20.1.0/30: waiting for the managers to assign more"
    );
    let front = hosts.fabric.networks.get_mut("front").unwrap();
    front.slices.insert(small("10.20.1.32/28"), 1);
    hosts.program(1);
    hosts.program(2);
    let more = hosts.connect(1, "more", "front", "eth0", &netns);
    assert_eq!(more.endpoint.ip.to_string(), "10.20.1.34");
    assert_eq!(more.endpoint.gateway.to_string(), "10.20.1.33");
    let _server = Server::tcp(&netns, "more", 80);
    let expected = Some("more 10.20.2.2".to_owned());
    assert_eq!(ask_tcp(&two, "10.20.1.34:80", wait::timeout()), expected);
    let (ranges, healed) = inside(&hosts.all[0].netns, || {
        let networks = &hosts.all[0].networks;
        let ranges = networks.get("front").unwrap().ranges();
        (ranges.len(), networks.heal(&|_| true).unwrap())
    });
    assert_eq!(ranges, 2);
    assert!(
        !healed.table_rewritten,
        "the resolver's port is known at both gateways"
    );

    // If a slice is removed while it has an endpoint, its own host still reaches that endpoint.
    let front = hosts.fabric.networks.get_mut("front").unwrap();
    front.slices.remove(&small("10.20.1.32/28"));
    hosts.program(1);
    assert!(ask_tcp(&hosts.all[0].netns, "10.20.1.34:80", wait::timeout()).is_some());
    hosts.end(&["one", "two", "more"]);
}

#[test]
fn joining_is_allowed_or_refused() {
    let Some(mut hosts) = Hosts::new(2) else {
        return;
    };
    let front = hosts.put(1, &|_| {}).unwrap();
    assert_eq!(front.driver.to_string(), "overlay");
    let netns = Netns::create().unwrap();
    let join = |hosts: &Hosts| {
        let host = &hosts.all[0];
        inside(&host.netns, || {
            host.networks.connect(&spec("a", &netns, "front", &[]))
        })
    };
    assert_eq!(
        join(&hosts).unwrap_err().to_string(),
        "network \"front\" accepts only services of the cluster; create it with --attachable to let other containers join"
    );
    hosts.put(1, &|spec| spec.attachable = true).unwrap();
    assert_eq!(join(&hosts).unwrap().endpoint.ip.to_string(), "10.20.1.2");
    // While it has endpoints it stays, and no other one takes its name.
    let host = &hosts.all[0];
    let refused = inside(&host.netns, || host.networks.remove("front")).unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::InUse);
    let refused = hosts.put(1, &|spec| spec.id = "other".into()).unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::InUse);
    let host = &hosts.all[0];
    inside(&host.netns, || host.networks.disconnect("a")).unwrap();

    let refused = |hosts: &mut Hosts, change: &dyn Fn(&mut OverlaySpec), words: &str| {
        let error = hosts.put(1, change).unwrap_err().to_string();
        assert!(error.contains(words), "{error:?} should say {words:?}");
    };
    let refuse = |hosts: &mut Hosts, range: &'static str, words: &str| {
        let change = move |spec: &mut OverlaySpec| {
            spec.id = "x".into();
            spec.name = "x".into();
            spec.subnet = range.parse().unwrap();
            spec.slices = vec![Ipv4Net::new(spec.subnet.network(), 28).unwrap()];
        };
        refused(hosts, &change, words);
    };
    refuse(
        &mut hosts,
        "192.0.2.0/25",
        "overlaps 192.0.2.0/24 of a route of this host",
    );
    refuse(
        &mut hosts,
        "10.20.128.0/20",
        "overlaps 10.20.0.0/16 of network \"front\"",
    );
    assert!(sh(
        &hosts.host(1).netns,
        "echo 0 >/proc/sys/net/ipv6/conf/eth0/disable_ipv6 && ip -6 route add fd00:99::/64 dev eth0"
    ));
    let beside = |spec: &mut OverlaySpec| {
        spec.id = "x".into();
        spec.name = "x".into();
        spec.subnet = "10.99.0.0/16".parse().unwrap();
        spec.slices = vec!["10.99.1.0/24".parse().unwrap()];
        spec.ipv6 = Some("fd00:99::".parse().unwrap());
    };
    refused(
        &mut hosts,
        &beside,
        "range fd00:99::a63:0/112 of the cluster's network \"x\" overlaps fd00:99::/64 of a route of this host",
    );
    refused(
        &mut hosts,
        &|spec| spec.slices.clear(),
        "has no slice of network \"front\" yet",
    );
    refused(
        &mut hosts,
        &|spec| spec.slices = vec![BACK.1.parse().unwrap()],
        "a part of 10.20.0.0/16",
    );
    let own = NetworkSpec {
        name: "own".into(),
        ..NetworkSpec::default()
    };
    let host = &hosts.all[0];
    inside(&host.netns, || host.networks.create(&own)).unwrap();
    refused(
        &mut hosts,
        &|spec| spec.name = "own".into(),
        "network \"own\" already exists",
    );
    let wants = |range: &str| {
        let spec = NetworkSpec {
            name: "wants".into(),
            subnets: range
                .parse::<ipnet::IpNet>()
                .map(network::Subnet::new)
                .into_iter()
                .collect(),
            ..NetworkSpec::default()
        };
        let host = &hosts.all[0];
        inside(&host.netns, || host.networks.create(&spec))
            .unwrap_err()
            .to_string()
    };
    let words = wants("10.20.2.0/24");
    assert!(
        words.ends_with("overlaps 10.20.0.0/16 of network \"front\""),
        "{words}"
    );
    let words = wants("10.21.2.0/24");
    assert!(
        words.ends_with("overlaps 10.21.2.0/24 of a network of the cluster"),
        "{words}"
    );

    // A range that this host already uses isn't routed to other hosts.
    assert!(sh(
        &hosts.host(1).netns,
        "ip route add 10.21.2.128/25 via 192.0.2.99"
    ));
    let warnings = hosts.resync(1);
    assert_eq!(warnings.len(), 1, "{warnings:?}");
    assert!(
        warnings[0]
            .contains("range 10.21.0.0/16 of the cluster's network back overlaps 10.21.2.128/25")
    );
    let state = hosts.state(1);
    assert!(!state.contains("10.21.2.0/24 via 192.0.2.2"), "{state}");
    assert!(state.contains("10.20.2.0/24 via 192.0.2.2"), "{state}");
    assert_eq!(hosts.program(1), warnings, "as long as it is so it is told");
    assert!(sh(&hosts.host(1).netns, "ip route del 10.21.2.128/25"));
    assert_eq!(hosts.resync(1), Vec::<String>::new());

    // A foreign link of that name, and an address that no link has.
    let host = hosts.host(2);
    assert!(sh(
        &host.netns,
        "ip link del mini-vx; ip link add mini-vx type bridge"
    ));
    let fabric = seen_by(&hosts.fabric, 2);
    let try_it = |hosts: &mut Hosts, fabric: &Fabric| {
        let host = hosts.host(2);
        let links = &mut host.links;
        inside(&host.netns, || {
            links.program(fabric).unwrap_err().to_string()
        })
    };
    let words = try_it(&mut hosts, &fabric);
    assert!(words.contains("exists and is a bridge"), "{words}");
    assert!(sh(&hosts.host(2).netns, "ip link del mini-vx"));
    let mut elsewhere = fabric.clone();
    elsewhere.own.address = "203.0.113.5".parse().unwrap();
    let words = try_it(&mut hosts, &elsewhere);
    assert!(words.contains("no link has it"), "{words}");
    assert!(sh(
        &hosts.host(2).netns,
        "ip route add default via 192.0.2.99"
    ));
    let host = hosts.host(2);
    let links = &mut host.links;
    inside(&host.netns, || links.program(&elsewhere).unwrap());
    assert!(!hosts.state(2).contains("vxlan id 7170414 local"));
    hosts.program(2);
    assert!(hosts.state(2).contains("vxlan id 7170414 local 192.0.2.2"));
    hosts.end(&["a"]);
}

#[test]
fn cost_of_programming() {
    let Some(mut hosts) = Hosts::new(1) else {
        return;
    };
    for peers in [10, 100, 200] {
        hosts.fabric = fabric_of(peers, &[FRONT, BACK]);
        let started = Instant::now();
        hosts.program(1);
        let first = started.elapsed();
        let started = Instant::now();
        hosts.program(1);
        let again = started.elapsed();
        let front = hosts.fabric.networks.get_mut("front").unwrap();
        front.slices.insert("10.20.255.0/28".parse().unwrap(), 2);
        let started = Instant::now();
        hosts.program(1);
        let one = started.elapsed();
        let started = Instant::now();
        hosts.resync(1);
        let all = started.elapsed();
        hosts.fabric.peers.clear();
        let started = Instant::now();
        hosts.program(1);
        println!(
            "{peers} peers: first {first:?}, again {again:?}, one slice more {one:?}, resync {all:?}, all gone {:?}",
            started.elapsed()
        );
    }
    hosts.end(&[]);
}
