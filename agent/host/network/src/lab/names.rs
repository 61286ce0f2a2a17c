//! Names, end to end: the server is this test binary, started as `minictl` would start it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use hickory_proto::op::{Message, Query, ResponseCode};
use hickory_proto::rr::{Name, RecordType};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use testkit::wait;

use super::*;
use crate::NetworkSpec;
use crate::resolver::resolv_conf::NameServers;
use crate::resolver::{NetworkNames, SharedNames};

const RUN_ROOT: &str = "MINI_TEST_RUN_ROOT";

#[test]
#[ignore = "not a test: it is the resolver's process of the tests below"]
fn resolver_process() {
    if let Some(root) = std::env::var_os(RUN_ROOT) {
        let mut child = Command::new(std::env::current_exe().unwrap());
        child.args(["lab::names::resolver_child", "--exact", "--ignored"]);
        crate::resolver::serve(Path::new(&root), false, child).unwrap();
    }
}

#[test]
#[ignore = "not a test: it is the child of the resolver's process"]
fn resolver_child() {
    if let Some(root) = std::env::var_os(RUN_ROOT) {
        crate::resolver::serve_confined(Path::new(&root), || Ok(())).unwrap();
    }
}

fn named_host() -> Option<Host> {
    let mut host = Host::new()?;
    let root = host.roots.path().join("run");
    let program = std::env::current_exe().unwrap();
    let words = [
        "/usr/bin/env".into(),
        format!("{RUN_ROOT}={}", root.display()).into(),
        program.into_os_string(),
        "lab::names::resolver_process".into(),
        "--exact".into(),
        "--ignored".into(),
        "--test-threads=1".into(),
    ];
    host.networks = open_networks(host.roots.path(), words.into());
    Some(host)
}

fn ask(
    netns: &OwnedFd,
    gateway: Ipv4Addr,
    name: &str,
    kind: RecordType,
    tcp: bool,
) -> Option<(ResponseCode, String)> {
    let mut question = Message::query();
    question.metadata.recursion_desired = true;
    question.add_query(Query::query(Name::from_ascii(name).unwrap(), kind));
    let bytes = question.to_vec().unwrap();
    let server = SocketAddr::from((gateway, 53));
    let answer = inside(netns, || {
        if tcp {
            let mut stream = TcpStream::connect_timeout(&server, wait::timeout()).ok()?;
            stream.set_read_timeout(Some(wait::timeout())).unwrap();
            stream
                .write_all(&[&(bytes.len() as u16).to_be_bytes(), bytes.as_slice()].concat())
                .ok()?;
            let mut length = [0; 2];
            stream.read_exact(&mut length).ok()?;
            let mut answer = vec![0; usize::from(u16::from_be_bytes(length))];
            stream.read_exact(&mut answer).ok()?;
            Some(answer)
        } else {
            let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
            socket.set_read_timeout(Some(3 * wait::timeout())).unwrap();
            socket.connect(server).ok()?;
            socket.send(&bytes).ok()?;
            let mut answer = vec![0; 4096];
            let length = socket.recv(&mut answer).ok()?;
            answer.truncate(length);
            Some(answer)
        }
    })?;
    let answer = Message::from_vec(&answer).unwrap();
    assert_eq!(answer.metadata.id, question.metadata.id);
    let data: Vec<String> = answer
        .answers
        .iter()
        .map(|record| record.data.to_string())
        .collect();
    Some((answer.metadata.response_code, data.join(" ")))
}

fn resolver_pid(host: &Host) -> Option<Pid> {
    let path = host.roots.path().join("run/network/resolver.lock");
    let pid = std::fs::read_to_string(path).ok()?.trim().parse().ok()?;
    let lives = std::fs::read_to_string(format!("/proc/{pid}/stat"))
        .is_ok_and(|stat| !stat.contains(") Z "));
    lives.then(|| Pid::from_raw(pid))
}

fn wait_for_end(host: &Host) {
    let mut wait = testkit::Wait::start();
    while resolver_pid(host).is_some() {
        assert!(wait.pause(), "the resolver should have ended");
    }
}

#[test]
fn names_on_a_user_made_network() {
    let Some(host) = named_host() else {
        return;
    };
    let make = |name: &str, internal| {
        let spec = NetworkSpec {
            name: name.into(),
            internal,
            ..NetworkSpec::default()
        };
        host.on(|networks| networks.create(&spec)).unwrap()
    };
    let red = make("red", false);
    let vault = make("vault", true);
    let (web, attached) = host.connect("web", "red", &[port("", 53, 53, Protocol::Udp)]);
    assert_eq!(
        host.networks.resolver_conf(&attached.endpoint),
        Some(red.gateway)
    );
    let first = resolver_pid(&host).expect("a resolver runs");
    let (_db, db) = host.connect("db", "red", &[]);
    let (safe, kept) = host.connect("safe", "vault", &[]);
    assert_eq!(resolver_pid(&host), Some(first), "one resolver serves all");

    let ip = |attachment: &Attachment| attachment.endpoint.ip.to_string();
    let ok = |data: String| Some((ResponseCode::NoError, data));
    for tcp in [false, true] {
        assert_eq!(
            ask(&web, red.gateway, "db.", RecordType::A, tcp),
            ok(ip(&db)),
            "tcp: {tcp}"
        );
        assert_eq!(
            ask(&web, red.gateway, "DB.red.", RecordType::A, tcp),
            ok(ip(&db)),
            "tcp: {tcp}"
        );
        assert_eq!(
            ask(&web, red.gateway, "db.", RecordType::AAAA, tcp),
            ok(String::new()),
            "tcp: {tcp}"
        );
        assert_eq!(
            ask(&safe, vault.gateway, "safe.", RecordType::A, tcp),
            ok(ip(&kept)),
            "tcp: {tcp}"
        );
        let outside = ask(&safe, vault.gateway, "example.com.", RecordType::A, tcp);
        assert_eq!(
            outside,
            Some((ResponseCode::Refused, String::new())),
            "tcp: {tcp}"
        );
    }
    passes_on(&host, &web, red.gateway);

    // After kill -9, the next connect or heal restarts it.
    kill(first, Signal::SIGKILL).unwrap();
    wait_for_end(&host);
    let (_late, late) = host.connect("late", "red", &[]);
    assert_eq!(
        ask(&web, red.gateway, "late.", RecordType::A, false),
        ok(ip(&late))
    );
    kill(resolver_pid(&host).unwrap(), Signal::SIGKILL).unwrap();
    wait_for_end(&host);
    host.on(|networks| networks.heal(&|_| true)).unwrap();
    assert_eq!(
        ask(&web, red.gateway, "late.", RecordType::A, false),
        ok(ip(&late))
    );

    // A disconnected endpoint no longer resolves.
    host.on(|networks| networks.disconnect("late")).unwrap();
    assert_ne!(
        ask(&web, red.gateway, "late.", RecordType::A, false),
        ok(ip(&late))
    );
    for id in ["web", "db", "safe"] {
        host.on(|networks| networks.disconnect(id)).unwrap();
    }
    wait_for_end(&host);
    host.assert_clean();
}

/// Other names are forwarded to the host's resolvers, here on the other host.
fn passes_on(host: &Host, web: &OwnedFd, gateway: Ipv4Addr) {
    let servers: Vec<Ipv4Addr> = NameServers::read().v4().collect();
    if servers.is_empty()
        || servers.iter().any(|server| {
            server.is_loopback() || server.is_private() && server.octets()[..2] == [10, 88]
        })
    {
        println!(
            "passing on is not tried: this machine's resolv.conf has no server that can be played"
        );
        return;
    }
    for server in &servers {
        assert!(sh(
            &host.outside,
            &format!("ip addr add {server}/32 dev lo")
        ));
    }
    let _upstream: Vec<[Server; 2]> = servers
        .iter()
        .map(|server| name_server(&host.outside, (*server).into(), 7))
        .collect();
    for tcp in [false, true] {
        let answer = ask(web, gateway, "example.com.", RecordType::A, tcp);
        assert_eq!(
            answer,
            Some((ResponseCode::NoError, "203.0.113.7".to_owned())),
            "tcp: {tcp}"
        );
    }
}

/// A name server that says 203.0.113.`last` to every question, by UDP and by TCP.
fn name_server(netns: &OwnedFd, address: IpAddr, last: u8) -> [Server; 2] {
    let answer = move |question: &[u8]| {
        let mut answer = question.to_vec();
        answer[2] |= 0x80;
        answer[7] = 1;
        answer.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 9, 0, 4, 203, 0, 113, last]);
        answer
    };
    let (udp, tcp) = inside(netns, || {
        let udp = UdpSocket::bind((address, 53)).unwrap();
        (udp, TcpListener::bind((address, 53)).unwrap())
    });
    udp.set_nonblocking(true).unwrap();
    tcp.set_nonblocking(true).unwrap();
    let by_udp = move || {
        let mut buffer = [0; 512];
        if let Ok((length, peer)) = udp.recv_from(&mut buffer) {
            let _ = udp.send_to(&answer(&buffer[..length]), peer);
        }
    };
    let by_tcp = move || {
        if let Ok((mut stream, _)) = tcp.accept() {
            stream.set_nonblocking(false).unwrap();
            let mut buffer = [0; 512];
            let length = stream.read(&mut buffer).unwrap();
            let answer = answer(&buffer[2..length]);
            let length = (answer.len() as u16).to_be_bytes();
            let _ = stream.write_all(&[&length, answer.as_slice()].concat());
        }
    };
    [Server::spin(by_udp), Server::spin(by_tcp)]
}

#[test]
fn own_name_servers_are_asked_from_the_endpoints_own_network() {
    let Some(host) = named_host() else {
        return;
    };
    let vault = NetworkSpec {
        name: "vault".into(),
        internal: true,
        ..NetworkSpec::default()
    };
    let vault = host.on(|networks| networks.create(&vault)).unwrap();
    let mut kept = Vec::new();
    for (id, dns, last) in [
        ("one", "127.0.0.1", 1),
        ("two", "::1", 2),
        ("three", "127.0.0.1", 0),
    ] {
        let dns: IpAddr = dns.parse().unwrap();
        let netns = Netns::create().unwrap();
        let spec = EndpointSpec {
            dns: vec![dns],
            ..spec(id, &netns, "vault", &[])
        };
        host.on(|networks| networks.connect(&spec)).unwrap();
        // A namespace is found by a process in it.
        let process = inside(&netns, || Command::new("sleep").arg("60").spawn().unwrap());
        let expected = match last {
            0 => (ResponseCode::ServFail, String::new()),
            last => (ResponseCode::NoError, format!("203.0.113.{last}")),
        };
        let server = (last > 0).then(|| name_server(&netns, dns, last));
        for tcp in [false, true] {
            let answer = ask(&netns, vault.gateway, "example.com.", RecordType::A, tcp);
            assert_eq!(answer, Some(expected.clone()), "{id}, tcp: {tcp}");
            let answer = ask(&netns, vault.gateway, "one.", RecordType::A, tcp);
            assert_eq!(answer.unwrap().0, ResponseCode::NoError, "{id}, tcp: {tcp}");
        }
        kept.push((id, process, server));
    }
    for (id, mut process, server) in kept {
        drop(server);
        process.kill().unwrap();
        process.wait().unwrap();
        host.on(|networks| networks.disconnect(id)).unwrap();
    }
    wait_for_end(&host);
    host.assert_clean();
}

#[test]
fn an_endpoint_with_many_slow_connections_leaves_others_their_answers() {
    let Some(host) = named_host() else {
        return;
    };
    let spec = NetworkSpec {
        name: "red".into(),
        ..NetworkSpec::default()
    };
    let red = host.on(|networks| networks.create(&spec)).unwrap();
    let (slow, _) = host.connect("slow", "red", &[]);
    let (web, attached) = host.connect("web", "red", &[]);
    let local = crate::model::LOCAL_NAME_SERVER;
    let answer = Some((ResponseCode::NoError, attached.endpoint.ip.to_string()));
    for netns in [&slow, &web] {
        wait::eventually("the resolver listens", || {
            ask(netns, local, "web.", RecordType::A, true)
        });
    }

    let held: Vec<TcpStream> = inside(&slow, || {
        let servers = [local, red.gateway].into_iter().cycle().take(100);
        servers
            .map(|server| TcpStream::connect((server, 53)).unwrap())
            .collect()
    });
    for server in [local, red.gateway] {
        assert_eq!(ask(&slow, server, "web.", RecordType::A, true), None);
    }
    for server in [local, red.gateway] {
        assert_eq!(ask(&web, server, "web.", RecordType::A, true), answer);
    }

    drop(held);
    wait::eventually("closed connections no longer count", || {
        ask(&slow, local, "web.", RecordType::A, true)
    });
    for id in ["slow", "web"] {
        host.on(|networks| networks.disconnect(id)).unwrap();
    }
    wait_for_end(&host);
    host.assert_clean();
}

#[test]
fn shared_names_are_heard_of_while_it_runs() {
    let Some(host) = named_host() else {
        return;
    };
    let spec = NetworkSpec {
        name: "wide".into(),
        internal: true,
        ..NetworkSpec::default()
    };
    let wide = host.on(|networks| networks.create(&spec)).unwrap();
    let (web, attached) = host.connect("web", "wide", &[]);
    let own = attached.endpoint.ip;
    let elsewhere = Ipv4Addr::from(u32::from(own) + 9);
    let names = |of: &[(&str, &[Ipv4Addr])]| {
        let names = of.iter().map(|(name, addresses)| {
            let addresses: BTreeSet<Ipv4Addr> = addresses.iter().copied().collect();
            ((*name).to_owned(), addresses)
        });
        let network = NetworkNames {
            network: "wide".to_owned(),
            starting: Default::default(),
            subnet: wide.subnet,
            names: names.collect(),
            addresses: BTreeMap::from([(elsewhere, "api.1.wide".to_owned())]),
            ipv6: BTreeMap::new(),
        };
        SharedNames {
            networks: BTreeMap::from([(wide.id.clone(), network)]),
        }
    };
    let check = |name: &str, expected: ResponseCode, data: &str| {
        let mut wait = testkit::Wait::start();
        loop {
            let answer = ask(&web, wide.gateway, name, RecordType::A, false);
            if answer == Some((expected, data.to_owned())) {
                return;
            }
            assert!(wait.pause(), "{name}: {answer:?}, not {data}");
        }
    };
    check("web.", ResponseCode::NoError, &own.to_string());
    check("api.", ResponseCode::Refused, "");
    let put = |names: &SharedNames| host.on(|networks| networks.put_names(names)).unwrap();
    put(&names(&[("api", &[elsewhere]), ("web", &[elsewhere])]));
    check("api.", ResponseCode::NoError, &elsewhere.to_string());
    check("api.wide.", ResponseCode::NoError, &elsewhere.to_string());
    check("web.", ResponseCode::NoError, &elsewhere.to_string());
    put(&names(&[("api", &[])]));
    check("api.", ResponseCode::NoError, "");
    check("web.", ResponseCode::NoError, &own.to_string());

    // Another process of the resolver knows them too.
    put(&names(&[("api", &[elsewhere])]));
    kill(resolver_pid(&host).unwrap(), Signal::SIGKILL).unwrap();
    wait_for_end(&host);
    host.on(|networks| networks.heal(&|_| true)).unwrap();
    check("api.", ResponseCode::NoError, &elsewhere.to_string());
    host.on(|networks| networks.remove_names()).unwrap();
    check("api.", ResponseCode::Refused, "");
    host.on(|networks| networks.disconnect("web")).unwrap();
    wait_for_end(&host);
    host.assert_clean();
}

#[test]
fn fifty_with_names_at_once() {
    let Some(host) = named_host() else {
        return;
    };
    let spec = NetworkSpec {
        name: "red".into(),
        ..NetworkSpec::default()
    };
    let red = host.on(|networks| networks.create(&spec)).unwrap();
    let started = Instant::now();
    let connected: Vec<(OwnedFd, Attachment)> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..50)
            .map(|number| {
                let host = &host;
                scope.spawn(move || host.connect(&format!("e{number}"), "red", &[]))
            })
            .collect();
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap())
            .collect()
    });
    println!("50 connects with names at once: {:?}", started.elapsed());
    for (number, (_, attachment)) in connected.iter().enumerate() {
        let answer = ask(
            &connected[0].0,
            red.gateway,
            &format!("e{number}."),
            RecordType::A,
            false,
        );
        assert_eq!(
            answer,
            Some((ResponseCode::NoError, attachment.endpoint.ip.to_string()))
        );
    }
    drop(connected);
    host.on(|networks| networks.heal(&|_| false)).unwrap();
    wait_for_end(&host);
    host.assert_clean();
}

#[test]
fn a_resolver_that_fails_to_start_is_reported() {
    let Some(mut host) = Host::new() else {
        return;
    };
    host.networks = open_networks(host.roots.path(), vec!["/bin/false".into()]);
    let spec_red = NetworkSpec {
        name: "red".into(),
        ..NetworkSpec::default()
    };
    host.on(|networks| networks.create(&spec_red)).unwrap();
    let netns = Netns::create().unwrap();
    let error = host
        .on(|networks| networks.connect(&spec("web", &netns, "red", &[])))
        .unwrap_err();
    assert!(
        error
            .to_string()
            .starts_with("start the resolver for network \"red\": /bin/false: it exited"),
        "{error}"
    );
    host.assert_clean();
}
