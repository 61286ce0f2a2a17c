//! `kill -9` at any moment. The next command repairs what was left.

use std::path::PathBuf;
use std::thread::sleep;
use std::time::Duration;

use serde_json::json;
use tests::Host;
use tests::fake_registry::{FakeRegistry, Fault};
use tests::image::{Compression, Image, busybox_layer};

/// Kills `minictl LINE` after different delays, up to its usual duration. Each time, `minictl ps`
/// must work, and `after` cleans up.
fn at_every_moment(host: &Host, before: impl Fn(), line: &[&str], after: impl Fn()) {
    before();
    let whole = host.minictl(line);
    after();
    let steps = 16;
    for step in 0..steps {
        before();
        let victim = host.spawn(line);
        sleep(whole.took.min(Duration::from_secs(2)) * step / steps);
        victim.kill9();
        // The next command repairs everything.
        host.minictl("ps -a").ok();
        after();
    }
    let left: Vec<String> = host.leaks();
    assert!(
        left.is_empty(),
        "left after kill -9 of {line:?}:\n{}",
        left.join("\n")
    );
}

/// Removes all containers. Repeats it, because a monitor may still be working after `minictl` was
/// killed.
fn remove_all(host: &Host) {
    tests::eventually("all containers can be removed", || {
        let all = host.containers();
        if all.is_empty() {
            return Some(());
        }
        host.minictl(format!("rm -f {}", all.join(" ")));
        None
    });
}

#[test]
fn a_killed_pull_is_resumed() {
    let host = tests::host!();
    let fake = FakeRegistry::start(&host);
    let image = Image::new().layer(busybox_layer(), Compression::Plain);
    let layer = image.layer_digests()[0].clone();
    let reference = fake.push("app", "1", &image);
    fake.fault(&layer, Fault::Slow(20_000, Duration::from_millis(10)), 1);
    let pull = host.spawn(format!("pull -q {reference}"));
    tests::eventually("a part of the layer is stored", || {
        let partial = host.sh("find $MINI_DATA_ROOT -type f -size +16k").stdout;
        (!partial.is_empty()).then_some(())
    });
    pull.kill9();
    host.minictl("images -q").ok().prints("");
    host.minictl(format!("pull -q {reference}")).ok();
    let resumed = fake
        .requests()
        .iter()
        .any(|request| request.path.contains(&layer) && request.headers.contains_key("range"));
    assert!(
        resumed,
        "the second pull goes on where the first was killed"
    );
    host.minictl(format!(
        "run --rm --network none {reference} cat /srv/data/seed"
    ))
    .ok()
    .prints("from the image");
}

#[test]
fn pull_can_be_killed_at_any_moment() {
    let mut host = tests::host!();
    let image = host.registry().push("busybox", "latest", &Image::busybox());
    at_every_moment(
        &host,
        || (),
        &["pull", "-q", &image],
        || {
            host.minictl(format!("pull -q {image}")).ok();
            host.minictl(format!(
                "run --rm --network none {image} cat /srv/data/seed"
            ))
            .ok()
            .prints("from the image");
            host.minictl(format!("rmi {image}")).ok();
        },
    );
}

#[test]
fn create_can_be_killed_at_any_moment() {
    let mut host = tests::host!();
    let image = host.busybox();
    at_every_moment(
        &host,
        || (),
        &["create", "--name", "xx", "-v", "v:/v", &image, "true"],
        || {
            remove_all(&host);
            host.minictl(format!("create --name xx --network none {image} true"))
                .ok();
            host.minictl("rm xx").ok();
        },
    );
    host.minictl("volume rm v");
}

#[test]
fn run_can_be_killed_at_any_moment() {
    let mut host = tests::host!();
    let image = host.busybox();
    at_every_moment(
        &host,
        || (),
        &[
            "run", "-d", "--name", "xx", "-p", "8080:80", &image, "sleep", "1000",
        ],
        || {
            remove_all(&host);
            host.minictl(format!("run --rm --name xx -p 8080:80 {image} true"))
                .ok();
        },
    );
}

#[test]
fn start_can_be_killed_at_any_moment() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl("network create own").ok();
    let make = || {
        host.minictl(format!(
            "create --name xx --network own -p 8080:80 {image} sleep 1000"
        ))
        .ok();
    };
    at_every_moment(&host, make, &["start", "xx"], || {
        // It runs, or it can be started.
        let state = host.inspect("xx", "/State/Status");
        assert!(
            ["created", "running", "exited"]
                .iter()
                .any(|status| state == *status),
            "{state}"
        );
        tests::eventually("it starts", || {
            (host.minictl("start xx").code == 0).then_some(())
        });
        remove_all(&host);
    });
    host.minictl("network rm own").ok();
}

#[test]
fn stop_and_rm_can_be_killed_at_any_moment() {
    let mut host = tests::host!();
    let image = host.busybox();
    let make = || {
        host.minictl(format!("run -d --name xx -p 8080:80 {image} sleep 1000"))
            .ok();
    };
    for verb in [&["stop", "-t", "0", "xx"][..], &["rm", "-f", "xx"]] {
        at_every_moment(&host, make, verb, || remove_all(&host));
    }
}

#[test]
fn network_changes_can_be_killed_at_any_moment() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl("network create own").ok();
    let run = format!("run -d --name xx -m 64m {image} sleep 1000");
    let id = host.minictl(run).ok().text();
    // `inspect` and the container must agree.
    let is_connected = || {
        let networks = host.inspect("xx", "/NetworkSettings/Networks");
        let links = host.minictl("exec xx ip -o link").ok().text();
        let connected = networks.get("own").is_some();
        assert_eq!(links.contains("eth1"), connected, "{links}");
        connected
    };
    let change = |connected: bool| {
        if connected {
            "network disconnect own xx"
        } else {
            "network connect own xx"
        }
    };
    let whole = host.minictl(change(false)).ok().took;
    let steps = 10;
    for step in 0..steps {
        let victim = host.spawn(change(is_connected()));
        sleep(whole.min(Duration::from_secs(2)) * step / steps);
        victim.kill9();
        host.minictl(change(is_connected())).ok();
    }
    // The states after a kill at the last and at the first step.
    let note = host.run_root().join("containers").join(&id);
    let note = note.join("change.json");
    if !is_connected() {
        host.minictl(change(false)).ok();
    }
    std::fs::write(&note, r#"{"Network":"own"}"#).expect("a note");
    assert!(!is_connected());
    let before = 64 << 20;
    let asked = 104 << 20;
    let limits = json!({"Limits": {"before": {"memory": before}, "requested": {"memory": asked}}});
    std::fs::write(&note, limits.to_string()).expect("a note");
    assert_eq!(host.inspect("xx", "/HostConfig/Memory"), json!(asked));
    let files = ["memory.limit_in_bytes", "memory.max"];
    let limit = host.cgroup_file(&id, "memory", &files).expect("a limit");
    let limit = std::fs::read_to_string(limit).expect("a limit");
    assert_eq!(limit.trim(), asked.to_string());
    host.minictl("rm -f xx").ok();
    host.minictl("network rm own").ok();
}

#[test]
fn a_container_survives_the_client_that_started_it() {
    let mut host = tests::host!();
    let image = host.busybox();
    let client = host.spawn(format!(
        "run --name xx {image} sh -c 'echo ready; while :; do echo tick; sleep 0.05; done'"
    ));
    tests::eventually("the container prints", || {
        client.stdout().contains("tick").then_some(())
    });
    client.kill9();
    // As with Docker, the container does not depend on the client.
    sleep(Duration::from_millis(300));
    assert_eq!(host.inspect("xx", "/State/Running"), json!(true));
    host.minictl("exec xx true").ok();
    host.minictl("rm -f xx").ok();
}

#[test]
fn a_container_dies_with_its_monitor() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!("run -d --name xx -p 8080:80 {image} sleep 1000"))
        .ok();
    let pid = host
        .inspect("xx", "/State/Pid")
        .as_i64()
        .expect("a process id");
    kill_parent(pid);
    tests::eventually("the container dies with its monitor", || {
        (!PathBuf::from(format!("/proc/{pid}")).exists()).then_some(())
    });
    host.minictl("ps -q").ok().prints("");
    assert_eq!(host.inspect("xx", "/State/Status"), "exited");
    assert_eq!(host.inspect("xx", "/State/ExitCode"), json!(137));
    // Its port and address are free, and it can be started again.
    host.minictl(format!("run --rm -p 8080:80 {image} true"))
        .ok();
    host.minictl("start xx").ok();
    assert_eq!(host.inspect("xx", "/State/Running"), json!(true));
    let pid = host
        .inspect("xx", "/State/Pid")
        .as_i64()
        .expect("a process id");
    kill_parent(pid);
    host.minictl("rm -f xx").ok();
}

#[test]
fn a_container_with_rm_is_removed_after_its_monitor_was_killed() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!("run -d --rm --name xx {image} sleep 1000"))
        .ok();
    let pid = host
        .inspect("xx", "/State/Pid")
        .as_i64()
        .expect("a process id");
    kill_parent(pid);
    tests::eventually("the next command removes it", || {
        host.containers().is_empty().then_some(())
    });
}

#[test]
fn a_killed_resolver_is_restarted() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl("network create own").ok();
    for name in ["one", "two"] {
        host.minictl(format!(
            "run -d --name {name} --network own {image} sleep 1000"
        ))
        .ok();
    }
    host.minictl("exec one ping -c1 -w3 two").ok();
    for pid in host.resources().processes() {
        let line = std::fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        if line.contains("internal\0resolver") {
            // SAFETY: kill has no memory effects; the process is one of this host's own.
            unsafe { libc::kill(pid, libc::SIGKILL) };
        }
    }
    // The monitors of the containers restart it.
    tests::eventually("names resolve again", || {
        let found = host.minictl("exec one ping -c1 -w3 two");
        (found.code == 0).then_some(())
    });
    host.minictl("rm -f one two").ok();
    host.minictl("network rm own").ok();
}

/// Kills the parent of `pid`, which is the container's monitor.
pub(crate) fn kill_parent(pid: i64) {
    let stat =
        std::fs::read_to_string(format!("/proc/{pid}/stat")).expect("the container's process");
    let parent: i32 = stat
        .rsplit_once(") ")
        .and_then(|(_, rest)| rest.split(' ').nth(1))
        .and_then(|text| text.parse().ok())
        .expect("a parent");
    let name = std::fs::read_to_string(format!("/proc/{parent}/cmdline")).expect("the parent");
    assert!(
        name.contains("minirun"),
        "the parent of a container is its monitor, not {name:?}"
    );
    // SAFETY: kill has no memory effects; the process was just seen to be this container's monitor.
    unsafe { libc::kill(parent, libc::SIGKILL) };
}

#[test]
fn stop_and_start_wait_for_a_start_whose_client_was_killed() {
    let mut host = tests::host!();
    let image = host.busybox();
    // This runtime creates a container when the file `held` has been removed.
    let held = host.path("held");
    let script = format!(
        "#!/bin/sh
        case \"$*\" in *' create '*) touch {0}; while [ -e {0} ]; do sleep 0.05; done ;; esac
        exec runc \"$@\"",
        held.display()
    );
    let runtime = host.write_file("slow", script).display().to_string();
    host.sh(&format!("chmod +x {runtime}")).ok();
    let create = format!("create --name slow --runtime {runtime} {image} sleep 1000");
    host.minictl(create).ok();
    for (verb, status) in [("stop -t 0", "exited"), ("start", "running")] {
        let killed = host.spawn("start slow");
        tests::eventually("the start has begun", || held.exists().then_some(()));
        killed.kill9();
        let command = host.spawn(format!("{verb} slow"));
        tests::eventually("the command waits, with a lock", || {
            let locks = std::fs::read_to_string("/proc/locks").ok()?;
            locks.find(&format!(" {} ", command.pid()))
        });
        std::fs::remove_file(&held).expect("let the runtime go on");
        command.wait().ok();
        assert_eq!(host.inspect("slow", "/State/Status"), status);
    }
    host.minictl("rm -f slow").ok();
}
