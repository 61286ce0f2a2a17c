//! Other firewalls, and external changes to the tables.

use std::collections::BTreeSet;
use std::io::ErrorKind;

use testkit::wait;

use super::*;

/// Checks whether another host and a container reach each other.
fn passes(host: &Host, inside: &OwnedFd) -> bool {
    let published = ask_tcp(&host.outside, "192.0.2.10:8080", SILENCE_TIMEOUT).is_some();
    let out = ask_tcp(inside, "192.0.2.20:80", SILENCE_TIMEOUT).is_some();
    assert_eq!(published, out, "one way only");
    out
}

fn rules(host: &Host) -> String {
    let listed = inside(&host.netns, || {
        // Without counters.
        Command::new("nft").args(["-s", "list", "ruleset"]).output()
    });
    String::from_utf8(listed.unwrap().stdout).unwrap()
}

#[testkit::settings(tier = ci)]
#[test]
fn firewalls_of_others_let_containers_pass() {
    if !testkit::has(testkit::Need::Program("iptables-legacy")) {
        return;
    }
    let Some(host) = Host::new() else {
        return;
    };
    let firewalls = [
        // Left behind by Docker.
        "iptables-nft -P FORWARD DROP",
        "iptables-nft -P FORWARD DROP; iptables-nft -N DOCKER-USER; iptables-nft -A FORWARD -j DOCKER-USER; iptables-nft -A DOCKER-USER -j RETURN",
        "iptables-nft -A FORWARD -j REJECT --reject-with icmp-host-prohibited",
        "nft 'add table inet mine; add chain inet mine transit { type filter hook forward priority 10; policy drop; }'",
        "nft 'add table inet firewalld; add chain inet firewalld filter_FORWARD { type filter hook forward priority 10; }; add rule inet firewalld filter_FORWARD ct state established accept; add rule inet firewalld filter_FORWARD reject with icmpx admin-prohibited'",
        "iptables-legacy -P FORWARD DROP",
        "iptables-legacy -A FORWARD -j REJECT",
    ];
    let _outside = Server::tcp(&host.outside, "outside", 80);
    for firewall in firewalls {
        assert!(sh(&host.netns, firewall), "{firewall}");
        let before = rules(&host);
        let (web, attachment) = host.connect("web", "bridge", &[port("", 8080, 80, Protocol::Tcp)]);
        assert_eq!(attachment.warnings, [""; 0], "{firewall}");
        let server = Server::tcp(&web, "web", 80);
        assert!(passes(&host, &web), "{firewall}\n{}", rules(&host));
        // Siblings, whose frames go by the same chains where bridges call iptables.
        let (sibling, _) = host.connect("sibling", "bridge", &[]);
        let direct = format!("{}:80", attachment.endpoint.ip);
        assert!(
            ask_tcp(&sibling, &direct, wait::timeout()).is_some(),
            "{firewall}"
        );
        // An address that is blocked on purpose stays blocked.
        if firewall.starts_with("iptables-nft -P FORWARD DROP; ") {
            let block = "iptables-nft -I DOCKER-USER -s 192.0.2.20 -j DROP";
            assert!(sh(&host.netns, block));
            assert_eq!(
                ask_tcp(&host.outside, "192.0.2.10:8080", SILENCE_TIMEOUT),
                None
            );
            assert!(sh(&host.netns, &block.replace("-I", "-D")));
        }
        // `iptables` can still read the table.
        assert!(sh(
            &host.netns,
            "! iptables-nft -S 2>&1 | grep -i incompatible"
        ));

        drop(server);
        for id in ["web", "sibling"] {
            host.on(|networks| networks.disconnect(id)).unwrap();
        }
        assert_eq!(rules(&host), before, "{firewall}");
        if firewall.starts_with("iptables-legacy") {
            assert!(sh(&host.netns, "! iptables-legacy -S | grep mini"));
        }
        let clear =
            "nft flush ruleset; iptables-legacy -P FORWARD ACCEPT; iptables-legacy -F FORWARD";
        sh(&host.netns, &format!("{clear} 2>/dev/null"));
    }
    host.assert_clean();
}

#[test]
fn a_host_answers_behind_a_firewall_what_it_has_to() {
    let Some(host) = Host::new() else {
        return;
    };
    let drops = "nft 'add table inet mine; add chain inet mine in { type filter hook input priority 0; policy drop; }'";
    assert!(sh(&host.netns, drops));
    let (asks, attachment) = host.connect("asks", "bridge", &[]);
    let resolver = Server::udp(&host.netns, "names", 10053);
    let ask = |port: u16| {
        let to = format!("{}:{port}", attachment.endpoint.gateway);
        ask_udp(&asks, &to, SILENCE_TIMEOUT)
    };
    assert!(ask(10053).is_some());
    let _other = Server::udp(&host.netns, "other", 5000);
    assert_eq!(ask(5000), None, "nothing else is let in");
    drop(resolver);
    // A published port that a process answers on.
    let proxy = Server::tcp(&host.netns, "proxy", 3001);
    for open in [BTreeSet::new(), BTreeSet::from([3001]), BTreeSet::new()] {
        host.on(|networks| networks.open_ports(&open)).unwrap();
        let answer = ask_tcp(&host.outside, "192.0.2.10:3001", SILENCE_TIMEOUT);
        assert_eq!(answer.is_some(), !open.is_empty(), "{open:?}");
    }
    drop(proxy);
    host.on(|networks| networks.disconnect("asks")).unwrap();
    host.assert_clean();
}

#[test]
fn changes_by_other_programs_are_repaired() {
    let Some(host) = Host::new() else {
        return;
    };
    let _outside = Server::tcp(&host.outside, "outside", 80);
    let ports = [
        port("", 8080, 80, Protocol::Tcp),
        port("", 8053, 53, Protocol::Udp),
    ];
    let (web, _) = host.connect("web", "bridge", &ports);
    let _servers = [Server::tcp(&web, "web", 80), Server::udp(&web, "web", 53)];
    // A client that keeps its port.
    let client = inside(&host.outside, || {
        UdpSocket::bind("192.0.2.20:4000").unwrap()
    });
    client.set_read_timeout(Some(SILENCE_TIMEOUT)).unwrap();
    let ask = || {
        client.send_to(b"?", "192.0.2.10:8053").unwrap();
        client.recv(&mut [0; 100]).is_ok()
    };
    assert!(passes(&host, &web) && ask());
    let drops = "add table ip filter; add chain ip filter FORWARD { type filter hook forward priority 0; policy drop; }";
    for change in [
        "nft flush ruleset".to_owned(),
        "nft flush chain ip mini publish".to_owned(),
        format!("nft '{drops}'"),
        "nft flush chain ip filter FORWARD".to_owned(),
        format!("nft 'flush ruleset; {drops}'"),
    ] {
        assert!(sh(&host.netns, &change));
        let before = ask_tcp(&host.outside, "192.0.2.10:8080", SILENCE_TIMEOUT);
        assert_eq!(before, None, "{change}");
        host.on(|networks| networks.mend()).unwrap();
        assert!(passes(&host, &web) && ask(), "{change}");
        // A second repair changes nothing; otherwise the monitors would trigger each other for
        // ever.
        let generation = || host.on(|_| Nft::open().unwrap().generation().unwrap());
        let settled = generation();
        assert!(!host.on(|networks| networks.mend()).unwrap(), "{change}");
        assert_eq!(generation(), settled, "{change}");
    }
    host.on(|networks| networks.disconnect("web")).unwrap();
    host.assert_clean();
}

#[test]
fn links_and_forwarding_are_mended() {
    let Some(host) = Host::new() else {
        return;
    };
    let (web, attachment) = host.connect("web", "bridge", &[port("", 8080, 80, Protocol::Tcp)]);
    let _server = Server::tcp(&web, "web", 80);
    let veth = &attachment.endpoint.host_ifname;
    for change in [
        "ip address flush dev mini0",
        "ip route flush dev mini0",
        "ip link set mini0 down",
        "ip link delete mini0",
        &format!("ip link set {veth} nomaster down"),
        "echo 0 >/proc/sys/net/ipv4/ip_forward",
    ] {
        assert!(sh(&host.netns, change));
        host.on(|networks| networks.mend_links()).unwrap();
        assert!(
            ask_tcp(&host.outside, "192.0.2.10:8080", wait::timeout()).is_some(),
            "{change}"
        );
    }
    host.on(|networks| networks.disconnect("web")).unwrap();
    host.assert_clean();
}

#[testkit::settings(tier = ci)]
#[test]
fn the_rules_of_ufw_hold_for_translated_ports() {
    if !testkit::has(testkit::Need::Program("iptables-legacy")) {
        return;
    }
    let Some(host) = Host::new() else {
        return;
    };
    let (web, _) = host.connect("web", "bridge", &[port("", 8080, 80, Protocol::Tcp)]);
    let _server = Server::tcp(&web, "web", 80);
    // This covers the two encodings of iptables. `tests/servers` runs ufw itself.
    for program in ["iptables-nft", "iptables-legacy"] {
        let run = |arguments: &str| assert!(sh(&host.netns, &format!("{program} {arguments}")));
        run("-P INPUT DROP");
        run("-N ufw-before-input");
        run("-A INPUT -j ufw-before-input");
        for (rule, is_open) in [
            ("-s 192.0.2.16/28 -j DROP", false),
            ("-p tcp -m multiport --dports 1,8000:8090 -j REJECT", false),
            ("-s 10.0.0.0/8 -p tcp --dport 8080 -j ACCEPT", false),
            (
                "-s 192.0.2.0/24 -d 192.0.2.10 -p tcp --dport 8000:8080 -j ACCEPT",
                true,
            ),
            ("-m conntrack --ctstate INVALID -j DROP", true),
            ("-p tcp --dport 80 -j DROP", true),
        ] {
            run("-F ufw-before-input");
            run(&format!("-A ufw-before-input {rule}"));
            host.on(|networks| networks.mend()).unwrap();

            let max_wait = if is_open {
                wait::timeout()
            } else {
                SILENCE_TIMEOUT
            };
            let answer = ask_tcp(&host.outside, "192.0.2.10:8080", max_wait);
            assert_eq!(answer.is_some(), is_open, "{program} {rule}");
        }
        run("-F");
    }
    host.on(|networks| networks.disconnect("web")).unwrap();
    host.assert_clean();
}

#[testkit::settings(tier = ci)]
#[test]
fn a_port_for_the_office_is_closed_to_containers_of_other_networks() {
    if !testkit::has(testkit::Need::Program("iptables-legacy")) {
        return;
    }
    let Some(host) = Host::new() else {
        return;
    };
    let run = |arguments: &str| assert!(sh(&host.netns, &format!("iptables-nft {arguments}")));
    run("-P INPUT DROP");
    run("-N ufw-before-input");
    run("-A INPUT -j ufw-before-input");
    run("-A ufw-before-input -s 192.0.2.20 -p tcp --dport 5432 -j ACCEPT");

    let spec = crate::NetworkSpec {
        name: "shop".into(),
        ..crate::NetworkSpec::default()
    };
    let shop = host.on(|networks| networks.create(&spec)).unwrap();
    let ports = [5432, 8080].map(|number| port("", number, 80, Protocol::Tcp));
    let (db, _) = host.connect("db", "shop", &ports);
    let (neighbour, _) = host.connect("neighbour", "shop", &[]);
    let (stranger, attached) = host.connect("stranger", "bridge", &[]);
    let _server = Server::tcp(&db, "db", 80);

    let is_open = |from: &OwnedFd, to: &str| ask_tcp(from, to, wait::timeout()).is_some();
    assert!(is_open(&host.outside, "192.0.2.10:5432"));
    assert!(is_open(&neighbour, "192.0.2.10:5432"));
    assert!(is_open(&stranger, "192.0.2.10:8080"), "no rule names it");
    let gateways = [attached.endpoint.gateway, shop.gateway].map(|address| address.to_string());
    for address in [HOST, &gateways[0], &gateways[1]] {
        let answer = ask_tcp(&stranger, &format!("{address}:5432"), SILENCE_TIMEOUT);
        assert_eq!(answer, None, "{address}");
    }

    let allowed = attached.endpoint.ip;
    run(&format!(
        "-A ufw-before-input -s {allowed} -p tcp --dport 5432 -j ACCEPT"
    ));
    host.on(|networks| networks.mend()).unwrap();
    assert!(is_open(&stranger, "192.0.2.10:5432"));

    for id in ["db", "neighbour", "stranger"] {
        host.on(|networks| networks.disconnect(id)).unwrap();
    }
    host.assert_clean();
}

#[test]
fn a_connection_outlives_the_last_other_published_port() {
    let Some(host) = Host::new() else {
        return;
    };
    let (web, _) = host.connect("web", "bridge", &[port("", 8080, 80, Protocol::Tcp)]);
    let (_other, _) = host.connect("other", "bridge", &[port("", 8081, 80, Protocol::Tcp)]);
    let listener = inside(&web, || TcpListener::bind("0.0.0.0:80").unwrap());
    let mut client = inside(&host.outside, || {
        TcpStream::connect_timeout(&"192.0.2.10:8080".parse().unwrap(), wait::timeout()).unwrap()
    });
    let mut server = listener.accept().unwrap().0;
    let mut talk = |when: &str| {
        let mut byte = [0];
        for stream in [&client, &server] {
            stream.set_read_timeout(Some(wait::timeout())).unwrap();
        }
        client.write_all(b"x").unwrap();
        server.read_exact(&mut byte).expect(when);
        server.write_all(b"y").unwrap();
        client.read_exact(&mut byte).expect(when);
    };
    talk("at first");
    host.on(|networks| networks.disconnect("other")).unwrap();
    talk("when the other one is gone");
    host.on(|networks| networks.disconnect("web")).unwrap();
    host.assert_clean();
}

#[test]
fn a_connection_to_a_dead_address_fails_fast() {
    let Some(host) = Host::new() else {
        return;
    };
    // A lower Ethernet address than that of the dead one stays on the bridge.
    let (_keeper, _) = host.connect("keeper", "bridge", &[]);
    let (web, attachment) = host.connect("web", "bridge", &[]);
    let server = Server::tcp(&web, "web", 80);
    let address = format!("{}:80", attachment.endpoint.ip);
    assert!(ask_tcp(&host.netns, &address, wait::timeout()).is_some());
    drop(server);
    drop(web);
    host.on(|networks| {
        networks.release("web").unwrap();
        networks.sweep().unwrap();
    });
    let refused = inside(&host.netns, || {
        TcpStream::connect_timeout(&address.parse().unwrap(), wait::timeout())
    });
    assert_eq!(refused.unwrap_err().kind(), ErrorKind::HostUnreachable);
    host.on(|networks| networks.disconnect("keeper")).unwrap();
    host.assert_clean();
}
