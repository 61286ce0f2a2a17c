//! `create`, `start`, `state`, `kill`, `delete`, `exec` and `run`.

use serde_json::json;
use tests::bundle::{Bundle, minirun};

#[testkit::settings(tier = quick)]
#[test]
fn a_container_is_created_started_killed_and_deleted() {
    let host = tests::host!();
    let bundle = Bundle::new(&host, "c1", "echo started; exec sleep 1000");
    bundle.create().ok();
    let state = bundle.verb("state", &[]).ok().json();
    assert_eq!(
        (&state["id"], &state["status"]),
        (&json!("c1"), &json!("created"))
    );
    assert_eq!(state["bundle"], json!(bundle.directory()));
    assert!(
        state["ociVersion"]
            .as_str()
            .is_some_and(|version| version.starts_with("1.")),
        "{state}"
    );
    assert_eq!(
        bundle.output(),
        "",
        "nothing of the person's runs before start"
    );
    let pid = state["pid"].as_i64().expect("a process id");
    bundle.verb("start", &[]).ok();
    tests::eventually("it prints", || {
        (bundle.output() == "started\n").then_some(())
    });
    assert_eq!(bundle.verb("state", &[]).ok().json()["status"], "running");
    bundle.verb("start", &[]).refused(1, &["c1"]);
    bundle.verb("delete", &[]).refused(1, &["c1"]);
    bundle.create().refused(1, &["c1"]);
    bundle.verb("kill", &["KILL"]).ok();
    tests::eventually("it is stopped", || {
        (bundle.verb("state", &[]).ok().json()["status"] == "stopped").then_some(())
    });
    // Containerd and CRI-O look for these words.
    bundle
        .verb("kill", &["TERM"])
        .refused(1, &["c1", "container not running"]);
    bundle.verb("delete", &[]).ok();
    bundle
        .verb("state", &[])
        .refused(1, &["c1", "does not exist"]);
    tests::eventually("the process is reaped", || {
        (!std::path::Path::new(&format!("/proc/{pid}")).exists()).then_some(())
    });
}

#[testkit::settings(tier = quick)]
#[test]
fn run_passes_on_streams_and_the_exit_code() {
    let host = tests::host!();
    let done = Bundle::new(&host, "c1", "echo out; echo err >&2; exit 5")
        .run()
        .code(5);
    assert_eq!(
        (done.stdout.as_str(), done.stderr.as_str()),
        ("out\n", "err\n")
    );
    let mut cat = Bundle::new(&host, "c2", "cat").spawn();
    cat.write("typed");
    cat.close_stdin();
    cat.wait().ok().prints("typed");
    minirun(&host, ["list"]).ok();
}

#[testkit::settings(tier = quick)]
#[test]
fn exec_joins_all_namespaces() {
    let host = tests::host!();
    let bundle = Bundle::new(&host, "c1", "sleep 1000");
    bundle.create().ok();
    bundle.verb("start", &[]).ok();
    let namespaces = "for n in pid mnt uts ipc net cgroup; do stat -L -c %i /proc/1/ns/$n /proc/self/ns/$n | uniq | wc -l; done | sort -u";
    bundle
        .verb("exec", &["sh", "-c", namespaces])
        .ok()
        .prints("1");
    bundle.verb("exec", &["sh", "-c", "exit 7"]).code(7);
    bundle.verb("kill", &["0"]).ok();
    bundle.verb("exec", &["nosuch"]).refused(127, &["nosuch"]);
    bundle
        .verb_with(
            "exec",
            &["--cwd", "/tmp", "--env", "A=1", "--user", "7:8"],
            &["sh", "-c", "echo $(pwd) $A $(id -u):$(id -g)"],
        )
        .ok()
        .prints("/tmp 1 7:8");
    let process = json!({"args": ["sh", "-c", "echo from-file; pwd"], "cwd": "/etc", "env": ["PATH=/bin"], "user": {"uid": 0, "gid": 0}});
    let file = host.write_file("process.json", process.to_string());
    bundle
        .verb_with("exec", &["--process", &file.display().to_string()], &[])
        .ok()
        .prints("from-file\n/etc");
    bundle.verb_with("delete", &["--force"], &[]).ok();
    bundle.verb("exec", &["true"]).refused(255, &["c1"]);
    bundle.verb("kill", &["0"]).refused(1, &["c1"]);
}

#[test]
fn containers_are_listed_and_write_a_pid_file() {
    let host = tests::host!();
    let bundle = Bundle::new(&host, "c1", "sleep 1000");
    bundle.write();
    let pid_file = host.path("pid");
    let directory = bundle.directory().display().to_string();
    host.sh(&format!(
        "{} --root {}/runtime create --bundle {directory} --pid-file {} c1 </dev/null >/dev/null 2>&1",
        tests::host::binary("minirun").display(),
        host.run_root().display(),
        pid_file.display()
    ))
    .ok();
    let pid = std::fs::read_to_string(pid_file).expect("the pid file");
    assert_eq!(
        bundle.verb("state", &[]).ok().json()["pid"].to_string(),
        pid.trim()
    );
    let list = minirun(&host, ["list", "--format", "json"]).ok().json();
    assert_eq!(list.pointer("/0/id"), Some(&json!("c1")), "{list}");
    minirun(&host, ["ps", "--format", "json", "c1"])
        .ok()
        .has(pid.trim());
    minirun(&host, ["ps", "c1", "--format", "json"])
        .ok()
        .prints(&format!("[{pid}]"));
    bundle.verb_with("delete", &["--force"], &[]).ok();
    bundle.verb_with("delete", &["--force"], &[]).ok();
}

#[testkit::settings(tier = quick)]
#[test]
fn containers_can_be_paused_and_updated() {
    let host = tests::host!();
    let bundle = Bundle::new(&host, "c1", "while :; do echo x; sleep 0.05; done");
    bundle.create().ok();
    bundle.verb("start", &[]).ok();
    tests::eventually("it prints", || (bundle.output().len() > 4).then_some(()));
    bundle.verb("pause", &[]).ok();
    assert_eq!(bundle.verb("state", &[]).ok().json()["status"], "paused");
    let frozen = bundle.output().len();
    std::thread::sleep(std::time::Duration::from_millis(300));
    assert_eq!(bundle.output().len(), frozen);
    bundle.verb("resume", &[]).ok();
    tests::eventually("it prints again", || {
        (bundle.output().len() > frozen).then_some(())
    });
    let resources = host.write_file("resources.json", json!({"pids": {"limit": 33}}).to_string());
    bundle
        .verb_with(
            "update",
            &["--resources", &resources.display().to_string()],
            &[],
        )
        .ok();
    let file = host
        .cgroup_file("c1", "pids", &["pids.max"])
        .expect("a limit");
    assert_eq!(std::fs::read_to_string(file).expect("a limit").trim(), "33");
    bundle
        .verb_with("events", &["--stats"], &[])
        .ok()
        .has("\"data\"");
    bundle.verb_with("delete", &["--force"], &[]).ok();
}

#[test]
fn a_started_container_is_never_reported_as_created() {
    let host = tests::host!();
    let bundle = Bundle::new(&host, "c1", "exec sleep 1000");
    let create = bundle.command_line("create");
    let (minirun, _) = create.split_once(" create").expect("a verb");
    let round = format!("{create}; {minirun} start c1; {minirun} state c1; {minirun} delete -f c1");
    host.sh(&format!(
        "for i in $(seq 15); do {round}; done | grep -c running"
    ))
    .ok()
    .prints("15");
}

#[test]
fn a_created_container_ends_on_a_signal() {
    let host = tests::host!();
    let bundle = Bundle::new(&host, "c1", "echo started");
    bundle.create().ok();
    bundle.verb("kill", &["TERM"]).ok();
    tests::eventually("it is stopped", || {
        (bundle.verb("state", &[]).ok().json()["status"] == "stopped").then_some(())
    });
    assert_eq!(bundle.output(), "");
    bundle.delete();
}

#[test]
fn only_one_of_many_creates_with_one_id_succeeds() {
    let host = tests::host!();
    let bundle = Bundle::new(&host, "c1", "true");
    let create = bundle.command_line("create");
    let one = format!("{create} >/dev/null 2>&1 && echo created");
    host.sh(&format!("for i in $(seq 64); do {{ {one}; }} & done; wait"))
        .ok()
        .prints("created");
    bundle.verb("start", &[]).ok();
    bundle.delete();
}

#[test]
fn a_frozen_cgroup_does_not_block_commands() {
    let host = tests::host!();
    let bundle = Bundle::new(&host, "c1", "exec sleep 1000");
    bundle.start();
    bundle.verb("pause", &[]).ok();
    for path in ["c1", "c1/below"] {
        let path = json!(format!("{}/{path}", host.cgroup_parent()));
        let other = Bundle::new(&host, "c2", "true").set("/linux/cgroupsPath", path);
        other.run().refused(1, &["frozen"]);
    }
    bundle.verb("exec", &["true"]).refused(255, &["paused"]);
    std::thread::scope(|scope| {
        let waiting =
            scope.spawn(|| bundle.verb_with("exec", &["--ignore-paused"], &["echo", "ran"]));
        tests::eventually("the process waits in the cgroup", || {
            (bundle.verb("ps", &[]).lines().len() == 2).then_some(())
        });
        bundle.verb("resume", &[]).ok();
        waiting.join().expect("exec").ok().prints("ran");
    });
    bundle.delete();
}

#[test]
fn an_invalid_bundle_is_refused() {
    let host = tests::host!();
    let empty = host.path("empty");
    std::fs::create_dir(&empty).expect("an empty directory");
    minirun(
        &host,
        ["run", "--bundle", &empty.display().to_string(), "x"],
    )
    .refused(1, &["config.json"]);
    let broken = Bundle::new(&host, "c1", "true");
    broken.write();
    std::fs::write(broken.directory().join("config.json"), "{").expect("break it");
    minirun(
        &host,
        [
            "run",
            "--bundle",
            &broken.directory().display().to_string(),
            "c1",
        ],
    )
    .refused(1, &["config.json"]);
    Bundle::new(&host, "c2", "true")
        .set("/root/path", json!("nosuch"))
        .run()
        .refused(1, &["nosuch"]);
    for id in ["..", ".", "a/b", "", "a b"] {
        let done = minirun(&host, ["state", id]);
        assert!(done.code != 0 && !done.stderr.is_empty(), "{id:?}: {done}");
        let done = minirun(
            &host,
            [
                "run",
                "--bundle",
                &broken.directory().display().to_string(),
                id,
            ],
        );
        assert!(done.code != 0 && !done.stderr.is_empty(), "{id:?}: {done}");
    }
}

#[test]
fn without_criu_a_container_keeps_running_and_none_is_restored() {
    let host = tests::host!();
    let bundle = Bundle::new(&host, "c1", "exec sleep 1000");
    bundle.start();
    let without_criu = |line: String| host.sh(&format!("PATH=/nonexistent {line}"));
    let saved = host.path("saved").display().to_string();
    let checkpoint = bundle.command_line("checkpoint");
    let (minirun, _) = checkpoint.split_once(" checkpoint ").expect("a verb");
    without_criu(format!("{minirun} checkpoint --image-path {saved} c1"))
        .refused(1, &["criu", "installed"]);
    bundle.verb("state", &[]).ok().has("running");
    bundle.delete();
    without_criu(bundle.command_line(&format!("restore --image-path {saved}")))
        .refused(1, &["criu", "installed"]);
    bundle.verb("state", &[]).refused(1, &["c1"]);
}
