//! A restore gives back a stack that works.

use tests::cluster_registry::BUSYBOX;

use super::recovery::{Servers, idle};

testkit::module_settings!(tier = release);

/// Returns a stack whose migration reaches its database over the network, and adds a line to a file
/// that is named after its version. On restored data, the database fails its first checks.
fn migrating(version: u32, mode: &str) -> String {
    format!(
        "x-base: &base {{image: '{BUSYBOX}', init: true, deploy: {{update_config: {{monitor: 100ms}}}}}}
volumes: {{data: {{x-backup: {{BACKUP}}}}}}
services:
  db:
    <<: *base
    command: [sh, -c, 'test -e /d/1 && sleep 2; touch /tmp/up; exec nc -ll -p 7 -e sh']
    volumes: ['data:/d']
    healthcheck: {{test: 'test ! -e /d/1 || test -e /tmp/up', interval: 200ms, retries: 1}}
  migrate:
    <<: *base
    command: [sh, -c, 'until echo \"echo run >>/d/{version}; echo done; exit\" | nc db 7 | grep done; do sleep 1; done']
    restart: 'no'
    deploy: {{mode: {mode}}}
    depends_on: {{db: {{condition: service_healthy}}}}
  web: {{<<: *base, command: sleep 9999, depends_on: {{migrate: {{condition: service_completed_successfully}}}}}}"
    )
}

#[test]
fn a_migration_runs_again_if_the_restored_data_lacks_it() {
    let Some(servers) = Servers::start(2) else {
        return;
    };
    let assert_migrated_once = |node: &str, stack: &str| {
        servers
            .on(node, &format!("service exec {stack}/db cat /d/2"))
            .ok()
            .prints("run");
    };
    servers.on("node1", "cluster init").ok();

    for (stack, mode) in [("s", "replicated"), ("t", "replicated-job")] {
        let volume = |words: &str| {
            servers.on(
                "node1",
                &format!("volume {}", words.replace("DATA", &format!("{stack}_data"))),
            )
        };
        servers.deploy(stack, &migrating(1, mode));
        servers.back_up(&format!("{stack}_data"));
        servers.deploy(stack, &migrating(2, mode));
        volume("snapshot --name new DATA").ok();
        volume("snapshots DATA").ok().has("2 of stack");
        volume("backups DATA").ok().has("1 of stack");

        volume("restore REPO --at latest DATA").refused(1, &["set `repo`"]);
        volume("restore --at latest DATA")
            .ok()
            .has("migrate has run again");
        assert_migrated_once("node1", stack);
        volume("restore DATA new").ok();
        assert_migrated_once("node1", stack);
    }

    servers.on("node1", "cluster backup REPO").ok();
    servers.cluster.lose("node1");
    servers
        .on("node2", "cluster restore REPO")
        .ok()
        .has("MINI_HOST=tcp://");
    assert_migrated_once("node2", "s");
    assert_migrated_once("node2", "t");
}

#[test]
fn a_cluster_comes_back_from_a_copy_of_its_backups_by_its_own_advice() {
    let Some(mut servers) = Servers::start(3) else {
        return;
    };
    servers.on("node1", "cluster init").ok();
    servers.deploy("s", &migrating(1, "replicated"));
    servers.back_up("s_data");
    servers.on("node1", "cluster backup REPO").ok();
    servers.cluster.lose("node1");
    let host = servers.cluster.host();
    host.script("mv backups backups-copy; sed -i s,/backups,/backups-copy, compose.yml")
        .ok();
    servers.to += "-copy";

    servers
        .on("node2", "cluster restore REPO")
        .refused(1, &["change `repo`"]);
    servers
        .on("node2", "volume restore REPO --at latest s_data")
        .refused(1, &["set `repo`"]);
    servers
        .on("node2", "service move --without-data s/db node2")
        .refused(1, &["--only s_data"]);
    let up = format!("stack up -c {} s", host.path("compose.yml").display());
    servers.on("node2", &up).ok();
    servers
        .on("node2", "service exec s/db cat /d/1")
        .ok()
        .prints("run");

    servers.join("node3", "node2");
    servers
        .on("node2", "service move --without-data s/db node3")
        .refused(0, &["job s/migrate runs again"]);
    servers
        .on("node2", "service exec s/db cat /d/1")
        .ok()
        .prints("run");
}

#[test]
fn a_restore_names_the_backup_that_has_failed_its_drill_and_the_folder_that_is_missing() {
    let Some(servers) = Servers::start(2) else {
        return;
    };
    let host = servers.cluster.host();
    let settings = host.write_file("conf/settings", "");
    let folder = host.path("conf").display().to_string();
    servers.on("node1", "cluster init").ok();
    let file = format!(
        "services: {{db: {}}}\nvolumes: {{data: {{x-backup: {{BACKUP, drill: {{check: 'grep good /d/row'}}}}}}}}",
        idle(&format!("'data:/d', '{folder}:/conf:ro'"))
    );
    servers
        .deploy("s", &file)
        .refused(0, &["has no backup until"]);

    let back_up = |row: &str| {
        let write = format!("echo {row} >/d/row");
        servers
            .cluster
            .on("node1", ["service", "exec", "s/db", "sh", "-c", &write])
            .ok();
        servers.back_up("s_data");
        servers.on("node1", "volume drill s_data")
    };
    servers.back_up("s_data");
    servers
        .on("node1", "volume restore --at latest s_data")
        .refused(0, &["has had no drill"]);
    back_up("good").ok();
    back_up("damaged").code(1);
    let listed = servers.on("node1", "volume backups s_data --format {{.Drill}}");
    listed.ok().prints("-\npassed\nfailed");
    servers
        .on("node1", "cluster backup REPO")
        .refused(0, &["the same disk"]);
    servers
        .on("node1", "volume restore --at latest s_data")
        .refused(0, &["has failed its drill"]);

    std::fs::remove_file(settings).unwrap();
    std::fs::remove_dir(&folder).unwrap();
    let restored = servers.on("node2", "cluster restore REPO --old-nodes forget");
    let empty = format!("an empty folder in place of {folder}");
    let restored = restored.refused(1, &["has failed its drill", &empty]);
    servers
        .on("node2", "doctor")
        .code(1)
        .has("its restored data may be bad");

    let (_, advice) = restored
        .stderr
        .split_once("`minictl volume restore")
        .unwrap();
    let (arguments, _) = advice.split_once('`').unwrap();
    servers
        .on("node2", &format!("volume restore{arguments}"))
        .ok();
    servers
        .on("node2", "service exec s/db cat /d/row")
        .ok()
        .prints("good");
    assert!(!servers.on("node2", "doctor").stdout.contains("may be bad"));
}

#[test]
fn the_newer_rows_of_an_old_worker_are_offered_to_the_restored_cluster() {
    let Some(servers) = Servers::start(3) else {
        return;
    };
    servers.on("node1", "cluster init").ok();
    servers.join("node2", "node1");
    let db = idle("'data:/d'").replace(
        "deploy: {",
        "deploy: {placement: {constraints: [node.hostname != node1]}, ",
    );
    servers.deploy(
        "s",
        &format!("services: {{db: {db}}}\nvolumes: {{data: {{x-backup: {{BACKUP}}}}}}"),
    );
    servers.back_up("s_data");
    servers.on("node1", "cluster backup REPO").ok();
    servers.on("node1", "service exec s/db touch /d/newer").ok();
    servers.cluster.lab("kill", "node1").ok();

    servers
        .on("node3", "cluster restore REPO --old-nodes forget")
        .ok();
    servers
        .on("node2", "cluster leave --force --without-volumes")
        .ok();
    servers.join("node2", "node3");
    servers.cluster.eventually("the copy is offered", || {
        servers
            .on("node3", "doctor")
            .stdout
            .find("node2 may have changes that the volume lacks")
    });
    let found = servers
        .cluster
        .sh("node2", "find $MINI_DATA_ROOT -name newer");
    found.ok().has("diverged");
}
