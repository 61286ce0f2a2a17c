//! Successful and failed updates.

use tests::Cluster;
use tests::cluster_registry::BUSYBOX;

use crate::services::kit::{SLEEP, cluster, create, inspect, running, tasks};

#[test]
fn updates_start_or_stop_first_as_configured() {
    let Some(cluster) = cluster(1, 0) else {
        return;
    };
    let both = |name: &str, order: &str| {
        create(
            &cluster,
            name,
            &format!("--update-order {order} --update-monitor 1ms"),
            &SLEEP,
        )
        .ok();
        let old = running(&cluster, name).remove(0).id;
        cluster
            .on("node1", ["service", "update", "-q", "--force", name])
            .ok();
        let words = [
            "events",
            "--since",
            "1",
            "--filter",
            "type=task",
            "--format",
            "{{.Name}} {{.ID}} {{.Detail}}",
        ];
        let events = cluster.spawn("node1", words);
        let task = format!("{name}.1 ");
        cluster.eventually("both events are printed", || {
            let told = events.stdout();
            let mut lines = told.lines().filter(|line| line.starts_with(&task));
            let ended = lines
                .clone()
                .position(|line| line.contains(&old) && line.contains(" shutdown on"));
            let runs = lines.position(|line| !line.contains(&old) && line.contains(" running on"));
            ended.zip(runs)
        })
    };
    let (old_ended, new_runs) = both("first", "start-first");
    assert!(new_runs < old_ended, "start-first: the new one ran first");
    let (old_ended, new_runs) = both("second", "stop-first");
    assert!(old_ended < new_runs, "stop-first: the old one ended first");
}

/// Creates a service, updates it to something that can't run, and returns the output of the update.
fn broken(cluster: &Cluster, name: &str, action: &str, change: &[&str]) -> tests::Output {
    let flags = format!(
        "--replicas 3 --update-monitor 700ms --update-failure-action {action} --rollback-monitor 1ms --rollback-parallelism 0 \
         --update-order start-first --restart-delay 100ms"
    );
    create(cluster, name, &flags, &SLEEP).ok();
    let mut words = vec!["service", "update", "-q"];
    words.extend(change);
    words.push(name);
    cluster.on("node1", words)
}

#[test]
fn a_failed_update_follows_its_failure_action() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    let missing = ["--image", "127.0.0.1:5000/nothing-like-it"];
    let crash = ["--args", "sh -c 'exit 9'"];
    let state = |name: &str| inspect(&cluster, name, "{{.UpdateStatus.State}}");
    let all_run = |name: &str| {
        let rows = running(&cluster, name);
        rows.len() == 3 && rows.iter().all(|row| row.image.starts_with(BUSYBOX))
    };

    // The image is missing: only one slot is tried, and its old task keeps running.
    broken(&cluster, "pauses", "pause", &missing).refused(
        1,
        &[
            "update paused",
            "1 of 3 tasks failed",
            "nothing-like-it",
            "not found",
        ],
    );
    assert_eq!(state("pauses"), "paused");
    assert!(all_run("pauses"), "{:#?}", tasks(&cluster, "pauses"));
    let failed = tasks(&cluster, "pauses")
        .into_iter()
        .find(|row| row.state.starts_with("Rejected"));
    let failed = failed.expect("it tells which task failed");
    assert!(failed.error.contains("not found"), "{failed:?}");
    // A correct update continues from there.
    cluster
        .on(
            "node1",
            [
                "service",
                "update",
                "-q",
                "--image",
                BUSYBOX,
                "--env-add",
                "A=b",
                "pauses",
            ],
        )
        .ok();
    assert_eq!(state("pauses"), "completed");

    // The command exits at once: the service is rolled back.
    let back = broken(&cluster, "returns", "rollback", &crash);
    back.refused(
        1,
        &["rolled back", "1 of 3 tasks failed", "non-zero exit (9)"],
    );
    assert_eq!(state("returns"), "rollback_completed");
    assert!(all_run("returns"), "{:#?}", tasks(&cluster, "returns"));
    cluster
        .on("node1", "service exec returns.1 ps")
        .ok()
        .has("sleep 1000");

    // Failures are ignored: all slots are updated.
    let flags = [
        "--update-parallelism",
        "0",
        "--args",
        "sh -c 'exit 9'",
        "--restart-condition",
        "none",
    ];
    broken(&cluster, "continues", "continue", &flags).code(1);
    cluster.eventually("every slot was tried", || {
        let rows = tasks(&cluster, "continues");
        let failed = rows.iter().filter(|row| row.state.starts_with("Failed"));
        (failed.count() == 3).then_some(())
    });
    assert_eq!(state("continues"), "completed");
}
