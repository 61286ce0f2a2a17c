//! The past events of a cluster.

use tests::Cluster;
use tests::cluster_registry::BUSYBOX;

use crate::services::kit::create;

testkit::module_settings!(tier = ci);

#[testkit::settings(tier = release)]
#[test]
fn events_outlive_their_service_a_restart_and_the_manager_that_saw_them() {
    let Some(mut cluster) = Cluster::start_with_options(1, 1, "node1", "--snapshot-every 10")
    else {
        return;
    };
    cluster.registry(&["node1"]);
    let flags = "--init -e KEY=swordfish --constraint node.hostname==node1";
    create(&cluster, "web", flags, &[BUSYBOX, "sleep", "999"]).ok();
    cluster.on("node1", "service rm web").ok();
    let past = |node| {
        cluster
            .on(
                node,
                "events --since 2d --until 0s -f type=service -f type=task",
            )
            .ok()
    };
    let before = cluster.eventually("the service is gone", || {
        Some(past("node1")).filter(|output| output.stdout.contains("service remove web"))
    });
    let before = before.has("task update web.1 (running on node1").stdout;
    // Afterwards, a snapshot has replaced these entries of the log.
    cluster
        .sh(
            "node1",
            "for n in $(seq 280); do echo x | minictl config create c$n -; done",
        )
        .ok();
    let check = |node| {
        let after = past(node);
        assert_eq!((&after.stdout, &*after.stderr), (&before, ""));
    };
    cluster.lab("kill", "node1").ok();
    cluster.lab("start", "node1").ok();
    cluster.wait_until_ready("node1", "node2");
    check("node1");

    let journal = "$MINI_DATA_ROOT/cluster/raft/events";

    let size = |node| {
        cluster
            .sh(node, &format!("cat {journal}/* | wc -c"))
            .text()
            .parse::<u64>()
            .unwrap()
    };
    let copied = size("node1");
    cluster.on("node1", "node promote node2").ok();
    cluster.eventually("the journal is copied", || {
        (size("node2") >= copied).then_some(())
    });
    cluster.on("node2", "node demote node1").ok();
    cluster.eventually("node2 leads", || {
        (cluster.leader("node2") == "node2").then_some(())
    });
    check("node2");
    cluster
        .on("node2", "events --since 0s --until 0s -f type=task")
        .ok()
        .prints("");
    cluster
        .sh("node2", &format!("grep -r swordfish {journal}"))
        .code(1);

    cluster.sh("node2", &format!("rm {journal}/*")).ok();
    assert!(past("node2").stderr.contains("no longer has some events"));
}
