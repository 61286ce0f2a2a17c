//! `process` in `config.json`: user, limits, environment, working directory, signals.

use serde_json::json;
use tests::bundle::Bundle;

#[test]
fn the_process_is_as_the_specification_says() {
    let host = tests::host!();
    let bundle = Bundle::new(
        &host,
        "c1",
        "id -u; id -g; id -G; umask; pwd; echo $A; cat /proc/self/oom_score_adj; hostname",
    )
    .set(
        "/process/user",
        json!({"uid": 1000, "gid": 50, "additionalGids": [7, 8], "umask": 0o27}),
    )
    .set("/process/cwd", json!("/tmp"))
    .set("/process/env", json!(["PATH=/bin", "A=1"]))
    .set("/process/oomScoreAdj", json!(321));
    bundle
        .run()
        .ok()
        .prints("1000\n50\n50 7 8\n0027\n/tmp\n1\n321\nbundle");
}

#[test]
fn resource_limits_are_set() {
    let host = tests::host!();
    let limits = |limits| {
        Bundle::new(&host, "c1", "ulimit -Sn; ulimit -Hn")
            .set("/process/rlimits", limits)
            .run()
    };
    limits(json!([{"type": "RLIMIT_NOFILE", "soft": 100, "hard": 200}]))
        .ok()
        .prints("100\n200");
    limits(json!([{"type": "RLIMIT_NOSUCH", "soft": 1, "hard": 1}])).refused(1, &["RLIMIT_NOSUCH"]);
    limits(json!([{"type": "RLIMIT_NOFILE", "soft": 2, "hard": 1}])).refused(1, &["RLIMIT_NOFILE"]);
}

#[test]
fn commands_that_cannot_run_are_reported() {
    let host = tests::host!();
    let run = |args| {
        Bundle::new(&host, "c1", "")
            .set("/process/args", args)
            .run()
    };
    run(json!(["nosuch"])).refused(127, &["nosuch"]);
    run(json!(["/bin/probe-nosuch"])).refused(127, &["/bin/probe-nosuch"]);
    run(json!(["/etc/passwd"])).refused(126, &["/etc/passwd"]);
    run(json!(["/tmp"])).refused(126, &["/tmp"]);
    run(json!([])).refused(1, &["args"]);
}

#[test]
fn open_files_of_the_caller_are_not_inherited() {
    let host = tests::host!();
    let bundle = Bundle::new(&host, "c1", "").set("/process/args", json!(["/bin/probe", "fds"]));
    bundle.write();
    // File descriptors that the caller has not closed.
    host.sh(&format!(
        "exec 7</etc/shadow 8</ 9>{}/writable; exec {} --root {}/runtime run --bundle {} c1",
        host.directory().display(),
        tests::host::binary("minirun").display(),
        host.run_root().display(),
        bundle.directory().display()
    ))
    .ok()
    .prints("");
}

#[test]
fn preserved_descriptors_may_have_gaps() {
    let host = tests::host!();
    let bundle = Bundle::new(&host, "c1", "ls /proc/1/fd; true");
    let run = bundle.command_line("run --preserve-fds 7");
    host.sh(&format!(
        "{run} 3<&- 4</dev/null 5<&- 6<&- 7<&- 8<&- 9</dev/null"
    ))
    .ok()
    .prints("0\n1\n2\n4\n9");
}

#[test]
fn the_last_value_of_a_variable_counts() {
    let host = tests::host!();
    Bundle::new(&host, "c1", "")
        .set("/process/args", json!(["/bin/env"]))
        .set("/process/env", json!(["A=1", "AB=2", "A=3"]))
        .run()
        .ok()
        .prints("A=3\nAB=2\nHOME=/root");
}

#[test]
fn priority_and_limits_of_the_caller_are_not_inherited() {
    let host = tests::host!();
    let script = "cut -d' ' -f19 /proc/self/stat; grep Cpus_allowed: /proc/self/status; ulimit -n";
    let run = Bundle::new(&host, "c1", script).command_line("run");
    let usual = host.sh(&run).ok().text();
    host.sh(&format!("ulimit -Sn 77; nice -n 5 taskset 1 {run}"))
        .ok()
        .prints(&usual);
}

#[test]
fn exec_has_the_settings_of_the_container() {
    let host = tests::host!();
    let script = "uname -m; head -1 /proc/self/numa_maps | cut -d' ' -f2; ulimit -n; cat /proc/self/oom_score_adj; grep CapEff /proc/self/status";
    let bundle = Bundle::new(&host, "c1", &format!("{script}; exec sleep 1000"))
        .capabilities(&["CAP_KILL"])
        .set("/process/oomScoreAdj", json!(12))
        .set(
            "/process/rlimits",
            json!([{"type": "RLIMIT_NOFILE", "soft": 99, "hard": 99}]),
        )
        .set("/linux/personality", json!({"domain": "LINUX32"}))
        .set(
            "/linux/memoryPolicy",
            json!({"mode": "MPOL_BIND", "nodes": "0", "flags": ["MPOL_F_STATIC_NODES"]}),
        );
    bundle.start();
    let machine = host.sh("linux32 uname -m").ok().text();
    let expected = format!("{machine}\nbind=static:0\n99\n12\nCapEff:\t0000000000000020\n");
    tests::eventually("init prints them", || {
        (bundle.output() == expected).then_some(())
    });
    let script = format!("{script}; grep Cpus_allowed_list /proc/self/status");
    let process =
        json!({"args": ["/bin/sh", "-c", script], "cwd": "/", "execCPUAffinity": {"final": "0"}});
    let file = host.write_file("process.json", process.to_string());
    bundle
        .verb_with("exec", &["--process", &file.display().to_string()], &[])
        .ok()
        .prints(&format!("{expected}Cpus_allowed_list:\t0"));
    bundle.delete();
}

#[test]
fn a_terminal_writes_plain_newlines_to_a_pipe() {
    let host = tests::host!();
    let bundle = Bundle::new(&host, "c1", "tty").set("/process/terminal", json!(true));
    assert_eq!(bundle.run().ok().stdout, "/dev/pts/0\n");
    bundle.create().refused(1, &["--console-socket"]);
    let bundle = Bundle::new(&host, "c2", "exec sleep 1000");
    bundle.start();
    assert_eq!(
        bundle.verb_with("exec", &["--tty"], &["tty"]).ok().stdout,
        "/dev/pts/0\n"
    );
    bundle.delete();
}

#[test]
fn exec_uses_the_keyring_of_the_container() {
    let host = tests::host!();
    // The keyrings of other tests are listed too, so the ID is one that they don't use.
    let bundle = Bundle::new(&host, "keyless", "exec sleep 1000");
    bundle.write();
    host.sh(&format!(
        "exec {} --root {}/runtime create --no-new-keyring --bundle {} keyless </dev/null >/dev/null 2>&1",
        tests::host::binary("minirun").display(),
        host.run_root().display(),
        bundle.directory().display()
    ))
    .ok();
    bundle.verb("start", &[]).ok();
    let keys = "cat /proc/keys 2>/dev/null; true";
    let keys = bundle.verb("exec", &["sh", "-c", keys]).ok();
    assert!(!keys.stdout.contains("_ses.keyless"), "{keys}");
    bundle.verb_with("delete", &["--force"], &[]).ok();
}

#[test]
fn no_signals_are_blocked_or_ignored() {
    let host = tests::host!();
    let status = Bundle::new(&host, "c1", "exec cat /proc/self/status")
        .run()
        .ok();
    for kind in ["SigBlk", "SigIgn"] {
        assert_eq!(mask(&status.stdout, kind), 0, "{kind} in {status}");
    }
}

#[test]
fn all_signals_are_blocked_for_programs_that_take_pending_ones() {
    let host = tests::host!();
    let waits = json!({"mini.signals-wait": "true"});
    let status = Bundle::new(&host, "c1", "exec cat /proc/self/status")
        .set("/annotations", waits)
        .run()
        .ok();
    // These two can't be blocked.
    let all = 0x7fff_ffff & !(1 << (libc::SIGKILL - 1)) & !(1 << (libc::SIGSTOP - 1));
    assert_eq!(mask(&status.stdout, "SigBlk"), all, "{status}");
}

/// The standard signals in a mask of `/proc/PID/status`. Signals from 32 on are real-time signals.
fn mask(status: &str, kind: &str) -> u64 {
    let line = status.lines().find(|line| line.starts_with(kind));
    let value = line.and_then(|line| line.split_whitespace().nth(1));
    let value = value.and_then(|value| u64::from_str_radix(value, 16).ok());
    value.expect("a mask") & 0x7fff_ffff
}

#[test]
fn pipes_belong_to_the_user_and_its_group() {
    let host = tests::host!();
    let bundle = Bundle::new(&host, "c1", "stat -Lc %u:%g /proc/self/fd/1")
        .set("/process/user", json!({"uid": 1, "gid": 2}));
    host.sh(&format!("{} | cat", bundle.command_line("run")))
        .prints("1:2");
}
