//! The address that a container sees of the clients of its published ports.

use std::net::UdpSocket;

use tests::accounts::Accounts;
use tests::image::Image;
use tests::namespaces::Namespaces;
use tests::{Host, eventually, http};

use crate::host::ports_ipv6::peer;

testkit::module_settings!(tier = ci);

const EXTERNAL: &str = "240.0.0.1";

/// Starts a container that tells its clients on port 80 their addresses.
fn tell_callers(host: &Host, image: &str, name: &str, options: &str) {
    let probe = tests::host::binary("probe").display().to_string();
    host.minictl(format!(
        "run -d --name {name} {options} -v {probe}:/probe:ro {image} /probe caller 80"
    ))
    .ok();
    host.wait_for_log(name, "ready");
}

/// Checks as whom a client is seen, over TCP and over UDP.
#[track_caller]
fn is_seen_as(client: &Namespaces, target: &str, expected: &str) {
    let by_tcp = http::read(client, target).expect(target);
    assert_eq!(by_tcp.trim(), expected, "{target}/tcp");

    let socket = client.enter(|| UdpSocket::bind("[::]:0")).unwrap();
    socket
        .set_read_timeout(Some(tests::wait::timeout()))
        .unwrap();
    socket.connect(target).unwrap();
    socket.send(b"?").unwrap();
    let mut answer = [0; 64];
    let length = socket.recv(&mut answer).expect(target);
    let by_udp = String::from_utf8_lossy(&answer[..length]);
    assert_eq!(by_udp, expected, "{target}/udp");
}

#[test]
fn an_outside_client_never_gets_an_inside_address() {
    let mut host = tests::host!();
    let image = host.busybox();
    let peer = peer(&host);
    let outside = peer.namespaces();
    host.minictl("network create --subnet 10.4.0.0/24 four")
        .ok();
    host.minictl("network create --subnet 10.6.0.0/24 --ipv6 six")
        .ok();
    host.minictl("network create --ipv6 other").ok();
    tell_callers(
        &host,
        &image,
        "four",
        "--network four -p 84:80 -p 84:80/udp",
    );
    tell_callers(&host, &image, "six", "--network six -p 86:80 -p 86:80/udp");
    let ports =
        "-p [2001:db8::11]:87:80 -p [2001:db8::11]:87:80/udp -p [::1]:88:80 -p 0.0.0.0:88:80";
    tell_callers(&host, &image, "bound", &format!("--network six {ports}"));

    is_seen_as(outside, "[2001:db8::1]:86", "2001:db8::2");
    is_seen_as(outside, "[2001:db8::11]:87", "2001:db8::2");
    is_seen_as(outside, "[2001:db8::1]:84", EXTERNAL);
    is_seen_as(outside, "192.0.2.1:86", "192.0.2.2");
    is_seen_as(host.namespaces(), "[::1]:86", "10.6.0.1");
    for closed in ["[2001:db8::1]:87", "[2001:db8::1]:88"] {
        assert!(http::read(outside, closed).is_err(), "{closed}");
    }

    for (network, target, expected) in [
        ("four", "192.0.2.1 84", "10.4.0.1"),
        ("other", "192.0.2.1 84", EXTERNAL),
        ("other", "2001:db8::1 86", "64:ff9b::f000:1"),
    ] {
        host.minictl(format!("run --rm --network {network} {image} nc {target}"))
            .ok()
            .prints(expected);
    }

    // A datagram that claims to come from a neighbour doesn't arrive.
    host.sh("sysctl -qw net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.wire0.rp_filter=0")
        .ok();
    outside.enter(|| {
        let add = "address add 10.4.0.9/32 dev lo".split(' ');
        assert!(
            std::process::Command::new("ip")
                .args(add)
                .status()
                .unwrap()
                .success()
        );
        let socket = UdpSocket::bind("10.4.0.9:0").unwrap();
        socket.send_to(b"?", "192.0.2.1:84").unwrap();
    });
    is_seen_as(outside, "192.0.2.1:84", "192.0.2.2");
    host.wait_for_log("four", "datagram from 192.0.2.2");
    let log = host.minictl("logs four").ok();
    assert!(!log.stdout.contains("from 10.4."), "{log}");

    // The next owner of a port gets its IPv6 clients.
    host.minictl("rm -f six").ok();
    tell_callers(
        &host,
        &image,
        "next",
        "--network four -p 86:80 -p 86:80/udp",
    );
    is_seen_as(outside, "[2001:db8::1]:86", EXTERNAL);
    host.minictl("rm -f four bound next").ok();
    host.minictl("network rm four six other").ok();
}

#[test]
fn an_outside_client_is_not_the_gateway_without_root() {
    let mut host = tests::host!();
    let image = host.registry().push("busybox", "latest", &Image::busybox());
    let peer = peer(&host);
    let accounts = Accounts::create(&host);
    let ann = accounts.user("ann");
    let probe = host.path("bin/probe").display().to_string();
    ann.minictl(format!(
        "run -d --name web -p 8080:80 -p 8080:80/udp -v {probe}:/probe:ro {image} /probe caller 80"
    ))
    .ok();
    eventually("it listens", || {
        ann.minictl("logs web")
            .stdout
            .contains("ready")
            .then_some(())
    });

    is_seen_as(peer.namespaces(), "192.0.2.1:8080", EXTERNAL);
    is_seen_as(peer.namespaces(), "[2001:db8::1]:8080", EXTERNAL);
    is_seen_as(host.namespaces(), "127.0.0.1:8080", "10.88.0.1");
    ann.minictl("rm -f web").ok();
}

#[test]
fn published_ports_leave_the_resolver_what_it_needs() {
    let mut host = tests::host!();
    let image = host.busybox();
    let peer = peer(&host);
    host.minictl("network create first").ok();
    host.minictl("network create second").ok();
    tell_callers(
        &host,
        &image,
        "calls",
        "--network first -p 10053:80 -p 10053:80/udp",
    );
    tell_callers(&host, &image, "web", "--network second");
    host.minictl("exec web nslookup -type=a web").ok();
    host.minictl("exec calls nslookup -type=a calls").ok();
    is_seen_as(peer.namespaces(), "192.0.2.1:10053", "192.0.2.2");

    let publish = |ports: &str| host.minictl(format!("run --rm -p {ports} {image} true"));
    publish("0.0.0.0:10053:80").refused(125, &["container calls"]);
    host.sh("sysctl -qw net.ipv4.ip_local_port_range='40000 40099'")
        .ok();
    publish("40000-40099:40000-40099/udp").refused(125, &["outgoing connections", "at most 90"]);
    publish("40000-40089:40000-40089/udp").ok();
    host.minictl("rm -f calls web").ok();
    host.minictl("network rm first second").ok();
}
