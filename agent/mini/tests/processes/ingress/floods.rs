//! Floods from one address: they take little memory, and another client is still answered.
//!
//! `MINI_FLOOD=10500` sets the number of connections (for HTTP/2: a 25th of it). With
//! `--nocapture`, each test prints what it has measured.

use std::time::Duration;

use rustix::process::{Resource, getrlimit, setrlimit};
use testkit::wait;
use tokio::net::TcpSocket;
use tokio::time::{Instant, sleep, timeout};

use crate::ingress::rig::{App, Ingress, Wire, connect};
use crate::ports::free_port;

/// The most memory that a flood may take, in KiB.
const MOST_KIB: u64 = 30 << 10;
/// The number of requests on each HTTP/2 connection: as many as the ingress allows.
const STREAMS: u8 = 250;

#[tokio::test]
async fn half_sent_heads_take_little_memory() {
    check(b"GET / HTTP/1.1\r\nhost: a\r\n", connections()).await;
}

#[tokio::test]
async fn long_half_sent_heads_take_little_memory() {
    let head = format!("GET / HTTP/1.1\r\nx: {}", "x".repeat(60_000));
    check(head.as_bytes(), connections()).await;
}

#[tokio::test]
async fn half_sent_bodies_take_little_memory() {
    let half = b"POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 1000000\r\n\r\na";
    check(half, connections()).await;
}

#[tokio::test]
async fn half_sent_http2_requests_take_little_memory() {
    // The preface and empty settings (RFC 9113, section 3.4).
    let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0".to_vec();
    for stream in (1..).step_by(2).take(STREAMS.into()) {
        // A HEADERS frame of `POST http://a/` that does not end its stream.
        bytes.extend(b"\0\0\x06\x01\x04");
        bytes.extend(u32::to_be_bytes(stream));
        bytes.extend(b"\x83\x86\x84\x01\x01a");
    }
    check(&bytes, connections() / 25).await;
}

fn connections() -> usize {
    std::env::var("MINI_FLOOD").map_or(2000, |count| count.parse().expect("a number"))
}

/// Sends `bytes` on each of so many connections and leaves them open, while another client sends
/// requests.
async fn check(bytes: &[u8], connections: usize) {
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, files).expect("a higher limit of open files");
    let mut ingress = Ingress::start_with(&["--threads", "2"]).await;
    let port = free_port();
    let app = App::start("a").await;
    ingress.serve(1, port, vec![app.backend(true)]).await;
    get_from_another_address(port).await;
    let before = peak_kib(&ingress);

    let bytes = bytes.to_vec();
    let flood = tokio::spawn(async move {
        let mut wires = Vec::new();
        for _ in 0..connections {
            let mut wire = connect(port).await.expect("a connection");
            // It fails if the connection is already evicted.
            let _ = wire.send(&bytes).await;
            wires.push(wire);
        }
        sleep(Duration::from_secs(1)).await;
        wires
    });
    let mut slowest = Duration::ZERO;
    while !flood.is_finished() {
        let started = Instant::now();
        get_from_another_address(port).await;
        slowest = slowest.max(started.elapsed());
        sleep(Duration::from_millis(50)).await;
    }
    let taken = peak_kib(&ingress) - before;
    println!("{connections} connections: {taken} KiB more, slowest other request {slowest:.2?}");
    assert!(taken < MOST_KIB, "{taken} KiB");
}

async fn get_from_another_address(port: u16) {
    let socket = TcpSocket::new_v4().expect("a socket");
    let address = ([127, 0, 0, 2], 0).into();
    socket.bind(address).expect("another address");
    let stream = socket.connect(([127, 0, 0, 1], port).into()).await;
    let mut wire = Wire::new(stream.expect("a connection"));
    let sent = wire.send(b"GET / HTTP/1.1\r\nhost: a\r\n\r\n").await;
    sent.expect("sent");
    let head = timeout(wait::timeout(), wire.head())
        .await
        .expect("an answer");
    let head = head.expect("a head");
    assert!(head.starts_with("HTTP/1.1 200"), "{head}");
}

/// The most resident memory that the process has had.
fn peak_kib(ingress: &Ingress) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", ingress.pid()));
    let status = status.expect("the status of the process");
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kib = line.and_then(|line| line.split_whitespace().next()?.parse().ok());
    kib.expect("VmHWM")
}
