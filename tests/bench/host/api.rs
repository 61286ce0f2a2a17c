//! The rows for Docker's API: the same clients on our socket and on that of dockerd.

use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Instant;

use tests::command::run;
use tests::docker_socket::{DockerSocket, Reply};

use crate::host::containers::{IDLE, five_services, row};
use crate::host::rows::{Bench, parent_of};
use crate::measure::{median, processor_time, proportional_memory, scaled, time};
use crate::row::Bound::{AtMost, Below};
use crate::row::{Bar, Row};

/// A process that serves the API.
struct Server<'a> {
    bench: &'a Bench<'a>,
    socket: PathBuf,
    pid: i32,
}

impl Server<'_> {
    fn command(&self, arguments: &[&str]) -> Command {
        self.bench
            .docker
            .client_at(self.bench.host, &self.socket, arguments)
    }

    fn ok(&self, arguments: &[&str]) -> String {
        run(self.command(arguments)).ok().text()
    }

    /// Sends a request of HTTP/1.0, whose response ends with the connection.
    fn send(&self, request: &str, body: &str) -> UnixStream {
        let mut stream = UnixStream::connect(&self.socket).expect("the server listens");
        let length = body.len();
        let head = format!(
            "{request} HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: {length}"
        );
        write!(stream, "{head}\r\n\r\n{body}").expect("send a request");
        stream
    }

    fn remove_containers(&self) {
        let ids = self.ok(&["ps", "-aq"]);
        for some in ids.lines().collect::<Vec<_>>().chunks(50) {
            self.ok(&[&["rm", "-f"], some].concat());
        }
    }
}

/// Measures all rows, ours first in each.
pub(crate) fn all(bench: &Bench<'_>) -> Vec<Row> {
    let ours = DockerSocket::start(bench.host);
    let servers = [
        (ours.path().to_owned(), ours.server.pid()),
        (bench.docker.socket(), bench.docker.daemons()[0]),
    ]
    .map(|(socket, pid)| Server { bench, socket, pid });
    let mut rows = memory(&servers);
    rows.push(timed(
        &servers,
        "docker run --rm true",
        20,
        Bar::limit(AtMost(0.27)).goal(AtMost(0.2)),
        |server| time([server.command(&["run", "--rm", &bench.small, "true"])]),
    ));
    let file = five_services(bench);
    let work = "docker compose up -d --wait and down of 5 services";
    rows.push(timed(
        &servers,
        work,
        10,
        Bar::limit(AtMost(0.55)).goal(AtMost(1.0 / 3.0)),
        |server| {
            let verbs = [&["up", "-d", "--wait"][..], &["down"]];
            time(verbs.map(|verb| server.command(&[&["compose", "-f", &file], verb].concat())))
        },
    ));
    rows.push(list(&servers));
    rows.extend(logs(&servers));
    rows
}

/// The servers take turns. `round` returns seconds.
fn timed(
    servers: &[Server<'_>; 2],
    work: &str,
    rounds: usize,
    bar: Bar,
    round: impl Fn(&Server<'_>) -> f64,
) -> Row {
    let rounds = scaled(rounds);
    let times: Vec<[f64; 2]> = (0..rounds)
        .map(|_| servers.each_ref().map(&round))
        .collect();
    let medians = [0, 1].map(|at| median(times.iter().map(|times| times[at] * 1e3).collect()));
    row(format!("API: {work}"), rounds, medians, "ms", bar)
}

fn memory(servers: &[Server<'_>; 2]) -> Vec<Row> {
    let [ours, docker] = servers.each_ref().map(|server| {
        let id = server.ok(&[&["run", "-d", &server.bench.small][..], &IDLE].concat());
        let idle = proportional_memory(server.pid);
        let requests = [
            "GET /events".to_owned(),
            format!("GET /containers/{id}/logs?stdout=1&follow=1"),
        ];
        let follow = |request: &String| Reply::read(server.send(request, "")).is(200);
        let followers: Vec<Reply> = requests.iter().cycle().take(100).map(follow).collect();
        let followed = proportional_memory(server.pid);
        drop(followers);
        server.remove_containers();
        (idle, followed)
    });
    let idle = "API: memory of the server (PSS)".to_owned();
    let followed = "the same, with 100 followers of events and logs".to_owned();
    vec![
        row(
            idle,
            1,
            [ours.0, docker.0],
            "MB",
            Bar::limit(Below(27.0)).goal(Below(15.0)),
        ),
        row(
            followed,
            1,
            [ours.1, docker.1],
            "MB",
            Bar::limit(Below(30.0)),
        ),
    ]
}

fn list(servers: &[Server<'_>; 2]) -> Row {
    let count = scaled(500);
    for server in servers {
        let body = serde_json::json!({ "Image": server.bench.small, "Cmd": IDLE }).to_string();
        for _ in 0..count {
            Reply::read(server.send("POST /containers/create", &body)).is(201);
        }
    }
    let work = format!("GET /containers/json of {count} created containers");
    let row = timed(servers, &work, 50, Bar::limit(AtMost(0.2)), |server| {
        let start = Instant::now();
        let mut response = String::new();
        let read = server
            .send("GET /containers/json?all=1", "")
            .read_to_string(&mut response);
        let took = start.elapsed().as_secs_f64();
        assert!(read.is_ok() && response.matches("\"Names\"").count() == count);
        took
    });
    servers.iter().for_each(Server::remove_containers);
    row
}

/// `logs -f` at 100,000 lines a second. The processor time includes that of the container's monitor
/// or shim.
fn logs(servers: &[Server<'_>; 2]) -> Vec<Row> {
    let tenths = scaled(50);
    let lines = tenths * 10_000;
    let script = format!(
        "sleep 2; for i in $(seq {tenths}); do seq 10000 & sleep 0.1; wait; done; echo end; sleep 10000"
    );
    let [ours, docker] = servers.each_ref().map(|server| {
        let id = server.ok(&["run", "-d", &server.bench.small, "sh", "-c", &script]);
        let pid = server.ok(&["inspect", "-f", "{{.State.Pid}}", &id]);
        let processes = [server.pid, parent_of(pid.parse().expect("a process id"))];
        let used = || processes.map(processor_time).iter().sum::<f64>();
        let before = used();
        let mut follow = server.command(&["logs", "-f", &id]);
        let mut follow = follow.stdout(Stdio::piped()).spawn().expect("logs starts");
        let output = BufReader::new(follow.stdout.take().expect("a pipe")).lines();
        let received = output
            .map_while(Result::ok)
            .take_while(|line| line != "end")
            .count();
        let used = used() - before;
        server.remove_containers();
        follow.wait().expect("logs ends");
        (used, lines.abs_diff(received) as f64)
    });
    let used = format!("API: processor time for docker logs -f of {lines} lines");
    let lost = "the same: lines lost".to_owned();
    vec![
        row(used, 1, [ours.0, docker.0], "s", Bar::limit(AtMost(1.0))),
        row(lost, 1, [ours.1, docker.1], "lines", Bar::limit(Below(1.0))),
    ]
}
