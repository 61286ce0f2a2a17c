//! Reachability and packet sizes.

use testkit::wait;

use super::*;

#[test]
fn endpoints_of_several_hosts_reach_each_other() {
    let Some(mut hosts) = Hosts::new(3) else {
        return;
    };
    let (one, at_one) = hosts.endpoint(1, "one");
    let (two, at_two) = hosts.endpoint(2, "two");
    let (three, at_three) = hosts.endpoint(3, "three");
    let (sibling, at_sibling) = hosts.endpoint(1, "sibling");
    assert_eq!(at_one.warnings, Vec::<String>::new());
    let ip = |attachment: &Attachment| attachment.endpoint.ip.to_string();
    let addresses = [&at_one, &at_two, &at_three, &at_sibling].map(ip);
    assert_eq!(
        addresses,
        ["10.20.1.2", "10.20.2.2", "10.20.3.2", "10.20.1.3"]
    );
    assert_eq!(at_two.endpoint.gateway.to_string(), "10.20.2.1");
    assert_eq!(at_two.endpoint.mtu, MTU - 50);

    let ends = [&one, &two, &three, &sibling].into_iter().zip(&addresses);
    let ends: Vec<(&OwnedFd, &String)> = ends.collect();
    let servers: Vec<Server> = ends
        .iter()
        .flat_map(|(netns, ip)| [Server::tcp(netns, ip, 80), Server::udp(netns, ip, 53)])
        .collect();
    for (from, source) in &ends {
        for (_, target) in &ends {
            let expected = Some(format!("{target} {source}"));
            assert_eq!(
                ask_tcp(from, &format!("{target}:80"), wait::timeout()),
                expected
            );
        }
    }
    // The largest packet passes whole; a larger one is refused where it is sent, not lost on the
    // way.
    let largest = (MTU - 50 - 28) as usize;
    for target in ["10.20.2.2:53", "10.20.3.2:53", "10.20.1.3:53"] {
        assert!(fits(&one, target, largest).is_ok(), "{target}");
        let refused = fits(&one, target, largest + 1).unwrap_err();
        assert_eq!(refused.raw_os_error(), Some(libc::EMSGSIZE), "{target}");
    }
    // Hosts reach both local and remote endpoints.
    let host = |number: usize| &hosts.all[number - 1].netns;
    for (number, target, source) in [(1, "10.20.1.2", "10.20.1.1"), (1, "10.20.2.2", "192.0.2.1")] {
        let expected = Some(format!("{target} {source}"));
        assert_eq!(
            ask_tcp(host(number), &format!("{target}:80"), wait::timeout()),
            expected
        );
    }
    let refused = fits(host(1), "10.20.2.2:53", largest + 1).unwrap_err();
    assert_eq!(refused.raw_os_error(), Some(libc::EMSGSIZE));
    drop(servers);
    hosts.end(&["one", "two", "three", "sibling"]);
}

#[test]
fn a_large_answer_gets_through_from_link_to_link() {
    let Some(mut hosts) = Hosts::new(2) else {
        return;
    };
    let (one, _) = hosts.endpoint(1, "one");
    let (two, _) = hosts.endpoint(2, "two");
    // Its own MTU is too large, so it needs path MTU discovery.
    assert!(sh(&two, "ip link set eth0 mtu 1500"));
    let listener = inside(&two, || TcpListener::bind("0.0.0.0:80").unwrap());
    let sender = std::thread::spawn(move || {
        let mut stream = listener.accept().unwrap().0;
        stream.write_all(&vec![7; 1 << 20]).unwrap();
    });
    let received = inside(&one, || {
        let mut stream = TcpStream::connect("10.20.2.2:80").unwrap();
        stream
            .set_read_timeout(Some(testkit::wait::timeout()))
            .unwrap();
        let mut all = Vec::new();
        stream.read_to_end(&mut all).map(|_| all.len())
    });
    assert_eq!(received.unwrap(), 1 << 20);
    sender.join().unwrap();
    hosts.end(&["one", "two"]);
}

#[test]
fn further_networks_and_internal_ones() {
    let Some(mut hosts) = Hosts::new(2) else {
        return;
    };
    let put = |hosts: &mut Hosts, number: u32, internal: bool| {
        let slice: Ipv4Net = format!("10.21.{number}.0/24").parse().unwrap();
        let change = move |spec: &mut OverlaySpec| {
            spec.name = "back".into();
            spec.id = "back".into();
            spec.subnet = BACK.1.parse().unwrap();
            spec.slices = vec![slice];
            spec.internal = internal;
        };
        hosts.put(number, &change).unwrap();
    };
    put(&mut hosts, 1, false);
    put(&mut hosts, 2, true);
    let (both, first) = hosts.endpoint(1, "both");
    let second = hosts.connect(1, "both", "back", "eth1", &both);
    let shut = Netns::create().unwrap();
    let third = hosts.connect(2, "shut", "back", "eth0", &shut);
    let (other, _) = hosts.endpoint(2, "other");
    let routes = |netns: &OwnedFd, command: &str| {
        let output = inside(netns, || {
            Command::new("sh").args(["-c", command]).output().unwrap()
        });
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    // The default route uses the first network that has one; requests on the second are answered
    // there.
    let listed = routes(&both, "ip route; ip -4 -o address");
    for line in [
        "default via 10.20.1.1 dev eth0",
        "10.20.0.0/16 via 10.20.1.1 dev eth0",
        "10.21.0.0/16 via 10.21.1.1 dev eth1",
        "10.20.1.2/32",
        "10.21.1.2/32",
    ] {
        assert!(listed.contains(line), "{line}: {listed}");
    }
    let back = routes(&both, "ip route get 198.51.100.1 from 10.21.1.2");
    assert!(back.contains("via 10.21.1.1 dev eth1"), "{back}");
    let listed = routes(&shut, "ip route");
    assert!(
        listed.contains("10.21.0.0/16 via 10.21.2.1") && !listed.contains("default"),
        "{listed}"
    );

    let _servers = [
        Server::tcp(&both, "both", 80),
        Server::tcp(&other, "other", 80),
    ];
    let ask = |from: &OwnedFd, to: &str| ask_tcp(from, to, wait::timeout());
    assert_eq!(
        ask(&shut, "10.21.1.2:80"),
        Some("both 10.21.2.2".to_owned())
    );
    assert_eq!(
        ask(&other, "10.20.1.2:80"),
        Some("both 10.20.2.2".to_owned())
    );
    assert_eq!(
        ask(&both, "10.20.2.2:80"),
        Some("other 10.20.1.2".to_owned())
    );
    assert_eq!(ask_tcp(&shut, "10.20.2.2:80", SILENCE_TIMEOUT), None);
    let prefixes = [first, second, third].map(|a| a.endpoint.prefix_len);
    assert_eq!(
        prefixes,
        [16, 16, 16],
        "a reader learns the network's range"
    );
    hosts.end(&["both", "shut", "other"]);
}

#[test]
fn marked_packets_go_back_by_the_host_that_is_meant() {
    let Some(mut hosts) = Hosts::new(3) else {
        return;
    };
    let (two, _) = hosts.endpoint(2, "two");
    let _server = Server::udp(&two, "two", 53);
    // A client that host 2 knows no way to, but host 3 does.
    assert!(sh(
        &hosts.host(3).netns,
        "ip address add 198.51.100.1/32 dev lo"
    ));
    let ask = |hosts: &Hosts| {
        inside(&hosts.all[2].netns, || {
            let socket = UdpSocket::bind("198.51.100.1:0").unwrap();
            socket.set_read_timeout(Some(SILENCE_TIMEOUT)).unwrap();
            socket.send_to(b"?", "10.20.2.2:53").unwrap();
            let mut buffer = [0; 100];
            let length = socket.recv(&mut buffer).ok()?;
            Some(String::from_utf8_lossy(&buffer[..length]).into_owned())
        })
    };
    assert_eq!(ask(&hosts), None);
    let rules = format!(
        "table ip marks {{ \
           chain pre {{ type filter hook prerouting priority -150; iifname {} meta mark set 0x6d000003; }}; \
           chain post {{ type filter hook postrouting priority 150; oifname {VXLAN_LINK} meta mark set 0; }}; }}",
        overlay_bridge("front")
    );
    assert!(sh(&hosts.host(2).netns, &format!("nft '{rules}'")));
    assert_eq!(ask(&hosts), Some("two 198.51.100.1".to_owned()));
    hosts.end(&["two"]);
}

#[test]
fn a_host_is_answered_by_its_own_endpoints_through_another_host() {
    let Some(mut hosts) = Hosts::new(2) else {
        return;
    };
    let (two, attachment) = hosts.endpoint(2, "two");
    let _server = Server::tcp(&two, "two", 80);
    let backend = crate::Backend {
        host: 2,
        addresses: [("front".to_owned(), attachment.endpoint.ip)].into(),
        ipv6: Default::default(),
        ready: true,
        tier: 0,
    };
    let service = crate::Service {
        ports: [crate::PublishedPort {
            protocol: Protocol::Tcp,
            published: 8080,
            target: 80,
            private: false,
            only: None,
        }]
        .into(),
        published_by: "front".to_owned(),
        backends: [("two".to_owned(), backend)].into(),
        ..crate::Service::default()
    };
    hosts.fabric.services.insert("web".to_owned(), service);
    let mut planes = Vec::new();
    for number in 1..=2 {
        let fabric = seen_by(&hosts.fabric, number);
        let host = hosts.host(number);
        planes.push(inside(&host.netns, || {
            let mut plane = crate::Dataplane::open(&host.networks, KEY).unwrap();
            plane.program(&fabric).unwrap();
            plane
        }));
    }
    let host = |number: usize| &hosts.all[number - 1].netns;
    for (from, to) in [(1, 1), (1, 2), (2, 2), (2, 1)] {
        let answer = ask_tcp(host(from), &format!("192.0.2.{to}:8080"), wait::timeout());
        println!("host {from} by host {to}: {answer:?}");
    }
    let answer = ask_tcp(host(2), "192.0.2.1:8080", wait::timeout());
    assert!(answer.is_some(), "by the other host");
    let answer = ask_tcp(&two, "192.0.2.1:8080", wait::timeout());
    assert!(
        answer.is_some(),
        "from the endpoint itself, by the other host"
    );
    for (host, plane) in hosts.all.iter().zip(planes) {
        inside(&host.netns, || plane.remove().unwrap());
    }
    hosts.end(&["two"]);
}
