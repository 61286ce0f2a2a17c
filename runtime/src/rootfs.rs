//! Sets up the container's root file system and enters it with pivot_root(2).

use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::unistd::{chdir, chroot, fchdir, pivot_root};

use crate::error::{Error, Result};
use crate::mountinfo::Mount;
use crate::mounts::idmap::MappedMounts;
use crate::mounts::{self, Context, MountPlan, devices, filesystem, restrict};
use crate::safefs::{Create, Root};
use crate::sys::{clone, mount as sys};

/// The plan of the root file system.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RootPlan {
    /// The directory, absolute, on the host.
    pub(crate) path: PathBuf,
    /// An overlay to mount on that directory.
    pub(crate) overlay: Option<MountPlan>,
    pub(crate) read_only: bool,
    /// The propagation of the host's mounts in the container's mount namespace.
    pub(crate) propagation: MsFlags,
    pub(crate) mounts: Vec<MountPlan>,
    pub(crate) devices: Vec<devices::Device>,
    /// Bind the host's device files, because a user namespace can't create any.
    pub(crate) bind_devices: bool,
    pub(crate) masked: Vec<PathBuf>,
    pub(crate) read_only_paths: Vec<PathBuf>,
    /// Created if it is missing.
    pub(crate) working_directory: PathBuf,
}

/// What the root file system is made of, as descriptors. Root of a user namespace may not be allowed to follow the paths, so they are opened
/// before init becomes that user.
#[derive(Debug)]
pub(crate) struct Sources {
    /// The directory of the root.
    directory: OwnedFd,
    /// The overlay, if it was created already.
    overlay: Option<OwnedFd>,
    /// The source of each planned mount that is a bind.
    mounts: Vec<Option<OwnedFd>>,
}

impl Sources {
    /// Opens them in this mount namespace.
    pub(crate) fn open(plan: &RootPlan, mapped: MappedMounts) -> Result<Sources> {
        let source = |(planned, mapped): (&MountPlan, Option<OwnedFd>)| match mapped {
            Some(mount) => Ok(Some(mount)),
            None => mounts::open_source(planned),
        };
        let sources = plan.mounts.iter().zip(mapped.mounts).map(source);
        Ok(Sources {
            mounts: sources.collect::<Result<_>>()?,
            directory: mounts::open_path(&plan.path)?,
            overlay: mapped.overlay,
        })
    }
}

/// Attaches the root at its path in this mount namespace, and creates all mounts and devices in it.
pub(crate) fn build(plan: &RootPlan, sources: Sources, context: &Context) -> Result<Root> {
    let root = attach_root(plan, &sources.directory, sources.overlay)?;
    for (planned, source) in plan.mounts.iter().zip(&sources.mounts) {
        mounts::make(&root, planned, source.as_ref(), context)?;
    }
    devices::make(&root, &plan.devices, plan.bind_devices)?;
    devices::link(&root)?;
    Ok(root)
}

/// Runs `work` in a new mount namespace in which only the root is attached, for another runtime that `work` starts. The calling process must
/// have one thread. Its working directory is `/` afterwards.
pub(crate) fn while_attached<T>(plan: &RootPlan, work: impl FnOnce() -> Result<T>) -> Result<T> {
    const OWN: &str = "/proc/self/ns/mnt";
    let own = std::fs::File::open(OWN).map_err(Error::sys("open", OWN))?;
    clone::unshare(libc::CLONE_NEWNS).map_err(Error::sys("make the namespace", "mnt"))?;
    let done = mounts::open_path(&plan.path)
        .and_then(|directory| attach_root(plan, &directory, None))
        .and_then(|_| work());
    clone::enter(own.as_fd(), libc::CLONE_NEWNS)
        .map_err(Error::sys("return to the namespace", "mnt"))?;
    done
}

/// Attaches the root at `directory`. `created` is its overlay, if that exists already.
fn attach_root(plan: &RootPlan, directory: &OwnedFd, created: Option<OwnedFd>) -> Result<Root> {
    let path = plan.path.display();
    // Mounts must not propagate to the host.
    propagate(Path::new("/"), plan.propagation).map_err(Error::sys(
        "set the propagation of",
        "the mounts of the host",
    ))?;
    if plan.propagation.contains(MsFlags::MS_SHARED) {
        make_parent_private(&plan.path)?;
    }
    let tree = match (created, &plan.overlay) {
        (Some(overlay), _) => overlay,
        (None, Some(overlay)) => filesystem::make(overlay, directory).map_err(|error| {
            error.within(format!("mount {} as the root file system", overlay.kind))
        })?,
        (None, None) => sys::clone_tree(directory.as_fd(), true)
            .map_err(Error::sys("clone the root file system", &path))?,
    };
    sys::attach(tree.as_fd(), directory.as_fd())
        .map_err(Error::sys("attach the root file system at", &path))?;
    // For pivot_root(2), neither the new root nor its parent may be shared.
    if plan.propagation.contains(MsFlags::MS_SHARED) {
        sys::propagate(tree.as_fd(), MsFlags::MS_PRIVATE)
            .map_err(Error::sys("make private", &path))?;
    }
    Ok(Root::new(tree))
}

/// Sets the propagation of the mount at `path`.
fn propagate(path: &Path, propagation: MsFlags) -> Result<(), Errno> {
    let none = None::<&str>;
    mount(none, path, none, propagation, none)
}

/// Makes the mount that contains `path` private.
fn make_parent_private(path: &Path) -> Result<()> {
    let mut point = path;
    loop {
        match propagate(point, MsFlags::MS_PRIVATE) {
            Ok(()) => return Ok(()),
            // Not a mount point, so try the parent.
            Err(Errno::EINVAL) => match point.parent() {
                Some(parent) => point = parent,
                None => return Err(Error::sys("make private", path.display())(Errno::EINVAL)),
            },
            Err(errno) => return Err(Error::sys("make private", point.display())(errno)),
        }
    }
}

/// Masks paths and makes paths read-only. This is the last change before entering the root.
pub(crate) fn restrict(plan: &RootPlan, root: &Root) -> Result<()> {
    if plan.working_directory != Path::new("/")
        && matches!(root.find(&plan.working_directory), Err(Errno::ENOENT))
    {
        root.find_or_create(&plan.working_directory, Create::Directory)?;
    }
    restrict::read_only(root, &plan.read_only_paths)?;
    restrict::mask(root, &plan.masked)?;
    if plan.read_only {
        let change = sys::Change {
            set: sys::attr::RDONLY,
            ..sys::Change::default()
        };
        sys::change(root.as_fd(), change)
            .map_err(Error::sys("make read-only", "the root file system"))?;
    }
    Ok(())
}

/// Makes `root` the root of this process and of its mount namespace, and unmounts the host's mounts. Without pivot_root(2), which fails on a RAM
/// disk, they stay below it, with proc and sysfs hidden.
pub(crate) fn enter(root: &Root, use_pivot: bool) -> Result<()> {
    fchdir(root.as_fd()).map_err(Error::sys("enter", "the root file system"))?;
    if use_pivot {
        // The old root is now mounted on the new one, and can be unmounted.
        pivot_root(".", ".").map_err(Error::sys("pivot to", "the root file system"))?;
        propagate(Path::new("."), MsFlags::MS_SLAVE | MsFlags::MS_REC)
            .map_err(Error::sys("separate", "the old root"))?;
        umount2(".", MntFlags::MNT_DETACH).map_err(Error::sys("unmount", "the old root"))?;
    } else {
        let here = format!("/proc/self/fd/{}", root.as_fd().as_raw_fd());
        let here = std::fs::read_link(&here).map_err(Error::sys("read", here))?;
        let mountinfo = "/proc/self/mountinfo";
        let mountinfo =
            std::fs::read_to_string(mountinfo).map_err(Error::sys("read", mountinfo))?;
        // Otherwise, this root file system would also appear on the host.
        propagate(Path::new("/"), MsFlags::MS_PRIVATE).map_err(Error::sys("make private", "/"))?;
        mount(
            Some(&here),
            "/",
            None::<&str>,
            MsFlags::MS_MOVE,
            None::<&str>,
        )
        .map_err(Error::sys("move the root file system to", "/"))?;
        hide_kernel_files(&mountinfo)?;
        chroot(".").map_err(Error::sys("change root to", "the root file system"))?;
    }
    chdir("/").map_err(Error::sys("enter", "/"))
}

/// Hides the host's mounts of proc and sysfs. The container has no path to them. But as long as one is completely visible in the mount namespace,
/// a process can create a user namespace and mount it again without masked paths (`mnt_already_visible` in fs/namespace.c of Linux).
fn hide_kernel_files(mountinfo: &str) -> Result<()> {
    let mut found = Vec::new();
    // In reverse order, to reach mounts that are covered by others.
    for mount in mountinfo.lines().rev().filter_map(Mount::parse) {
        // Later mounts of the host must not appear here. This fails for mounts that have moved with the root.
        let _ = propagate(&mount.target, MsFlags::MS_PRIVATE);
        if mount.root == "/" && ["proc", "sysfs"].contains(&mount.kind) {
            found.push(mount.target);
        }
    }
    let host = Root::new(mounts::open_path(Path::new("/"))?);
    restrict::mask(&host, &found)
}

/// Changes the root of a container without its own mount namespace. It can't mount the host's proc again, because user namespaces can't be
/// created in a chroot (unshare(2), EPERM).
pub(crate) fn change_root(path: &Path) -> Result<()> {
    chroot(path).map_err(Error::sys("change root to", path.display()))?;
    chdir("/").map_err(Error::sys("enter", "/"))
}
