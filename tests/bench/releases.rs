//! The cost of the snapshots before releases, and the way back, for a stack with PostgreSQL; and
//! the time that a followed commit takes.

use std::thread::sleep;
use std::time::Duration;

use tests::cluster_registry::BUSYBOX;
use tests::databases::{programs, version};
use tests::{Cluster, Host};

use crate::host::start_daemon;
use crate::measure::{Count, percentile};
use crate::row::Bound::AtMost;
use crate::row::{Bar, Row};
use crate::volumes::{Measure, SCALE, host, number, row};

pub(crate) const ROWS: [(&str, Measure); 2] = [("release-data", rows), ("follow", follow_rows)];

const SHOP: &str = include_str!("../e2e/services/releases/shop.yaml");
const ROUNDS: Count = Count(3);
const DEPLOYMENTS: Count = Count(9);

fn rows() -> Vec<Row> {
    let mut host = host();
    for tag in ["1", "2"] {
        host.registry().push("databases", tag, &version(tag));
    }
    host.set_env("PROGRAMS", programs());
    host.set_env("COMPOSE_PROJECT_NAME", "shop");
    host.write_file("compose.yaml", SHOP);
    let _disk = host.volumes_on("ext4", "16G");
    let _minid = start_daemon(&host);
    host.script(&format!(
        "minictl up -d --wait; minictl compose exec db pgbench -iqs {SCALE}"
    ))
    .ok();

    let rows = vec![rollback(&host), pause(&host)];
    host.script("minictl down -v").ok();
    rows
}

fn seconds(host: &Host, script: &str) -> f64 {
    host.script(script).ok().took.as_secs_f64()
}

fn rollback(host: &Host) -> Row {
    host.script("minictl compose exec db sh -ec 'pg_dump -Fc -f /tmp/dump; createdb copy'")
        .ok();
    let by_dump = seconds(host, "minictl compose exec db pg_restore -d copy /tmp/dump");
    host.minictl("compose exec db dropdb copy").ok();

    let mut times = Vec::new();
    for _ in 0..ROUNDS.get() {
        host.script("APP=2 minictl up -d --wait").ok();
        times.push(seconds(
            host,
            "minictl rollback --with-data --yes; curl -fsS 127.0.0.1:8080 | grep v1",
        ));
        host.script("minictl volume rm-snapshot shop_pgdata $(minictl volume snapshots --format '{{.Name}}')").ok();
    }
    row(
        "rollback --with-data, until the site answers",
        ROUNDS,
        percentile(&mut times, 0.5),
        Some(("pg_restore", by_dump)),
        "s",
        Bar::limit(AtMost(0.2)),
    )
}

fn pause(host: &Host) -> Row {
    let mut with = Vec::new();
    let mut without = Vec::new();
    for _ in 0..ROUNDS.get() {
        with.push(longest_gap(host, "DB=2"));
        without.push(longest_gap(host, "DB=1 SNAPSHOTS=false"));
    }

    let without = percentile(&mut without, 0.5);
    row(
        "pause of a database's update with its snapshot; the limit is 1.5 times, plus 1 s",
        ROUNDS,
        percentile(&mut with, 0.5),
        Some(("without", without)),
        "s",
        Bar::limit(AtMost(1.5 + 1.0 / without)),
    )
}

/// Returns the longest time between two commits of pgbench during an update with these variables.
fn longest_gap(host: &Host, variables: &str) -> f64 {
    let load = host.spawn_script(
        r#"minictl compose exec web sh -c 'psql -c "truncate pgbench_history" -c checkpoint; touch /on; while [ -e /on ]; do timeout 0.1 pg_isready && pgbench -nc 4 -T 2 || sleep 0.02; done'"#,
    );
    host.script("minictl compose exec web sh -c 'until [ -e /on ]; do sleep 0.1; done'")
        .ok();
    sleep(Duration::from_secs(3));
    host.script(&format!(
        "{variables} minictl up -d --wait db; sleep 3; minictl compose exec web rm /on"
    ))
    .ok();
    load.wait();

    number(host.script(
        "minictl compose exec db psql -Atc 'select extract(epoch from max(gap)) from (select mtime - lag(mtime) over (order by mtime) gap from pgbench_history) gaps'",
    ))
}

/// Both sides deploy the same commits, from a repository on this host.
fn follow_rows() -> Vec<Row> {
    let mut cluster = Cluster::up_on(Host::start().expect("root"), 1, 0, &[]);
    cluster.registry(&["node1"]);
    let host = cluster.host();
    host.write_file("site/Dockerfile", format!("FROM {BUSYBOX}\nCOPY page /\n"));
    host.write_file(
        "site/compose.yaml",
        "services: {web: {build: ., init: true, command: sleep 9999}}",
    );

    let directory = host.directory().display();
    let run = |script: &str| cluster.sh("node1", &format!("cd {directory}; {script}"));
    let seconds = |script| run(script).ok().took.as_secs_f64();
    let commit = "cd site; date +%N >page; git add .; git -c user.name=me -c user.email=me@example.org commit -qm page";
    run(&format!("git init -qb main site; ({commit}); git clone -q site clone; minictl follow add $PWD/site#main --allow registry=127.0.0.1:5000")).ok();

    let mut ours = Vec::new();
    let mut by_hand = Vec::new();
    for _ in 0..DEPLOYMENTS.get() {
        run(commit).ok();
        ours.push(seconds("minictl follow now site"));
        // Another commit, so that the build cache helps neither side.
        run(commit).ok();
        by_hand.push(seconds(
            "cd clone; git fetch -q; git checkout -q origin/main; minictl up -d --wait --build",
        ));
    }

    // A commit also waits for the leader to notice the request, and for a deploy key.
    vec![row(
        "a commit of a followed branch, from the check until it runs",
        DEPLOYMENTS,
        percentile(&mut ours, 0.5),
        Some(("git fetch and up", percentile(&mut by_hand, 0.5))),
        "s",
        Bar::NONE.goal(AtMost(1.2)),
    )]
}
