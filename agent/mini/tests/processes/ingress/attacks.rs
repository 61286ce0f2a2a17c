//! Malicious and broken clients.

use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use hyper::client::conn::http2::handshake;
use hyper_util::rt::{TokioExecutor, TokioIo};
use testkit::wait;
use tokio::net::TcpSocket;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::ingress::rig::{App, Browser, Ingress, Wire, connect};
use crate::ports::free_port;

/// How many uploads of one address are forwarded at once.
const SLOW_UPLOADS: usize = 128;

/// Sends a request and checks the status; 0 means that the connection closed without one.
async fn check(port: u16, request: &[u8], status: u16) {
    let mut wire = connect(port).await.expect("a connection");
    let _ = wire.send(request).await;
    let answered = match wire.head().await {
        Some(head) => head
            .split(' ')
            .nth(1)
            .and_then(|status| status.parse().ok())
            .expect("a status"),
        None => 0,
    };
    // A connection closed with unread data may be reset before the answer is read.
    let cut = answered == 0 && request.len() > 64 << 10;
    let shown = String::from_utf8_lossy(&request[..request.len().min(100)]);
    assert!(cut || answered == status, "{answered}: {shown}");
    if status >= 400 {
        assert!(
            wire.closed(wait::timeout()).await,
            "nothing else is taken for a request: {shown}"
        );
    }
}

#[tokio::test]
async fn ambiguous_requests_are_refused() {
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let app = App::start("a").await;
    ingress.serve(1, port, vec![app.backend(true)]).await;
    let bad: [&[u8]; 14] = [
        b"POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 3\r\ncontent-length: 5\r\n\r\nabcde",
        b"POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 3, 5\r\n\r\nabcde",
        b"POST / HTTP/1.1\r\nhost: a\r\ncontent-length: +3\r\n\r\nabc",
        b"POST / HTTP/1.1\r\nhost: a\r\ncontent-length: -1\r\n\r\n",
        b"POST / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked, identity\r\n\r\n0\r\n\r\n",
        b"POST / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: xchunked\r\n\r\n0\r\n\r\n",
        b"POST / HTTP/1.0\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n",
        b"GET / HTTP/1.1\r\nhost: a\r\nhost: b\r\n\r\n",
        b"GET / HTTP/1.1\r\nhost: a b\r\n\r\n",
        b"GET / HTTP/1.1\r\nhost: user@a\r\n\r\n",
        b"GET / HTTP/1.1\r\n\r\n",
        b"GET / HTTP/1.1\r\nhost : a\r\n\r\n",
        b"GET / HTTP/1.1\r\nhost: a\r\nx: y\r\n z\r\n\r\n",
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\r\n\r\n",
    ];
    for request in bad {
        check(port, request, 400).await;
    }
    for coding in ["gzip, chunked", "gzip\r\ntransfer-encoding: chunked"] {
        let request =
            format!("POST / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: {coding}\r\n\r\n0\r\n\r\n");
        check(port, request.as_bytes(), 501).await;
    }
    assert_eq!(app.requests(), 0, "no task has seen any of it");
}

#[tokio::test]
async fn a_length_beside_chunks_reaches_no_task() {
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let app = App::start("a").await;
    ingress.serve(1, port, vec![app.backend(true)]).await;
    for lines in [
        "content-length: 4\r\ntransfer-encoding: chunked",
        "transfer-encoding: chunked\r\ncontent-length: 4",
    ] {
        let mut wire = connect(port).await.expect("a connection");
        let smuggled = "GET /head HTTP/1.1\r\nhost: evil\r\n\r\n";
        let request =
            format!("POST /head HTTP/1.1\r\nhost: a\r\n{lines}\r\n\r\n0\r\n\r\n{smuggled}");
        let before = app.requests();
        wire.send(request.as_bytes()).await.expect("sent");
        let head = wire.head().await.expect("an answer");
        assert!(head.starts_with("HTTP/1.1 200"), "{head}");
        let body = wire.body(&head).await.expect("what the task was told");
        let body = String::from_utf8(body).expect("text").to_lowercase();
        assert!(body.contains("transfer-encoding: chunked\r\n"), "{body}");
        assert!(!body.contains("content-length"), "{body}");
        assert!(wire.closed(wait::timeout()).await);
        assert_eq!(app.requests(), before + 1, "{lines}");
    }
}

#[tokio::test]
async fn a_broken_chunk_is_no_fault_of_the_task() {
    let mut ingress = Ingress::start_with(&["--threads", "1"]).await;
    let port = free_port();
    let app = App::start("a").await;
    ingress.serve(1, port, vec![app.backend(true)]).await;
    // From here on two connections to the task wait for requests.
    let mut first = Browser::new(port);
    let mut second = Browser::new(port);
    let both = async {
        app.has_requests(2).await;
        app.release();
    };
    let (one, other, ()) = tokio::join!(first.get("/slow"), second.get("/slow"), both);
    assert_eq!(
        (one.expect("a page").status, other.expect("a page").status),
        (200, 200)
    );
    check(
        port,
        b"POST /length HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n3\r\nabc\r\nno length\r\n",
        400,
    )
    .await;
    assert_eq!(first.get("/").await.expect("a page").status, 200);
    assert_eq!(
        app.seen.connections.load(SeqCst),
        2,
        "the other one is kept"
    );
    let stats = ingress.client.stats().await.expect("stats");
    assert_eq!(stats.services[0].errors, 0);
}

#[tokio::test]
async fn oversized_requests_are_refused() {
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let app = App::start("a").await;
    ingress.serve(1, port, vec![app.backend(true)]).await;
    let long = "x".repeat(70 << 10);
    let header = format!("GET / HTTP/1.1\r\nhost: a\r\nx: {long}\r\n\r\n");
    check(port, header.as_bytes(), 431).await;
    let many = "x: y\r\n".repeat(200);
    let headers = format!("GET / HTTP/1.1\r\nhost: a\r\n{many}\r\n");
    check(port, headers.as_bytes(), 431).await;
    let path = format!("GET /{} HTTP/1.1\r\nhost: a\r\n\r\n", &long[..65_530]);
    check(port, path.as_bytes(), 431).await;

    // A still longer path gets 414 if the parser sees its end, and 431 if its buffer is full first.
    let mut wire = connect(port).await.expect("a connection");
    let path = format!("GET /{long} HTTP/1.1\r\nhost: a\r\n\r\n");
    let _ = wire.send(path.as_bytes()).await;
    if let Some(head) = wire.head().await {
        let status = head.split(' ').nth(1);
        assert!(matches!(status, Some("414" | "431")), "{head}");
    }
    assert!(wire.closed(wait::timeout()).await);
    assert_eq!(app.requests(), 0);
}

#[tokio::test]
async fn nobody_keeps_a_connection_with_half_a_head() {
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let app = App::start("a").await;
    ingress.serve(1, port, vec![app.backend(true)]).await;
    let mut silent = connect(port).await.expect("a connection");
    let mut slow = connect(port).await.expect("a connection");
    let mut preface = connect(port).await.expect("a connection");
    preface.send(b"PRI * HTTP/2.0\r\n").await.expect("sent");
    let trickle = async {
        slow.send(b"GET / HTTP/1.1\r\nhost: a\r\n")
            .await
            .expect("sent");
        while slow.send(b"x: y\r\n").await.is_some() {
            sleep(Duration::from_millis(200)).await;
        }
    };
    let limit = wait::timeout();
    let (trickled, silent, preface) = tokio::join!(
        timeout(limit, trickle),
        silent.closed(limit),
        preface.closed(limit)
    );
    assert!(silent && preface && trickled.is_ok());
    assert_eq!(app.requests(), 0);
}

#[tokio::test]
async fn nobody_keeps_others_out() {
    let mut ingress = Ingress::start_with(&["--connections", "12"]).await;
    let port = free_port();
    let app = App::start("a").await;
    ingress.serve(1, port, vec![app.backend(true)]).await;
    // One client has all connections, and uses them.
    let mut tunnels = Vec::new();
    for _ in 0..12 {
        let mut wire = connect(port).await.expect("a connection");
        wire.send(b"GET /upgrade HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n")
            .await
            .expect("sent");
        let head = wire.head().await.expect("a head");
        assert!(head.starts_with("HTTP/1.1 101"), "{head}");
        tunnels.push(wire);
    }
    let socket = TcpSocket::new_v4().expect("a socket");
    socket
        .bind(([127, 0, 0, 2], 0).into())
        .expect("another address");
    let stream = socket.connect(([127, 0, 0, 1], port).into()).await;
    let mut other = Wire::new(stream.expect("connected"));
    for _ in 0..2 {
        let asked = other.send(b"GET / HTTP/1.1\r\nhost: a\r\n\r\n").await;
        asked.expect("sent");
        let head = timeout(wait::timeout(), other.head())
            .await
            .expect("an answer");
        let head = head.expect("a head");
        assert!(head.starts_with("HTTP/1.1 200"), "{head}");
        assert_eq!(other.body(&head).await.expect("a body"), b"a");
        // The first one wants more, and gets none.
        let mut more = connect(port).await.expect("a connection");
        assert!(more.closed(wait::timeout()).await);
    }
}

#[tokio::test]
async fn a_client_with_too_many_slow_uploads_loses_one() {
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let app = App::start("a").await;
    ingress.serve(1, port, vec![app.backend(true)]).await;
    let (resume, resumed) = tokio::sync::watch::channel(());
    let mut uploads = JoinSet::new();
    // The proxy buffers the body of a PUT, and streams that of a POST.
    for method in ["PUT", "PUT", "POST"].iter().cycle().take(SLOW_UPLOADS + 1) {
        let mut wire = connect(port).await.expect("a connection");
        let half = format!("{method} / HTTP/1.1\r\nhost: a\r\ncontent-length: 2\r\n\r\na");
        wire.send(half.as_bytes()).await.expect("sent");
        let mut resumed = resumed.clone();
        uploads.spawn(async move {
            tokio::select! {
                head = wire.head() => return head,
                _ = resumed.changed() => {}
            }
            wire.send(b"b").await?;
            wire.head().await
        });
    }
    let mut expected = "HTTP/1.1 408";
    while let Some(head) = timeout(wait::timeout(), uploads.join_next())
        .await
        .expect(expected)
    {
        let head = head.expect("joined").expect("a head");
        assert!(head.starts_with(expected), "{head}");
        expected = "HTTP/1.1 200";
        resume.send_replace(());
    }
}

#[tokio::test]
async fn uploads_beyond_the_share_wait_for_their_turn() {
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let app = App::start("a").await;
    ingress.serve(1, port, vec![app.backend(true)]).await;
    let body = "x".repeat(40_000);
    let request =
        format!("POST /length HTTP/1.1\r\nhost: a\r\ncontent-length: 40000\r\n\r\n{body}");
    let mut wires = Vec::new();
    for _ in 0..3 * SLOW_UPLOADS {
        wires.push(connect(port).await.expect("a connection"));
    }
    for wire in &mut wires {
        wire.send(request.as_bytes()).await.expect("sent");
    }
    for wire in &mut wires {
        let head = wire.head().await.expect("a head");
        assert!(head.starts_with("HTTP/1.1 200"), "{head}");
        assert_eq!(wire.body(&head).await.expect("a body"), b"40000");
    }
}

#[tokio::test]
async fn http2_streams_count_as_connections() {
    let mut ingress = Ingress::start_with(&["--connections", "12"]).await;
    let port = free_port();
    let app = App::start("a").await;
    ingress.serve(1, port, vec![app.backend(true)]).await;
    let io = TokioIo::new(connect(port).await.expect("a connection").stream);
    let (mut sender, connection) = handshake(TokioExecutor::new(), io).await.expect("HTTP/2");
    tokio::spawn(connection);
    let mut responses = JoinSet::new();
    for _ in 0..13 {
        let request = http::Request::get("http://a/never").body(String::new());
        responses.spawn(sender.send_request(request.expect("a request")));
    }
    let Ok(Some(Ok(Ok(first)))) = timeout(wait::timeout(), responses.join_next()).await else {
        panic!("one request should be refused");
    };
    assert_eq!(first.status(), 429);
}

#[tokio::test]
async fn no_forward_proxy() {
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let app = App::start("a").await;
    ingress.serve(1, port, vec![app.backend(true)]).await;
    let page = Browser::new(port)
        .ask("CONNECT example.org:443 HTTP/1.1\r\nhost: example.org:443\r\n\r\n")
        .await
        .expect("a page");
    assert_eq!(page.status, 405);
    // An absolute URI, which includes the host.
    let page = Browser::new(port)
        .ask("GET http://example.org/head HTTP/1.1\r\nhost: other\r\n\r\n")
        .await
        .expect("a page");
    assert!(
        page.body.starts_with("GET /head HTTP/1.1\r\n"),
        "{}",
        page.body
    );
    assert!(page.body.contains("host: example.org\r\n"), "{}", page.body);
    assert!(!page.body.contains("other"), "{}", page.body);
}

#[tokio::test]
async fn a_client_that_leaves_is_noticed() {
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let app = App::start("a").await;
    ingress.serve(1, port, vec![app.backend(true)]).await;
    let mut wire = connect(port).await.expect("a connection");
    wire.send(b"GET /never HTTP/1.1\r\nhost: a\r\n\r\n")
        .await
        .expect("sent");
    app.has_requests(1).await;
    assert_eq!(app.open(), 1);
    drop(wire);
    app.is_disconnected().await;
    let mut wait = testkit::Wait::start();
    loop {
        let stats = ingress.client.stats().await.expect("stats");
        let is_logged = std::fs::read(ingress.log()).is_ok_and(|log| log.ends_with(b"\n"));
        if is_logged && stats.services[0].backends[0].in_flight == 0 && stats.connections == 0 {
            break;
        }
        assert!(
            wait.pause_async().await,
            "the request is not over: {stats:?}"
        );
    }
    let log = std::fs::read_to_string(ingress.log()).expect("a log");
    let line: serde_json::Value =
        serde_json::from_str(log.lines().next().expect("a line")).expect("JSON");
    assert_eq!(line["status"], 499);
    assert_eq!(line["path"], "/never");
    assert_eq!(line["client"], "127.0.0.1");
    assert_eq!(line["service"], "web");
    assert_eq!(line["task"], "a");
}
