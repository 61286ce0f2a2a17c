//! Facts about the host: processors, capabilities, limits and the kernel.

pub(crate) mod capabilities;
pub(crate) mod disk;
pub(crate) mod headroom;
pub(crate) mod memory;
pub mod socket;
pub mod system;

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use caps::{CapSet, CapsHashSet};
use nix::sys::resource::{Resource, getrlimit};
use nix::sys::utsname::uname;
use nix::time::ClockId;
use nix::unistd::{SysconfVar, sysconf};
use oci_spec::runtime::Capability;
use spec::limit::CpuList;
use spec::resources::Resources;
use sys::user_namespace;

use crate::error::{Error, Result};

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
        let effective = caps::read(None, CapSet::Effective)
            .map_err(io::Error::other)
            .map_err(Error::io("read", "the capabilities"))?;

        Ok(Host {
            cpus: processors(),
            capabilities: capabilities::of_set(&effective),
            open_files: open_files(&effective)?,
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
fn open_files(capabilities: &CapsHashSet) -> Result<u64> {
    let may_raise = capabilities.contains(&caps::Capability::CAP_SYS_RESOURCE);
    let most = fs::read_to_string("/proc/sys/fs/nr_open").ok();
    match most.and_then(|most| most.trim().parse().ok()) {
        Some(most) if may_raise && !user_namespace::is_inside() => Ok(most),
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

/// Returns the time since the boot, which setting the clock doesn't change.
pub(crate) fn uptime() -> Result<Duration> {
    let now = ClockId::CLOCK_MONOTONIC.now();
    now.map(Duration::from)
        .map_err(Error::errno("read", "the clock"))
}
