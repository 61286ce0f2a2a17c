//! Exit codes and lists for failing services.

use tests::cluster_registry::BUSYBOX;

use crate::services::kit::{SLEEP, cluster, create, inspect, running};

#[test]
fn failing_services_are_reported_and_keep_their_working_tasks() {
    let Some(cluster) = cluster(1, 0) else {
        return;
    };
    let on = |words: &str| cluster.on("node1", words);
    let listed = |name: &str| {
        let format = "{{.Replicas}} {{.Image}}";
        let filter = format!("name={name}");
        cluster
            .on(
                "node1",
                ["service", "ls", "--filter", &filter, "--format", format],
            )
            .ok()
            .text()
    };

    // A service that crashes again and again.
    let flags = "--update-monitor 1s --restart-delay 200ms";
    create(&cluster, "crashes", flags, &[BUSYBOX, "sh", "-c", "exit 3"])
        .refused(1, &["non-zero exit (3)", "service crashes failed"]);
    cluster.eventually("it is listed as failing", || {
        (listed("crashes") == format!("0/1 (failing) {BUSYBOX}")).then_some(())
    });
    cluster.eventually("the doctor tells why", || {
        let told = on("doctor");
        let has = |words: &str| told.stdout.contains(words);
        let is_told = has("service crashes: 0/1") && has("non-zero exit (3)");
        (told.code == 1 && is_told).then_some(())
    });

    // Now and then its task runs for a moment, and has no error.
    let explains = |name: &str, words: &str| {
        cluster.eventually(&format!("`why {name}` says {words:?}"), || {
            let answer = on(&format!("why {name}"));
            (answer.code == 1 && answer.stdout.contains(words)).then_some(answer)
        })
    };
    explains("crashes", "non-zero exit (3)").has("minictl service logs crashes");
    explains("crashes.1", "task crashes.1: ");

    // Updates to a command that crashes and to a missing image: working tasks stay, and are listed.
    let flags = "--replicas 2 --update-monitor 1s --restart-delay 200ms -p 8081:80";
    create(&cluster, "web", flags, &SLEEP).ok();
    cluster.eventually("its node has reported its sockets", || {
        on("why web")
            .stdout
            .find("port 80/tcp is published, but nothing listens")
    });
    let mut before: Vec<String> = running(&cluster, "web")
        .into_iter()
        .map(|row| row.id)
        .collect();
    before.sort();
    // On a busy machine, the exit of a task may be reported more than a second after its start.
    let monitor = "--update-monitor=10s";
    let crash = [
        "service",
        "update",
        "-q",
        monitor,
        "--args",
        "sh -c 'exit 9'",
        "web",
    ];
    cluster
        .on("node1", crash)
        .refused(1, &["update paused", "non-zero exit (9)"]);
    on("service update -q --image 127.0.0.1:5000/nothing-like-it web").refused(1, &["not found"]);
    assert_eq!(listed("web"), format!("2/2 (update paused) {BUSYBOX}"));
    on("service rollback -q web").ok();
    assert_eq!(
        inspect(&cluster, "web", "{{.ServiceStatus.Converged}}"),
        "true"
    );
    assert_eq!(listed("web"), format!("2/2 {BUSYBOX}"));
    let mut after: Vec<String> = running(&cluster, "web")
        .into_iter()
        .map(|row| row.id)
        .collect();
    after.sort();
    assert_eq!(before, after, "no task that worked was replaced");

    create(&cluster, "other", "-p 8081:80", &SLEEP)
        .refused(1, &["port 8081 belongs to service `web`"]);
}
