//! Acknowledged changes are never lost, whatever happens to the managers.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use tests::Cluster;

const MANAGERS: [&str; 3] = ["node1", "node2", "node3"];

/// Creates configs on all managers while `fault` runs, and returns the acknowledged ones.
fn write_during(cluster: &Cluster, fault: impl FnOnce()) -> Vec<String> {
    let acknowledged = Mutex::new(Vec::new());
    let over = AtomicBool::new(false);
    thread::scope(|scope| {
        for (turn, node) in MANAGERS.into_iter().enumerate() {
            let acknowledged = &acknowledged;
            let over = &over;
            scope.spawn(move || {
                for number in 0.. {
                    if over.load(Ordering::Relaxed) {
                        return;
                    }
                    let name = format!("w{turn}-{number}");
                    let done = cluster.create_config(node, &name);
                    match done.code {
                        0 => acknowledged.lock().expect("a lock").push(name),
                        // Changes that were not acknowledged may exist or not.
                        _ => assert!(!done.stderr.contains("panicked"), "{done}"),
                    }
                }
            });
        }
        fault();
        over.store(true, Ordering::Relaxed);
    });
    acknowledged.into_inner().expect("a lock")
}

/// Asserts that all managers are ready and have all acknowledged configs.
#[track_caller]
fn nothing_is_lost(cluster: &Cluster, acknowledged: &[String]) {
    for node in MANAGERS {
        cluster.wait_until_ready("node1", node);
    }
    assert!(acknowledged.len() > 10, "{acknowledged:?}");
    for node in MANAGERS {
        let kept = cluster.configs(node);
        let lost: Vec<&String> = acknowledged
            .iter()
            .filter(|name| !kept.contains(name))
            .collect();
        assert!(lost.is_empty(), "{node} has lost {lost:?}");
    }
    let table = cluster.on(
        "node2",
        "cluster status --format '{{.Manager}} {{.Applied}} {{.Reachable}}'",
    );
    let told = table.ok();
    assert_eq!(told.lines().len(), 3, "{told}");
}

fn pause() {
    thread::sleep(Duration::from_millis(700));
}

#[test]
fn nothing_is_lost_when_leaders_are_killed() {
    let cluster = tests::cluster!(3, 0);
    let acknowledged = write_during(&cluster, || {
        for _ in 0..3 {
            pause();
            let leader = cluster.leader("node1");
            cluster.lab("kill", leader.as_str()).ok();
            pause();
            cluster.lab("start", leader.as_str()).ok();
        }
        // All at once, as in a power cut.
        cluster.lab("kill", "node1 node2 node3").ok();
        cluster.lab("start", "node1 node2 node3").ok();
        cluster.leader("node1");
        pause();
    });
    nothing_is_lost(&cluster, &acknowledged);
}

#[test]
fn nothing_is_lost_when_leaders_freeze_or_are_cut_off() {
    let cluster = tests::cluster!(3, 0);
    let acknowledged = write_during(&cluster, || {
        for round in 0..4 {
            pause();
            let leader = cluster.leader("node1");
            let other = MANAGERS
                .into_iter()
                .find(|node| *node != leader)
                .expect("three");
            let away = if round % 2 == 0 { "pause" } else { "partition" };
            cluster.lab(away, leader.as_str()).ok();
            cluster.eventually("another leads", || {
                Some(cluster.leader(other)).filter(|now| *now != leader)
            });
            pause();
            match round % 2 {
                0 => cluster.lab("unpause", leader.as_str()),
                _ => cluster.lab("heal", [""; 0]),
            }
            .ok();
        }
        pause();
    });
    nothing_is_lost(&cluster, &acknowledged);
}

#[test]
fn a_minority_of_managers_refuses_changes_at_once() {
    let cluster = tests::cluster!(3, 0);
    cluster.create_config("node1", "before").ok();
    cluster.lab("kill", "node2 node3").ok();
    // The result of a request during the failure is unknown. Later requests are refused.
    let refused = cluster.eventually("it knows that it is alone", || {
        let refused = cluster.create_config("node1", "never");
        assert_ne!(refused.code, 0, "{refused}");
        (!refused.stderr.contains("unknown whether")).then_some(refused)
    });
    refused.refused(
        1,
        &[
            "the cluster has no leader",
            "2 of its 3",
            "--force-new-cluster",
        ],
    );
    let told = "2 of its 3 managers must answer, but only 1 answers; start the others";
    let status = cluster.on("node1", "cluster status").refused(1, &[told]);
    let status = status.has("has lost its quorum: 1 of 3 answer");
    assert!(!status.stdout.contains("leader"), "{status}");
    cluster.on("node1", "doctor").code(1).has(told);
    cluster.lab("start", "node2").ok();
    cluster.wait_until_ready("node1", "node2");
    assert!(cluster.configs("node2").contains(&"before".to_owned()));
}
