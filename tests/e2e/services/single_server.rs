//! `minictl up` on a cluster of one node.

use tests::Cluster;
use tests::cluster_registry::BUSYBOX;

use super::applications::in_shop;
use super::kit::cluster;

/// Writes the compose file of the project `shop`, in which `$IMAGE` is busybox.
fn write_shop(cluster: &Cluster, file: &str) {
    cluster.host().write_file("shop/compose.yaml", file);
    cluster
        .host()
        .write_file("shop/.env", format!("IMAGE={BUSYBOX}"));
}

const JOBS: &str = "
services:
  web:
    image: $IMAGE
    init: true
    command: sleep 9999
    volumes: ['runs:/runs']
    tmpfs: ['/a:defaults,async,nodiratime,nr_inodes=1k', '/b:size=1%,sync,dirsync,strictatime,rshared,nomand']
    deploy: {update_config: {monitor: 100ms}}
jobs:
  migrate:
    image: $IMAGE
    command: [sh, -c, 'echo row >>/runs/migrate; exit 3']
    volumes: ['runs:/runs']
    depends_on: [web]
    triggers: {manual: true}
  tick:
    extends: migrate
    command: touch /runs/tick
    triggers: {manual: false, schedule: [{cron: '* * * * *', timezone: Asia/Tokyo}]}
volumes: {runs: }";

#[test]
fn only_its_triggers_start_a_job() {
    let Some(cluster) = cluster(1, 0) else { return };
    write_shop(&cluster, JOBS);
    let by_hand = "minictl compose exec web test ! -e /runs/migrate
        code 3 minictl compose run --rm migrate; [ $(minictl compose exec web cat /runs/migrate) = row ]
        refuses 'manual: false' minictl compose run tick";

    let project = format!(
        "prints 'only a cluster runs jobs' with_stderr minictl up -d --wait --local; {by_hand}
        prints nodiratime minictl compose exec web grep ' /a ' /proc/mounts
        refuses 'is a job' minictl up -d migrate; minictl down -v"
    );
    in_shop(&cluster, "node1", &project);

    let stack = format!(
        "minictl up -d; {by_hand}
        prints 'nothing to change' minictl up -d; prints '(manual)' minictl service ls
        for second in $(seq 90); do minictl compose exec web test -e /runs/tick && exit; sleep 1; done; false"
    );
    in_shop(&cluster, "node1", &stack);
}
