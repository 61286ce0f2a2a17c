//! `--runtime`: containers whose processes are created by runc.

use tests::http;

#[test]
fn runc_runs_a_container_under_our_monitor() {
    let mut host = tests::host!();
    let image = host.busybox();
    let script = "'trap \"exit 7\" TERM; echo hello > /data/index.html; httpd -h /data; echo ready; while :; do sleep 0.1; done'";
    let id = host
        .minictl(format!(
            "run -d --name web --runtime runc -p 8080:80 -v /data --pids-limit 50 --health-cmd 'test -e /data/index.html' \
             --health-interval 200ms {image} sh -c {script}"
        ))
        .ok()
        .text();
    host.wait_for_log("web", "ready");
    let state = host.run_root().join("runtime").join(&id).join("external");
    host.sh(&format!("runc --root {} list -q", state.display()))
        .ok()
        .prints(&id);
    let answer = http::get(host.namespaces(), "127.0.0.1:8080", "/").expect("an answer");
    assert_eq!(answer.body, "hello\n");
    tests::eventually("it is healthy", || {
        (host.inspect("web", "/State/Health/Status") == "healthy").then_some(())
    });

    host.minictl("exec -u alice web sh -c 'id -un; exit 3'")
        .code(3)
        .prints("alice");
    host.minictl("exec web nosuch").refused(127, &["nosuch"]);
    host.terminal(&["exec", "-it", "web", "sh"], &[("#", "tty; exit 4\n")])
        .code(4)
        .has("/dev/pts/0");
    host.minictl("top web").ok().has("httpd");
    host.minictl("update --pids-limit 60 web").ok();
    let limit = host
        .cgroup_file(&id, "pids", &["pids.max"])
        .expect("a cgroup");
    assert_eq!(std::fs::read_to_string(limit).expect("a limit"), "60\n");
    host.minictl("pause web").ok();
    assert_eq!(host.inspect("web", "/State/Status"), "paused");
    host.minictl("unpause web").ok();
    host.minictl("stop -t 60 web").ok();
    assert_eq!(host.inspect("web", "/State/ExitCode"), 7);

    // Nothing stays behind a monitor that was killed.
    host.minictl("start web").ok();
    let pid = host.inspect("web", "/State/Pid");
    host.sh(&format!("kill -9 $(cut -d' ' -f4 /proc/{pid}/stat)"))
        .ok();
    host.wait_for_status("web", "exited");
    host.minictl("rm -v web").ok();
}

#[test]
fn streams_and_failures_of_another_runtime_reach_the_caller() {
    let mut host = tests::host!();
    let image = host.busybox();
    let line = |runtime: &str, command: &str| {
        format!("run --rm -i --network none --runtime {runtime} {image} {command}")
    };
    let mut fed = host.spawn(line("runc", "sh -c 'cat; exit 5'"));
    fed.write("input\n");
    fed.close_stdin();
    fed.wait().code(5).prints("input");
    let words = [
        "run",
        "--rm",
        "-it",
        "--init",
        "--network",
        "none",
        "--runtime",
        "runc",
        &image,
        "sh",
    ];
    host.terminal(&words, &[("#", "stty size; exit 6\n")])
        .code(6)
        .has("40 132");
    host.minictl(line("runc", "nosuch"))
        .refused(127, &["runc", "nosuch"]);
    host.minictl(line("runc", "/bin/notexec"))
        .refused(126, &["notexec"]);
    host.minictl(line("/bin/false", "true"))
        .refused(125, &["/bin/false", "exit status: 1"]);
    host.minictl(line("nosuch", "true"))
        .refused(125, &["runtime nosuch not found"]);
    host.minictl(line("minirun", "true")).ok();
}
