//! Managers that start from an older image of a disk.

use tests::Cluster;

use super::identity::{join, token};

const TOLERANT: &str = "tolerates the loss of 1";

fn take_image(cluster: &Cluster, node: &str) {
    let image = cluster.host().path("disk-image");
    cluster.lab("kill", node).ok();
    cluster
        .sh(
            node,
            &format!("cp -a $MINI_DATA_ROOT/cluster {}", image.display()),
        )
        .ok();
    cluster.lab("start", node).ok();
}

fn start_from_image(cluster: &Cluster, node: &str) {
    let image = cluster.host().path("disk-image");
    cluster.lab("kill", node).ok();
    let script = format!(
        "rm -rf ${{MINI_DATA_ROOT:?}}/cluster; cp -a {} $MINI_DATA_ROOT/cluster",
        image.display()
    );
    cluster.sh(node, &script).ok();
    cluster.lab("start", node).ok();
}

fn wait_for_info(cluster: &Cluster, node: &str, text: &str) {
    cluster.eventually(text, || {
        cluster.on(node, "info").stdout.contains(text).then_some(())
    });
}

#[test]
fn a_manager_with_an_older_disk_catches_up() {
    let cluster = tests::cluster!(3, 0);
    take_image(&cluster, "node3");
    cluster.wait_for_status("node1", TOLERANT);
    // Without node2, this change needs node3, which then forgets it.
    cluster.lab("kill", "node2").ok();
    cluster.create_config("node1", "before").ok();
    cluster.lab("start", "node2").ok();
    cluster.wait_for_status("node1", TOLERANT);

    start_from_image(&cluster, "node3");
    cluster.wait_for_status("node1", TOLERANT);
    cluster.lab("kill", "node2").ok();
    cluster.create_config("node1", "later").ok();
    assert_eq!(cluster.configs("node3"), ["before", "later"]);
    assert!(!cluster.log("node1").contains("had to stop"));
}

#[test]
fn a_manager_keeps_the_changes_that_a_majority_has_forgotten() {
    let cluster = tests::cluster!(3, 0);
    take_image(&cluster, "node2");
    cluster.wait_for_status("node1", TOLERANT);
    cluster.lab("kill", "node3").ok();
    cluster.create_config("node1", "kept").ok();
    cluster.sh("node1", "sleep 2").ok();
    cluster.lab("kill", "node1").ok();

    start_from_image(&cluster, "node2");
    cluster.lab("start", "node3").ok();
    cluster.eventually("the other two have a leader", || {
        (cluster.on("node2", "config ls").code == 0).then_some(())
    });
    assert!(cluster.configs("node2").is_empty());

    cluster.lab("start", "node1").ok();
    wait_for_info(&cluster, "node1", "that the other managers have lost");
    cluster
        .on("node1", "doctor")
        .code(1)
        .has("--force-new-cluster");
    cluster.eventually("the others name it", || {
        let listed = cluster.on("node2", "doctor");
        (listed.code == 1 && listed.stdout.contains("node1")).then_some(())
    });

    for node in ["node2", "node3"] {
        cluster.lab("kill", node).ok();
    }
    cluster.on("node1", "cluster init --force-new-cluster").ok();
    assert_eq!(cluster.configs("node1"), ["kept"]);
}

#[test]
fn a_manager_keeps_the_changes_that_a_forced_cluster_lacks() {
    let cluster = tests::cluster!(3, 0);
    cluster.wait_for_status("node1", TOLERANT);
    cluster.lab("kill", "node3").ok();
    cluster.create_config("node1", "kept").ok();
    cluster.lab("kill", "node1 node2").ok();

    cluster.lab("start", "node3").ok();
    cluster.on("node3", "cluster init --force-new-cluster").ok();
    assert!(cluster.configs("node3").is_empty());

    cluster.lab("start", "node1").ok();
    cluster.eventually("doctor names the changes", || {
        let listed = cluster.on("node3", "doctor").stdout;
        listed.find("have changes from its time as a manager")
    });
    wait_for_info(&cluster, "node1", "have changes from its time as a manager");

    cluster.lab("kill", "node3").ok();
    cluster.on("node1", "cluster init --force-new-cluster").ok();
    assert_eq!(cluster.configs("node1"), ["kept"]);
}

#[test]
fn a_manager_from_the_time_when_it_was_alone_runs_no_second_cluster() {
    let Some(cluster) = Cluster::unjoined_hosts(3) else {
        return;
    };
    cluster.on("node1", "cluster init").ok();
    let token = token(&cluster, "manager");
    take_image(&cluster, "node1");
    for node in ["node2", "node3"] {
        join(&cluster, node, &token, "10.66.0.11").ok();
    }
    cluster.create_config("node1", "kept").ok();

    // It has elected itself before the others reach it.
    for node in ["node2", "node3"] {
        cluster.lab("pause", node).ok();
    }
    start_from_image(&cluster, "node1");
    cluster.create_config("node1", "stray").ok();
    for node in ["node2", "node3"] {
        cluster.lab("unpause", node).ok();
    }
    wait_for_info(&cluster, "node1", "would run a second cluster");
    cluster.wait_for_status("node2", "no further manager may fail");
    cluster.eventually("doctor names it", || {
        cluster
            .on("node2", "doctor")
            .stdout
            .contains("node1")
            .then_some(())
    });
    assert!(!cluster.log("node2").contains("stops its tasks"));

    cluster.on("node1", "cluster leave --force").ok();
    cluster.on("node2", "node demote node1").ok();
    cluster.eventually("it has left the group and is removed", || {
        (cluster.on("node2", "node rm --force node1").code == 0).then_some(())
    });
    join(&cluster, "node1", &token, "10.66.0.12").ok();
    cluster.wait_for_status("node2", TOLERANT);
    assert_eq!(cluster.configs("node1"), ["kept"]);
}

#[test]
fn a_clone_of_a_manager_does_not_take_its_place() {
    let Some(cluster) = Cluster::unjoined_hosts(4) else {
        return;
    };
    cluster.on("node1", "cluster init").ok();
    for node in ["node2", "node3"] {
        join(&cluster, node, &token(&cluster, "manager"), "10.66.0.11").ok();
        cluster.wait_until_ready("node1", node);
    }
    take_image(&cluster, "node3");
    cluster.wait_for_status("node1", TOLERANT);

    start_from_image(&cluster, "node4");
    cluster.eventually("doctor names the clone", || {
        cluster
            .on("node1", "doctor")
            .stdout
            .find("has a clone at 10.66.0.14")
    });

    // It stays out when it restarts while the original doesn't answer.
    cluster.lab("kill", "node3 node4").ok();
    cluster.lab("start", "node4").ok();
    wait_for_info(&cluster, "node4", "uses the identity of this node");
    cluster.sh("node4", "ss -Hltn sport = :2377").prints("");

    cluster.lab("start", "node3").ok();
    cluster.wait_for_status("node1", TOLERANT);
    cluster.on("node4", "cluster leave --force").ok();
    cluster
        .on("node1", "cluster status")
        .has("10.66.0.13:2377")
        .has(TOLERANT);
}
