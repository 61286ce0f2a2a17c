//! The dashboard of 100 hollow nodes and 5,000 tasks. One `minid` leads and serves the page. What happens in Chromium and in a
//! terminal is measured by `tests/dashboard/bench.js`.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use api::v1::UpdateServiceRequest;
use api::v1::control_client::ControlClient;
use model::{Replicated, ServiceMode};
use tokio::time::{MissedTickBehavior, interval, sleep};
use tonic::transport::Channel;

use super::fleet::Fleets;
use super::{PATIENCE, SERVICES, deploy, drain, plans};
use crate::group::free_port;
use crate::measure::memory;
use crate::ours::{daemon, init, socket};
use crate::services::sleeper;
use crate::table::{Bar, Row};

const AGENTS: usize = 100;
const TASKS: usize = 5000;
/// A service gains or loses a task this often. Viewers see about two changes each time.
const SCALE_INTERVAL: Duration = Duration::from_millis(35);
const BASELINE: Duration = Duration::from_secs(30);

pub(crate) async fn rows(home: &Path) -> Vec<Row> {
    let minid = daemon(home, &["--ui", &format!("127.0.0.1:{}", free_port())]);
    init(home, free_port()).await;
    let mut control = api::control(socket(home));
    drain(&mut control).await;
    let fleets = Fleets::start(plans(&mut control, AGENTS).await);
    fleets
        .until("all agents have a session", PATIENCE, |seen| {
            seen.here == AGENTS
        })
        .await;
    deploy(&mut control, &fleets, "a", TASKS, None).await;

    let changes = tokio::spawn(keep_scaling(control));
    let pid = minid.pid();
    let without = CpuMeter::start(pid);
    sleep(BASELINE).await;
    let (cpu_without, memory_without) = (without.percent(), memory(pid));
    let run_root = home.join("run");
    let script = tokio::task::spawn_blocking(move || measure(&run_root, pid, memory_without));
    let mut rows = script.await.expect("the measurements");
    changes.abort();
    rows.push(row(
        "the same without a viewer",
        cpu_without,
        "%",
        Bar::Told,
    ));
    rows
}

async fn keep_scaling(mut control: ControlClient<Channel>) {
    let mut ticks = interval(SCALE_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for step in 0.. {
        ticks.tick().await;
        let mut spec = sleeper(&format!("a{}", step % SERVICES));
        let replicas = (TASKS / SERVICES + 1 - step / SERVICES % 2) as u64;
        spec.mode = Some(ServiceMode::Replicated(Replicated { replicas }));
        let request = UpdateServiceRequest {
            service: spec.name.clone(),
            version: 0,
            spec: Some(spec),
        };
        control.update_service(request).await.expect("scaled");
    }
}

/// Runs the script. It prints a name and a number on each line, and waits after the last one until its input ends.
fn measure(run_root: &Path, minid: u32, memory_without: f64) -> Vec<Row> {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../dashboard/bench.js");
    let mut node = Command::new("node");
    node.arg(script)
        .env("MINI_RUN_ROOT", run_root)
        .env("TMPDIR", run_root);
    let mut node = node
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("node starts");
    let (mut rows, mut cpu, mut cpu_with) = (Vec::new(), CpuMeter::start(minid), 0.0);
    for line in BufReader::new(node.stdout.take().expect("its output"))
        .lines()
        .map_while(Result::ok)
    {
        let (name, number) = line.split_once(' ').expect("a name and a number");
        let number: f64 = number.parse().expect("a number");
        rows.push(match name {
            "terminal" => row(
                "first picture in a terminal",
                number,
                "ms",
                Bar::Below(150.0),
            ),
            "page" => row("first picture of the page", number, "ms", Bar::Below(300.0)),
            "weight" => {
                cpu = CpuMeter::start(minid);
                row(
                    "files of the page on the wire",
                    number,
                    "KB",
                    Bar::Below(150.0),
                )
            }
            "changes" => {
                cpu_with = cpu.percent();
                row(
                    "changes of tasks that the page gets",
                    number,
                    "/s",
                    Bar::Above(50.0),
                )
            }
            "delay" => row(
                "from a node's report until the task is drawn, p99",
                number,
                "ms",
                Bar::Below(200.0),
            ),
            "frames" => row(
                "pictures in Chromium, to the nearest whole one",
                number.round(),
                "/s",
                Bar::Above(60.0),
            ),
            _ => {
                let more = memory(minid) - memory_without;
                drop(node.stdin.take());
                row(
                    &format!("more memory in minid with {number} viewers (PSS)"),
                    more,
                    "MB",
                    Bar::Below(5.0),
                )
            }
        });
    }
    assert!(
        node.wait().expect("node ends").success(),
        "bench.js has failed"
    );
    rows.push(row(
        "CPU of minid with the page open",
        cpu_with,
        "%",
        Bar::Below(10.0),
    ));
    rows
}

fn row(work: &str, ours: f64, unit: &'static str, bar: Bar) -> Row {
    Row {
        work: format!("dashboard: {work}"),
        rounds: format!("{AGENTS} nodes, {TASKS} tasks"),
        ours,
        peer: None,
        unit,
        bar,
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
