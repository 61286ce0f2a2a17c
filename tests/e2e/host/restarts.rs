//! Restart policies: after exits, after kills of our own processes, and after a boot.

use std::path::Path;

use serde_json::{Value, json};
use tests::wait::eventually;
use tests::{Host, http};

/// Waits until the policy has restarted a container at least `count` times.
fn wait_for_restarts(host: &Host, container: &str, count: u64) {
    eventually(&format!("{container} is restarted {count} times"), || {
        (host.inspect(container, "/RestartCount").as_u64() >= Some(count)).then_some(())
    });
}

/// Starts a container that has failed so often that it now waits for a minute.
fn in_long_backoff(host: &Host, image: &str, name: &str) {
    let script = "until [ -e /flags/$0 ]; do sleep 0.02; done; exit 7";
    let flags = host.write_file("flags/empty", "").with_file_name("");
    let volume = format!("--volume={}:/flags", flags.display());
    let run = [
        "run",
        "-d",
        "--restart=always",
        "--network=none",
        "--name",
        name,
    ];
    let id = host.minictl([&run[..], &[&volume, image, "sh", "-c", script, name]].concat());
    let backoff = json!({
        "count": 20,
        "delay": { "secs": 60, "nanos": 0 },
        "due": "2026-01-01T00:00:00Z",
        "exit": { "exit_code": 1 },
    });
    store_backoff(host, &id.ok().text(), backoff);
    host.write_file(&format!("flags/{name}"), "");
    wait_for_restarts(host, name, 21);
}

/// Replaces the backoff in the stored state of a container. Each line of that file has a checksum,
/// a version and a state.
fn store_backoff(host: &Host, id: &str, backoff: Value) {
    let path = host.data_root().join(format!("containers/{id}/state"));
    let mut slots = String::new();
    for line in std::fs::read_to_string(&path).unwrap().trim().lines() {
        let fields: Vec<&str> = line.trim().splitn(3, ' ').collect();
        let mut state: Value = serde_json::from_str(fields[2]).unwrap();
        state["backoff"] = backoff.clone();

        let content = format!("{} {state}", fields[1]);
        let line = format!("{} {content}\n", blake3::hash(content.as_bytes()));
        slots += &format!("{line:4096}");
    }

    let draft = path.with_extension("draft");
    std::fs::write(&draft, slots).unwrap();
    std::fs::rename(draft, path).unwrap();
}

/// Kills the processes of this host whose command line contains `text`. Returns how many there
/// were.
fn kill_processes(host: &Host, text: &str) -> usize {
    let mut pids = host.resources().processes();
    pids.retain(|pid| {
        let line = std::fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        line.replace('\0', " ").contains(text)
    });
    for pid in &pids {
        host.kill9(*pid);
    }
    pids.len()
}

fn running(host: &Host) -> String {
    let mut names = host.minictl("ps --format {{.Names}}").ok().lines();
    names.sort();
    names.join(" ")
}

#[testkit::settings(tier = quick)]
#[test]
fn policies_decide_whether_a_container_is_restarted() {
    let mut host = tests::host!();
    let image = host.busybox();
    let run = |name: &str, policy: &str, code: i32| {
        host.minictl(format!(
            "run --name {name} --network none --restart {policy} {image} sh -c 'echo ran; exit {code}'"
        ))
        .code(code);
    };
    run("limited", "on-failure:2", 3);
    run("done", "on-failure", 0);
    run("looping", "unless-stopped", 0);
    wait_for_restarts(&host, "limited", 2);
    eventually("the third run has ended", || {
        let ran = host.minictl("logs limited").ok().lines().len();
        (ran == 3 && host.inspect("limited", "/State/Status") == "exited").then_some(())
    });
    assert_eq!(
        host.inspect("limited", "/HostConfig/RestartPolicy"),
        json!({ "Name": "on-failure", "MaximumRetryCount": 2 })
    );
    assert_eq!(host.inspect("done", "/RestartCount"), 0);

    // Both end with the current or the next run.
    host.minictl("wait looping").ok().prints("0");
    host.minictl("logs -f looping").ok().has("ran");
    wait_for_restarts(&host, "looping", 2);
    host.minictl("update --restart no looping").ok();
    host.wait_for_status("looping", "exited");

    // A start by a person begins to count again.
    host.minictl("update --restart on-failure:1 limited").ok();
    host.minictl("start limited").ok();
    eventually("it has run twice more", || {
        (host.minictl("logs limited").ok().lines().len() == 5).then_some(())
    });
    host.minictl(format!("run --rm --restart always {image} true"))
        .refused(125, &["--restart always", "--rm"]);
    host.minictl("rm -f limited done looping").ok();
}

#[test]
fn the_last_restart_is_not_lost_if_the_cleanup_is_killed_after_counting_it() {
    let mut host = tests::host!();
    let image = host.busybox();
    let created = host.minictl(format!(
        "create --name job --network none --restart on-failure:1 {image} sh -c 'echo ran; exit 3'"
    ));
    // The mark of a pending restart is a named pipe, which is made after the restart is counted.
    let mark = format!("$MINI_RUN_ROOT/restarts/{}.new", created.ok().text());
    let killed = format!("strace -f -o trace -P {mark} -e inject=mknodat:signal=KILL");
    host.script(&format!("{killed} minictl start job; cat trace"))
        .ok()
        .has("killed by SIGKILL");

    host.wait_for_status("job", "exited");
    host.minictl("logs job").ok().prints("ran\nran");
    assert_eq!(host.inspect("job", "/RestartCount"), 1);
    host.minictl("rm job").ok();
}

#[test]
fn a_backoff_ends_with_stop_kill_or_rm() {
    let mut host = tests::host!();
    let image = host.busybox();
    for name in ["stopped", "killed", "removed"] {
        in_long_backoff(&host, &image, name);
    }
    host.minictl("ps").ok().has("Restarting (7) ");
    assert_eq!(host.inspect("stopped", "/State/Restarting"), true);
    host.minictl("rm removed").refused(1, &["it is restarting"]);
    host.minictl("container prune -f").ok();
    assert_eq!(running(&host), "killed removed stopped");

    let waiting = host.spawn("wait stopped");
    host.minictl("stop stopped").ok();
    waiting.wait().ok().prints("7");
    host.minictl("kill killed").ok();
    host.minictl("rm -f removed").ok();
    assert_eq!(running(&host), "");
    // The check for leaks finds a process that still sleeps.
    host.minictl("rm stopped killed").ok();
}

#[test]
fn a_restarted_container_has_its_port_and_name_again() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl("network create shop").ok();
    let probe = tests::host::binary("probe");
    let options = format!("--network shop -p 8080:80 -v {}:/probe:ro", probe.display());
    host.minictl(format!(
        "run -d --name web --init --restart always {options} {image} /probe serve 80 graceful"
    ))
    .ok();
    let answers_after = |restarts: u64| {
        wait_for_restarts(&host, "web", restarts);
        eventually("the port answers", || {
            http::get(host.namespaces(), "127.0.0.1:8080", "/").ok()
        });
    };
    // Not the stop signal, so it doesn't count as a stop.
    host.minictl("kill -s HUP web").ok();
    answers_after(1);
    assert!(kill_processes(&host, " monitor ") > 0);
    answers_after(2);

    // If only the monitor is killed, no command is needed.
    let ask = || http::get(host.namespaces(), "127.0.0.1:8080", "/").ok();
    let pid = host
        .inspect("web", "/State/Pid")
        .as_i64()
        .expect("a process id");
    crate::host::kills::kill_parent(pid);
    eventually("the container dies with its monitor", || {
        (!Path::new(&format!("/proc/{pid}")).exists()).then_some(())
    });
    eventually("the port answers again", ask);
    host.minictl(format!("run --rm --network shop {image} wget -qO- web"))
        .ok();
    host.minictl("kill web").ok();
    assert_eq!(host.inspect("web", "/State/Status"), "exited");

    // The next command replaces a process that was killed while it waited.
    in_long_backoff(&host, &image, "late");
    for _ in 0..2 {
        eventually("a process waits for the restart", || {
            host.minictl("ps").ok();
            (kill_processes(&host, "internal cleanup") > 0).then_some(())
        });
    }
    host.minictl("rm -f web late").ok();
    host.minictl("network rm shop").ok();
}

#[testkit::settings(tier = quick)]
#[test]
fn a_boot_starts_containers_as_their_policies_say() {
    let mut host = tests::host!();
    let image = host.busybox();
    for (name, options) in [
        ("always", "--restart always -p 8080:80"),
        ("joined", "--restart always --network container:always"),
        ("always-stopped", "--restart always --network none"),
        ("unless", "--restart unless-stopped --network none"),
        ("unless-stopped", "--restart unless-stopped --network none"),
        ("failure", "--restart on-failure --network none"),
        ("plain", "--network none"),
    ] {
        host.minictl(format!(
            "run -d --init --name {name} {options} {image} sleep 1000"
        ))
        .ok();
    }
    host.minictl(format!("create --name new --restart always {image} true"))
        .ok();
    host.minictl("stop always-stopped unless-stopped").ok();

    // A power cut.
    host.reboot();
    assert_eq!(running(&host), "");
    host.minictl("system start-containers").ok();
    assert_eq!(
        running(&host),
        "always always-stopped failure joined unless"
    );

    // A shutdown.
    host.minictl("kill failure").ok();
    host.minictl("system stop-containers").ok();
    assert_eq!(
        host.inspect("unless", "/State/ExitCode"),
        128 + libc::SIGTERM
    );
    assert_eq!(running(&host), "");
    host.reboot();

    // A start that fails is tried again.
    let listen = || std::net::TcpListener::bind("0.0.0.0:8080").expect("a free port");
    let listener = host.namespaces().enter(listen);
    host.minictl("system start-containers")
        .code(1)
        .has("unless");
    assert_eq!(host.inspect("always", "/State/Status"), "restarting");
    drop(listener);
    host.wait_for_status("joined", "running");
    assert_eq!(running(&host), "always always-stopped joined unless");
    host.minictl("rm -f always joined always-stopped unless unless-stopped failure plain new")
        .ok();
}

#[test]
fn restart_keeps_a_container_that_is_removed_when_it_exits() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!("run -d --rm --name web {image} sleep 1000"))
        .ok();
    let before = host.inspect("web", "/State/Pid");
    host.minictl("restart -t 0 web").ok();
    assert_eq!(running(&host), "web");
    assert_ne!(host.inspect("web", "/State/Pid"), before);
    host.minictl("stop -t 0 web").ok();
    assert_eq!(host.containers(), [""; 0]);
}
