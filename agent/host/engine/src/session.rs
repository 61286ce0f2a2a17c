//! What the login session gives a user: directories (XDG Base Directory Specification), and the
//! cgroup that systemd delegates.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{self, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};
use std::{env, fs};

use nix::unistd::geteuid;
use sys::debug_log::Logged;
use sys::name_service::{self, User};

/// How long systemd may take to move this process.
const MOVE_TIMEOUT: Duration = Duration::from_secs(10);

/// Where the engine keeps its files and cgroups unless it is told otherwise.
#[derive(Debug)]
pub(crate) struct Defaults {
    pub(crate) data_root: PathBuf,
    pub(crate) run_root: PathBuf,
    pub(crate) cgroup_parent: String,
}

impl Defaults {
    /// Returns the defaults for an ordinary user.
    pub(crate) fn of_user(uid: u32) -> Defaults {
        let data = variable("XDG_DATA_HOME").unwrap_or_else(|| home(uid).join(".local/share"));
        // `su` keeps the variable of the previous user.
        let is_own = |path: &PathBuf| {
            fs::metadata(path).is_ok_and(|metadata| metadata.uid() == geteuid().as_raw())
        };
        let run = variable("XDG_RUNTIME_DIR").filter(is_own);
        Defaults {
            data_root: data.join("mini"),
            run_root: run.unwrap_or_else(|| runtime_directory(uid)).join("mini"),
            cgroup_parent: format!("{}/mini", manager_cgroup(uid)),
        }
    }
}

/// Moves this process from its login session to a scope of the user's systemd. The session's cgroup
/// belongs to root, so from there no process could be put into a container's cgroup. If this fails,
/// containers run without cgroups.
pub(super) fn join_user_manager(uid: u32, cgroup_parent: &str) {
    let manager = manager_cgroup(uid);
    let runtime = runtime_directory(uid);
    let has_joined = || {
        let own = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        own.contains(&format!(":/{manager}/"))
    };
    let is_used = Path::new(cgroup_parent).starts_with(&manager) && runtime.join("bus").exists();
    if !is_used || has_joined() {
        return;
    }
    let pid = process::id().to_string();
    let asked = Command::new("busctl")
        .args(["--user", "call", "org.freedesktop.systemd1"])
        .args([
            "/org/freedesktop/systemd1",
            "org.freedesktop.systemd1.Manager",
        ])
        .args(["StartTransientUnit", "ssa(sv)a(sa(sv))"])
        .args([&format!("minictl-{pid}.scope"), "fail"])
        .args(["1", "PIDs", "au", "1", &pid, "0"])
        .env("XDG_RUNTIME_DIR", runtime)
        .env_remove("DBUS_SESSION_BUS_ADDRESS")
        .stdin(Stdio::null())
        .logged()
        .output();
    if asked.is_ok_and(|output| output.status.success()) {
        // The call only queues a job.
        let deadline = Instant::now() + MOVE_TIMEOUT;
        while !has_joined() && Instant::now() < deadline {
            sleep(Duration::from_millis(1));
        }
    }
}

/// Whether systemd stops the user's processes and removes the runtime directory after the last
/// session.
pub(super) fn ends_at_logout(uid: u32) -> bool {
    let lingers = |user: User| {
        Path::new("/var/lib/systemd/linger")
            .join(user.name)
            .exists()
    };
    let has_session = Path::new(&format!("/run/systemd/users/{uid}")).exists();
    has_session && !user(uid).is_some_and(lingers)
}

fn user(uid: u32) -> Option<User> {
    name_service::user(uid).ok().flatten()
}

/// The cgroup of the user's systemd, which is delegated to the user (user@.service(5)).
fn manager_cgroup(uid: u32) -> String {
    format!("user.slice/user-{uid}.slice/user@{uid}.service")
}

fn runtime_directory(uid: u32) -> PathBuf {
    format!("/run/user/{uid}").into()
}

fn home(uid: u32) -> PathBuf {
    let of_passwd = || user(uid).map(|user| user.home);
    variable("HOME")
        .or_else(of_passwd)
        .unwrap_or_else(|| "/".into())
}

/// A directory from the environment. The specification says to ignore relative paths.
fn variable(name: &str) -> Option<PathBuf> {
    let path = PathBuf::from(env::var_os(name)?);
    path.is_absolute().then_some(path)
}
