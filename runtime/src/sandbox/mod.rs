//! Confines the calling process, with the means that confine a container: a root directory of its
//! own, another user or few capabilities, a seccomp filter, and a memory limit.
//!
//! It is for our own programs that parse what strangers send. They open what they need, and then
//! enter a sandbox before they start threads. Network and process IDs stay those of the host.
//!
//! The programs of others can't do that themselves. They are started in a [`ProgramSandbox`].

mod calls;
mod program;

use std::fs::File;
use std::os::fd::{AsFd, OwnedFd};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, umount2};
use nix::unistd::{chdir, fchdir, pivot_root};
use oci_spec::runtime::Capability;
use rustix::process::Resource;

use crate::capabilities::{self, Sets};
use crate::error::{Error, Result};
use crate::mounts::{filesystem, open_path};
use crate::safefs::{self, Create, Root};
use crate::sys::mount::{self, Change, attr};
use crate::sys::{clone, process};
use crate::{rootfs, seccomp};
pub use program::{ConfinedProgram, ProgramSandbox};

/// What a confined process is left with.
#[derive(Debug)]
pub struct Sandbox {
    /// What it may do.
    pub role: Role,
    /// How many more bytes of memory it may map. An allocation beyond that fails.
    pub memory: u64,
    /// The size up to which it may write files, in bytes.
    pub file_size: Option<u64>,
}

/// The work of a confined process, which decides its rights.
#[derive(Debug)]
pub enum Role {
    /// It runs as this user and group, without capabilities, in an empty root. It can use its open
    /// descriptors and make TCP connections, but opens no file and listens on no further port.
    Proxy {
        /// The ID of the user and the group.
        id: u32,
    },
    /// It stays root, to copy files with any owner and attributes. It sees only these files, and
    /// can make connections.
    Archiver(Vec<SharedPath>),
    /// It runs as this user and group, without capabilities. It can read one directory and use its
    /// open descriptors, but makes no connection and starts no program.
    Reader {
        /// The ID of the user and the group.
        id: u32,
        /// The only files in its root.
        directory: SharedPath,
    },
}

/// A file or directory of the host that is in a sandbox.
#[derive(Debug)]
pub struct SharedPath {
    path: PathBuf,
    /// A detached mount.
    tree: OwnedFd,
    access: Access,
}

/// What a sandbox may do with a [`SharedPath`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// It may only read.
    Read,
    /// It may also create, change and remove files.
    Write,
    /// It may read, and run the programs there.
    Execute,
    /// It may use the device there.
    Device,
}

/// What an archiver needs to read and restore any file. Only `CAP_SYS_ADMIN` gives access to the
/// attributes `trusted.*`; the filter allows no other call that this capability is good for.
const ARCHIVER_CAPABILITIES: [Capability; 7] = [
    Capability::Chown,
    Capability::DacOverride,
    Capability::Fowner,
    Capability::Fsetid,
    Capability::Mknod,
    Capability::Setfcap,
    Capability::SysAdmin,
];

impl SharedPath {
    /// Shares what `file` refers to, with the mounts below it, under the name `path`.
    ///
    /// # Errors
    /// The process may not mount: see [`can_change_root`].
    pub fn new(path: &Path, file: impl AsFd, access: Access) -> Result<SharedPath> {
        let tree = mount::clone_tree(file.as_fd(), true);
        Ok(SharedPath {
            path: path.to_owned(),
            tree: tree.map_err(Error::sys("clone", path.display()))?,
            access,
        })
    }

    /// Shares what a path leads to.
    ///
    /// # Errors
    /// It doesn't exist, or the process may not mount.
    pub fn open(path: &Path, access: Access) -> Result<SharedPath> {
        SharedPath::open_as(path, path, access)
    }

    /// Shares what the path `source` leads to, under the name `path`.
    ///
    /// # Errors
    /// It doesn't exist, or the process may not mount.
    pub fn open_as(source: &Path, path: &Path, access: Access) -> Result<SharedPath> {
        SharedPath::new(path, open_path(source)?, access)
    }
}

/// Returns whether this process may mount. If not, a proxy or an archiver keeps its root and its
/// user, and a reader can't enter its sandbox.
///
/// # Errors
/// Its capabilities can't be read.
pub fn can_change_root() -> Result<bool> {
    capabilities::is_effective(caps::Capability::CAP_SYS_ADMIN)
}

/// Returns the memory of this host in bytes, to derive a limit from.
///
/// # Errors
/// The kernel doesn't tell.
pub fn host_memory() -> Result<u64> {
    kibibytes("/proc/meminfo", "MemTotal:").map(|size| size << 10)
}

/// Returns the bytes of memory that this process has written to.
///
/// # Errors
/// The kernel doesn't tell.
pub fn own_memory() -> Result<u64> {
    kibibytes("/proc/self/status", "RssAnon:").map(|size| size << 10)
}

impl Sandbox {
    /// Confines the calling thread, and all threads that it starts later. This can't be undone.
    ///
    /// # Errors
    /// A step has failed. The process is then half confined, and must exit.
    pub fn enter(self) -> Result<()> {
        let filter = seccomp::compile(&calls::allowed(&self.role))?;
        let mapped = kibibytes("/proc/self/status", "VmData:")? << 10;
        limit(Resource::Data, mapped.saturating_add(self.memory))?;
        // A core dump would contain its keys.
        limit(Resource::Core, 0)?;
        if let Some(size) = self.file_size {
            limit(Resource::Fsize, size)?;
        }
        // A reader opens whatever path its input names, so only the new root protects the host.
        if matches!(self.role, Role::Reader { .. }) || can_change_root()? {
            self.role.assume()?;
        }
        process::undumpable().map_err(Error::sys("make", "the process undumpable"))?;
        process::no_new_privileges().map_err(Error::sys("set", "no_new_privs"))?;
        let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW as u32;
        process::set_seccomp(&filter, flags)
            .map(drop)
            .map_err(Error::sys("install", "the seccomp filter"))
    }
}

impl Role {
    /// Changes the root, the user and the capabilities.
    fn assume(self) -> Result<()> {
        match self {
            Role::Proxy { id } => {
                change_root(Vec::new(), &[])?;
                become_user(id)
            }
            Role::Reader { id, directory } => {
                change_root(vec![directory], &[])?;
                become_user(id)
            }
            Role::Archiver(mut paths) => {
                // Some calls take no descriptor, and get one by way of this directory.
                paths.push(SharedPath::open(Path::new("/proc/self/fd"), Access::Read)?);
                change_root(paths, &[])?;
                let permitted = capabilities::permitted()?;
                let (sets, _) = Sets::only(&ARCHIVER_CAPABILITIES).grantable(&permitted);
                sets.apply_bounding()?;
                sets.apply()
            }
        }
    }
}

/// Changes the user and the group, and gives up all capabilities.
fn become_user(id: u32) -> Result<()> {
    Sets::default().apply_bounding()?;
    match process::set_user(id, id, &[]) {
        // A user namespace with a single user has no other one to become.
        Ok(()) | Err(Errno::EINVAL) => {}
        Err(errno) => return Err(Error::sys("become user", id)(errno)),
    }
    Sets::default().apply()
}

/// Moves to a new mount namespace, whose root is a read-only directory with only these `paths`, and
/// with these `files` and their contents.
fn change_root(mut paths: Vec<SharedPath>, files: &[(PathBuf, Vec<u8>)]) -> Result<()> {
    clone::unshare(libc::CLONE_NEWNS | libc::CLONE_NEWIPC)
        .map_err(Error::sys("make", "the namespaces of a sandbox"))?;
    let old_root = open_path(Path::new("/"))?;
    let private = MsFlags::MS_PRIVATE | MsFlags::MS_REC;
    mount::propagate(old_root.as_fd(), private).map_err(Error::sys("make private", "/"))?;
    // Each file takes whole pages, which have up to 64 KiB.
    let sizes = files.iter().map(|(_, content)| content.len() + (64 << 10));
    let size = format!("size={}", sizes.sum::<usize>() + (64 << 10));
    let options = ["nosuid", "nodev", "noexec", &size, "mode=755"];
    let root = Root::new(filesystem::private("tmpfs", &options)?);
    mount::attach(root.as_fd(), old_root.as_fd()).map_err(Error::sys("attach", "a new root"))?;

    for (path, content) in files {
        let file = root.find_or_create(path, Create::File)?;
        std::fs::write(safefs::path_of(&file), content)
            .map_err(Error::sys("write", path.display()))?;
    }

    // A directory comes before those inside it.
    paths.sort_by(|one, other| one.path.cmp(&other.path));
    for shared in &paths {
        let failed = || Error::sys("mount", shared.path.display());
        let kind = if safefs::is_directory(&shared.tree).map_err(failed())? {
            Create::Directory
        } else {
            Create::File
        };
        let target = root.find_or_create(&shared.path, kind)?;
        mount::attach(shared.tree.as_fd(), target.as_fd()).map_err(failed())?;
        mount::propagate(shared.tree.as_fd(), private).map_err(failed())?;
        let harmless = attr::NOSUID | attr::NODEV | attr::NOEXEC;
        let attributes = match shared.access {
            Access::Read => harmless | attr::RDONLY,
            Access::Write => harmless,
            Access::Execute => attr::NOSUID | attr::NODEV | attr::RDONLY,
            Access::Device => attr::NOSUID | attr::NOEXEC,
        };
        crate::mounts::attributes::set_on_tree(&shared.tree, attributes)?;
    }
    let read_only = Change {
        set: attr::RDONLY,
        ..Change::default()
    };
    mount::change(root.as_fd(), read_only).map_err(Error::sys("make read-only", "the root"))?;

    fchdir(root.as_fd()).map_err(Error::sys("enter", "the new root"))?;
    match pivot_root(".", ".") {
        Ok(()) => {
            umount2(".", MntFlags::MNT_DETACH).map_err(Error::sys("unmount", "the old root"))?;
            chdir("/").map_err(Error::sys("enter", "/"))
        }
        // The host runs from its initramfs. The filter allows no call that leaves a chroot.
        Err(Errno::EINVAL) => rootfs::change_root(&open_path(Path::new("."))?),
        Err(errno) => Err(Error::sys("pivot to", "the new root")(errno)),
    }
}

/// Lowers a resource limit. One that is lower already stays.
fn limit(resource: Resource, value: u64) -> Result<()> {
    match process::set_limit(resource, value, value) {
        Ok(()) | Err(Errno::EPERM) => Ok(()),
        Err(errno) => Err(Error::sys("set resource limit", resource as u32)(errno)),
    }
}

/// Reads a line such as `MemTotal: 1024 kB` of a file in `/proc`.
fn kibibytes(path: &str, field: &str) -> Result<u64> {
    let text = File::open(path).and_then(std::io::read_to_string);
    let text = text.map_err(Error::sys("read", path))?;
    let value = text.lines().find_map(|line| line.strip_prefix(field));
    value
        .and_then(|value| value.trim_end_matches("kB").trim().parse().ok())
        .ok_or_else(|| Error::invalid(format!("{path} has no line {field}")))
}
