//! Mounts, default devices, read-only and masked paths.

use serde_json::json;
use tests::Host;
use tests::bundle::Bundle;

fn outside(host: &Host) -> String {
    host.write_file("outside/file", "outside\n")
        .parent()
        .expect("a directory")
        .display()
        .to_string()
}

#[test]
fn bind_mounts_have_their_options() {
    let host = tests::host!();
    let outside = outside(&host);
    let bind = |options: serde_json::Value, command: &str| {
        Bundle::new(&host, "c1", command).mount(json!({"destination": "/in", "type": "bind", "source": outside, "options": options})).run()
    };
    bind(
        json!(["bind"]),
        "cat /in/file; echo x > /in/new; cat /in/new",
    )
    .ok()
    .prints("outside\nx");
    bind(
        json!(["rbind", "ro"]),
        "cat /in/file; echo x > /in/new || echo read-only",
    )
    .ok()
    .prints("outside\nread-only");
    bind(
        json!(["bind", "nosuid", "nodev", "noexec"]),
        "grep ' /in ' /proc/mounts | cut -d' ' -f4",
    )
    .ok()
    .has("nosuid,nodev,noexec");
    let file = format!("{outside}/file");
    Bundle::new(&host, "c2", "cat /etc/made/for/it")
        .mount(json!({"destination": "/etc/made/for/it", "type": "bind", "source": file, "options": ["bind", "ro"]}))
        .run()
        .ok()
        .prints("outside");
    Bundle::new(&host, "c3", "true")
        .mount(json!({"destination": "/in", "type": "bind", "source": format!("{outside}/nosuch"), "options": ["bind"]}))
        .run()
        .refused(1, &["nosuch"]);
}

#[test]
fn mount_propagation_is_set() {
    let host = tests::host!();
    let outside = outside(&host);
    std::fs::create_dir(format!("{outside}/sub")).expect("a directory");
    host.sh(&format!(
        "mount --bind {outside} {outside}; mount --make-shared {outside}"
    ))
    .ok();
    for (option, seen) in [("rprivate", "0"), ("rslave", "1")] {
        let bundle = Bundle::new(&host, option, "sleep 1000").mount(json!({"destination": "/in", "type": "bind", "source": outside, "options": ["rbind", option]}));
        bundle.create().ok();
        bundle.verb("start", &[]).ok();
        host.sh(&format!("mount -t tmpfs none {outside}/sub")).ok();
        bundle
            .verb("exec", &["sh", "-c", "grep -c ' /in/sub ' /proc/mounts"])
            .prints(seen);
        host.sh(&format!("umount {outside}/sub")).ok();
        bundle.verb_with("delete", &["--force"], &[]).ok();
    }
    host.sh(&format!("umount {outside}")).ok();
}

#[test]
fn tmpfs_mounts_and_devices_are_created() {
    let host = tests::host!();
    let script = "ls -1 /dev | grep -v core | xargs; echo x > /dev/null; head -c2 /dev/zero | wc -c; for l in fd stdin ptmx; do readlink /dev/$l; done; stat -c %a /fast; df -k /fast | tail -1 | awk '{print $2}'";
    Bundle::new(&host, "c1", script)
        .mount(json!({"destination": "/fast", "type": "tmpfs", "source": "tmpfs", "options": ["size=1m", "mode=1770"]}))
        .run()
        .ok()
        .prints("fd full null ptmx pts random stderr stdin stdout tty urandom zero\n2\n/proc/self/fd\n/proc/self/fd/0\npts/ptmx\n1770\n1024");
    Bundle::new(&host, "c2", "stat -c '%F %t:%T %a %u' /dev/own")
        .set("/linux/devices", json!([{"path": "/dev/own", "type": "c", "major": 1, "minor": 7, "fileMode": 0o640, "uid": 5, "gid": 0}]))
        .run()
        .ok()
        .prints("character special file 1:7 640 5");
}

#[test]
fn paths_can_be_read_only_or_masked() {
    let host = tests::host!();
    Bundle::new(&host, "c1", "cat /proc/kcore | wc -c; ls /proc/bus | wc -l; echo x 2>/dev/null > /proc/sys/kernel/hostname || echo read-only; ls -A /etc | wc -l")
        .set("/linux/maskedPaths", json!(["/proc/kcore", "/proc/bus", "/etc", "/no/such"]))
        .set("/linux/readonlyPaths", json!(["/proc/sys", "/no/such"]))
        .run()
        .ok()
        .prints("0\n0\nread-only\n0");
    Bundle::new(
        &host,
        "c2",
        "echo x 2>/dev/null > /x || echo read-only; echo y > /dev/y && cat /dev/y",
    )
    .set("/root/readonly", json!(true))
    .run()
    .ok()
    .prints("read-only\ny");
}

#[test]
fn an_overlay_may_be_the_root() {
    let host = tests::host!();
    let bundle = Bundle::new(
        &host,
        "c1",
        "cat /etc/above; echo written > /new; grep -c ' / overlay' /proc/mounts",
    );
    let above = host.write_file("above/etc/above", "above\n");
    let above = above
        .ancestors()
        .nth(2)
        .expect("the layer")
        .display()
        .to_string();
    for name in ["upper", "work"] {
        std::fs::create_dir(host.path(name)).expect("a directory");
    }
    let empty = host.path("root");
    std::fs::create_dir(&empty).expect("an empty directory");
    let options = json!([
        format!("lowerdir={above}:{}", bundle.rootfs().display()),
        format!("upperdir={}", host.path("upper").display()),
        format!("workdir={}", host.path("work").display())
    ]);
    let mut bundle = bundle.set("/root/path", json!(empty.display().to_string()));
    let mounts = bundle.config["mounts"].as_array_mut().expect("mounts");
    mounts.insert(
        0,
        json!({"destination": "/", "type": "overlay", "source": "overlay", "options": options}),
    );
    bundle.run().ok().prints("above\n1");
    assert_eq!(
        std::fs::read_to_string(host.path("upper/new")).expect("in the upper layer"),
        "written\n"
    );
    assert!(!bundle.rootfs().join("new").exists());
}

#[test]
fn sysfs_is_read_only_in_a_user_namespace_too() {
    let host = tests::host!();
    let mappings = json!([{"containerID": 0, "hostID": 0, "size": 65536}]);
    let mut bundle = Bundle::new(&host, "c1", "touch /sys/new 2>&1 | grep -c Read-only")
        .set("/linux/uidMappings", mappings.clone())
        .set("/linux/gidMappings", mappings);
    // With the host's network, a user namespace can't mount a new sysfs and gets the host's.
    bundle.config["linux"]["namespaces"] =
        json!([{"type": "user"}, {"type": "mount"}, {"type": "uts"}]);
    bundle.config["mounts"] =
        json!([{"destination": "/sys", "type": "sysfs", "source": "sysfs", "options": ["ro"]}]);
    bundle.run().ok().prints("1");
}

#[test]
fn without_a_mount_namespace_no_mounts_are_left_on_the_host() {
    let host = tests::host!();
    let script = "readlink /proc/self/ns/mnt; ls /dev/pts";
    let mut bundle = Bundle::new(&host, "c1", &format!("{script}; exec sleep 1000"));
    bundle.config["linux"]["namespaces"] = json!([{"type": "pid"}, {"type": "uts"}]);
    let mounts = host.sh("cat /proc/self/mountinfo").ok().text();
    bundle.start();
    let expected = format!("{}\nptmx", host.sh("readlink /proc/self/ns/mnt").text());
    tests::eventually("it prints", || {
        (bundle.output().trim() == expected).then_some(())
    });
    bundle
        .verb("exec", &["sh", "-c", script])
        .ok()
        .prints(&expected);
    bundle.delete();
    host.sh("cat /proc/self/mountinfo").prints(&mounts);
    assert!(bundle.rootfs().join("bin/busybox").exists());
}

#[test]
fn targets_of_dangling_links_are_created_in_the_root() {
    let host = tests::host!();
    let outside = outside(&host);
    let bind =
        |to: &str, from: String| json!({"destination": to, "source": from, "options": ["bind"]});
    let bundle = Bundle::new(
        &host,
        "c1",
        "cat /file /directory/file; stat -fc %T /tmpfs/; pwd -P",
    )
    .mount(bind("/file", format!("{outside}/file")))
    .mount(bind("/directory", outside.clone()))
    .mount(json!({"destination": "/tmpfs", "type": "tmpfs"}))
    .set("/process/cwd", json!("/cwd"));
    for name in ["file", "directory", "tmpfs", "cwd"] {
        let target = format!("../../../../../..{outside}/new/{name}");
        std::os::unix::fs::symlink(target, bundle.rootfs().join(name)).expect("a link");
    }
    bundle
        .run()
        .ok()
        .prints(&format!("outside\noutside\ntmpfs\n{outside}/new/cwd"));
    host.sh(&format!("ls {outside}")).prints("file");
}

#[test]
fn only_shared_volumes_pass_mounts_on_to_the_host() {
    let host = tests::host!();
    let outside = outside(&host);
    // The bundle is on the same shared mount as the volumes.
    let top = host.directory().display();
    host.sh(&format!("mkdir {outside}/rshared {outside}/rslave; mount --bind {top} {top}; mount --make-shared {top}")).ok();
    let mut bundle = Bundle::new(&host, "c1", "for way in rshared rslave; do mount -t tmpfs none /$way/$way; done; mount -t tmpfs none /tmp")
        .capabilities(&["CAP_SYS_ADMIN"])
        .set("/linux/rootfsPropagation", json!("rshared"));
    for way in ["rshared", "rslave"] {
        bundle = bundle.mount(
            json!({"destination": format!("/{way}"), "source": outside, "options": ["rbind", way]}),
        );
    }
    bundle.run().ok();
    host.sh(&format!("grep -o ' {top}/[^ ]*' /proc/self/mounts"))
        .prints(&format!("{outside}/rshared"));
    host.sh(&format!("umount -R {top}")).ok();
}

#[test]
fn the_root_has_its_propagation() {
    let host = tests::host!();
    for (propagation, tag) in [
        ("shared", "shared"),
        ("unbindable", "unbindable"),
        ("private", "-"),
        ("slave", "-"),
    ] {
        Bundle::new(
            &host,
            "c1",
            "awk '$5 == \"/\" { print $7 }' /proc/self/mountinfo | cut -d: -f1",
        )
        .set("/linux/rootfsPropagation", json!(propagation))
        .set("/linux/readonlyPaths", json!(["/etc"]))
        .run()
        .ok()
        .prints(tag);
    }
}

#[test]
fn a_tmpfs_is_filled_before_it_becomes_read_only() {
    let host = tests::host!();
    let tmpfs = |to: &str, options: &[&str]| json!({"destination": to, "type": "tmpfs", "options": options});
    let script = "stat -c %a /new /etc; cat /etc/link; ls /dev/null /dev/pts/ptmx; touch /dev/x /etc/x 2>&1 | grep -c Read-only";
    let mut bundle = Bundle::new(&host, "c1", script)
        .mount(tmpfs("/new", &[]))
        .mount(tmpfs("/etc", &["tmpcopyup", "ro"]));
    bundle.config["mounts"][1] = tmpfs("/dev", &["ro"]);
    let etc = bundle.rootfs().join("etc");
    host.sh(&format!(
        "cd {}; mkdir sub; echo copied > sub/file; ln -s sub/file link; chmod 751 .",
        etc.display()
    ))
    .ok();
    bundle
        .run()
        .ok()
        .prints("1777\n751\ncopied\n/dev/null\n/dev/pts/ptmx\n2");
}

#[test]
fn nothing_is_created_in_a_dev_of_the_host() {
    let host = tests::host!();
    let outside = outside(&host);
    let mut bundle = Bundle::new(&host, "c1", "ls /dev");
    bundle.config["mounts"] =
        json!([{"destination": "/dev", "source": outside, "options": ["rbind"]}]);
    bundle.run().ok().prints("file");
}

#[test]
fn each_namespace_is_new_or_joined() {
    let host = tests::host!();
    let script = "for n in pid mnt uts ipc net cgroup; do readlink /proc/self/ns/$n; done";
    let inside = Bundle::new(&host, "c1", script).run().ok().lines();
    let own = host.sh(script).ok().lines();
    assert!(
        inside.iter().all(|space| !own.contains(space)),
        "{inside:?} {own:?}"
    );
    let mut joined = Bundle::new(&host, "c2", script);
    joined.config["linux"]["namespaces"] = json!([{"type": "mount"}, {"type": "pid"}, {"type": "network", "path": host.namespaces().net_path()}]);
    joined
        .config
        .as_object_mut()
        .expect("an object")
        .remove("hostname");
    let joined = joined.run().ok().lines();
    assert_eq!(joined[4], own[4], "the network namespace is joined");
    assert_eq!(joined[2], own[2], "the host name is the host's");
}

#[test]
fn bind_mounts_can_map_owners() {
    let host = tests::host!();
    // The sources are below a directory that only root of the host may enter.
    let source = host.path("private/source");
    let script = "mkdir -p below; chmod 700 ..; mount -t tmpfs -o uid=5 none below; touch file; chown 5 file";
    let source = source.display();
    host.sh(&format!("mkdir -p {source}; cd {source}; {script}"))
        .ok();
    let mappings = |host_id: u32| json!([{"containerID": 0, "hostID": host_id, "size": 1000}]);
    let bind = |name: &str, option: &str| json!({"destination": format!("/dev/{name}"), "source": source.to_string(), "options": ["rbind", option]});
    let mut own = bind("own", "ro");
    (own["uidMappings"], own["gidMappings"]) = (mappings(100_020), mappings(100_020));
    let script = "cd /dev; stat -c %u plain/file top/file top/below all/below own/file";
    let mut bundle = Bundle::new(&host, "c1", script)
        .set("/linux/uidMappings", mappings(100_000))
        .set("/linux/gidMappings", mappings(100_000))
        .mount(bind("plain", "ro"))
        .mount(bind("top", "idmap"))
        .mount(bind("all", "ridmap"))
        .mount(own);
    // The network namespace is the host's, and must be joined before the user namespace is created.
    bundle.config["linux"]["namespaces"] = json!([
        {"type": "user"}, {"type": "mount"}, {"type": "pid"}, {"type": "uts"}, {"type": "network", "path": "/proc/self/ns/net"},
    ]);
    bundle.run().ok().prints("65534\n5\n65534\n5\n25");
    host.sh(&format!("umount {source}/below")).ok();
}

#[test]
fn the_source_of_a_bind_may_be_in_an_earlier_mount() {
    let host = tests::host!();
    let bind = |from: &str, to: &str| json!({"destination": to, "type": "bind", "source": from, "options": ["bind"]});
    Bundle::new(&host, "c1", "cat /again")
        .mount(bind(&outside(&host), "/in"))
        .mount(bind("rootfs/in/file", "/again"))
        .run()
        .ok()
        .prints("outside");
}
