//! `minictl exec`.

use std::os::unix::fs::MetadataExt;

use tests::Host;
use tests::host::binary;

fn running(host: &mut Host, options: &[&str]) -> String {
    let image = host.busybox();
    let mut line = vec!["run", "-d", "--name", "there", "--network", "none"];
    line.extend(options);
    line.extend([image.as_str(), "sleep", "1000"]);
    host.minictl(line).ok().text()
}

#[testkit::settings(tier = quick)]
#[test]
fn exec_runs_in_the_same_container() {
    let mut host = tests::host!();
    running(
        &mut host,
        &["--hostname", "inside", "-e", "A=container", "-w", "/srv"],
    );
    host.minictl("exec there sh -c 'hostname; pwd; echo $A'")
        .ok()
        .prints("inside\n/srv\ncontainer");
    let namespaces = "for n in pid mnt uts ipc net cgroup; do stat -L -c %i /proc/1/ns/$n /proc/self/ns/$n | uniq | wc -l; done | sort -u";
    host.minictl(format!("exec there sh -c '{namespaces}'"))
        .ok()
        .prints("1");
    host.minictl("exec -e A=exec -w /tmp -u alice there sh -c 'echo $A $(pwd) $(id -un)'")
        .ok()
        .prints("exec /tmp alice");
    host.minictl("exec there touch /tmp/made").ok();
    host.minictl("exec there ls /tmp").ok().prints("made");
    host.minictl("rm -f there").ok();
}

#[testkit::settings(tier = quick)]
#[test]
fn exec_passes_on_streams_and_exit_codes() {
    let mut host = tests::host!();
    running(&mut host, &[]);
    let done = host
        .minictl("exec there sh -c 'echo out; echo err >&2; exit 6'")
        .code(6);
    assert_eq!(
        (done.stdout.as_str(), done.stderr.as_str()),
        ("out\n", "err\n")
    );
    let mut cat = host.spawn("exec -i there cat");
    cat.write("typed\n");
    cat.close_stdin();
    cat.wait().ok().prints("typed");
    host.minictl("exec there nosuch").refused(127, &["nosuch"]);
    host.minictl("exec there /bin/notexec")
        .refused(126, &["/bin/notexec"]);
    host.minictl("exec -w /no/such there pwd")
        .refused(126, &["/no/such"]);
    host.minictl("exec nobody true").refused(1, &["nobody"]);
    host.minictl("rm -f there").ok();
}

#[test]
fn exec_gives_the_container_no_files_of_the_host() {
    let mut host = tests::host!();
    running(&mut host, &["--user", "alice"]);
    let minictl = binary("minictl");
    let sh = |script: &str| {
        let place = host.directory().display();
        host.sh(&format!(
            "cd {place}; run() {{ {} exec \"$@\"; }}; {script}",
            minictl.display()
        ))
    };
    // The shell opens /dev/stdout again, which would truncate a file.
    sh("echo kept > log; run there sh -c 'echo out > /dev/stdout; echo err > /dev/stderr' >> log 2>&1; cat log")
        .ok()
        .prints("kept\nout\nerr");
    sh("echo kept > in; run -i there sh -c 'cat; echo x > /dev/stdin' < in; cat in")
        .ok()
        .prints("kept\nkept");
    sh("mkfifo -m 600 pipe; cat pipe & run there echo through > pipe; wait; stat -c %u pipe")
        .ok()
        .prints("through\n0");
    // Standard output and standard error stay in order if both go to the same place.
    sh("run there sh -c 'for i in 1 2 3 4; do echo $i; echo $i >&2; done' 2>&1 | tr -d '\\n'")
        .ok()
        .prints("11223344");
    let null = std::fs::metadata("/dev/null").expect("the host's null device");
    for line in [
        "exec there stat -L -c %d:%i /dev/stdin",
        "exec -u root there stat -L -c %d:%i /dev/stdin",
    ] {
        let theirs = host.minictl(line).ok().text();
        assert_ne!(theirs, format!("{}:{}", null.dev(), null.ino()), "{line}");
    }
    host.minictl("rm -f there").ok();
}

#[test]
fn streams_of_exec_end_when_they_should() {
    let mut host = tests::host!();
    running(&mut host, &[]);
    let minictl = binary("minictl");
    let sh = |script: &str| {
        host.sh(&format!(
            "run() {{ {} exec \"$@\"; }}; {script}",
            minictl.display()
        ))
    };
    // 40 MB in both directions.
    let much = host.path("much").display().to_string();
    sh(&format!(
        "seq 1 5000000 > {much}; run -i there cat < {much} | cmp - {much}"
    ))
    .ok();
    // The end of its input does not end its output.
    sh("echo typed | run -i there sh -c 'cat; sleep 0.2; echo after; exit 3' || echo $?")
        .ok()
        .prints("typed\nafter\n3");
    // When the reader ends, the command gets SIGPIPE.
    sh("run there sh -c 'yes; echo $? > /tmp/code' | head -n 1; run there cat /tmp/code")
        .ok()
        .prints("y\n141");
    // A failed write is an error, so that an incomplete backup is noticed.
    sh("if run there echo lost > /dev/full; then exit 1; fi").ok();
    // Background processes that keep the streams open are not waited for.
    sh("run there sh -c 'sleep 30000 & echo started'")
        .ok()
        .prints("started");
    let asleep = host.spawn("exec there sh -c 'trap \"echo told; exit 9\" TERM; echo ready; while :; do sleep 0.05; done'");
    tests::eventually("it is ready", || {
        asleep.stdout().contains("ready").then_some(())
    });
    asleep.signal(libc::SIGTERM);
    asleep.wait().code(9).has("told");
    assert!(
        host.minictl("exec -dt there sleep 200")
            .ok()
            .stdout
            .is_empty()
    );
    host.minictl("exec there sh -c 'ps | grep \"[s]leep 200\"'")
        .ok();
    host.minictl("rm -f there").ok();
}

#[test]
fn exec_has_the_limits_and_privileges_of_the_container() {
    let mut host = tests::host!();
    let id = running(
        &mut host,
        &[
            "--memory",
            "64m",
            "--cap-drop",
            "ALL",
            "--security-opt",
            "no-new-privileges",
        ],
    );
    let status = host.minictl("exec there cat /proc/self/status").ok();
    for line in ["CapEff:\t0000000000000000", "NoNewPrivs:\t1", "Seccomp:\t2"] {
        assert!(status.stdout.contains(line), "{line} in {status}");
    }
    let groups = host.minictl("exec there cat /proc/self/cgroup").ok();
    assert!(
        !groups.stdout.contains(&id),
        "its own cgroup is its root: {groups}"
    );
    let mut background = host.spawn("exec there sleep 500");
    tests::eventually("the command is in the container's cgroup", || {
        let tasks = host
            .cgroup_file(&id, "pids", &["cgroup.procs"])
            .expect("the container's cgroup");
        (std::fs::read_to_string(tasks).ok()?.lines().count() == 2).then_some(())
    });
    host.minictl("rm -f there").ok();
    tests::eventually("the command dies with its container", || {
        background.has_ended().then_some(())
    });
}

#[test]
fn exec_detached_keeps_running() {
    let mut host = tests::host!();
    running(&mut host, &[]);
    host.minictl("exec -d there sh -c 'sleep 0.2; echo done > /tmp/flag; sleep 100'")
        .ok();
    tests::eventually("the detached command works", || {
        (host.minictl("exec there cat /tmp/flag").code == 0).then_some(())
    });
    host.minictl("rm -f there").ok();
}

#[test]
fn exec_needs_a_running_container() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!("run --name over --network none {image} true"))
        .ok();
    host.minictl("exec over true")
        .refused(1, &["over", "not running"]);
    host.minictl("rm over").ok();
}
