//! Backups and restores of PostgreSQL, and the return of a whole cluster, beside restic.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use tests::cluster_registry::BUSYBOX;
use tests::databases::{self, IMAGE, LedgerCluster, programs};
use tests::{Cluster, Host};

use crate::measure::{Count, percentile};
use crate::row::Bound::AtMost;
use crate::row::{Bar, Row};
use crate::volumes::{
    Measure, PEAK, SCALE, SERVER, client, deploy, fill, host, number, row, scattered_updates,
};

pub(crate) const ROWS: [(&str, Measure); 3] = [
    ("volume-backup", on_host),
    ("volume-backup-disk", disk_of_replicated_volume),
    ("cluster-restore", cluster_restore),
];

const RESTORES: Count = Count(3);

const OURS: &str = "--repo $PWD/ours --secret-file keys";

fn on_host() -> Vec<Row> {
    let mut host = host();
    host.set_env("RESTIC_PASSWORD", "word");
    fill(&host);
    host.script(
        "minictl exec db psql -c checkpoint; head -c 1000000 /dev/urandom >data/volumes/v/_data/one
        echo RESTIC_PASSWORD=word >keys; mkdir ours; restic -r theirs init",
    )
    .ok();
    let first = back_up(&host);
    host.minictl(format!("exec db {}", scattered_updates()))
        .ok();
    let second = back_up(&host);
    host.minictl("rm -f db").ok();

    let median = |script: &str| {
        let round = |_| {
            host.script("rm -rf out; minictl volume rm -f w; sync").ok();
            host.script(script).ok().took.as_secs_f64()
        };
        percentile(&mut (0..RESTORES.get()).map(round).collect::<Vec<_>>(), 0.5)
    };
    vec![
        row(
            "second backup, after 1,000 scattered updates",
            1,
            second.ours.size - first.ours.size,
            Some(("restic", second.restic.size - first.restic.size)),
            "MB",
            Bar::limit(AtMost(0.4)).goal(AtMost(0.25)),
        ),
        row(
            "memory of a backup",
            2,
            first.ours.memory.max(second.ours.memory),
            Some(("restic", first.restic.memory.max(second.restic.memory))),
            "MB",
            Bar::limit(AtMost(1.4)).goal(AtMost(1.0)),
        ),
        row(
            "restore of the volume",
            RESTORES,
            median(&format!(
                "minictl volume restore {OURS} --from v --at latest w"
            )),
            Some((
                "restic restore",
                median("restic -r theirs restore latest --target out"),
            )),
            "s",
            Bar::limit(AtMost(1.3)).goal(AtMost(1.0)),
        ),
        row(
            "restore of one file of 1 MB",
            RESTORES,
            median(&format!("minictl volume extract {OURS} v /one out")),
            Some((
                "restic dump",
                median("restic -r theirs dump latest /data/volumes/v/_data/one >out"),
            )),
            "s",
            Bar::limit(AtMost(2.2)).goal(AtMost(1.0)),
        ),
    ]
}

struct Costs {
    ours: Cost,
    restic: Cost,
}

/// The size of a repository after a backup, and the peak memory of that, in MB.
struct Cost {
    size: f64,
    memory: f64,
}

fn back_up(host: &Host) -> Costs {
    let cost = |command: &str, repository: &str| Cost {
        memory: number(host.script(&format!("{PEAK} {command}"))),
        size: number(host.script(&format!(
            "find {repository} -type f -exec cat {{}} + | wc -c"
        ))) / 1e6,
    };
    Costs {
        ours: cost(&format!("minictl volume backup {OURS} v"), "ours"),
        restic: cost("restic -r theirs backup data/volumes/v/_data", "theirs"),
    }
}

fn disk_of_replicated_volume() -> Vec<Row> {
    let lab = LedgerCluster::start(1, 2).expect("root");
    let host = lab.cluster.host();
    host.script("mkdir ours").ok();
    deploy(&lab, "");
    client(&lab, &format!("pgbench -iqs {SCALE}; psql -c checkpoint"));
    let to = host.path("ours").display().to_string();
    deploy(
        &lab,
        &format!(
            "x-replicate: {{every: 30s}}, x-backup: {{repo: {to}, schedule: '@yearly', secret: keys}}"
        ),
    );
    lab.wait_for_copies(&lab.others());
    let volumes = lab.volumes_of(&lab.home());
    // `du` complains about files that vanish.
    let used = |below: &str| {
        let script = format!(
            "{{ du -sB1 {}/{below} || true; }} | cut -f1",
            volumes.display()
        );
        number(host.sh(&script)) / 1e6
    };
    let before = used("");
    let has_ended = AtomicBool::new(false);
    let most = std::thread::scope(|scope| {
        let watcher = scope.spawn(|| {
            let mut most = before;
            while !has_ended.load(Ordering::Relaxed) {
                most = most.max(used(""));
                sleep(Duration::from_millis(200));
            }
            most
        });
        let done = lab.minictl("volume backup s_data");
        has_ended.store(true, Ordering::Relaxed);
        done.ok();
        watcher.join().expect("the disk can be measured")
    });
    vec![row(
        "more disk during the backup of a replicated volume",
        1,
        most - before,
        Some(("the volume", used("s_data"))),
        "MB",
        Bar::limit(AtMost(0.1)),
    )]
}

fn cluster_restore() -> Vec<Row> {
    let mut cluster = Cluster::unjoined_hosts(2).expect("root");
    let registry = cluster.registry(&["node1", "node2"]);
    registry.push("databases", "latest", &databases::image());
    let host = cluster.host();
    let directory = host.path("").display().to_string();
    let on = |node: &str, script: &str| {
        let script = format!("cd {directory}; export RESTIC_PASSWORD=word; {script}");
        cluster.sh(node, &script).ok()
    };
    on(
        "node1",
        "echo RESTIC_PASSWORD=word >keys; mkdir ours; restic -r theirs init; minictl cluster init",
    );
    let web = |port: u16| {
        format!(
            "{{image: '{BUSYBOX}', init: true, command: httpd -fh /data, volumes: ['data:/data'], ports: ['{port}:80']}}"
        )
    };
    let database = format!(
        "{{image: '{IMAGE}', command: [sh, -c, {SERVER:?}], stop_signal: SIGINT, environment: {{PGHOST: /tmp, PGUSER: postgres}}, \
         volumes: ['data:/data', '{}'], healthcheck: {{test: pg_isready, start_period: 5m, start_interval: 100ms}}}}",
        programs()
    );
    let pages = "sh -c 'echo welcome >/data/index.html'";
    let stacks = [
        (
            "shop",
            database,
            format!("sh -ec 'pgbench -iqs {SCALE}; psql -c checkpoint'"),
        ),
        ("blog", web(8081), pages.to_owned()),
        ("wiki", web(8082), pages.to_owned()),
    ];
    for (stack, service, fill) in stacks {
        let backup = format!("{{repo: {directory}/ours, schedule: '@yearly', secret: keys}}");
        host.write_file("compose.yml", format!(
            "services: {{main: {service}}}\nvolumes: {{data: {{x-backup: {backup}}}}}\nsecrets: {{keys: {{content: RESTIC_PASSWORD=other}}}}"
        ));
        on(
            "node1",
            &format!(
                "minictl stack up -c compose.yml {stack}; minictl service exec {stack}_main {fill}; minictl volume backup {stack}_data"
            ),
        );
    }
    on(
        "node1",
        &format!(
            "minictl cluster backup {OURS}; restic -r theirs backup $MINI_DATA_ROOT/volumes/*_data"
        ),
    );
    cluster.lose("node1");
    on("node2", "sync");

    let by_restic = on("node2", "restic -r theirs restore latest --target out");
    on("node2", "rm -r out; sync");
    let began = Instant::now();
    on("node2", &format!("minictl cluster restore --detach {OURS}"));
    on(
        "node2",
        "until curl -sfm 1 10.66.0.12:8081 && curl -sfm 1 10.66.0.12:8082 &&
            minictl service exec shop_main psql -c 'select from pgbench_branches'; do sleep 0.2; done",
    );
    let took = began.elapsed().as_secs_f64();
    let restic = by_restic.took.as_secs_f64();
    vec![row(
        "from a bare node to three stacks that answer (1.5 times restic, and 10 s)",
        1,
        took,
        Some(("restic restore", restic)),
        "s",
        Bar::limit(AtMost(1.5 + 10.0 / restic)),
    )]
}
