//! The hooks of `config.json`.

use serde_json::{Value, json};
use tests::bundle::{Bundle, minirun};

fn shell(script: &str) -> Value {
    json!({"path": "/bin/sh", "args": ["sh", "-c", script]})
}

#[test]
fn hooks_run_in_order() {
    let host = tests::host!();
    let log = host.path("hooks");
    let hook = |name: &str| json!([{"path": "/bin/sh", "args": ["sh", "-c", format!("cat >/dev/null; echo {name} >> {}", log.display())]}]);
    let bundle = Bundle::new(&host, "c1", "true").set(
        "/hooks",
        json!({"prestart": hook("prestart"), "createRuntime": hook("createRuntime"), "poststart": hook("poststart"), "poststop": hook("poststop")}),
    );
    bundle.run().ok();
    assert_eq!(
        std::fs::read_to_string(&log).expect("the hooks ran"),
        "prestart\ncreateRuntime\npoststart\npoststop\n"
    );
    let failing = Bundle::new(&host, "c2", "true")
        .set("/hooks", json!({"createRuntime": [{"path": "/bin/false"}]}));
    failing.run().refused(1, &["hook"]);
    minirun(&host, ["state", "c2"]).refused(1, &["c2"]);
}

#[test]
fn all_poststop_hooks_run_even_after_failures() {
    let host = tests::host!();
    let poststop = json!([
        shell("echo broken; exit 1"),
        shell("echo $FROM_CALLER >> stopped")
    ]);
    let bundle = Bundle::new(&host, "c1", "true").set("/hooks", json!({"poststop": poststop}));
    let run =
        |bundle: &Bundle<'_>| host.sh(&format!("FROM_CALLER=yes {}", bundle.command_line("run")));
    let done = run(&bundle).ok();
    assert!(
        done.stderr.contains("warning: poststop hook") && done.stderr.contains("broken"),
        "{done}"
    );
    let bundle = bundle.set(
        "/hooks/prestart",
        json!([shell("echo no network >&2; exit 1")]),
    );
    run(&bundle).refused(1, &["prestart hook", "no network"]);
    let stopped = std::fs::read_to_string(bundle.directory().join("stopped"));
    assert_eq!(stopped.expect("a file in the bundle"), "yes\nyes\n");
}

#[test]
fn a_hook_from_the_image_has_only_the_privileges_of_the_container() {
    let host = tests::host!();
    let script = "{ id -u; grep CapPrm /proc/self/status; echo $OWN $HOME; grep -o '\"pid\":[0-9]*'; } > /dev/shm/seen";
    Bundle::new(&host, "c1", "cat /dev/shm/seen")
        .mount(json!({"destination": "/dev/shm", "type": "tmpfs"}))
        .set("/process/user/uid", json!(7))
        .set("/process/env", json!(["PATH=/bin", "OWN=yes"]))
        .set("/process/noNewPrivileges", json!(false))
        .set("/hooks", json!({"startContainer": [shell(script)]}))
        .run()
        .ok()
        .prints("7\nCapPrm:\t0000000000000000\nyes\n\"pid\":1");
}

#[test]
fn a_hook_from_the_image_runs_under_the_seccomp_filter() {
    let host = tests::host!();
    let profile = json!({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [{"names": ["sync"], "action": "SCMP_ACT_ERRNO"}]});
    for no_new_privileges in [true, false] {
        Bundle::new(&host, "c1", "cat /dev/shm/seen")
            .mount(json!({"destination": "/dev/shm", "type": "tmpfs"}))
            .set("/linux/seccomp", profile.clone())
            .set("/process/noNewPrivileges", json!(no_new_privileges))
            .set("/hooks", json!({"startContainer": [shell("grep Seccomp: /proc/self/status >/dev/shm/seen")]}))
            .run()
            .ok()
            .prints("Seccomp:\t2");
    }
}

#[test]
fn a_failed_poststart_hook_deletes_the_container() {
    let host = tests::host!();
    let hooks = json!({"poststart": [shell("exit 1")], "poststop": [shell(": > stopped")]});
    let bundle = Bundle::new(&host, "c1", "sleep 999").set("/hooks", hooks);
    bundle.create().ok();
    bundle.verb("start", &[]).refused(1, &["poststart"]);
    bundle.verb("state", &[]).refused(1, &["c1"]);
    assert!(bundle.directory().join("stopped").exists());
}
