//! One application from one server to many: it becomes a stack, runs a one-off command, is stopped
//! and started, and is deployed again with many files.

use std::time::Duration;

use tests::cluster_registry::BUSYBOX;
use tests::databases::{self, IMAGE, programs};
use tests::docker::Docker;
use tests::sshd::SshLab;
use tests::{Cluster, Host, Running};

use crate::host::containers::IDLE;
use crate::measure::{Candidate, Count, in_turns, median};
use crate::row::Bound::{AtMost, Below};
use crate::row::{Bar, Row};
use crate::volumes::{SERVER, number};

const ROUNDS: Count = Count(10);
const MOVES: Count = Count(3);
const FILES: Count = Count(5000);

type Measure = fn() -> Vec<Row>;

/// Every row, by the name that selects it.
pub(crate) const ROWS: [(&str, Measure); 4] = [
    ("growing", growing),
    ("one-off", one_off),
    ("stop-start", stop_and_start),
    ("project-files", project_files),
];

/// Answers each request with the result of a query.
const WEB: &str = "import http.server, psycopg2
class Site(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        psycopg2.connect(host='db', user='postgres').close()
        self.send_response(200); self.end_headers()
http.server.ThreadingHTTPServer(('', 80), Site).serve_forever()";

/// `visit SITE PORT` notes the time of each good answer, and each failure, until the file `enough`
/// exists. `gap COMMAND` prints the longest time between two good answers of `shop` while a command
/// runs.
const VISITORS: &str = r#"
    visit() {
        while [ ! -e enough ]; do
            if curl -sf -o /dev/null -H "Host: $1" 127.0.0.1:$2; then echo $EPOCHREALTIME; else echo >>$1.failed; fi
            sleep 0.02
        done >$1.times
    }
    answers() { until curl -sf -o /dev/null 127.0.0.1:8080; do sleep 0.1; done; sleep 1; }
    gap() {
        answers; rm -f enough; touch other.failed; visit shop 8080 & visit other 80 &
        sleep 1; "$@" >&2; answers; touch enough; wait
        awk 'NR > 1 && $1 - last > most { most = $1 - last } { last = $1 } END { print most }' shop.times
    }"#;

fn growing() -> Vec<Row> {
    let mut cluster = Cluster::start_with_default_timers(1, 2).expect("root");
    let registry = cluster.registry(&["node1", "node2", "node3"]);
    registry.push("databases", "latest", &databases::image());
    let programs = programs();
    let host = cluster.host();
    host.write_file("shop.yaml", format!("services:
  db: {{image: '{IMAGE}', command: [sh, -c, {SERVER:?}], stop_signal: SIGINT, volumes: ['data:/data', '{programs}'],
    healthcheck: {{test: pg_isready -h 127.0.0.1 -U postgres, start_period: 5m, start_interval: 100ms}}}}
  web: {{image: '{IMAGE}', stop_signal: SIGINT, command: [python3, -c, {WEB:?}], volumes: ['{programs}'],
    depends_on: {{db: {{condition: service_healthy}}}}, ports: ['8080:80']}}
volumes: {{data: }}"));
    let other = "ports: [{target: 80, published: 80, mode: http}], deploy: {labels: {mini.http.host: other}}";
    host.write_file("other.yaml", format!("services: {{web: {{image: '{BUSYBOX}', init: true, command: \"sh -c 'echo >index.html; httpd -f'\", {other}}}}}"));
    let run = |script: &str| {
        let script = format!("cd {:?}; {VISITORS}\n{script}", host.directory());
        let mut command = cluster.command("node1", "bash");
        command.args(["-ec", &script]);
        Running::start(command).wait_for(Duration::from_secs(600))
    };

    run("minictl up -d -f other.yaml -p other").ok();
    let mut restarts = Vec::new();
    let mut moves = Vec::new();
    for round in 0..MOVES.get() {
        let compose = format!("minictl compose -f shop.yaml -p shop{round}");
        run(&format!("{compose} up -d --local --wait")).ok();
        restarts.push(number(run(&format!("gap {compose} restart"))));
        moves.push(number(run(&format!("gap {compose} adopt --apply"))));
        run(&format!("{compose} down")).ok();
    }
    let lost = number(run("minictl down -p other; wc -l <other.failed"));
    vec![
        Row {
            work: "a project with PostgreSQL becomes a stack: longest gap between answers"
                .to_owned(),
            rounds: MOVES.to_string(),
            ours: median(moves),
            peer: Some(("compose restart", median(restarts))),
            unit: "s",
            bar: Bar::limit(AtMost(1.5)),
        },
        Row {
            work: "failed requests of a site meanwhile".to_owned(),
            rounds: MOVES.to_string(),
            ours: lost,
            peer: None,
            unit: "times",
            bar: Bar::limit(Below(1.0)),
        },
    ]
}

/// The task runs on another node than the command.
fn one_off() -> Vec<Row> {
    let mut cluster = Cluster::start_with_default_timers(1, 2).expect("root");
    cluster.registry(&["node1", "node2", "node3"]);
    let host = cluster.host();
    let service = format!("image: '{BUSYBOX}', init: true, command: sleep 9999");
    let placement = "deploy: {placement: {constraints: [node.hostname == node2]}}";
    let file = format!("name: shop\nservices: {{web: {{{service}, {placement}}}}}");
    let file = host.write_file("compose.yaml", file).display().to_string();
    let mut docker = Docker::start_in_lab(&cluster, "node3");
    cluster.on("node1", format!("up -d -f {file}")).ok();
    docker.ok(host, &["compose", "-f", &file, "up", "-d"]);

    let words = ["compose", "-f", &file, "run", "--rm", "web", "true"];
    let ours = Candidate::new(|| {
        let mut command = cluster.command("node1", "minictl");
        command.args(words);
        command
    });
    let theirs = Candidate::new(|| docker.client(host, &words));
    let times = in_turns(ROUNDS.get(), &[ours, theirs]);
    docker.ok(host, &["compose", "-f", &file, "down"]);
    docker.stop();
    vec![Row {
        work: "compose run --rm web true, on a cluster".to_owned(),
        rounds: ROUNDS.to_string(),
        ours: times[0],
        peer: Some(("docker, one host", times[1])),
        unit: "s",
        bar: Bar::limit(AtMost(0.5)),
    }]
}

/// Five services of a stack on one node, one of which depends on the others.
fn stop_and_start() -> Vec<Row> {
    let options = ["--no-cluster"];
    let mut cluster = Cluster::up_on(Host::start().expect("root"), 2, 0, &options);
    cluster.registry(&["node1", "node2"]);
    cluster.on("node1", "cluster init").ok();
    let host = cluster.host();
    let mut docker = Docker::start_in_lab(&cluster, "node2");

    let service = format!("image: '{BUSYBOX}', command: {IDLE:?}");
    let mut file = format!(
        "name: shop\nservices:\n  web: {{{service}, ports: ['8080:80'], depends_on: [a, b, c, d]}}\n"
    );
    for name in ["a", "b", "c", "d"] {
        file.push_str(&format!("  {name}: {{{service}}}\n"));
    }
    let file = host.write_file("compose.yaml", file).display().to_string();
    cluster.on("node1", format!("up -d -f {file}")).ok();
    docker.ok(host, &["compose", "-f", &file, "up", "-d"]);

    let ours = |verb: &str| {
        let mut command = cluster.command("node1", "minictl");
        command.args(["compose", "-f", &file, verb]);
        command
    };
    let theirs = |verb: &str| docker.client(host, &["compose", "-f", &file, verb]);
    let verbs = ["stop", "start"];
    let times = in_turns(
        ROUNDS.get(),
        &[
            Candidate::new(|| ours(verbs[0])),
            Candidate::new(|| ours(verbs[1])),
            Candidate::new(|| theirs(verbs[0])),
            Candidate::new(|| theirs(verbs[1])),
        ],
    );
    docker.ok(host, &["compose", "-f", &file, "down"]);
    docker.stop();

    let row = |(index, verb)| Row {
        work: format!("compose {verb} of 5 services of a stack, on one node"),
        rounds: ROUNDS.to_string(),
        ours: times[index],
        peer: Some(("docker", times[verbs.len() + index])),
        unit: "s",
        bar: Bar::limit(AtMost(0.5)),
    };
    verbs.into_iter().enumerate().map(row).collect()
}

fn project_files() -> Vec<Row> {
    let options = ["--no-cluster", "--link", "node2:delay=25ms"];
    let mut cluster = Cluster::up_on(Host::start().expect("root"), 2, 0, &options);
    cluster.registry(&["node1"]);
    cluster.on("node1", "cluster init").ok();
    let lab = SshLab::start(&cluster, "node2", &[("node1", "10.66.0.11")]);
    let host = cluster.host();
    let service = format!("image: '{BUSYBOX}', init: true, command: sleep 9999");
    for (name, volumes) in [("plain", "[]"), ("files", "['./site:/srv:ro']")] {
        let file = format!("services: {{web: {{{service}, volumes: {volumes}}}}}");
        host.write_file(&format!("{name}/compose.yaml"), file);
    }
    for number in 0..FILES.get() {
        let path = format!("files/site/{}/{number}.html", number / 50);
        host.write_file(&path, format!("{number:04}").repeat(1000));
    }
    // The first command of each round opens the connection, which the others share.
    let round = "for name in plain plain files; do
            began=$(date +%s%N); minictl up -d -f $name/compose.yaml >&2; echo $((($(date +%s%N) - began) / 1000))
        done";
    let mut plain = Vec::new();
    let mut with_files = Vec::new();
    lab.laptop(round).ok();
    for _ in 0..ROUNDS.get() {
        let lines = lab.laptop(round).ok().lines();
        let seconds = |index: usize| lines[index].parse::<f64>().expect("microseconds") / 1e6;
        plain.push(seconds(1));
        with_files.push(seconds(2));
    }
    vec![Row {
        work: format!("over ssh: up -d of a stack with {FILES} files, nothing changed"),
        rounds: ROUNDS.to_string(),
        ours: median(with_files),
        peer: Some(("without files", median(plain))),
        unit: "s",
        bar: Bar::limit(AtMost(3.3)).goal(AtMost(2.0)),
    }]
}
