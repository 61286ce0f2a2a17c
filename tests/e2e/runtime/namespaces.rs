//! Network, time and user namespaces.

use serde_json::json;
use tests::bundle::Bundle;

#[test]
fn a_network_namespace_gets_loopback_and_its_devices() {
    let host = tests::host!();
    host.sh("ip link add one type veth peer name two; ip address add 192.0.2.1/24 dev one; ip address add 192.0.2.9/24 dev one valid_lft 999 preferred_lft 999").ok();
    let script = "ip -o link | grep '[<,]UP' | cut -d' ' -f2 | cut -d@ -f1 | sort | xargs; ip -o -4 address | awk '{ print $2, $4 }'";
    let bundle =
        Bundle::new(&host, "c1", script).set("/linux/netDevices", json!({"one": {}, "zero": {}}));
    bundle.run().refused(1, &["zero", "no such device"]);
    let bundle = bundle.set("/linux/netDevices", json!({"one": {"name": "lo"}}));
    bundle.run().refused(1, &["one", "exists"]);
    bundle
        .set(
            "/linux/netDevices",
            json!({"one": {"name": "net%d"}, "two": {}}),
        )
        .set(
            "/linux/sysctl",
            json!({"net.ipv4.conf.net0.forwarding": "1"}),
        )
        .run()
        .ok()
        .prints("lo: net0 two\nlo 127.0.0.1/8\nnet0 192.0.2.1/24");
}

#[test]
fn a_time_namespace_has_its_offsets() {
    let host = tests::host!();
    let script = "[ $(cut -d. -f1 /proc/uptime) -ge 900000000 ] && readlink /proc/self/ns/time";
    let bundle = Bundle::new(&host, "c1", "exec sleep 1000")
        .namespace(json!({"type": "time"}))
        .set(
            "/linux/timeOffsets",
            json!({"boottime": {"secs": 900_000_000}}),
        );
    bundle.start();
    let namespace = bundle.verb("exec", &["sh", "-c", script]).ok().text();
    let path = format!("/proc/{}/ns/time", bundle.verb("state", &[]).json()["pid"]);
    let joined = Bundle::new(&host, "c2", script).namespace(json!({"type": "time", "path": path}));
    joined.run().ok().prints(&namespace);
    bundle.delete();
}

#[test]
fn all_of_a_read_only_sys_is_read_only_when_it_comes_from_the_host() {
    let host = tests::host!();
    let mappings = json!([{"containerID": 0, "hostID": 0, "size": 1000}]);
    // Without a network namespace of its own, a user namespace can't mount a new sysfs.
    let namespaces = ["user", "mount", "pid", "uts"].map(|kind| json!({"type": kind}));
    let script = "awk '$5 ~ /^.sys/ {print substr($6, 1, 2)}' /proc/self/mountinfo | sort -u";
    Bundle::new(&host, "c1", script)
        .set("/linux/namespaces", json!(namespaces))
        .set("/linux/uidMappings", mappings.clone())
        .set("/linux/gidMappings", mappings)
        .mount(
            json!({"destination": "/sys", "type": "sysfs", "source": "sysfs", "options": ["ro"]}),
        )
        .run()
        .ok()
        .prints("ro");
}

#[test]
fn a_user_namespace_is_joined_and_reaches_private_directories() {
    let host = tests::host!();
    let mappings = json!([{"containerID": 0, "hostID": 100_000, "size": 1000}]);
    let first = Bundle::new(&host, "c1", "exec sleep 1000")
        .namespace(json!({"type": "user"}))
        .namespace(json!({"type": "time"}))
        .set("/linux/timeOffsets", json!({"monotonic": {"secs": 1}}))
        .set("/linux/uidMappings", mappings.clone())
        .set("/linux/gidMappings", mappings);
    first.start();
    let file = host.write_file("private/file", "reached\n");
    host.sh(&format!(
        "cd {}; chmod 700 .; chown 4242 .",
        host.path("private").display()
    ))
    .ok();
    let path = format!("/proc/{}/ns/user", first.verb("state", &[]).json()["pid"]);
    let namespace = first
        .verb("exec", &["readlink", "/proc/self/ns/user"])
        .ok()
        .text();
    Bundle::new(&host, "c2", "readlink /proc/self/ns/user; cat /dev/file")
        .namespace(json!({"type": "user", "path": path}))
        .mount(json!({"destination": "/dev/file", "source": file, "options": ["bind"]}))
        .run()
        .ok()
        .prints(&format!("{namespace}\nreached"));
    first.delete();
}

#[test]
fn an_ordinary_user_runs_the_rootless_template() {
    let host = tests::host!();
    let bundle = Bundle::new(&host, "c1", "");
    let directory = bundle.directory().display();
    let top = host.directory().display();
    let program = tests::host::binary("minirun");
    host.sh(&format!(
        "chmod 711 {top}; cp {} {directory}; chown -hR 4242:4242 {directory}",
        program.display()
    ))
    .ok();
    let script = r#"
        ./minirun spec --rootless
        sed -i 's/"terminal": true/"terminal": false/; s/"sh"/"sleep", "1000"/' config.json
        ./minirun run --detach c1 >/dev/null 2>errors || cat errors
        ./minirun exec c1 sh -c 'id -u; hostname; cat /proc/1/comm' || true
        ls minirun.d/minirun
        ./minirun delete --force c1"#;
    let script = host.write_file("script", script);
    host.sh(&format!(
        "cd {directory}; XDG_RUNTIME_DIR=$PWD/minirun.d setpriv --reuid 4242 --regid 4242 --clear-groups sh -e {}",
        script.display()
    ))
    .ok()
    .prints("0\nminirun\nsleep\nc1");
}
