//! The HTTP ingress: ports published with `mode=http`.

use std::time::Duration;

use serde_json::Value;
use tests::args::Args;
use tests::cluster::program;
use tests::cluster_registry::BUSYBOX;
use tests::cluster_with_client::{ClusterWithClient, Load, PORT};
use tests::other_users::OPEN_TO_OTHERS;

/// A self-signed certificate for `example.org` and `*.example.org`, valid for a hundred years, and
/// its key.
const CERTIFICATE: &str = include_str!("certificate.pem");
const KEY: &str = include_str!("key.pem");
/// Publishes a service with the HTTP ingress.
const BY_HTTP: &str = "-p published=3001,target=80,mode=http";

/// Requests a host and path from a node. Returns the body, followed by the status.
fn asked(cluster: &ClusterWithClient, node: &str, host: &str, path: &str) -> String {
    let url = format!("http://{}:{PORT}{path}", cluster.address(node));
    let script = format!("curl -s -m 5 -H 'Host: {host}' -w '%{{http_code}}' {url}");
    cluster.sh(&cluster.client, &script).text()
}

/// The process ID of the proxy on a node.
fn proxy(cluster: &ClusterWithClient, node: &str) -> Option<i32> {
    let told = cluster
        .sh(node, &format!("ss -Hltnp sport = :{PORT}"))
        .text();
    let pid = told.split("pid=").nth(1)?;
    pid.split(',').next()?.parse().ok()
}

/// Stops the load. If a request failed, it panics with the proxies' log of failed and slow
/// requests.
#[track_caller]
fn none_failed(cluster: &ClusterWithClient, load: Load) {
    let phases = load.end();
    if phases
        .iter()
        .all(|phase| phase.requests > 0 && phase.failed == 0)
    {
        return;
    }
    let labs = cluster.host().path("labs").join(cluster.lab_name());
    let mut noted = Vec::new();
    for node in std::fs::read_dir(labs).into_iter().flatten().flatten() {
        let log = std::fs::read_to_string(node.path().join("run/ingress/ingress.log"));
        for line in log.unwrap_or_default().lines() {
            let told: Value = serde_json::from_str(line).unwrap_or_default();
            let took = told["ms"].as_f64().unwrap_or(f64::MAX);
            if told["status"] != 200 || took > 1000.0 {
                noted.push(format!("{}: {line}", node.file_name().display()));
            }
        }
    }
    panic!("{phases:#?}\n{}", noted.join("\n"));
}

/// The cases share a cluster, because it takes seconds to start one.
#[testkit::settings(tier = ci)]
#[test]
fn every_node_leads_requests_to_their_service() {
    let cluster = tests::cluster_with_client!(1, 2);
    every_node_answers_and_forwards_the_clients_address(&cluster);
    other_users_of_a_busy_node_open_nothing(&cluster);
    services_share_a_port_by_names_and_paths(&cluster);
}

fn every_node_answers_and_forwards_the_clients_address(cluster: &ClusterWithClient) {
    let flags = format!("--replicas 1 --constraint node.hostname==node2 {BY_HTTP}");
    cluster.serve("web", "graceful", &flags);
    let client = cluster.address(&cluster.client);
    for node in ["node1", "node2", "node3", &cluster.client] {
        let from = if node == cluster.client {
            cluster.address(node)
        } else {
            client.clone()
        };
        cluster.eventually(
            &format!("{node} answers, and the task is told of the client"),
            || {
                let told = asked(cluster, node, "example.org", "/echo").to_lowercase();
                let has = |line: &str| told.lines().any(|told| told.trim() == line);
                (has(&format!("x-forwarded-for: {from}"))
                    && has("x-forwarded-proto: http")
                    && has("host: example.org"))
                .then_some(())
            },
        );
        // On the node itself, also by 127.0.0.1.
        cluster
            .sh(node, &format!("curl -sf -m 5 http://127.0.0.1:{PORT}/"))
            .ok()
            .has("web ");
    }
    assert!(proxy(cluster, "node3").is_some());
    cluster.on("node1", "service rm web").ok();
    cluster.eventually("the port is closed and the proxy has ended", || {
        let url = format!("http://{}:{PORT}/", cluster.address("node3"));
        (cluster.get(&url).code == 7 && proxy(cluster, "node3").is_none()).then_some(())
    });
}

fn other_users_of_a_busy_node_open_nothing(cluster: &ClusterWithClient) {
    let flags = format!("--replicas 1 --constraint node.hostname==node1 {BY_HTTP}");
    cluster.serve("web", "graceful", &flags);
    let own = format!("run -d --name own -p 8080:80 -v kept:/kept {BUSYBOX} sleep 1000");
    cluster.on("node1", own.as_str()).ok();
    cluster.eventually("the service answers", || {
        let answer = asked(cluster, "node1", "any", "/");
        answer.ends_with("200").then_some(())
    });
    // On the manager, which also runs the task, and on a node that only forwards requests.
    for node in ["node1", &cluster.client] {
        cluster.sh(node, OPEN_TO_OTHERS).ok().prints("");
    }
    cluster.on("node1", "rm -f own").ok();
    cluster.on("node1", "service rm web").ok();
}

fn services_share_a_port_by_names_and_paths(cluster: &ClusterWithClient) {
    let serve = |name: &str, labels: &str| {
        cluster.serve(
            name,
            "graceful",
            &format!("--replicas 1 {BY_HTTP} {labels}"),
        );
    };
    serve("one", "--label mini.http.host=one.example.org");
    serve("any", "--label mini.http.host=*.example.org");
    serve(
        "api",
        "--label mini.http.host=one.example.org --label mini.http.path=/api",
    );
    for (host, path, says) in [
        ("one.example.org", "/", "one "),
        ("one.example.org", "/apix", "one "),
        ("one.example.org", "/api/x", "api "),
        ("two.example.org", "/api", "any "),
        ("elsewhere.org", "/", "no service"),
    ] {
        for node in ["node1", "node2"] {
            cluster.eventually(&format!("{node} leads {host}{path} to {says}"), || {
                asked(cluster, node, host, path)
                    .starts_with(says)
                    .then_some(())
            });
        }
    }
    assert!(asked(cluster, "node1", "elsewhere.org", "/").ends_with("404"));
    for (label, says) in [
        ("mini.http.hots=example.org", "unknown label mini.http.hots"),
        (
            "mini.http.host=http://example.org",
            "remove the scheme and port",
        ),
        ("mini.http.retries=many", "is not a number"),
        ("mini.http.tls.key=key", "must be used together"),
    ] {
        let words = format!("service create -d {BY_HTTP} --label {label} {BUSYBOX} true");
        let refused = cluster.on("node1", words.as_str());
        assert_ne!(refused.code, 0, "{label}");
        assert!(refused.stderr.contains(says), "{label}: {}", refused.stderr);
    }
}

#[test]
fn no_request_fails_while_abrupt_servers_are_replaced_and_killed() {
    let cluster = tests::cluster_with_client!(1, 2);
    let flags = format!(
        "--replicas 4 {BY_HTTP} --update-parallelism 1 --drain-timeout 3s --restart-delay 0s"
    );
    cluster.serve("web", "abrupt", &flags);
    let mut load = cluster.load("", &["node1", "node2", "node3"]);
    load.phase("update");
    cluster
        .on("node1", "service update -q --env-add VERSION=2 web")
        .ok();
    load.phase("scale");
    cluster.on("node1", "service scale -q web=8").ok();
    cluster.on("node1", "service scale -q web=3").ok();
    load.phase("drain");
    cluster
        .on("node1", "node update --availability drain node2")
        .ok();
    cluster.wait_for_tasks("web", 3, "node2");
    load.phase("active");
    cluster
        .on("node1", "node update --availability active node2")
        .ok();
    cluster.on("node1", "service update -q --force web").ok();
    cluster.on("node1", "service scale -q web=6").ok();
    load.phase("killed");
    for round in 0..5 {
        let tasks = cluster.tasks("web");
        let (node, task) = &tasks[round % tasks.len()];
        let filter = format!("label=mini.task.id={task}");
        let container = cluster
            .on(node, ["ps", "-q", "--no-trunc", "-f", &filter])
            .ok()
            .text();
        cluster
            .on(node, ["kill", "-s", "KILL", container.trim()])
            .ok();
        cluster.wait_for_tasks("web", 6, "nobody");
    }
    none_failed(&cluster, load);
}

#[test]
fn the_proxy_survives_the_daemon_and_is_restarted_when_killed() {
    let cluster = tests::cluster_with_client!(1, 2);
    cluster.serve("web", "graceful", &format!("--replicas 3 {BY_HTTP}"));
    let mut load = cluster.load("", &["node1", "node2", "node3"]);
    for node in ["node1", "node2", "node3"] {
        load.phase(node);
        let before = cluster.eventually("the proxy listens", || proxy(&cluster, node));
        cluster
            .sh(node, &format!("kill -9 {}", cluster.pid(node)))
            .ok();
        std::thread::sleep(Duration::from_millis(500));
        cluster.lab("start", [node]).ok();
        cluster.wait_until_ready("node1", node);
        assert_eq!(proxy(&cluster, node), Some(before));
    }
    load.phase("update");
    cluster
        .on("node1", "service update -q --env-add VERSION=2 web")
        .ok();
    none_failed(&cluster, load);
    let before = proxy(&cluster, "node3").expect("it listens");
    cluster.sh("node3", &format!("kill -9 {before}")).ok();
    cluster.eventually("another proxy answers", || {
        let answer = asked(&cluster, "node3", "any", "/");
        let now = proxy(&cluster, "node3")?;
        (now != before && answer.ends_with("200")).then_some(())
    });
}

#[test]
fn services_scale_with_requests_and_serve_https() {
    let cluster = tests::cluster_with_client!(1, 1);
    replicas_are_scaled_by_the_number_of_requests(&cluster);
    cluster.on("node1", "service rm web").ok();
    certificates_come_from_secrets_and_plain_http_is_refused(&cluster);
}

fn certificates_come_from_secrets_and_plain_http_is_refused(cluster: &ClusterWithClient) {
    let file = |name: &str, text: &str| cluster.host().write_file(name, text).display().to_string();
    let key = file("key", KEY);
    cluster
        .on("node1", ["secret", "create", "kept-key", &key])
        .ok();
    let text = format!(
        "
services:
  web:
    image: {BUSYBOX}
    command: [/probe, serve, '80', graceful, web]
    volumes: ['{}:/probe:ro']
    ports: [{{target: 80, published: {PORT}, mode: http}}]
    deploy:
      replicas: 2
      update_config: {{monitor: 100ms}}
      labels:
        mini.http.host: '*.example.org'
        mini.http.tls.certificate: certificate
        mini.http.tls.key: key
secrets:
  certificate: {{file: ./certificate}}
  key: {{external: true, name: kept-key}}
",
        program("probe")
    );
    let compose = file("compose.yml", &text);
    let trusted = file("trusted", CERTIFICATE);
    // A renewed certificate is a new secret, but keeps its name in the compose file.
    let mut names = Vec::new();
    for renewed in ["", "\n"] {
        file("certificate", &format!("{CERTIFICATE}{renewed}"));
        cluster
            .on("node1", ["stack", "up", "-q", "-c", &compose, "shop"])
            .ok();
        let service = cluster.on("node1", "service inspect shop/web").ok().json();
        names.push(service[0]["Spec"]["Labels"]["mini.http.tls.certificate"].clone());
        for node in ["node1", "node2"] {
            let address = cluster.address(node);
            let asked = |flags: &str| {
                let script = format!(
                    "curl -sf -m 5 --cacert {trusted} --resolve a.example.org:{PORT}:{address} {flags}https://a.example.org:{PORT}/echo"
                );
                cluster.sh(&cluster.client, &script)
            };
            cluster.eventually(&format!("{node} answers with the certificate"), || {
                let told = asked("").text().to_lowercase();
                told.contains("x-forwarded-proto: https").then_some(())
            });
            let two = asked("--http2 -o /dev/null -w '%{http_version} ' ");
            assert!(two.text().starts_with('2'), "{two:?}");
            cluster
                .get(&format!("http://{address}:{PORT}/echo"))
                .prints("this port serves https only");
        }
    }
    assert_ne!(names[0], names[1]);
}

fn replicas_are_scaled_by_the_number_of_requests(cluster: &ClusterWithClient) {
    let scale = "--autoscale min=1,max=3,requests-per-second=20,cooldown=1s"
        .args()
        .join(" ");
    cluster.serve(
        "web",
        "graceful",
        &format!("--replicas 1 {BY_HTTP} {scale}"),
    );
    let mut load = cluster.load("", &["node1", "node2"]);
    load.phase("asked");
    cluster.eventually("there are three", || {
        (cluster.tasks("web").len() == 3).then_some(())
    });
    let text = cluster
        .on("node1", "service inspect --pretty web")
        .ok()
        .text();
    assert!(text.contains("requests"), "{text}");
    none_failed(cluster, load);
}
