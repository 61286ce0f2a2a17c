//! Published ports, used from the host, from other hosts and from containers.

use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::time::Duration;

use tests::namespaces::Namespaces;
use tests::peer::Peer;
use tests::{Host, http};

/// Starts a container with a web server on port 80.
fn web(host: &Host, name: &str, image: &str, options: &[&str]) {
    let script = "mkdir -p /www; echo hello-from-$0 > /www/index.html; echo ready; exec httpd -f -p 80 -h /www";
    let mut line = vec!["run", "-d", "--name", name];
    line.extend(options);
    line.extend([image, "sh", "-c", script, name]);
    host.minictl(line).ok();
    host.wait_for_log(name, "ready");
}

#[track_caller]
fn answers(namespaces: &Namespaces, address: &str, name: &str) {
    let body = tests::eventually(&format!("{address} answers"), || {
        http::get(namespaces, address, "/").ok()
    });
    assert_eq!(body.body.trim(), format!("hello-from-{name}"), "{address}");
}

#[track_caller]
fn silent(namespaces: &Namespaces, address: &str) {
    assert!(
        http::get(namespaces, address, "/").is_err(),
        "{address} should not answer"
    );
}

#[testkit::settings(tier = quick)]
#[test]
fn a_published_port_is_reached_from_everywhere() {
    let mut host = tests::host!();
    let image = host.busybox();
    let peer = Peer::join(&host);
    web(&host, "web", &image, &["-p", "8080:80"]);
    answers(host.namespaces(), "127.0.0.1:8080", "web");
    answers(host.namespaces(), "192.0.2.1:8080", "web");
    answers(peer.namespaces(), "192.0.2.1:8080", "web");
    let gateway = host
        .minictl("network inspect -f '{{(index .IPAM.Config 0).Gateway}}' bridge")
        .ok()
        .text();
    let from_inside = |target: &str, network: &str| {
        host.minictl([
            "run",
            "--rm",
            "--network",
            network,
            &image,
            "fetch",
            target,
            "8080",
            "/",
        ])
        .ok()
        .prints("hello-from-web");
    };
    // From other containers, by each address of the host.
    from_inside("192.0.2.1", "bridge");
    from_inside(&gateway, "bridge");
    host.minictl("network create other").ok();
    from_inside("192.0.2.1", "other");
    // From the container itself.
    host.minictl("exec web fetch 192.0.2.1 8080 /")
        .ok()
        .prints("hello-from-web");
    host.minictl("rm -f web").ok();
    silent(host.namespaces(), "127.0.0.1:8080");
    host.minictl("network rm other").ok();
}

#[test]
fn a_published_port_comes_back_after_others_changed_the_firewall() {
    let mut host = tests::host!();
    let image = host.busybox();
    let peer = Peer::join(&host);
    let drops = "add table ip filter; add chain ip filter FORWARD { type filter hook forward priority 0; policy drop; }";
    host.sh(&format!("nft '{drops}'")).ok();
    web(&host, "web", &image, &["-p", "8080:80"]);
    answers(peer.namespaces(), "192.0.2.1:8080", "web");
    for change in [
        "flush ruleset".to_owned(),
        format!("flush ruleset; {drops}"),
    ] {
        host.sh(&format!("nft '{change}'")).ok();
        // It is repaired without any command.
        answers(peer.namespaces(), "192.0.2.1:8080", "web");
    }
    let listed = || host.sh("nft list chain ip filter FORWARD").ok().stdout;
    assert!(listed().contains("mini: to containers"), "{}", listed());
    host.minictl("rm -f web").ok();
    assert!(!listed().contains("mini"), "{}", listed());
    host.sh("nft delete table ip filter").ok();
}

/// The kernel resets connections when the last rule that tracks connections is removed, and it
/// keeps looking for a removed address for a minute and a half.
#[test]
fn connections_survive_when_other_containers_are_removed() {
    let mut host = tests::host!();
    let image = host.busybox();
    web(&host, "other", &image, &["-p", "8081:80"]);
    answers(host.namespaces(), "127.0.0.1:8081", "other");
    for (name, options) in [("published", "-p 8080:80"), ("reached", "")] {
        let echo = ["sh", "-c", "while true; do nc -l -p 80 -e cat; done"];
        let line = format!("run -d --name {name} {options} {image}");
        let words: Vec<&str> = line.split_whitespace().chain(echo).collect();
        host.minictl(words).ok();
    }
    let address_of = |name: &str| {
        let address = host.minictl(format!(
            "inspect -f {{{{.NetworkSettings.IPAddress}}}} {name}"
        ));
        format!("{}:80", address.ok().text())
    };
    let other = address_of("other");
    let reached = address_of("reached");
    let mut said = 0;
    let mut say = |stream: &mut BufReader<TcpStream>| {
        said += 1;
        let line = format!("{said}\n");
        stream.get_mut().write_all(line.as_bytes())?;
        let mut answer = String::new();
        stream.read_line(&mut answer)?;
        assert_eq!(answer, line);
        std::io::Result::Ok(())
    };
    let mut streams = ["127.0.0.1:8080", reached.as_str()].map(|address| {
        host.namespaces().enter(|| {
            tests::eventually("it answers", || {
                let stream = TcpStream::connect(address).ok()?;
                stream.set_read_timeout(Some(Duration::from_secs(5))).ok()?;
                let mut stream = BufReader::new(stream);
                say(&mut stream).ok().map(|()| stream)
            })
        })
    });
    host.minictl("rm -f other").ok();
    for stream in &mut streams {
        say(stream).expect("it is still connected");
    }
    let refused = host.namespaces().enter(|| TcpStream::connect(&other));
    let refused = refused.expect_err("nobody is there").kind();
    assert_eq!(refused, ErrorKind::HostUnreachable);
    host.minictl("rm -f published reached").ok();
}

#[testkit::settings(tier = quick)]
#[test]
fn containers_see_the_address_of_the_client() {
    let mut host = tests::host!();
    let image = host.busybox();
    let peer = Peer::join(&host);
    let probe = format!("{}:/probe:ro", tests::host::binary("probe").display());
    host.minictl(format!(
        "run -d --name sees -p 8080:80 -v {probe} {image} /probe caller 80"
    ))
    .ok();
    host.wait_for_log("sees", "ready");
    let seen = tests::eventually("an answer", || {
        http::read(peer.namespaces(), "192.0.2.1:8080")
            .ok()
            .filter(|text| !text.trim().is_empty())
    });
    assert!(seen.contains("192.0.2.2"), "the container sees {seen:?}");
    host.minictl("rm -f sees").ok();
}

#[test]
fn a_port_can_be_published_on_one_address() {
    let mut host = tests::host!();
    let image = host.busybox();
    let peer = Peer::join(&host);
    web(&host, "local", &image, &["-p", "127.0.0.1:8080:80"]);
    web(&host, "outer", &image, &["-p", "192.0.2.1:8081:80"]);
    answers(host.namespaces(), "127.0.0.1:8080", "local");
    silent(host.namespaces(), "192.0.2.1:8080");
    silent(peer.namespaces(), "192.0.2.1:8080");
    answers(host.namespaces(), "192.0.2.1:8081", "outer");
    answers(peer.namespaces(), "192.0.2.1:8081", "outer");
    silent(host.namespaces(), "127.0.0.1:8081");
    // Other hosts cannot send packets to 127.0.0.1.
    peer.namespaces().enter(|| {
        let status = std::process::Command::new("sh")
            .args(["-c", "ip link set lo down; echo 1 > /proc/sys/net/ipv4/conf/all/route_localnet; ip route add 127.0.0.1 via 192.0.2.1 2>/dev/null || true"])
            .status();
        assert!(status.is_ok());
    });
    silent(peer.namespaces(), "127.0.0.1:8080");
    host.minictl(format!("run --rm -p 203.0.113.77:8082:80 {image} true"))
        .refused(125, &["203.0.113.77"]);
    host.minictl("rm -f local outer").ok();
}

#[test]
fn udp_ports_are_published() {
    let mut host = tests::host!();
    let image = host.busybox();
    let peer = Peer::join(&host);
    let probe = format!("{}:/probe:ro", tests::host::binary("probe").display());
    host.minictl(format!(
        "run -d --name echo -p 5353:53/udp -v {probe} {image} /probe udp 53"
    ))
    .ok();
    host.wait_for_log("echo", "ready");
    for (namespaces, target) in [
        (host.namespaces(), "127.0.0.1:5353"),
        (host.namespaces(), "192.0.2.1:5353"),
        (peer.namespaces(), "192.0.2.1:5353"),
    ] {
        let answer = namespaces.enter(|| {
            let socket = UdpSocket::bind("0.0.0.0:0").expect("a socket");
            socket
                .set_read_timeout(Some(tests::wait::timeout()))
                .expect("a limit");
            socket.connect(target).expect("an address");
            socket.send(b"ping").expect("sent");
            let mut answer = [0; 16];
            socket
                .recv(&mut answer)
                .map(|length| answer[..length].to_vec())
        });
        assert_eq!(answer.expect(target), b"ping", "{target}");
    }
    silent(host.namespaces(), "127.0.0.1:5353");
    host.minictl("rm -f echo").ok();
}

#[test]
fn ranges_and_free_ports() {
    let mut host = tests::host!();
    let image = host.busybox();
    web(&host, "range", &image, &["-p", "9000-9002:80-82"]);
    answers(host.namespaces(), "127.0.0.1:9000", "range");
    let listed = host.minictl("port range").ok().lines();
    assert_eq!(
        listed[..2],
        ["80/tcp -> 0.0.0.0:9000", "80/tcp -> [::]:9000"]
    );
    assert_eq!(
        listed[4..],
        ["82/tcp -> 0.0.0.0:9002", "82/tcp -> [::]:9002"]
    );
    web(&host, "free", &image, &["-p", "80"]);
    let target = host.minictl("port free 80").ok().text();
    let port: u16 = target
        .rsplit(':')
        .next()
        .and_then(|port| port.parse().ok())
        .expect("a port");
    assert!(port >= 1024, "{target}");
    answers(host.namespaces(), &format!("127.0.0.1:{port}"), "free");
    let exposes = tests::image::Image::busybox()
        .configured(serde_json::json!({"ExposedPorts": {"80/tcp": {}, "53/udp": {}}}));
    let exposes = host.registry().push("exposes", "1", &exposes);
    web(&host, "all", &exposes, &["-P"]);
    assert_eq!(host.minictl("port all").ok().lines().len(), 4);
    host.minictl("rm -f range free all").ok();
}

#[test]
fn a_port_in_use_is_refused_by_name() {
    let mut host = tests::host!();
    let image = host.busybox();
    // A process that only listens on IPv6 would get connections to `localhost`.
    for address in ["0.0.0.0:8080", "127.0.0.1:8080", "[::1]:8080"] {
        let _listener = host
            .namespaces()
            .enter(|| TcpListener::bind(address).expect("a port of the host"));
        host.minictl(format!("run --rm -p 8080:80 {image} true"))
            .refused(125, &["8080", "in use"]);
    }
    web(&host, "first", &image, &["-p", "8080:80"]);
    host.minictl(format!("run -d --name second -p 8080:80 {image} sleep 1"))
        .refused(125, &["8080"]);
    host.minictl("rm -f second");
    let taken = host
        .namespaces()
        .enter(|| TcpListener::bind("0.0.0.0:8080").map(|_| ()));
    assert!(
        taken.is_err(),
        "a process of the host can't take a published port"
    );
    answers(host.namespaces(), "127.0.0.1:8080", "first");
    host.minictl("rm -f first").ok();
    host.namespaces()
        .enter(|| TcpListener::bind("0.0.0.0:8080").map(|_| ()))
        .expect("free again");
}

#[test]
fn an_invalid_port_is_refused_with_an_example() {
    let mut host = tests::host!();
    let image = host.busybox();
    for port in [
        "0:80:80:80",
        "70000:80",
        "80:0",
        "a:80",
        "80:80/icmp",
        "8000-8002:80-81",
        "300.1.1.1:80:80",
        ":",
    ] {
        host.minictl(format!("run --rm -p {port} {image} true"))
            .refused(125, &[port]);
    }
    assert!(host.containers().is_empty());
}

#[test]
fn a_port_follows_its_container_through_stop_and_start() {
    let mut host = tests::host!();
    let image = host.busybox();
    web(&host, "web", &image, &["-p", "8080:80"]);
    answers(host.namespaces(), "127.0.0.1:8080", "web");
    host.minictl("stop -t 0 web").ok();
    silent(host.namespaces(), "127.0.0.1:8080");
    host.minictl("start web").ok();
    answers(host.namespaces(), "127.0.0.1:8080", "web");
    host.minictl("rm -f web").ok();
}
