//! The dashboard of a small and of a large cluster of hollow nodes. One `minid` leads and serves
//! the page. What happens in Chromium and in a terminal is measured by
//! `tests/e2e/dashboard/bench.js`.

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use api::v1::control_client::ControlClient;
use api::v1::watch_event::Object;
use api::v1::{DeployStackRequest, UpdateServiceRequest, WatchRequest};
use futures_util::future::try_join_all;
use model::{Replicated, ServiceMode, ServiceSpec, StackSpec};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::{MissedTickBehavior, interval, sleep, timeout_at};
use tonic::transport::Channel;

use super::fleet::Fleets;
use super::{WAIT_TIMEOUT, drain, plans};
use crate::cluster::group::free_port;
use crate::cluster::ours::{daemon, init, socket};
use crate::cluster::services::{create, sleeper};
use crate::measure::{memory, scaled};
use crate::row::Bound::{Above, Below};
use crate::row::{Bar, Row};

/// A service gains or loses this many tasks at a time. A task changes about five times between its
/// creation and its removal.
const SCALE_STEP: u64 = 3;
/// The time between two steps at which the manager stores 50 changes of tasks a second.
const NORMAL: Duration = Duration::from_millis(140);
/// The time between two steps at which a page gets 50 changes a second, although changes of a task
/// that come close together reach it as one.
const BUSY: Duration = Duration::from_millis(58);
const APPLICATION_NODES: usize = 3;
const APPLICATION_SERVICES: [&str; 3] = ["web", "worker", "db"];
const SETTLE: Duration = Duration::from_secs(3);
const BASELINE: Duration = Duration::from_secs(15);

/// The size of a cluster, and how often it is scaled.
#[derive(Clone, Copy)]
struct Scene {
    nodes: usize,
    services: usize,
    replicas: u64,
    interval: Duration,
}

pub(crate) async fn rows(directory: &Path) -> Vec<Row> {
    let small = Scene {
        nodes: 5,
        services: 14,
        replicas: 3,
        interval: NORMAL,
    };
    let large = Scene {
        nodes: scaled(100),
        services: scaled(100),
        replicas: 50,
        interval: NORMAL,
    };
    let busy = Scene {
        interval: BUSY,
        ..large
    };
    // The limits of the first picture and of memory are for the small cluster, and that of the CPU
    // is for 50 changes a second.
    let is_at_rest = |row: &Row| row.work.contains("first picture") || row.unit.ends_with('B');
    let mut rows = measure(&directory.join("small"), small).await;
    for mut row in measure(&directory.join("large"), large).await {
        if is_at_rest(&row) {
            row.bar = Bar::NONE;
        }
        rows.push(row);
    }
    for mut row in measure(&directory.join("busy"), busy).await {
        row.rounds += ", busy";
        if row.unit == "%" {
            row.bar = Bar::NONE;
        } else if row.work.contains("the page gets") {
            row.bar = Bar::limit(Above(35.0)).goal(Above(50.0));
        }
        rows.extend(Some(row).filter(|row| !is_at_rest(row)));
    }
    rows
}

/// Compares the first picture of the page with 100 applications to that with one.
pub(crate) async fn application_rows(directory: &Path) -> Vec<Row> {
    let _minid = daemon(directory, &["--ui", &format!("127.0.0.1:{}", free_port())]);
    init(directory, free_port()).await;
    let mut control = api::control(socket(directory));
    drain(&mut control).await;
    let fleets = Fleets::start(plans(&mut control, APPLICATION_NODES).await);
    let mut script = Script::start(&directory.join("run"));

    let many = scaled(100);
    let mut times = Vec::new();
    for numbers in [0..1, 1..many] {
        let tasks = numbers.end * APPLICATION_SERVICES.len();
        // One by one, each would wait for the hollow nodes to report their volumes.
        let deploy = async |number| {
            let request = DeployStackRequest {
                spec: Some(application(number)),
                ..DeployStackRequest::default()
            };
            control.clone().deploy_stack(request).await
        };
        try_join_all(numbers.map(deploy)).await.expect("stacks");
        fleets
            .until("all tasks run", WAIT_TIMEOUT, |seen| seen.runs == tasks)
            .await;
        sleep(SETTLE).await;

        let [page, _weight] = script.run("page").await;
        times.push(page);
    }
    script.end().await;

    let row = |work: String, ours, unit, bar| Row {
        work: format!("dashboard: first picture of the page, {work}"),
        rounds: format!("{APPLICATION_NODES} nodes"),
        ours,
        peer: None,
        unit,
        bar,
    };
    vec![
        row("1 application".into(), times[0], "ms", Bar::NONE),
        row(format!("{many} applications"), times[1], "ms", Bar::NONE),
        row(
            format!("{many} applications against 1"),
            times[1] / times[0],
            "times",
            Bar::limit(Below(1.5)),
        ),
    ]
}

fn application(number: usize) -> StackSpec {
    let name = format!("application{number}");
    let services = APPLICATION_SERVICES.map(|service| sleeper(&format!("{name}/{service}")));
    StackSpec {
        name,
        services: services.into(),
        ..StackSpec::default()
    }
}

async fn measure(home: &Path, scene: Scene) -> Vec<Row> {
    let mut minid = daemon(home, &["--ui", &format!("127.0.0.1:{}", free_port())]);
    init(home, free_port()).await;
    let mut control = api::control(socket(home));
    drain(&mut control).await;
    let fleets = Fleets::start(plans(&mut control, scene.nodes).await);
    fleets
        .until("all agents have a session", WAIT_TIMEOUT, |seen| {
            seen.here == scene.nodes
        })
        .await;
    for number in 0..scene.services {
        create(&mut control, service(number, scene.replicas)).await;
    }
    let tasks = scene.services * scene.replicas as usize;
    fleets
        .until("all tasks run", WAIT_TIMEOUT, |seen| seen.runs == tasks)
        .await;
    let mut script = Script::start(&home.join("run"));

    // Memory comes first: with changes, the log of the manager grows too.
    sleep(SETTLE).await;
    let without = memory(minid.pid());
    let [viewers] = script.run("viewers").await;
    let more = memory(minid.pid()) - without;
    let [terminal] = script.run("terminal").await;
    let [page, weight] = script.run("page").await;
    let changes = tokio::spawn(keep_scaling(control, scene));
    let cpu = CpuMeter::start(minid.pid());
    let [rate, delay, frames] = script.run("changes").await;
    let cpu_with = cpu.percent();
    script.end().await;
    changes.abort();

    // The dashboard keeps following the cluster for a while after its last viewer, so the baseline
    // needs another daemon.
    minid.kill();
    minid.restart();
    let control = api::control(socket(home));
    sleep(2 * SETTLE).await;
    fleets
        .until("all agents are back", WAIT_TIMEOUT, |seen| {
            seen.here == scene.nodes
        })
        .await;
    let changes = tokio::spawn(keep_scaling(control.clone(), scene));
    let cpu = CpuMeter::start(minid.pid());
    sleep(BASELINE).await;
    let cpu_without = cpu.percent();
    let stored = task_changes_per_second(control).await;
    changes.abort();

    let rows = [
        (
            "first picture in a terminal",
            terminal,
            "ms",
            Bar::limit(Below(150.0)),
        ),
        (
            "first picture of the page",
            page,
            "ms",
            Bar::limit(Below(450.0)).goal(Below(300.0)),
        ),
        (
            "files of the page on the wire",
            weight,
            "KB",
            Bar::limit(Below(150.0)),
        ),
        (
            &format!("more memory in minid with {viewers} viewers (PSS)"),
            more,
            "MB",
            Bar::limit(Below(5.0)),
        ),
        ("changes of tasks that the page gets", rate, "/s", Bar::NONE),
        (
            "changes of tasks that the manager stores",
            stored,
            "/s",
            Bar::limit(Above(35.0)).goal(Above(50.0)),
        ),
        (
            "from a node's report until the task is drawn, p99",
            delay,
            "ms",
            Bar::limit(Below(200.0)),
        ),
        (
            "frames in Chromium, rounded",
            frames.round(),
            "/s",
            Bar::limit(Above(45.0)).goal(Above(60.0)),
        ),
        (
            "CPU of minid, which also makes the changes",
            cpu_with,
            "%",
            Bar::limit(Below(14.0)).goal(Below(10.0)),
        ),
        (
            "the same without the dashboard",
            cpu_without,
            "%",
            Bar::NONE,
        ),
    ];
    let row = |(work, ours, unit, bar)| Row {
        work: format!("dashboard: {work}"),
        rounds: format!("{} nodes, {tasks} tasks", scene.nodes),
        ours,
        peer: None,
        unit,
        bar,
    };
    rows.map(row).into()
}

fn service(number: usize, replicas: u64) -> ServiceSpec {
    ServiceSpec {
        mode: Some(ServiceMode::Replicated(Replicated { replicas })),
        ..sleeper(&format!("web{number}"))
    }
}

async fn keep_scaling(mut control: ControlClient<Channel>, scene: Scene) {
    let mut ticks = interval(scene.interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for step in 0..usize::MAX {
        ticks.tick().await;
        let grows = (step / scene.services).is_multiple_of(2);
        let spec = service(
            step % scene.services,
            scene.replicas + SCALE_STEP * u64::from(grows),
        );
        let request = UpdateServiceRequest {
            service: spec.name.clone(),
            version: 0,
            spec: Some(spec),
        };
        control.update_service(request).await.expect("scaled");
    }
}

async fn task_changes_per_second(mut control: ControlClient<Channel>) -> f64 {
    let events = control.watch(WatchRequest::default()).await;
    let mut events = events.expect("events").into_inner();
    let mut count = 0;
    let end = tokio::time::Instant::now() + BASELINE;
    while let Ok(event) = timeout_at(end, events.message()).await {
        let object = event.expect("an event").and_then(|event| event.object);
        count += u32::from(matches!(object, Some(Object::Task(_))));
    }
    f64::from(count) / BASELINE.as_secs_f64()
}

/// `bench.js`: it reads the name of a measurement, and prints its numbers.
struct Script(Child, Lines<BufReader<ChildStdout>>);

impl Script {
    fn start(run_root: &Path) -> Script {
        let mut node = Command::new("node");
        node.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("../e2e/dashboard/bench.js"));
        node.env("MINI_RUN_ROOT", run_root).env("TMPDIR", run_root);
        let mut node = node
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("node starts");
        let output = BufReader::new(node.stdout.take().expect("its output")).lines();
        Script(node, output)
    }

    async fn run<const N: usize>(&mut self, name: &str) -> [f64; N] {
        let input = self.0.stdin.as_mut().expect("its input");
        input
            .write_all(format!("{name}\n").as_bytes())
            .await
            .expect("bench.js reads");
        let line = self
            .1
            .next_line()
            .await
            .ok()
            .flatten()
            .expect("bench.js answers");
        let numbers: Vec<f64> = line
            .split(' ')
            .map(|word| word.parse().expect("a number"))
            .collect();
        numbers.try_into().expect("as many numbers")
    }

    async fn end(mut self) {
        assert!(self.0.wait().await.expect("node ends").success());
    }
}

/// The share of one processor that a process uses from now on.
struct CpuMeter {
    pid: u32,
    began: Instant,
    ticks: f64,
}

impl CpuMeter {
    fn start(pid: u32) -> Self {
        CpuMeter {
            pid,
            began: Instant::now(),
            ticks: ticks(pid),
        }
    }

    /// There are 100 ticks in a second.
    fn percent(&self) -> f64 {
        (ticks(self.pid) - self.ticks) / self.began.elapsed().as_secs_f64()
    }
}

/// `utime` and `stime` (proc_pid_stat(5)).
fn ticks(pid: u32) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).expect("the process");
    let fields = stat
        .rsplit(')')
        .next()
        .unwrap_or_default()
        .split_whitespace();
    fields
        .skip(11)
        .take(2)
        .map(|field| field.parse::<f64>().expect("a number"))
        .sum()
}
