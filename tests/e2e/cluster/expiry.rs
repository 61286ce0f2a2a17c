//! Nodes that were off until their certificates had expired.

use std::thread::sleep;
use std::time::Duration;

use tests::Cluster;

use super::identity::{join, token};

const MANAGER: &str = "10.66.0.11";
const LIFE: Duration = Duration::from_secs(30);

#[test]
fn a_cluster_comes_back_after_its_certificates_have_expired() {
    let cluster = tests::cluster!(1, 2);
    cluster.create_config("node1", "before").ok();
    let id = cluster.node_field("node1", "node2", "ID");
    shorten_certificates(&cluster);

    let all = ["node2", "node3", "node1"];
    on_each(&cluster, "kill", &all);
    sleep(LIFE);
    on_each(&cluster, "start", &all);

    wait_until_connected(&cluster, "node1");
    assert_eq!(cluster.configs("node1"), ["before"]);
    for node in ["node1", "node2"] {
        wait_for_words(
            &cluster,
            node,
            "doctor",
            "minictl cluster join-token worker",
        );
    }

    // The expired key is not enough, and a removed node stays out.
    let old_token = token(&cluster, "worker");
    cluster
        .on("node1", "cluster join-token --rotate worker")
        .ok();
    cluster.on("node1", "node rm --force node3").ok();
    let token = token(&cluster, "worker");
    join(&cluster, "node2", &old_token, MANAGER).refused(1, &["no longer valid"]);
    join(&cluster, "node3", &token, MANAGER).refused(1, &["was removed"]);

    join(&cluster, "node2", &token, MANAGER).ok().has("is back");
    assert_eq!(cluster.node_field("node1", "node2", "ID"), id);
    assert_eq!(cluster.node_field("node1", "node2", "Status"), "Ready");
}

#[test]
fn locked_managers_come_back_in_the_middle_of_a_rotation() {
    let cluster = tests::cluster!(3, 1);
    cluster.on("node1", "cluster update --autolock=true").ok();
    let key = cluster.on("node1", "cluster unlock-key -q").ok().text();
    shorten_certificates(&cluster);

    on_each(&cluster, "kill", &["node4", "node3"]);
    cluster.on("node1", "cluster ca --rotate -d").ok();
    on_each(&cluster, "kill", &["node2", "node1"]);
    sleep(LIFE);

    // The first two disagree about the root, and the third finds a cluster that runs.
    for nodes in [&["node1", "node3"][..], &["node2"]] {
        on_each(&cluster, "start", nodes);
        for node in nodes {
            cluster
                .sh(node, &format!("echo {key} | minictl cluster unlock"))
                .ok();
        }
        for node in nodes {
            wait_until_connected(&cluster, node);
        }
    }
    cluster.eventually("the old root is gone", || {
        let roots = cluster.on("node1", "cluster ca").stdout;
        (roots.matches("BEGIN CERTIFICATE").count() == 1).then_some(())
    });

    cluster.lab("start", "node4").ok();
    join(&cluster, "node4", &token(&cluster, "worker"), MANAGER).ok();
    assert_eq!(cluster.nodes("node1").len(), 4);
}

#[test]
fn suspended_managers_come_back_and_a_removed_one_does_not() {
    let cluster = tests::cluster!(3, 0);
    shorten_certificates(&cluster);
    cluster.lab("kill", "node3").ok();
    cluster.eventually("node3 is removed", || {
        cluster.on("node1", "node demote node3");
        (cluster.on("node1", "node rm --force node3").code == 0).then_some(())
    });

    on_each(&cluster, "pause", &["node1", "node2"]);
    sleep(LIFE);
    on_each(&cluster, "unpause", &["node1", "node2"]);
    cluster.lab("start", "node3").ok();

    cluster.eventually("the managers accept a change", || {
        (cluster
            .on("node1", "node update --label-add a=b node2")
            .code
            == 0)
            .then_some(())
    });
    wait_for_words(&cluster, "node3", "info", "removed from the cluster");
}

/// Gives every node a certificate that lasts for [`LIFE`].
fn shorten_certificates(cluster: &Cluster) {
    let update = format!("minictl cluster update --cert-expiry {}s", LIFE.as_secs());
    cluster.sh("node1", &update).ok();
    cluster.on("node1", "cluster ca --rotate").ok();
}

fn on_each(cluster: &Cluster, verb: &str, nodes: &[&str]) {
    for node in nodes {
        cluster.lab(verb, *node).ok();
    }
}

fn wait_until_connected(cluster: &Cluster, node: &str) {
    let state = "info --format '<{{.Swarm.LocalNodeState}}{{.Swarm.Error}}>'";
    wait_for_words(cluster, node, state, "<active>");
}

fn wait_for_words(cluster: &Cluster, node: &str, command: &str, words: &str) {
    cluster.eventually(&format!("`{command}` on {node} says {words}"), || {
        cluster
            .on(node, command)
            .stdout
            .contains(words)
            .then_some(())
    });
}
