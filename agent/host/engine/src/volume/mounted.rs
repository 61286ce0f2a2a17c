//! Volumes with options: something is mounted for them, in the containers that have them and
//! nowhere on the host.
//!
//! The mount is made before the container is, with the host's network and devices, and its monitor
//! keeps a descriptor of it. A container that gets the volume meanwhile is given the same mount, so
//! that both see the same files whatever the file system is. The kernel unmounts it with the last
//! of them, however that ends: nothing has to be healed.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::{IpAddr, ToSocketAddrs};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::{io, thread};

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::sched::{CloneFlags, setns, unshare};
use oci_spec::runtime::Spec;
use spec::mount::MountSource;
use spec::volume::VolumeSpec;
use sys::root::{Links, Root};

use super::{MountedVolume, MountedVolumes, Volume, image_mounts};
use crate::base::Base;
use crate::error::{Error, Result};
use crate::record::{MountKind, Record, records, running};
use crate::rootfs::private_mounts::{attach, enter_new_namespace, path_of};
use crate::state::json;
use crate::state::lock::Lock;
use crate::volume::Volumes;

/// The volumes of a container that is about to be started.
#[derive(Debug)]
pub(crate) struct PreparedVolumes {
    pub(crate) sources: MountedVolumes,
    /// Where the monitor finds the mounts of subpaths and of images, by their targets.
    pub(crate) subpaths: BTreeMap<PathBuf, PathBuf>,
    /// Descriptors that the monitor inherits.
    pub(crate) descriptors: Vec<OwnedFd>,
    /// Held until the container runs, so that others find its mounts.
    pub(crate) locks: Vec<Lock>,
}

/// Mounts the images of `record`, and its volumes that have options. This can take minutes if a
/// server doesn't respond, so the caller must not hold the container's lock yet. A process that
/// holds the lock of a startable container must not wait for the lock of such a volume: that would
/// be a deadlock.
pub(crate) fn mount_all(base: &Base, record: &Record) -> Result<PreparedVolumes> {
    let volumes = base.layout.volumes();
    // Sorted by name: everybody locks them in the same order, which prevents deadlocks.
    let mut by_name = BTreeMap::new();
    for mount in &record.mounts {
        let MountKind::Volume { name, .. } = &mount.kind else {
            continue;
        };
        let mut requested = record.spec.container.mounts.iter();
        let requested = requested.find(|requested| requested.target == mount.target);
        let made = match requested.map(|requested| &requested.source) {
            Some(MountSource::Volume { made, .. }) => made.clone(),
            _ => VolumeSpec::default(),
        };
        // Another node may have taken it over since the container was created.
        let volume = super::get(&volumes, name)?.ok_or_else(|| Error::State {
            operation: "use",
            object: format!("volume {name}"),
            why: format!(
                "it is no longer on this host; restore it, or run `minictl volume create {name}` to start with an empty one"
            ),
        })?;
        volume.check_options(&made.options)?;
        by_name.insert(name, volume);
    }
    if let Some((name, _)) = by_name
        .iter()
        .find(|(_, volume)| !volume.options.is_empty())
    {
        check_shareable(record, name, "has mount options")?;
    }
    let mut mounted = PreparedVolumes {
        sources: MountedVolumes::new(),
        subpaths: BTreeMap::new(),
        descriptors: Vec::new(),
        locks: Vec::new(),
    };
    let directories = Volumes::new(base).directory_volumes_of(record)?;
    let mut all = by_name.clone();
    all.extend(
        directories
            .iter()
            .map(|volume| (&volume.name, volume.clone())),
    );
    for (&name, volume) in &all {
        if volume.options.is_empty() || !by_name.contains_key(name) {
            // It must not get a new writer while it is copied or replaced.
            mounted.locks.extend(Lock::share(&volumes.join(name))?);
            require_complete(&volumes, name)?;
            continue;
        }
        mounted.locks.extend(Lock::wait(&volumes.join(name))?);
        require_complete(&volumes, name)?;
        let Some(mount) = mount(base, volume)? else {
            continue;
        };
        let source = MountedVolume {
            path: format!("/proc/self/fd/{}", mount.as_raw_fd()).into(),
            read_only: volume.options.is_read_only(),
        };
        mounted.descriptors.push(mount);
        mounted.sources.insert(name.clone(), source);
    }
    for requested in &record.mounts {
        let mount = match (&requested.kind, requested.subpath.as_deref()) {
            (MountKind::Volume { name, .. }, Some(subpath)) => {
                check_shareable(record, name, "is mounted with a subpath")?;
                mount_subpath(base, &by_name[name], subpath)?
            }
            (MountKind::Image { name, id }, subpath) => {
                image_mounts::mount(base, record, name, id, subpath)?
            }
            _ => continue,
        };
        mounted
            .subpaths
            .insert(requested.target.clone(), path_of(&mount));
        mounted.descriptors.push(mount);
    }
    Ok(mounted)
}

/// Fails if a restore or another program has left a volume half filled.
fn require_complete(volumes: &Path, name: &str) -> Result<()> {
    let why = if json::exists(&volumes.join(name).join(super::RESTORING))? {
        Some("its restore was interrupted; repeat `minictl volume restore`".to_owned())
    } else {
        json::read_text(&volumes.join(name).join(super::INCOMPLETE))?
    };
    why.map_or(Ok(()), |why| {
        Err(Error::State {
            operation: "use",
            object: format!("volume {name}"),
            why,
        })
    })
}

/// Mounts a file or directory of a volume, detached. Its path is looked up only once, so a
/// container that replaces it by a link meanwhile gains nothing. The caller holds the volume's
/// lock.
pub(crate) fn mount_subpath(base: &Base, volume: &Volume, subpath: &Path) -> Result<OwnedFd> {
    let data = super::data(&base.layout.volumes(), &volume.name);
    let whole = mount(base, volume)?;
    on_own_thread(|| {
        let failed = || Error::io("mount a subpath of volume", &volume.name);
        if let Some(whole) = &whole {
            // Before Linux 6.15, only an attached mount can be cloned.
            enter_new_namespace()
                .and_then(|_| attach(whole, File::open(&data)?))
                .map_err(failed())?;
        }
        let part = open_subpath(&data, &volume.name, subpath)?;
        runtime::clone_mount(&part)
            .map_err(io::Error::other)
            .map_err(failed())
    })
}

/// Opens a path below `data`, which has the files of a volume. Links must stay inside it.
pub(crate) fn open_subpath(data: &Path, volume: &str, subpath: &Path) -> Result<OwnedFd> {
    if let Some(file) = super::folder::file_at(data, subpath) {
        let opened = File::options()
            .read(true)
            .custom_flags(OFlag::O_PATH.bits())
            .open(&file);
        return Ok(opened.map_err(Error::io("open", file))?.into());
    }

    let root = Root::at(data, Links::Inside).map_err(Error::io("open", data))?;
    let why = match root.open(subpath, OFlag::O_PATH) {
        Ok(opened) => return Ok(opened),
        Err(Errno::EXDEV) => "leads out of the volume",
        Err(Errno::ENOENT) => "does not exist; create it first",
        Err(errno) => return Err(Error::io("open", data.join(subpath))(errno.into())),
    };
    Err(Error::Invalid(format!(
        "the subpath {subpath:?} of volume {volume} {why}"
    )))
}

/// The mount of a subpath, or of a volume with options, is passed on by its descriptor. That can't
/// be mapped to the IDs of a container, nor be given to another runtime.
fn check_shareable(record: &Record, volume: &str, why: &str) -> Result<()> {
    let option = match (record.id_range, &record.spec.runtime) {
        (Some(_), _) => "--userns auto",
        (_, Some(_)) => "another runtime",
        (None, None) => return Ok(()),
    };
    Err(Error::Invalid(format!(
        "volume {volume} {why}, so it can't be combined with {option}; mount it on the host and use a bind mount, or use a tmpfs"
    )))
}

/// Clones what a running container has mounted at `path`, detached. `namespace` is its mount
/// namespace.
pub(crate) fn clone_from(namespace: &OwnedFd, path: &str) -> Result<OwnedFd> {
    on_own_thread(|| {
        // This also changes the root, so that no link leads out of the container.
        setns(namespace, CloneFlags::CLONE_NEWNS)
            .map_err(Error::errno("join", "a mount namespace"))?;
        let mount = File::options()
            .read(true)
            .custom_flags((OFlag::O_PATH | OFlag::O_DIRECTORY).bits())
            .open(path)
            .map_err(Error::io("open the other container's", path))?;
        runtime::clone_mount(&mount.into()).map_err(|error| {
            Error::io("share the other container's", path)(io::Error::other(error))
        })
    })
}

/// Mounts a volume, detached; `None` for a local directory. The caller holds the lock on the
/// volume.
pub(crate) fn mount(base: &Base, volume: &Volume) -> Result<Option<OwnedFd>> {
    if volume.options.is_empty() {
        return Ok(None);
    }
    for other in records::all(&base.layout)? {
        if let Some(mount) = mount_of(base, &other, &volume.name) {
            return Ok(Some(mount));
        }
    }
    let option = |name: &str| volume.options.as_map().get(name).map_or("", String::as_str);
    let failed = |source: Box<dyn std::error::Error + Send + Sync>| Error::Volume {
        volume: volume.name.clone(),
        device: format!("type {}, device {}", option("type"), option("device")),
        source,
    };
    let volumes_with_options = volume
        .options
        .mount(address_of)
        .map_err(|error| failed(error.into()))?;
    let Some(volumes_with_options) = volumes_with_options else {
        return Ok(None);
    };
    let made = on_own_thread(|| {
        let device = Path::new(&volumes_with_options.device);
        runtime::mount_detached(
            &volumes_with_options.kind,
            device,
            &volumes_with_options.options,
        )
        .map_err(|error| failed(error.into()))
    });
    made.map(Some)
}

fn volume_of(mount: &crate::record::Mount) -> Option<&str> {
    match &mount.kind {
        MountKind::Volume { name, .. } => Some(name),
        _ => None,
    }
}

fn address_of(host: &str) -> io::Result<IpAddr> {
    let unknown = |why: String| io::Error::other(format!("look up the address of {host}: {why}"));
    let mut found = (host, 0)
        .to_socket_addrs()
        .map_err(|error| unknown(error.to_string()))?;
    match found.next() {
        Some(address) => Ok(address.ip()),
        None => Err(unknown("it has no address".to_owned())),
    }
}

/// Clones the mount of a volume from a running container; `None` if it doesn't run or doesn't have
/// the volume.
fn mount_of(base: &Base, record: &Record, volume: &str) -> Option<OwnedFd> {
    let mount = record
        .mounts
        .iter()
        .find(|mount| volume_of(mount) == Some(volume) && mount.subpath.is_none())?;
    let running = running::status(&base.runtime, &record.id)?;
    let bundle: Spec = json::read(&base.layout.file(&record.id, "config.json")).ok()??;
    let mounts = bundle.mounts().iter().flatten();
    let source = mounts
        .filter(|made| made.destination() == &mount.target)
        .find_map(|made| made.source().clone())?;
    let number = source.strip_prefix("/proc/self/fd").ok()?;
    // By its descriptor rather than by a path in the container, which could lead anywhere.
    let monitor = PathBuf::from(format!("/proc/{}/fd", parent(running.pid)?));
    let held: OwnedFd = File::options()
        .read(true)
        .custom_flags(OFlag::O_PATH.bits())
        .open(monitor.join(number))
        .ok()?
        .into();
    let namespace = File::open(format!("/proc/{}/ns/mnt", running.pid)).ok()?;
    // The same process still: so none of these paths was that of another one that got its number.
    if running::status(&base.runtime, &record.id)?.pid != running.pid {
        return None;
    }
    on_own_thread(|| {
        setns(namespace, CloneFlags::CLONE_NEWNS).ok()?;
        runtime::clone_mount(&held).ok()
    })
}

fn parent(pid: i32) -> Option<i32> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The name before it may contain anything, also parentheses.
    let (_, after) = stat.rsplit_once(')')?;
    after.split_whitespace().nth(1)?.parse().ok()
}

/// Runs a closure on a thread with its own working directory and mount namespace.
pub(crate) fn on_own_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    thread::scope(|scope| {
        let thread = scope.spawn(|| {
            // If this fails, setns(2) fails too and reports the error.
            let _ = unshare(CloneFlags::CLONE_FS);
            work()
        });
        match thread.join() {
            Ok(done) => done,
            Err(panic) => std::panic::resume_unwind(panic),
        }
    })
}
