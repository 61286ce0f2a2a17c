//! The root of a container with all its mounts.
//!
//! A running container has it in its mount namespace. For a stopped one, the same mounts are made
//! in a new namespace that only a descriptor keeps alive. Nothing is mounted on the host, and
//! nothing is left if this process is killed.

use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use nix::fcntl::OFlag;
use nix::mount::MsFlags;
use sys::files::{beneath, if_there};

use crate::base::Base;
use crate::container::lifecycle::start;
use crate::error::{Error, Result};
use crate::record::{IdRange, MountKind, Record, orphan, running};
use crate::rootfs::private_mounts::{attach, change, enter_new_namespace, path_of};
use crate::rootfs::{self, in_root};
use crate::state::lock::Lock;
use crate::volume::mounted::{PreparedVolumes, on_own_thread};
use crate::volume::{self, mounted};

#[derive(Debug)]
pub(super) struct View {
    root: OwnedFd,
    /// The IDs of the host with which the mounts show files, if the container is running and has a
    /// user namespace.
    pub(super) id_range: Option<IdRange>,
    pub(super) is_running: bool,
    /// Keeps the mounts attached to each other, even if the container ends.
    _namespace: File,
    /// The locks on a stopped container and its volumes. Its writable layer must not be mounted
    /// twice.
    _locks: Vec<Lock>,
}

/// A mount that is not attached yet.
struct Detached {
    target: PathBuf,
    mount: OwnedFd,
}

impl View {
    pub(super) fn open(base: &Base, record: &Record) -> Result<View> {
        if let Some(view) = View::of_running(base, record) {
            return Ok(view);
        }
        let volumes = mounted::mount_all(base, record)?;
        let directory = base.layout.container(&record.id);
        let lock = Lock::wait(&directory)?.ok_or_else(|| Error::container(&record.name))?;
        if let Some(view) = View::of_running(base, record) {
            return Ok(view);
        }
        orphan::refuse(&base.layout, record, "open the files of")?;
        let root = rootfs::snapshot(base, record, "open the files of")?.mount_detached(false)?;
        start::check_sources(record)?;
        let namespace = on_own_thread(|| assemble(base, record, &root, &volumes))?;
        let mut locks = volumes.locks;
        locks.push(lock);
        Ok(View {
            root,
            id_range: None,
            is_running: false,
            _namespace: namespace,
            _locks: locks,
        })
    }

    pub(super) fn root(&self) -> &OwnedFd {
        &self.root
    }

    fn of_running(base: &Base, record: &Record) -> Option<View> {
        let pid = running::status(&base.runtime, &record.id)?.pid;
        let namespace = File::open(format!("/proc/{pid}/ns/mnt")).ok()?;
        let root = rootfs::of_process(pid).ok()?;
        // Still the same process, so these are not the files of a later one with the same number.
        (running::status(&base.runtime, &record.id)?.pid == pid).then_some(View {
            root,
            id_range: record.id_range,
            is_running: true,
            _namespace: namespace,
            _locks: Vec::new(),
        })
    }
}

/// Moves this thread to a new mount namespace, and attaches the container's mounts below `root`
/// there. Returns the namespace.
fn assemble(
    base: &Base,
    record: &Record,
    root: &OwnedFd,
    volumes: &PreparedVolumes,
) -> Result<File> {
    let failed = || Error::io("mount the files of container", &record.name);
    let namespace = enter_new_namespace().map_err(failed())?;
    // From here on, volumes with options can be bound from their directories like all others.
    for (name, volume) in &volumes.sources {
        let data = volume::data(&base.layout.volumes(), name);
        File::open(&volume.path)
            .and_then(|mount| attach(&mount.into(), File::open(data)?))
            .map_err(failed())?;
    }
    let mounts = detached_mounts(base, record, volumes)?;
    // Any directory would do. Only attached mounts can have others below them.
    File::open(base.layout.container(&record.id))
        .and_then(|place| attach(root, place))
        .map_err(failed())?;
    for Detached { target, mount } in &mounts {
        mount_point(root, target, mount)
            .and_then(|point| attach(mount, point))
            .map_err(Error::io("mount in the container", target))?;
    }
    if record.spec.container.read_only {
        let flags = MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY;
        change(&path_of(root), flags).map_err(failed())?;
    }
    Ok(namespace)
}

/// The mounts of a container whose content outlasts a stop, parents first.
fn detached_mounts(
    base: &Base,
    record: &Record,
    volumes: &PreparedVolumes,
) -> Result<Vec<Detached>> {
    let read_only_trees = base.host()?.read_only_trees;
    let bind = |source: &Path, target: &Path, recursive: bool, read_only: bool| {
        let mut options = vec![if recursive { "rbind" } else { "bind" }.to_owned()];
        if read_only {
            options.push(
                if recursive && read_only_trees {
                    "rro"
                } else {
                    "ro"
                }
                .to_owned(),
            );
        }
        let target = target.to_owned();
        runtime::mount_detached("bind", source, &options)
            .map(|mount| Detached { target, mount })
            .map_err(running::failed("mount the files of", &record.name))
    };
    let mut mounts = Vec::new();
    for name in ["hostname", "hosts", "resolv.conf"] {
        let source = base.layout.file(&record.id, name);
        if source.exists() {
            mounts.push(bind(&source, &Path::new("/etc").join(name), false, false)?);
        }
    }
    for requested in &record.mounts {
        let target = &requested.target;
        let read_only = requested.read_only;
        mounts.push(match &requested.kind {
            MountKind::Bind { source, recursive } => bind(source, target, *recursive, read_only)?,
            MountKind::Volume { name, .. } => {
                let data = volume::data(&base.layout.volumes(), name);
                let mounted = volumes.sources.get(name);
                let open = |subpath| mounted::open_subpath(&data, name, subpath);
                let part = requested.subpath.as_deref().map(open).transpose()?;
                bind(
                    &part.as_ref().map_or(data, path_of),
                    target,
                    true,
                    read_only || mounted.is_some_and(|volume| volume.read_only),
                )?
            }
            MountKind::Image { name, id } => Detached {
                target: target.clone(),
                mount: volume::image_mounts::mount(
                    base,
                    record,
                    name,
                    id,
                    requested.subpath.as_deref(),
                )?,
            },
            MountKind::Tmpfs { .. } => continue,
        });
    }
    mounts.sort_by_key(|mount| mount.target.components().count());
    Ok(mounts)
}

/// Opens the file or directory at which `mount` is attached, and creates it if it is missing, as a
/// start would.
fn mount_point(root: &OwnedFd, target: &Path, mount: &OwnedFd) -> io::Result<OwnedFd> {
    if let Some(point) = if_there(in_root::open(root, target, OFlag::O_PATH))? {
        return Ok(point);
    }
    if fs::metadata(path_of(mount))?.is_dir() {
        return in_root::create_directories(root, target);
    }
    let target = in_root::resolve(root, target)?;
    let parent = in_root::create_directories(root, target.parent().unwrap_or(&target))?;
    let name = target.file_name().unwrap_or_default();
    Ok(File::create_new(beneath(&parent, name))?.into())
}
