//! Published ports, used over IPv6. The containers have only IPv4.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream, UdpSocket};

use tests::namespaces::Namespaces;
use tests::peer::Peer;
use tests::{Host, http};

/// A peer with the address 2001:db8::2. The host has 2001:db8::1 and 2001:db8::11.
pub(crate) fn peer(host: &Host) -> Peer {
    let peer = Peer::join(host);
    host.sh("for n in 1 11; do ip address add 2001:db8::$n/64 dev wire0 nodad; done")
        .ok();
    let add = ["address", "add", "2001:db8::2/64", "dev", "wire1", "nodad"];
    let added = peer
        .namespaces()
        .enter(|| std::process::Command::new("ip").args(add).status());
    assert!(added.expect("ip runs").success());
    peer
}

fn connect(namespaces: &Namespaces, address: &str) -> TcpStream {
    let stream = namespaces
        .enter(|| TcpStream::connect(address))
        .expect(address);
    let limit = tests::wait::timeout();
    stream.set_read_timeout(Some(limit)).expect("a limit");
    stream
}

#[test]
fn ports_answer_on_the_addresses_that_were_asked_for() {
    let mut host = tests::host!();
    let image = host.busybox();
    let peer = peer(&host);
    let web = |name: &str, ports: &str| {
        let script =
            format!("'echo {name} > /srv/index.html; httpd -h /srv; echo ready; exec sleep 1000'");
        host.minictl(format!(
            "run -d --name {name} {ports} {image} sh -c {script}"
        ))
        .ok();
        host.wait_for_log(name, "ready");
    };
    web("one", "-p 8080:80 -p [::1]:8081:80 -p [::]:8082:80");
    web("two", "-p [2001:db8::1]:8081:80 -p 0.0.0.0:8082:80");
    let own = host.namespaces();
    let other = peer.namespaces();
    let check = |from: &Namespaces, address: &str, expected: Option<&str>| {
        let answer = http::get(from, address, "/").ok();
        assert_eq!(
            answer.as_ref().map(|answer| answer.body.trim()),
            expected,
            "{address}"
        );
    };
    check(own, "[::1]:8080", Some("one"));
    check(own, "127.0.0.1:8080", Some("one"));
    check(other, "[2001:db8::11]:8080", Some("one"));
    check(own, "[::1]:8081", Some("one"));
    check(own, "127.0.0.1:8081", None);
    check(other, "[2001:db8::1]:8081", Some("two"));
    check(other, "[2001:db8::11]:8081", None);
    check(other, "192.0.2.1:8081", None);
    check(other, "[2001:db8::1]:8082", Some("one"));
    check(other, "192.0.2.1:8082", Some("two"));

    let file = format!(
        "services:
  web:
    image: {image}
    init: true
    command: sh -c 'echo project >/srv/index.html; exec httpd -f -h /srv'
    network_mode: bridge
    ports:
      - '8090:80'
      - '0.0.0.0:8091:80'
      - '[::]:8092:80'
      - {{target: 80, published: 8093, host_ip: 0.0.0.0}}
      - {{target: 80, published: 8094, host_ip: '::'}}"
    );
    host.write_file("shop/compose.yaml", file);
    host.script("cd shop; minictl compose up -d").ok();
    tests::eventually("the project answers", || {
        http::get(own, "127.0.0.1:8090", "/").ok()
    });
    for (port, by_ipv4, by_ipv6) in [
        (8090, true, true),
        (8091, true, false),
        (8092, false, true),
        (8093, true, false),
        (8094, false, true),
    ] {
        check(
            other,
            &format!("192.0.2.1:{port}"),
            by_ipv4.then_some("project"),
        );
        check(
            other,
            &format!("[2001:db8::1]:{port}"),
            by_ipv6.then_some("project"),
        );
    }
    host.script("cd shop; minictl compose down").ok();

    host.minictl("port one 80")
        .ok()
        .prints("0.0.0.0:8080\n[::]:8080\n[::1]:8081\n[::]:8082");
    host.minictl("ps --filter name=one --format {{.Ports}}")
        .ok()
        .prints("0.0.0.0:8080->80/tcp, [::]:8080->80/tcp, [::]:8082->80/tcp, [::1]:8081->80/tcp");
    assert_eq!(
        host.inspect("one", "/NetworkSettings/Ports/80~1tcp/1/HostIp"),
        "::"
    );
    host.minictl(format!("run --rm -p [::1]:8082:80 {image} true"))
        .refused(125, &["[::1]:8082", "container one"]);
    host.minictl(format!("run --rm -p [2001:db8::99]:80:80 {image} true"))
        .refused(125, &["no address 2001:db8::99"]);

    // The ports follow the container to another network, and through a restart.
    for command in [
        "network create own",
        "network disconnect bridge one",
        "network connect own one",
    ] {
        host.minictl(command).ok();
    }
    check(own, "[::1]:8081", Some("one"));
    host.minictl("restart -t 0 one").ok();
    tests::eventually("it answers again", || {
        http::get(own, "[::1]:8080", "/").ok()
    });
    host.minictl("rm -f one two").ok();
    check(own, "[::1]:8080", None);
    host.minictl("network rm own").ok();
}

#[test]
fn streams_and_datagrams_arrive_completely() {
    const SIZE: usize = 20 << 20;
    let mut host = tests::host!();
    let image = host.busybox();
    let peer = peer(&host);
    let probe = tests::host::binary("probe").display().to_string();
    let script = "'nc -ll -p 7 -e cat & exec /probe udp 7'";
    host.minictl(format!(
        "run -d --name echo -p 7:7 -p 7:7/udp -v {probe}:/probe:ro {image} sh -c {script}"
    ))
    .ok();
    host.wait_for_log("echo", "ready");
    tests::eventually("it listens", || own_connection(&host, "127.0.0.1:7"));

    // Both directions at once, with more than the buffers hold, and an end that is passed on.
    let sent: Vec<u8> = (0..SIZE).map(|index| (index % 251) as u8).collect();
    let stream = connect(peer.namespaces(), "[2001:db8::1]:7");
    let mut received = Vec::new();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            (&stream).write_all(&sent).expect("sent");
            stream.shutdown(Shutdown::Write).expect("an end");
        });
        (&stream).read_to_end(&mut received).expect("the echo");
    });
    assert!(received == sent, "{} bytes", received.len());

    // A connected socket takes answers only from the address that it has asked.
    for target in ["[2001:db8::1]:7", "[2001:db8::11]:7"] {
        let socket = peer
            .namespaces()
            .enter(|| UdpSocket::bind("[::]:0"))
            .expect("a socket");
        socket
            .set_read_timeout(Some(tests::wait::timeout()))
            .expect("a limit");
        socket.connect(target).expect("an address");
        for datagram in [target.as_bytes(), b"again"] {
            let mut answer = [0; 64];
            socket.send(datagram).expect("sent");
            let length = socket.recv(&mut answer).expect(target);
            assert_eq!(&answer[..length], datagram);
        }
    }
    host.minictl("rm -f echo").ok();

    // The container ends with as much unread data as the buffers on the way hold.
    let script = "'nc -l -p 7 -e sh -c \"cat /dev/zero & sleep 1\"'";
    host.minictl(format!("run -d --name brief -p 7:7 {image} sh -c {script}"))
        .ok();
    let mut stream = tests::eventually("it sends", || {
        let mut stream = connect(host.namespaces(), "[::1]:7");
        stream.read_exact(&mut [0]).ok().map(|()| stream)
    });
    host.minictl("wait brief").ok();
    let rest = std::io::copy(&mut stream, &mut std::io::sink()).expect("an orderly end");
    assert!(rest > 0);
    host.minictl("rm brief").ok();
}

fn own_connection(host: &Host, address: &str) -> Option<TcpStream> {
    host.namespaces().enter(|| TcpStream::connect(address)).ok()
}
