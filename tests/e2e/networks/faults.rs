//! Failures of tasks, daemons, hosts and networks.

use std::time::Duration;

use tests::cluster_registry::BUSYBOX;
use tests::cluster_with_client::{ClusterWithClient, PORT};

#[test]
fn connections_go_to_other_tasks_when_one_is_killed() {
    let cluster = tests::cluster_with_client!(1, 2);
    cluster.serve(
        "web",
        "abrupt",
        "--replicas 6 -p 3001:80 --restart-delay 0s",
    );
    let mut load = cluster.load("--new-connections", &["node1", "node2", "node3"]);
    load.phase("killed");
    for round in 0..5 {
        let tasks = cluster.tasks("web");
        let (node, task) = &tasks[round % tasks.len()];
        let container = cluster
            .on(
                node,
                [
                    "ps",
                    "-q",
                    "--no-trunc",
                    "-f",
                    &format!("label=mini.task.id={task}"),
                ],
            )
            .ok()
            .text();
        cluster
            .on(node, ["kill", "-s", "KILL", container.trim()])
            .ok();
        cluster.wait_for_tasks("web", 6, "nobody");
    }
    for phase in load.end() {
        assert!(phase.requests > 0, "{phase:?}");
        let is_told = |reason| phase.reasons.contains(reason);
        assert!(!is_told("refused") && !is_told("unreachable"), "{phase:?}");
        assert!(!phase.reasons.contains("timed out"), "{phase:?}");
        // At most one request of each client fails for each killed task.
        assert!(phase.failed <= 5 * 12, "{phase:?}");
    }
}

#[test]
fn no_request_fails_when_daemons_and_leaders_restart() {
    let cluster = tests::cluster_with_client!(3, 0);
    cluster.serve("web", "graceful", "--replicas 3 -p 3001:80");
    let mut load = cluster.load("", &["node1", "node2", "node3"]);
    for node in ["node1", "node2", "node3"] {
        load.phase(node);
        // Kill only the daemon. Its containers and its settings in the kernel stay.
        let pid = cluster.pid(node);
        cluster.sh(node, &format!("kill -9 {pid}")).ok();
        std::thread::sleep(Duration::from_millis(500));
        cluster.lab("start", [node]).ok();
        let asked = if node == "node1" { "node2" } else { "node1" };
        cluster.wait_until_ready(asked, node);
    }
    load.phase("after");
    cluster.wait_for_tasks("web", 3, "nobody");
    cluster.on("node1", "service update -q --force web").ok();
    load.none_failed();
}

#[test]
fn a_dead_host_gets_no_connections_and_its_tasks_are_replaced() {
    let cluster = tests::cluster_with_client!(1, 2);
    cluster.serve(
        "web",
        "graceful",
        "--replicas 3 --replicas-max-per-node 2 -p 3001:80",
    );
    cluster.wait_for_tasks("web", 3, "nobody");
    let url = format!("http://{}:{PORT}/", cluster.address("node1"));
    cluster.lab("kill", ["node3"]).ok();
    cluster.wait_for_tasks("web", 3, "node3");
    for _ in 0..20 {
        cluster.get(&url).ok().has("web ");
    }
}

#[test]
fn a_reconnected_node_resolves_names_correctly_at_once() {
    let cluster = tests::cluster_with_client!(1, 2);
    cluster
        .on("node1", "cluster update --dispatcher-heartbeat 300ms")
        .ok();
    cluster.on("node1", "network create -d overlay shop").ok();
    for (name, node) in [("db", "node2"), ("web", "node3")] {
        let words = format!(
            "service create -q --name {name} --network shop --constraint node.hostname=={node} --update-monitor 100ms --init {BUSYBOX} sleep 1000"
        );
        cluster.on("node1", words.as_str()).ok();
    }
    let address = || {
        let format = "{{range .Addresses}}{{.Address}}{{end}}";
        let told = cluster
            .on("node1", ["inspect", "--type", "task", "-f", format, "db.1"])
            .ok();
        told.text().split('/').next().unwrap_or_default().to_owned()
    };
    // Ask on the node itself, which needs no manager for this.
    let looked_up = || {
        // A node that comes back replaces its task, so a container may be missing or end. The first
        // answer counts.
        let ask = "minictl exec $(minictl ps -q | head -n 1) sh -c 'nslookup -type=a tasks.db; echo asked'";
        let answer = cluster.eventually("a container on node3 asks", || {
            Some(cluster.sh("node3", ask).text()).filter(|answer| answer.ends_with("asked"))
        });
        let after_name = answer.lines().skip_while(|line| !line.starts_with("Name:"));
        let addresses = after_name.filter_map(|line| line.strip_prefix("Address: "));
        addresses.map(str::to_owned).collect::<Vec<String>>()
    };
    let before = address();
    assert_eq!(looked_up(), [before.as_str()]);
    cluster.lab("partition", "node3").ok();
    cluster.eventually("node3 is down", || {
        (cluster.node_field("node1", "node3", "Status") == "Down").then_some(())
    });
    cluster.on("node1", "service update -q --force db").ok();
    let after = address();
    assert_ne!(before, after);
    cluster.lab("heal", [""; 0]).ok();
    cluster.wait_until_ready("node1", "node3");
    assert_eq!(looked_up(), [after]);
}

#[test]
fn nodes_repair_their_network_and_updates_wait_for_them() {
    let cluster = tests::cluster_with_client!(1, 2);
    cluster.serve(
        "web",
        "graceful",
        "--replicas 2 -p 3001:80 --constraint node.hostname!=node3",
    );
    let url = format!("http://{}:{PORT}/", cluster.address("node1"));
    let answers = || (cluster.get(&url).code == 0).then_some(());
    cluster.eventually("it answers", answers);
    cluster.sh("node1", "nft flush table ip mini-cluster").ok();
    cluster.eventually("it answers after the table was flushed", answers);
    cluster
        .sh(
            "node1",
            "nft delete table ip mini-cluster; ip link del mini-vx",
        )
        .ok();
    cluster.eventually(
        "it answers after the table and the link were deleted",
        || {
            let script = format!(
                "for i in 1 2 3 4 5 6; do curl -sf -m 1 -o /dev/null {url} || exit 1; done"
            );
            (cluster.sh(&cluster.client, &script).code == 0).then_some(())
        },
    );

    // Another device gets the name that the node needs. Repeat it, because the daemon may create
    // its own device again in between.
    cluster
        .sh(
            "node3",
            "until ip link add mini-vx type bridge 2>/dev/null; do ip link del mini-vx; done",
        )
        .ok();
    cluster
        .on("node1", "service update -q -d --env-add VERSION=2 web")
        .ok();
    cluster.eventually("the update says which node it waits for", || {
        let message = cluster
            .on("node1", "service inspect -f {{.UpdateStatus.Message}} web")
            .ok()
            .text();
        message.contains("node3").then_some(())
    });
    cluster.sh("node3", "ip link del mini-vx").ok();
    cluster.eventually("it goes on", || {
        let state = cluster
            .on("node1", "service inspect -f {{.UpdateStatus.State}} web")
            .ok()
            .text();
        (state == "completed").then_some(())
    });
}

#[test]
fn without_managers_tasks_are_restarted_in_place_or_avoided() {
    let Some(cluster) = ClusterWithClient::start_with_default_timers(1, 2) else {
        return;
    };
    cluster
        .on("node1", "node update --availability drain node1")
        .ok();
    cluster.serve("single", "abrupt", "-p 3001:80 -p published=3002,target=80,mode=http --restart-delay 100ms --constraint node.hostname==node2");
    cluster.serve(
        "once",
        "abrupt",
        "--mode global -p 3003:80 --restart-condition none",
    );
    cluster.serve("both", "abrupt", "--mode global -p 3004:80");
    let before = cluster.tasks("single");
    let kill = |service: &str| {
        cluster
            .sh(
                "node2",
                &format!("minictl kill $(minictl ps -q -f name={service})"),
            )
            .ok()
    };
    let answers = |node: &str, port: u16| {
        let url = format!("http://{}:{port}/", cluster.address(node));
        // A connection that is sent to a dead task first takes at least a second.
        let script = format!(
            "for i in $(seq 20); do curl -sf --connect-timeout 0.9 -m 5 {url} || exit; done"
        );
        cluster.sh("node4", &script).code == 0
    };
    let wait_for = |node, port| {
        cluster.eventually(&format!("{node}:{port} always answers"), || {
            answers(node, port).then_some(())
        })
    };

    cluster.lab("kill", ["node1"]).ok();
    for _ in 0..2 {
        kill("single");
        for (node, port) in [("node2", 3001), ("node2", 3002), ("node3", 3001)] {
            wait_for(node, port);
        }
    }
    kill("once");
    wait_for("node3", 3003);
    cluster.lab("kill", ["node3"]).ok();
    wait_for("node2", 3004);
    // With managers, a silent node is avoided for only three seconds.
    std::thread::sleep(Duration::from_secs(4));
    wait_for("node2", 3004);
    cluster.on("node2", "ps -q -f name=once").ok().prints("");

    cluster.lab("start", ["node1"]).ok();
    cluster.eventually("node2 has reported", || {
        cluster.on("node1", "service ps once").stdout.find("137")
    });
    assert_eq!(cluster.tasks("single"), before);
    wait_for("node1", 3001);
}
