//! The cost and the accuracy of the history, beside Prometheus with cAdvisor.

use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use jiff::Timestamp;
use recorder::FrameStore;
use telemetry::{DiskSpace, Frame, Histogram, Resolution, SiteKey, Traffic, Usage};
use tests::cluster::program;
use tests::cluster_registry::BUSYBOX;
use tests::databases::set_up;
use tests::images::repository;
use tests::random::Random;
use tests::{Cluster, Host, Running, eventually};

use crate::host::start_daemon;
use crate::measure::{Count, memory, processor_time};
use crate::row::Bound::{AtMost, Below};
use crate::row::{Bar, Row};

const SERVICES: Count = Count(100);
const SECONDS: Count = Count(120);
const FRAMES_OF_DAY: Count = Count(8640);

type Measure = fn() -> Vec<Row>;

/// Every row, by the name that selects it.
pub(crate) const ROWS: [(&str, Measure); 4] = [
    ("history-cost", cost),
    ("history-disk", disk),
    ("history-requests", requests),
    ("history-day", day),
];

const PROMETHEUS: &str = "{global: {scrape_interval: 10s}, scrape_configs: [{job_name: cadvisor, static_configs: [{targets: ['127.0.0.1:8080']}]}]}";

/// `minid` is in no cluster here, so recording is all that it does. It begins with the first
/// container, and its memory before that is not counted.
fn cost() -> Vec<Row> {
    let mut host = Host::start().expect("root");
    host.allow_leaks();
    let minid = start_daemon(&host);
    let idle = megabytes(&minid);
    let image = host.busybox();
    for number in 0..SERVICES.get() {
        host.minictl(format!("run -d --name c{number} {image} sleep 9999"))
            .ok();
    }
    host.write_file("prometheus.yml", PROMETHEUS);
    let peers = [
        format!(
            "exec {}/usr/bin/cadvisor -listen_ip 127.0.0.1 -housekeeping_interval 10s -allow_dynamic_housekeeping=false \
             -docker_only -raw_cgroup_prefix_whitelist {}",
            set_up("debian bullseye cadvisor cadvisor"),
            host.cgroup_parent()
        ),
        "exec prometheus --config.file prometheus.yml --storage.tsdb.path tsdb --web.listen-address 127.0.0.1:9090".to_owned(),
    ]
    .map(|script| host.spawn_script(&script));
    eventually("Prometheus has all containers", || {
        sleep(Duration::from_secs(1));
        let found = host
            .script("curl -s 127.0.0.1:9090/api/v1/query?query=container_memory_working_set_bytes");
        (found.stdout.matches(host.cgroup_parent()).count() >= SERVICES.get()).then_some(())
    });
    let of_peers = || {
        peers
            .iter()
            .map(|peer| processor_time(peer.pid()))
            .sum::<f64>()
    };
    let ours_before = processor_time(minid.pid());
    let theirs_before = of_peers();
    sleep(Duration::from_secs(SECONDS.get() as u64));
    let percent = |seconds: f64| 100.0 * seconds / SECONDS.get() as f64;
    let row = |what: &str, ours, theirs, unit| Row {
        work: format!("{what} to record {SERVICES} containers every 10 s"),
        rounds: format!("{SECONDS} s"),
        ours,
        peer: Some(("Prometheus and cAdvisor", theirs)),
        unit,
        bar: Bar::limit(AtMost(0.12)).goal(AtMost(0.1)),
    };
    vec![
        row(
            "CPU",
            percent(processor_time(minid.pid()) - ours_before),
            percent(of_peers() - theirs_before),
            "%",
        ),
        row(
            "memory (PSS)",
            megabytes(&minid) - idle,
            peers.iter().map(megabytes).sum(),
            "MB",
        ),
    ]
}

fn megabytes(process: &Running) -> f64 {
    memory(process.pid().cast_unsigned())
}

fn disk() -> Vec<Row> {
    let host = Host::start().expect("root");
    // After 32 days, as much expires as is added.
    write_history(host.directory(), 32);
    let bytes: f64 = host
        .script("du -sB1 history | cut -f1")
        .ok()
        .text()
        .parse()
        .expect("a size");
    vec![Row {
        work: format!("disk for 30 days of {SERVICES} busy services, a fifth of them with a site"),
        rounds: 1.to_string(),
        ours: bytes / 1e6,
        peer: None,
        unit: "MB",
        bar: Bar::limit(Below(50.0)),
    }]
}

/// Writes some days up to now with the recorder's store. The numbers are random, so they compress
/// worse than real ones.
fn write_history(data_root: &Path, days: usize) {
    let mut store = FrameStore::under(data_root);
    std::fs::create_dir_all(store.directory()).expect("a directory");
    let mut random = Random::new(1);
    let end = Resolution::Fine.floor(Timestamp::now());
    for age in (1..=days * FRAMES_OF_DAY.get()).rev() {
        let mut frame = Frame::starting_at(end - Resolution::Fine.step() * age as i32);
        frame.host = random_usage(&mut random);
        frame.disk = Some(DiskSpace {
            used: 1 << 36,
            available: 1 << 38,
        });
        for number in 0..SERVICES.get() {
            let service = format!("application{}_service{number}", number / 5);
            if number % 5 == 0 {
                let key = SiteKey {
                    site: format!("site{number}.test"),
                    service: service.clone(),
                };
                frame.sites.insert(key, random_traffic(&mut random));
            }
            frame.services.insert(service, random_usage(&mut random));
        }
        store.append(&frame).expect("the frame is stored");
    }
}

fn random_usage(random: &mut Random) -> Usage {
    let mut below = |limit: usize| random.below(limit) as u64;
    let cpu_ms = below(10_000);
    let memory_kib = below(1 << 20);
    Usage {
        measured_ms: 10_000,
        cpu_ms,
        peak_millicpus: cpu_ms / 10,
        throttled_ms: below(100),
        memory_kib,
        peak_memory_kib: memory_kib,
        memory_limit_kib: Some(1 << 20),
        received_bytes: below(1 << 24),
        sent_bytes: below(1 << 24),
        read_bytes: below(1 << 24),
        written_bytes: below(1 << 24),
        ..Usage::default()
    }
}

/// Returns about 100 requests a second, which take from 1 ms to 1 s.
fn random_traffic(random: &mut Random) -> Traffic {
    let mut latency = Histogram::default();
    for bucket in
        Histogram::bucket_of(Duration::from_millis(1))..Histogram::bucket_of(Duration::from_secs(1))
    {
        latency.add(bucket, random.below(34) as u64);
    }
    Traffic {
        latency,
        latency_sum_us: random.below(1 << 28) as u64,
        failed: random.below(5) as u64,
    }
}

/// The recorder's share of a processor is what the ingress would lose if both had only that one.
/// The cost of the counters within the ingress is in the row `ingress-before`.
fn requests() -> Vec<Row> {
    let mut host = Host::start().expect("root");
    host.allow_leaks();
    let image = host.busybox();
    let minid = start_daemon(&host);
    let probe = program("probe");
    host.write_file("compose.yaml", format!(
        "{{name: shop, services: {{web: {{image: '{image}', volumes: ['{probe}:/probe'], command: /probe serve 80 abrupt, ports: [{{published: 80, target: 80, mode: http}}]}}}}}}"
    ));
    host.script("minictl up -d --wait").ok();

    let seconds = SECONDS.get().div_ceil(4);
    let theirs = host
        .script(&format!(
            "load -c 10 -d {seconds} --json http://127.0.0.1:80/varied"
        ))
        .ok()
        .json();
    let ours = eventually("all requests are recorded", || {
        sleep(Duration::from_secs(1));
        let site = host.minictl("site ls --since 1h --format json").ok().json();
        (site["Requests"].as_u64() >= theirs["requests"].as_u64()).then_some(site)
    });
    let p99 = ours["P99"].as_str().expect("a latency");
    let ours_ms: f64 = p99
        .parse::<jiff::SignedDuration>()
        .expect(p99)
        .as_millis_f64();
    let theirs_ms = theirs["p99_ms"].as_f64().expect("a latency");

    let socket = host.run_root().join("ingress/ingress.sock");
    let proxy = crate::cluster::block_on(async {
        let mut client = ::ingress::Client::connect(&socket).await?;
        client.pid().await
    });
    let pids = [
        minid.pid(),
        proxy.expect("the ingress answers").cast_signed(),
    ];
    let before = pids.map(processor_time);
    host.script(&format!("wrk -t1 -c64 -d{} http://127.0.0.1/", 2 * seconds))
        .ok();
    let [recording, serving] = [0, 1].map(|index| processor_time(pids[index]) - before[index]);
    vec![
        Row {
            work: format!("error of p99: {p99} beside the load generator's {theirs_ms:.0}ms"),
            rounds: format!("{} requests", theirs["requests"]),
            ours: 100.0 * (ours_ms / theirs_ms - 1.0).abs(),
            peer: None,
            unit: "%",
            bar: Bar::limit(Below(10.0)),
        },
        Row {
            work: "CPU to keep the requests, as a share of that to serve and keep them".to_owned(),
            rounds: format!("{} s at full load", 2 * seconds),
            ours: 100.0 * recording / (recording + serving),
            peer: None,
            unit: "%",
            bar: Bar::limit(Below(3.0)),
        },
    ]
}

fn day() -> Vec<Row> {
    const NODES: [&str; 3] = ["node1", "node2", "node3"];
    let cluster = Cluster::start_with_options(1, 2, "node1", "--ui 127.0.0.1:8000").expect("root");
    let host = cluster.host();
    write_history(host.directory(), 1);
    for node in NODES {
        let history = format!("labs/{}/{node}/data/history", cluster.lab_name());
        host.script(&format!("cp -rT history {history}")).ok();
    }
    let create = format!(
        "service create -d --no-resolve-image --name application0_service0 --replicas 0 --label mini.http.host=site0.test -p published=80,target=80,mode=http {BUSYBOX}"
    );
    cluster.on("node1", create).ok();
    let mut script = host.command("node");
    script
        .arg(repository().join("tests/e2e/dashboard/day.js"))
        .env("NODE_PATH", set_up("browser"))
        .env(
            "PATH",
            format!(
                "{}:{}",
                program(""),
                std::env::var("PATH").unwrap_or_default()
            ),
        )
        .env("TMPDIR", host.directory())
        .env("LAB", cluster.lab_name());
    let times = Running::start(script).wait().ok().json();
    let row = |place: &str| Row {
        work: format!(
            "24 hours of a site from three nodes with {SERVICES} services each, until its {place} is drawn"
        ),
        rounds: "median of 7".to_owned(),
        ours: times[place].as_f64().expect("milliseconds"),
        peer: None,
        unit: "ms",
        bar: Bar::limit(Below(600.0)).goal(Below(300.0)),
    };
    vec![row("row"), row("panel")]
}
