//! Mounts by descriptor: open_tree(2), move_mount(2), fsopen(2), fsconfig(2), fsmount(2),
//! mount_setattr(2).

use std::ffi::CStr;
use std::io::Read;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::ptr;

use nix::errno::Errno;
use nix::mount::MsFlags;
use rustix::mount::{
    FsMountFlags, FsOpenFlags, MountAttrFlags, MoveMountFlags, OpenTreeFlags, fsconfig_create,
    fsconfig_set_flag, fsconfig_set_string, fsmount, fsopen, move_mount, open_tree,
};

use super::errno;

/// The `MOUNT_ATTR_*` flags of mount_setattr(2).
pub(crate) mod attr {
    pub(crate) const RDONLY: u64 = 0x1;
    pub(crate) const NOSUID: u64 = 0x2;
    pub(crate) const NODEV: u64 = 0x4;
    pub(crate) const NOEXEC: u64 = 0x8;
    /// All the bits that say how access times are kept; 0 in them is relatime.
    pub(crate) const ATIME: u64 = 0x70;
    pub(crate) const NOATIME: u64 = 0x10;
    pub(crate) const STRICTATIME: u64 = 0x20;
    pub(crate) const NODIRATIME: u64 = 0x80;
    pub(crate) const NOSYMFOLLOW: u64 = 0x20_0000;
    pub(super) const IDMAP: u64 = 0x10_0000;
}

/// A detached copy of the mount at `fd` (of what lies below `fd` alone), with those beneath it if
/// `recursive`.
pub(crate) fn clone_tree(fd: BorrowedFd<'_>, recursive: bool) -> Result<OwnedFd, Errno> {
    let mut flags = OpenTreeFlags::OPEN_TREE_CLONE
        | OpenTreeFlags::OPEN_TREE_CLOEXEC
        | OpenTreeFlags::AT_EMPTY_PATH;
    flags.set(OpenTreeFlags::AT_RECURSIVE, recursive);
    open_tree(fd, c"", flags).map_err(errno)
}

/// Attaches the detached mount `mount` where `target` points.
pub(crate) fn attach(mount: BorrowedFd<'_>, target: BorrowedFd<'_>) -> Result<(), Errno> {
    let flags = MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH | MoveMountFlags::MOVE_MOUNT_T_EMPTY_PATH;
    move_mount(mount, c"", target, c"", flags).map_err(errno)
}

/// A file system that is being configured.
#[derive(Debug)]
pub(crate) struct Context(OwnedFd);

impl Context {
    /// Begins with a file system of type `kind`.
    pub(crate) fn open(kind: &CStr) -> Result<Context, Errno> {
        fsopen(kind, FsOpenFlags::FSOPEN_CLOEXEC)
            .map(Context)
            .map_err(errno)
    }

    /// An option without a value.
    pub(crate) fn flag(&self, key: &CStr) -> Result<(), Errno> {
        fsconfig_set_flag(&self.0, key).map_err(errno)
    }

    /// An option with a value.
    pub(crate) fn string(&self, key: &CStr, value: &CStr) -> Result<(), Errno> {
        fsconfig_set_string(&self.0, key, value).map_err(errno)
    }

    /// Makes the file system and a detached mount of it.
    pub(crate) fn mount(&self, attributes: u64) -> Result<OwnedFd, Errno> {
        let attributes = u32::try_from(attributes).map_err(|_| Errno::EINVAL)?;
        let attributes = MountAttrFlags::from_bits_retain(attributes);

        fsconfig_create(&self.0).map_err(errno)?;
        fsmount(&self.0, FsMountFlags::FSMOUNT_CLOEXEC, attributes).map_err(errno)
    }

    /// The kernel's message about the last error, if there is one.
    pub(crate) fn last_message(&self) -> Option<String> {
        let mut text = [0; 1024];
        let mut file = std::fs::File::from(self.0.try_clone().ok()?);
        let mut said = Vec::new();
        while let Ok(length) = file.read(&mut text) {
            // `e overlay: No changes allowed`: e, w or i, and the sentence.
            let message = String::from_utf8_lossy(&text[..length]);
            said.push(message.get(2..).unwrap_or_default().trim().to_owned());
            if length == 0 || said.len() > 8 {
                break;
            }
        }
        said.retain(|message| !message.is_empty());
        (!said.is_empty()).then(|| said.join("; "))
    }
}

/// What to change on a mount.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Change {
    /// Attributes to set.
    pub(crate) set: u64,
    /// Attributes to clear before that.
    pub(crate) clear: u64,
    /// Whether the change applies to all mounts beneath as well.
    pub(crate) recursive: bool,
}

#[repr(C)]
struct MountAttr {
    set: u64,
    clear: u64,
    propagation: u64,
    userns_fd: u64,
}

/// Changes attributes of the attached mount at `fd`. Kernels before 5.12 can't change those of a
/// tree.
pub(crate) fn change(fd: BorrowedFd<'_>, change: Change) -> Result<(), Errno> {
    match set(fd, change) {
        Err(Errno::ENOSYS) if !change.recursive => remount(fd, change),
        other => other,
    }
}

/// Attaches the detached mount `mount` with changed attributes. Kernels before 5.12 change only
/// what is attached, so that there it is seen as it was for a moment.
pub(crate) fn attach_changed(
    mount: BorrowedFd<'_>,
    target: BorrowedFd<'_>,
    change: Change,
) -> Result<(), Errno> {
    match set(mount, change) {
        Err(Errno::ENOSYS) if !change.recursive => {
            attach(mount, target)?;
            remount(mount, change)
        }
        other => other.and_then(|()| attach(mount, target)),
    }
}

/// Changes a mount with mount_setattr(2), whether it is attached or not.
fn set(fd: BorrowedFd<'_>, change: Change) -> Result<(), Errno> {
    if change.set == 0 && change.clear == 0 {
        return Ok(());
    }
    // Times are one field of several bits: to set one value, all bits have to be cleared.
    let clear = change.clear
        | if change.set & attr::ATIME != 0 {
            attr::ATIME
        } else {
            0
        };
    let attributes = MountAttr {
        set: change.set,
        clear,
        propagation: 0,
        userns_fd: 0,
    };
    set_attributes(fd, change.recursive, &attributes)
}

/// Makes a detached mount show the owners of files as the mappings of a user namespace translate
/// them.
pub(crate) fn map_ids(
    mount: BorrowedFd<'_>,
    user_namespace: BorrowedFd<'_>,
    recursive: bool,
) -> Result<(), Errno> {
    let attributes = MountAttr {
        set: attr::IDMAP,
        clear: 0,
        propagation: 0,
        userns_fd: u64::try_from(user_namespace.as_raw_fd()).map_err(|_| Errno::EBADF)?,
    };
    set_attributes(mount, recursive, &attributes)
}

/// Sets the propagation of the mount at `fd`.
pub(crate) fn propagate(fd: BorrowedFd<'_>, propagation: MsFlags) -> Result<(), Errno> {
    let kind = propagation - MsFlags::MS_REC;
    let attributes = MountAttr {
        set: 0,
        clear: 0,
        propagation: kind.bits(),
        userns_fd: 0,
    };
    match set_attributes(fd, propagation.contains(MsFlags::MS_REC), &attributes) {
        Err(Errno::ENOSYS) => {
            let path = format!("/proc/self/fd/{}", fd.as_raw_fd());
            nix::mount::mount(
                None::<&str>,
                path.as_str(),
                None::<&str>,
                propagation,
                None::<&str>,
            )
        }
        other => other,
    }
}

fn set_attributes(
    fd: BorrowedFd<'_>,
    recursive: bool,
    attributes: &MountAttr,
) -> Result<(), Errno> {
    let flags = libc::AT_EMPTY_PATH | if recursive { libc::AT_RECURSIVE } else { 0 };
    // SAFETY: path and structure outlive the call, and the size given is the structure's.
    let result = unsafe {
        libc::syscall(
            libc::SYS_mount_setattr,
            fd.as_raw_fd(),
            c"".as_ptr(),
            flags,
            ptr::from_ref(attributes),
            size_of::<MountAttr>(),
        )
    };
    Errno::result(result).map(drop)
}

/// Before Linux 5.12: sets all flags again, including unchanged ones.
fn remount(fd: BorrowedFd<'_>, change: Change) -> Result<(), Errno> {
    use nix::sys::statvfs::FsFlags;
    const FLAGS: [(u64, FsFlags, MsFlags); 6] = [
        (attr::RDONLY, FsFlags::ST_RDONLY, MsFlags::MS_RDONLY),
        (attr::NOSUID, FsFlags::ST_NOSUID, MsFlags::MS_NOSUID),
        (attr::NODEV, FsFlags::ST_NODEV, MsFlags::MS_NODEV),
        (attr::NOEXEC, FsFlags::ST_NOEXEC, MsFlags::MS_NOEXEC),
        (attr::NOATIME, FsFlags::ST_NOATIME, MsFlags::MS_NOATIME),
        (
            attr::NODIRATIME,
            FsFlags::ST_NODIRATIME,
            MsFlags::MS_NODIRATIME,
        ),
    ];
    let path = format!("/proc/self/fd/{}", fd.as_fd().as_raw_fd());
    let now = nix::sys::statvfs::fstatvfs(fd)?.flags();
    let mut flags = MsFlags::MS_REMOUNT | MsFlags::MS_BIND;
    for (attribute, seen, flag) in FLAGS {
        let kept = now.contains(seen) && change.clear & attribute == 0;
        if kept || change.set & attribute != 0 {
            flags |= flag;
        }
    }
    if change.set & attr::STRICTATIME != 0 {
        flags |= MsFlags::MS_STRICTATIME;
    }
    nix::mount::mount(
        None::<&str>,
        path.as_str(),
        None::<&str>,
        flags,
        None::<&str>,
    )
}
