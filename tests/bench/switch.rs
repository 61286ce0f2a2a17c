//! The release of an application of six services whose programs start at once, with a visitor. The
//! peer is the same release task by task. And a release beside much data, which gets a snapshot.

use tests::cluster_registry::BUSYBOX;
use tests::databases::{programs, version};
use tests::{Cluster, Host, Running, wait};

use crate::measure::{Count, percentile};
use crate::row::Bound::{AtMost, Below};
use crate::row::{Bar, Row};
use crate::volumes::{Measure, SCALE, SERVER, row, scattered_updates};

pub(crate) const ROWS: [(&str, Measure); 2] =
    [("release", rows), ("release-beside-data", data_rows)];

const RELEASES: Count = Count(3);

const SHOP: &str = r#"
x-built: &built {build: ., init: true}
services:
  db: {image: $BASE, init: true, command: httpd -f, volumes: [data:/data]}
  migrate: {<<: *built, command: "true", restart: "no", depends_on: [db]}
  auth: {<<: *built, depends_on: {migrate: {condition: service_completed_successfully}}}
  api: {<<: *built, depends_on: [auth], deploy: {replicas: 2}}
  worker: {<<: *built, command: sleep 1d, depends_on: [api]}
  web:
    <<: *built
    depends_on: [api]
    deploy: {replicas: 2}
    ports: [{target: 80, published: 8080, mode: http}]
volumes: {data: {}}
"#;

/// Prints the seconds until `up` returns and until the visitor sees the new version, how often its
/// version changes, and the number of failed requests.
const RELEASE: &str = r#"
cd "$(dirname "$0")"
date +%N >index.html; new=$(cat index.html); : >../pages; touch ../visiting
began=$(date +%s.%N)
while [ -e ../visiting ]; do
    echo "$(curl -fsS -m 60 127.0.0.1:8080 || echo failed) $(date +%s.%N)" >>../pages; sleep 0.05
done &
minictl up -d --wait --build "$@" >../log 2>&1 || cat ../log >&2
ended=$(date +%s.%N)
sleep 5; rm ../visiting; wait
awk -v new="$new" -v began="$began" -v ended="$ended" '
    $1 == "failed" { failed++; next }
    $1 == new && !seen { seen = $2 }
    last && $1 != last { changes++ }
    { last = $1 }
    END { if (!seen) exit 1; print ended - began, seen - began, changes, failed + 0 }' ../pages
"#;

const GALLERY: &str = r#"
services:
  db:
    image: 127.0.0.1:5000/databases:1
    command: [sh, -c, "$SERVER"]
    environment: {PGHOST: /tmp, PGUSER: postgres}
    stop_signal: SIGINT
    volumes: [pgdata:/data, "$PROGRAMS"]
  files: {image: $BASE, init: true, command: sleep 1d, volumes: [uploads:/uploads]}
  web: {build: ., init: true, ports: [{target: 80, published: 8080, mode: http}]}
volumes: {pgdata: {}, uploads: {}}
"#;

/// The uploads are this many directories, each with 100 files of half a megabyte.
const ALBUMS: Count = Count(100);

/// Prints the MB that the newest snapshots take alone, and those of the files in them that differ
/// from the snapshots before.
const GROWTH: &str = r#"python3 -c '
import filecmp, glob, itertools, os, pathlib
taken = changed = 0
snapshots = sorted(glob.glob(os.environ["MINI_DATA_ROOT"] + "/volumes/_snapshot-*"))
for _, group in itertools.groupby(snapshots, lambda path: path.split("-before-")[0]):
    *_, old, new = map(pathlib.Path, group)
    for path in new.rglob("*"):
        status, other = path.lstat(), old / path.relative_to(new)
        taken += status.st_blocks * 512 * (path.is_dir() or status.st_nlink == 1)
        if path.is_file() and "_data" in path.parts and not (other.exists() and filecmp.cmp(path, other)):
            changed += status.st_size
print(taken * 1e-6, changed * 1e-6)'"#;

/// The medians of several releases, and their worst counts.
struct Timing {
    until_done: f64,
    until_seen: f64,
    changes: f64,
    failed: f64,
}

fn rows() -> Vec<Row> {
    [1, 3].into_iter().flat_map(on_nodes).collect()
}

fn on_nodes(count: usize) -> Vec<Row> {
    let mut cluster = Cluster::up_on(Host::start().expect("root"), 1, count - 1, &[]);
    cluster.registry(&["node1", "node2", "node3"][..count]);
    let host = cluster.host();
    host.write_file("shop/compose.yaml", SHOP);
    host.write_file("shop/.env", format!("BASE={BUSYBOX}"));
    host.write_file("shop/index.html", "first");
    host.write_file("shop/release", RELEASE);
    host.write_file(
        "shop/Dockerfile",
        format!("FROM {BUSYBOX}\nCOPY index.html /www/\nCMD exec httpd -f -h /www\n"),
    );
    let shop = host.path("shop").display().to_string();
    let run = |script: &str| cluster.sh("node1", &format!("cd {shop}; {script}")).ok();

    let first = |options: &str| {
        let up = format!("minictl stack up {options} -c ../small.yaml small");
        let took = run(&up).took.as_secs_f64();
        run("minictl stack down small");
        took
    };
    host.write_file(
        "small.yaml",
        format!("services: {{web: {{image: '{BUSYBOX}', init: true, command: httpd -f}}}}"),
    );
    let (watched, unwatched) = (first("--monitor 5s"), first(""));

    run("minictl up -d --wait");
    let measure = |options: &str, rounds: usize| {
        let mut columns = [const { Vec::new() }; 4];
        for _ in 0..rounds {
            let line = run(&format!("sh -e {shop}/release {options}")).text();
            for (column, number) in columns.iter_mut().zip(line.split(' ')) {
                column.push(number.parse::<f64>().expect("a number"));
            }
        }
        let [mut done, mut seen, mut changes, mut failed] = columns;
        Timing {
            until_done: percentile(&mut done, 0.5),
            until_seen: percentile(&mut seen, 0.5),
            changes: percentile(&mut changes, 1.0),
            failed: percentile(&mut failed, 1.0),
        }
    };
    let ours = measure("", RELEASES.get());
    let quick = measure("--monitor 0s", RELEASES.get());
    run("sed -i 's/replicas: 2/replicas: 2, update_config: {parallelism: 1}/' compose.yaml");
    let rolling = measure("", 1);
    run("minictl down -v");

    let row = |what: &str, ours, peer, unit, bound| {
        let what = format!("{what}; nodes: {count}");
        row(&what, RELEASES, ours, peer, unit, Bar::limit(bound))
    };
    let by_task = |seconds| Some(("task by task", seconds));
    vec![
        row(
            "a release, until `up` returns",
            ours.until_done,
            by_task(rolling.until_done),
            "s",
            AtMost(0.3),
        ),
        row(
            "a release, until visitors see it",
            ours.until_seen,
            by_task(rolling.until_seen),
            "s",
            AtMost(0.3),
        ),
        // Docker Compose needs this long, and has downtime.
        row(
            "a release with --monitor 0s",
            quick.until_done,
            None,
            "s",
            Below(2.9),
        ),
        row(
            "the first `up`",
            unwatched,
            Some(("--monitor 5s", watched)),
            "s",
            AtMost(0.25),
        ),
        row(
            "changes of version for one visitor",
            ours.changes.max(quick.changes),
            None,
            "",
            Below(2.0),
        ),
        row(
            "failed requests",
            ours.failed.max(quick.failed),
            None,
            "",
            Below(1.0),
        ),
    ]
}

/// Releases `web` beside empty volumes and beside full ones, which change between the releases.
fn data_rows() -> Vec<Row> {
    let mut cluster = Cluster::up_on(Host::start().expect("root"), 1, 0, &[]);
    let registry = cluster.registry(&["node1"]);
    registry.push("databases", "1", &version("1"));
    let host = cluster.host();
    host.write_file("gallery/compose.yaml", GALLERY.replace("$SERVER", SERVER));
    host.write_file(
        "gallery/.env",
        format!("BASE={BUSYBOX}\nPROGRAMS={}", programs()),
    );
    host.write_file(
        "gallery/Dockerfile",
        format!("FROM {BUSYBOX}\nCOPY index.html /www/\nCMD exec httpd -f -h /www\n"),
    );

    let gallery = host.path("gallery").display().to_string();
    let run = |script: &str| {
        let mut command = cluster.command("node1", "sh");
        command.args(["-ec", &format!("cd {gallery}; {script}")]);
        Running::start(command).wait_for(wait::timeout() * 10).ok()
    };
    run(
        "[ $(stat -f -c %T $MINI_DATA_ROOT) = ext2/ext3 ] || { echo 'this row needs ext4' >&2; false; }",
    );
    let release = || {
        let done = run("date +%N >index.html; minictl up -d --wait --build");
        done.took.as_secs_f64()
    };
    let upload = |album: &str| {
        let fill = "n=0; while [ $((n += 1)) -le 100 ]; do head -c 500000 /dev/urandom >$n; done";
        run(&format!(
            "minictl compose exec files sh -ec 'mkdir /uploads/{album}; cd /uploads/{album}; {fill}'"
        ));
    };

    release();
    let mut without_data: Vec<f64> = (0..RELEASES.get()).map(|_| release()).collect();

    run(&format!("minictl compose exec db pgbench -iqs {SCALE}"));
    (0..ALBUMS.get()).for_each(|album| upload(&album.to_string()));
    run("minictl compose exec db psql -c checkpoint; sync");
    let first = release();

    let mut with_data = Vec::new();
    for round in 0..RELEASES.get() {
        upload(&format!("new{round}"));
        run(&format!("minictl compose exec db {}", scattered_updates()));
        with_data.push(release());
    }
    let growth = run(GROWTH).text();
    let (taken, changed) = growth.split_once(' ').expect("two numbers");
    let [taken, changed] = [taken, changed].map(|text| text.parse().expect("a number"));
    run("minictl down -v");

    vec![
        row(
            "the first release beside PostgreSQL and uploads, on ext4",
            1,
            first,
            None,
            "s",
            Bar::NONE,
        ),
        row(
            "a later one",
            RELEASES,
            percentile(&mut with_data, 0.5),
            Some(("without data", percentile(&mut without_data, 0.5))),
            "s",
            Bar::limit(AtMost(1.3)),
        ),
        row(
            "the disk that its snapshot takes",
            1,
            taken,
            Some(("changed files", changed)),
            "MB",
            Bar::limit(AtMost(1.1)),
        ),
    ]
}
