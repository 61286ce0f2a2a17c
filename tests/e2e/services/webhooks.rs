//! Alerts reach a webhook.

use std::process::Command;

use serde_json::Value;
use tests::cluster_registry::BUSYBOX;
use tests::wait::eventually;
use tests::{Cluster, Host, Running};

use crate::services::kit::create;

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
    let misplace = |name| {
        create(
            &cluster,
            name,
            "-d --no-resolve-image --constraint node.labels.gpu==yes",
            &[BUSYBOX],
        )
        .ok()
    };
    cluster.on("node2", format!("{SET} --after 1s")).ok();
    misplace("early");
    let alerts = expect(&hooks, &["firing service early"]);
    assert!(
        alerts[0]["why"].to_string().contains("next: compare"),
        "{alerts:?}"
    );
    cluster.on("node2", "alert test").ok();

    host.write_file("mode", "500");
    misplace("late");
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

#[test]
fn a_host_keeps_its_alerts_until_the_webhook_accepts_them() {
    let mut host = tests::host!();
    let image = host.busybox();
    let hooks = [webhook(&host, host.command("python3"))];
    host.minictl(format!("{SET} --after 0")).ok();
    for name in ["aa", "bb"] {
        host.minictl(format!("run --name {name} {image} ls /swordfish"))
            .code(1);
    }
    for (mode, words) in [("hang", "does not answer"), ("302", "answers 302")] {
        host.write_file("mode", mode);
        host.minictl("alert check").refused(1, &[words]);
        host.minictl("doctor").code(1).has(words);
    }
    assert_eq!(hooks[0].stdout(), "ready\n", "there is no heartbeat");

    // As after a reboot, and then twice at once.
    host.write_file("mode", "");
    host.sh(&format!("rm {}/alerts.json", host.run_root().display()))
        .ok();
    for check in [host.spawn("alert check"), host.spawn("alert check")] {
        check.wait().ok();
    }
    host.minictl("rm aa bb").ok();
    host.minictl("alert check").ok();
    expect(
        &hooks,
        &[
            "firing container aa",
            "firing container bb",
            "resolved container aa",
            "resolved container bb",
        ],
    );
    let printed = hooks[0].stdout();
    assert_eq!(printed.matches("\"source\"").count(), 2, "{printed}");
    assert!(
        printed.contains("next: ") && !printed.contains("swordfish"),
        "{printed}"
    );
    host.minictl("alert off").ok();
}

#[testkit::settings(tier = release)]
#[test]
fn an_acknowledged_problem_is_shown_but_neither_sent_nor_called_resolved() {
    let mut host = tests::host!();
    let image = host.busybox();
    let hooks = [webhook(&host, host.command("python3"))];
    for name in ["aa", "bb"] {
        host.minictl(format!("run --name {name} {image} false"))
            .code(1);
    }
    host.minictl("alert ack aa disk")
        .refused(1, &["`aa failing`"]);

    host.minictl("alert ack aa").ok();
    host.minictl(format!("{SET} --after 0")).ok();
    host.minictl("alert check").ok();
    expect(&hooks, &["firing container bb"]);
    host.minictl("doctor")
        .code(1)
        .has("acknowledged for another");

    host.minictl("alert ack bb failing --for 3d").ok();
    host.minictl("alert status")
        .ok()
        .has("bb (failing): acknowledged");
    host.minictl("alert ack aa --for 0").ok();
    host.minictl("alert check").ok();
    expect(&hooks, &["firing container bb", "firing container aa"]);

    host.minictl("alert ack bb --for 0").ok();
    host.minictl("rm aa bb").ok();
    host.minictl("alert off").ok();
}

#[test]
fn a_host_reports_its_full_disk_once() {
    let host = tests::host!();
    let hooks = [webhook(&host, host.command("python3"))];
    host.script(&format!(
        "mkdir small; mount -t tmpfs -o size=4m tmpfs small; trap 'umount -l small' EXIT
        export MINI_DATA_ROOT=$PWD/small/data
        minictl {SET} --after 0
        cat /dev/zero >small/filler || true
        minictl alert check && minictl alert check && minictl alert test && minictl alert off"
    ))
    .ok();
    let alerts = expect(&hooks, &["firing this host", "test "]);
    assert_eq!(alerts[0]["problems"][0], "disk");
}

#[test]
fn a_message_that_is_refused_for_its_length_blocks_no_alert() {
    let mut host = tests::host!();
    let image = host.busybox();
    let hooks = [webhook(&host, host.command("python3"))];
    host.write_file("mode", "short");
    host.minictl(format!("{SET} --after 0")).ok();
    let check = "--health-cmd 'printf %0900d 0; false' --health-interval 50ms";
    for name in ["aa", "bb", "cc"] {
        host.minictl(format!(
            "run -d --name {name} --network none {check} {image} sleep 999"
        ))
        .ok();
    }
    eventually("all are unhealthy", || {
        let listed = host.minictl("ps").ok().stdout;
        (listed.matches("(unhealthy)").count() == 3).then_some(())
    });
    host.minictl("alert check").ok();
    host.minictl("rm -f aa bb cc").ok();
    host.minictl("alert check").ok();
    expect(
        &hooks,
        &[
            "firing container aa",
            "firing container bb",
            "firing container cc",
            "resolved container aa",
            "resolved container bb",
            "resolved container cc",
        ],
    );
    host.minictl("alert off").ok();
}
