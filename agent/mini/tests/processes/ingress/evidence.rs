//! What one visitor can and can't have held against a task.

use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use testkit::wait;
use tokio::time::sleep;

use crate::ingress::rig::{Browser, connect};
use crate::ingress::servers::Servers;

/// Fails for an `x` in the query, the cookie or the body, and for everything once the file `broken`
/// exists, except for the front page. `/early` begins its answer before the body has come.
const SERVER: &str = "
require('http').createServer((request, response) => {
  if (request.url === '/early') return response.write('part');
  let input = request.url + request.headers.cookie;
  request.on('data', (data) => input += data).on('end', () => {
    const isBroken = request.url !== '/' && require('fs').existsSync('broken');
    response.writeHead(isBroken || input.includes('x') ? 500 : 200).end();
  });
}).listen(process.env.OWN, '127.0.0.1');
";

async fn start() -> Option<Servers> {
    let mut servers = Servers::new().await?;
    servers.write("server.js", SERVER);
    let task = servers.start("node server.js").await;
    servers.serve(&[("", &task)]).await;
    Some(servers)
}

/// Waits until the log has so many requests, which are counted by then, and returns the last one.
async fn logged(log: &Path, count: usize) -> Value {
    let read = || std::fs::read_to_string(log).unwrap_or_default();
    wait::holds("the request is logged", || {
        read().matches('\n').count() >= count
    })
    .await;
    serde_json::from_str(read().lines().nth(count - 1).expect("a line")).expect("JSON")
}

async fn failures_of_task(servers: &mut Servers) -> u64 {
    let stats = servers.ingress.client.stats().await.expect("statistics");
    stats.services[0].backends[0].answers.failed
}

#[tokio::test]
async fn one_visitor_decides_only_with_the_very_request_that_has_worked_at_another_task() {
    let Some(mut servers) = start().await else {
        return;
    };
    let log = servers.ingress.log();
    let mut browser = Browser::new(servers.port);
    let requests = |id: char| {
        [
            format!("GET /item?id={id}&mine HTTP/1.1\r\nhost: a\r\n\r\n"),
            format!("GET /cart HTTP/1.1\r\nhost: a\r\ncookie: {id}\r\n\r\n"),
            format!("POST /order HTTP/1.1\r\nhost: a\r\ncontent-length: 1\r\n\r\n{id}"),
        ]
    };
    for (id, status) in [('1', 200), ('1', 200), ('1', 200), ('x', 500)] {
        for request in requests(id) {
            assert_eq!(browser.ask(&request).await.expect("a page").status, status);
        }
    }
    let link = "GET /confirm HTTP/1.1\r\nhost: a\r\n\r\n";
    assert_eq!(browser.ask(link).await.expect("a page").status, 200);

    // The same task may be limiting this visitor's rate.
    servers.write("broken", "");
    browser.ask(&requests('1')[0]).await.expect("a page");
    logged(&log, 14).await;
    assert_eq!(failures_of_task(&mut servers).await, 0);

    // A link that has worked once may be meant to work only once.
    let successor = servers.start("node server.js").await;
    servers.serve(&[("", &successor)]).await;
    assert_eq!(browser.ask(link).await.expect("a page").status, 500);
    logged(&log, 15).await;
    assert_eq!(failures_of_task(&mut servers).await, 0);

    browser.ask(&requests('1')[0]).await.expect("a page");
    logged(&log, 16).await;
    assert_eq!(failures_of_task(&mut servers).await, 1);
}

#[tokio::test]
async fn an_upload_that_its_visitor_spoils_is_no_failure() {
    let Some(servers) = start().await else {
        return;
    };
    let mut wire = connect(servers.port).await.expect("a connection");
    let request =
        b"POST /early HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n1\r\na\r\n";
    wire.send(request).await.expect("sent");
    wire.head().await.expect("a head");
    wire.send(b"no length\r\n").await.expect("sent");

    let line = logged(&servers.ingress.log(), 1).await;
    assert!(line.get("broken").is_some(), "{line}");
    assert!(line.get("failed").is_none(), "{line}");
}

#[tokio::test]
async fn a_body_that_comes_late_is_no_latency() {
    let Some(servers) = start().await else {
        return;
    };
    // One body is buffered, the other is streamed.
    for (count, method) in [(1, "PUT"), (2, "POST")] {
        let mut wire = connect(servers.port).await.expect("a connection");
        let head = format!("{method} / HTTP/1.1\r\nhost: a\r\ncontent-length: 1\r\n\r\n");
        wire.send(head.as_bytes()).await.expect("sent");
        sleep(Duration::from_secs(3)).await;
        wire.send(b"a").await.expect("sent");
        wire.head().await.expect("a head");

        // A busy machine adds to both times.
        let line = logged(&servers.ingress.log(), count).await;
        let [whole, latency] = ["ms", "head_ms"].map(|name| line[name].as_f64().expect(name));
        assert!(whole - latency > 500.0, "{line}");
    }
}

#[tokio::test]
async fn an_error_of_an_authentication_service_is_only_judged_there() {
    let Some(mut servers) = Servers::new().await else {
        return;
    };
    servers.write("server.js", SERVER);
    let task = servers.start("node server.js").await;
    let guarded = format!("host=app forward-auth=http://auth:{}/", servers.port);
    servers
        .serve(&[(&guarded, &task), ("host=auth", &task)])
        .await;

    let request = "GET / HTTP/1.1\r\nhost: app\r\ncookie: x\r\n\r\n";
    let page = Browser::new(servers.port).ask(request).await;
    assert_eq!(page.expect("a page").status, 500);
    logged(&servers.ingress.log(), 2).await;
    let stats = servers.ingress.client.stats().await.expect("statistics");
    assert!(stats.services.iter().all(|service| service.unserved == 0));
}
