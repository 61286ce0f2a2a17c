//! Recovery from a lost quorum and from a backup, and locked managers.

use tests::{Cluster, Running};

testkit::module_settings!(tier = ci);

#[testkit::settings(tier = release)]
#[test]
fn a_cluster_that_lost_its_quorum_can_be_forced_and_extended() {
    let cluster = tests::cluster!(3, 1);
    cluster.create_config("node2", "from-before").ok();
    cluster
        .on("node1", "node update --label-add a=b node4")
        .ok();
    cluster
        .on("node1", "cluster init --force-new-cluster")
        .refused(1, &["3 of the 3 managers answer", "node demote"]);
    cluster.lab("kill", "node2 node3").ok();
    cluster
        .on("node4", "cluster init --force-new-cluster")
        .refused(1, &["this node is a worker"]);
    cluster.on("node1", "cluster init --force-new-cluster").ok();
    assert_eq!(cluster.leader("node1"), "node1");
    assert_eq!(cluster.configs("node1"), ["from-before"]);
    cluster.wait_until_ready("node1", "node4");
    cluster
        .on("node1", "node inspect -f '{{.Spec.Labels.a}}' node4")
        .ok()
        .prints("b");
    cluster.on("node1", "cluster status").ok().has("1 manager");
    // The lost managers come back with old data and must join again.
    let token = cluster
        .on("node1", "cluster join-token -q manager")
        .ok()
        .text();
    for node in ["node2", "node3"] {
        cluster.on("node1", ["node", "rm", "--force", node]).ok();
        cluster.lab("start", node).ok();
        cluster.on(node, "cluster leave --force").ok();
        cluster
            .on(node, ["cluster", "join", "--token", &token, "10.66.0.11"])
            .ok();
    }
    cluster.wait_for_status("node3", "3 managers, quorum 2, tolerates the loss of 1");
    assert_eq!(cluster.configs("node3"), ["from-before"]);
}

#[test]
fn a_cluster_whose_managers_answer_but_commit_nothing_can_be_forced() {
    let cluster = tests::cluster!(2, 0);
    cluster.create_config("node1", "from-before").ok();
    let leader = cluster.leader("node1");
    let follower = if leader == "node1" { "node2" } else { "node1" };
    // The follower's disk hangs.
    let mut command = cluster.host().command("strace");
    command
        .args(["-f", "-e", "trace=fsync,fdatasync", "-e"])
        .arg("inject=fsync,fdatasync:delay_enter=600s")
        .args(["-p", &cluster.pid(follower).to_string()]);
    let hang = Running::start(command);
    cluster.eventually("strace has attached", || {
        hang.stderr().contains("attached").then_some(())
    });
    let _change = cluster.spawn(&leader, "network create -d overlay stuck");
    cluster.eventually("the status tells that the quorum is lost", || {
        (cluster.on(&leader, "cluster status").code == 1).then_some(())
    });
    cluster.on(&leader, "cluster init --force-new-cluster").ok();
    cluster.create_config(&leader, "new").ok();
    assert_eq!(cluster.configs(&leader), ["from-before", "new"]);
}

#[testkit::settings(tier = release)]
#[test]
fn a_manager_that_is_cut_off_can_be_forced_and_is_then_another_writer_of_backups() {
    let cluster = tests::cluster!(3, 0);
    let host = cluster.host();
    host.script("mkdir backups; echo RESTIC_PASSWORD=word >keys")
        .ok();
    let schedule = format!(
        "cluster backup --repo {} --secret-file {}",
        host.path("backups").display(),
        host.path("keys").display()
    );
    cluster.on("node1", schedule).ok();
    cluster.wait_for_status("node3", "tolerates the loss of 1");
    cluster.lab("partition", "node3").ok();
    cluster.eventually("node3 has no leader", || {
        (cluster.on("node3", "node ls").code != 0).then_some(())
    });
    cluster.on("node3", "cluster init --force-new-cluster").ok();
    cluster
        .on("node3", "cluster backup --now")
        .refused(1, &["another writer"]);
    cluster.leader("node1");
    cluster.on("node1", "cluster backup --now").ok();
}

#[testkit::settings(tier = release)]
#[test]
fn a_cluster_is_restored_from_a_backup_on_another_host() {
    let Some(cluster) = Cluster::unjoined_hosts(4) else {
        return;
    };
    cluster.on("node1", "cluster init").ok();
    let token = cluster
        .on("node1", "cluster join-token -q worker")
        .ok()
        .text();
    cluster.create_config("node1", "kept").ok();
    let file = cluster.host().path("cluster.backup");
    let file = file.display().to_string();
    cluster.on("node1", ["cluster", "backup", "-o", &file]).ok();
    cluster
        .on("node1", ["cluster", "restore", &file])
        .refused(1, &["belongs to the cluster"]);
    // An incomplete backup is refused and leaves nothing behind.
    cluster
        .sh("node2", &format!("head -c 500 {file} >{file}.half"))
        .ok();
    cluster
        .on("node2", ["cluster", "restore", &format!("{file}.half")])
        .refused(1, &["backup"]);
    cluster
        .on("node2", "info")
        .ok()
        .has("Cluster:            inactive");
    cluster.lab("kill", "node1").ok();
    cluster.on("node2", ["cluster", "restore", &file]).ok();
    assert_eq!(cluster.configs("node2"), ["kept"]);
    assert_eq!(cluster.node_field("node2", "node2", "Status"), "Ready");
    // The old manager would continue the old cluster, so nothing advises starting it.
    cluster.eventually("the old manager is down", || {
        (cluster.node_field("node2", "node1", "Status") == "Down").then_some(())
    });
    let advice = cluster.on("node2", "doctor").code(1);
    assert!(!advice.stdout.contains("start its minid"), "{advice}");
    advice.has("minictl cluster leave --force");
    let listed = cluster.on("node2", "doctor --format json").stdout;
    let listed: serde_json::Value = listed.parse().expect("JSON");
    cluster
        .sh("node2", listed[0]["Command"].as_str().expect("a command"))
        .ok();
    cluster.on("node2", "doctor").ok();
    cluster
        .on(
            "node3",
            ["cluster", "join", "--token", &token, "10.66.0.12"],
        )
        .ok();
    cluster.wait_until_ready("node2", "node3");
    cluster.create_config("node2", "goes-on").ok();
    // A restored cluster can be backed up and restored again.
    cluster.on("node2", ["cluster", "backup", "-o", &file]).ok();
    cluster.on("node4", ["cluster", "restore", &file]).ok();
    assert_eq!(cluster.configs("node4"), ["goes-on", "kept"]);
}

#[test]
fn a_locked_manager_needs_its_key_after_a_restart() {
    let cluster = tests::cluster!(3, 0);
    cluster.on("node1", "cluster update --autolock=true").ok();
    let key = |rotate: &[&str]| {
        let mut words = vec!["cluster", "unlock-key", "-q"];
        words.extend(rotate);
        cluster.on("node1", words).ok().text()
    };
    let first = key(&[]);
    assert!(first.starts_with("MINIKEY-1-"), "{first}");
    let sealed = || {
        let vault = cluster.sh("node3", "cat $MINI_DATA_ROOT/cluster/node.json");
        !vault.stdout.contains("PRIVATE KEY")
    };
    cluster.eventually("node3 has sealed its key", || sealed().then_some(()));
    cluster.lab("kill", "node3").ok();
    cluster.lab("start", "node3").ok();
    cluster
        .on("node3", "node ls")
        .refused(1, &["locked", "cluster unlock"]);
    cluster
        .on("node3", "info")
        .ok()
        .has("Cluster:            locked");
    let unlock = |key: &str| cluster.sh("node3", &format!("echo {key} | minictl cluster unlock"));
    let wrong = format!("MINIKEY-1-{}", "A".repeat(43));
    unlock(&wrong).refused(1, &["key"]);
    unlock("nonsense").refused(1, &["key"]);
    unlock(&first).ok();
    cluster.wait_until_ready("node1", "node3");
    let second = key(&["--rotate"]);
    assert_ne!(first, second);
    cluster.on("node1", "cluster update --autolock=false").ok();
    cluster.eventually("node3 is unsealed", || (!sealed()).then_some(()));
    cluster.lab("kill", "node3").ok();
    cluster.lab("start", "node3").ok();
    cluster.wait_until_ready("node1", "node3");
}
