//! The rows for everyday work on one host: many containers, `cp`, compose files and logs.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use tests::command::run;

use crate::host::rows::{Bench, parent_of};
use crate::measure::{Candidate, in_turns, median, proportional_memory, scaled, time};
use crate::row::Bound::{AtMost, Below};
use crate::row::{Bar, Row};

/// A command that idles, and ends at once when it is stopped.
pub(crate) const IDLE: [&str; 3] = ["sh", "-c", "trap exit TERM; sleep 10000 & wait"];

/// Whose command line a step uses.
#[derive(Clone, Copy)]
enum Client {
    Ours,
    Docker,
    Podman,
}

const BOTH: [Client; 2] = [Client::Ours, Client::Docker];

impl Client {
    fn command(self, bench: &Bench<'_>, arguments: &[&str]) -> Command {
        match self {
            Client::Ours => bench.minictl(arguments),
            Client::Docker => bench.docker.client(bench.host, arguments),
            Client::Podman => {
                let podman = bench.podman.as_ref().expect("podman is installed");
                podman.command(bench.host, arguments)
            }
        }
    }

    /// Runs a command that must succeed, and returns its output.
    fn ok(self, bench: &Bench<'_>, arguments: &[&str]) -> String {
        run(self.command(bench, arguments)).ok().text()
    }

    /// Creates or runs idle containers, and returns their IDs.
    fn idle(self, bench: &Bench<'_>, verb: &[&str], count: usize) -> Vec<String> {
        let line = [verb, &[&bench.small], &IDLE].concat();
        (0..count).map(|_| self.ok(bench, &line)).collect()
    }
}

/// `start`, `exec`, `stop` and `rm` of 1, 10 and 100 containers on the default bridge.
pub(crate) fn lifecycle(bench: &Bench<'_>) -> Vec<Row> {
    let beside =
        |goal, limits: [f64; 4]| limits.map(|most| Bar::limit(AtMost(most)).goal(AtMost(goal)));
    let mut peers = vec![(
        Client::Docker,
        "docker",
        beside(0.125, [0.16, 0.18, 0.23, 0.8]),
    )];
    if bench.podman.is_some() {
        peers.push((Client::Podman, "podman", beside(0.2, [0.25; 4])));
    }
    let mut rows = Vec::new();
    for (count, rounds) in [(1, 10), (10, 3), (100, 1)] {
        let count = scaled(count);
        let rounds = scaled(rounds);
        let works =
            ["start", "exec in", "stop", "rm"].map(|verb| format!("{verb} containers: {count}"));
        rows.extend(phases(works, rounds, &peers, |client| {
            let ids = client.idle(bench, &["create"], count);
            let all = |verb| time([client.command(bench, &with_ids(&[verb], &ids))]);
            let execs = ids
                .iter()
                .map(|id| client.command(bench, &["exec", id, "true"]));
            [all("start"), time(execs), all("stop"), all("rm")]
        }));
    }
    rows
}

/// `up` and `down` of five services, one of which depends on the others.
pub(crate) fn compose(bench: &Bench<'_>) -> Vec<Row> {
    let file = five_services(bench);
    let works = ["up -d --wait", "down"].map(|verb| format!("compose {verb} of 5 services"));
    let peers = [(
        Client::Docker,
        "docker",
        [
            Bar::limit(AtMost(0.5)).goal(AtMost(0.2)),
            Bar::limit(AtMost(0.2)),
        ],
    )];
    phases(works, scaled(10), &peers, |client| {
        [&["up", "-d", "--wait"][..], &["down"]]
            .map(|verb| time([client.command(bench, &[&["compose", "-f", &file], verb].concat())]))
    })
}

/// Writes their compose file, and returns its path.
pub(crate) fn five_services(bench: &Bench<'_>) -> String {
    let service = format!("image: {}, command: {IDLE:?}", bench.small);
    let mut file =
        format!("services:\n  web: {{{service}, ports: ['80'], depends_on: [a, b, c, d]}}\n");
    for name in ["a", "b", "c", "d"] {
        file.push_str(&format!("  {name}: {{{service}}}\n"));
    }
    let file = bench.host.write_file("five/compose.yaml", file);
    file.display().to_string()
}

/// `cp` of many small files and of one large file, into a running container and out of it.
pub(crate) fn copy(bench: &Bench<'_>) -> Vec<Row> {
    let files = scaled(10_000);
    let megabytes = scaled(1000);
    let disk = bench.disk.display();
    let make = format!(
        "cd {disk}; mkdir many; head -c {files}000 /dev/urandom | split -a 4 -b 1000 - many/; head -c {megabytes}MB /dev/urandom >large"
    );
    bench.host.sh(&make).ok();
    let ids = BOTH.map(|client| client.idle(bench, &["run", "-d"], 1).remove(0));
    let mut rows = Vec::new();
    for (name, what, limit) in [
        ("many", format!("{files} files"), 1.1),
        ("large", format!("{megabytes} MB"), 2.8),
    ] {
        let original = &format!("{disk}/{name}");
        let copy = &format!("{disk}/copy");
        for direction in ["into", "out of"] {
            let candidates = BOTH.map(|client| {
                let id = &ids[client as usize];
                let command = move || match direction {
                    "into" => client.command(bench, &["cp", original, &format!("{id}:/copy")]),
                    _ => client.command(bench, &["cp", &format!("{id}:/copy"), copy]),
                };
                Candidate::new(command).after(move || {
                    if direction == "into" {
                        client.ok(bench, &["exec", id, "rm", "-rf", "/copy"]);
                    }
                    bench
                        .host
                        .sh(&format!("rm -rf {copy}; sync -f {original}"))
                        .ok();
                })
            });
            let rounds = scaled(5);
            let times = in_turns(rounds, &candidates);
            let work = format!("cp of {what} {direction} a container");
            rows.push(row(
                work,
                rounds,
                [times[0], times[1]],
                "s",
                Bar::limit(AtMost(limit)).goal(AtMost(0.5)),
            ));
        }
    }
    for client in BOTH {
        client.ok(bench, &["rm", "-f", &ids[client as usize]]);
    }
    bench
        .host
        .sh(&format!("cd {disk}; rm -r many large copy"))
        .ok();
    rows
}

/// The memory of all processes that an engine has beside 100 idle containers.
pub(crate) fn idle(bench: &Bench<'_>) -> Vec<Row> {
    let count = scaled(100);
    let memory = BOTH.map(|client| {
        let ids = client.idle(bench, &["run", "-d"], count);
        // What a start has allocated is given back a little later.
        std::thread::sleep(std::time::Duration::from_secs(3));
        let pids = client.ok(bench, &with_ids(&["inspect", "-f", "{{.State.Pid}}"], &ids));
        let pids = pids.lines().map(|pid| pid.parse().expect("a process id"));
        let mut beside: Vec<i32> = pids.map(parent_of).collect();
        if let Client::Docker = client {
            beside.extend(bench.docker.daemons());
        }
        let total = beside.into_iter().map(proportional_memory).sum();
        client.ok(bench, &with_ids(&["rm", "-f"], &ids));
        total
    });
    let work = format!("memory beside {count} idle containers, with daemons (PSS)");
    vec![row(work, 1, memory, "MB", Bar::limit(Below(30.0)))]
}

/// `logs -f` of a container that writes 100,000 lines a second: 10,000 in each tenth of a second.
pub(crate) fn logs(bench: &Bench<'_>) -> Vec<Row> {
    let tenths = scaled(50);
    let lines = tenths * 10_000;
    let seconds = tenths as f64 / 10.0;
    // The pause lets `logs` begin. The first line is the time at which the container began to
    // write.
    let script = format!(
        "sleep 2; cat /proc/uptime; for i in $(seq {tenths}); do seq 10000 & sleep 0.1; wait; done"
    );
    let [ours, docker] = BOTH.map(|client| {
        let id = client.ok(bench, &["run", "-d", &bench.small, "sh", "-c", &script]);
        let mut follow = client.command(bench, &["logs", "-f", &id]);
        let mut follow = follow.stdout(Stdio::piped()).spawn().expect("logs starts");
        let mut output = BufReader::new(follow.stdout.take().expect("a pipe")).lines();
        let began = uptime(&output.next().expect("a first line").expect("text"));
        let received = output.by_ref().take(lines).count();
        let took = uptime(&std::fs::read_to_string("/proc/uptime").expect("the uptime")) - began;
        assert!(follow.wait().expect("logs ends").success());
        client.ok(bench, &["rm", "-f", &id]);
        (took, (lines - received) as f64)
    });
    let took = format!("logs -f of {lines} lines written in {seconds} s, to the last line");
    let lost = "the same: lines lost".to_owned();
    vec![
        row(
            took,
            1,
            [ours.0, docker.0],
            "s",
            Bar::limit(Below(seconds + 0.5)),
        ),
        row(lost, 1, [ours.1, docker.1], "lines", Bar::limit(Below(1.0))),
    ]
}

/// Measures one row for each phase of a round and each peer, which has a name and the largest ratio
/// that is good. `round` returns the seconds of the phases; the clients take turns.
fn phases<const N: usize>(
    works: [String; N],
    rounds: usize,
    peers: &[(Client, &'static str, [Bar; N])],
    round: impl Fn(Client) -> [f64; N],
) -> Vec<Row> {
    let clients = || std::iter::once(Client::Ours).chain(peers.iter().map(|peer| peer.0));
    let times: Vec<Vec<[f64; N]>> = (0..rounds)
        .map(|_| clients().map(&round).collect())
        .collect();
    let mut rows = Vec::new();
    for (phase, work) in works.iter().enumerate() {
        let of = |at: usize| median(times.iter().map(|round| round[at][phase] * 1e3).collect());
        for (at, (_, peer_name, bars)) in peers.iter().enumerate() {
            let medians = [of(0), of(at + 1)];
            rows.push(Row {
                peer: Some((peer_name, medians[1])),
                ..row(work.clone(), rounds, medians, "ms", bars[phase])
            });
        }
    }
    rows
}

pub(crate) fn row(
    work: String,
    rounds: usize,
    [ours, peer]: [f64; 2],
    unit: &'static str,
    bar: Bar,
) -> Row {
    Row {
        work,
        rounds: rounds.to_string(),
        ours,
        peer: Some(("docker", peer)),
        unit,
        bar,
    }
}

fn with_ids<'a>(words: &[&'a str], ids: &'a [String]) -> Vec<&'a str> {
    let ids = ids.iter().map(String::as_str);
    words.iter().copied().chain(ids).collect()
}

/// The seconds in a line of /proc/uptime.
fn uptime(line: &str) -> f64 {
    let seconds = line.split(' ').next().and_then(|text| text.parse().ok());
    seconds.expect("an uptime")
}
