//! Backups in a cluster: what they contain, how they are proven, and where they can be restored.

use tests::Cluster;
use tests::cluster_registry::BUSYBOX;

use crate::services::applications::in_shop;
use crate::services::kit::{cluster, wait_for_copy, wait_for_volume};

testkit::module_settings!(tier = ci);

/// Deploys a stack whose service keeps its rows in an anonymous volume below `data`. `volume` has
/// further keys of that, and `mounts` further mounts.
fn deploy(cluster: &Cluster, stack: &str, volume: &str, mounts: &str) -> tests::Output {
    let to = cluster.host().path("").display().to_string();
    let text = format!(
        "services:
  db:
    image: {BUSYBOX}
    init: true
    command: sleep 9999
    volumes: ['data:/d', /d/rows, {mounts}]
    deploy:
      placement: {{constraints: [node.role == worker]}}
      restart_policy: {{delay: 100ms}}
      update_config: {{monitor: 100ms}}
volumes:
  cache:
  data:
    {volume}
    x-backup: {{repo: {to}, schedule: '@yearly', secret: keys, drill: {{check: test -e /d/rows/1}}}}
secrets: {{keys: {{content: RESTIC_PASSWORD=word}}}}
"
    );
    let file = cluster.host().write_file("compose.yml", text);
    let deployed = cluster.on("node1", format!("stack up -c {} {stack}", file.display()));
    cluster.eventually("the anonymous volume is known", || {
        let listed = cluster.on("node1", "volume ls").stdout;
        listed
            .contains(&format!("{stack}_db.1.d-rows"))
            .then_some(())
    });
    deployed.ok()
}

fn rows(cluster: &Cluster, stack: &str) -> String {
    let list = format!("service exec {stack}/db ls /d/rows");
    cluster.on("node1", list).ok().lines().join(" ")
}

#[testkit::settings(tier = release)]
#[test]
fn a_nested_volume_is_backed_up_drilled_and_restored_elsewhere() {
    let Some(cluster) = cluster(1, 2) else {
        return;
    };
    let on_manager = |words: &str| cluster.on("node1", words);
    let left_out = "no backup has what it writes to /cache";
    deploy(&cluster, "s", "", "'cache:/cache'").refused(0, &[left_out]);
    on_manager("doctor").code(1).has(left_out);
    deploy(&cluster, "s", "", "");

    on_manager("service exec s/db touch /d/rows/1").ok();
    on_manager("volume backup s_data").ok();
    on_manager("volume drill s_data").ok();
    on_manager("volume verify s_data").ok();
    let row = wait_for_volume(&cluster, "s_data", |row| row["Status"] == "in use");
    assert!(
        row["Verified"].as_str().unwrap().contains("drilled"),
        "{row}"
    );
    on_manager("volume files s_data").ok().has("/rows/1");

    on_manager("service exec s/db touch /d/rows/2").ok();
    on_manager("volume backup s_data").ok();
    let first = on_manager("volume backups --format {{.ID}} s_data")
        .ok()
        .lines()
        .remove(0);
    let other = if row["Node"] == "node2" {
        "node3"
    } else {
        "node2"
    };
    on_manager(&format!(
        "volume restore --backup {first} --to {other} s_data"
    ))
    .ok();
    assert_eq!(rows(&cluster, "s"), "1");

    // From production to staging.
    deploy(&cluster, "t", "", "");
    on_manager("volume restore --from s_data --at latest t_data").ok();
    assert_eq!(rows(&cluster, "t"), "1 2");
    on_manager("service exec s/db touch /d/rows/3").ok();
    on_manager("volume restore --from s_data t_data").ok();
    assert_eq!(rows(&cluster, "t"), "1 3");
    assert_eq!(rows(&cluster, "s"), "1 3");
}

#[test]
fn a_backup_borrows_the_copy_of_replication_and_can_be_cancelled() {
    let Some(cluster) = cluster(1, 2) else {
        return;
    };
    let on_manager = |words: &str| cluster.on("node1", words);
    deploy(&cluster, "s", "x-replicate: {every: 30m}", "");
    let (home, _) = wait_for_copy(&cluster, "s_data");
    let copies = || {
        cluster
            .sh(&home, "ls -d $MINI_DATA_ROOT/volumes/.??*")
            .ok()
            .lines()
    };
    let locks = cluster.host().path("s_data/locks");
    let wait_for_locks = |count| {
        cluster.eventually("the locks are as expected", || {
            (locks.read_dir().map_or(0, Iterator::count) == count).then_some(())
        });
    };
    // Replication has begun again with both volumes.
    cluster.eventually("both volumes are replicated", || {
        let row = on_manager("volume ls --cluster --format {{.Copies}}").lines();
        (row.iter().all(|copy| copy.ends_with("s)")) && copies().len() == 2).then_some(())
    });
    let before = copies();

    // It takes long to read this, although it needs no room.
    on_manager("service exec s/db truncate -s 999G /d/holes").ok();
    let backup = cluster.spawn("node1", "volume backup s_data");
    wait_for_locks(1);
    assert_eq!(copies(), before);
    on_manager("volume cancel s_data").ok();
    backup.wait().refused(1, &["it was cancelled"]);
    wait_for_locks(0);
    on_manager("service exec s/db rm /d/holes").ok();
    on_manager("volume backup s_data").ok();

    cluster.host().script("rm -r s_data").ok();
    on_manager("volume backup s_data").refused(1, &["are gone"]);
    on_manager("doctor").code(1).has("--start-over s_data");
    on_manager("volume backup --start-over s_data").ok();
    wait_for_volume(&cluster, "s_data", |row| row["Problems"] == "");
}

#[testkit::settings(tier = release)]
#[test]
fn a_drill_suits_a_service_with_its_own_name_and_file_and_a_job() {
    let Some(cluster) = cluster(1, 0) else { return };
    let script = r#"
        cat >compose.yaml <<END
x-backup: &backup
  {repo: ${PWD%/*}/backups, schedule: '@yearly', secret: keys, drill: {check: test -e /d/row}}
services:
  db:
    image: $IMAGE
    init: true
    command: [sh, -c, 'hostname -i && ping -c1 db && grep cache /db.conf && exec sleep 9999']
    healthcheck: {test: pidof sleep, interval: 1s}
    environment: [VERSION]
    volumes: ['data:/d', './db.conf:/db.conf']
    deploy: {update_config: {monitor: 100ms}}
  report: {image: '$IMAGE', command: touch /d/row, restart: 'no', volumes: ['reports:/d']}
volumes: {data: {x-backup: *backup}, reports: {x-backup: *backup}}
secrets: {keys: {content: RESTIC_PASSWORD=word}}
END
        mkdir ../backups; minictl up -d; minictl compose exec db touch /d/row
        for volume in shop_data shop_reports; do
            eventually minictl volume backup $volume; minictl volume drill $volume
        done

        VERSION=2 minictl up -d
        eventually prints 'runs no later migration' with_stderr minictl volume drill shop_data
        minictl down -v"#;

    in_shop(&cluster, "node1", &format!("IMAGE={BUSYBOX}{script}"));
}
