//! A page gets its files while two versions serve. `make applications` tries that with real
//! bundlers and a browser; these are the edges of the rule.

use ingress::Backend;
use model::EndpointRole;
use testkit::wait;

use crate::ingress::rig::{listener, route_to};
use crate::ingress::servers::Servers;

/// Has the paths and the action that contain the name of its version. Below `/app/`, it answers
/// unknown paths with its page. The query is the media type.
const SERVER: &str = "
const version = process.argv[2];
require('http').createServer((request, response) => {
  const action = request.headers['next-action'];
  const type = request.url.split('?')[1];
  if (type) response.setHeader('content-type', type);
  if (action === version) request.pipe(response);
  else if (action) response.writeHead(409, {'x-nextjs-action-not-found': '1'}).end(version);
  else if (request.url.includes(`breaks-${version}`)) response.writeHead(500).end(version);
  else if (request.url.includes(`hangs-${version}`)) return;
  else if (request.url.includes(version)) response.end(version);
  else response.writeHead(request.url.startsWith('/app/') ? 200 : 404, {'content-type': 'text/html'}).end(version);
}).listen(process.env.OWN, '127.0.0.1');
";

async fn start(servers: &mut Servers, version: &str) -> Backend {
    servers.write("server.js", SERVER);
    let mut backend = servers.start(&format!("node server.js {version}")).await;
    backend.id = version.to_owned();
    backend.names.version = Some(version.to_owned());
    backend
}

async fn serve(servers: &mut Servers, labels: &str, backends: &[&Backend]) {
    let route = route_to(labels, backends.iter().copied().cloned().collect());
    servers.listen(listener(servers.port, vec![route])).await;
}

/// `expected` has the body, the status, `Cache-Control` and `Set-Cookie`.
async fn check(servers: &Servers, request: &str, expected: &str) {
    let format = " %{http_code} %header{cache-control}%header{set-cookie}";
    let script = format!("curl -sS -w '{format}' localhost:$PORT{request}");
    assert_eq!(servers.run(&script).await, expected, "{request}");
}

#[tokio::test]
async fn a_file_that_one_version_lacks_is_asked_of_the_others() {
    let Some(mut servers) = Servers::new().await else {
        return;
    };
    let mut first = start(&mut servers, "first").await;
    let mut old = start(&mut servers, "old").await;
    let new = start(&mut servers, "new").await;
    serve(&mut servers, "", &[&first, &old, &new]).await;
    for _ in 0..3 {
        check(&servers, "/old.js", "old 200").await;
        check(&servers, "/new.js", "new 200").await;
    }

    first.ready = false;
    old.ready = false;
    serve(&mut servers, "", &[&first, &old, &new]).await;
    servers.write("large", &"x".repeat(70_000));
    for (request, expected) in [
        ("/first.css", "first 200"),
        ("/app/old.js", "old 200"),
        ("/old?text/javascript -H sec-fetch-dest:script", "old 200"),
        ("/?text/x-component -H next-action:old -d form", "form 200"),
        // The first answer stands.
        ("/none.js", "new 404 no-store"),
        ("/app/none.js", "new 200 no-store"),
        ("/breaks-old.js", "new 404 no-store"),
        ("/hangs-old.js", "new 404 no-store"),
        ("/ -H next-action:none -d form", "new 409 no-store"),
        // These are not asked again.
        ("/ -H next-action:old -d @large", "new 409 no-store"),
        ("/old", "new 404"),
        ("/old.json", "new 404"),
        ("/old.js -H sec-fetch-dest:document", "new 404"),
        ("/old.js -d form", "new 404"),
    ] {
        check(&servers, request, expected).await;
    }

    serve(&mut servers, "sticky=true", &[&old, &new]).await;
    check(&servers, "/old.js", "old 200").await;
    serve(&mut servers, "retries=0", &[&old, &new]).await;
    check(&servers, "/old.js", "new 404 no-store").await;
}

#[tokio::test]
async fn a_visitor_gets_nothing_but_files_and_actions_from_a_reserve() {
    let Some(mut servers) = Servers::new().await else {
        return;
    };
    let mut old = start(&mut servers, "old").await;
    let mut new = start(&mut servers, "new").await;
    old.ready = false;
    old.role = EndpointRole::Reserve;
    serve(&mut servers, "", &[&old, &new]).await;
    check(
        &servers,
        "/old?image/png -H sec-fetch-dest:image",
        "old 200",
    )
    .await;
    for request in [
        "/old.csv?text/csv -H sec-fetch-dest:image",
        "/old.csv -H sec-fetch-dest:image",
        "/old/a.js?application/json",
    ] {
        check(&servers, request, "new 404 no-store").await;
    }
    let post = "/?text/csv -H next-action:old -d form";
    check(&servers, post, "new 409 no-store").await;

    // While no task is ready, the new one is still asked first.
    new.ready = false;
    serve(&mut servers, "", &[&old, &new]).await;
    let post = "/?text/x-component -H next-action:new -d form";
    check(&servers, post, "form 200").await;
    let stats = servers.ingress.client.stats().await.expect("statistics");
    let tasks = &stats.services[0].backends;
    let reserve = tasks.iter().find(|task| task.id == "old").expect("a task");
    assert_eq!(reserve.requests, 5);
}

#[tokio::test]
async fn a_miss_is_logged_but_neither_cached_nor_counted_for_its_task() {
    let Some(mut servers) = Servers::new().await else {
        return;
    };
    let new = start(&mut servers, "new").await;
    serve(&mut servers, "headers.Cache-Control=immutable", &[&new]).await;
    check(&servers, "/app/old.js", "new 200 no-store").await;

    wait::holds("the miss is logged", || {
        let log = std::fs::read_to_string(servers.ingress.log()).expect("the log");
        log.contains(r#""missed":true"#)
    })
    .await;
    let stats = servers.ingress.client.stats().await.expect("statistics");
    let task = &stats.services[0].backends[0];
    assert_eq!(task.answers.total, 0);
    check(&servers, "/new.js", "new 200 immutable").await;
}
