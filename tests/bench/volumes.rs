//! Moves, snapshots and replication of PostgreSQL under pgbench.

use std::thread::sleep;
use std::time::Duration;

use tests::databases::{IMAGE, LedgerCluster, programs};
use tests::{Host, Output, eventually};

use crate::measure::{Count, percentile};
use crate::row::Bound::{AtLeast, AtMost, Below};
use crate::row::{Bar, Row};

pub(crate) type Measure = fn() -> Vec<Row>;

pub(crate) const ROWS: [(&str, Measure); 2] = [
    ("volume-cluster", in_cluster),
    ("volume-snapshot", snapshots),
];

/// The scale of the database, which makes it about 1 GB.
pub(crate) const SCALE: Count = Count(65);
const MOVES: Count = Count(3);
const SNAPSHOTS: Count = Count(20);
const LOAD_SECONDS: Count = Count(60);
const MAX_MEMORY: Bar = Bar::limit(Below(64.0));

pub(crate) const SERVER: &str = "chown 999 /data; exec setpriv --reuid 999 sh -ec '[ -e /data/base ] || { initdb -N /data; echo host all all all trust >>/data/pg_hba.conf; }; exec postgres -D /data -k /tmp -h 0.0.0.0'";
const CLIENT: &str = "-e PGHOST=/tmp -e PGUSER=postgres";

/// Prints the peak memory of a command's largest process, in MB.
pub(crate) const PEAK: &str = "python3 -c 'import os, sys; _, status, used = os.wait4(os.spawnvp(os.P_NOWAIT, sys.argv[1], sys.argv[1:]), 0); print(used.ru_maxrss * 1024e-6); sys.exit(status != 0)'";

/// Prints the MB of the 8 KiB blocks in which the second directory differs from the first.
const CHANGED: &str = "python3 -c 'import io, pathlib, sys
old, new = map(pathlib.Path, sys.argv[1:]); count = 0
for path in filter(pathlib.Path.is_file, new.rglob(\"*\")):
    other = old / path.relative_to(new)
    before, after = other.open(\"rb\") if other.exists() else io.BytesIO(), path.open(\"rb\")
    while block := after.read(8192): count += block != before.read(8192).ljust(len(block), bytes(1))
print(count * 8192e-6)'";

pub(crate) fn scattered_updates() -> String {
    format!(
        "psql -c 'update pgbench_accounts set abalance = abalance + 1 where aid in (select generate_series(1, 1000) * {})' -c checkpoint",
        SCALE.get() * 100
    )
}

/// The number on the last line.
pub(crate) fn number(done: Output) -> f64 {
    done.ok()
        .lines()
        .last()
        .and_then(|line| line.trim().parse().ok())
        .expect("a number")
}

pub(crate) fn row(
    work: &str,
    rounds: impl ToString,
    ours: f64,
    peer: Option<(&'static str, f64)>,
    unit: &'static str,
    bar: Bar,
) -> Row {
    Row {
        work: work.to_owned(),
        rounds: rounds.to_string(),
        ours,
        peer,
        unit,
        bar,
    }
}

pub(crate) fn host() -> Host {
    let mut host = Host::start().expect("root");
    host.allow_leaks();
    host.pull_databases();
    host.set_env("SERVER", SERVER);
    host
}

/// Starts the container `db` on a volume.
fn serve(host: &Host, volume: &str) {
    host.script(&format!(r#"minictl run -d --rm --name db --stop-signal INT --stop-timeout 99 {CLIENT} -v {volume}:/data $DATABASE sh -c "$SERVER""#)).ok();
    eventually("it is ready", || {
        (host.minictl("exec db pg_isready").code == 0).then_some(())
    });
}

pub(crate) fn fill(host: &Host) {
    serve(host, "v");
    host.minictl(format!("exec db pgbench -iqs {SCALE}")).ok();
}

fn load(host: &Host) {
    host.minictl("exec -d db pgbench -nc 4 -T 9999").ok();
    sleep(Duration::from_secs(3));
}

fn snapshots() -> Vec<Row> {
    let host = host();
    let mut rows = Vec::new();
    for (file_system, goal, count) in [
        ("ext4", 0.6, MOVES),
        ("xfs", 0.25, SNAPSHOTS),
        ("btrfs", 0.25, SNAPSHOTS),
    ] {
        let _disk = host.volumes_on(file_system, "12G");
        fill(&host);
        load(&host);
        let copy = |_| {
            let copied = host.script("minictl pause db; cp -a --reflink=never data/volumes/v data/volumes/_cp; minictl unpause db").ok();
            host.script("rm -r data/volumes/_cp").ok();
            copied.took.as_secs_f64() * 1e3
        };
        let peer = Some((
            "frozen cp -a",
            percentile(&mut (0..MOVES.get()).map(copy).collect::<Vec<_>>(), 0.5),
        ));
        let mut pauses = Vec::new();
        let mut peak = 0.0_f64;
        for round in 0..count.get() {
            let taken = host
                .script(&format!(
                    "sleep 2; {PEAK} minictl volume snapshot --name s{round} v"
                ))
                .ok();
            pauses.push(
                taken
                    .stderr
                    .split(' ')
                    .nth_back(1)
                    .and_then(|word| word.parse().ok())
                    .expect("a pause"),
            );
            peak = peak.max(number(taken));
            if round > 0 {
                host.minictl(format!("volume rm-snapshot v s{}", round - 1))
                    .ok();
            }
        }
        let last = pauses[pauses.len() - 1];
        rows.extend([
            row(
                &format!("pause on {file_system}, median"),
                &count,
                percentile(&mut pauses, 0.5),
                peer,
                "ms",
                Bar::limit(AtMost(goal * 1.4)).goal(AtMost(goal)),
            ),
            row(
                &format!("pause on {file_system}, the last one"),
                &count,
                last,
                peer,
                "ms",
                Bar::limit(AtMost(goal * 1.4)).goal(AtMost(goal)),
            ),
            row(
                &format!("memory of a snapshot on {file_system}"),
                &count,
                peak,
                None,
                "MB",
                MAX_MEMORY,
            ),
        ]);
        host.minictl("rm -f db").ok();
    }
    rows
}

/// The seconds for "stop, rsync, start", with or without an rsync before, whichever is faster.
fn move_by_rsync() -> f64 {
    let host = host();
    fill(&host);
    let sshd = "mkdir -p /run/sshd; ssh-keygen -qN '' -f /key; /usr/sbin/sshd -f /dev/null -h /key -o PermitRootLogin=yes -o PermitEmptyPasswords=yes; sleep 0.1";
    let times = [("v", "w", false), ("w", "x", true)].map(|(from, to, copies_before)| {
        host.script(&format!(r#"minictl run -d --name ssh -v {from}:/from -v {to}:/to $DATABASE sleep 999; minictl exec ssh sh -ec "{sshd}""#)).ok();
        let rsync = "minictl exec ssh rsync -a --delete -e 'ssh -o StrictHostKeyChecking=no' /from/ 127.0.0.1:/to";
        load(&host);
        if copies_before {
            // It complains about files that vanish.
            host.script(&format!("{rsync} || true; sync"));
        }
        let began = std::time::Instant::now();
        host.script(&format!("minictl stop db; {rsync}; sync")).ok();
        serve(&host, to);
        let took = began.elapsed().as_secs_f64();
        host.minictl("rm -f ssh").ok();
        took
    });
    times[0].min(times[1])
}

pub(crate) fn deploy(lab: &LedgerCluster, volume: &str) {
    let text = format!(
        "x-base: &base {{image: '{IMAGE}', environment: {{PGHOST: db, PGUSER: postgres}}}}
services:
  db:
    <<: *base
    command: [sh, -c, {SERVER:?}]
    stop_signal: SIGINT
    stop_grace_period: 99s
    volumes: ['data:/data', '{0}']
    healthcheck: {{test: pg_isready -h /tmp, start_period: 5m, start_interval: 100ms}}
    deploy: {{placement: {{constraints: [node.role == worker]}}}}
  client: {{<<: *base, stop_signal: SIGKILL, command: sleep 9999, volumes: ['{0}'], deploy: {{placement: {{constraints: [node.role == manager]}}}}}}
volumes: {{data: {{{volume}}}}}
secrets: {{keys: {{content: RESTIC_PASSWORD=word}}}}",
        programs()
    );
    lab.minictl(&format!(
        "stack up -c {} s",
        lab.cluster.host().write_file("compose.yml", text).display()
    ))
    .ok();
}

pub(crate) fn client(lab: &LedgerCluster, script: &str) -> Output {
    lab.cluster
        .on(
            "node1",
            ["service", "exec", "s_client", "sh", "-ec", script],
        )
        .ok()
}

fn in_cluster() -> Vec<Row> {
    let by_rsync = move_by_rsync();
    let lab = LedgerCluster::start(1, 2).expect("root");
    deploy(&lab, "");
    client(&lab, &format!("pgbench -iqs {SCALE}; psql -c checkpoint"));
    let peak = |node: &String| {
        number(lab.cluster.host().sh(&format!(
            "awk '/VmHWM/ {{print $2 * 1024e-6}}' /proc/{}/status",
            lab.cluster.pid(node)
        )))
    };
    let idle = peak(&lab.home());
    let mut gaps: Vec<_> = (0..MOVES.get()).map(|_| downtime(&lab)).collect();
    let mut rows = vec![row(
        "longest gap between commits during a move",
        MOVES,
        percentile(&mut gaps, 0.5),
        Some(("stop, rsync, start", by_rsync)),
        "s",
        Bar::limit(AtMost(0.32)).goal(AtMost(0.15)),
    )];

    let throughput = || {
        number(client(
            &lab,
            &format!("pgbench -nc 4 -T {LOAD_SECONDS} | sed -n 's/^tps = \\([0-9]*\\).*/\\1/p'"),
        ))
    };
    let alone = throughput();
    client(&lab, "psql -c vacuum -c checkpoint");
    deploy(&lab, "x-replicate: {every: 2s}");
    lab.wait_for_copies(&lab.others());
    rows.extend(traffic(&lab));
    deploy(&lab, "x-replicate: {every: 30s}");
    rows.push(row(
        "pgbench with replication every 30 s",
        format!("{LOAD_SECONDS} s"),
        throughput(),
        Some(("without", alone)),
        "/s",
        Bar::limit(AtLeast(0.65)).goal(AtLeast(0.9)),
    ));
    let most = lab.workers.iter().map(peak).fold(0.0, f64::max);
    rows.push(row(
        "more memory of minid for moves and replication",
        1,
        most - idle,
        None,
        "MB",
        MAX_MEMORY,
    ));
    rows
}

fn downtime(lab: &LedgerCluster) -> f64 {
    // New clients begin all the time, because one may wait for a second if its packet is lost.
    let script = "psql -c 'truncate pgbench_history'; touch /on; while [ -e /on ]; do timeout 0.1 pg_isready && pgbench -nc 4 -T 2 || sleep 0.02; done";
    let load = lab
        .cluster
        .spawn("node1", ["service", "exec", "s_client", "sh", "-c", script]);
    sleep(Duration::from_secs(3));
    lab.minictl("volume move s_data").ok();
    client(lab, "sleep 3; rm /on");
    load.wait();
    lab.wait_for("the old copy is gone", |row| row["Copies"] == "-");
    number(client(
        lab,
        "psql -Atc 'select extract(epoch from max(gap)) from (select mtime - lag(mtime) over (order by mtime) gap from pgbench_history) gaps'",
    ))
}

/// How many periods of ten seconds the database may take to become idle.
const MAX_IDLE_ATTEMPTS: usize = 40;

/// Counts both directions on the wire.
fn traffic(lab: &LedgerCluster) -> [Row; 2] {
    let peer = lab.others().remove(0);
    let host = lab.cluster.host();
    let chain = |hook, port| {
        format!(
            "chain {hook} {{ type filter hook {hook} priority 0; tcp {port} 7949 counter name all; }};"
        )
    };
    let table = format!(
        "table inet bench {{ counter all {{}}; {} {} }}",
        chain("input", "dport"),
        chain("output", "sport")
    )
    .replace(" all", " sent");
    lab.cluster.sh(&peer, &format!("nft '{table}'")).ok();
    let sent = || {
        number(lab.cluster.sh(
            &peer,
            "sleep 10; nft reset counter inet bench sent | sed -n 's/.*bytes //p'",
        ))
    };
    let replica = format!("{}/_replica-*/_data", lab.volumes_of(&peer).display());
    sent();
    // PostgreSQL goes on writing for a while after its last client has left, and the longer the
    // slower the machine is. Only rounds in which no block has changed are those of an idle volume.
    let idle_rounds = (0..MAX_IDLE_ATTEMPTS).find_map(|_| {
        host.script(&format!("cp -a {replica} before")).ok();
        lab.cluster
            .sh(&peer, "nft reset counter inet bench sent")
            .ok();
        let bytes = sent();
        let changed = number(host.script(&format!("{CHANGED} before {replica}; rm -r before")));
        eprintln!(
            "bench: {bytes} bytes were sent in five rounds, for {changed} MB of changed blocks"
        );
        (changed == 0.0).then_some(bytes)
    });
    let idle = idle_rounds.expect("the database becomes idle") / 5e3;
    host.script(&format!("cp -a {replica} before")).ok();
    client(lab, &scattered_updates());
    let busy = sent() / 1e6;
    let changed = number(host.script(&format!("{CHANGED} before {replica}; rm -r before")));
    [
        row(
            "sent for 1,000 scattered updates",
            1,
            busy,
            Some(("changed blocks", changed)),
            "MB",
            Bar::limit(AtMost(1.5)),
        ),
        row(
            "sent for a round of an idle volume, with TLS: less than one block",
            5,
            idle,
            None,
            "KB",
            Bar::limit(Below(8.192)),
        ),
    ]
}
