//! A cluster from `cluster init` to `node rm`, with the commands that users know from Swarm.

use tests::Cluster;

testkit::module_settings!(tier = ci);

#[testkit::settings(tier = quick)]
#[test]
fn a_cluster_is_created_step_by_step_and_survives_its_leader() {
    let Some(cluster) = Cluster::unjoined_hosts(4) else {
        return;
    };
    cluster
        .on("node1", "node ls")
        .refused(1, &["is not part of a cluster", "cluster init"]);
    cluster
        .on("node1", "info")
        .ok()
        .has("Cluster:            inactive");
    let made = cluster.on("node1", "swarm init").ok();
    let lines = made.lines().into_iter();
    let typed = lines
        .map(|line| line.trim().to_owned())
        .find(|line| line.contains("minictl cluster join "))
        .unwrap_or_else(|| panic!("it should print what to type: {made}"));
    // The token must not be an argument, because all users of a host can see arguments.
    let (_, arguments) = typed.split_once("minictl ").expect("a command");
    assert!(!arguments.contains("MINITKN"), "{typed}");
    assert_eq!(
        cluster.node_field("node1", "node1", "Status"),
        "Ready",
        "who makes a cluster is ready when it is made"
    );
    cluster
        .sh("node4", &typed)
        .ok()
        .has("joined a cluster as a worker");
    let token = cluster
        .on("node4", "info")
        .ok()
        .has("Role:              worker");
    assert!(!token.stdout.contains("Managers:"), "{token}");
    let token = cluster.on("node1", "swarm join-token -q manager").ok();
    for node in ["node2", "node3"] {
        let joined = cluster
            .on(
                node,
                ["swarm", "join", "--token", &token.text(), "10.66.0.11:2377"],
            )
            .ok();
        assert_eq!(
            joined.stderr.contains("2 managers need 2"),
            node == "node2",
            "an even number is warned of: {joined}"
        );
    }
    let table = cluster.on("node2", "node ls").ok();
    let lines = table.lines();
    assert_eq!(lines.len(), 5, "{table}");
    // The first round trips of a busy machine can be long enough to get a column.
    cluster.eventually("the table has the columns of Docker", || {
        let table = cluster.on("node2", "node ls").ok();
        let words: Vec<&str> = table.stdout.lines().next()?.split_whitespace().collect();
        let columns = "ID HOSTNAME STATUS AVAILABILITY MANAGER STATUS ENGINE VERSION";
        (words.join(" ") == columns).then_some(())
    });
    for node in ["node1", "node2", "node3", "node4"] {
        cluster.wait_until_ready("node3", node);
    }
    assert_eq!(cluster.leader("node2"), "node1");
    assert_eq!(cluster.node_field("node2", "node4", "ManagerStatus"), "");
    cluster
        .on(
            "node3",
            "node update --label-add region=singapore --label-add disk=ssd node4",
        )
        .ok();
    cluster
        .on("node1", "node inspect -f '{{.Spec.Labels.region}}' node4")
        .ok()
        .prints("singapore");
    cluster
        .on(
            "node2",
            "node update --label-rm disk --availability drain node4",
        )
        .ok();
    assert_eq!(
        cluster.node_field("node1", "node4", "Availability"),
        "Drain"
    );
    let listed = cluster.on("node1", "node ls -q --filter node.label=region=singapore");
    assert_eq!(listed.ok().lines().len(), 1);
    cluster
        .on("node1", "info")
        .ok()
        .has("Managers:          3")
        .has("Nodes:             4")
        .has("Leads:             yes");
    cluster.wait_for_status("node1", "3 managers, quorum 2, tolerates the loss of 1");

    // Before the managers notice it. A drained worker may be off without that being a problem.
    cluster
        .on("node1", "node update --availability active node4")
        .ok();
    cluster.lab("kill", "node4").ok();
    cluster.on("node1", "doctor").code(1).has("node4: ");
    cluster.lab("start", "node4").ok();
    cluster.wait_until_ready("node1", "node4");

    cluster.lab("kill", "node1").ok();
    let leader = cluster.leader("node2");
    assert!(["node2", "node3"].contains(&leader.as_str()), "{leader}");
    cluster.create_config("node2", "while-away").ok();
    cluster
        .on("node2", "cluster status")
        .ok()
        .has("no further manager may fail");
    cluster.lab("start", "node1").ok();
    cluster.wait_until_ready("node2", "node1");
    assert_eq!(cluster.configs("node1"), ["while-away"]);
    assert_eq!(cluster.leader("node1"), cluster.leader("node3"));

    let promoted = cluster.on("node2", "node promote node4").ok();
    assert!(promoted.stderr.contains("4 managers need 3"), "{promoted}");
    cluster.eventually("node4 votes", || {
        let status = cluster.on("node4", "cluster status");
        status.stdout.contains("4 managers, quorum 3").then_some(())
    });
    cluster.on("node2", "node demote node4").ok();
    // This waits until the node has left the managers, even if it does not know that yet.
    cluster.on("node2", "node rm --force node4").ok();
    cluster.eventually("node4 has no manager any more", || {
        let refused = cluster.on("node4", "node ls");
        refused.stderr.contains("is a worker").then_some(())
    });
    cluster
        .on("node2", "cluster status")
        .ok()
        .has("3 managers, quorum 2");
    assert_eq!(cluster.nodes("node3").len(), 3);
}

#[test]
fn a_leader_that_stops_or_is_drained_hands_over() {
    let cluster = tests::cluster!(3, 0);
    let first = cluster.leader("node1");
    cluster
        .on(
            "node1",
            ["node", "update", "--availability", "drain", &first],
        )
        .ok();
    let second = cluster.eventually("another leads", || {
        Some(cluster.leader("node1")).filter(|leader| *leader != first)
    });
    let pid = nix::unistd::Pid::from_raw(cluster.pid(&second));
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGTERM).expect("the daemon is there");
    let third = cluster.eventually("the third leads", || {
        let asked = ["node1", "node2", "node3"]
            .into_iter()
            .find(|node| *node != second)?;
        Some(cluster.leader(asked)).filter(|leader| *leader != second)
    });
    let log = cluster.log(&second);
    assert!(log.contains("no longer leads"), "it handed over: {log}");
    assert!(!log.contains("could not be handed over"), "{log}");
    assert_ne!(third, second);
}
