//! Malicious bundles and containers. The numbers are those of the CVEs.

use std::fs;
use std::io::{ErrorKind, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::symlink;

use serde_json::json;
use tests::Host;
use tests::bundle::{Bundle, minirun};

/// Creates a directory on the host that attacks try to write to.
fn prey(host: &Host) -> String {
    let path = host.path("prey");
    fs::create_dir(&path).expect("a directory");
    path.display().to_string()
}

#[track_caller]
fn untouched(prey: &str) {
    let found: Vec<_> = fs::read_dir(prey)
        .expect("the directory")
        .flatten()
        .map(|entry| entry.file_name())
        .collect();
    assert!(found.is_empty(), "written on the host: {found:?}");
}

/// 2019-5736: a container could keep `/proc/PID/exe` of the runtime's processes open, and open it
/// again for writing when they have ended.
#[test]
fn the_runtimes_program_cannot_be_overwritten() {
    let host = tests::host!();
    let copy = host.path("minirun");
    fs::copy(tests::host::binary("minirun"), &copy).expect("a copy of the program");
    let bundle = Bundle::new(&host, "c1", "sleep 1000");
    bundle.write();
    let root = host.run_root().join("runtime");
    let line = format!("{} --root {}", copy.display(), root.display());
    let directory = bundle.directory().display().to_string();
    host.sh(&format!(
        "{line} create --bundle {directory} c1 </dev/null >{directory}/out 2>&1"
    ))
    .ok();
    let program_of = |pid: i64| fs::File::open(format!("/proc/{pid}/exe")).expect("the program");
    let of_init = program_of(
        bundle.verb("state", &[]).ok().json()["pid"]
            .as_i64()
            .expect("a PID"),
    );
    bundle.verb("start", &[]).ok();
    let mut exec = host.command("/bin/sh");
    exec.args([
        "-c",
        &format!("exec {line} exec c1 sh -c 'echo in; sleep 1000'"),
    ]);
    let exec = tests::Running::start(exec);
    tests::eventually("the command runs", || {
        exec.stdout().contains("in").then_some(())
    });
    let of_exec = program_of(exec.pid().into());
    bundle.verb_with("delete", &["--force"], &[]).ok();
    exec.wait();
    for program in [of_init, of_exec] {
        let path = format!("/proc/self/fd/{}", program.as_raw_fd());
        // A sealed copy in memory can be opened, but not written.
        let written = fs::File::options()
            .append(true)
            .open(path)
            .and_then(|mut file| file.write(b"\0"));
        let error = written.expect_err("the program can't be written").kind();
        assert!(
            [ErrorKind::ReadOnlyFilesystem, ErrorKind::PermissionDenied].contains(&error),
            "{error}"
        );
    }
}

/// 2019-16884, 2019-19921, 2023-27561, 2023-28642: /proc or /sys of the root file system is a link.
#[test]
fn a_proc_that_is_a_link_is_refused() {
    let host = tests::host!();
    let prey = prey(&host);
    for name in ["proc", "sys", "dev"] {
        let bundle = Bundle::new(&host, name, "ls /proc/1 >/dev/null && echo ran").mount(
            json!({"destination": "/sys", "type": "sysfs", "source": "sysfs", "options": ["ro"]}),
        );
        let path = bundle.rootfs().join(name);
        fs::remove_dir(&path).expect("an empty directory");
        symlink(&prey, &path).expect("a link");
        let done = bundle.run();
        done.refused(1, &[name, "symbolic link"]);
        untouched(&prey);
    }
}

/// 2019-18837, 2021-30465, 2024-45310: a mount target is a link out of the root file system.
#[test]
fn mount_targets_cannot_leave_the_root_file_system() {
    let host = tests::host!();
    let prey = prey(&host);
    for (id, link, destination) in [
        ("a", "out", "/out/sub/dir"),
        ("b", "up", "/up/sub"),
        ("c", "out", "/out"),
    ] {
        let bundle = Bundle::new(&host, id, "true")
            .mount(json!({"destination": destination, "type": "tmpfs", "source": "tmpfs"}));
        let target = if link == "up" {
            format!("../../../../../../../../..{prey}")
        } else {
            prey.clone()
        };
        symlink(target, bundle.rootfs().join(link)).expect("a link");
        let done = bundle.run();
        assert!(!done.stderr.contains("panicked"), "{done}");
        untouched(&prey);
    }
    let bundle = Bundle::new(&host, "d", "true").mount(json!({"destination": format!("../../../../../..{prey}/x"), "type": "tmpfs", "source": "tmpfs"}));
    bundle.run();
    untouched(&prey);
    let bundle =
        Bundle::new(&host, "e", "true").mount(json!({"destination": "/top", "type": "tmpfs"}));
    symlink("/", bundle.rootfs().join("top")).expect("a link");
    bundle.run().refused(1, &["/top", "root directory"]);
}

/// 2021-30465: a directory of a shared volume is replaced by a link while a container is created.
#[test]
fn a_mount_target_that_is_replaced_by_a_link_cannot_leave_the_root_file_system() {
    let host = tests::host!();
    let prey = prey(&host);
    let volume = host.path("volume").display().to_string();
    host.sh(&format!("mkdir -p {volume}/target")).ok();
    let bundle = Bundle::new(&host, "c1", "true")
        .mount(json!({"destination": "/volume", "type": "bind", "source": volume, "options": ["rbind"]}))
        .mount(json!({"destination": "/volume/target/made", "type": "tmpfs", "source": "tmpfs"}));
    fs::create_dir(bundle.rootfs().join("volume")).expect("a directory");
    let script = format!(
        "cd {volume}; while :; do mv target t1; ln -s {prey} target; rm target; mv t1 target; done"
    );
    let mut swapper = host.command("/bin/sh");
    swapper.args(["-c", &script]);
    let swapper = tests::Running::start(swapper);
    for _ in 0..30 {
        let done = bundle.run();
        assert!(!done.stderr.contains("panicked"), "{done}");
        untouched(&prey);
    }
    swapper.kill9();
}

/// 2024-21626: the working directory is an open directory of the host.
#[test]
fn a_working_directory_outside_is_refused() {
    let host = tests::host!();
    for number in 3..20 {
        let bundle = Bundle::new(&host, "c1", "echo entered")
            .set("/process/cwd", json!(format!("/proc/self/fd/{number}")));
        let done = bundle.run();
        assert!(done.code != 0 && done.stdout.is_empty(), "{number}: {done}");
    }
    let bundle = Bundle::new(&host, "c2", "sleep 1000");
    bundle.create().ok();
    bundle.verb("start", &[]).ok();
    for number in 3..20 {
        let done = bundle.verb_with(
            "exec",
            &["--cwd", &format!("/proc/self/fd/{number}")],
            &["echo", "entered"],
        );
        assert!(done.code != 0 && done.stdout.is_empty(), "{number}: {done}");
    }
    bundle.verb_with("delete", &["--force"], &[]).ok();
}

/// 2025-31133: the container's /dev/null is a link when paths are masked.
#[test]
fn masked_paths_do_not_use_the_containers_null_device() {
    let host = tests::host!();
    let mut bundle = Bundle::new(&host, "c1", "cat /proc/keys | wc -c")
        .set("/linux/maskedPaths", json!(["/proc/keys"]));
    // Without a tmpfs on /dev, the devices are files of the image.
    bundle.config["mounts"] = json!([{"destination": "/proc", "type": "proc", "source": "proc"}]);
    symlink(
        "/proc/sys/kernel/core_pattern",
        bundle.rootfs().join("dev/null"),
    )
    .expect("a link");
    let before =
        fs::read_to_string("/proc/sys/kernel/core_pattern").expect("a setting of the host");
    let done = bundle.run();
    assert!(
        done.code != 0 || ["", "0"].contains(&done.text().as_str()),
        "masked or refused: {done}"
    );
    assert_eq!(
        fs::read_to_string("/proc/sys/kernel/core_pattern").expect("a setting of the host"),
        before
    );
}

/// 2025-52881: something else is mounted on /proc when settings are written.
#[test]
fn sysctls_are_not_written_to_a_fake_proc() {
    let host = tests::host!();
    let fake = host.path("fake");
    fs::create_dir_all(fake.join("sys/kernel")).expect("a directory");
    fs::write(fake.join("sys/kernel/msgmax"), "untouched").expect("a file");
    let mut bundle =
        Bundle::new(&host, "c1", "true").set("/linux/sysctl", json!({"kernel.msgmax": "4096"}));
    bundle.config["mounts"] =
        json!([{"destination": "/proc", "type": "bind", "source": fake, "options": ["rbind"]}]);
    let done = bundle.run();
    assert!(!done.stderr.contains("panicked"), "{done}");
    assert_eq!(
        fs::read_to_string(fake.join("sys/kernel/msgmax")).expect("the file"),
        "untouched"
    );
}

/// 2026-30892: invalid user IDs.
#[test]
fn invalid_users_are_refused() {
    let host = tests::host!();
    let bundle = Bundle::new(&host, "c1", "sleep 1000");
    bundle.create().ok();
    bundle.verb("start", &[]).ok();
    for user in [
        "1000:",
        "-1",
        "4294967295",
        "4294967296",
        "root",
        "0:x",
        "",
        " 0",
        "0x0",
    ] {
        let done = bundle.verb_with("exec", &[&format!("--user={user}")], &["id", "-u"]);
        assert!(
            done.code != 0 && !done.stderr.is_empty(),
            "{user:?}: {done}"
        );
    }
    bundle.verb_with("delete", &["--force"], &[]).ok();
}

/// 2022-27650, 2022-29162: with inheritable capabilities, a program with file capabilities could
/// get more than its user has.
#[test]
fn no_capabilities_are_inheritable_unless_they_are_asked_for() {
    let host = tests::host!();
    let kill = json!(["CAP_KILL"]);
    let sets = json!({"bounding": kill, "permitted": kill, "effective": kill});
    let bundle = Bundle::new(&host, "c1", "sleep 1000").set("/process/capabilities", sets);
    bundle.create().ok();
    bundle.verb("start", &[]).ok();
    let done = bundle.verb_with(
        "exec",
        &["--cap", "CAP_CHOWN"],
        &[
            "grep",
            "-h",
            "CapInh",
            "/proc/1/status",
            "/proc/self/status",
        ],
    );
    bundle.verb_with("delete", &["--force"], &[]).ok();
    assert_eq!(done.ok().lines(), ["CapInh:\t0000000000000000"; 2]);
}

/// Containers can be deleted if their process, bundle or creator is gone.
#[test]
fn incomplete_containers_can_be_removed() {
    let host = tests::host!();
    let bundle = Bundle::new(&host, "gone", "sleep 1000");
    bundle.create().ok();
    fs::remove_dir_all(bundle.directory()).expect("the bundle is deleted after create");
    minirun(&host, ["delete", "--force", "gone"]).ok();
    let bundle = Bundle::new(&host, "killed", "sleep 1000");
    bundle.create().ok();
    let pid = bundle.verb("state", &[]).ok().json()["pid"]
        .as_i64()
        .expect("a process id");
    host.sh(&format!("kill -9 {pid}")).ok();
    tests::eventually("it is stopped", || {
        (bundle.verb("state", &[]).ok().json()["status"] == "stopped").then_some(())
    });
    bundle.verb("start", &[]).refused(1, &["killed"]);
    bundle.verb("delete", &[]).ok();
    for step in 0..15_u32 {
        let bundle = Bundle::new(&host, &format!("step{step}"), "true");
        let run = bundle.spawn();
        std::thread::sleep(std::time::Duration::from_micros(u64::from(step) * 700));
        run.kill9();
        tests::eventually("it can be deleted", || {
            (minirun(&host, ["delete", "--force", bundle.id()]).code == 0).then_some(())
        });
    }
}

/// In a new user namespace, proc and sysfs can't be mounted without the masks, with and without
/// pivot_root.
#[test]
fn masked_paths_stay_masked_in_a_user_namespace() {
    let host = tests::host!();
    let script = "unshare -U -r -m -n -p -f sh -c 'echo made; for kind in proc sysfs; do mount -t $kind none /tmp 2>/dev/null && echo $kind; done'; true";
    let bundle = Bundle::new(&host, "c1", script)
        .set("/process/user/uid", json!(1000))
        .set("/linux/maskedPaths", json!(["/proc/uptime"]));
    bundle.write();
    let directory = bundle.directory().display().to_string();
    for option in [None, Some("--no-pivot")] {
        let mut line = vec!["run", "--bundle", &directory];
        line.extend(option);
        line.push(bundle.id());
        minirun(&host, line).ok().prints("made");
    }
}

/// Characters that a container pushes into its terminal (TIOCSTI) would be commands for the
/// caller's shell.
#[test]
fn containers_cannot_type_into_the_callers_terminal() {
    let host = tests::host!();
    let bundle =
        Bundle::new(&host, "c1", "").set("/process/args", json!(["/bin/probe", "tiocsti"]));
    bundle.write();
    let line = format!(
        "{} --root {}/runtime run --bundle {} c1",
        tests::host::binary("minirun").display(),
        host.run_root().display(),
        bundle.directory().display()
    );
    let mut script = host.command("/usr/bin/script");
    script
        .args(["-qec", &line, "/dev/null"])
        .env("SHELL", "/bin/sh");
    let done = tests::command::run(script);
    assert!(!done.stdout.contains("ok"), "{done}");
}

/// The runtime reads `/etc/passwd` of the image to find the home directory.
#[test]
fn an_endless_passwd_does_not_block_the_start() {
    let host = tests::host!();
    for replace in ["mkfifo passwd", "ln -s /dev/zero passwd"] {
        let bundle = Bundle::new(&host, "c1", "echo $HOME");
        let etc = bundle.rootfs().join("etc");
        host.sh(&format!("cd {}; rm passwd; {replace}", etc.display()))
            .ok();
        bundle.run().ok().prints("/");
    }
}

/// 2025-52565, 2026-41579, 2026-47766: `/dev` or the files of the terminal are links, and nothing
/// is mounted over them.
#[test]
fn links_in_dev_cannot_leave_the_root_file_system() {
    let host = tests::host!();
    let prey = prey(&host);
    for link in [
        "dev",
        "dev/console",
        "dev/pts",
        "dev/null",
        "dev/ptmx",
        "dev/own",
    ] {
        let mut bundle = Bundle::new(&host, "c1", "true")
            .set("/process/terminal", json!(true))
            .set(
                "/linux/devices",
                json!([{"path": "/dev/own/null", "type": "c", "major": 1, "minor": 3, "uid": 7}]),
            );
        bundle.config["mounts"]
            .as_array_mut()
            .expect("mounts")
            .remove(1);
        let path = bundle.rootfs().join(link);
        let _ = fs::remove_dir(&path);
        let target = if link == "dev" {
            prey.clone()
        } else {
            format!("{prey}/new")
        };
        symlink(target, path).expect("a link");
        let done = bundle.run();
        assert!(!done.stderr.contains("panicked"), "{link}: {done}");
        untouched(&prey);
    }
}

/// A masked file is the host's `/dev/null`, whose owner is the container's root.
#[test]
fn the_hosts_null_device_cannot_be_changed_through_a_masked_path() {
    let host = tests::host!();
    Bundle::new(
        &host,
        "c1",
        "echo x > /proc/uptime && chmod 666 /proc/uptime",
    )
    .set("/linux/maskedPaths", json!(["/proc/uptime"]))
    .run()
    .refused(1, &["chmod", "read-only"]);
}
