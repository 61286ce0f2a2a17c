//! Only its owner writes to a volume, and its protection never ends without a warning.

use tests::cluster_registry::BUSYBOX;
use tests::{Cluster, Output};

use crate::services::kit::{
    SLEEP, cluster, create, database_file, processes, wait_for_copy, wait_for_volume,
};

testkit::module_settings!(tier = ci);

const FAILOVER: &str = "x-replicate: {every: 1s, failover: {max-age: 1h}}";

fn deploy(cluster: &Cluster, words: &str, service: &str, volume: &str) -> Output {
    let file = database_file(cluster, service, volume);
    cluster.on("node1", format!("stack up -c {file} {words}"))
}

#[test]
fn a_renamed_service_and_a_second_stack_are_refused() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    deploy(&cluster, "shop", "db", "name: rows").ok();
    cluster
        .on("node1", "service exec shop/db touch /d/first")
        .ok();

    deploy(&cluster, "shop", "database", "name: rows").refused(1, &["shop/db", "--prune"]);
    deploy(&cluster, "preview", "db", "name: rows")
        .refused(1, &["shop/db of stack shop", "external: true"]);
    create(&cluster, "job", "--mount source=rows,target=/d", &SLEEP)
        .refused(1, &["shop/db of stack shop"]);
    assert_eq!(processes(&cluster, "node2").len(), 1);

    deploy(&cluster, "--prune shop", "database", "name: rows").ok();
    deploy(&cluster, "preview", "db", "name: rows, external: true").ok();
    cluster
        .on("node1", "service exec preview/db ls /d")
        .ok()
        .prints("first");
    cluster
        .on(
            "node2",
            format!("run --rm -v rows:/d {BUSYBOX} touch /d/second"),
        )
        .ok();
}

#[test]
fn a_project_and_a_stack_never_share_a_volume() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    let text = format!(
        "services:
  db: {{image: '{BUSYBOX}', init: true, command: sleep 999, volumes: ['data:/d'], network_mode: none}}
  web: {{image: '{BUSYBOX}', depends_on: [db], network_mode: none}}
volumes: {{data: }}"
    );
    let file = cluster.host().write_file("project.yml", text);
    let compose = |words: &str| {
        cluster.on(
            "node2",
            format!("compose -p notes -f {} {words}", file.display()),
        )
    };
    compose("up -d --local db").ok();
    deploy(&cluster, "notes", "db", "").refused(1, &["`notes` is a project on node2"]);
    let volume = "name: notes_data";
    deploy(&cluster, "other", "db", volume).refused(1, &["` on node2", "db of project notes"]);

    compose("stop").ok();
    deploy(&cluster, "notes", "db", "").refused(1, &["`notes` is a project on node2"]);
    deploy(&cluster, "other", "db", volume).ok();
    let other = &["other/db of stack other"];
    compose("run --rm web true").refused(1, other);
    compose("start db").refused(1, other);
    cluster.on("node2", "start notes-db-1").refused(1, other);
    // Docker Compose tells the engine nothing but its labels.
    let labels = "-l com.docker.compose.project=notes -l com.docker.compose.service=db";
    cluster
        .on(
            "node2",
            format!("run --rm {labels} -v notes_data:/d {BUSYBOX} true"),
        )
        .refused(125, other);
    compose("down").ok();
}

#[test]
fn every_writer_of_a_volume_that_fails_over_needs_a_lease() {
    let Some(cluster) = cluster(1, 2) else {
        return;
    };
    deploy(&cluster, "shop", "db", FAILOVER).ok();
    let (home, _) = wait_for_copy(&cluster, "shop_data");
    deploy(&cluster, "tools", "cron", "name: shop_data, external: true").ok();
    let run = |words: &str| cluster.on(&home, format!("run {words} {BUSYBOX} sleep 9999"));
    cluster.eventually("the volume has a lease", || {
        let leases = cluster.sh(&home, "ls $MINI_RUN_ROOT/volume-leases/*");
        (leases.code == 0).then_some(())
    });
    run("-d --name by-hand -v shop_data:/d").ok();

    // Without the daemon, nothing renews the leases.
    cluster.lab("kill", [&*home]).ok();
    let expire = "for lease in $MINI_RUN_ROOT/*leases/*; do printf 1 >$lease; done";
    cluster.sh(&home, expire).ok();
    cluster.eventually("all three writers are killed", || {
        cluster
            .on(&home, "ps -q")
            .ok()
            .text()
            .is_empty()
            .then_some(())
    });
    cluster.on(&home, "start by-hand").refused(1, &["no lease"]);
    cluster
        .on(&home, format!("run --rm -v shop_data:/d:ro {BUSYBOX} true"))
        .ok();
    cluster.on(&home, "rm by-hand").ok();
    cluster.lab("start", [&*home]).ok();
}

#[testkit::settings(tier = release)]
#[test]
fn protection_ends_only_with_a_warning() {
    let Some(cluster) = cluster(1, 2) else {
        return;
    };
    let on_manager = |words: &str| cluster.on("node1", words);
    let backup = format!(
        "x-backup: {{repo: {}, schedule: '@yearly', secret: keys}}",
        cluster.host().path("").display()
    );
    let all = format!("{FAILOVER}, {backup}");
    let both = &[
        "shop_data` is no longer replicated",
        "shop_data` is no longer backed up",
    ];
    deploy(&cluster, "shop", "db", "").ok();
    deploy(&cluster, "shop", "db", &all).ok();
    on_manager("rollback shop").refused(0, both);
    deploy(&cluster, "shop", "db", &all).ok();
    on_manager("service rollback shop/db").refused(0, both);
    deploy(&cluster, "shop", "db", &all).ok();
    deploy(&cluster, "shop", "db", "x-replicate: {every: 1s}")
        .refused(0, &["no longer fails over", "no longer backed up"]);

    // A second volume with its name would keep the copy from taking over.
    on_manager("service scale shop/db=2").refused(1, &["each replica would get its own"]);
    let (_, holder) = wait_for_copy(&cluster, "shop_data");
    cluster.on(&holder, "volume create shop_data").ok();
    let advice = format!("volume rm --node {holder} shop_data");
    cluster.eventually("doctor names the other volume", || {
        on_manager("doctor").stdout.contains(&advice).then_some(())
    });
    on_manager("service exec shop/db touch /d/later").ok();
    cluster.eventually("the copy is still updated", || {
        let copied = cluster.sh(&holder, "ls $MINI_DATA_ROOT/volumes/_replica-*/_data/later");
        (copied.code == 0).then_some(())
    });
    on_manager(&advice).ok();
    wait_for_volume(&cluster, "shop_data", |row| row["Status"] == "in use");
    on_manager(&format!("volume move shop_data {holder}")).ok();

    on_manager("stack down shop").refused(0, &both[..1]);
}
