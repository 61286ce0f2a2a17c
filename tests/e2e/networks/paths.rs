//! Paths between nodes that answer each other, but lose the packets of tasks.

use tests::Host;
use tests::cluster::Cluster;
use tests::cluster_registry::BUSYBOX;
use tests::cluster_with_client::ClusterWithClient;
use tests::sshd::SshLab;

testkit::module_settings!(tier = ci);

/// Drops packets on their way into a node, before any of its firewalls could accept them.
fn drop_at(cluster: &Cluster, node: &str, packets: &str) {
    let chain = "add chain ip provider in { type filter hook prerouting priority -500; }";
    let rules = format!(
        "add table ip provider; {chain}; add rule ip provider in iifname eth0 {packets} drop"
    );
    cluster.sh(node, &format!("nft '{rules}'")).ok();
}

fn wait_for_problem(cluster: &Cluster, words: &str) {
    cluster.eventually(&format!("doctor says: {words}"), || {
        let doctor = cluster.on("node1", "doctor").stdout;
        let line = doctor.split_whitespace().collect::<Vec<_>>().join(" ");
        line.contains(words).then_some(())
    });
}

fn heal(cluster: &Cluster, node: &str) {
    cluster.sh(node, "nft delete table ip provider").ok();
    cluster.eventually("no node has a problem", || {
        let problems = cluster.on("node1", "node ls --format {{.Problems}}").ok();
        problems.text().is_empty().then_some(())
    });
}

#[testkit::settings(tier = release)]
#[test]
fn a_broken_path_is_named_and_avoided() {
    let cluster = tests::cluster_with_client!(1, 2);
    // No network exists yet.
    drop_at(&cluster, "node3", "udp dport 4789");
    wait_for_problem(
        &cluster,
        "the packets of tasks from node1 don't reach port 4789/udp of node3",
    );
    heal(&cluster, "node3");

    cluster.serve(
        "web",
        "graceful",
        "--replicas 3 --replicas-max-per-node 1 -p 3001:80",
    );
    drop_at(&cluster, "node3", "udp dport 4789");
    wait_for_problem(
        &cluster,
        "the packets of tasks from node2 don't reach port 4789/udp of node3",
    );
    all_nodes_answer(&cluster);
    cluster.serve("later", "graceful", "--replicas 3 -p 3002:80");
    assert!(
        cluster
            .tasks("later")
            .iter()
            .all(|(node, _)| node != "node3")
    );
    // A task that has no other place still runs there.
    cluster.serve(
        "bound",
        "graceful",
        "--constraint node.hostname==node3 -p 3003:80",
    );
    heal(&cluster, "node3");

    drop_at(&cluster, "node2", "ip saddr 10.66.0.11 ip length > 1400");
    wait_for_problem(
        &cluster,
        "from node1 reach node2 only up to a size of 1350 bytes",
    );
    heal(&cluster, "node2");

    drop_at(&cluster, "node2", "tcp dport 7949");
    wait_for_problem(
        &cluster,
        "connections from node3 don't reach port 7949/tcp of node2",
    );
    heal(&cluster, "node2");
}

#[testkit::settings(tier = release)]
#[test]
fn node_add_reports_success_only_when_the_paths_work() {
    let Some(cluster) = Cluster::unjoined_hosts(3) else {
        return;
    };
    let servers = [("node1", "10.66.0.11"), ("node2", "10.66.0.12")];
    let lab = SshLab::start(&cluster, "node3", &servers);
    drop_at(&cluster, "node2", "udp dport 4789");
    let add = "minictl node add ssh://root@node2";
    lab.laptop(add).refused(
        1,
        &[
            "doesn't work yet",
            "from node1 don't reach port 4789/udp of node2",
        ],
    );
    cluster.sh("node2", "nft delete table ip provider").ok();
    lab.laptop(add).ok().has("Node node2 is a worker");
}

/// Waits until no node sends requests over a broken path any more.
fn all_nodes_answer(cluster: &ClusterWithClient) {
    for node in ["node1", "node2", "node3"] {
        let url = format!("http://{}:3001/", cluster.address(node));
        let script = format!("for i in $(seq 30); do curl -sf -m 1 {url} || exit; done");
        cluster.eventually(&format!("{node} answers every request"), || {
            (cluster.sh(&cluster.client, &script).code == 0).then_some(())
        });
    }
}

#[test]
fn without_wireguard_public_nodes_are_refused_until_clear_text_is_accepted() {
    let Some(host) = Host::start() else {
        return;
    };
    let mut cluster = Cluster::up_on(host, 2, 0, &["--no-cluster", "--subnet", "203.0.113.0/24"]);
    cluster.registry(&["node2"]);
    cluster.on("node1", "cluster init").ok();
    let token = cluster.on("node1", "cluster join-token -q worker").ok();
    let join = |options: &str| {
        cluster.on(
            "node2",
            format!(
                "cluster join {options} --token {} 203.0.113.11",
                token.text()
            ),
        )
    };
    // With WireGuard there is no clear text, which the virtual machines check.
    if cluster.sh("node1", "ip link add test type wireguard").code == 0 {
        join("").ok();
        return;
    }

    let accept = "cluster update --encrypt-public=false";
    for options in ["", "--advertise-addr eth0"] {
        join(options).refused(1, &["node2 has no WireGuard", accept]);
    }
    assert_eq!(cluster.nodes("node1").len(), 1);
    cluster.on("node1", accept).ok();
    join("").ok();
    let create = format!(
        "service create -q --update-monitor 100ms --name web --constraint node.hostname==node2 -p 3001:80 --init {BUSYBOX} httpd -f -h /etc"
    );
    cluster.on("node1", create).ok();
    let answers = || {
        cluster
            .sh("node1", "curl -sf -m 2 http://127.0.0.1:3001/passwd")
            .code
            == 0
    };
    cluster.eventually("the task answers", || answers().then_some(()));

    // Nodes that are members already don't fall back to clear text.
    cluster
        .on("node1", "cluster update --encrypt-public=true")
        .refused(0, &["node2 has no WireGuard"]);
    wait_for_problem(
        &cluster,
        "can't cross public addresses, such as those to node2",
    );
    cluster.eventually("nothing crosses", || (!answers()).then_some(()));
    cluster.on("node1", accept).ok();
    cluster.eventually("the task answers again, and no node has a problem", || {
        let problems = cluster.on("node1", "node ls --format {{.Problems}}").ok();
        (answers() && problems.text().is_empty()).then_some(())
    });
}
