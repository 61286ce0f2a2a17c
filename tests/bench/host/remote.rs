//! The rows for commands on another host, over a link with a round trip of 50 ms.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use tests::docker_socket::client;
use tests::host::binary;
use tests::sshd::Sshd;

use crate::host::rows::Bench;
use crate::measure::{cost, median, scaled};
use crate::row::Bound::AtMost;
use crate::row::{Bar, Row};

const ROUNDS: usize = 10;
const ONE_WAY: Duration = Duration::from_millis(25);

/// Docker's laptop and server are one dockerd here, so its `pull` finds all layers present. Both
/// reach the registry over the slow link.
pub(crate) fn rows(bench: &Bench<'_>) -> Vec<Row> {
    let host = bench.host;
    let [programs, docker, plugins] = [
        binary("minictl"),
        client("docker"),
        client("docker-compose"),
    ]
    .map(|program| program.with_file_name("").display().to_string());
    let path = format!("{programs}:{docker}:/usr/bin:/bin");
    let socket = bench.docker.socket().display().to_string();
    let _sshd = Sshd::start(host, &format!("PATH={path} DOCKER_HOST=unix://{socket}"));
    host.namespaces()
        .enter(|| [(2222, 22), (5002, 5000)].map(|(port, target)| slow_link(port, target)));
    host.script(&format!(
        "mkdir -p home/.docker; ln -s {plugins} home/.docker/cli-plugins"
    ))
    .ok();
    let image = "127.0.0.1:5002/site";
    for (side, source, port) in [
        ("ours", "build: .".to_owned(), 8001),
        ("theirs", format!("image: {image}"), 8002),
    ] {
        host.write_file(
            &format!("{side}/compose.yaml"),
            format!("services: {{web: {{{source}, init: true, ports: ['{port}:80']}}}}"),
        );
        host.write_file(
            &format!("{side}/Dockerfile"),
            format!(
                "FROM {}\nCOPY index.html /\nCMD [\"httpd\", \"-f\"]",
                bench.small
            ),
        );
    }
    let directory = host.directory().display();
    let time = |side: &str, line: &str| {
        let mut command = host.command("/bin/sh");
        command
            .env("PATH", format!("{directory}/ssh:{path}"))
            .env("XDG_RUNTIME_DIR", host.directory());
        command.envs(["MINI_HOST", "DOCKER_HOST"].map(|name| (name, "ssh://prod:2222")));
        command.args(["-ec", &format!("cd {directory}/{side}; {line}")]);
        cost(command).seconds
    };
    let deploy = |steps: &str, port| {
        format!(
            "date +%s%N >index.html; {steps}; until curl -s 127.0.0.1:{port} | cmp -s - index.html; do sleep 0.01; done"
        )
    };
    let local = format!("docker -H unix://{socket}");
    let works = [
        (
            "over ssh: one changed file, until the new version answers",
            deploy("minictl up -d --build", 8001),
            deploy(
                &format!(
                    "{local} build -t {image} .; {local} push {image}; docker compose pull; docker compose up -d"
                ),
                8002,
            ),
        ),
        (
            "over ssh: up -d, nothing changed",
            "minictl up -d".to_owned(),
            "docker compose up -d".to_owned(),
        ),
        (
            "over ssh: ps",
            "minictl ps".to_owned(),
            "docker ps".to_owned(),
        ),
    ];
    let rows = works.map(|(work, ours, theirs)| {
        let mut rounds: Vec<_> = (0..=scaled(ROUNDS))
            .map(|_| (time("ours", &ours), time("theirs", &theirs)))
            .collect();
        let (ours, theirs): (Vec<f64>, Vec<f64>) = rounds.drain(1..).unzip();
        Row {
            work: work.to_owned(),
            rounds: ours.len().to_string(),
            ours: median(ours),
            peer: Some(("docker", median(theirs))),
            unit: "s",
            bar: Bar::limit(AtMost(0.4)).goal(AtMost(0.3)),
        }
    });
    time(
        "ours",
        "minictl down; for socket in ../mini-*; do ssh -S $socket -O exit prod; done",
    );
    time("theirs", "docker compose down");
    rows.into()
}

/// Forwards a port of loopback to another one, with a delay in both directions.
fn slow_link(port: u16, target: u16) {
    let listener = TcpListener::bind(("127.0.0.1", port)).expect("a free port");
    thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let far = TcpStream::connect(("127.0.0.1", target)).expect("the server listens");
            delay(&near, &far);
            delay(&far, &near);
        }
    });
}

fn delay(from: &TcpStream, to: &TcpStream) {
    let [mut from, mut to] = [from, to].map(|stream| stream.try_clone().expect("a descriptor"));
    let (queue, queued) = mpsc::channel();
    thread::spawn(move || {
        let mut buffer = vec![0; 64 << 10];
        while let Ok(length @ 1..) = from.read(&mut buffer)
            && queue
                .send((Instant::now() + ONE_WAY, buffer[..length].to_vec()))
                .is_ok()
        {}
    });
    thread::spawn(move || {
        to.set_nodelay(true)?;
        for (due, bytes) in queued {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            to.write_all(&bytes)?;
        }
        to.shutdown(Shutdown::Write)
    });
}
