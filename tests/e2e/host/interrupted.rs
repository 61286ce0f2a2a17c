//! A stop, a restart or a removal that has begun finishes without its caller, and a state never
//! goes back.

use std::path::Path;

use tests::{Host, eventually};

/// Runs a container that notes its starts and signals in files, and only ends by SIGKILL or when
/// the file `leave` appears. Tests read the files, because any command would repair what is left.
fn run_stubborn(host: &Host, image: &str) -> String {
    host.script("rm -rf notes; mkdir notes").ok();
    let script = "cd /notes; trap 'echo >>signals' TERM; echo >>starts; until rm leave 2>/dev/null; do sleep 0.05; done";
    let volume = format!("--volume={}:/notes", host.path("notes").display());
    host.minictl([
        "run",
        "-d",
        "--name=db",
        "--network=none",
        &volume,
        image,
        "sh",
        "-c",
        script,
    ])
    .ok();
    wait_for_notes(host, "starts", 1);
    format!("/proc/{}", host.inspect("db", "/State/Pid"))
}

fn wait_for_notes(host: &Host, file: &str, count: usize) {
    eventually(&format!("the container has noted {count} {file}"), || {
        let notes = std::fs::read(host.path("notes").join(file)).ok()?;
        (notes.len() >= count).then_some(())
    });
}

#[test]
fn a_restart_and_a_stop_finish_when_their_caller_is_gone() {
    let mut host = tests::host!();
    let image = host.busybox();
    for signal in [libc::SIGTERM, libc::SIGKILL] {
        run_stubborn(&host, &image);
        let restart = host.spawn("restart -t 1000 db");
        wait_for_notes(&host, "signals", 1);
        restart.signal(signal);
        restart.wait();
        host.write_file("notes/leave", "");
        wait_for_notes(&host, "starts", 2);
        host.minictl("rm -f db").ok();
    }

    let process = run_stubborn(&host, &image);
    let stop = host.spawn("stop -t 1 db");
    wait_for_notes(&host, "signals", 1);
    stop.kill9();
    eventually("the container is killed", || {
        (!Path::new(&process).exists()).then_some(())
    });
    host.minictl("wait db").ok().prints("137");
    host.minictl("rm db").ok();
}

#[test]
fn an_operation_is_finished_whichever_change_of_the_state_its_caller_dies_at() {
    let mut host = tests::host!();
    let image = host.busybox();
    for (verb, expected) in [
        ("restart -t 0", "running"),
        ("stop -t 0", "exited"),
        ("rm -f", ""),
    ] {
        for change in 1.. {
            let process = run_stubborn(&host, &image);
            // Each change of the state ends by touching the container's directory.
            let inject = format!("inject=utimensat:signal=KILL:when={change}");
            let traced = host.script(&format!(
                "strace -f -b execve -o trace -e {inject} minictl {verb} db"
            ));
            eventually(&format!("{verb} is finished after change {change}"), || {
                let has_ended = !Path::new(&process).exists();
                let status = host.minictl("ps -a --format {{.State}}").ok().text();
                (has_ended && status == expected).then_some(())
            });
            host.minictl("rm -f db").ok();
            if traced.code == 0 {
                assert!(change > 1, "{verb} was never killed");
                break;
            }
            host.script("cat trace").has("killed by SIGKILL");
        }
    }
}

#[test]
fn a_container_that_is_restarted_never_looks_new_or_exited() {
    let mut host = tests::host!();
    let image = host.busybox();
    run_stubborn(&host, &image);
    let restarts = host.spawn_script(
        "trap 'touch done' EXIT; for _ in $(seq 10); do minictl restart -t 0 db; done",
    );
    while !host.path("done").exists() {
        let state = host.inspect("db", "/State");
        assert!(
            state["Status"] == "running" || state["Status"] == "restarting",
            "{state}"
        );
        assert!(state["StartedAt"].as_str() > Some("2000"), "{state}");
    }
    restarts.wait().ok();
    host.minictl("rm -f db").ok();
}

#[test]
fn a_stop_on_a_full_disk_is_remembered_after_a_reboot() {
    let mut host = tests::host!();
    super::faults::small_disk(&host, 16);
    let image = host.busybox();
    host.minictl(format!(
        "run -d --name db --network none --restart unless-stopped {image} sleep 1000"
    ))
    .ok();
    host.script("! dd if=/dev/zero of=$MINI_DATA_ROOT/filler bs=1k")
        .ok();
    host.minictl("stop -t 0 db").ok();

    host.reboot();
    host.script("rm $MINI_DATA_ROOT/filler; minictl system start-containers")
        .ok()
        .prints("");
    host.minictl("rm db").ok();
    super::faults::large_disk(&host);
}
