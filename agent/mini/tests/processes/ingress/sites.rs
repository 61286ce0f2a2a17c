//! The options of routes: who gets in, and what is changed on the way.

use std::io::Read;
use std::process::{Command, Stdio};

use ingress::{Config, Route};

use crate::ingress::rig::{App, Browser, Ingress, Page, connect, listener, route_to};
use crate::ports::free_port;

struct Sites {
    ingress: Ingress,
    port: u16,
}

/// A route with labels such as `host=a path=/b`.
fn route(labels: &str, apps: &[&App]) -> Route {
    route_to(labels, apps.iter().map(|app| app.backend(true)).collect())
}

impl Sites {
    async fn start() -> (Sites, App, App) {
        (
            Sites {
                ingress: Ingress::start().await,
                port: free_port(),
            },
            App::start("one").await,
            App::start("two").await,
        )
    }

    async fn serve(&mut self, routes: &[Route]) {
        let config = Config {
            version: 1,
            listeners: vec![listener(self.port, routes.into())],
        };
        assert_eq!(
            self.ingress
                .client
                .apply(&config)
                .await
                .expect("applied")
                .problems,
            []
        );
    }

    async fn send(&self, request: &str) -> Page {
        Browser::new(self.port)
            .ask(&request.replace('\n', "\r\n"))
            .await
            .expect(request)
    }

    /// Gets `HOST/PATH`. Each of the `headers` ends with a line feed.
    async fn get(&self, url: &str, headers: &str) -> Page {
        let (host, path) = url.split_once('/').unwrap_or((url, ""));
        self.send(&format!("GET /{path} HTTP/1.1\nhost: {host}\n{headers}\n"))
            .await
    }
}

impl Page {
    #[track_caller]
    fn has(self, status: u16, text: &str) -> Page {
        assert!(
            self.status == status && (self.head.contains(text) || self.body.contains(text)),
            "{status} {text:?}: {self:?}"
        );
        self
    }

    #[track_caller]
    fn lacks(self, text: &str) {
        assert!(
            !self.head.contains(text) && !self.body.contains(text),
            "{self:?}"
        );
    }
}

#[tokio::test]
async fn paths_and_names_lead_to_their_route_however_they_are_spelled() {
    let (mut sites, one, two) = Sites::start().await;
    let secure = Route {
        tls_port: Some(443),
        thumbprint: "print".into(),
        ..route(
            "host=s path=/x redirect-from=www.s hsts=1d trusted-proxies=127.0.0.1",
            &[&one],
        )
    };
    sites
        .serve(&[
            route(
                "host=a redirect-from=www.a headers.X-Task= headers.X-New=1",
                &[&one],
            ),
            route("host=a path=/admin", &[&two]),
            route("host=a path=/api strip-prefix=true", &[&two]),
            route("host=m maintenance=<p>Soon", &[&one]),
            secure,
        ])
        .await;
    for url in [
        "a/%61dmin/",
        "a/admin%2f",
        "a//ADMIN",
        "a/x/../admin",
        "a/api",
    ] {
        sites.get(url, "").await.has(200, "two");
    }
    sites
        .get("a/admin/../head", "")
        .await
        .has(200, "GET /head ")
        .has(200, "x-new: 1")
        .lacks("x-task");
    sites
        .get("a/api/head?q", "")
        .await
        .has(200, "GET /head?q ")
        .has(200, "x-forwarded-prefix: /api\r");
    sites
        .get("www.a:81/p?q", "")
        .await
        .has(308, "location: http://a:81/p?q");
    sites
        .get("www.s:80/x?q", "")
        .await
        .has(308, "location: https://s/x?q")
        .lacks("strict");
    sites
        .get("s/x", "x-forwarded-proto: https\n")
        .await
        .has(200, "strict-transport-security: max-age=86400");
    let challenge = "www.s:80/.well-known/acme-challenge/0123456789012345678901";
    sites.get(challenge, "").await.has(200, "901.print");
    sites.get(&format!("{challenge}%3C"), "").await.has(404, "");
    sites.get("m", "").await.has(503, "<p>Soon");
}

#[tokio::test]
async fn a_challenge_is_no_visit() {
    let (mut sites, one, _) = Sites::start().await;
    let mut site = route("host=a", &[&one]);
    site.thumbprint = "print".to_owned();
    sites.serve(&[site]).await;

    let challenge = "a/.well-known/acme-challenge/0123456789012345678901";
    sites.get(challenge, "").await.has(200, "901.print");
    sites.get("a/", "").await.has(200, "one");

    let mut visits = 0;
    while visits == 0 {
        let traffic = sites.ingress.client.traffic().await.expect("traffic");
        visits = traffic[0].1.traffic.requests();
    }
    assert_eq!(visits, 1);
}

#[tokio::test]
async fn only_trusted_proxies_can_name_the_client() {
    let (mut sites, one, _) = Sites::start().await;
    sites.serve(&[route("host=direct allow=192.0.2.0/24 protect=/admin", &[&one]), route("host=behind allow=192.0.2.0/24 trusted-proxies=127.0.0.1,10.0.0.0/8 proxy-protocol=true", &[&one])]).await;
    sites
        .get("direct/head", "x-forwarded-for: 192.0.2.1\n")
        .await
        .has(200, "for: 127.0.0.1")
        .lacks("192.");
    sites
        .get("direct/admin", "x-forwarded-for: 192.0.2.1\n")
        .await
        .has(403, "127.0.0.1");
    sites
        .get(
            "behind/head",
            "x-forwarded-for: 192.0.2.9, 192.0.2.1, 10.1.1.1\n",
        )
        .await
        .has(200, "for: 192.0.2.1\r");
    sites
        .get("behind", "x-forwarded-for: 192.0.2.1, 198.51.100.1\n")
        .await
        .has(403, "198.");
    let binary = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\xc0\0\x02\x07\x0a\0\0\x01\0\x01\0\x50";
    for header in [&b"PROXY TCP4 192.0.2.7 10.0.0.1 1 80\r\n"[..], binary] {
        let mut wire = connect(sites.port).await.unwrap();
        wire.send(header).await.unwrap();
        for (host, client) in [
            ("behind", "for: 192.0.2.7\r"),
            ("direct", "for: 127.0.0.1\r"),
        ] {
            wire.send(
                format!("GET /head HTTP/1.1\r\nhost: {host}\r\nx-forwarded-for: 192.0.2.1\r\n\r\n")
                    .as_bytes(),
            )
            .await
            .unwrap();
            let head = wire.head().await.unwrap();
            assert!(
                String::from_utf8(wire.body(&head).await.unwrap())
                    .unwrap()
                    .contains(client),
                "{host}"
            );
        }
    }
}

#[tokio::test]
async fn no_request_passes_without_its_authentication() {
    let (mut sites, one, two) = Sites::start().await;
    let hash = "$2b$05$abcdefghijklmnopqrstuuHNbAKRhpaujgo33bRWs.NLUTJO3lOy2";
    let basic = Route {
        users: [("reader".into(), hash.into())].into(),
        ..route("host=basic", &[&one])
    };
    let forward = route(
        &format!(
            "host=app forward-auth=http://auth:{}/verify forward-auth-headers=X-Task",
            sites.port
        ),
        &[&one],
    );
    sites
        .serve(&[basic, forward.clone(), route("host=auth", &[&two])])
        .await;
    // reader:correct horse, reader:x and other:correct horse
    for (credentials, status, text) in [
        ("cmVhZGVyOmNvcnJlY3QgaG9yc2U=", 200, "user: reader"),
        ("cmVhZGVyOng=", 401, "realm"),
        ("b3RoZXI6Y29ycmVjdCBob3JzZQ==", 401, ""),
        ("", 401, ""),
    ]
    .repeat(2)
    {
        sites
            .get(
                "basic/head",
                &format!("authorization: Basic {credentials}\n"),
            )
            .await
            .has(status, text);
    }
    sites
        .get("app/a?b", "")
        .await
        .has(302, "x-forwarded-uri: /a?b")
        .has(302, "x-forwarded-host: app");
    sites
        .get("app/head", "cookie: good\nx-task: forged\nx_task: forged\n")
        .await
        .has(200, "x-task: two")
        .lacks("forged");
    sites
        .serve(&[
            forward.clone(),
            route("host=auth", &[&one]),
            route("host=auth path=/verify", &[&two]),
        ])
        .await;
    sites
        .get("app", "cookie: good\n")
        .await
        .has(502, "to itself");
    sites.serve(&[forward, route("", &[&two])]).await;
    sites
        .get("app", "cookie: good\n")
        .await
        .has(502, "no service has the host auth");
    assert_eq!(one.requests(), 3);
}

#[tokio::test]
async fn bodies_and_rates_are_limited() {
    let (mut sites, one, two) = Sites::start().await;
    sites
        .serve(&[route("max-body=4 rate-limit=3/h", &[&one])])
        .await;
    for (rest, status) in [
        ("content-length: 4\n\nabcd", 200),
        ("content-length: 5\n\n", 413),
        ("transfer-encoding: chunked\n\n3\nabc\n2\nde\n0\n\n", 413),
    ] {
        sites
            .send(&format!("POST / HTTP/1.1\nhost: a\n{rest}"))
            .await
            .has(status, "");
    }
    sites
        .serve(&[route("max-body=4 rate-limit=3/h", &[&two])])
        .await;
    sites.get("a", "").await.has(429, "retry-after: ");
}

#[tokio::test]
async fn a_client_stays_with_its_task_while_that_serves() {
    let (mut sites, one, two) = Sites::start().await;
    sites.serve(&[route("sticky=true", &[&one])]).await;
    let head = sites.get("a", "").await.has(200, "httponly").head;
    let cookie = format!(
        "cookie: a=b; {}\n",
        head.split("set-cookie: ")
            .nth(1)
            .unwrap()
            .split(';')
            .next()
            .unwrap()
    );
    let (mut other_node, ..) = Sites::start().await;
    other_node
        .serve(&[route("sticky=true", &[&two, &one])])
        .await;
    for _ in 0..8 {
        other_node
            .get("a", &cookie)
            .await
            .has(200, "x-task: one")
            .lacks("set-cookie");
    }
    one.kill().await;
    other_node
        .get("a", &cookie)
        .await
        .has(200, "x-task: two")
        .has(200, "set-cookie");
}

#[tokio::test]
async fn a_request_waits_for_a_task_but_not_for_ever() {
    let (mut sites, one, two) = Sites::start().await;
    let patient = |apps| route("host=a wait=1h retries=0", apps);
    let hasty = route("host=b wait=300ms timeout=100ms", &[]);
    let dead = route("host=a wait=1h retries=0", &[&one]);
    let alive = [&two];
    one.kill().await;
    for before in [patient(&[]), dead] {
        sites.serve(&[before, hasty.clone()]).await;
        let mut wire = connect(sites.port).await.unwrap();
        wire.send(b"POST /body HTTP/1.1\r\nhost: a\r\ncontent-length: 2\r\n\r\nhi")
            .await
            .unwrap();
        sites.get("b", "").await.has(503, "no task is ready");
        sites.serve(&[patient(&alive)]).await;
        let head = wire.head().await.unwrap();
        assert_eq!(wire.body(&head).await.unwrap(), b"hi");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn compressed_responses_are_still_streamed() {
    let (mut sites, one, _) = Sites::start().await;
    sites.serve(&[route("compress=true", &[&one])]).await;
    let url = format!("http://127.0.0.1:{}/text", sites.port);
    let mut curl = Command::new("curl")
        .args([
            "-sN",
            "--noproxy",
            "*",
            "--compressed",
            "-w",
            " %header{content-encoding}",
            &url,
        ])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    curl.stdout
        .as_mut()
        .unwrap()
        .read_exact(&mut [0; 5])
        .unwrap();
    one.release();
    let rest = curl.wait_with_output().unwrap();
    assert!(
        rest.status.success() && rest.stdout == b"last gzip",
        "{rest:?}"
    );
    sites
        .get("a/text", "")
        .await
        .has(200, "firstlast")
        .has(200, "vary: accept-encoding");
}

#[tokio::test]
async fn a_waiting_request_does_not_get_past_new_rules() {
    let (mut sites, one, _) = Sites::start().await;
    let open = route("wait=1h", &[]);
    let closed = Route {
        service: open.service.clone(),
        ..route("wait=1h allow=192.0.2.1", &[&one])
    };
    sites.serve(&[open]).await;
    let mut wire = connect(sites.port).await.unwrap();
    let mut wait = testkit::Wait::start();
    wire.send(b"GET / HTTP/1.1\r\nhost: a\r\n\r\n")
        .await
        .unwrap();
    while sites.ingress.client.stats().await.unwrap().services[0].waiting == 0 {
        assert!(wait.pause_async().await);
    }
    sites.serve(&[closed]).await;
    assert!(wire.head().await.unwrap().contains(" 503 ") && one.requests() == 0);
}

#[tokio::test]
async fn a_task_gets_the_path_that_was_judged_and_without_rules_any_path() {
    let (mut sites, one, _) = Sites::start().await;
    sites
        .serve(&[
            Route {
                thumbprint: "print".into(),
                ..route("host=open", &[&one])
            },
            route("host=guarded allow=192.0.2.1 protect=/admin", &[&one]),
            route("host=below path=/api strip-prefix=true", &[&one]),
        ])
        .await;
    for (url, received) in [
        ("guarded//head", "/head"),
        ("guarded/\\head", "/head"),
        ("guarded/x/..//head", "/head"),
        ("below/api//head", "/head"),
    ] {
        sites
            .get(url, "")
            .await
            .has(200, &format!("GET {received} "));
    }
    sites.get("guarded/%2Fx/admin", "").await.has(400, "path");
    let challenge = "open/.well-known/acme-challenge/0123456789012345678901";
    sites.get(challenge, "").await.has(200, "901.print");
    sites.get("guarded//admin", "").await.has(403, "");
    for path in [
        "home;returnUrl=%2Fdashboard",
        "files/.%2Fsrc%2Fmain.rs",
        "a%00b",
        "/head",
    ] {
        sites
            .get(&format!("open/{path}"), "")
            .await
            .has(200, "one")
            .lacks("GET /head");
    }
    sites
        .send("GET /body HTTP/1.1\nhost: open\ntransfer-encoding: chunked\n\n5\nquery\n0\n\n")
        .await
        .has(200, "query");
}
