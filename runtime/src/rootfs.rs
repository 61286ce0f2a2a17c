//! Sets up the container's root file system and enters it with pivot_root(2).

use std::os::fd::{AsFd, OwnedFd};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::unistd::{chdir, chroot, fchdir, pivot_root};

use crate::error::{Error, ErrorKind, Result};
use crate::mountinfo::Mount;
use crate::mounts::idmap::MappedMounts;
use crate::mounts::{self, Context, MountPlan, Source, devices, filesystem, restrict};
use crate::safefs::{self, Create, Root};
use crate::sys::{clone, mount as sys};

/// The plan of the root file system.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RootPlan {
    /// The directory, absolute, on the host.
    pub(crate) path: PathBuf,
    /// An overlay to mount on that directory.
    pub(crate) overlay: Option<MountPlan>,
    pub(crate) read_only: bool,
    /// The propagation of the root (`linux.rootfsPropagation`). Only if it is shared can a bind
    /// mount pass mounts on to the host.
    pub(crate) propagation: Option<MsFlags>,
    pub(crate) mounts: Vec<MountPlan>,
    pub(crate) devices: Vec<devices::Device>,
    /// Whether `/dev` belongs to the container, and gets the usual links.
    pub(crate) own_dev: bool,
    /// Bind the host's device files, because a user namespace can't create any.
    pub(crate) bind_devices: bool,
    pub(crate) masked: Vec<PathBuf>,
    pub(crate) read_only_paths: Vec<PathBuf>,
    /// Created if it is missing.
    pub(crate) working_directory: PathBuf,
}

impl RootPlan {
    /// The path in the container of a bind's source, if that is in a mount which is made before it.
    fn inner_source(&self, planned: &MountPlan) -> Option<PathBuf> {
        let inside = Path::new("/").join(planned.source.strip_prefix(&self.path).ok()?);
        let mut earlier = self
            .mounts
            .iter()
            .take_while(|other| !std::ptr::eq(*other, planned));
        (planned.kind == "bind" && earlier.any(|other| inside.starts_with(&other.destination)))
            .then_some(inside)
    }

    fn propagates(&self, kind: MsFlags) -> bool {
        self.propagation.is_some_and(|flags| flags.contains(kind))
    }
}

/// What the root file system is made of, as descriptors. Root of a user namespace may not be
/// allowed to follow the paths, so they are opened before init becomes that user.
#[derive(Debug)]
pub(crate) struct Sources {
    /// The directory of the root.
    directory: OwnedFd,
    /// The overlay, if it was created already.
    overlay: Option<OwnedFd>,
    /// The source of each planned mount that is a bind.
    mounts: Vec<Option<Source>>,
}

impl Sources {
    /// Opens them in this mount namespace. `ask_parent` opens a path for which this process lacks
    /// permission.
    pub(crate) fn open(
        plan: &RootPlan,
        mapped: MappedMounts,
        ask_parent: impl Fn(&Path) -> Result<OwnedFd>,
    ) -> Result<Sources> {
        let denied = |error: &Error| error.kind() == ErrorKind::Permission;
        let source = |(planned, mapped): (&MountPlan, Option<OwnedFd>)| {
            if let Some(mount) = mapped {
                return Ok(Some(Source::Detached(mount)));
            }
            if let Some(path) = plan.inner_source(planned) {
                return Ok(Some(Source::InRoot(path)));
            }

            let source = match mounts::open_source(planned) {
                Err(error) if denied(&error) => Some(ask_parent(&planned.source)?),
                other => other?,
            };
            match source {
                // Cloned now, while the mounts of this namespace are still peers of the host's.
                Some(source) if plan.propagates(MsFlags::MS_SHARED) => Ok(Some(Source::Detached(
                    mounts::clone_source(planned, source)?,
                ))),
                other => Ok(other.map(Source::Path)),
            }
        };

        let sources = plan.mounts.iter().zip(mapped.mounts).map(source);
        Ok(Sources {
            mounts: sources.collect::<Result<_>>()?,
            directory: match mounts::open_path(&plan.path) {
                Err(error) if denied(&error) => ask_parent(&plan.path)?,
                other => other?,
            },
            overlay: mapped.overlay,
        })
    }
}

/// A root file system with all its mounts, which is still writable.
#[derive(Debug)]
pub(crate) struct WritableRoot {
    pub(crate) root: Root,
    /// Mounts that still have to be made read-only.
    read_only: Vec<OwnedFd>,
}

/// Attaches the root at its path in this mount namespace, and creates all mounts and devices in it.
pub(crate) fn build(plan: &RootPlan, sources: Sources, context: &Context) -> Result<WritableRoot> {
    separate_from_host(plan)?;
    let root = attach_root(plan, &sources.directory, sources.overlay)?;
    let mut read_only = Vec::new();
    for (planned, source) in plan.mounts.iter().zip(sources.mounts) {
        read_only.extend(mounts::make(&root, planned, source, context)?);
    }
    devices::make(&root, &plan.devices, plan.bind_devices)?;
    if plan.own_dev {
        devices::link(&root)?;
    }
    Ok(WritableRoot { root, read_only })
}

/// Runs `work` in a new mount namespace in which only the root is attached, for another runtime
/// that `work` starts. The calling process must have one thread. Its working directory is `/`
/// afterwards.
pub(crate) fn while_attached<T>(plan: &RootPlan, work: impl FnOnce() -> Result<T>) -> Result<T> {
    const OWN: &str = "/proc/self/ns/mnt";
    let own = std::fs::File::open(OWN).map_err(Error::sys("open", OWN))?;
    clone::unshare(libc::CLONE_NEWNS).map_err(Error::sys("make the namespace", "mnt"))?;

    // For shared volumes, the other runtime needs mounts that are still peers of the host's.
    let separated = if plan.propagates(MsFlags::MS_SHARED) {
        make_parent_private(&plan.path)
    } else {
        separate_from_host(plan)
    };
    let done = separated
        .and_then(|()| mounts::open_path(&plan.path))
        .and_then(|directory| attach_root(plan, &directory, None))
        .and_then(|_| work());

    clone::enter(own.as_fd(), libc::CLONE_NEWNS)
        .map_err(Error::sys("return to the namespace", "mnt"))?;
    done
}

/// Keeps mounts and unmounts in this mount namespace from propagating to the host.
fn separate_from_host(plan: &RootPlan) -> Result<()> {
    let kind = if plan.propagates(MsFlags::MS_PRIVATE) {
        MsFlags::MS_PRIVATE
    } else {
        MsFlags::MS_SLAVE
    };
    propagate(Path::new("/"), kind | MsFlags::MS_REC).map_err(Error::sys(
        "set the propagation of",
        "the mounts of the host",
    ))
}

/// Attaches the root at `directory`. `created` is its overlay, if that exists already.
fn attach_root(plan: &RootPlan, directory: &OwnedFd, created: Option<OwnedFd>) -> Result<Root> {
    let path = plan.path.display();
    let tree = match (created, &plan.overlay) {
        (Some(overlay), _) => overlay,
        (None, Some(overlay)) => filesystem::make(overlay, Some(directory)).map_err(|error| {
            error.within(format!("mount {} as the root file system", overlay.kind))
        })?,
        (None, None) => sys::clone_tree(directory.as_fd(), true)
            .map_err(Error::sys("clone the root file system", &path))?,
    };
    sys::attach(tree.as_fd(), directory.as_fd())
        .map_err(Error::sys("attach the root file system at", &path))?;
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
pub(crate) fn restrict(plan: &RootPlan, built: WritableRoot) -> Result<Root> {
    let WritableRoot { root, read_only } = built;
    if plan.working_directory != Path::new("/")
        && matches!(root.find(&plan.working_directory), Err(Errno::ENOENT))
    {
        root.find_or_create(&plan.working_directory, Create::Directory)?;
    }

    let change = sys::Change {
        set: sys::attr::RDONLY,
        ..sys::Change::default()
    };
    for mount in read_only {
        sys::change(mount.as_fd(), change).map_err(Error::sys("make read-only", "a tmpfs"))?;
    }

    restrict::read_only(&root, &plan.read_only_paths)?;
    restrict::mask(&root, &plan.masked)?;
    if plan.read_only {
        sys::change(root.as_fd(), change)
            .map_err(Error::sys("make read-only", "the root file system"))?;
    }
    Ok(root)
}

/// Makes `root` the root of this process and of its mount namespace, and unmounts the host's
/// mounts. Without pivot_root(2), which fails on a RAM disk, they stay below it, with proc and
/// sysfs hidden.
pub(crate) fn enter(plan: &RootPlan, root: &Root, use_pivot: bool) -> Result<()> {
    fchdir(root.as_fd()).map_err(Error::sys("enter", "the root file system"))?;
    if use_pivot {
        // The old root is then mounted on the new one. It has no peers on the host, so it can be
        // unmounted.
        pivot_root(".", ".").map_err(Error::sys("pivot to", "the root file system"))?;
        umount2(".", MntFlags::MNT_DETACH).map_err(Error::sys("unmount", "the old root"))?;
    } else {
        let here = safefs::path_of(root);
        let here = std::fs::read_link(&here).map_err(Error::sys("read", here.display()))?;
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

    chdir("/").map_err(Error::sys("enter", "/"))?;
    // Only now, because pivot_root(2) refuses a shared root, and an unbindable one can't be the
    // source of read-only paths.
    match plan.propagation {
        Some(flags) if flags.intersects(MsFlags::MS_SHARED | MsFlags::MS_UNBINDABLE) => {
            propagate(Path::new("/"), flags).map_err(Error::sys("set", "linux.rootfsPropagation"))
        }
        _ => Ok(()),
    }
}

/// Hides the host's mounts of proc and sysfs. The container has no path to them. But as long as one
/// is completely visible in the mount namespace, a process can create a user namespace and mount it
/// again without masked paths (`mnt_already_visible` in fs/namespace.c of Linux).
fn hide_kernel_files(mountinfo: &str) -> Result<()> {
    let mut found = Vec::new();
    // In reverse order, to reach mounts that are covered by others.
    for mount in mountinfo.lines().rev().filter_map(Mount::parse) {
        // Later mounts of the host must not appear here. This fails for mounts that have moved with
        // the root.
        let _ = propagate(&mount.target, MsFlags::MS_PRIVATE);
        if mount.root == "/" && ["proc", "sysfs"].contains(&mount.kind) {
            found.push(mount.target);
        }
    }
    let host = Root::new(mounts::open_path(Path::new("/"))?);
    restrict::mask(&host, &found)
}

/// Enters the root of a container without a mount namespace of its own. `root` was built in a
/// temporary one. This process returns to `namespace` and attaches a copy at the new directory
/// `place`, so there is only one mount to remove when the container is deleted.
pub(crate) fn enter_shared(root: &Root, namespace: &OwnedFd, place: &Path) -> Result<()> {
    // Removing it must not unmount anything in the host's directories that it contains.
    let copy = sys::propagate(root.as_fd(), MsFlags::MS_SLAVE | MsFlags::MS_REC)
        .and_then(|()| sys::clone_tree(root.as_fd(), true))
        .map_err(Error::sys("clone", "the root file system"))?;
    clone::enter(namespace.as_fd(), libc::CLONE_NEWNS)
        .map_err(Error::sys("return to the namespace", "mnt"))?;
    std::fs::create_dir(place).map_err(Error::sys("make", place.display()))?;
    sys::attach(copy.as_fd(), mounts::open_path(place)?.as_fd()).map_err(Error::sys(
        "attach the root file system at",
        place.display(),
    ))?;
    change_root(&copy)
}

/// Changes the root of this process only. It can't mount the host's proc again, because user
/// namespaces can't be created in a chroot (unshare(2), EPERM).
pub(crate) fn change_root(directory: &OwnedFd) -> Result<()> {
    fchdir(directory)
        .and_then(|()| chroot("."))
        .map_err(Error::sys("change root to", "the root file system"))
}
