//! Configurations and their problems.

use ingress::{Certificate, Client, Config, Route};
use model::HttpRules;

use crate::ingress::rig::{App, Browser, Ingress, config, connect, listener, route};
use crate::ports::free_port;

#[tokio::test]
async fn invalid_routes_are_reported_and_the_others_are_served() {
    let mut ingress = Ingress::start().await;
    let a = App::start("a").await;
    let b = App::start("b").await;
    let taken = std::net::TcpListener::bind("0.0.0.0:0").expect("a port");
    let taken_port = taken.local_addr().expect("an address").port();
    let port = free_port();
    let mut second = Route::of(&HttpRules::default(), "zeta", vec![b.backend(true)]);
    let mut bad = route(vec![a.backend(true)]);
    bad.hosts = vec!["NOT a host".to_owned()];
    let mut tls = listener(free_port(), vec![route(vec![a.backend(true)])]);
    tls.certificates = vec![Certificate {
        only_by_name: false,
        hosts: vec!["a.org".to_owned()],
        certificate_pem: "nonsense".to_owned(),
        key_pem: "nonsense".to_owned(),
    }];
    let tls_port = tls.port;
    let told = Config {
        version: 7,
        listeners: vec![
            listener(taken_port, vec![route(vec![a.backend(true)])]),
            listener(
                port,
                vec![second.clone(), route(vec![a.backend(true)]), bad],
            ),
            listener(port, Vec::new()),
            tls,
        ],
    };
    let applied = ingress.client.apply(&told).await.expect("applied");
    assert_eq!(applied.version, 7);
    for expected in [
        format!("port {taken_port} is already in use"),
        format!("port {port} is listed twice"),
        format!("port {port}: web: \"NOT a host\" is not a valid host name"),
        format!("port {port}: zeta: another service already has every host and /"),
        format!("port {tls_port}: certificate of a.org: the file contains no certificate"),
    ] {
        assert!(
            applied
                .problems
                .iter()
                .any(|problem| problem.text.starts_with(&expected)),
            "{expected}: {:#?}",
            applied.problems
        );
    }
    assert_eq!(applied.problems.len(), 5, "{:#?}", applied.problems);
    assert_eq!(Browser::new(port).get("/").await.expect("a page").body, "a");
    // Without its certificate, the port doesn't use clear text.
    assert!(Browser::new(tls_port).get("/").await.is_err());

    // A port that becomes free is bound when the daemon next asks for the statistics.
    drop(taken);
    let mut wait = testkit::Wait::start();
    while Browser::new(taken_port).get("/").await.is_err() {
        ingress.client.stats().await.expect("stats");
        assert!(wait.pause_async().await);
    }
    let stats = ingress.client.stats().await.expect("stats");
    assert_eq!(stats.version, 7);
    assert!(
        !stats
            .problems
            .iter()
            .any(|problem| problem.text.contains("taken")),
        "{:#?}",
        stats.problems
    );

    second.path_prefix = "/zeta".to_owned();
    let mut told = config(8, port, vec![a.backend(true)]);
    told.listeners[0].routes.push(second);
    let applied = ingress.client.apply(&told).await.expect("applied");
    assert!(applied.problems.is_empty(), "{:?}", applied.problems);
    let mut browser = Browser::new(port);
    for (path, body) in [("/", "a"), ("/zeta/x", "b"), ("/zetax", "a")] {
        assert_eq!(
            browser.get(path).await.expect("a page").body,
            body,
            "{path}"
        );
    }
}

#[tokio::test]
async fn a_port_that_is_lost_ends_gently() {
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let app = App::start("a").await;
    ingress.serve(1, port, vec![app.backend(true)]).await;
    let mut kept = Browser::new(port);
    assert_eq!(kept.get("/").await.expect("a page").status, 200);
    let slow = tokio::spawn(async move { Browser::new(port).get("/slow").await });
    app.has_requests(2).await;
    let nothing = Config {
        version: 2,
        listeners: Vec::new(),
    };
    ingress.client.apply(&nothing).await.expect("applied");
    app.release();
    let slow = slow.await.expect("joined").expect("a page");
    assert_eq!(slow.status, 200);
    assert!(slow.head.contains("connection: close"), "{}", slow.head);
    let last = kept.get("/").await.expect("a page");
    assert!(last.head.contains("connection: close"), "{}", last.head);
    assert!(connect(port).await.is_err(), "nobody listens");
}

#[tokio::test]
async fn nonsense_on_the_control_socket_ends_that_conversation_alone() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let mut ingress = Ingress::start().await;
    for words in [
        &b"\xff\xff\xff\xff"[..],
        b"\x00\x00\x00\x02{}",
        b"\x00\x00\x00\x09\"serving\"",
        b"\x00\x00\x00\x05\"no",
    ] {
        let mut stream = tokio::net::UnixStream::connect(&ingress.socket)
            .await
            .expect("connected");
        stream.write_all(words).await.expect("written");
        stream.shutdown().await.expect("no more");
        let mut answer = Vec::new();
        let _ = stream.read_to_end(&mut answer).await;
        assert!(
            answer.is_empty() || String::from_utf8_lossy(&answer).contains("refused"),
            "{}",
            String::from_utf8_lossy(&answer)
        );
    }
    assert_eq!(ingress.client.pid().await.expect("alive"), ingress.pid());
    let mode = std::os::unix::fs::PermissionsExt::mode(
        &std::fs::metadata(&ingress.socket)
            .expect("a socket")
            .permissions(),
    );
    assert_eq!(mode & 0o777, 0o600);
}

#[tokio::test]
async fn a_control_socket_that_was_removed_comes_back() {
    let ingress = Ingress::start().await;
    std::fs::remove_file(&ingress.socket).expect("removed");
    let mut wait = testkit::Wait::start();
    loop {
        if let Ok(mut client) = Client::connect(&ingress.socket).await {
            assert_eq!(client.pid().await.expect("alive"), ingress.pid());
            break;
        }
        assert!(wait.pause_async().await);
    }
}

#[tokio::test]
async fn the_ingress_is_started_in_the_background_once() {
    let directory = tempfile::tempdir().expect("a directory");
    let socket = directory.path().join("run").join("ingress.sock");
    std::fs::create_dir(directory.path().join("run")).expect("a directory");
    let binary = directory.path().join("run/mini-ingress");
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_mini"), &binary).expect("a link");
    let app = App::start("a").await;
    let port = free_port();
    let mut client = Client::ensure(&[], &binary, &socket)
        .await
        .expect("started");
    let first = client.pid().await.expect("a process id");
    let applied = client
        .apply(&config(1, port, vec![app.backend(true)]))
        .await
        .expect("applied");
    assert!(applied.problems.is_empty(), "{:?}", applied.problems);
    let mut again = Client::ensure(&[], &binary, &socket).await.expect("there");
    assert_eq!(again.pid().await.expect("a process id"), first);

    // Another program at the same place: it takes over, and serves the same.
    let newer = directory.path().join("mini-ingress");
    std::fs::copy(&binary, &newer).expect("copied");
    let mut client = Client::ensure(&[], &newer, &socket)
        .await
        .expect("replaced");
    let second = client.pid().await.expect("a process id");
    assert_ne!(second, first);
    assert_eq!(client.stats().await.expect("stats").version, 1);
    assert_eq!(Browser::new(port).get("/").await.expect("a page").body, "a");

    client.stop().await.expect("stopped");
    for pid in [first, second] {
        let mut wait = testkit::Wait::start();
        while alive(pid) {
            assert!(wait.pause_async().await, "{pid} is still there");
        }
    }
    assert!(!socket.exists());
    let log = std::fs::read_to_string(directory.path().join("run/ingress.log")).expect("a log");
    assert!(log.contains("\"service\":\"web\""), "{log}");
    let missing = Client::ensure(&[], &directory.path().join("none"), &socket).await;
    assert!(
        missing
            .expect_err("no program")
            .to_string()
            .contains("none")
    );
}

/// Zombies count as dead: a process that isn't our child may be reaped late.
fn alive(pid: u32) -> bool {
    std::fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|stat| !stat.contains(") Z "))
}
