//! Tasks are replaced, moved and removed while clients send requests. No request fails.
use tests::cluster_with_client::ClusterWithClient;

/// Updates, scales, drains, rolls back and loses a node under load.
fn changes(cluster: &ClusterWithClient, manner: &str, drain: &str, flags: &str) {
    let service = format!("--replicas 4 -p 3001:80 --update-parallelism 1 --drain-timeout {drain}");
    cluster.serve("web", manner, &service);
    let mut load = cluster.load(flags, &["node1", "node2", "node3"]);
    load.phase("before");
    cluster.eventually("all four answer", || {
        (cluster.tasks("web").len() == 4).then_some(())
    });
    load.phase("update");
    cluster
        .on("node1", "service update -q --env-add VERSION=2 web")
        .ok();
    load.phase("scale");
    cluster.on("node1", "service scale -q web=8").ok();
    cluster.on("node1", "service scale -q web=3").ok();
    load.phase("drain");
    cluster
        .on("node1", "node update --availability drain node2")
        .ok();
    cluster.wait_for_tasks("web", 3, "node2");
    cluster
        .on("node1", "node update --availability active node2")
        .ok();
    load.phase("broken");
    cluster.on("node1", "service update -q -d --update-failure-action rollback --health-cmd false --health-start-period 100ms --health-retries 1 web").ok();
    cluster.eventually("it has rolled back", || {
        let state = cluster
            .on("node1", "service inspect -f {{.UpdateStatus.State}} web")
            .ok()
            .text();
        (state == "rollback_completed").then_some(())
    });
    load.phase("after");
    cluster.wait_for_tasks("web", 3, "nobody");
    load.none_failed();
    let mut load = cluster.load(flags, &["node1", "node2"]);
    load.phase("removal of a node");
    cluster.on("node1", "node rm --force node3").ok();
    cluster.wait_for_tasks("web", 3, "node3");
    load.none_failed();
}

#[testkit::settings(tier = quick)]
#[test]
fn no_request_fails_with_graceful_servers_and_persistent_connections() {
    let cluster = tests::cluster_with_client!(1, 2);
    changes(&cluster, "graceful", "1s", "");
}

#[test]
fn no_request_fails_with_abrupt_servers_and_new_connections() {
    let cluster = tests::cluster_with_client!(1, 2);
    changes(&cluster, "abrupt", "3s", "--new-connections");
}

#[test]
fn an_update_waits_until_its_canaries_are_approved_or_cancelled() {
    let cluster = tests::cluster_with_client!(1, 2);
    cluster.serve(
        "web",
        "graceful",
        "--replicas 3 -p 3001:80 --canary replicas=1",
    );
    let of_revision = |number: &str| {
        let format = "{{.CurrentState}} {{.Revision}}";
        let words = [
            "service",
            "ps",
            "-f",
            "desired-state=running",
            "--format",
            format,
            "web",
        ];
        let lines = cluster.on("node1", words).ok().lines();
        let fits = |line: &&String| line.starts_with("Running") && line.ends_with(number);
        lines.iter().filter(fits).count()
    };
    let mut load = cluster.load("", &["node1", "node2"]);
    load.phase("all");
    cluster
        .on("node1", "service update -q -d --env-add VERSION=2 web")
        .ok();
    cluster.eventually("one canary runs", || {
        ((of_revision(" 2"), of_revision(" 1")) == (1, 2)).then_some(())
    });
    std::thread::sleep(std::time::Duration::from_secs(1));
    assert_eq!(of_revision(" 2"), 1, "the others wait");
    cluster.on("node1", "service approve web").ok();
    cluster.eventually("all are of the second revision", || {
        (of_revision(" 2") == 3).then_some(())
    });
    cluster
        .on("node1", "service update -q -d --env-add VERSION=3 web")
        .ok();
    cluster.eventually("another canary runs", || {
        (of_revision(" 3") == 1).then_some(())
    });
    cluster.on("node1", "service cancel web").ok();
    cluster.eventually("all are of the second revision again", || {
        (of_revision(" 2") == 3).then_some(())
    });
    load.none_failed();
}
