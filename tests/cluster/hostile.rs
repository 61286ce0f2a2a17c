//! Attacks on the ports of a manager.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::Duration;

use tests::Cluster;
use tests::cluster::program;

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
    let silent = flood("silent", "1000").ok().has("1000");
    assert!(silent.took < Duration::from_secs(30), "{silent}");
    // The gossip port still accepts connections.
    let silent = format!("node4 -- {probe} flood 10.66.0.11:7946 silent 600");
    cluster.lab("exec", silent.as_str()).ok().has("600");
    let asked = cluster.on("node1", "node ls").ok();
    assert!(asked.took < Duration::from_secs(3), "{asked}");
    cluster.create_config("node1", "as-ever").ok();
    for node in ["node1", "node2", "node3", "node4"] {
        cluster.wait_until_ready("node2", node);
    }
    assert_eq!(cluster.leader("node2"), "node1", "no election came of it");
    let grown = peak(&cluster, "node1").saturating_sub(before);
    assert!(grown < 64, "{grown} MiB more");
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
    let mut silent = cluster.command("node2", "python3");
    let mut silent = silent
        .args(["-c", SILENT, "10.66.0.11", "500"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("python3 runs");
    let mut left = String::new();
    let output = silent.stdout.as_mut().expect("its output");
    BufReader::new(output).read_line(&mut left).expect("a line");
    let left: usize = left.trim().parse().expect("a number");
    assert!((1..=128).contains(&left), "{left} are left");
    // Another host can still connect, as a joining node does.
    let ask = "curl -sSk -m 1 -o /dev/null https://10.66.0.11:2377/mini.v1.Authority/GetRoots";
    cluster.sh("node3", ask).ok();
    cluster.wait_until_ready("node1", "node2");
    drop(silent.stdin.take());
    silent.wait().expect("it ends");
    let grown = peak(&cluster, "node1").saturating_sub(before);
    assert!(grown < 30, "{grown} MiB more");
}

#[test]
fn messages_and_configs_that_are_too_large_are_refused() {
    let cluster = tests::cluster!(1, 0);
    let before = peak(&cluster, "node1");
    // A gRPC message starts with its length. Without a certificate, 1 MiB is refused before it is sent.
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
