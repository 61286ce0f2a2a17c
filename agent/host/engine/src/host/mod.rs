//! Facts about the host: processors, capabilities, devices, name servers.

pub(crate) mod disk;
pub mod socket;
pub mod system;

use std::fs;
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use nix::sys::resource::{Resource, getrlimit};
use nix::sys::stat::{major, minor};
use nix::sys::utsname::uname;
use nix::unistd::{SysconfVar, sysconf};
use oci_spec::runtime::Capability;
use spec::device::DeviceSpec;
use spec::limit::{CpuList, DeviceRate};
use spec::resources::Resources;
use sys::user_namespace;

use crate::error::{Error, Result};
use crate::networking::etc_files;
use crate::oci::capabilities;
use crate::oci::devices::Device;
use crate::oci::resources::{BlockDevices, Rate};

/// Facts about the host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Host {
    pub(crate) cpus: u32,
    /// The capabilities that we hold ourselves and can hand on.
    pub(crate) capabilities: Vec<Capability>,
    /// The most open files that we may allow.
    pub(crate) open_files: u64,
    /// The kernel can make a tree of mounts read-only (mount_setattr(2), Linux 5.12).
    pub(crate) read_only_trees: bool,
    /// What containers must not see of /proc and /sys.
    pub(crate) masked: Vec<String>,
    /// We are only root of a user namespace.
    pub(crate) in_user_namespace: bool,
}

impl Host {
    /// Reads the properties of this host.
    pub(crate) fn detect() -> Result<Host> {
        let status = fs::read_to_string("/proc/self/status")
            .map_err(Error::io("read", "/proc/self/status"))?;
        let mask = status
            .lines()
            .find_map(|line| line.strip_prefix("CapEff:"))
            .and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
            .unwrap_or(0);
        Ok(Host {
            cpus: processors(),
            capabilities: capabilities::of_mask(mask),
            open_files: open_files(mask)?,
            read_only_trees: release().is_some_and(|release| release >= (5, 12)),
            masked: runtime::system_paths::masked(),
            in_user_namespace: user_namespace::is_inside(),
        })
    }
}

/// Returns the number of the host's online processors, whatever the affinity of this process.
fn processors() -> u32 {
    let online = sysconf(SysconfVar::_NPROCESSORS_ONLN).ok().flatten();
    online
        .and_then(|count| u32::try_from(count).ok())
        .unwrap_or(1)
}

/// Refuses processors and memory nodes that this host doesn't have.
pub(crate) fn check_sets(requested: &Resources) -> Result<()> {
    for (option, requested, what, online) in [
        (
            "--cpuset-cpus",
            &requested.cpuset_cpus,
            "processor",
            "/sys/devices/system/cpu/online",
        ),
        (
            "--cpuset-mems",
            &requested.cpuset_mems,
            "memory node",
            "/sys/devices/system/node/online",
        ),
    ] {
        let Some(requested) = requested else { continue };
        let online = fs::read_to_string(online).unwrap_or_default();
        // Where the kernel has no such list, it refuses when the container starts.
        let Ok(online) = online.trim().parse::<CpuList>() else {
            continue;
        };
        if let Some(missing) = requested.first_beyond(&online) {
            return Err(Error::Invalid(format!(
                "{option} {}: this host has no {what} {missing}, only {}",
                requested.0, online.0
            )));
        }
    }
    Ok(())
}

/// The highest limit of open files for a container. With CAP_SYS_RESOURCE the limit of this process
/// doesn't matter.
fn open_files(capabilities: u64) -> Result<u64> {
    const SYS_RESOURCE: u32 = 24;
    let most = fs::read_to_string("/proc/sys/fs/nr_open").ok();
    match most.and_then(|most| most.trim().parse().ok()) {
        Some(most) if capabilities >> SYS_RESOURCE & 1 == 1 && !user_namespace::is_inside() => {
            Ok(most)
        }
        _ => getrlimit(Resource::RLIMIT_NOFILE)
            .map(|(_, hard)| hard)
            .map_err(Error::errno("read", "the limit of open files")),
    }
}

/// Version and patch level of the kernel.
pub(crate) fn release() -> Option<(u32, u32)> {
    let name = uname().ok()?;
    let mut numbers = name
        .release()
        .to_str()?
        .split(|letter: char| !letter.is_ascii_digit())
        .map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

/// The requested devices. A directory stands for all devices in it.
pub(crate) fn devices(specs: &[DeviceSpec]) -> Result<Vec<Device>> {
    let mut result = Vec::new();
    for spec in specs {
        let DeviceSpec::Path {
            source,
            target,
            access,
        } = spec
        else {
            continue;
        };
        let meta = fs::metadata(source).map_err(Error::io("look up device", source))?;
        if meta.is_dir() {
            let mut found = Vec::new();
            walk(source, &mut found);
            for path in found {
                let below = path.strip_prefix(source).unwrap_or(&path);
                result.extend(device(&path, target.join(below), access));
            }
        } else {
            result.push(one_device(source, target.clone(), access)?);
        }
    }
    Ok(result)
}

/// A device at a path of the host.
pub(crate) fn one_device(source: &Path, target: PathBuf, access: &str) -> Result<Device> {
    fs::metadata(source).map_err(Error::io("look up device", source))?;
    device(source, target, access).ok_or_else(|| {
        Error::Invalid(format!(
            "{} is not a device; use a character or block device",
            source.display()
        ))
    })
}

/// Returns all devices of the host for a privileged container, except those that the runtime
/// creates.
pub(crate) fn all_devices() -> Vec<Device> {
    let mut paths = Vec::new();
    walk(Path::new("/dev"), &mut paths);
    paths.retain(|path| !MADE_BY_RUNTIME.iter().any(|own| path == Path::new(own)));
    paths
        .iter()
        .filter_map(|path| device(path, path.clone(), "rwm"))
        .collect()
}

const MADE_BY_RUNTIME: [&str; 8] = [
    "/dev/null",
    "/dev/zero",
    "/dev/full",
    "/dev/random",
    "/dev/urandom",
    "/dev/tty",
    "/dev/console",
    "/dev/ptmx",
];
const NOT_DEVICES: [&str; 6] = ["pts", "shm", "fd", "mqueue", "lxc", ".udev"];

fn walk(directory: &Path, found: &mut Vec<PathBuf>) {
    let mut entries: Vec<_> = fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .collect();
    entries.sort_by_key(fs::DirEntry::file_name);
    for entry in entries {
        let Ok(kind) = entry.file_type() else {
            continue;
        };
        let skipped = NOT_DEVICES.iter().any(|name| entry.file_name() == *name);
        if kind.is_dir() && !skipped {
            walk(&entry.path(), found);
        } else if kind.is_char_device() || kind.is_block_device() {
            found.push(entry.path());
        }
    }
}

fn device(source: &Path, target: PathBuf, access: &str) -> Option<Device> {
    let meta = fs::metadata(source).ok()?;
    let kind = meta.file_type();
    (kind.is_block_device() || kind.is_char_device()).then(|| Device {
        path: target,
        block: kind.is_block_device(),
        major: major(meta.rdev()) as u32,
        minor: minor(meta.rdev()) as u32,
        mode: meta.mode() & 0o7777,
        uid: meta.uid(),
        gid: meta.gid(),
        access: access.to_owned(),
    })
}

/// The block devices that rates were given for.
pub(crate) fn block_devices(resources: &Resources) -> Result<BlockDevices> {
    let look_up = |rates: &[DeviceRate]| -> Result<Vec<Rate>> {
        rates
            .iter()
            .map(|rate| {
                let meta = fs::metadata(&rate.device)
                    .map_err(Error::io("look up device", &rate.device))?;
                if meta.file_type().is_block_device() {
                    Ok(Rate {
                        major: major(meta.rdev()) as u32,
                        minor: minor(meta.rdev()) as u32,
                        rate: rate.rate,
                    })
                } else {
                    Err(Error::Invalid(format!(
                        "{} is not a block device",
                        rate.device.display()
                    )))
                }
            })
            .collect()
    };
    Ok(BlockDevices {
        weights: look_up(&resources.blkio_weight_device)?,
        read_bps: look_up(&resources.device_read_bps)?,
        write_bps: look_up(&resources.device_write_bps)?,
        read_iops: look_up(&resources.device_read_iops)?,
        write_iops: look_up(&resources.device_write_iops)?,
    })
}

/// The host's resolv.conf. If it only has the stub of systemd-resolved, the file with the real name
/// servers.
pub(crate) fn resolv_conf() -> String {
    let text = fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    if etc_files::is_loopback_only(&text)
        && let Ok(behind) = fs::read_to_string("/run/systemd/resolve/resolv.conf")
    {
        return behind;
    }
    text
}

/// `-v` makes a missing directory, `--mount` refuses it: Docker's rule.
pub(crate) fn ensure_bind_source(source: &Path, create: bool) -> Result<()> {
    match fs::metadata(source) {
        Ok(_) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound && create => {
            fs::create_dir_all(source).map_err(Error::io("make", source))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Err(Error::Invalid(format!(
            "bind mount source {} does not exist; create it first, or use -v, which creates the directory",
            source.display()
        ))),
        Err(error) => Err(Error::io("look up", source)(error)),
    }
}

/// Changes with every boot.
pub(crate) fn boot_id() -> String {
    fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default()
}
