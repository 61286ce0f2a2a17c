//! Requests per second on ways that differ in one thing, in turns.

use std::process::Command;
use std::time::Duration;

use tests::cluster::program;
use tests::cluster_with_client::{ClusterWithClient, Phase};
use tests::command::run;
use tests::generator::CONNECTIONS;
use tests::table::{Cell, Table};
use tests::{Running, wait};

use crate::measure::Count;
use crate::network::by_hand::{Segment, inside};
use crate::network::column::{
    Column, remove, task_addresses, until, until_served, virtual_address,
};

const ROUNDS: Count = Count(7);
const SECONDS: &str = "3";
/// Where the process on the host, and nginx, listen.
const PLAIN: u16 = 8000;
const NGINX: u16 = 8001;

/// A way that requests can take.
type Way<'a> = Box<dyn Fn() -> Command + 'a>;

/// Measures the requests per second in three comparisons.
pub(crate) fn measure() -> Table {
    let mut table = Table::new(
        format!(
            "requests per second, {CONNECTIONS} connections that stay, medians of {ROUNDS} turns of {SECONDS} s"
        ),
        &["way", "ours", "beside it", "ratio"],
    );
    let cluster = ClusterWithClient::start_with_default_timers(1, 2).expect("benchmarks need root");
    table.push(local(&cluster));
    table.push(proxies(&cluster));
    table.push(across(&cluster));
    table
}

/// A published port to a container of the node that is asked, beside a process of that node.
fn local(cluster: &ClusterWithClient) -> Vec<Cell> {
    serve_on(cluster, "near", "node1", Column::Port);
    let plain = serve_plain(cluster.command("node1", &program("probe")), PLAIN);
    let at = |port: u16| format!("http://{}:{port}/", cluster.address("node1"));
    let ways: [Way<'_>; 2] = [
        Box::new(|| {
            ask(
                cluster.command(&cluster.client, &program("load")),
                &at(Column::Port.port()),
            )
        }),
        Box::new(|| {
            ask(
                cluster.command(&cluster.client, &program("load")),
                &at(PLAIN),
            )
        }),
    ];
    let rates = in_turns(ways);
    plain.kill9();
    remove(cluster, "near");
    row(
        "port to a container of the node",
        "a process of the node",
        rates,
        0.85,
    )
}

/// The HTTP ingress to a container of its node, beside nginx to the same one.
fn proxies(cluster: &ClusterWithClient) -> Vec<Cell> {
    serve_on(cluster, "near", "node1", Column::Http);
    let task = task_addresses(cluster, "ingress", "near", "node1").remove(0);
    let directory = cluster.host().path("nginx");
    std::fs::create_dir_all(&directory).expect("a directory");
    let config = cluster.host().write_file(
        "nginx/nginx.conf",
        nginx(&directory.display().to_string(), &task),
    );
    let mut command = cluster.command("node1", "nginx");
    command.args(["-c", &config.display().to_string(), "-g", "daemon off;"]);
    let beside = Running::start(command);
    let at = |port: u16| format!("http://{}:{port}/", cluster.address("node1"));
    until_answered(cluster, &at(NGINX));
    let ways: [Way<'_>; 2] = [
        Box::new(|| {
            ask(
                cluster.command(&cluster.client, &program("load")),
                &at(Column::Http.port()),
            )
        }),
        Box::new(|| {
            ask(
                cluster.command(&cluster.client, &program("load")),
                &at(NGINX),
            )
        }),
    ];
    let rates = in_turns(ways);
    beside.signal(15);
    beside.wait();
    remove(cluster, "near");
    row(
        "HTTP ingress to a container of the node",
        "nginx to the same",
        rates,
        0.8,
    )
}

/// Measures requests from a container to another node's, by a service's own address, beside a VXLAN
/// segment made by hand.
fn across(cluster: &ClusterWithClient) -> Vec<Cell> {
    cluster.on("node1", "network create -d overlay pair").ok();
    for (name, node) in [("asks", "node1"), ("answers", "node2")] {
        let flags = format!("--replicas 1 --network pair --constraint node.hostname=={node}");
        cluster.serve(name, "graceful", &flags);
    }
    until("both run", || {
        cluster.tasks("asks").len() + cluster.tasks("answers").len() == 2
    });
    let container = cluster.on("node1", ["ps", "-q"]).ok().text();
    let pid = cluster
        .on("node1", ["inspect", "-f", "{{.State.Pid}}", &container])
        .ok()
        .text();
    let pid: i32 = pid.parse().expect("a process id");
    let vip = virtual_address(cluster, "pair", "answers");
    let segment = Segment::lay(cluster, ["node1", "node2"]);
    let server = serve_plain(segment.command(cluster, 1, &program("probe")), 80);
    let by_hand = format!("http://{}:80/", segment.address(1));
    wait::eventually("the segment works", || {
        let mut command = segment.command(cluster, 0, "curl");
        command.args(["-sf", "-m", "2", "-o", "/dev/null", &by_hand]);
        (run(command).code == 0).then_some(())
    });
    let ours = format!("http://{vip}:80/");
    let ways: [Way<'_>; 2] = [
        Box::new(|| ask(inside(cluster, "node1", pid, &program("load")), &ours)),
        Box::new(|| ask(segment.command(cluster, 0, &program("load")), &by_hand)),
    ];
    let rates = in_turns(ways);
    server.kill9();
    segment.remove(cluster);
    remove(cluster, "asks");
    remove(cluster, "answers");
    row(
        "container to another node's, by the service's address",
        "VXLAN and bridges by hand",
        rates,
        1.0,
    )
}

fn serve_on(cluster: &ClusterWithClient, name: &str, node: &str, column: Column) {
    let flags = format!(
        "--replicas 1 --constraint node.hostname=={node} {}",
        column.published()
    );
    cluster.serve(name, "graceful", &flags);
    until_served(cluster, column, name, 1, &[node]);
}

fn serve_plain(mut command: Command, port: u16) -> Running {
    command.args(["serve", &port.to_string(), "graceful", "plain"]);
    let server = Running::start(command);
    until(&format!("a process listens on port {port}"), || {
        server.stdout().contains("ready")
    });
    server
}

fn until_answered(cluster: &ClusterWithClient, url: &str) {
    until(&format!("{url} answers"), || cluster.get(url).code == 0);
}

fn ask(mut command: Command, url: &str) -> Command {
    command.args(["-c", &CONNECTIONS.to_string(), "-d", SECONDS, "--json", url]);
    command
}

/// Requests per second of each way: the median; a first turn is not counted.
fn in_turns(ways: [Way<'_>; 2]) -> [f64; 2] {
    let mut rates = [Vec::new(), Vec::new()];
    for round in 0..=ROUNDS.get() {
        for (way, rates) in ways.iter().zip(&mut rates) {
            let told = Phase::read(&Running::start(way()).wait_for(Duration::from_secs(60)).ok());
            let phase = told.first().expect("one phase");
            if round > 0 {
                rates.push(phase.requests as f64 / phase.seconds);
            }
        }
    }
    rates.map(|mut rates| {
        rates.sort_by(f64::total_cmp);
        rates[rates.len() / 2]
    })
}

/// The lowest ratio that passes. The ratios vary by a fifth between runs.
const LIMIT: f64 = 0.6;

fn row(way: &str, beside: &str, [ours, theirs]: [f64; 2], goal: f64) -> Vec<Cell> {
    let ratio = ours / theirs;
    vec![
        Cell::plain(way),
        Cell::plain(format!("{ours:.0}/s")),
        Cell::plain(format!("{theirs:.0}/s ({beside})")),
        Cell::limit(
            format!("{ratio:.2} (limit {LIMIT}, goal {goal})"),
            ratio >= LIMIT,
        ),
    ]
}

/// A proxy that keeps its connections and writes a line for each request, as ours does.
fn nginx(directory: &str, task: &str) -> String {
    format!(
        "worker_processes auto; pid {directory}/pid; error_log {directory}/error.log;
         events {{ worker_connections 1024; }}
         http {{
             access_log {directory}/access.log; client_body_temp_path {directory}/body; proxy_temp_path {directory}/proxy;
             fastcgi_temp_path {directory}/fastcgi; uwsgi_temp_path {directory}/uwsgi; scgi_temp_path {directory}/scgi;
             keepalive_requests 1000000000;
             upstream tasks {{ server {task}:80; keepalive 64; keepalive_requests 1000000000; }}
             server {{ listen {NGINX} backlog=1024; location / {{ proxy_pass http://tasks; proxy_http_version 1.1; proxy_set_header Connection ''; }} }}
         }}
"
    )
}
