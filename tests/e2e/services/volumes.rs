//! Moves, replicas and backups of a database under write load. The decisions have their tests in
//! the simulation.

use tests::Running;
use tests::databases::{LedgerCluster, set_up};

fn assert_no_volumes(lab: &LedgerCluster, node: &str) {
    let is_empty = || lab.volumes_of(node).read_dir().unwrap().next().is_none();
    lab.cluster
        .eventually(&format!("nothing is left on {node}"), || {
            is_empty().then_some(())
        });
}

#[testkit::settings(tier = ci)]
#[test]
fn a_move_and_a_drain_lose_no_commit() {
    let Some(mut lab) = LedgerCluster::start(1, 2) else {
        return;
    };
    lab.deploy("postgres", "", "");
    let first = lab.home();
    let second = lab.others().remove(0);
    lab.minictl("volume move s_data node1")
        .refused(1, &["node1 can't run s/db.1"]);
    lab.minictl("volume failover s_data")
        .refused(1, &["is not down"]);
    lab.minictl(&format!("volume rm --node {first} s_data"))
        .refused(1, &["s/db.1 uses it"]);

    let moves = ["s_data", "s_other"].map(|name| {
        lab.cluster
            .spawn("node1", ["volume", "move", name, &second])
    });
    let codes = moves.map(|running| running.wait().code);
    assert_eq!(
        codes.iter().sum::<i32>(),
        1,
        "exactly one of two moves is refused"
    );
    lab.check(false);
    lab.cluster
        .on(&second, "volume ls -q")
        .ok()
        .prints("s_data\ns_other");
    assert_no_volumes(&lab, &first);

    let mut drain = lab.cluster.spawn("node1", ["node", "drain", &second]);
    while !drain.has_ended() {
        lab.cluster.on(&first, "volume prune -af").ok();
    }
    drain.wait().ok();
    lab.check(false);
    lab.minictl("service scale s/db=0").ok();
    lab.cluster.on(&first, "container prune -f").ok();
    lab.cluster.on(&first, "volume prune -af").ok();
    lab.cluster
        .on(&first, "volume ls -q")
        .ok()
        .prints("s_data\ns_other");
    assert_no_volumes(&lab, &second);
    lab.minictl("stack down s").ok();
    lab.minictl("volume ls").ok().has("no service uses it");
    lab.cluster.eventually("the volumes are removed", || {
        for name in ["s_data", "s_other"] {
            lab.minictl(&format!("volume rm --node {first} {name}"));
        }
        (lab.minictl("volume ls").ok().lines().len() == 1).then_some(())
    });
    assert_no_volumes(&lab, &first);
}

#[testkit::settings(tier = release)]
#[test]
fn a_drain_that_fails_leaves_the_task_running_on_its_data() {
    let Some(mut lab) = LedgerCluster::start(1, 2) else {
        return;
    };
    lab.deploy("sqlite", "", "");
    let first = lab.home();
    let second = lab.others().remove(0);
    let drain = format!("node drain {first}");
    let disk = lab.volumes_of(&second).display().to_string();

    lab.minictl("service exec s/db dd if=/dev/urandom of=/other/large bs=1M count=20")
        .ok();
    lab.cluster
        .sh(&second, &format!("mount -t tmpfs -o size=10m tmpfs {disk}"))
        .ok();
    lab.minictl(&drain)
        .refused(1, &["too full", "is not empty"]);
    lab.minictl("doctor")
        .code(1)
        .has(&format!("volume s_data stays on {first}"));
    lab.cluster.sh(&second, &format!("umount -l {disk}")).ok();

    lab.minictl(&format!("service exec s/db touch /other/not-{second}"))
        .ok();
    lab.minictl(&drain)
        .refused(1, &["does not start", "moving back"]);
    lab.check(false);
    assert_eq!(lab.home(), first);
    assert_no_volumes(&lab, &second);

    lab.minictl(&format!("service exec s/db rm /other/not-{second}"))
        .ok();
    lab.minictl(&drain).ok();
    lab.check(false);
}

/// Checks a failover after the first writer's daemon is killed, so that only the lease can stop
/// that writer.
#[testkit::settings(tier = release)]
#[test]
fn a_failover_has_one_writer_and_skips_a_damaged_copy() {
    let Some(mut lab) = LedgerCluster::start(1, 3) else {
        return;
    };
    lab.deploy(
        "lmdb",
        "x-replicate: {extra-copies: 2, every: 1s, failover: {max-age: 1h}}",
        "",
    );
    let lost = lab.home();
    let mut others = lab.others();
    lab.wait_for_copies(&others);
    lab.cluster.lab("kill", [&*lost]).ok();
    lab.wait_for("the node is down", |row| {
        row["Status"] == "its node is down"
    });
    // The last round may have reached only one node, and only the newest copy can take over.
    others.sort_by_cached_key(|node| {
        let info = format!(
            "cat {}/_replica-*/copy.json | grep -o 'taken_ms[^,]*'",
            lab.volumes_of(node).display()
        );
        std::cmp::Reverse(lab.cluster.host().sh(&info).ok().text())
    });

    lab.minictl(&format!("node rm --allow-duplicate-tasks {lost}"))
        .refused(1, &["leases"]);

    let damage = format!(
        "for copy in {}/_replica-*; do touch $copy/_data/stray; done",
        lab.volumes_of(&others[0]).display()
    );
    lab.cluster.host().sh(&damage).ok();
    lab.minictl(&format!("volume failover s_data {}", others[0]))
        .refused(1, &["damaged"]);
    lab.wait_for("it fails over", |row| row["Node"] == *others[1]);
    assert!(lab.check(true) > 0);

    lab.cluster.lab("start", [&*lost]).ok();
    lab.wait_for_copies(&[lost.clone(), others[0].clone()]);
    lab.minictl("doctor")
        .code(1)
        .has(&format!("{lost} may have changes that the volume lacks"));
    lab.check(false);
    let newer = lab
        .minictl("volume snapshots --format {{.Name}} s_data")
        .ok()
        .text();
    lab.minictl(&format!("volume restore --all s_data {newer}"))
        .ok()
        .has(&lost);
    lab.check(true);
    lab.wait_for("the replaced files are kept", |_| {
        lab.minictl("volume snapshots s_other")
            .stdout
            .contains("before-restore")
    });
}

#[test]
fn a_manual_failover_shows_the_age_of_the_copy() {
    let Some(lab) = LedgerCluster::start(1, 2) else {
        return;
    };
    lab.deploy("mariadb", "x-replicate: {every: 1s}", "");
    lab.minictl("service exec s/db touch /other/file").ok();
    let lost = lab.home();
    let others = lab.others();
    let copied = format!(
        "ls {}/_replica-*/_data/file",
        lab.volumes_of(&others[0]).display()
    );
    lab.wait_for("the file is copied", |_| {
        lab.cluster.host().sh(&copied).code == 0
    });
    lab.wait_for_copies(&others);
    lab.cluster.lab("partition", [&*lost]).ok();
    lab.wait_for("the node is down", |row| {
        row["Status"] == "its node is down"
    });
    lab.minictl("why s/db")
        .has("minictl volume failover s_data");
    lab.minictl("volume failover s_data")
        .refused(0, &["still runs there"])
        .has("old: changes after");
    lab.minictl("service exec s/db ls /other")
        .ok()
        .prints("file");
}

/// Serves the bucket `backups` from a directory, on node1.
fn s3(lab: &LedgerCluster, directory: &std::path::Path) -> Running {
    let users = r#"{"identities": [{"name": "a", "credentials": [{"accessKey": "id", "secretKey": "key"}], "actions": ["Admin"]}]}"#;
    let mut command = lab.cluster.command("node1", &set_up("s3"));
    command
        .args([
            "server",
            "-s3",
            "-ip=10.66.0.11",
            "-volume.max=100",
            "-master.volumeSizeLimitMB=64",
            "-volume.preStopSeconds=0",
            "-dir",
        ])
        .arg(directory);
    command
        .arg("-s3.config")
        .arg(lab.cluster.host().write_file("users.json", users));
    let server = Running::start(command);
    lab.cluster.eventually("S3 stores files", || {
        let script =
            "curl -fsF file=@/etc/passwd 10.66.0.11:8888/buckets/backups/; curl -s 10.66.0.11:8333";
        (lab.cluster.sh("node1", script).code == 0).then_some(())
    });
    server
}

#[test]
fn a_new_cluster_restores_from_s3_with_the_compose_file_and_the_password() {
    const SECRET: &str = "RESTIC_PASSWORD=word\nAWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=key";
    let policy = |schedule| {
        format!(
            "x-backup: {{repo: 's3:http://10.66.0.11:8333/backups', schedule: '{schedule}', secret: keys, without: [/other]}}"
        )
    };
    let Some(old) = LedgerCluster::start(1, 1) else {
        return;
    };
    let bucket = tempfile::tempdir().unwrap();
    let server = s3(&old, bucket.path());
    old.deploy("sqlite", &policy("* * * * *"), SECRET);
    old.wait_for("the schedule makes a backup", |row| {
        row["Backup"] != "none yet"
    });
    old.deploy("sqlite", &policy("0 0 1 1 *"), SECRET);
    old.wait_for("no backup runs", |row| row["Status"] == "in use");

    // The server fails after 6 MB.
    old.minictl("service exec s/db dd if=/dev/urandom of=/data/large bs=1M count=12")
        .ok();
    let rule = "tcp dport 8333 quota over 6 mbytes reject with tcp reset";
    old.cluster
        .sh(
            "node1",
            &format!(
                "nft 'table ip s3 {{ chain in {{ type filter hook input priority 0; {rule}; }}; }}'"
            ),
        )
        .ok();
    old.minictl("volume backup s_data")
        .refused(1, &["backups/s_data"]);
    for view in ["doctor", "why s/db", "ui"] {
        old.minictl(view).has("its backup has failed");
    }
    old.cluster.sh("node1", "nft delete table ip s3").ok();
    let rows = old.entries().last().unwrap().row;
    old.minictl("volume backup s_data").ok();
    old.minictl("why s/db").has("no problem");
    let restic = "restic --no-cache -r s3:http://10.66.0.11:8333/backups/s_data";
    old.cluster
        .sh(
            "node1",
            &format!(
                "export {}; {restic} check --read-data",
                SECRET.replace('\n', " ")
            ),
        )
        .ok();
    drop((old, server));

    let new = LedgerCluster::start(1, 1).unwrap();
    let _server = s3(&new, bucket.path());
    new.deploy(
        "sqlite",
        &policy("0 0 1 1 *"),
        &SECRET.replace("word", "wrong"),
    );
    new.minictl("volume restore --at latest s_data")
        .refused(1, &["wrong password"]);
    new.deploy("sqlite", &policy("0 0 1 1 *"), SECRET);
    new.minictl("volume backups s_data")
        .ok()
        .has("another volume");
    new.minictl("volume restore --at latest s_data").ok();
    assert!(
        new.entries()
            .iter()
            .rfind(|entry| entry.is_start)
            .unwrap()
            .row
            >= rows
    );
    new.minictl("service exec s/db test -s /data/large").ok();
    new.minictl("volume backup s_data")
        .refused(1, &["--take-over"]);
    new.minictl("volume backup --take-over s_data").ok();
    new.minictl("volume verify s_data").ok();
}

#[testkit::settings(tier = release)]
#[test]
fn a_backup_that_cannot_work_is_reported_before_it_is_due() {
    let Some(lab) = LedgerCluster::start(1, 2) else {
        return;
    };
    let directory = lab.cluster.host().path("backups");
    let policy = format!(
        "x-backup: {{repo: {}, schedule: '@yearly', keep: {{daily: 1}}, secret: keys, without: [/other]}}",
        directory.display()
    );
    lab.deploy("sqlite", &policy, "RESTIC_PASSWORD=word");
    lab.wait_for("the directory is missed", |row| row["Problems"] != "");
    std::fs::create_dir(directory).unwrap();

    let home = lab.home();
    lab.minictl("service scale s/db=2").ok();
    lab.wait_for("the second volume is reported", |_| {
        lab.minictl("volume ls")
            .stderr
            .contains("neither replicated nor backed up")
    });
    for _ in 0..3 {
        lab.minictl(&format!("volume backup --node {home} s_data"))
            .ok();
    }
    let listed = lab
        .minictl(&format!("volume backups --node {home} s_data"))
        .ok();
    assert_eq!(listed.stdout.matches("this volume").count(), 3, "{listed}");
}
