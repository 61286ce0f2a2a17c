//! One node that is given fifty tasks, and told to end them, beside Docker Swarm (of Debian 13)
//! with the same image and command. Neither publishes a port or has a network of the cluster: each
//! task is on its engine's own bridge.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

use api::v1::control_client::ControlClient;
use api::v1::{RemoveServiceRequest, UpdateServiceRequest};
use model::{Replicated, ServiceMode, TaskState};
use tests::Host;
use tests::docker::Docker;

use crate::cluster::lab::{IMAGE, Lab, host_with_memory};
use crate::cluster::services::{ENDS_WHEN_TOLD, Watching, create, sleeper};
use crate::measure::{Count, median};
use crate::row::Bound::AtMost;
use crate::row::{Bar, Row};

const ROUNDS: Count = Count(3);
const MANY: u64 = 50;

/// How often to check whether the containers are gone.
const LOOK: Duration = Duration::from_millis(10);

pub(crate) async fn rows() -> Vec<Row> {
    let lab = Lab::up(1, 0);
    let mut up = Vec::new();
    let mut down = Vec::new();
    let mut their_up = Vec::new();
    let mut their_down = Vec::new();
    let swarm = Swarm::start();
    for _ in 0..ROUNDS.get() {
        let took = ours(&lab).await;
        eprintln!("bench: 50 up in {:.2} s, gone in {:.2} s", took.0, took.1);
        up.push(took.0);
        down.push(took.1);

        let took = swarm.round();
        their_up.push(took.0);
        their_down.push(took.1);
    }
    let row = |work: &str, ours: Vec<f64>, theirs: Vec<f64>| Row {
        work: work.to_owned(),
        rounds: format!("median of {ROUNDS}"),
        ours: median(ours),
        peer: Some(("Docker Swarm", median(theirs))),
        unit: "s",
        bar: Bar::limit(AtMost(0.18)).goal(AtMost(0.1)),
    };
    vec![
        row("scale 1 -> 50 on one node", up, their_up),
        row(
            "remove 50, processes that end on SIGTERM, to the last container gone",
            down,
            their_down,
        ),
    ]
}

async fn ours(lab: &Lab) -> (f64, f64) {
    let mut control = ControlClient::new(lab.socket("node1"));
    let mut watching = Watching::begin(&mut control).await;
    let mut spec = sleeper("web");
    let id = create(&mut control, spec.clone()).await;
    let mut running = BTreeSet::new();
    let mut until = async |wanted: u64| {
        let all = watching.until("the tasks run", |heard| {
            let task = heard.task()?;
            if task.status.state() == TaskState::Running {
                running.insert(task.slot);
            }
            (running.len() as u64 == wanted).then_some(heard.at)
        });
        all.await
    };
    until(1).await;
    std::thread::sleep(Duration::from_secs(1));
    spec.mode = Some(ServiceMode::Replicated(Replicated { replicas: MANY }));
    let began = Instant::now();
    let asked = UpdateServiceRequest {
        service: id.clone(),
        version: 0,
        spec: Some(spec),
    };
    control.update_service(asked).await.expect("scaled");
    let up = until(MANY).await.duration_since(began);
    std::thread::sleep(Duration::from_secs(1));
    let began = Instant::now();
    let asked = RemoveServiceRequest { service: id };
    control.remove_service(asked).await.expect("removed");
    let containers = lab.home("node1").join("data/containers");
    let gone = || std::fs::read_dir(&containers).is_ok_and(|mut left| left.next().is_none());
    watching
        .until("the service is gone", |heard| {
            heard.removed_service().map(drop)
        })
        .await;
    wait(gone);
    (up.as_secs_f64(), began.elapsed().as_secs_f64())
}

/// A daemon of Docker that is a swarm of its own.
struct Swarm {
    docker: Docker,
    host: Host,
}

impl Swarm {
    fn start() -> Self {
        let mut host = host_with_memory("docker/exec");
        host.registry().serve("debian");
        let docker = Docker::start(&host, &host.path("docker-data"));
        let swarm = Swarm { docker, host };
        swarm.ask(&["pull", "--quiet", IMAGE]);
        swarm.ask(&["swarm", "init", "--advertise-addr", "127.0.0.1"]);
        swarm
    }

    fn ask(&self, words: &[&str]) {
        self.docker.ok(&self.host, words);
    }

    /// What its API says, asked without a program that takes time itself.
    fn get(&self, path: &str) -> String {
        let socket = self.docker.socket();
        let mut stream = UnixStream::connect(socket).expect("dockerd's socket");
        write!(stream, "GET {path} HTTP/1.0\r\n\r\n").expect("asked");
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).expect("an answer");
        String::from_utf8_lossy(&answer).into_owned()
    }

    /// Seconds up and down.
    fn round(&self) -> (f64, f64) {
        let service = ["service", "create", "--detach", "--name", "web", IMAGE];
        let line = [&service[..], &["sh", "-c", ENDS_WHEN_TOLD]].concat();
        self.ask(&line);
        let running = |count: u64| {
            let told = self.get("/v1.41/services?status=true");
            told.contains(&format!("\"RunningTasks\":{count},"))
        };
        wait(|| running(1));
        std::thread::sleep(Duration::from_secs(1));
        let began = Instant::now();
        let scale = format!("web={MANY}");
        self.ask(&["service", "scale", "--detach", &scale]);
        wait(|| running(MANY));
        let up = began.elapsed().as_secs_f64();
        std::thread::sleep(Duration::from_secs(1));
        let began = Instant::now();
        self.ask(&["service", "rm", "web"]);
        wait(|| {
            self.get("/v1.41/containers/json?all=1")
                .trim_end()
                .ends_with("\r\n\r\n[]")
        });
        (up, began.elapsed().as_secs_f64())
    }
}

impl Drop for Swarm {
    fn drop(&mut self) {
        self.docker.stop();
    }
}

/// Looks until it is so, for two minutes.
fn wait(mut so: impl FnMut() -> bool) {
    let end = Instant::now() + Duration::from_secs(120);
    while !so() {
        assert!(Instant::now() < end, "it never came about");
        std::thread::sleep(LOOK);
    }
}
