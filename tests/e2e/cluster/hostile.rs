//! Attacks on the ports of a manager.

use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};

use tests::Cluster;
use tests::cluster::program;

use crate::cluster::identity::{join, token};

/// The peak memory of a daemon in MiB (VmHWM in proc(5)).
fn peak(cluster: &Cluster, node: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", cluster.pid(node)));
    let status = status.expect("the daemon is there");
    let line = status.lines().find(|line| line.starts_with("VmHWM:"));
    let kibibytes = line.and_then(|line| line.split_whitespace().nth(1)?.parse::<u64>().ok());
    kibibytes.expect("a number of KiB") / 1024
}

#[test]
fn ten_thousand_invalid_connections_do_no_harm() {
    let cluster = tests::cluster!(3, 1);
    let before = peak(&cluster, "node1");
    let probe = program("probe");
    let flood = |kind: &str, count: &str| {
        let words = [
            "node4",
            "--",
            &probe,
            "flood",
            "10.66.0.11:2377",
            kind,
            count,
        ];
        cluster.lab("exec", words)
    };
    flood("noise", "4000").ok().has("4000");
    flood("http", "3000").ok().has("3000");
    flood("hello", "2000").ok().has("2000");
    // Idle connections stay open while the cluster is used.
    flood("silent", "1000").ok().has("1000");
    // The gossip port still accepts connections.
    let silent = format!("node4 -- {probe} flood 10.66.0.11:7946 silent 600");
    cluster.lab("exec", silent.as_str()).ok().has("600");
    cluster.on("node1", "node ls").ok();
    cluster.create_config("node1", "as-ever").ok();
    for node in ["node1", "node2", "node3", "node4"] {
        cluster.wait_until_ready("node2", node);
    }
    assert_eq!(cluster.leader("node2"), "node1", "no election came of it");
    let grown = peak(&cluster, "node1").saturating_sub(before);
    assert!(grown < 64, "{grown} MiB more");
}

/// Starts a Python script against the manager, and waits for the number that it prints. It holds
/// its connections until [`end`].
fn attack(cluster: &Cluster, node: &str, script: &str, argument: &str) -> (Child, usize) {
    let mut python = cluster.command(node, "python3");
    python.args(["-c", script, "10.66.0.11", argument]);
    let python = python.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut python = python.expect("python3 runs");
    let mut line = String::new();
    let output = python.stdout.as_mut().expect("its output");
    BufReader::new(output).read_line(&mut line).expect("a line");
    (python, line.trim().parse().expect("a number"))
}

fn end(mut attack: Child) {
    drop(attack.stdin.take());
    attack.wait().expect("it ends");
}

/// Opens idle TLS connections without a client certificate, and prints how many of them stay open.
const SILENT: &str = r#"
import socket, ssl, sys
context = ssl.create_default_context()
context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
context.set_alpn_protocols(["h2"])
address, count = (sys.argv[1], 2377), int(sys.argv[2])
made = [context.wrap_socket(socket.create_connection(address)) for _ in range(count)]
def is_open(connection):
    connection.setblocking(False)
    try:
        while connection.recv(4096):
            pass
        return False
    except ssl.SSLWantReadError:
        return True
    except OSError:
        return False
print(sum(map(is_open, made)), flush=True)
sys.stdin.read()
"#;

#[test]
fn clients_without_a_certificate_cannot_use_up_connections() {
    let cluster = tests::cluster!(1, 2);
    let before = peak(&cluster, "node1");
    let (silent, left) = attack(&cluster, "node2", SILENT, "500");
    assert!((1..=128).contains(&left), "{left} are left");
    // Another host can still connect, as a joining node does.
    let ask = "curl -sSk -m 1 -o /dev/null https://10.66.0.11:2377/mini.v1.Authority/GetRoots";
    cluster.sh("node3", ask).ok();
    cluster.wait_until_ready("node1", "node2");
    end(silent);
    let grown = peak(&cluster, "node1").saturating_sub(before);
    assert!(grown < 30, "{grown} MiB more");
}

/// A script that, from five addresses, sends most of two large requests, of two with hundreds of
/// headers, or of a large or a small TLS handshake, on each of 640 connections.
const HALF_SENT: &str = r#"
import socket, ssl, sys, time
context = ssl.create_default_context()
context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
context.set_alpn_protocols(["h2"])
def frame(kind, flags, stream, content):
    return len(content).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + content
fields = {":method": "POST", ":scheme": "https", ":path": "/mini.v1.Authority/Issue", "content-type": "application/grpc"}
head = b"".join(bytes([0, len(name)]) + name.encode() + bytes([len(value)]) + value.encode() for name, value in fields.items())
def http2(connection):
    connection = context.wrap_socket(connection)
    held.append(connection)
    connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0, b""))
    return connection
def headers(connection):
    # 0x9b is the header `content-language` of HPACK's static table, without a value.
    http2(connection).sendall(b"".join(frame(1, 4, stream, head + b"\x9b" * 300) for stream in (1, 3)))
def requests(connection):
    connection = http2(connection)
    for stream in 1, 3:
        start = b"\0" + (60000).to_bytes(4, "big") + bytes(16000)
        connection.sendall(frame(1, 4, stream, head) + frame(0, 0, stream, start) + frame(0, 0, stream, bytes(16000)))
def handshake(connection):
    held.append(connection)
    for content in b"\1" + (60000).to_bytes(3, "big") + bytes(16000), bytes(16000), bytes(16000):
        connection.sendall(b"\x16\3\1" + len(content).to_bytes(2, "big") + content)
def hello(connection):
    held.append(connection)
    connection.sendall(b"\x16\3\1" + (8000).to_bytes(2, "big") + b"\1" + (60000).to_bytes(3, "big") + bytes(7996))
held = []
for number in range(640):
    connection = socket.create_connection((sys.argv[1], 2377), source_address=(f"127.0.0.{2 + number % 5}", 0))
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    try:
        globals()[sys.argv[2]](connection)
    except OSError:
        pass
print(len(held), flush=True)
sys.stdin.read()
"#;

#[test]
fn half_sent_requests_take_little_memory_and_a_node_joins_meanwhile() {
    let Some(cluster) = Cluster::unjoined_hosts(5) else {
        return;
    };
    cluster.on("node1", "cluster init").ok();
    let before = peak(&cluster, "node1");
    for (kind, node) in [
        ("handshake", "node2"),
        ("hello", "node3"),
        ("requests", "node4"),
        ("headers", "node5"),
    ] {
        let (flood, held) = attack(&cluster, "node1", HALF_SENT, kind);
        assert_eq!(held, 640);
        join(&cluster, node, &token(&cluster, "worker"), "10.66.0.11").ok();
        let grown = peak(&cluster, "node1").saturating_sub(before);
        assert!(grown < 30, "{kind}: {grown} MiB more");
        end(flood);
    }
}

#[test]
fn messages_and_configs_that_are_too_large_are_refused() {
    let cluster = tests::cluster!(1, 0);
    let before = peak(&cluster, "node1");
    // A gRPC message starts with its length. Without a certificate, 1 MiB is refused before it is
    // sent.
    let announce = "printf '\\000\\000\\020\\000\\000' | curl -sik -H 'content-type: application/grpc' \
        --data-binary @- https://10.66.0.11:2377/mini.v1.Authority/Issue";
    cluster.sh("node1", announce).has("grpc-status: 11");
    let answer = cluster.sh(
        "node1",
        "{ printf '\\000\\100\\000\\000\\000'; head -c 1073741824 /dev/zero; } | curl -sS --http2-prior-knowledge \
         --unix-socket ${MINI_HOST#unix://} -X POST -H 'content-type: application/grpc' -H 'te: trailers' \
         -T - -w '%{size_upload}' --max-time 30 http://mini/mini.v1.Control/CreateConfig || echo ' ended'",
    );
    // curl reports an error when the server ends the stream early.
    let words = answer.text();
    let sent = words
        .strip_suffix(" ended")
        .and_then(|sent| sent.trim().parse::<u64>().ok());
    assert!(
        sent.is_some_and(|sent| sent < 4 << 20),
        "it should have been cut off: {answer}"
    );
    let grown = peak(&cluster, "node1").saturating_sub(before);
    assert!(grown < 64, "{grown} MiB more");
    cluster
        .sh(
            "node1",
            "head -c 1100000 /dev/zero | minictl config create big -",
        )
        .refused(1, &["big"]);
    cluster.create_config("node1", "as-ever").ok();
    assert_eq!(cluster.configs("node1"), ["as-ever"]);
}
