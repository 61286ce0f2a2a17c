//! The metrics of a node, over HTTP in the format of Prometheus. Those of its manager (`server`'s
//! `metrics`) come first, where there is one, and those of [`telemetry::prometheus`] last.
//! `/targets` lists the nodes, for Prometheus's HTTP service discovery.
//!
//! | name | kind | labels | what |
//! |---|---|---|---|
//! | `mini_build_info` | gauge | `version`, `feature_level` | always 1 |
//! | `mini_node_state` | gauge | `state` | 1 for this host's state: `inactive`, `locked`, `member`, `failed` |
//! | `mini_host_alerts` | gauge | | problems of this host and its containers that `doctor` shows |
//! | `mini_host_problem` | gauge | `container`, `problem`, `service` | 1 for each kind of these problems |
//! | `mini_node_connected` | gauge | | 1 while it has a session with the managers |
//! | `mini_node_certificate_end_seconds` | gauge | | when its certificate ends: seconds since 1970 (UTC) |
//! | `mini_node_tasks` | gauge | `state` | tasks of the cluster that are here, by the state they have reached |
//! | `mini_node_containers` | gauge | | running task containers |
//! | `mini_node_updates_waiting` | gauge | | reports on tasks that the managers have not acknowledged |
//! | `mini_node_updates_sent_total` | counter | | acknowledged task reports |
//! | `mini_node_programmed_version` | gauge | | version of the cluster's state that kernel, resolver and proxy of this node follow; 0 for none |
//! | `mini_node_programming_failures_total` | counter | | failures to program them |
//! | `mini_node_published_ports_taken` | gauge | | published ports that something else on this node holds |
//! | `mini_ingress_connections` | gauge | | connections of clients that this node's HTTP proxy has; these and the next while it serves something |
//! | `mini_ingress_requests_total`, `mini_ingress_errors_total`, `mini_ingress_retries_total` | counter | `service` | requests that it answered; those of them with 500 or more; tries after the first |
//! | `mini_ingress_backend_requests_total` | counter | `service`, `task` | requests that it gave to a task |
//! | `mini_node_image_pulls_total` | counter | `result` | pulls of images: `done`, `failed` |
//! | `mini_node_image_pull_seconds_total` | counter | | time spent on them |

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::net::SocketAddr;

use std::time::Duration;

use bytes::Bytes;
use connections::{Client, Connections};
use diagnosis::{Problem, Subject};
use http::header::{ALLOW, CONTENT_TYPE};
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use serde_json::json;
use telemetry::metric::{self, Metric};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use worker::WorkerStats;

use crate::daemon::{Daemon, Phase};
use crate::description::hostname;
use crate::error::{Error, Result};
use crate::member::Member;
use crate::options::Options;

/// Connections in all, and of one address. Beyond that, the oldest is closed.
const MAX_CONNECTIONS: usize = 64;
const CONNECTIONS_PER_CLIENT: usize = 8;
/// The timeout for the head of a request.
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum duration of a connection; clients can reconnect.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(300);

/// The listener for metrics; `None` if metrics are disabled.
pub(crate) struct MetricsListener(Option<TcpListener>);

impl MetricsListener {
    /// Takes the port.
    pub(crate) async fn on(address: Option<SocketAddr>) -> Result<Self> {
        let Some(address) = address else {
            return Ok(MetricsListener(None));
        };
        let bound = TcpListener::bind(address).await;
        let listener = bound.map_err(Error::io("listen on", format!("{address} for metrics")))?;
        Ok(MetricsListener(Some(listener)))
    }

    /// Answers for as long as the daemon lives.
    pub(crate) async fn serve(self, daemon: Daemon) {
        let Some(listener) = self.0 else {
            return;
        };
        let mut open = Connections::<Client, JoinHandle<()>>::default();
        loop {
            match listener.accept().await {
                Ok((stream, from)) => {
                    let daemon = daemon.clone();
                    let task = tokio::spawn(async move {
                        let serving = serve_connection(stream, daemon);
                        // Close connections that last longer.
                        let _ = tokio::time::timeout(CONNECTION_TIMEOUT, serving).await;
                    });
                    open.retain(|task| !task.is_finished());
                    if let Some(oldest) = open.admit(
                        from.ip().into(),
                        task,
                        CONNECTIONS_PER_CLIENT,
                        MAX_CONNECTIONS,
                    ) {
                        oldest.abort();
                    }
                }
                Err(error) => {
                    // Out of descriptors, most likely: others may close theirs.
                    tracing::warn!(%error, "accept a connection for metrics");
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            }
        }
    }
}

async fn serve_connection(stream: TcpStream, daemon: Daemon) {
    let Ok(own) = stream.local_addr() else { return };
    let service = service_fn(|request: Request<Incoming>| {
        let daemon = daemon.clone();
        async move { Ok::<_, Infallible>(answer(&request, &daemon, own).await) }
    });
    let served = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .serve_connection(TokioIo::new(stream), service)
        .await;
    if let Err(error) = served {
        tracing::debug!(%error, "a connection for metrics");
    }
}

async fn answer<B>(
    request: &Request<B>,
    daemon: &Daemon,
    own: SocketAddr,
) -> Response<Full<Bytes>> {
    match refusal(request.method(), request.uri().path()) {
        None if request.uri().path() == "/targets" => match targets(daemon, own) {
            Ok(list) => reply(StatusCode::OK, "application/json", list),
            // Prometheus then keeps the list that it has.
            Err(status) => reply(
                StatusCode::SERVICE_UNAVAILABLE,
                "text/plain",
                format!("{}\n", status.message()),
            ),
        },
        None => reply(StatusCode::OK, metric::CONTENT_TYPE, text(daemon).await),
        Some(StatusCode::METHOD_NOT_ALLOWED) => {
            let text = "only GET is supported\n".to_owned();
            let mut reply = reply(StatusCode::METHOD_NOT_ALLOWED, "text/plain", text);
            reply
                .headers_mut()
                .insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
            reply
        }
        Some(status) => {
            let text = "not found; see /metrics\n".to_owned();
            reply(status, "text/plain", text)
        }
    }
}

fn refusal(method: &Method, path: &str) -> Option<StatusCode> {
    match (method, path) {
        (&Method::GET | &Method::HEAD, "/metrics" | "/targets") => None,
        (_, "/metrics" | "/targets") => Some(StatusCode::METHOD_NOT_ALLOWED),
        _ => Some(StatusCode::NOT_FOUND),
    }
}

fn reply(status: StatusCode, format: &'static str, text: String) -> Response<Full<Bytes>> {
    let mut reply = Response::new(Full::new(Bytes::from(text)));
    *reply.status_mut() = status;
    reply
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(format));
    reply
}

/// Gathers the list of this host's problems. A host that can't be checked has that as its problem.
async fn host_problems(options: &Options) -> Vec<Problem> {
    let daemon = checkup::Daemon::ask(api::connect::unix(&options.socket)).await;
    let config = crate::work::config(options);
    let gather = move || match engine::Engine::open(config) {
        Ok(engine) => checkup::of_host(&engine, &daemon),
        Err(error) => vec![checkup::unchecked(&error)],
    };
    let gathered = tokio::task::spawn_blocking(gather).await;
    gathered.unwrap_or_else(|error| vec![checkup::unchecked(&error)])
}

fn about_problems(mut problems: Vec<Problem>) -> Vec<Metric> {
    problems.retain(Problem::needs_action);
    let help = "Problems of this host and its containers that need a person.";
    let mut metrics = vec![Metric::gauge(
        "mini_host_alerts",
        help,
        problems.len() as f64,
    )];
    let labels = |problem: &Problem| {
        let (container, service) = match &problem.subject {
            Subject::Container(container) => (container.name.clone(), String::new()),
            Subject::Service(service) => (String::new(), service.name.clone()),
            Subject::Cluster | Subject::Host | Subject::Node(_) => Default::default(),
        };
        (container, problem.kind, service)
    };
    for (container, kind, service) in problems.iter().map(labels).collect::<BTreeSet<_>>() {
        metrics.push(
            Metric::gauge("mini_host_problem", "A problem on this host.", 1.0)
                .label("container", container)
                .label("problem", kind.name())
                .label("service", service),
        );
    }
    metrics
}

async fn text(daemon: &Daemon) -> String {
    let mut metrics = daemon
        .manager()
        .map_or_else(|_| Vec::new(), |manager| manager.metrics());
    metrics.extend(about_host(&daemon.phase()));
    metrics.extend(about_problems(host_problems(daemon.options()).await));
    if let Phase::Member(member) = daemon.phase() {
        metrics.extend(about_member(&member));
        metrics.extend(about_work(&member.worker().stats().await));
        metrics.extend(member.worker().proxy_metrics().await);
    }

    let status =
        recorder::Status::read(&crate::work::config(daemon.options())).unwrap_or_else(|error| {
            tracing::warn!(%error, "the metrics of services and sites are left out");
            None
        });
    if let Some(status) = status.filter(|status| status.newest.host.measured_ms > 0) {
        metrics.extend(telemetry::prometheus::metrics(
            &status.newest,
            &status.total,
        ));
    }

    metric::encode(metrics)
}

/// Lists the nodes in the format of <https://prometheus.io/docs/prometheus/latest/http_sd/>. All
/// are expected on the same port. `own` is the address at which the caller has reached this one.
fn targets(daemon: &Daemon, own: SocketAddr) -> Result<String, tonic::Status> {
    let target = |address: SocketAddr, name: &str| json!({ "targets": [address], "labels": { "node": name } });
    if matches!(daemon.phase(), Phase::Inactive) {
        return Ok(json!([target(own, &hostname(daemon.options()))]).to_string());
    }
    let manager = daemon.manager()?;
    let view = manager.replica().view();
    let nodes = view.nodes().iter().filter(|node| !node.pending);
    let all = nodes.filter_map(|node| {
        let address = if node.id == manager.node_id() {
            own
        } else {
            // A node has no address until it has connected for the first time.
            SocketAddr::new(node.status.address.parse().ok()?, own.port())
        };
        Some(target(address, &node.description.hostname))
    });
    Ok(all.collect::<serde_json::Value>().to_string())
}

fn about_host(phase: &Phase) -> Vec<Metric> {
    let level = model::FEATURE_LEVEL;
    let build = Metric::gauge("mini_build_info", "Version of this daemon.", 1.0);
    let mut metrics = vec![
        build
            .label("version", sys::VERSION)
            .label("feature_level", level),
    ];
    let now = match phase {
        Phase::Inactive => "inactive",
        Phase::Locked(_) => "locked",
        Phase::Member(_) => "member",
        Phase::Failed(_) => "failed",
    };
    for state in ["inactive", "locked", "member", "failed"] {
        let is = f64::from(u8::from(state == now));
        let metric = Metric::gauge("mini_node_state", "The part that this host has.", is);
        metrics.push(metric.label("state", state));
    }
    metrics
}

fn about_member(member: &Member) -> [Metric; 2] {
    let connected = member.session_error().is_empty();
    let end = member.peer().not_after.as_second();
    [
        Metric::gauge(
            "mini_node_connected",
            "1 while the node has a session with the managers.",
            f64::from(u8::from(connected)),
        ),
        Metric::gauge(
            "mini_node_certificate_end_seconds",
            "Time at which the node's certificate expires.",
            end as f64,
        ),
    ]
}

fn about_work(stats: &WorkerStats) -> Vec<Metric> {
    let mut metrics: Vec<Metric> = stats
        .tasks
        .iter()
        .map(|(state, count)| {
            let metric = Metric::gauge(
                "mini_node_tasks",
                "Tasks on this node by state.",
                *count as f64,
            );
            metric.label("state", state)
        })
        .collect();
    let pulls = |result: &str, count: u64| {
        let metric = Metric::counter("mini_node_image_pulls_total", "Image pulls.", count as f64);
        metric.label("result", result)
    };
    metrics.extend([
        Metric::gauge(
            "mini_node_containers",
            "Running containers of tasks.",
            stats.containers as f64,
        ),
        Metric::gauge(
            "mini_node_updates_waiting",
            "Reports on tasks that the managers have not acknowledged.",
            stats.reports_waiting as f64,
        ),
        Metric::counter(
            "mini_node_updates_sent_total",
            "Reports on tasks that the managers have acknowledged.",
            stats.reports_acknowledged as f64,
        ),
        Metric::gauge(
            "mini_node_programmed_version",
            "Version of the cluster state that this node has applied to its network.",
            stats.programmed as f64,
        ),
        Metric::counter(
            "mini_node_programming_failures_total",
            "Failed updates of the node's network.",
            stats.programming_failures as f64,
        ),
        Metric::gauge(
            "mini_node_published_ports_taken",
            "Published ports that are in use by other programs on this node.",
            stats.ports_taken as f64,
        ),
        pulls("done", stats.pulled.done),
        pulls("failed", stats.pulled.failed),
        Metric::counter(
            "mini_node_image_pull_seconds_total",
            "Time spent on image pulls.",
            stats.pulled.took.as_secs_f64(),
        ),
    ]);
    metrics
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use http::{Method, StatusCode};
    use model::TaskState;
    use telemetry::metric::encode;
    use worker::{PullCounters, WorkerStats};

    use super::{about_work, refusal};

    #[test]
    fn there_is_one_thing_to_get() {
        fn check(method: Method, path: &str, expected: Option<StatusCode>) {
            assert_eq!(refusal(&method, path), expected, "{method} {path}");
        }
        check(Method::GET, "/metrics", None);
        check(Method::HEAD, "/metrics", None);
        check(
            Method::POST,
            "/metrics",
            Some(StatusCode::METHOD_NOT_ALLOWED),
        );
        check(Method::GET, "/", Some(StatusCode::NOT_FOUND));
        check(Method::GET, "/metrics/x", Some(StatusCode::NOT_FOUND));
    }

    #[test]
    fn the_work_of_a_node_is_shown_in_the_format_of_prometheus() {
        let stats = WorkerStats {
            tasks: [(TaskState::Running, 2), (TaskState::Failed, 1)].into(),
            containers: 2,
            reports_acknowledged: 9,
            reports_waiting: 1,
            pulled: PullCounters {
                done: 3,
                failed: 1,
                took: Duration::from_millis(1500),
            },
            programmed: 77,
            programming_failures: 2,
            ports_taken: 1,
        };
        let text = encode(about_work(&stats));
        let numbers: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
        assert_eq!(
            numbers,
            [
                r#"mini_node_tasks{state="running"} 2"#,
                r#"mini_node_tasks{state="failed"} 1"#,
                "mini_node_containers 2",
                "mini_node_updates_waiting 1",
                "mini_node_updates_sent_total 9",
                "mini_node_programmed_version 77",
                "mini_node_programming_failures_total 2",
                "mini_node_published_ports_taken 1",
                r#"mini_node_image_pulls_total{result="done"} 3"#,
                r#"mini_node_image_pulls_total{result="failed"} 1"#,
                "mini_node_image_pull_seconds_total 1.5",
            ]
        );
        assert_eq!(text.matches("# TYPE mini_node_tasks gauge").count(), 1);
    }
}
