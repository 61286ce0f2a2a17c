//! Secrets, configs, variables, volumes and limits of tasks.

use tests::cluster_registry::BUSYBOX;

use crate::services::kit::{SLEEP, cluster, create, running, tasks};

testkit::module_settings!(tier = ci);

#[test]
fn tasks_get_their_secrets_configs_and_variables() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    let on = |words: &str| cluster.on("node1", words);
    let keep = |noun: &str, name: &str, text: &str| {
        cluster
            .sh(
                "node1",
                &format!("printf '{text}' | minictl {noun} create {name} -"),
            )
            .ok();
    };
    keep("secret", "password", "hunter-of-secrets");
    keep("config", "settings", "colour = blue");
    keep("config", "start", "#!/bin/sh\\necho started as $(id -u)\\n");
    let flags = "--secret password --secret source=password,target=own,uid=1000,gid=50,mode=0400 \
                 --config source=settings,target=/etc/app/settings.conf,mode=0440 --config settings \
                 --config source=start,target=/usr/local/bin/start,mode=0755 --config source=settings,target=/srv/data/seed \
                 -e NAME={{.Service.Name}}/{{.Task.Slot}}/{{.Node.Hostname}} --hostname {{.Service.Name}}-{{.Task.Slot}} \
                 -l tier=front --container-label tier=back --constraint node.hostname==node2 --user 1000";
    create(&cluster, "app", flags, &SLEEP).ok();
    let asked = |script: &str| {
        let words = ["service", "exec", "-u", "0", "app", "sh", "-c", script];
        cluster.on("node1", words).ok().text()
    };
    assert_eq!(asked("cat /run/secrets/password"), "hunter-of-secrets");
    let stat = "stat -c '%u:%g %a' /run/secrets/password /run/secrets/own /etc/app/settings.conf /settings";
    assert_eq!(asked(stat), "0:0 444\n1000:50 400\n0:0 440\n0:0 444");
    assert_eq!(asked("cat /etc/app/settings.conf"), "colour = blue");
    assert_eq!(asked("echo $NAME"), "app/1/node2");
    assert_eq!(asked("hostname"), "app-1");
    // As in Swarm, configs are separate files that can be executable, can replace a file of the
    // image, and are read-only.
    on("service exec app start").ok().prints("started as 1000");
    assert_eq!(asked("cat /srv/data/seed"), "colour = blue");
    for change in [
        "echo x >/run/secrets/own",
        "chmod 600 /settings",
        "rm /settings",
        "cp /settings /new; mv /new /settings",
        "sed -i s/blue/red/ /settings",
    ] {
        let script = format!("({change}) 2>/dev/null; cat /settings");
        assert_eq!(asked(&script), "colour = blue", "{change}");
    }
    on("service exec app id -u").ok().prints("1000");
    // Secrets are only in memory, and never printed.
    let found = "for d in $MINI_DATA_ROOT $MINI_RUN_ROOT; do \
                 find $d -xdev -type f -exec grep -laF hunter-of-secrets {} +; done || true";
    for node in ["node1", "node2"] {
        assert_eq!(
            cluster.sh(node, found).ok().text(),
            "",
            "{node} keeps it on disk"
        );
        assert!(!cluster.log(node).contains("hunter-of-secrets"));
    }
    for words in [
        "secret inspect password",
        "service inspect app",
        "inspect --type task app.1",
    ] {
        let told = on(words).ok();
        assert!(!told.stdout.contains("hunter-of-secrets"), "{told}");
    }
    on("secret rm password").refused(1, &["password", "app"]);
    on("config rm settings").refused(1, &["settings", "app"]);
    on("service rm -q app").ok();
    on("secret rm password").ok();
    on("config rm settings").ok();
}

#[test]
fn limits_are_enforced_and_volumes_are_kept() {
    let Some(cluster) = cluster(1, 0) else {
        return;
    };
    let on = |words: &str| cluster.on("node1", words);
    let flags = "--limit-memory 48m --limit-pids 40 --limit-cpu 0.5 --mount type=volume,source=data,target=/data \
                 --mount type=tmpfs,target=/scratch --read-only --ulimit nofile=100:200 --cap-drop ALL";
    create(&cluster, "tight", flags, &SLEEP).ok();
    let asked =
        |script: &str| cluster.on("node1", ["service", "exec", "tight", "sh", "-c", script]);
    // Read the limits from any cgroup hierarchy. Inside the container, the cgroups of other tests
    // can't vanish under `find`.
    let limit = |files: &str| {
        let script = format!("for f in {files}; do find /sys/fs/cgroup -name $f; done | xargs cat");
        asked(&script).ok().text()
    };
    assert_eq!(
        limit("memory.max memory.limit_in_bytes"),
        (48 << 20).to_string()
    );
    assert_eq!(limit("pids.max"), "40");
    asked("echo kept >/data/file; echo lost >/scratch/file").ok();
    asked("echo x >/etc/x").code(1);
    asked("ulimit -n; grep CapEff /proc/1/status")
        .ok()
        .has("100")
        .has("0000000000000000");
    on("service update -q --update-monitor 1ms --force tight").ok();
    asked("cat /data/file").ok().prints("kept");
    asked("cat /scratch/file").code(1);
    // A task that uses too much memory is killed, and the reason is shown.
    let eat = "x=$(head -c 100000000 /dev/zero | tr '\\0' x); sleep 1";
    create(
        &cluster,
        "greedy",
        "-d --limit-memory 16m --restart-condition none",
        &[BUSYBOX, "sh", "-c", eat],
    )
    .ok();
    let ended = cluster.eventually("it is killed", || {
        let rows = tasks(&cluster, "greedy");
        rows.into_iter().find(|row| row.state.starts_with("Failed"))
    });
    assert!(
        ended.error.contains("memory") || ended.error.contains("137"),
        "{ended:?}"
    );
    assert_eq!(running(&cluster, "tight").len(), 1);
}
