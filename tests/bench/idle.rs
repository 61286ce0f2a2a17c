//! A single server whose applications do nothing: its cost, and how soon it notices an incident.

use std::ops::Range;
use std::thread::sleep;
use std::time::{Duration, Instant};

use tests::cluster_registry::BUSYBOX;
use tests::{Cluster, Running, wait};

use crate::measure::{Candidate, Count, in_turns, memory, memory_in, processor_time};
use crate::row::Bound::{AtMost, Below};
use crate::row::{Bar, Row};
use crate::volumes::Measure;

pub(crate) const ROWS: [(&str, Measure); 2] = [("idle-node", rows), ("quiet-site", quiet_site)];

const APPLICATIONS: Count = Count(100);
const ROUNDS: Count = Count(9);
/// A task is watched more closely for this long after its start.
const SETTLING: Duration = Duration::from_secs(75);
/// Each periodic check runs at least twice in this time.
const MEASURING: Duration = Duration::from_secs(60);

/// What the daemon, the ingress and the resolver use. The monitors of the containers don't count.
struct Usage {
    /// The share of one processor.
    percent: f64,
    /// The proportional set size, in MB.
    memory: f64,
    /// The part of that which no file backs, in MB.
    anonymous: f64,
}

fn rows() -> Vec<Row> {
    let mut cluster = Cluster::unjoined_hosts(1).expect("root");
    cluster.registry(&["node1"]);
    let all = APPLICATIONS.get();
    let quarter = all.div_ceil(4);

    let [one, some, many] =
        [0..1, 1..quarter, quarter..all].map(|numbers| deploy_and_measure(&cluster, numbers, ""));
    let times_of_commands = commands(&cluster);
    let unprobed = deploy_and_measure(&cluster, 0..all, "mini.http.probe-interval: 0s");

    let row = |work: String, ours, unit, bar| Row {
        work,
        rounds: format!("{} s", MEASURING.as_secs()),
        ours,
        peer: None,
        unit,
        bar,
    };
    let mut rows = vec![
        row(
            "one idle application: processor".to_owned(),
            one.percent,
            "%",
            Bar::NONE,
        ),
        row(
            "one idle application: anonymous memory".to_owned(),
            one.anonymous,
            "MB",
            Bar::limit(Below(17.0)),
        ),
        row(
            format!("{all} idle applications: processor"),
            many.percent,
            "%",
            Bar::limit(Below(4.3)),
        ),
        row(
            format!("{all} idle applications: memory"),
            many.memory,
            "MB",
            Bar::limit(Below(66.0)),
        ),
        Row {
            peer: Some(("a quarter of them", some.percent)),
            ..row(
                format!("{all} idle applications: growth"),
                many.percent,
                "%",
                Bar::limit(AtMost(4.0)),
            )
        },
        Row {
            peer: Some(("without probes", unprobed.percent)),
            ..row(
                format!("{all} idle applications: probes"),
                many.percent,
                "%",
                Bar::limit(AtMost(1.2)),
            )
        },
    ];
    rows.extend(times_of_commands);
    rows
}

fn deploy_and_measure(cluster: &Cluster, numbers: Range<usize>, label: &str) -> Usage {
    for number in numbers {
        let file = write_application(cluster, number, label);
        let up = ["stack", "up", "--monitor", "0s", "-c", &file];
        cluster.on("node1", up).ok();
    }
    sleep(SETTLING);
    measure(cluster)
}

/// Breaks a site without visitors just after a probe, which is the worst moment.
fn quiet_site() -> Vec<Row> {
    let mut cluster = Cluster::unjoined_hosts(1).expect("root");
    cluster.registry(&["node1"]);
    let mut python = cluster.command("node1", "python3");
    python.args(["-c", include_str!("../e2e/services/webhook.py")]);
    python.arg(cluster.host().write_file("mode", ""));
    let webhook = Running::start(python);

    let file = write_application(&cluster, 0, "");
    cluster.on("node1", ["stack", "up", "-c", &file]).ok();
    let set = "alert set --webhook http://u:hunter2@127.0.0.1:9000/hunter2";
    cluster.on("node1", set).ok();
    sleep(SETTLING);

    cluster
        .on("node1", "service exec app0_web rm index.html")
        .ok();
    let began = Instant::now();
    wait::within(Duration::from_mins(10), || {
        webhook.stdout().find("status 404")
    })
    .expect("an alert");
    vec![Row {
        work: "from an incident at a site without visitors to its alert".to_owned(),
        rounds: "1".to_owned(),
        ours: began.elapsed().as_secs_f64(),
        peer: None,
        unit: "s",
        bar: Bar::limit(Below(240.0)),
    }]
}

/// Writes the file of an application with two tasks, a volume and a site. Returns its path.
/// `label` is one more for the site, and may be empty.
fn write_application(cluster: &Cluster, number: usize, label: &str) -> String {
    let file = format!(
        "name: app{number}
services:
  web:
    image: {BUSYBOX}
    init: true
    command: sh -c 'echo >index.html; exec httpd -f'
    ports: [{{target: 80, published: 80, mode: http}}]
    deploy: {{labels: {{mini.http.host: app{number}.test, {label}}}}}
  store: {{image: '{BUSYBOX}', init: true, command: sleep 99999, volumes: ['data:/data']}}
volumes: {{data: }}"
    );
    let path = cluster
        .host()
        .write_file(&format!("app{number}.yaml"), file);
    path.display().to_string()
}

fn measure(cluster: &Cluster) -> Usage {
    let of_host = "pgrep --ns $$ --nslist net '^(minid|mini-ingress|minictl)$'";
    let listed = cluster.sh("node1", of_host).ok().lines();
    let pids: Vec<i32> = listed
        .iter()
        .map(|pid| pid.parse().expect("a process ID"))
        .filter(|pid| std::fs::exists(format!("/proc/{pid}")).is_ok_and(|exists| exists))
        .collect();
    assert!(pids.contains(&cluster.pid("node1")), "{listed:?}");

    let seconds = || pids.iter().map(|pid| processor_time(*pid)).sum::<f64>();
    let before = seconds();
    sleep(MEASURING);
    let used = seconds() - before;

    let anonymous = |pid| memory_in(&format!("/proc/{pid}/smaps_rollup"), "Pss_Anon:") * 1.048_576;
    Usage {
        percent: 100.0 * used / MEASURING.as_secs_f64(),
        memory: pids.iter().map(|pid| memory(pid.cast_unsigned())).sum(),
        anonymous: pids.iter().map(anonymous).sum(),
    }
}

fn commands(cluster: &Cluster) -> Vec<Row> {
    let file = write_application(cluster, 0, "");
    let lines: [(&str, &[&str], f64); 3] = [
        ("an unchanged up", &["up", "-d", "-f", &file], 71.0),
        ("ps", &["ps"], 42.0),
        ("doctor", &["doctor"], 101.0),
    ];

    let rows = lines.map(|(name, words, goal)| {
        let command = Candidate::new(|| {
            let mut command = cluster.command("node1", "minictl");
            command.args(words);
            command
        });
        Row {
            work: format!("{name} beside them"),
            rounds: ROUNDS.to_string(),
            ours: in_turns(ROUNDS.get(), &[command])[0] * 1000.0,
            peer: None,
            unit: "ms",
            bar: Bar::NONE.goal(Below(goal)),
        }
    });
    rows.into()
}
