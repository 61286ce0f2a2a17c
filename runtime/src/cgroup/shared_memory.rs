//! A limit on the memory of all containers below one cgroup.

use std::path::Path;

use super::error::CgroupError;
use super::group::{self, Group};
use super::layout::{Controller, Layout, Version};
use super::{Cgroups, files};
use crate::Result;

/// Limits the memory of the cgroup at `path` and of all below it, and creates it if it is missing.
/// A limit that it already has stays. Does nothing without a usable memory controller.
///
/// # Errors
/// If the path is invalid, or the kernel refuses.
pub fn limit_memory(path: &str, bytes: u64) -> Result<()> {
    let relative = group::relative(path)?;
    let cgroups = Cgroups {
        groups: Group::all(&Layout::usable_for(&relative)?, &relative),
        plan: None,
    };
    let Some(group) = cgroups.find_any(Controller::Memory) else {
        return Ok(());
    };
    if limit(group.version, &group.path).is_some() {
        return Ok(());
    }

    group.make()?;
    let write = |name: &str, value: &str| {
        let file = group.path.join(name);
        ::sys::files::if_there(files::write(&file, value))
            .map_err(CgroupError::io("write to", &file))
    };
    // Before Linux 5.11, a limit of cgroup v1 need not apply to the cgroups below.
    if files::number(&group.path.join("memory.use_hierarchy")) == Some(0) {
        write("memory.use_hierarchy", "1")?;
    }
    write(limit_file(group.version), &bytes.to_string())?;
    Ok(())
}

impl Cgroups {
    /// Returns the limit that the container shares with those beside it, in bytes.
    pub(crate) fn shared_memory_limit(&self) -> Option<u64> {
        let group = self.find_any(Controller::Memory)?;
        limit(group.version, group.path.parent()?)
    }

    /// Returns the container's memory without its cache of files, in bytes.
    pub(crate) fn unreclaimable_memory(&self) -> Option<u64> {
        let group = self.find_any(Controller::Memory)?;
        let stat = files::read(&group.path.join("memory.stat")).ok()?;
        Some(files::unreclaimable(&stat))
    }

    /// Whether the container has run out of memory at its own limit. If not, a kill was for the
    /// lack of memory around it.
    pub(crate) fn has_reached_memory_limit(&self) -> bool {
        let Some(group) = self.find_any(Controller::Memory) else {
            return false;
        };
        match group.version {
            Version::V2 => files::read_key(&group.path.join("memory.events"), "oom") > Some(0),
            // This version doesn't say whose limit it was, and its peak is not exact.
            Version::V1 => limit(Version::V1, &group.path).is_some_and(|limit| {
                files::number(&group.path.join("memory.max_usage_in_bytes")) >= Some(limit / 10 * 9)
            }),
        }
    }
}

fn limit(version: Version, directory: &Path) -> Option<u64> {
    // For no limit, cgroup v1 prints `i64::MAX`, rounded down to a page.
    files::number(&directory.join(limit_file(version))).filter(|limit| *limit < 1 << 62)
}

fn limit_file(version: Version) -> &'static str {
    match version {
        Version::V1 => "memory.limit_in_bytes",
        Version::V2 => "memory.max",
    }
}
