//! Alerts reach a webhook.

use std::process::Command;

use serde_json::Value;
use tests::cluster_registry::BUSYBOX;
use tests::wait::eventually;
use tests::{Cluster, Host, Running};

use crate::services::kit::{cluster, create};

testkit::module_settings!(tier = ci);

pub(crate) const SET: &str = "alert set --webhook http://u:hunter2@127.0.0.1:9000/hunter2 --heartbeat http://127.0.0.1:9000/hunter2";

pub(crate) fn webhook(host: &Host, mut python: Command) -> Running {
    python
        .args(["-c", include_str!("webhook.py")])
        .arg(host.write_file("mode", ""));
    let running = Running::start(python);
    eventually("the webhook listens", || running.stdout().find("ready"));
    running
}

/// Waits until the webhooks have accepted exactly these alerts, as `STATUS SUBJECT`.
#[track_caller]
fn expect(hooks: &[Running], expected: &[&str]) -> Vec<Value> {
    let mut alerts = eventually("alerts arrive", || {
        let printed: String = hooks.iter().map(Running::stdout).collect();
        let messages = printed
            .lines()
            .filter_map(|line| line.parse::<Value>().ok());
        let alerts: Vec<_> = messages
            .flat_map(|message| message["alerts"].as_array().unwrap().clone())
            .collect();
        (alerts.len() >= expected.len()).then_some(alerts)
    });
    alerts.sort_by_key(|alert| alert["id"].as_i64());
    let show = |alert: &Value| format!("{} {}", alert["status"], alert["subject"]).replace('"', "");
    assert_eq!(alerts.iter().map(show).collect::<Vec<_>>(), expected);
    alerts
}

/// Creates a service that no node can run, because none has this value in a label.
#[track_caller]
fn misplace(cluster: &Cluster, name: &str, value: &str) {
    let flags = format!("-d --no-resolve-image --constraint node.labels.gpu=={value}");
    create(cluster, name, &flags, &[BUSYBOX]).ok();
}

#[track_caller]
fn wait_for_doctor(cluster: &Cluster, words: &str) {
    cluster.eventually(&format!("doctor says {words:?}"), || {
        let shown = cluster.on("node1", "doctor");
        (shown.code == 1 && shown.stdout.contains(words)).then_some(())
    });
}

#[testkit::settings(tier = release)]
#[test]
fn an_alert_is_sent_once_although_the_webhook_fails_and_the_leader_changes() {
    let Some(cluster) = Cluster::start(3, 0) else {
        return;
    };
    let host = cluster.host();
    let nodes = ["node1", "node2", "node3"];
    let hooks = nodes.map(|node| webhook(host, cluster.command(node, "python3")));
    let lines = |text: &str| {
        hooks
            .iter()
            .map(|hook| hook.stdout().matches(text).count())
            .sum::<usize>()
    };
    cluster.on("node2", format!("{SET} --after 1s")).ok();
    misplace(&cluster, "early", "yes");
    let alerts = expect(&hooks, &["firing service early"]);
    assert!(
        alerts[0]["why"].to_string().contains("next: compare"),
        "{alerts:?}"
    );
    cluster.on("node2", "alert test").ok();

    host.write_file("mode", "500");
    misplace(&cluster, "late", "yes");
    cluster.eventually("doctor shows the failure", || {
        cluster
            .on("node2", "doctor")
            .stdout
            .find("/*** answers 500")
    });
    let leader = cluster.leader("node1");
    let other = nodes.into_iter().find(|node| *node != leader).unwrap();
    cluster.lab("kill", leader.as_str()).ok();
    cluster.eventually("the next leader checks", || {
        cluster
            .on(other, "alert status")
            .stdout
            .find("(unreachable): firing")
    });
    host.write_file("mode", "");
    cluster.on(other, "service rm early late").ok();
    cluster.eventually("the ends are reported", || {
        (lines("Resolved: service") >= 2).then_some(())
    });
    let beats = lines("heartbeat");
    cluster.eventually("more checks have run", || {
        (lines("heartbeat") > beats + 1).then_some(())
    });
    for text in [
        "Problem: service early",
        "Problem: service late",
        "Resolved: service early",
        "Resolved: service late",
        "Test message",
        &format!("Problem: {leader} (unreachable"),
    ] {
        assert_eq!(lines(text), 1, "{text}");
    }

    for command in ["alert status", "doctor", "events --until 0s --format json"] {
        assert!(!cluster.on(other, command).to_string().contains("hunter2"));
    }
    let log = cluster.log(&leader) + &cluster.log(other);
    assert!(!log.contains("hunter2"));
    cluster.on(other, "alert off").ok();
    cluster.on(other, "alert status").refused(1, &["are off"]);
}

#[testkit::settings(tier = release)]
#[test]
fn a_crashing_container_of_a_worker_is_an_alert_that_waits_for_the_webhook() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    let host = cluster.host();
    let hooks = [webhook(host, cluster.command("node1", "python3"))];
    let run = format!("run -d --restart always --name crash {BUSYBOX} ls /swordfish");
    cluster.on("node2", run).ok();
    wait_for_doctor(&cluster, "container crash");

    host.write_file("mode", "302");
    cluster.on("node1", format!("{SET} --after 0")).ok();
    wait_for_doctor(&cluster, "answers 302");
    host.write_file("mode", "hang");
    wait_for_doctor(&cluster, "does not answer");
    assert_eq!(hooks[0].stdout(), "ready\n", "there is no heartbeat");

    host.write_file("mode", "");
    let alerts = expect(&hooks, &["firing container crash"]);
    let alert = alerts[0].to_string();
    assert!(alert.contains("on node2: "), "{alert}");
    assert!(alert.contains("minictl logs crash"), "{alert}");
    assert!(!alert.contains("swordfish"), "{alert}");

    cluster.on("node2", "rm -f crash").ok();
    expect(
        &hooks,
        &["firing container crash", "resolved container crash"],
    );
    cluster.on("node1", "doctor").ok();
}

#[testkit::settings(tier = release)]
#[test]
fn an_acknowledged_problem_is_shown_but_neither_sent_nor_called_resolved() {
    let Some(cluster) = Cluster::start(1, 0) else {
        return;
    };
    let on_server = |words: &str| cluster.on("node1", words);
    let hooks = [webhook(cluster.host(), cluster.command("node1", "python3"))];
    for name in ["aa", "bb"] {
        misplace(&cluster, name, "yes");
        wait_for_doctor(&cluster, &format!("service {name}"));
    }
    on_server("alert ack aa disk").refused(1, &["`aa failing`"]);

    on_server("alert ack aa").ok();
    on_server(&format!("{SET} --after 0")).ok();
    expect(&hooks, &["firing service bb"]);
    on_server("doctor").code(1).has("acknowledged for another");

    on_server("alert ack bb failing --for 3d").ok();
    on_server("alert status")
        .ok()
        .has("bb (failing): acknowledged");
    on_server("alert ack aa --for 0").ok();
    expect(&hooks, &["firing service bb", "firing service aa"]);
}

#[testkit::settings(tier = release)]
#[test]
fn a_single_server_reports_its_full_disk_once() {
    let Some(cluster) = Cluster::unjoined_hosts(1) else {
        return;
    };
    cluster.lab("kill", "node1").ok();
    cluster
        .sh("node1", "mount -t tmpfs -o size=400m tmpfs $MINI_DATA_ROOT")
        .ok();
    cluster.lab("start", "node1").ok();
    let hooks = [webhook(cluster.host(), cluster.command("node1", "python3"))];
    let set = cluster.on("node1", format!("{SET} --after 0")).ok();
    assert!(set.stderr.contains("cluster of one node"), "{set}");

    cluster
        .sh("node1", "cat /dev/zero >$MINI_DATA_ROOT/filler || true")
        .ok();
    expect(&hooks, &["firing node1"]);
    cluster.on("node1", "alert test").ok();
    let alerts = expect(&hooks, &["firing node1", "test "]);
    assert_eq!(alerts[0]["problems"][0], "disk");
}

#[testkit::settings(tier = release)]
#[test]
fn a_message_that_is_refused_for_its_length_blocks_no_alert() {
    let Some(cluster) = Cluster::start(1, 0) else {
        return;
    };
    let hooks = [webhook(cluster.host(), cluster.command("node1", "python3"))];
    cluster.host().write_file("mode", "short");
    for name in ["aa", "bb", "cc"] {
        misplace(&cluster, name, &"0".repeat(900));
        wait_for_doctor(&cluster, &format!("service {name}"));
    }

    cluster.on("node1", format!("{SET} --after 0")).ok();
    let firing = [
        "firing service aa",
        "firing service bb",
        "firing service cc",
    ];
    expect(&hooks, &firing);

    cluster.on("node1", "service rm aa").ok();
    expect(&hooks, &[&firing[..], &["resolved service aa"]].concat());
}
