//! `isolate [--network] PROGRAM ARGUMENT...` runs a test in its own PID, cgroup and mount
//! namespaces, with its own temporary directory, and optionally its own loopback network.
//!
//! The test then sees neither the processes nor the cgroups of other tests, and none of its
//! processes outlives it. It shares these namespaces with its hosts, so that a process ID means the
//! same to both.

use std::ffi::OsString;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{self, Command};
use std::{env, fs};

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::sys::signal::Signal;
use nix::sys::wait::{WaitStatus, wait};
use nix::unistd::Pid;
use tests::leaks::cgroup_mounts;
use tests::{namespaces, sweep};

fn main() {
    let arguments: Vec<OsString> = env::args_os().skip(1).collect();
    let own_network = arguments.first().is_some_and(|first| first == "--network");
    let (program, rest) = arguments[usize::from(own_network)..]
        .split_first()
        .expect("a program to run");
    let mut test = Command::new(program);
    test.args(rest);
    if process::id() != 1 {
        process::exit(run_as_init(&arguments));
    }

    nix::sys::prctl::set_pdeathsig(Signal::SIGKILL).expect("end with the parent");
    namespaces::unshare_mounts();
    mount_new("proc", Path::new("/proc"), "");
    unshare_cgroups();
    if own_network {
        namespaces::unshare_network();
    }
    let code = run(&mut test);
    // The namespace ends when all its processes have, and frozen ones can't.
    for mount in &cgroup_mounts() {
        sweep::thaw(&mount.root);
    }
    process::exit(code);
}

/// Runs this program again as the first process of a PID namespace, and cleans up after it.
fn run_as_init(arguments: &[OsString]) -> i32 {
    sweep::sweep();
    let name = format!("{}{}-ns", sweep::PREFIX, process::id());
    // A killed test may have had the same process ID.
    sweep::remove(&name);
    let directory = env::temp_dir().join(&name);
    fs::create_dir(&directory).expect("a temporary directory");
    fs::set_permissions(&directory, PermissionsExt::from_mode(0o1777)).expect("one for all users");
    unshare(CloneFlags::CLONE_NEWPID).expect("a PID namespace");
    let code = run(Command::new("/proc/self/exe")
        .args(arguments)
        .env("TMPDIR", directory));
    sweep::remove(&name);
    code
}

/// Runs a command, reaps orphans meanwhile, and returns its exit code as a shell would.
fn run(command: &mut Command) -> i32 {
    let started = command.spawn().map(|child| child.id().cast_signed());
    let child = Pid::from_raw(started.expect("the program starts"));
    loop {
        match wait() {
            Ok(WaitStatus::Exited(pid, code)) if pid == child => return code,
            Ok(WaitStatus::Signaled(pid, signal, _)) if pid == child => return 128 + signal as i32,
            Err(nix::Error::ECHILD) => return 1,
            _ => {}
        }
    }
}

/// Makes a new cgroup the root of each hierarchy. It has the name of the temporary directory.
fn unshare_cgroups() {
    let directory = env::temp_dir();
    let mounts = cgroup_mounts();
    for mount in &mounts {
        enable_controllers(&mount.root);
        enter_new(&mount.root, directory.file_name().expect("a name"));
    }
    unshare(CloneFlags::CLONE_NEWCGROUP).expect("a cgroup namespace");
    for mount in &mounts {
        umount2(&mount.root, MntFlags::MNT_DETACH).expect("unmount the machine's cgroups");
        mount_new(&mount.kind, &mount.root, &mount.options);
        // Only the real root of cgroup v2 may have both processes and controllers for its children.
        if mount.kind == "cgroup2" {
            enter_new(&mount.root, "init");
            enable_controllers(&mount.root);
        }
    }
}

/// Passes the controllers of cgroup v2 on to children. A test that lacks one fails by itself.
fn enable_controllers(group: &Path) {
    let controllers = fs::read_to_string(group.join("cgroup.controllers")).unwrap_or_default();
    for controller in controllers.split_whitespace() {
        let _ = fs::write(
            group.join("cgroup.subtree_control"),
            format!("+{controller}"),
        );
    }
}

fn enter_new(parent: &Path, name: impl AsRef<Path>) {
    let group = parent.join(name);
    fs::create_dir(&group).expect("a new cgroup");
    // A new cpuset of cgroup v1 is empty, and takes no process.
    for file in ["cpuset.cpus", "cpuset.mems"] {
        if let Ok(all) = fs::read(parent.join(file)) {
            let _ = fs::write(group.join(file), all);
        }
    }
    fs::write(group.join("cgroup.procs"), "0").expect("enter the cgroup");
}

fn mount_new(kind: &str, target: &Path, options: &str) {
    let mounted = mount(
        Some(kind),
        target,
        Some(kind),
        MsFlags::empty(),
        Some(options),
    );
    mounted.unwrap_or_else(|error| panic!("mount {}: {error}", target.display()));
}
