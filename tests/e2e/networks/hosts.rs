//! Hosts that were reinstalled, and hosts that use a published port.

use tests::cluster_registry::BUSYBOX;
use tests::cluster_with_client::{ClusterWithClient, PORT};

fn answers(cluster: &ClusterWithClient, port: u16, nodes: &[&str]) {
    for address in nodes {
        let url = format!("http://{address}:{port}/");
        cluster.eventually(&format!("{url} leads to every task"), || {
            // Tasks are chosen at random, so send many requests.
            let script = format!(
                "for i in 1 2 3 4 5 6 7 8 9 10; do curl -sf -m 1 {url} >/dev/null || exit 1; done"
            );
            (cluster.sh(&cluster.client, &script).code == 0).then_some(())
        });
    }
}

#[test]
fn a_host_that_joined_again_is_reached_and_problems_of_nodes_are_reported() {
    let cluster = tests::cluster_with_client!(1, 2);
    let token = cluster
        .on("node1", "cluster join-token -q worker")
        .ok()
        .text();
    // The host was reinstalled and has the same address. Its old node still exists.
    cluster.lab("kill", ["node3"]).ok();
    cluster
        .sh(
            "node3",
            "rm -r $MINI_DATA_ROOT/cluster $MINI_RUN_ROOT/network",
        )
        .ok();
    cluster.lab("start", ["node3"]).ok();
    let manager = format!("{}:2377", cluster.address("node1"));
    cluster
        .on("node3", ["cluster", "join", "--token", &token, &manager])
        .ok();
    let old = cluster.eventually("its old node is down", || {
        let known = cluster.nodes("node1").into_iter();
        let mut known = known.filter(|node| node["Hostname"] == "node3");
        let old = known.find(|node| node["Status"] == "Down")?;
        Some(old["ID"].as_str()?.to_owned())
    });
    cluster.serve("web", "graceful", "--mode global -p 3001:80");
    let addresses = ["node1", "node2", "node3"].map(|node| cluster.address(node));
    answers(&cluster, PORT, &addresses.each_ref().map(String::as_str));
    let told = cluster.on("node1", "doctor").code(1);
    told.has("node3: is down, and its host has joined again");
    cluster.on("node1", ["node", "rm", &old]).ok();
    cluster.on("node1", "doctor").ok().has("No problems found");

    // If a node can't use one port, this is reported, and everything else works.
    let busy = format!("run -d --name busy -p 3003:80 {BUSYBOX} sleep 1000");
    cluster.on("node2", busy.as_str()).ok();
    let create = format!("service create -q --name late -p 3003:80 {BUSYBOX} sleep 1000");
    let taken = ["node2: port 3003/tcp is taken by"];
    cluster.on("node1", create.as_str()).refused(1, &taken);
    let listed = cluster.on("node1", "node ls").ok();
    assert!(listed.stderr.contains(taken[0]), "{listed}");
    cluster.on("node1", "doctor").code(1).has(taken[0]);
    cluster.on("node1", "service rm late").ok();
    cluster.on("node2", "rm -f busy").ok();
}
