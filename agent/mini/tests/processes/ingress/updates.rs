//! Tasks that come, drain and die while requests are under way.

use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use ingress::Backend;
use testkit::wait;
use tokio::time::sleep;

use crate::ingress::rig::{App, Browser, Ingress, Load, config, route};
use crate::ports::free_port;

#[tokio::test]
async fn a_killed_task_costs_no_request() {
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let a = App::start("a").await;
    let b = App::start("b").await;
    let c = App::start("c").await;
    let all = vec![a.backend(true), b.backend(true), c.backend(true)];
    ingress.serve(1, port, all).await;
    let load = Load::start(port, 25);
    a.works().await;
    a.kill().await;
    b.works().await;
    b.kill().await;
    c.works().await;
    let mut wait = testkit::Wait::start();
    while ingress.client.stats().await.expect("stats").services[0].backends[2].requests_per_second
        <= 1.0
    {
        assert!(wait.pause_async().await, "no rate is reported");
    }
    let (good, failures) = load.stop().await;
    assert_eq!(failures, Vec::<String>::new());
    assert!(good > 100, "{good}");
    assert!(c.requests() > 50, "{}", c.requests());
    let stats = ingress.client.stats().await.expect("stats");
    let web = &stats.services[0];
    assert!(web.requests >= good as u64, "{} {good}", web.requests);
    assert_eq!(web.errors, 0);
    let sites = ingress.client.traffic().await.expect("traffic");
    assert_eq!(sites[0].1.traffic.requests(), web.requests);
    assert_eq!(web.backends.len(), 3);
    assert!(
        web.backends.iter().all(|backend| backend.in_flight == 0),
        "{:?}",
        web.backends
    );
}

#[tokio::test]
async fn rolling_replacement_under_load_loses_nothing() {
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let mut tasks = Vec::new();
    for name in ["old-1", "old-2", "old-3"] {
        tasks.push(App::start(name).await);
    }
    let ready =
        |tasks: &[App]| -> Vec<Backend> { tasks.iter().map(|task| task.backend(true)).collect() };
    ingress.serve(1, port, ready(&tasks)).await;
    let load = Load::start(port, 25);
    let mut version = 1;
    for round in 0..6 {
        tasks[0].works().await;
        // The sequence of an update: the new one serves, the old one drains, the old one dies
        // abruptly.
        tasks.push(App::start(&format!("new-{round}")).await);
        version += 1;
        ingress.serve(version, port, ready(&tasks)).await;
        let old = tasks.remove(0);
        let mut backends = ready(&tasks);
        backends.push(old.backend(false));
        version += 1;
        ingress.serve(version, port, backends).await;
        if round % 2 == 0 {
            tasks[2].works().await;
            old.kill().await;
            version += 1;
            ingress.serve(version, port, ready(&tasks)).await;
        } else {
            version += 1;
            ingress.serve(version, port, ready(&tasks)).await;
            old.kill().await;
        }
    }
    tasks[2].works().await;
    let (good, failures) = load.stop().await;
    assert_eq!(failures, Vec::<String>::new());
    assert!(good > 100, "{good}");
    assert!(tasks.iter().all(|task| task.requests() > 0));
}

#[tokio::test]
async fn a_draining_backend_finishes_its_requests_and_gets_no_new_ones() {
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let a = App::start("a").await;
    let b = App::start("b").await;
    ingress.serve(1, port, vec![a.backend(true)]).await;
    assert_eq!(Browser::new(port).get("/").await.expect("a page").body, "a");
    let slow = tokio::spawn(async move { Browser::new(port).get("/slow").await });
    a.has_requests(2).await;
    ingress
        .serve(2, port, vec![a.backend(false), b.backend(true)])
        .await;
    let mut browser = Browser::new(port);
    for _ in 0..20 {
        assert_eq!(browser.get("/").await.expect("a page").body, "b");
    }
    a.release();
    let finished = slow.await.expect("joined").expect("a page");
    assert_eq!((finished.status, finished.body.as_str()), (200, "a"));
    a.is_disconnected().await;
    assert_eq!(a.requests(), 2);
    // If no task is ready, a draining one is used.
    ingress.serve(3, port, vec![a.backend(false)]).await;
    assert_eq!(browser.get("/").await.expect("a page").body, "a");
}

#[tokio::test]
async fn only_idempotent_requests_are_retried() {
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let app = App::start("a").await;
    ingress.serve(1, port, vec![app.backend(true)]).await;
    let mut browser = Browser::new(port);
    let mut check = async |request: String, status: u16, times: usize| {
        let before = app.requests();
        let page = browser.ask(&request).await.expect("a page");
        assert_eq!(page.status, status, "{request:.40}");
        assert_eq!(app.requests() - before, times, "{request:.40}");
        if status == 502 {
            assert_eq!(
                page.body,
                "web: the task closed the connection without a response\n"
            );
        }
    };
    let with_body = |method: &str, length: usize| {
        format!(
            "{method} /die HTTP/1.1\r\nhost: a\r\ncontent-length: {length}\r\n\r\n{}",
            "x".repeat(length)
        )
    };
    for method in ["GET", "OPTIONS", "DELETE", "PUT", "TRACE"] {
        check(with_body(method, 0), 502, 2).await;
    }
    check(with_body("PUT", 64 << 10), 502, 2).await;
    check(with_body("PUT", (64 << 10) + 1), 502, 1).await;
    check(with_body("POST", 0), 502, 1).await;
    check(with_body("POST", 5), 502, 1).await;
    check(with_body("PATCH", 5), 502, 1).await;
}

#[tokio::test]
async fn a_post_goes_elsewhere_if_it_was_not_sent() {
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let a = App::start("a").await;
    let b = App::start("b").await;
    let both = vec![a.backend(true), b.backend(true)];
    ingress.serve(1, port, both).await;
    a.kill().await;
    for _ in 0..10 {
        let page = Browser::new(port)
            .ask("POST /body HTTP/1.1\r\nhost: a\r\ncontent-length: 5\r\n\r\nhello")
            .await
            .expect("a page");
        assert_eq!((page.status, page.body.as_str()), (200, "hello"));
    }
    assert_eq!(b.requests(), 10);
}

#[tokio::test]
async fn a_removed_backend_blocks_no_request() {
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let a = App::start("a").await;
    let b = App::start("b").await;
    ingress.serve(1, port, vec![a.backend(true)]).await;
    // As if its host were dead: there is no answer, and no reset either.
    let stuck = tokio::spawn(async move { Browser::new(port).get("/never").await });
    a.has_requests(1).await;
    assert_eq!(a.requests(), 1);
    ingress.serve(2, port, vec![b.backend(true)]).await;
    b.has_requests(1).await;
    assert_eq!(b.requests(), 1, "the request has gone to the other task");
    stuck.abort();
}

#[tokio::test]
async fn failures_name_the_service() {
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let app = App::start("a").await;
    let dead = App::start("dead").await;
    let gone = dead.backend(true);
    dead.kill().await;
    let mut quick = route(vec![app.backend(true)]);
    quick.timeout_ms = 200;
    let mut check =
        async |version: u64, route: ingress::Route, path: &str, status: u16, body: &str| {
            let mut told = config(version, port, Vec::new());
            told.listeners[0].routes = vec![route];
            ingress.client.apply(&told).await.expect("applied");
            let page = Browser::new(port).get(path).await.expect("a page");
            assert_eq!((page.status, page.body.as_str()), (status, body));
        };
    check(1, route(Vec::new()), "/", 503, "web: no task is ready\n").await;
    check(
        2,
        route(vec![gone]),
        "/",
        502,
        "web: no task can be reached\n",
    )
    .await;
    check(3, quick, "/never", 504, "web: no response within 200ms\n").await;
    check(
        4,
        route(vec![app.backend(true)]),
        "/coded",
        502,
        "web: the task's response has an unsupported transfer encoding\n",
    )
    .await;
    let mut elsewhere = route(vec![app.backend(true)]);
    elsewhere.hosts = vec!["example.org".to_owned()];
    check(
        5,
        elsewhere,
        "/",
        404,
        "no service for localhost and this path\n",
    )
    .await;
}

#[tokio::test]
async fn a_body_that_stops_to_come_is_not_waited_for() {
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let app = App::start("a").await;
    let mut told = config(1, port, Vec::new());
    let mut quick = route(vec![app.backend(true)]);
    quick.timeout_ms = 300;
    told.listeners[0].routes = vec![quick];
    ingress.client.apply(&told).await.expect("applied");
    // One body is buffered, the other is streamed.
    for method in ["PUT", "POST"] {
        let mut wire = crate::ingress::rig::connect(port)
            .await
            .expect("a connection");
        let request =
            format!("{method} /length HTTP/1.1\r\nhost: a\r\ncontent-length: 100\r\n\r\nhalf");
        wire.send(request.as_bytes()).await.expect("sent");
        let head = wire.head().await.expect("a head");
        assert!(head.starts_with("HTTP/1.1 408"), "{method}: {head}");
        assert!(wire.closed(wait::timeout()).await, "{method}");
    }
    // A slow upload takes longer than that, and succeeds.
    let mut wire = crate::ingress::rig::connect(port)
        .await
        .expect("a connection");
    wire.send(b"POST /length HTTP/1.1\r\nhost: a\r\ncontent-length: 8\r\n\r\n")
        .await
        .expect("sent");
    for _ in 0..8 {
        sleep(Duration::from_millis(100)).await;
        wire.send(b"x").await.expect("sent");
    }
    let head = wire.head().await.expect("a head");
    assert!(head.starts_with("HTTP/1.1 200"), "{head}");
}

#[tokio::test]
async fn the_task_with_the_fewest_requests_is_asked() {
    let mut ingress = Ingress::start().await;
    let port = free_port();
    let a = App::start("a").await;
    let b = App::start("b").await;
    ingress.serve(1, port, vec![a.backend(true)]).await;
    let slow: Vec<_> = (0..5)
        .map(|_| tokio::spawn(async move { Browser::new(port).get("/slow").await }))
        .collect();
    a.has_requests(5).await;
    ingress
        .serve(2, port, vec![a.backend(true), b.backend(true)])
        .await;
    let mut browser = Browser::new(port);
    for _ in 0..10 {
        assert_eq!(browser.get("/").await.expect("a page").body, "b");
    }
    a.release();
    for request in slow {
        assert_eq!(request.await.expect("joined").expect("a page").status, 200);
    }
    assert_eq!(a.requests(), 5);
}

#[tokio::test]
async fn connections_to_tasks_are_used_again() {
    let mut ingress = Ingress::start_with(&["--threads", "1"]).await;
    let port = free_port();
    let app = App::start("a").await;
    ingress.serve(1, port, vec![app.backend(true)]).await;
    let mut browser = Browser::new(port);
    for _ in 0..50 {
        assert_eq!(browser.get("/").await.expect("a page").status, 200);
    }
    let head = browser
        .ask("HEAD / HTTP/1.1\r\nhost: a\r\n\r\n")
        .await
        .expect("a page");
    assert!(head.head.contains("content-length: 1\r\n"), "{}", head.head);
    app.release();
    assert_eq!(
        browser.get("/stream").await.expect("a page").body,
        "part ".repeat(5)
    );
    assert_eq!(browser.get("/").await.expect("a page").status, 200);
    assert_eq!(app.seen.connections.load(SeqCst), 1);
}
