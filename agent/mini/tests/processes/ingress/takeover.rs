//! A new process in place of the old one.

use std::time::Duration;

use testkit::wait;
use tokio::time::sleep;

use crate::ingress::rig::{App, Browser, Ingress, Load, connect};
use crate::ports::free_port;

#[tokio::test]
async fn a_takeover_under_load_loses_nothing() {
    let mut old = Ingress::start().await;
    let port = free_port();
    let a = App::start("a").await;
    let b = App::start("b").await;
    let both = vec![a.backend(true), b.backend(true)];
    old.serve(4, port, both).await;
    let load = Load::start(port, 25);
    // Some clients reconnect for each request.
    let fresh: Vec<_> = (0..4)
        .map(|_| {
            tokio::spawn(async move {
                let mut failures = Vec::new();
                for _ in 0..150 {
                    match Browser::new(port).get("/").await {
                        Ok(page) if page.status == 200 => {}
                        other => failures.push(format!("{other:?}")),
                    }
                    sleep(Duration::from_millis(10)).await;
                }
                failures
            })
        })
        .collect();
    let mut idle = Browser::new(port);
    idle.get("/").await.expect("a page");
    a.works().await;
    let mut middle = old.successor().await;
    assert_ne!(middle.pid(), old.pid());
    assert!(old.ended(wait::timeout()).await, "the old one ends");
    a.works().await;
    let mut new = middle.successor().await;
    for task in fresh {
        assert_eq!(task.await.expect("joined"), Vec::<String>::new());
    }
    let (good, failures) = load.stop().await;
    assert_eq!(failures, Vec::<String>::new());
    assert!(good > 100, "{good}");
    assert!(middle.ended(wait::timeout()).await);
    let stats = new.client.stats().await.expect("stats");
    assert_eq!(stats.version, 4, "it serves what the old one did");
    new.serve(5, port, vec![b.backend(true)]).await;
    assert_eq!(Browser::new(port).get("/").await.expect("a page").body, "b");
}

#[tokio::test]
async fn the_old_process_finishes_its_requests() {
    let mut old = Ingress::start().await;
    let port = free_port();
    let app = App::start("a").await;
    old.serve(1, port, vec![app.backend(true)]).await;
    let mut tunnel = connect(port).await.expect("a connection");
    tunnel
        .send(b"GET /upgrade HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n")
        .await
        .expect("sent");
    assert!(tunnel.head().await.expect("a head").contains(" 101 "));
    let stream = tokio::spawn(async move { Browser::new(port).get("/stream").await });
    app.has_requests(2).await;
    let _new = old.successor().await;
    app.release();
    let page = stream.await.expect("joined").expect("a page");
    assert_eq!(page.body, "part ".repeat(5));
    tunnel.send(b"still there").await.expect("sent");
    assert_eq!(tunnel.some().await.expect("an echo"), b"still there");
    assert!(!old.ended(Duration::from_millis(200)).await);
    drop(tunnel);
    assert!(old.ended(wait::timeout()).await, "nothing is left to do");
}

#[tokio::test]
async fn a_successor_that_gives_up_changes_nothing() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let app = App::start("a").await;
    ingress.serve(1, port, vec![app.backend(true)]).await;
    let mut stream = tokio::net::UnixStream::connect(&ingress.socket)
        .await
        .expect("connected");
    stream
        .write_all(b"\x00\x00\x00\x0b\"take_over\"")
        .await
        .expect("written");
    let mut some = [0; 16];
    stream.read_exact(&mut some).await.expect("an answer");
    drop(stream);
    assert_eq!(Browser::new(port).get("/").await.expect("a page").body, "a");
    ingress.serve(2, port, vec![app.backend(true)]).await;
    // Without --take-over there is no second one.
    let second = tokio::process::Command::new(env!("CARGO_BIN_EXE_mini"))
        .arg0("mini-ingress")
        .arg("--socket")
        .arg(&ingress.socket)
        .output()
        .await
        .expect("it runs");
    assert!(!second.status.success());
    let words = String::from_utf8_lossy(&second.stderr).into_owned();
    assert!(
        words.contains("another process is already running at"),
        "{words}"
    );
}
