//! A compose project with PostgreSQL, pgbench and three idle services moves from Docker to mini.

use std::time::Duration;

use tests::Host;
use tests::databases::{IMAGE, programs};
use tests::docker::Docker;

use crate::row::Bound::AtMost;
use crate::row::{Bar, Row};
use crate::volumes::{SCALE, SERVER, number};

const ADOPT: &str = "minictl adopt --docker-socket docker/socket --apply --accept files";
const BY_HAND: &str = "minictl compose create; docker compose stop
    cp -a docker-data/volumes/shop_data/_data/. data/volumes/shop_data/_data; sync -f data
    minictl compose start";

pub(crate) fn rows() -> Vec<Row> {
    vec![Row {
        work: "5 services move from Docker: longest gap between commits".to_owned(),
        rounds: "1".to_owned(),
        ours: longest_gap(ADOPT),
        peer: Some(("stop, copy, start", longest_gap(BY_HAND))),
        unit: "s",
        bar: Bar::limit(AtMost(0.7)).goal(AtMost(0.2)),
    }]
}

/// The seconds without a commit while the script `mover` runs.
fn longest_gap(mover: &str) -> f64 {
    let mut host = Host::start().expect("root");
    host.allow_leaks();
    host.pull_databases();
    let programs = programs();
    host.write_file("compose.yaml", format!("name: shop
x-base: &base
  {{image: '{IMAGE}', stop_signal: SIGKILL, command: sleep 9999, volumes: ['{programs}'], environment: {{PGHOST: db, PGUSER: postgres}}}}
services:
  db: {{<<: *base, command: [sh, -c, {SERVER:?}], stop_signal: SIGINT, stop_grace_period: 99s, volumes: ['data:/data', '{programs}']}}
  client: {{<<: *base, command: [sh, -c, 'while :; do timeout 0.1 pg_isready && pgbench -nc 4 -T 9999; sleep 0.02; done']}}
  a: *base
  b: *base
  c: *base
volumes: {{data: }}"));
    let mut docker = Docker::start(&host, &host.path("docker-data"));
    let client = tests::docker::installation().join("usr/bin/docker");
    let script = format!("docker() {{ {} --config docker -H unix://$PWD/docker/socket \"$@\"; }}
        docker compose up -d db; until docker exec shop-db-1 pg_isready; do sleep 1; done
        docker exec shop-db-1 pgbench -iqs {SCALE}; docker exec shop-db-1 psql -c checkpoint
        docker compose up -d; sleep 5
        {mover}
        ask() {{ minictl exec shop-db-1 psql -Atc \"$1\"; }}
        until ask \"select max(mtime) > pg_postmaster_start_time() from pgbench_history\" | grep t; do sleep 1; done
        ask 'select extract(epoch from max(gap)) from (select mtime - lag(mtime) over (order by mtime) gap from pgbench_history) gaps'", client.display());
    let done = host
        .spawn_script(&script)
        .wait_for(Duration::from_secs(900));
    docker.stop();
    number(done)
}
