//! The namespaces that all processes of a user's engine share: commands, monitors, the resolver and
//! the uplink.
//!
//! No process exists just to keep them. A command joins the user and mount namespaces of any
//! process that is still in them, or creates new ones if there is none. The private network
//! namespace is mounted in the mount namespace, so it lasts as long as that does.

use std::env;
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use network::Netns;
use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::statfs::{NSFS_MAGIC, statfs};
use nix::unistd::fchdir;
use serde::{Deserialize, Serialize};
use sys::debug_log::Logged;
use sys::files::Durable;
use sys::lock::{self, Lock};
use sys::user_namespace;

use super::ids::Mappings;
use crate::error::{Error, Result};
use crate::state::json;
use crate::state::private::private_directory;

/// The inode numbers of the namespaces. The kernel reuses them, so a process must also have the
/// network namespace mounted to be ours.
#[derive(Debug, Serialize, Deserialize)]
struct Inodes {
    user: u64,
    mount: u64,
    network: u64,
}

/// Joins the namespaces of the engine with this run root. `mappings` is called if they have to be
/// created.
pub(super) fn enter(run_root: &Path, mappings: impl FnOnce() -> Result<Mappings>) -> Result<()> {
    let directory = run_root.join("rootless");
    private_directory(&directory).map_err(Error::io("make", &directory))?;
    let path = directory.join("lock");
    let _lock = lock::open(&path)
        .and_then(Lock::wait)
        .map_err(Error::io("lock", &path))?;
    let record = directory.join("namespaces.json");
    let netns = mount_point(run_root);
    if let Some(inodes) = json::read::<Inodes>(&record).ok().flatten()
        // Twice, because one pass can miss a process that forks and exits meanwhile.
        && let Some((user, mount)) = find(&inodes, &netns).or_else(|| find(&inodes, &netns))
    {
        join_user_namespace(&user)?;
        return join_mount_namespace(&mount);
    }
    join_user_namespace(&new_user_namespace(&mappings()?)?)?;
    unshare(CloneFlags::CLONE_NEWNS).map_err(|errno| match errno {
        // AppArmor lets the user namespace be created, and denies its capabilities.
        Errno::EPERM | Errno::EACCES => forbidden(),
        _ => Error::errno("create", "a mount namespace")(errno),
    })?;
    mount_network_namespace(&netns)?;
    let inodes = Inodes {
        user: inode("/proc/self/ns/user".as_ref())?,
        mount: inode("/proc/self/ns/mnt".as_ref())?,
        network: inode(&netns)?,
    };
    json::write(&record, &inodes, Durable::No)
}

/// The path of the private network namespace, if this process has entered the namespaces of an
/// ordinary user.
pub(crate) fn private_network(run_root: &Path) -> Option<PathBuf> {
    let path = mount_point(run_root);
    let is_mounted = statfs(&path).is_ok_and(|found| found.filesystem_type() == NSFS_MAGIC);
    is_mounted.then_some(path)
}

fn mount_point(run_root: &Path) -> PathBuf {
    run_root.join("rootless/netns")
}

fn inode(path: &Path) -> Result<u64> {
    let found = fs::metadata(path).map_err(Error::io("look up", path))?;
    Ok(found.ino())
}

/// Opens the user and mount namespaces through any process that is in them.
fn find(inodes: &Inodes, netns: &Path) -> Option<(File, File)> {
    let netns = fs::canonicalize(netns).ok()?;
    let identity = |path: &Path| {
        let directory = fs::metadata(path.parent()?).ok()?;
        Some((directory.dev(), directory.ino()))
    };
    let own_directory = identity(&netns)?;
    let netns = Path::new("root").join(netns.strip_prefix("/").ok()?);
    fs::read_dir("/proc").ok()?.flatten().find_map(|process| {
        let open = |name: &Path, inode: u64| {
            let file = File::open(process.path().join(name)).ok()?;
            (file.metadata().ok()?.ino() == inode).then_some(file)
        };
        // This comes first: in another mount namespace, such as a container's, the last path could
        // lead anywhere.
        let mount = open("ns/mnt".as_ref(), inodes.mount)?;
        let user = open("ns/user".as_ref(), inodes.user)?;
        open(&netns, inodes.network)?;
        // With a /run of its own, another engine can have the same path, and get the same inode
        // numbers after ours have ended.
        (identity(&process.path().join(&netns))? == own_directory).then_some((user, mount))
    })
}

/// Creates a user namespace with these mappings. A child is in it for the moment, because the
/// mappings are written from outside.
fn new_user_namespace(mappings: &Mappings) -> Result<File> {
    let mut command = Command::new("/bin/cat");
    command.stdin(Stdio::piped()).stdout(Stdio::null());
    user_namespace::start_in_new(&mut command);
    let mut child = command
        .logged()
        .spawn()
        .map_err(|error| match error.raw_os_error() {
            Some(libc::EPERM | libc::EACCES | libc::ENOSPC | libc::EINVAL) => forbidden(),
            _ => Error::io("create", "a user namespace")(error),
        })?;
    let path = format!("/proc/{}/ns/user", child.id());
    let namespace = mappings
        .apply(child.id())
        .and_then(|()| File::open(&path).map_err(Error::io("open", &path)));
    // This closes its input first, so it exits.
    let _ = child.wait();
    namespace
}

/// The error if the host does not allow user namespaces, with the setting that is responsible.
fn forbidden() -> Error {
    const SETTINGS: [(&str, &str, &str); 3] = [
        ("user.max_user_namespaces", "0", "15000"),
        ("kernel.unprivileged_userns_clone", "0", "1"),
        ("kernel.apparmor_restrict_unprivileged_userns", "1", "0"),
    ];
    let setting = SETTINGS.into_iter().find(|(name, forbidding, _)| {
        let path = Path::new("/proc/sys").join(name.replace('.', "/"));
        fs::read_to_string(path).is_ok_and(|value| value.trim() == *forbidding)
    });
    let remedy = match setting {
        Some((name, _, value)) => format!("ask root to run `sysctl {name}={value}`"),
        None => "check the sysctl user.max_user_namespaces, and any sandbox around this command"
            .to_owned(),
    };
    Error::Environment(format!(
        "containers without root need a user namespace, and this host does not allow one: {remedy}"
    ))
}

fn join_user_namespace(namespace: &File) -> Result<()> {
    // The kernel refuses a process with several threads, and still counts a thread for a moment
    // after it was joined.
    for _ in 0..100 {
        match setns(namespace, CloneFlags::CLONE_NEWUSER) {
            Err(Errno::EINVAL) => sleep(Duration::from_millis(5)),
            other => return other.map_err(Error::errno("join", "the user namespace")),
        }
    }
    Err(Error::Environment(
        "can't join the user namespace: this process has started threads already".to_owned(),
    ))
}

/// Joins a mount namespace, and returns to the working directory, which setns(2) changes.
fn join_mount_namespace(namespace: &File) -> Result<()> {
    let path = env::current_dir();
    let directory = File::options()
        .read(true)
        .custom_flags(libc::O_PATH)
        .open("/proc/self/cwd")
        .map_err(Error::io("open", "the working directory"))?;
    setns(namespace, CloneFlags::CLONE_NEWNS)
        .map_err(Error::errno("join", "the mount namespace"))?;
    if path.and_then(env::set_current_dir).is_err() {
        // Relative paths must not start from `/` instead. This only fails for a directory in which
        // they could not be used anyway.
        let _ = fchdir(directory);
    }
    Ok(())
}

fn mount_network_namespace(target: &Path) -> Result<()> {
    let namespace = Netns::create()?;
    File::create(target).map_err(Error::io("make", target))?;
    let source = format!("/proc/self/fd/{}", namespace.as_raw_fd());
    let none = None::<&str>;
    mount(Some(source.as_str()), target, none, MsFlags::MS_BIND, none)
        .map_err(Error::errno("mount a network namespace at", target))
}
