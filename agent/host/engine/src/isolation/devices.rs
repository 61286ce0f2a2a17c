//! Looks up the devices of the host that a container asks for.

use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use nix::sys::stat::{major, minor};
use spec::device::DeviceSpec;
use spec::limit::DeviceRate;
use spec::resources::Resources;

use crate::error::{Error, Result};
use crate::oci::devices::Device;
use crate::oci::resources::{BlockDevices, Rate};

/// The requested devices. A directory stands for all devices in it.
pub(crate) fn requested(specs: &[DeviceSpec]) -> Result<Vec<Device>> {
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
pub(crate) fn all() -> Vec<Device> {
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
