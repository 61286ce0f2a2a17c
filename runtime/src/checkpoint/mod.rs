//! Saves the processes of a container to files, and restores them in a new container. CRIU does the
//! work.
//!
//! CRIU can't save what belongs to the host: bind mounts, the container's streams, and namespaces
//! that it has joined. These are "external": they get names at the checkpoint, and those of the new
//! container take their places.

mod criu;

use std::fs;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sys::stat::fstat;
use nix::unistd::dup;

use crate::error::{Error, ErrorKind, Result};
use crate::mounts::{self, cgroup};
use crate::options::CheckpointOptions;
use crate::safefs::{self, Create, Root};
use crate::spec::namespaces::Kind;
use crate::spec::plan::Plan;
use crate::state::Record;
use criu::{Action, CgroupRoot, InheritedFd, Options, Pair};

/// The file of a checkpoint with the names of standard input, output and error, as a JSON list.
const STREAMS: &str = "descriptors.json";

/// Saves the container whose init is process `pid`. Its processes end, unless `asked` says
/// otherwise.
pub(crate) fn save(
    plan: &Plan,
    record: &Record,
    pid: i32,
    asked: &CheckpointOptions,
) -> Result<()> {
    check_supported(plan)?;
    let freezer = ["freezer", "unified"].iter();
    let freezer = freezer.filter_map(|name| record.cgroups.get(*name)).next();
    let mut options = Options::default();
    options.pid = pid;
    options.root = text(&record.rootfs);
    options.freeze_cgroup = freezer.map(|path| text(path)).unwrap_or_default();

    let root = Root::new(mounts::open_path(format!("/proc/{pid}/root").as_ref())?);
    for (destination, source) in external_mounts(plan, record) {
        // CRIU knows a mount by its path without links. A masked directory is a tmpfs, which it
        // saves.
        if let Ok(found) = root.find(&destination)
            && (source != Path::new("/dev/null") || safefs::is_directory(&found) == Ok(false))
            && let Ok(resolved) = fs::read_link(safefs::path_of(&found))
        {
            options.ext_mnt.push(pair(&resolved, &destination));
        }
    }
    for (kind, namespace) in &plan.joined {
        if let Some(name) = external_name(*kind) {
            let inode = fstat(namespace)
                .map_err(Error::sys("stat", "a namespace"))?
                .st_ino;
            options
                .external
                .push(format!("{}[{inode}]:{name}", kind.name()));
        }
    }
    let mut streams = Vec::new();
    for number in 0..3 {
        let (name, external) = stream(pid, number).unwrap_or_default();
        streams.push(name);
        options.external.extend(external);
    }

    criu::directory(&asked.image_path)?;
    let path = asked.image_path.join(STREAMS);
    fs::write(&path, serde_json::json!(streams).to_string())
        .map_err(Error::sys("write", path.display()))?;
    let action = if asked.pre_dump {
        Action::PreDump
    } else {
        Action::Dump
    };
    criu::run(action, asked, options, &mut |_, _| Ok(()))
}

/// What happens while a container is restored. Its processes don't run before the last one has been
/// handled.
pub(crate) enum Restoring {
    /// Init, a child of this process, has this ID and its namespaces.
    Created(i32),
    /// This is the master of its terminal.
    Terminal(OwnedFd),
}

/// Restores a container into the cgroups of `record`, which exist at `cgroup`. Its root is mounted
/// at `mount_point` meanwhile.
pub(crate) fn restore(
    plan: &Plan,
    record: &Record,
    (cgroup, mount_point): (&str, &Path),
    asked: &CheckpointOptions,
    notified: &mut dyn FnMut(Restoring) -> Result<()>,
) -> Result<()> {
    check_supported(plan)?;
    let mut options = Options::default();
    options.root = text(mount_point);
    options.rst_sibling = true;
    let path = text(&Path::new("/").join(cgroup));
    options.cg_root.push(CgroupRoot { path });
    for (destination, source) in external_mounts(plan, record) {
        options.ext_mnt.push(pair(&destination, &source));
    }

    let path = asked.image_path.join(STREAMS);
    let streams = fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
    let streams: [String; 3] = streams.map_err(Error::sys("read", path.display()))?;
    for (fd, key) in (0..).zip(streams) {
        let is_known = options.inherit_fd.iter().any(|known| known.key == key);
        if key.ends_with(']') && !is_known {
            options.inherit_fd.push(InheritedFd { key, fd });
        }
    }
    // These copies stay open when CRIU is executed.
    let mut inherited = Vec::new();
    for (kind, namespace) in &plan.joined {
        let copy = dup(namespace).map_err(Error::sys("copy", "a namespace"))?;
        match external_name(*kind) {
            Some(key) => options.inherit_fd.push(InheritedFd {
                key: key.to_owned(),
                fd: copy.as_raw_fd(),
            }),
            None => options
                .join_ns
                .push(pair(kind.name().as_ref(), &safefs::path_of(&copy))),
        }
        inherited.push(copy);
    }

    create_mount_points(plan)?;
    // CRIU needs a root that is a mount point, and nothing else.
    let flags = MsFlags::MS_BIND | MsFlags::MS_REC;
    let none = None::<&str>;
    fs::create_dir(mount_point)
        .and_then(|()| {
            Ok(mount(
                Some(&plan.root.path),
                mount_point,
                none,
                flags,
                none,
            )?)
        })
        .and_then(|()| {
            Ok(mount(
                none,
                mount_point,
                none,
                MsFlags::MS_SLAVE | MsFlags::MS_REC,
                none,
            )?)
        })
        .map_err(Error::sys("bind", plan.root.path.display()))?;
    criu::run(Action::Restore, asked, options, &mut |notification, fd| {
        inherited.clear();
        match (notification.script.as_str(), fd) {
            ("setup-namespaces", _) => notified(Restoring::Created(notification.pid)),
            ("orphan-pts-master", Some(master)) => notified(Restoring::Terminal(master)),
            _ => Ok(()),
        }
    })?;
    umount2(mount_point, MntFlags::MNT_DETACH).map_err(Error::sys("unmount", mount_point.display()))
}

fn check_supported(plan: &Plan) -> Result<()> {
    let missing = if plan.root.overlay.is_some() {
        "a mount at /"
    } else if plan.root.mounts.iter().any(|mount| mount.id_map.is_some()) {
        "an idmapped mount"
    } else if !plan.namespaces.is_new(Kind::Mount) {
        "no mount namespace of its own"
    } else if !plan.net_devices.is_empty() {
        "linux.netDevices"
    } else {
        return Ok(());
    };
    let message = format!("checkpoints are not supported for a container with {missing}");
    Err(Error::new(ErrorKind::Unsupported, message))
}

/// The destination and the source of everything that may be bound from the host.
fn external_mounts(plan: &Plan, record: &Record) -> Vec<(PathBuf, PathBuf)> {
    let mut found = Vec::new();
    for planned in &plan.root.mounts {
        match planned.kind.as_str() {
            "bind" => found.push((planned.destination.clone(), planned.source.clone())),
            "cgroup" | "cgroup2" => found.extend(cgroup::binds(planned, &record.cgroups)),
            _ => {}
        }
    }
    let devices = plan.root.devices.iter().filter(|_| plan.root.bind_devices);
    found.extend(devices.map(|device| (device.path.clone(), device.path.clone())));
    let masked = plan.root.masked.iter();
    found.extend(masked.map(|path| (path.clone(), "/dev/null".into())));
    found
}

/// A fresh copy of the image lacks the mount points that `create` made. Those in other mounts are
/// restored with these.
fn create_mount_points(plan: &Plan) -> Result<()> {
    let root = Root::new(mounts::open_path(&plan.root.path)?);
    for (index, planned) in plan.root.mounts.iter().enumerate() {
        let mut earlier = plan.root.mounts[..index].iter();
        if !earlier.any(|other| planned.destination.starts_with(&other.destination)) {
            let kind = if planned.kind == "bind" && !planned.source.is_dir() {
                Create::File
            } else {
                Create::Directory
            };
            root.find_or_create(&planned.destination, kind)?;
        }
    }
    Ok(())
}

/// The name of a joined namespace in a checkpoint, which is that of runc. CRIU joins the other
/// kinds without one.
fn external_name(kind: Kind) -> Option<&'static str> {
    match kind {
        Kind::Network => Some("extRootNetNS"),
        Kind::Pid => Some("extRootPidNS"),
        _ => None,
    }
}

/// CRIU's name for a descriptor of a process, and the `external` option that it needs, if any.
fn stream(pid: i32, number: u8) -> Option<(String, Option<String>)> {
    let path = format!("/proc/{pid}/fd/{number}");
    let name = text(&fs::read_link(&path).ok()?);
    let inode = fs::metadata(&path).ok()?.ino();
    if name.starts_with("socket:") {
        return Some((name, Some(format!("unix[{inode}]"))));
    }
    let details = fs::read_to_string(format!("/proc/{pid}/fdinfo/{number}")).ok()?;
    let mount = details
        .lines()
        .find_map(|line| line.strip_prefix("mnt_id:"))?;
    let mount: u32 = mount.trim().parse().ok()?;
    let own = fs::read_to_string(format!("/proc/{pid}/mountinfo")).ok()?;
    if !name.starts_with('/')
        || own
            .lines()
            .any(|line| line.starts_with(&format!("{mount} ")))
    {
        return Some((name, None));
    }
    let name = format!("file[{mount:x}:{inode:x}]");
    Some((name.clone(), Some(name)))
}

fn pair(key: &Path, value: &Path) -> Pair {
    Pair {
        key: text(key),
        value: text(value),
    }
}

/// Paths come from `config.json`, so they are UTF-8.
fn text(path: &Path) -> String {
    path.display().to_string()
}
