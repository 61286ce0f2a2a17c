//! Protocols of clients and tasks: HTTP/1 and its edge cases, WebSocket, HTTP/2, gRPC's trailers,
//! TLS.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, Request, Response, Version};
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, Incoming};
use hyper_util::rt::{TokioExecutor, TokioIo};
use ingress::{Backend, Certificate, Protocol};
use rustls::pki_types::{CertificateDer, ServerName};
use testkit::wait;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;

use crate::ingress::rig::{App, Browser, Ingress, Wire, config, connect, route};
use crate::ports::free_port;

async fn one_app() -> (Ingress, u16, App) {
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let app = App::start("a").await;
    ingress.serve(1, port, vec![app.backend(true)]).await;
    (ingress, port, app)
}

#[tokio::test]
async fn a_task_gets_the_address_and_protocol_of_the_client() {
    let (_ingress, port, _app) = one_app().await;
    let page = Browser::new(port)
        .ask("GET /head?x=%20y HTTP/1.1\r\nHost: Example.org:8080\r\nX-Forwarded-For: 10.9.8.7\r\nX-Forwarded-Proto: https\r\nConnection: x-hop\r\nX-Hop: 1\r\nX-Kept: 2\r\n\r\n")
        .await
        .expect("a page");
    for line in [
        "GET /head?x=%20y HTTP/1.1",
        "host: Example.org:8080",
        "x-forwarded-for: 127.0.0.1",
        "x-forwarded-proto: http",
        "x-forwarded-host: Example.org:8080",
        "x-kept: 2",
    ] {
        let told = page.body.lines().any(|told| told == line);
        assert!(told || line.starts_with("GET"), "{line}: {}", page.body);
    }
    assert!(!page.body.contains("x-hop"), "{}", page.body);
    assert!(page.head.contains("x-task: a"), "{}", page.head);
}

#[tokio::test]
async fn bodies_of_all_kinds_pass() {
    let (_ingress, port, _app) = one_app().await;
    let mut browser = Browser::new(port);
    let mut check = async |request: String, body: &str| {
        let page = browser.ask(&request).await.expect("a page");
        assert_eq!(
            (page.status, page.body.as_str()),
            (200, body),
            "{request:.60}"
        );
    };
    for length in [0, 1, 1000, 64 << 10, (64 << 10) + 1, 3 << 20] {
        for method in ["POST", "PUT"] {
            let body = "x".repeat(length);
            let request = format!(
                "{method} /length HTTP/1.1\r\nhost: a\r\ncontent-length: {length}\r\n\r\n{body}"
            );
            check(request, &length.to_string()).await;
        }
    }
    let chunked = "POST /body HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n3\r\nabc\r\n2;x=y\r\nde\r\n0\r\nx-trailer: 1\r\n\r\n";
    check(chunked.to_owned(), "abcde").await;
    let expecting =
        "POST /body HTTP/1.0\r\nhost: a\r\nconnection: keep-alive\r\ncontent-length: 2\r\n\r\nok";
    check(expecting.to_owned(), "ok").await;
}

#[tokio::test]
async fn an_answer_may_come_before_the_end_of_the_question() {
    let (_ingress, port, _app) = one_app().await;
    let mut wire = connect(port).await.expect("a connection");
    wire.send(b"POST /early HTTP/1.1\r\nhost: a\r\ncontent-length: 100000\r\n\r\nsome of it")
        .await
        .expect("sent");
    let head = wire.head().await.expect("a head");
    assert!(head.starts_with("HTTP/1.1 413"), "{head}");
}

#[tokio::test]
async fn a_client_without_a_host_gets_what_has_every_host() {
    let (_ingress, port, _app) = one_app().await;
    let mut wire = connect(port).await.expect("a connection");
    wire.send(b"GET / HTTP/1.0\r\n\r\n").await.expect("sent");
    let head = wire.head().await.expect("a head");
    assert!(head.contains(" 200 "), "{head}");
    assert_eq!(wire.body(&head).await.expect("a body"), b"a");
    assert!(wire.closed(wait::timeout()).await);
}

#[tokio::test]
async fn a_client_that_waits_for_100_gets_it() {
    let (_ingress, port, _app) = one_app().await;
    let mut wire = connect(port).await.expect("a connection");
    wire.send(
        b"POST /body HTTP/1.1\r\nhost: a\r\nexpect: 100-continue\r\ncontent-length: 5\r\n\r\n",
    )
    .await
    .expect("sent");
    let head = wire.head().await.expect("a head");
    assert!(head.starts_with("HTTP/1.1 100"), "{head}");
    wire.send(b"hello").await.expect("sent");
    let head = wire.head().await.expect("a head");
    assert!(head.starts_with("HTTP/1.1 200"), "{head}");
    assert_eq!(wire.body(&head).await.expect("a body"), b"hello");
}

#[tokio::test]
async fn a_response_comes_as_it_is_made() {
    let (_ingress, port, app) = one_app().await;
    let mut wire = connect(port).await.expect("a connection");
    wire.send(b"GET /stream HTTP/1.1\r\nhost: a\r\n\r\n")
        .await
        .expect("sent");
    let head = wire.head().await.expect("a head");
    app.release();
    let body = wire.body(&head).await.expect("a body");
    assert_eq!(String::from_utf8_lossy(&body), "part ".repeat(5));
}

#[tokio::test]
async fn a_response_that_breaks_off_is_not_made_whole() {
    let (_ingress, port, _app) = one_app().await;
    let broken = Browser::new(port).get("/half").await;
    assert_eq!(broken, Err("no end".to_owned()));
    assert_eq!(
        Browser::new(port).get("/").await.expect("a page").status,
        200
    );
}

#[tokio::test]
async fn pipelined_requests_are_answered_in_order() {
    let (_ingress, port, _app) = one_app().await;
    let mut wire = connect(port).await.expect("a connection");
    wire.send(b"POST /body HTTP/1.1\r\nhost: a\r\ncontent-length: 3\r\n\r\noneGET / HTTP/1.1\r\nhost: a\r\n\r\n")
        .await
        .expect("sent");
    for expected in ["one", "a"] {
        let head = wire.head().await.expect("a head");
        let body = wire.body(&head).await.expect("a body");
        assert_eq!(String::from_utf8_lossy(&body), expected);
    }
}

#[tokio::test]
async fn websocket_passes_both_ways() {
    let (mut ingress, port, app) = one_app().await;
    let mut wire = connect(port).await.expect("a connection");
    wire.send(b"GET /upgrade HTTP/1.1\r\nhost: a\r\nconnection: keep-alive, Upgrade\r\nupgrade: websocket\r\nsec-websocket-key: x\r\n\r\n")
        .await
        .expect("sent");
    let head = wire.head().await.expect("a head").to_lowercase();
    assert!(head.starts_with("http/1.1 101"), "{head}");
    assert!(head.contains("upgrade: websocket\r\n"), "{head}");
    assert!(head.contains("connection: upgrade\r\n"), "{head}");
    for message in ["hello", "and again"] {
        wire.send(message.as_bytes()).await.expect("sent");
        assert_eq!(wire.some().await.expect("an echo"), message.as_bytes());
    }
    let stats = ingress.client.stats().await.expect("stats");
    assert_eq!(stats.services[0].backends[0].in_flight, 1);
    drop(wire);
    app.is_disconnected().await;
    // A client can't ask a task to upgrade to HTTP/2.
    let page = Browser::new(port)
        .ask("GET /head HTTP/1.1\r\nhost: a\r\nconnection: upgrade, http2-settings\r\nupgrade: h2c\r\nhttp2-settings: x\r\n\r\n")
        .await
        .expect("a page");
    assert_eq!(page.status, 200);
    assert!(!page.body.contains("h2c"), "{}", page.body);
}

type Sender = hyper::client::conn::http2::SendRequest<http_body_util::Full<Bytes>>;

async fn http2<I>(io: I) -> Sender
where
    I: hyper::rt::Read + hyper::rt::Write + Send + Unpin + 'static,
{
    let (sender, connection) = hyper::client::conn::http2::handshake(TokioExecutor::new(), io)
        .await
        .expect("HTTP/2");
    tokio::spawn(connection);
    sender
}

async fn ask(sender: &mut Sender, uri: &str, body: &'static str) -> Response<Incoming> {
    sender.ready().await.expect("ready");
    let request = Request::post(uri)
        .header("te", "trailers")
        .body(Bytes::from_static(body.as_bytes()).into())
        .expect("a request");
    sender.send_request(request).await.expect("a response")
}

#[tokio::test]
async fn http2_without_tls() {
    let (_ingress, port, app) = one_app().await;
    let stream = TcpStream::connect(("127.0.0.1", port))
        .await
        .expect("connected");
    let mut sender = http2(TokioIo::new(stream)).await;
    let response = ask(&mut sender, "http://example.org/head", "hello").await;
    assert_eq!(response.version(), Version::HTTP_2);
    assert_eq!(response.status(), 200);
    let body = response
        .into_body()
        .collect()
        .await
        .expect("a body")
        .to_bytes();
    let told = String::from_utf8_lossy(&body).into_owned();
    assert!(told.starts_with("POST /head HTTP/1.1\r\n"), "{told}");
    assert!(told.contains("host: example.org\r\n"), "{told}");
    let mut all = Vec::new();
    for _ in 0..20 {
        let mut sender = sender.clone();
        all.push(tokio::spawn(async move {
            ask(&mut sender, "http://example.org/slow", "x")
                .await
                .status()
        }));
    }
    app.has_requests(21).await;
    app.release();
    for one in all {
        assert_eq!(one.await.expect("joined"), 200);
    }
    assert!(
        app.open() > 1,
        "in turn, they would have shared one connection"
    );
    assert_eq!(app.requests(), 21);
}

/// A body as gRPC sends it: a message, and a status.
struct Message(u8);

impl Body for Message {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: std::pin::Pin<&mut Self>,
        _: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        self.0 += 1;
        std::task::Poll::Ready(match self.0 {
            1 => Some(Ok(Frame::data(Bytes::from_static(b"message")))),
            2 => {
                let mut trailers = HeaderMap::new();
                trailers.insert("grpc-status", "0".parse().expect("a value"));
                Some(Ok(Frame::trailers(trailers)))
            }
            _ => None,
        })
    }
}

async fn grpc_task() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    tokio::spawn(async move {
        loop {
            let (stream, _) = listener.accept().await.expect("a connection");
            let service = hyper::service::service_fn(async |request: Request<Incoming>| {
                assert_eq!(request.version(), Version::HTTP_2);
                assert_eq!(
                    request.uri().authority().map(|host| host.as_str()),
                    Some("example.org")
                );
                assert_eq!(request.headers()["te"], "trailers");
                assert_eq!(request.headers()["x-forwarded-for"], "127.0.0.1");
                let sent = request
                    .into_body()
                    .collect()
                    .await
                    .expect("a body")
                    .to_bytes();
                assert_eq!(sent, "hello");
                Ok::<_, Infallible>(Response::new(Message(0)))
            });
            let connection = hyper::server::conn::http2::Builder::new(Local)
                .serve_connection(TokioIo::new(stream), service);
            tokio::spawn(async move {
                let _ = connection.await;
            });
        }
    });
    address
}

/// Runs what a connection needs.
#[derive(Clone)]
struct Local;

impl<F: Future<Output: Send> + Send + 'static> hyper::rt::Executor<F> for Local {
    fn execute(&self, future: F) {
        tokio::spawn(future);
    }
}

#[tokio::test]
async fn grpc_passes_with_its_trailers() {
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let backend = Backend {
        names: Default::default(),
        role: Default::default(),
        tier: 0,
        id: "a".to_owned(),
        address: grpc_task().await,
        ready: true,
    };
    let mut told = config(1, port, Vec::new());
    let mut route = route(vec![backend]);
    route.protocol = Protocol::H2c;
    told.listeners[0].routes = vec![route];
    ingress.client.apply(&told).await.expect("applied");
    let stream = TcpStream::connect(("127.0.0.1", port))
        .await
        .expect("connected");
    let mut sender = http2(TokioIo::new(stream)).await;
    for _ in 0..3 {
        let response = ask(&mut sender, "http://example.org/pkg.Service/Call", "hello").await;
        assert_eq!(response.status(), 200);
        let whole = response.into_body().collect().await.expect("a body");
        assert_eq!(whole.trailers().expect("trailers")["grpc-status"], "0");
        assert_eq!(whole.to_bytes(), "message");
    }
    // And from a client that speaks HTTP/1.
    let page = Browser::new(port)
        .ask("POST /x HTTP/1.1\r\nhost: example.org\r\nconnection: te\r\nte: trailers\r\ncontent-length: 5\r\n\r\nhello")
        .await
        .expect("a page");
    assert_eq!((page.status, page.body.as_str()), (200, "message"));
}

fn certificate(hosts: &[&str]) -> (Certificate, CertificateDer<'static>) {
    let names: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
    let made = rcgen::generate_simple_self_signed(names.clone()).expect("a certificate");
    let certificate = Certificate {
        only_by_name: false,
        hosts: names,
        certificate_pem: made.cert.pem(),
        key_pem: made.signing_key.serialize_pem(),
    };
    (certificate, made.cert.der().clone())
}

async fn tls(
    port: u16,
    name: &str,
    trusted: &[&CertificateDer<'static>],
    protocol: &str,
) -> Result<tokio_rustls::client::TlsStream<TcpStream>, std::io::Error> {
    let mut roots = rustls::RootCertStore::empty();
    for root in trusted {
        roots.add((*root).clone()).expect("a root");
    }
    let provider = Arc::new(trust::provider());
    let mut config = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = vec![protocol.as_bytes().to_vec()];
    let stream = TcpStream::connect(("127.0.0.1", port)).await?;
    let name = ServerName::try_from(name.to_owned()).expect("a name");
    TlsConnector::from(Arc::new(config))
        .connect(name, stream)
        .await
}

#[tokio::test]
async fn tls_with_names_and_a_certificate_that_is_renewed() {
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let app = App::start("a").await;
    let (a, a_root) = certificate(&["a.org"]);
    let (b, b_root) = certificate(&["*.b.org"]);
    let mut told = config(1, port, vec![app.backend(true)]);
    told.listeners[0].certificates = vec![a.clone(), b.clone()];
    let applied = ingress.client.apply(&told).await.expect("applied");
    assert!(applied.problems.is_empty(), "{:?}", applied.problems);

    // The right one for each name, the first for others.
    assert!(tls(port, "a.org", &[&a_root], "http/1.1").await.is_ok());
    assert!(tls(port, "x.b.org", &[&b_root], "http/1.1").await.is_ok());
    assert!(tls(port, "x.b.org", &[&a_root], "http/1.1").await.is_err());
    assert!(
        tls(port, "other.org", &[&b_root], "http/1.1")
            .await
            .is_err()
    );

    let stream = tls(port, "a.org", &[&a_root], "h2").await.expect("TLS");
    assert_eq!(stream.get_ref().1.alpn_protocol(), Some(&b"h2"[..]));
    let mut open = http2(TokioIo::new(stream)).await;
    let response = ask(&mut open, "https://a.org/head", "x").await;
    let body = response
        .into_body()
        .collect()
        .await
        .expect("a body")
        .to_bytes();
    let body = String::from_utf8_lossy(&body).into_owned();
    assert!(body.contains("x-forwarded-proto: https\r\n"), "{body}");

    // Open connections survive a renewal; new ones get the new certificate.
    let (renewed, renewed_root) = certificate(&["a.org"]);
    told.version = 2;
    told.listeners[0].certificates = vec![renewed, b.clone()];
    let applied = ingress.client.apply(&told).await.expect("applied");
    assert!(applied.problems.is_empty(), "{:?}", applied.problems);
    assert_eq!(ask(&mut open, "https://a.org/", "x").await.status(), 200);
    assert!(tls(port, "a.org", &[&a_root], "h2").await.is_err());
    assert!(tls(port, "a.org", &[&renewed_root], "h2").await.is_ok());

    // A mismatched key is reported, and the old certificates stay.
    told.version = 3;
    told.listeners[0].certificates = vec![Certificate {
        only_by_name: false,
        key_pem: b.key_pem,
        ..a
    }];
    let applied = ingress.client.apply(&told).await.expect("applied");
    assert_eq!(applied.problems.len(), 2, "{:#?}", applied.problems);
    assert!(
        applied.problems[0]
            .text
            .contains("certificate of a.org: it doesn't match its key"),
        "{:#?}",
        applied.problems
    );
    assert!(tls(port, "a.org", &[&renewed_root], "h2").await.is_ok());

    // Plain HTTP gets an explanation.
    let stream = TcpStream::connect(("127.0.0.1", port))
        .await
        .expect("connected");
    let mut wire = Wire::new(stream);
    wire.send(b"GET / HTTP/1.1\r\nhost: a.org\r\n\r\n")
        .await
        .expect("sent");
    let head = wire.head().await.expect("a head");
    assert!(head.starts_with("HTTP/1.1 400"), "{head}");
    assert_eq!(
        wire.body(&head).await.expect("a body"),
        b"this port serves https only\n"
    );
}
