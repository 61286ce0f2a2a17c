//! Reachability, and the client address that a backend sees.

use std::os::fd::AsRawFd;

use network::transport::Transport;
use nix::sys::socket::{
    AddressFamily, SockFlag, SockProtocol, SockType, SockaddrIn, bind, connect, setsockopt, socket,
    sockopt,
};
use testkit::wait;

use super::*;

/// The distinct answers to many requests.
fn ask_often(from: &OwnedFd, to: &str) -> Vec<String> {
    let mut answers: Vec<String> = (0..ASKED)
        .map(|_| {
            ask_tcp(from, to, wait::timeout()).unwrap_or_else(|| panic!("no answer from {to}"))
        })
        .collect();
    answers.sort();
    answers.dedup();
    answers
}

/// The backends' names.
fn ask_names_of(answers: &[String]) -> Vec<String> {
    let names = answers.iter().filter_map(|answer| answer.split(' ').next());
    names.map(str::to_owned).collect()
}

/// Whether an echo request is answered.
fn pings(from: &OwnedFd, to: &str) -> bool {
    inside(from, || {
        let socket = socket(
            AddressFamily::Inet,
            SockType::Datagram,
            SockFlag::SOCK_CLOEXEC,
            SockProtocol::Icmp,
        );
        let socket = UdpSocket::from(socket.unwrap());
        socket.set_read_timeout(Some(wait::timeout())).unwrap();
        socket.connect((to, 0)).unwrap();
        // Type, code, checksum (which the kernel writes), identity, sequence.
        socket.send(&[8, 0, 0, 0, 0, 0, 0, 1]).unwrap();
        socket.recv(&mut [0; 64]).is_ok()
    })
}

#[test]
fn every_host_answers_and_keeps_the_client() {
    let Some(mut cluster) = Cluster::new() else {
        return;
    };
    let (one, a1) = cluster.endpoint(1, "one", "front");
    let (two, a2) = cluster.endpoint(2, "two", "front");
    let (three, a3) = cluster.endpoint(3, "three", "front");
    let (other, a4) = cluster.endpoint(1, "other", "back");
    cluster.web(&[("one", 1, &a1, true), ("two", 2, &a2, true)]);
    let _servers = [
        Server::tcp(&one, "one", 80),
        Server::tcp(&two, "two", 80),
        Server::udp(&one, "one", 53),
        Server::udp(&two, "two", 53),
    ];
    let both = |peers: [&str; 2]| vec![format!("one {}", peers[0]), format!("two {}", peers[1])];

    for number in 1..=3 {
        let address = format!("192.0.2.{number}");
        let host = cluster.host(number);
        let published = format!("{address}:8080");
        // From outside, with the client's address; from the host itself, on any of its addresses.
        assert_eq!(
            ask_often(&cluster.client, &published),
            both([CLIENT, CLIENT]),
            "{number}"
        );
        assert_eq!(
            ask_often(host, &published),
            both([&address, &address]),
            "{number}"
        );
        assert_eq!(ask_often(host, "127.0.0.1:8080").len(), 2, "{number}");
        assert_eq!(ask_often(host, "10.20.0.9:80").len(), 2, "{number}");
        let udp = format!("{address}:8053");
        let answers: BTreeSet<_> = (0..ASKED)
            .map(|_| ask_udp(&cluster.client, &udp, wait::timeout()).unwrap())
            .collect();
        assert_eq!(
            answers.into_iter().collect::<Vec<_>>(),
            both([CLIENT, CLIENT]),
            "{number}"
        );
        assert!(
            ask_udp(host, "127.0.0.1:8053", wait::timeout()).is_some(),
            "{number}"
        );
    }
    // From endpoints, by the virtual address and any port of it, and by published ports of their
    // host.
    let gateway = "10.20.1.1";
    assert_eq!(ask_often(&three, "10.20.0.9:80"), both([&a3, &a3]));
    assert_eq!(ask_often(&three, "192.0.2.3:8080"), both([&a3, &a3]));
    assert_eq!(ask_often(&three, "10.20.3.1:8080"), both([&a3, &a3]));
    assert_eq!(ask_often(&one, "10.20.0.9:80"), both([gateway, &a1]));
    assert_eq!(ask_often(&one, "192.0.2.1:8080"), both([gateway, &a1]));
    assert_eq!(ask_often(&other, "192.0.2.1:8080"), both([&a4, &a4]));
    // By the published ports of another host, which sees the masqueraded address.
    assert_eq!(
        ask_often(&three, "192.0.2.1:8080"),
        both(["192.0.2.3", "192.0.2.3"])
    );
    assert!(ask_udp(&three, "10.20.0.9:53", wait::timeout()).is_some());
    assert!(pings(&three, "10.20.0.9"));
    assert!(pings(&one, "10.20.0.9"));

    // From an endpoint of a network that is this host's alone; and ports of one host, from
    // everywhere.
    let local = Netns::create().unwrap();
    cluster
        .on(1, |_, networks| {
            networks.connect(&spec("local", &local, "bridge", &[]))
        })
        .unwrap();
    let names: Vec<String> = ask_names_of(&ask_often(&local, "192.0.2.1:8080"));
    assert_eq!(names, ["one", "two"]);
    assert_eq!(ask_tcp(&local, "10.20.0.9:80", SILENCE_TIMEOUT), None);
    let (own, _) = cluster.endpoint_with(1, "own", "front", &[port("", 9090, 80, Protocol::Tcp)]);
    let _own = Server::tcp(&own, "own", 80);
    for (from, to, peer) in [
        (&cluster.client, "192.0.2.1:9090", CLIENT),
        (&other, "192.0.2.1:9090", a4.as_str()),
        (&three, "192.0.2.1:9090", "192.0.2.3"),
        (cluster.host(1), "192.0.2.1:9090", "192.0.2.1"),
    ] {
        assert_eq!(
            ask_tcp(from, to, wait::timeout()),
            Some(format!("own {peer}"))
        );
    }
    assert!(ask_tcp(cluster.host(1), "127.0.0.1:9090", wait::timeout()).is_some());
    assert!(ask_tcp(&local, "192.0.2.1:9090", wait::timeout()).is_some());
    cluster.end(&["one", "two", "three", "other", "local", "own"]);
}

/// A connection from a given port of the client.
fn connect_from(netns: &OwnedFd, port: u16, to: &str) -> io::Result<TcpStream> {
    inside(netns, || {
        let socket = socket(
            AddressFamily::Inet,
            SockType::Stream,
            SockFlag::SOCK_CLOEXEC,
            None,
        )?;
        setsockopt(&socket, sockopt::ReuseAddr, &true)?;
        setsockopt(&socket, sockopt::ReusePort, &true)?;
        bind(socket.as_raw_fd(), &SockaddrIn::new(0, 0, 0, 0, port))?;
        let to: std::net::SocketAddrV4 = to.parse().unwrap();
        connect(socket.as_raw_fd(), &SockaddrIn::from(to))?;
        let stream = TcpStream::from(socket);
        stream.set_read_timeout(Some(wait::timeout()))?;
        Ok(stream)
    })
}

#[test]
fn hosts_hand_over_the_same_port_of_a_client() {
    let Some(mut cluster) = Cluster::new() else {
        return;
    };
    let (one, a1) = cluster.endpoint(1, "one", "front");
    cluster.web(&[("one", 1, &a1, true)]);
    let _echo = Echo::start(&one, "one", 80);
    let targets = ["192.0.2.2:8080", "192.0.2.3:8080", "192.0.2.1:8080"];
    let mut streams: Vec<TcpStream> = targets
        .iter()
        .map(|to| {
            connect_from(&cluster.client, 40_000, to)
                .unwrap_or_else(|error| panic!("{to}: {error}"))
        })
        .collect();
    for _ in 0..3 {
        for stream in &mut streams {
            assert_eq!(say(stream).unwrap(), format!("one {CLIENT}"));
        }
    }
    let address = a1.parse().unwrap();
    assert_eq!(
        cluster.on(1, |_, _| open_flows(&[address].into()).unwrap()),
        3
    );
    assert_eq!(
        cluster.on(2, |_, _| open_flows(&[address].into()).unwrap()),
        1
    );
    // One after the other, with the former one in TIME_WAIT.
    drop(streams);
    for to in targets {
        let mut stream = connect_from(&cluster.client, 40_001, to).unwrap();
        assert_eq!(say(&mut stream).unwrap(), format!("one {CLIENT}"));
        stream.shutdown(std::net::Shutdown::Both).unwrap();
    }
    cluster.end(&["one"]);
}

#[test]
fn networks_are_apart() {
    let Some(mut cluster) = Cluster::new() else {
        return;
    };
    let (one, a1) = cluster.endpoint(1, "one", "front");
    let (two, a2) = cluster.endpoint(2, "two", "front");
    let (back, a3) = cluster.endpoint(1, "back", "back");
    let (far, a4) = cluster.endpoint(2, "far", "back");
    let (inner, a5) = cluster.endpoint(1, "inner", "vault");
    let (vault, a6) = cluster.endpoint(2, "vault", "vault");
    cluster.web(&[("one", 1, &a1, true)]);
    let _servers: Vec<Server> = [
        (&one, "one"),
        (&two, "two"),
        (&back, "back"),
        (&far, "far"),
        (&inner, "inner"),
        (&vault, "vault"),
        (&cluster.client, "outside"),
    ]
    .map(|(netns, name)| Server::tcp(netns, name, 80))
    .into();
    let to = |address: &str| format!("{address}:80");
    let reach = |from: &OwnedFd, address: &str, expected: &str| {
        assert_eq!(
            ask_tcp(from, &to(address), wait::timeout()).as_deref(),
            Some(expected),
            "{address}"
        );
    };
    let apart = |from: &OwnedFd, address: &str| {
        assert_eq!(
            ask_tcp(from, &to(address), SILENCE_TIMEOUT),
            None,
            "{address}"
        )
    };
    // Within a network, on one host and across hosts; outbound, with the host's address; and on
    // internal networks.
    reach(&one, &a2, &format!("two {a1}"));
    reach(&two, &a1, &format!("one {a2}"));
    reach(&back, &a4, &format!("far {a3}"));
    reach(&inner, &a6, &format!("vault {a5}"));
    reach(&one, CLIENT, "outside 192.0.2.1");
    reach(&two, CLIENT, "outside 192.0.2.2");
    apart(&inner, CLIENT);
    assert!(sh(
        &inner,
        "ip route add default via 10.22.1.1 dev eth0 onlink"
    ));
    apart(&inner, CLIENT);
    // Never from one network into another, by whatever address, on any host.
    for address in [&a3, &a4, &a5, &a6] {
        apart(&one, address);
        apart(&two, address);
    }
    for address in [&a1, &a2, "10.20.0.9"] {
        apart(&back, address);
        apart(&inner, address);
    }
    assert_eq!(ask_tcp(&inner, "192.0.2.1:8080", SILENCE_TIMEOUT), None);
    assert_eq!(ask_tcp(&inner, "10.22.1.1:8080", SILENCE_TIMEOUT), None);
    // Nor from outside, even with a route; published ports answer.
    for (range, host) in [
        ("10.20.0.0/16", 1),
        ("10.21.0.0/16", 2),
        ("10.22.0.0/16", 1),
    ] {
        assert!(sh(
            &cluster.client,
            &format!("ip route add {range} via 192.0.2.{host}")
        ));
    }
    for address in [&a1, &a2, &a3, &a4, &a5, &a6, "10.20.0.9"] {
        apart(&cluster.client, address);
    }
    assert_eq!(
        ask_tcp(&cluster.client, "192.0.2.2:8080", wait::timeout()),
        Some(format!("one {CLIENT}"))
    );
    // A spoofed source.
    assert!(sh(
        &back,
        &format!(
            "ip addr add {a2}/32 dev eth0; ip route add {a1}/32 via 10.21.1.1 dev eth0 onlink src {a2}"
        )
    ));
    apart(&back, &a1);
    // An address of a network that no host has a slice for is not asked for outside.
    assert!(sh(&cluster.client, "ip addr add 10.20.77.7/32 dev lo"));
    apart(&one, "10.20.77.7");
    cluster.end(&["one", "two", "back", "far", "inner", "vault"]);
}

/// A datagram as one host hands it to another: VXLAN, Ethernet, IPv4 and UDP (RFC 7348).
fn handed_over(hosts: [u32; 2], addresses: [&str; 2], port: u16, text: &str) -> Vec<u8> {
    let mut packet = vec![0x45, 0, 0, 28 + text.len() as u8];
    packet.extend([0, 0, 0, 0, 64, libc::IPPROTO_UDP as u8, 0, 0]);
    for address in addresses {
        packet.extend(address.parse::<Ipv4Addr>().unwrap().octets());
    }
    let words = packet
        .chunks(2)
        .map(|word| u32::from(u16::from_be_bytes([word[0], word[1]])));
    let sum: u32 = words.sum();
    let checksum = !((sum & 0xffff) + (sum >> 16)) as u16;
    packet[10..12].copy_from_slice(&checksum.to_be_bytes());
    for word in [port, port, 8 + text.len() as u16, 0] {
        packet.extend(word.to_be_bytes());
    }
    packet.extend(text.bytes());
    let [from, to] = hosts.map(|number| Transport::Plain.mac_of(samples::host(number).address).0);
    let [_, id @ ..] = Transport::Plain.vni().to_be_bytes();
    let header = [&[8, 0, 0, 0], &id[..], &[0]].concat();
    [&header[..], &to, &from, &[8, 0], &packet].concat()
}

#[test]
fn nobody_but_hosts_speaks_as_one() {
    let Some(mut cluster) = Cluster::new() else {
        return;
    };
    let (one, address) = cluster.endpoint(1, "one", "front");
    let (near, _) = cluster.endpoint(1, "near", "back");
    let (far, _) = cluster.endpoint(2, "far", "back");
    let socket = inside(&one, || UdpSocket::bind("0.0.0.0:53").unwrap());
    socket.set_read_timeout(Some(wait::timeout())).unwrap();
    let receive = || {
        let mut buffer = [0; 64];
        let length = socket.recv(&mut buffer).unwrap();
        String::from_utf8_lossy(&buffer[..length]).into_owned()
    };
    let send = |from: &OwnedFd, to: &str, text: &str| {
        let forged = handed_over([2, 1], ["10.20.2.9", &address], 53, text);
        inside(from, || {
            let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
            socket.set_broadcast(true).unwrap();
            socket
                .send_to(&forged, (to, Transport::Plain.port()))
                .unwrap();
        });
    };
    // These sockets stand for the kernels of their hosts.
    for number in [2, 3] {
        assert!(sh(
            cluster.host(number),
            "nft flush chain ip mini-cluster carry"
        ));
    }
    send(cluster.host(2), "192.0.2.1", "a host");
    assert_eq!(receive(), "a host");
    // Neither an outsider nor an endpoint (local, or masqueraded by another host) can inject
    // packets, to any address.
    assert!(sh(cluster.host(1), "ip addr add 192.0.2.201/24 dev eth0"));
    for to in ["192.0.2.1", "192.0.2.201", "192.0.2.255"] {
        send(&cluster.client, to, "a stranger");
        send(&near, to, "an endpoint");
        send(&far, to, "an endpoint of another host");
    }
    for to in ["10.21.1.1", "255.255.255.255"] {
        send(&near, to, "an endpoint");
    }
    // Nor a host that was removed.
    cluster.fabric.peers.remove(&3);
    cluster.program_on(1);
    send(cluster.host(3), "192.0.2.1", "a removed host");
    send(cluster.host(2), "192.0.2.1", "the host again");
    assert_eq!(receive(), "the host again");
    // Nor a host that has a tunnel, outside of it.
    cluster.fabric.peers.get_mut(&2).unwrap().tunnelled = true;
    let table = crate::table::of(&cluster.fabric, &Default::default());
    inside(cluster.host(1), || {
        network::nft::Nft::open().unwrap().replace(&table).unwrap()
    });
    send(cluster.host(2), "192.0.2.1", "beside the tunnel");
    socket.set_read_timeout(Some(SILENCE_TIMEOUT)).unwrap();
    assert!(socket.recv(&mut [0; 64]).is_err());
    cluster.end(&["one", "near", "far"]);
}

#[test]
fn vxlan_of_others_passes() {
    let Some(cluster) = Cluster::new() else {
        return;
    };
    // VXLAN like Docker Swarm's, to a host outside the cluster.
    for (netns, own, other, last) in [
        (cluster.host(1), "192.0.2.1", CLIENT, 1),
        (&cluster.client, CLIENT, "192.0.2.1", 2),
    ] {
        let lay = format!(
            "ip link add swarm type vxlan id 4097 local {own} remote {other} dstport 4789 && \
             ip addr add 10.99.0.{last}/24 dev swarm && ip link set swarm up"
        );
        assert!(sh(netns, &lay), "{own}");
    }
    let server = Server::tcp(cluster.host(1), "swarm", 80);
    assert_eq!(
        ask_tcp(&cluster.client, "10.99.0.1:80", wait::timeout()),
        Some("swarm 10.99.0.2".to_owned())
    );
    drop(server);
    cluster.end(&[]);
}

/// The first refusal of a port starts its shield. A second one, on another CPU at the same moment,
/// must not slip through.
#[test]
fn simultaneous_refusals_are_all_hidden() {
    const PORTS: u16 = 600;
    let Some(mut cluster) = Cluster::new() else {
        return;
    };
    let (_closed, address) = cluster.endpoint(1, "closed", "front");
    let (client, _) = cluster.endpoint(1, "client", "front");
    cluster.web(&[("closed", 1, &address, true)]);
    let arrived = std::sync::atomic::AtomicUsize::new(0);
    let refused_ports = || {
        let is_refused = |port: &u16| {
            let to = format!("{address}:{port}").parse().unwrap();
            // A barrier that sleeps would wake the threads too far apart.
            arrived.fetch_add(1, Ordering::SeqCst);
            while arrived.load(Ordering::SeqCst) < 2 * usize::from(*port) {
                std::thread::yield_now();
            }
            let connected = TcpStream::connect_timeout(&to, Duration::from_millis(1));
            connected.unwrap_err().kind() != ErrorKind::TimedOut
        };
        inside(&client, || {
            (1..=PORTS).filter(is_refused).collect::<Vec<_>>()
        })
    };
    let refused = std::thread::scope(|scope| {
        let threads = [scope.spawn(refused_ports), scope.spawn(refused_ports)];
        threads.map(|thread| thread.join().unwrap()).concat()
    });
    assert_eq!(refused, Vec::<u16>::new());
    cluster.end(&["closed", "client"]);
}

#[testkit::settings(tier = ci)]
#[test]
fn a_limit_on_a_published_port_holds_for_other_networks_but_not_for_virtual_addresses() {
    if !testkit::has(testkit::Need::Program("iptables-legacy")) {
        return;
    }
    let Some(mut cluster) = Cluster::new() else {
        return;
    };
    let (web, address) = cluster.endpoint(2, "web", "front");
    let _server = Server::tcp(&web, "web", 80);
    cluster.web(&[("web", 2, &address, true)]);

    // The backend is on another host for the first clients, and on their own for the second.
    for number in [1, 2] {
        let rules = format!(
            "iptables-nft -P INPUT DROP && iptables-nft -N ufw-before-input \
             && iptables-nft -A INPUT -j ufw-before-input && iptables-nft -A ufw-before-input \
             -s {CLIENT} -p tcp -m multiport --dports 80,8080 -j ACCEPT"
        );
        assert!(sh(cluster.host(number), &rules));
    }
    let clients = [1, 2].map(|number| {
        let (neighbour, _) = cluster.endpoint(number, "neighbour", "front");
        let (stranger, _) = cluster.endpoint(number, "stranger", "back");
        (format!("192.0.2.{number}:8080"), neighbour, stranger)
    });
    for (published, neighbour, stranger) in &clients {
        assert!(ask_tcp(&cluster.client, published, wait::timeout()).is_some());
        assert!(ask_tcp(neighbour, "10.20.0.9:80", wait::timeout()).is_some());
        assert_eq!(ask_tcp(stranger, published, SILENCE_TIMEOUT), None);
    }
}
