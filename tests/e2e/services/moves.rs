//! Tasks when nodes join, are drained, paused, lost, or removed.

use std::time::Duration;

use tests::Cluster;
use tests::cluster_registry::BUSYBOX;

use crate::services::kit::{
    SLEEP, cluster, containers, create, processes, running, spread, tasks, wait_for_spread,
};

#[test]
fn a_global_service_runs_on_every_node_and_on_new_ones() {
    let Some(mut cluster) = Cluster::unjoined_hosts(3) else {
        return;
    };
    cluster.registry(&["node1", "node2", "node3"]);
    cluster.on("node1", "cluster init").ok();
    let token = cluster
        .on("node1", "cluster join-token -q worker")
        .ok()
        .text();
    let join = |node: &str| {
        let words = ["cluster", "join", "--token", &token, "10.66.0.11"];
        cluster.on(node, words).ok();
    };
    join("node2");
    create(&cluster, "agent", "--mode global", &SLEEP).ok();
    assert_eq!(spread(&cluster, "agent"), "node1=1 node2=1");
    join("node3");
    wait_for_spread(&cluster, "agent", "node1=1 node2=1 node3=1");
    let on = |words: &str| cluster.on("node1", words);
    on("service scale agent=2").refused(1, &["agent", "global"]);
    on("node update --availability drain node2").ok();
    wait_for_spread(&cluster, "agent", "node1=1 node3=1");
    on("node update --availability pause node3").ok();
    on("node update --availability active node2").ok();
    wait_for_spread(&cluster, "agent", "node1=1 node2=1 node3=1");
}

#[test]
fn tasks_of_a_drained_node_are_replaced_before_they_end() {
    let Some(cluster) = cluster(1, 2) else {
        return;
    };
    let on = |words: &str| cluster.on("node1", words);
    let check = "--health-cmd true --health-interval 400ms --health-start-interval 400ms";
    // By default, a task that takes no connections stops first.
    let options = format!("--replicas 3 --update-order start-first {check}");
    create(&cluster, "web", &options, &SLEEP).ok();
    on("node update --availability drain node2").ok();
    let mut least = 3;
    cluster.eventually("node2 has no tasks", || {
        let rows = running(&cluster, "web");
        let lives = rows.len();
        let leaving = tasks(&cluster, "web");
        let serve = leaving
            .iter()
            .filter(|row| row.state.starts_with("Running"))
            .count();
        least = least.min(serve.max(lives));
        (rows.len() == 3 && rows.iter().all(|row| row.node != "node2")).then_some(())
    });
    assert_eq!(least, 3, "never less than three ran");
    cluster.eventually("its container is gone", || {
        containers(&cluster, "node2").is_empty().then_some(())
    });
    // When it is active again, it gets new tasks. Running tasks are not moved.
    on("node update --availability active node2").ok();
    assert!(!spread(&cluster, "web").contains("node2"));
    on("service scale -q web=4").ok();
    assert!(spread(&cluster, "web").contains("node2=1"));
    // A paused node keeps its tasks and gets no new ones.
    on("node update --availability pause node2").ok();
    on("service scale -q web=8").ok();
    assert!(
        spread(&cluster, "web").contains("node2=1"),
        "{}",
        spread(&cluster, "web")
    );
    // A task that can run on no other node stays, and is reported.
    create(
        &cluster,
        "pinned",
        "--constraint node.hostname==node3 --stateless --mount type=volume,source=posts,target=/data",
        &SLEEP,
    )
    .ok();
    let drained = on("node update --availability drain node3").ok();
    let why = "pinned.1 stays on node3: no suitable node";
    assert!(drained.stderr.contains(why), "{drained}");
    assert_eq!(spread(&cluster, "pinned"), "node3=1");
    on("service rm pinned").ok();
    on("node update --availability drain --wait node3").ok();
    assert_eq!(containers(&cluster, "node3"), [""; 0]);
}

#[testkit::settings(tier = release)]
#[test]
fn a_drain_succeeds_only_when_the_successors_have_lasted() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    let on = |words: &str| cluster.on("node1", words);
    let shared = cluster.host().path("shared").display().to_string();
    cluster.host().sh(&format!("mkdir {shared}")).ok();
    let start_on_node2 = |name: &str, order: &str| {
        on("node update --availability active node2").ok();
        on("node update --availability pause node1").ok();
        let flags = format!(
            "--update-order {order} --mount type=bind,source={shared},target=/shared,readonly \
             --health-cmd 'test -e /tmp/ready' --health-start-period 60s --health-start-interval 200ms"
        );
        let script =
            "test ! -e /shared/broken || exit 3; sleep 2; touch /tmp/ready; exec sleep 1000";
        let runs = ["--init", BUSYBOX, "sh", "-c", script];
        create(&cluster, name, &flags, &runs).ok();
        on("node update --availability active node1").ok();
    };

    start_on_node2("slow", "stop-first");
    on("node drain node2").ok();
    assert_eq!(spread(&cluster, "slow"), "node1=1");

    start_on_node2("worker", "stop-first");
    cluster.host().sh(&format!("touch {shared}/broken")).ok();
    let expected = ["node2 is empty, but worker.1 doesn't run", "exit (3)"];
    on("node drain node2").refused(1, &expected);
    on("why worker.1").code(1).has("worker");
    on("service rm worker").ok();
    cluster.host().sh(&format!("rm {shared}/broken")).ok();

    start_on_node2("web", "start-first");
    cluster.host().sh(&format!("touch {shared}/broken")).ok();
    let drained = on("node drain node2").code(1);
    let expected = "web.1 stays on node2: it failed on node1";
    assert!(drained.stderr.contains(expected), "{drained}");
    assert_eq!(containers(&cluster, "node2"), ["web.1"]);
}

#[testkit::settings(tier = ci)]
#[test]
fn a_drain_keeps_a_task_whose_successor_runs_only_for_a_moment() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    let on = |words: &str| cluster.on("node1", words);
    let script = "test $NODE = node2 || { sleep 1; exit 3; }; exec httpd -f";
    let flags = "--detach --update-monitor 1m --env NODE={{.Node.Hostname}}";
    on("node update --availability pause node1").ok();
    create(
        &cluster,
        "web",
        flags,
        &["--init", BUSYBOX, "sh", "-c", script],
    )
    .ok();
    wait_for_spread(&cluster, "web", "node2=1");
    on("node update --availability active node1").ok();

    let drained = on("node drain node2").code(1);
    let expected = "web.1 stays on node2: it failed on node1";
    assert!(drained.stderr.contains(expected), "{drained}");
    assert_eq!(containers(&cluster, "node2"), ["web.1"]);
}

#[test]
fn a_task_that_moves_has_to_listen_and_answer_like_its_predecessor() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    let on = |words: &str| cluster.on("node1", words);
    let page = || cluster.sh("node1", "curl -fsS -m 30 127.0.0.1:8080");
    let flags = "--env NODE={{.Node.Hostname}} --gate-timeout 8s \
                 --publish target=80,published=8080,mode=http";
    let site = "mkdir /www; echo $NODE >/www/index.html";

    for (volume, fault, why) in [
        ("", "rm /www/*", "status 404 instead of 200"),
        ("", "exec sleep 1d", "not listening on port 80"),
        (
            "--mount source=data,target=/data",
            "rm /www/*",
            "status 404",
        ),
    ] {
        let script = format!("{site}; test $NODE = node2 || {fault}; exec httpd -f -h /www");
        on("node update --availability pause node1").ok();
        let runs = ["--init", BUSYBOX, "sh", "-c", &script];
        create(&cluster, "web", &format!("{flags} {volume}"), &runs).ok();
        on("node update --availability active node1").ok();
        page().prints("node2");

        let drained = on("node drain node2").code(1);
        assert!(drained.stderr.contains(why), "{drained}");
        page().prints("node2");
        on("node rm --force node2").refused(1, &[why]);

        on("node update --availability active node2").ok();
        wait_for_spread(&cluster, "web", "node2=1");
        on("service rm web").ok();
    }
}

#[test]
fn a_node_is_only_removed_when_its_tasks_work_elsewhere() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    let on = |words: &str| cluster.on("node1", words);
    let script = "test $NODE = node2 || exit 3; exec httpd -f";
    let runs = ["--init", BUSYBOX, "sh", "-c", script];
    on("node update --availability pause node1").ok();
    create(&cluster, "web", "--env NODE={{.Node.Hostname}}", &runs).ok();
    on("node update --availability active node1").ok();

    let expected = ["node2 stays in the cluster", "web.1 doesn't work on node1"];
    on("node rm --force node2").refused(1, &expected);
    cluster.on("node2", "cluster leave").refused(1, &expected);
    assert_eq!(containers(&cluster, "node2"), ["web.1"]);

    on("service update --env-add NODE=node2 web").ok();
    on("node rm --force node2").ok();
    assert_eq!(spread(&cluster, "web"), "node1=1");
}

#[test]
fn a_task_ends_before_its_replacement_starts_when_a_node_is_removed() {
    let Some(cluster) = cluster(1, 2) else {
        return;
    };
    let on = |words: &str| cluster.on("node1", words);
    let shared = cluster.host().path("shared").display().to_string();
    cluster.host().sh(&format!("mkdir {shared}")).ok();
    // Like a database, it needs some time to stop.
    let script = "mkdir /shared/lock || touch /shared/twice; \
                  trap 'sleep 1; rmdir /shared/lock; exit' TERM; while :; do sleep 0.1; done";
    let flags = format!(
        "--stateless --constraint node.role==worker --mount type=bind,source={shared},target=/shared"
    );
    let runs = [BUSYBOX, "sh", "-c", script];
    create(&cluster, "db", &flags, &runs).ok();
    let node = || running(&cluster, "db").first().map(|row| row.node.clone());
    let first = node().expect("it runs");
    on(&format!("node rm {first}")).refused(1, &["--force"]);
    on(&format!("node rm --force {first}")).ok();
    assert_eq!(containers(&cluster, &first), [""; 0]);
    let second = cluster.eventually("it runs elsewhere", &node);
    let twice = cluster.host().path("shared").join("twice");
    assert!(!twice.exists(), "two of them ran at once");
    let logs = on("service logs db").ok();
    assert_eq!((logs.stdout.as_str(), logs.stderr.as_str()), ("", ""));
    // An unreachable node can't be told to stop its tasks.
    cluster.lab("partition", second.as_str()).ok();
    cluster.eventually("it is down", || {
        (cluster.node_field("node1", &second, "Status") == "Down").then_some(())
    });
    let remove = |flag: &str| {
        cluster.sh(
            "node1",
            &format!("minictl node rm {flag} {second} </dev/null"),
        )
    };
    remove("--force").refused(1, &["db.1", "--allow-duplicate-tasks"]);
    remove("--allow-duplicate-tasks").ok();
    assert_eq!(containers(&cluster, &second), ["db.1"]);
    cluster.lab("heal", [""; 0]).ok();
    cluster.eventually("the node knows that it was removed", || {
        containers(&cluster, &second).is_empty().then_some(())
    });
}

#[test]
fn containers_keep_running_when_a_daemon_is_killed() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    let on = |words: &str| cluster.on("node1", words);
    create(&cluster, "web", "--replicas 4", &SLEEP).ok();
    let script = "while [ ! -e /tmp/end ]; do sleep 0.1; done; exit 5";
    let flags = "--constraint node.hostname==node2 --restart-condition none";
    create(&cluster, "ends", flags, &[BUSYBOX, "sh", "-c", script]).ok();
    let all = || (processes(&cluster, "node1"), processes(&cluster, "node2"));
    let before = all();
    // Nodes stay ready when the heartbeat interval changes.
    on("cluster update --dispatcher-heartbeat 1s").ok();
    std::thread::sleep(Duration::from_millis(3500));
    assert_eq!(cluster.node_field("node1", "node2", "Status"), "Ready");
    assert_eq!(all(), before);
    on("cluster update --dispatcher-heartbeat 5s").ok();
    cluster.restart_unnoticed("node2", || {
        // The container may end before the command does, so its exit code says nothing.
        let end = "minictl exec $(minictl ps -q --filter name=ends) touch /tmp/end";
        cluster.sh("node2", end);
        cluster.eventually("the task has ended by itself", || {
            (!containers(&cluster, "node2").contains(&"ends.1".to_owned())).then_some(())
        });
    });
    let ended = cluster.eventually("its exit code is reported", || {
        let rows = tasks(&cluster, "ends");
        rows.into_iter().find(|row| row.state.starts_with("Failed"))
    });
    assert_eq!(ended.error, "task: non-zero exit (5)");
    // The manager restarts.
    cluster.lab("kill", "node1").ok();
    cluster.lab("start", "node1").ok();
    cluster.leader("node1");
    for node in ["node1", "node2"] {
        cluster.wait_until_ready("node1", node);
    }
    std::thread::sleep(Duration::from_millis(500));
    let mut after = all();
    let known = |line: &String| before.1.contains(line) && !line.contains("/ends.");
    assert_eq!(after.0, before.0, "not one was restarted");
    after.1.retain(|line| !known(line));
    assert_eq!(after.1, [""; 0], "not one was restarted");
    assert_eq!(running(&cluster, "web").len(), 4);
    on("service exec web.1 true").ok();
}

#[test]
fn a_node_that_is_cut_off_keeps_its_tasks_until_it_is_back() {
    let Some(cluster) = cluster(1, 2) else {
        return;
    };
    let on = |words: &str| cluster.on("node1", words);
    create(&cluster, "web", "--replicas 6", &SLEEP).ok();
    assert_eq!(spread(&cluster, "web"), "node1=2 node2=2 node3=2");
    let before = processes(&cluster, "node3");
    cluster.lab("partition", "node3").ok();
    cluster.eventually("node3 is down and replaced", || {
        (spread(&cluster, "web") == "node1=3 node2=3").then_some(())
    });
    assert_eq!(cluster.node_field("node1", "node3", "Status"), "Down");
    assert_eq!(processes(&cluster, "node3"), before, "its tasks go on");
    assert_eq!(on("service ls --format '{{.Replicas}}'").ok().text(), "6/6");
    cluster.lab("heal", [""; 0]).ok();
    cluster.wait_until_ready("node1", "node3");
    cluster.eventually("the duplicate tasks end", || {
        containers(&cluster, "node3").is_empty().then_some(())
    });
    assert_eq!(spread(&cluster, "web"), "node1=3 node2=3");
    assert_eq!(on("service ls --format '{{.Replicas}}'").ok().text(), "6/6");
}

#[test]
fn tasks_of_a_lost_node_are_replaced() {
    let Some(cluster) = cluster(1, 2) else {
        return;
    };
    let on = |words: &str| cluster.on("node1", words);
    create(&cluster, "web", "--replicas 6", &SLEEP).ok();
    cluster.lab("kill", "node2").ok();
    wait_for_spread(&cluster, "web", "node1=3 node3=3");
    let lost = tasks(&cluster, "web")
        .into_iter()
        .filter(|row| row.node == "node2");
    let lost: Vec<_> = lost.collect();
    assert!(
        lost.len() == 2 && lost.iter().all(|row| row.desired == "Shutdown"),
        "{lost:#?}"
    );
    cluster.lab("start", "node2").ok();
    cluster.wait_until_ready("node1", "node2");
    cluster.eventually("its old tasks have ended", || {
        containers(&cluster, "node2").is_empty().then_some(())
    });
    on("service scale -q web=9").ok();
    assert_eq!(spread(&cluster, "web"), "node1=3 node2=3 node3=3");
}

#[test]
fn scaling_continues_when_the_leader_dies() {
    let Some(cluster) = cluster(3, 0) else {
        return;
    };
    create(&cluster, "web", "--replicas 3", &SLEEP).ok();
    let leader = cluster.leader("node1");
    let before: Vec<String> = running(&cluster, "web")
        .into_iter()
        .filter(|row| row.node != leader)
        .map(|row| row.id)
        .collect();
    let other = ["node1", "node2", "node3"]
        .into_iter()
        .find(|node| *node != leader);
    let other = other.expect("three managers");
    let scale = cluster.spawn(other, "service scale web=24");
    cluster.eventually("it has begun", || {
        scale.stderr().contains("/24").then_some(())
    });
    cluster.lab("kill", leader.as_str()).ok();
    scale.wait().ok();
    let rows = || crate::services::kit::tasks_by(&cluster, other, "web");
    let mut slots: Vec<String> = rows()
        .into_iter()
        .filter(crate::services::kit::TaskRow::runs)
        .map(|row| row.name)
        .collect();
    slots.sort();
    slots.dedup();
    assert_eq!(slots.len(), 24, "each slot once");
    cluster.lab("start", leader.as_str()).ok();
    cluster.wait_until_ready(other, &leader);
    cluster.eventually("as many containers as tasks", || {
        let nodes = ["node1", "node2", "node3"];
        let count: usize = nodes
            .iter()
            .map(|node| containers(&cluster, node).len())
            .sum();
        (count == 24).then_some(())
    });
    let kept = |id: &String| rows().iter().any(|row| row.id == *id && row.runs());
    cluster.check("what ran before runs still", before.iter().all(kept));
}

#[test]
fn removing_a_node_continues_when_the_leader_dies() {
    let Some(cluster) = cluster(3, 1) else {
        return;
    };
    // The first process of a container ignores SIGTERM, so it runs until the grace period ends.
    let flags = "--constraint node.labels.slow==yes --stop-grace-period 12s";
    let runs = [BUSYBOX, "sleep", "1000"];
    let allow = |node: &str| {
        cluster
            .on("node1", format!("node update --label-add slow=yes {node}"))
            .ok()
    };
    allow("node4");
    create(&cluster, "slow", flags, &runs).ok();
    for node in ["node1", "node2", "node3"] {
        allow(node);
    }
    let leader = cluster.leader("node1");
    let mut managers = ["node1", "node2", "node3"].into_iter();
    let other = managers.find(|node| *node != leader);
    let other = other.expect("three managers");
    let removal = cluster.spawn(other, "node rm --force node4");
    cluster.eventually("it waits for the task", || {
        removal.stderr().contains("waiting for").then_some(())
    });
    // Longer than the timeout of a request.
    std::thread::sleep(Duration::from_secs(4));
    cluster.lab("kill", leader.as_str()).ok();
    removal.wait().ok().prints("node4");
    assert_eq!(cluster.node_field(other, "node4", "Status"), "");
    assert_eq!(containers(&cluster, "node4"), [""; 0]);
}

#[testkit::settings(tier = release)]
#[test]
fn a_task_that_a_shutdown_stops_is_not_complete_and_returns_after_the_boot() {
    let Some(cluster) = cluster(1, 0) else {
        return;
    };
    let on = |words: &str| cluster.on("node1", words);
    let script = "trap 'echo saved; exit 0' INT; echo ready; sleep 1000 & wait";
    let flags = "--restart-condition on-failure --restart-delay 100ms --stop-signal SIGINT";
    create(&cluster, "db", flags, &[BUSYBOX, "sh", "-c", script]).ok();
    let shows = |command: &str, text: &str| {
        cluster.eventually(text, || on(command).stdout.contains(text).then_some(()));
    };
    shows("service logs db", "ready");

    // Without the daemon's socket, nothing is handed over before.
    cluster
        .sh(
            "node1",
            "mv $MINI_RUN_ROOT/minid.sock $MINI_RUN_ROOT/hidden",
        )
        .ok();
    on("system stop-containers").has("db.1");
    cluster
        .sh(
            "node1",
            "mv $MINI_RUN_ROOT/hidden $MINI_RUN_ROOT/minid.sock",
        )
        .ok();
    shows("service logs db", "saved");
    shows("service ps --no-trunc db", "the host shut down");
    cluster.eventually("the next task is held back", || {
        let events = cluster.sh(
            "node1",
            "timeout 2 minictl events --since 1 --filter type=task",
        );
        events
            .stdout
            .contains("its node is shutting down")
            .then_some(())
    });
    on("ps -q").ok().prints("");

    on("system start-containers").ok();
    wait_for_spread(&cluster, "db", "node1=1");
}
