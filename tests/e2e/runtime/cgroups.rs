//! Limits on any version of cgroups.

use std::fs;

use serde_json::json;
use tests::bundle::Bundle;

#[test]
fn limits_are_written_and_enforced() {
    let host = tests::host!();
    let bundle = Bundle::new(&host, "c1", "sleep 1000").set(
        "/linux/resources",
        json!({
            "memory": {"limit": 64 << 20}, "cpu": {"quota": 50000, "period": 100_000, "shares": 512, "cpus": "0"}, "pids": {"limit": 20},
        }),
    );
    bundle.create().ok();
    bundle.verb("start", &[]).ok();
    for (controller, files, expected) in [
        (
            "memory",
            &["memory.limit_in_bytes", "memory.max"][..],
            &["67108864"][..],
        ),
        (
            "cpu",
            &["cpu.cfs_quota_us", "cpu.max"],
            &["50000", "50000 100000"],
        ),
        ("cpuset", &["cpuset.cpus"], &["0"]),
        ("pids", &["pids.max"], &["20"]),
    ] {
        let path = host
            .cgroup_file("c1", controller, files)
            .expect("the limit's file");
        let value = std::fs::read_to_string(&path).expect("the limit");
        assert!(
            expected.contains(&value.trim()),
            "{} is {value}",
            path.display()
        );
    }
    bundle.verb("exec", &["probe", "forks", "50"]).ok();
    bundle.verb_with("delete", &["--force"], &[]).ok();
}

#[test]
fn memory_is_limited() {
    let host = tests::host!();
    let run = |mebibytes: &str| {
        let bundle = Bundle::new(&host, "c1", "")
            .set("/process/args", json!(["/bin/probe", "memory", mebibytes]));
        bundle
            .set(
                "/linux/resources",
                json!({"memory": {"limit": 32 << 20, "swap": 32 << 20}}),
            )
            .run()
    };
    run("8").ok().prints("touched 8");
    run("128").code(137);
}

#[test]
fn devices_are_allowed_one_by_one() {
    let host = tests::host!();
    let bundle = Bundle::new(&host, "c1", "mknod /tmp/full c 1 7; echo x 2>/dev/null > /tmp/full; echo $?; mknod /tmp/null c 1 3; echo x > /tmp/null; echo $?")
        .set("/process/capabilities", json!({"bounding": ["CAP_MKNOD"], "permitted": ["CAP_MKNOD"], "effective": ["CAP_MKNOD"]}))
        .set(
            "/linux/resources",
            json!({"devices": [
                {"allow": false, "access": "rwm"},
                {"allow": true, "type": "c", "access": "m"},
                {"allow": true, "type": "c", "major": 1, "minor": 3, "access": "rw"},
            ]}),
        );
    let done = bundle.run().ok();
    assert_eq!(done.stdout.lines().last(), Some("0"), "{done}");
    assert_ne!(done.stdout.lines().next(), Some("0"), "{done}");
}

#[test]
fn all_processes_of_a_container_end_with_it() {
    let host = tests::host!();
    let bundle = Bundle::new(
        &host,
        "c1",
        "for i in 1 2 3 4 5; do setsid sleep 1000 & done; sleep 1000",
    );
    bundle.create().ok();
    bundle.verb("start", &[]).ok();
    tests::eventually("all run", || {
        let tasks = host.cgroup_file("c1", "pids", &["cgroup.procs"])?;
        (fs::read_to_string(tasks).ok()?.lines().count() >= 6).then_some(())
    });
    bundle.verb_with("delete", &["--force"], &[]).ok();
}

#[test]
fn cgroup_paths_cannot_leave_the_hierarchy() {
    let host = tests::host!();
    for path in ["../escaped", "/../../escaped", "/a/../../../escaped"] {
        let bundle = Bundle::new(&host, "c1", "true").set("/linux/cgroupsPath", json!(path));
        let done = bundle.run();
        assert!(!done.stderr.contains("panicked"), "{path}: {done}");
        assert!(
            !std::path::Path::new("/sys/fs/escaped").exists()
                && !std::path::Path::new("/sys/escaped").exists(),
            "{path}"
        );
        host.sh("for root in /sys/fs/cgroup /sys/fs/cgroup/*; do rmdir $root/escaped 2>/dev/null || true; done").ok();
    }
    let bundle = Bundle::new(&host, "c2", "sleep 1000");
    bundle.create().ok();
    bundle.verb("start", &[]).ok();
    let done = bundle.verb_with("exec", &["--cgroup", "../../x"], &["true"]);
    assert!(done.code != 0 && !done.stderr.is_empty(), "{done}");
    bundle.verb_with("delete", &["--force"], &[]).ok();
}

// The machine's systemd would not know the process IDs of another namespace.
#[testkit::settings(isolation = none)]
#[test]
fn systemd_creates_the_scope_if_asked() {
    let host = tests::host!();
    let name = format!("test-{}.scope", std::process::id());
    let bundle = Bundle::new(&host, "c1", "sleep 1000")
        .by_systemd()
        .set(
            "/linux/cgroupsPath",
            json!(format!(":test:{}", std::process::id())),
        )
        .set(
            "/linux/resources",
            json!({"memory": {"limit": 64 << 20}, "pids": {"limit": 1}}),
        );
    if !std::path::Path::new("/run/systemd/system").exists() {
        let refused = bundle.create();
        assert!(
            refused.code != 0 && refused.stderr.contains("Without --systemd-cgroup"),
            "{refused}"
        );
        // The rest runs in a virtual machine.
        return;
    }
    let shown = |property: &str| {
        let asked = format!("systemctl show --value --property={property} {name}");
        host.sh(&asked).ok().stdout.trim_end().to_owned()
    };
    // The same name can be used again.
    for _ in 0..2 {
        bundle.create().ok();
        bundle.verb("start", &[]).ok();
        assert_eq!(shown("ActiveState"), "active");
        assert_eq!(shown("Delegate"), "yes");
        let scope = format!("/sys/fs/cgroup{}", shown("ControlGroup"));
        let read = |file: &str| fs::read_to_string(format!("{scope}/{file}")).unwrap_or_default();
        if std::path::Path::new("/sys/fs/cgroup/cgroup.controllers").exists() {
            assert_eq!(read("container/memory.max").trim_end(), "67108864");
            assert_eq!(read("container/pids.current").trim_end(), "1");
        }
        assert_eq!(read("start/cgroup.procs"), "");
        bundle.verb_with("delete", &["--force"], &[]).ok();
        tests::eventually("the scope is gone", || {
            (shown("ActiveState") == "inactive" && !std::path::Path::new(&scope).exists())
                .then_some(())
        });
    }
    let bundle = bundle.set("/linux/cgroupsPath", json!("/test/c1"));
    let refused = bundle.create();
    assert!(
        refused.code != 0 && refused.stderr.contains("SLICE:PREFIX:NAME"),
        "{refused}"
    );
}

#[test]
fn a_pids_limit_of_zero_is_a_limit_since_version_1_3() {
    let host = tests::host!();
    let forks = |version: &str, pids: serde_json::Value| {
        Bundle::new(&host, "c1", "")
            .set("/ociVersion", json!(version))
            .set("/process/args", json!(["/bin/probe", "forks", "3"]))
            .set("/linux/resources", json!({"pids": pids}))
            .run()
            .ok()
    };
    forks("1.3.0", json!({"limit": 0})).prints("0");
    forks("1.3.0", json!({})).prints("3");
    forks("1.2.0", json!({"limit": 0})).prints("3");
}

#[test]
fn two_containers_never_share_a_cgroup() {
    let host = tests::host!();
    let path = json!(format!("{}/shared", host.cgroup_parent()));
    let [first, second] = ["c1", "c2"]
        .map(|id| Bundle::new(&host, id, "sleep 1000").set("/linux/cgroupsPath", path.clone()));
    let status = || first.verb("state", &[]).ok().json()["status"].clone();
    first.start();
    second.create().refused(1, &["cgroup is not empty"]);
    second.delete();
    assert_eq!(status(), "running");
    first.verb("kill", &["KILL"]).ok();
    tests::eventually("it has stopped", || (status() == "stopped").then_some(()));
    second.create().refused(1, &["belongs to container c1"]);
    first.delete();
    second.start();
    second.delete();
}

#[test]
fn sigkill_ends_all_processes_without_a_pid_namespace() {
    let host = tests::host!();
    for (end, status) in [("wait", "running"), ("exit", "stopped")] {
        let bundle = Bundle::new(&host, "c1", &format!("sleep 1000 & echo forked; {end}")).set(
            "/linux/namespaces",
            json!([{"type": "mount"}, {"type": "uts"}]),
        );
        bundle.start();
        tests::eventually("it has forked", || {
            let state = bundle.verb("state", &[]).ok().json();
            (state["status"] == status && bundle.output().contains("forked")).then_some(())
        });
        bundle.verb("kill", &["KILL"]).ok();
        bundle
            .verb_with("ps", &["--format", "json"], &[])
            .ok()
            .prints("[]");
        bundle.delete();
    }
}

#[test]
fn events_report_a_process_that_has_run_out_of_memory() {
    let host = tests::host!();
    let bundle = Bundle::new(&host, "c1", "sleep 999").set(
        "/linux/resources",
        json!({"memory": {"limit": 16 << 20, "swap": 16 << 20}}),
    );
    bundle.start();
    let root = tests::bundle::runtime_root(&host);
    let events = host.spawn_script(&format!(
        "exec minirun --root {} events --interval 1m c1",
        root.display()
    ));
    let wait_for = |kind: &str| {
        tests::eventually(kind, || {
            events
                .stdout()
                .contains(&format!(r#""type":"{kind}""#))
                .then_some(())
        })
    };
    wait_for("stats");
    bundle
        .verb(
            "exec",
            &["dd", "if=/dev/zero", "of=/dev/null", "bs=64M", "count=1"],
        )
        .code(137);
    wait_for("oom");
    events.kill9();
    bundle.delete();
}

#[test]
fn the_notations_of_runc_are_understood() {
    let host = tests::host!();
    let bundle = Bundle::new(&host, "c1", "sleep 999").set(
        "/linux/resources",
        json!({"devices": [{"allow": false, "access": "a"}]}),
    );
    bundle.start();
    bundle.verb_with("update", &["--memory", "100M"], &[]).ok();
    bundle
        .verb_with("events", &["--stats"], &[])
        .ok()
        .has("104857600");
    let exec = || {
        bundle.verb_with(
            "exec",
            &["--cgroup", "pids:sub"],
            &["grep", "/sub$", "/proc/self/cgroup"],
        )
    };
    if let Some(path) = bundle.verb("state", &[]).ok().json()["cgroupPaths"]["pids"].as_str() {
        host.sh(&format!("mkdir {path}/sub")).ok();
        assert_eq!(exec().ok().has(":pids:").lines().len(), 1);
    } else {
        exec().refused(255, &["no cgroup v1 controller"]);
    }
    bundle.delete();
}
