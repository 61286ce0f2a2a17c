//! The rows of the table.

use std::path::PathBuf;

use tests::Host;
use tests::command::run;
use tests::docker::Docker;
use tests::host::binary;

use crate::host::podman::Podman;
use crate::measure::{Candidate, Count, in_turns, median, proportional_memory};
use crate::row::Bound::{AtMost, Below};
use crate::row::{Bar, Row};

const ROUNDS: Count = Count(20);

/// The engines with the small image, on one fresh file system.
pub(crate) struct Bench<'a> {
    pub(crate) host: &'a Host,
    pub(crate) docker: Docker,
    pub(crate) podman: Option<Podman>,
    pub(crate) small: String,
    pub(crate) large: String,
    pub(crate) debian: String,
    pub(crate) disk: PathBuf,
}

impl Bench<'_> {
    /// Starts Docker and a registry, and gives all engines the small image.
    pub(crate) fn prepare(host: &mut Host) -> Bench<'_> {
        let small = host
            .registry()
            .push("busybox", "latest", &tests::image::Image::busybox());
        let large = host.registry().serve("blog-app");
        let debian = host.registry().serve("debian");
        let disk = host.path("disk");
        // A file system of its own, the same for both: what else the disk does shows less.
        host.sh(&format!(
            "mkdir {0}; truncate -s 12G {0}.img; mkfs.ext4 -q -F {0}.img; mount -o loop {0}.img {0} || echo 'bench: no loop device, measuring on the disk itself' >&2",
            disk.display()
        ))
        .ok();
        host.set_env("MINI_DATA_ROOT", disk.join("mini").display().to_string());
        let docker = Docker::start(host, &disk.join("docker"));
        docker.ok(host, &["pull", "--quiet", &small]);
        host.minictl(format!("pull -q {small}")).ok();
        let podman = Podman::prepare(host, &disk.join("podman"));
        match &podman {
            Some(podman) => podman.pull(host, &small),
            None => eprintln!("bench: podman is not installed, its rows are left out"),
        }
        Bench {
            host,
            docker,
            podman,
            small,
            large,
            debian,
            disk,
        }
    }

    /// Takes everything down.
    pub(crate) fn finish(mut self) {
        self.docker.stop();
        self.host.resources().kill_everything();
        self.host.sh(&format!(
            "umount {} 2>/dev/null || true",
            self.disk.display()
        ));
    }

    pub(crate) fn minictl(&self, arguments: &[&str]) -> std::process::Command {
        let mut command = self.host.command(binary("minictl"));
        command.args(arguments);
        command
    }

    fn run_and_remove(&self, network: &str, work: &str) -> Row {
        let line = ["run", "--rm", "--network", network, &self.small, "true"];
        let ours = Candidate::new(|| self.minictl(&line));
        let docker = Candidate::new(|| self.docker.client(self.host, &line));
        let times = in_turns(ROUNDS.get(), &[ours, docker]);
        Row {
            work: work.to_owned(),
            rounds: ROUNDS.to_string(),
            ours: times[0] * 1e3,
            peer: Some(("docker", times[1] * 1e3)),
            unit: "ms",
            bar: Bar::limit(AtMost(0.15)).goal(AtMost(0.1)),
        }
    }
}

pub(crate) fn none(bench: &Bench<'_>) -> Vec<Row> {
    vec![bench.run_and_remove("none", "run --rm --network none busybox true")]
}

pub(crate) fn bridge(bench: &Bench<'_>) -> Vec<Row> {
    vec![bench.run_and_remove("bridge", "run --rm busybox true, on the default bridge")]
}

/// The memory of what stays beside an idle container: the parent of its first process.
pub(crate) fn memory(bench: &Bench<'_>) -> Vec<Row> {
    let host = bench.host;
    let beside = |pid: i32| proportional_memory(parent_of(pid));
    let mut ours = Vec::new();
    let mut theirs = Vec::new();
    let names: Vec<String> = (0..ROUNDS.get())
        .map(|number| format!("idle{number}"))
        .collect();
    for name in &names {
        let line = ["run", "-d", "--name", name, &bench.small, "sleep", "1000"];
        run(bench.minictl(&line)).ok();
        bench.docker.ok(host, &line);
    }
    // What a start has allocated is given back a little later.
    std::thread::sleep(std::time::Duration::from_secs(3));
    for name in &names {
        let question = ["inspect", "-f", "{{.State.Pid}}", name];
        ours.push(beside(
            run(bench.minictl(&question))
                .ok()
                .text()
                .parse()
                .expect("a process id"),
        ));
        theirs.push(beside(
            bench
                .docker
                .ok(host, &question)
                .text()
                .parse()
                .expect("a process id"),
        ));
    }
    for name in &names {
        run(bench.minictl(&["rm", "-f", name])).ok();
        bench.docker.ok(host, &["rm", "-f", name]);
    }
    vec![Row {
        work: "memory beside an idle container (PSS)".to_owned(),
        rounds: ROUNDS.to_string(),
        ours: median(ours),
        peer: Some(("docker's shim", median(theirs))),
        unit: "MB",
        bar: Bar::limit(Below(0.5)),
    }]
}

/// The parent of a process.
pub(crate) fn parent_of(pid: i32) -> i32 {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).expect("the process");
    stat.rsplit_once(") ")
        .and_then(|(_, rest)| rest.split(' ').nth(1))
        .and_then(|text| text.parse().ok())
        .expect("a parent")
}
