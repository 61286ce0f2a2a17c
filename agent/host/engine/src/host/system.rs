//! Facts about this host, for `version` and `info`.

use std::env::consts;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use sys::debug_log::Logged;

/// A runtime that can't be executed.
#[derive(Debug, thiserror::Error)]
#[error("not usable: {}: {source}", path.display())]
pub struct UnusableRuntime {
    /// The path of the runtime's program.
    pub path: PathBuf,
    /// The cause.
    pub source: io::Error,
}

/// The kernel's release, `6.1.0-18-amd64`.
pub fn kernel() -> String {
    read("/proc/sys/kernel/osrelease")
}

/// The distribution, `Debian GNU/Linux 12 (bookworm)`.
pub fn distribution() -> String {
    let release = fs::read_to_string("/etc/os-release").unwrap_or_default();
    let name = release
        .lines()
        .find_map(|line| line.strip_prefix("PRETTY_NAME="));
    name.map_or_else(
        || "unknown".to_owned(),
        |name| name.trim_matches('"').to_owned(),
    )
}

/// The architecture as images name it.
pub fn architecture() -> &'static str {
    match consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

/// Returns which cgroup hierarchies are mounted: `2`, `1`, or `1 (hybrid)`.
pub fn cgroup_version() -> &'static str {
    let root = Path::new("/sys/fs/cgroup");
    match (
        root.join("cgroup.controllers").exists(),
        root.join("unified/cgroup.controllers").exists(),
    ) {
        (true, _) => "2",
        (false, true) => "1 (hybrid)",
        (false, false) => "1",
    }
}

/// The version of minirun, or why it can't be executed.
pub fn minirun_version(minirun: &Path) -> Result<String, UnusableRuntime> {
    let output = Command::new(minirun).arg("--version").logged().output();
    let output = output.map_err(|source| UnusableRuntime {
        path: minirun.to_owned(),
        source,
    })?;
    let text = String::from_utf8_lossy(&output.stdout);
    let first = text.lines().next().unwrap_or_default();
    let version = first.rsplit(' ').next().filter(|word| !word.is_empty());
    Ok(version.unwrap_or("unknown").to_owned())
}

/// Returns the host's total memory in bytes.
pub fn memory() -> u64 {
    meminfo(&read("/proc/meminfo"), "MemTotal")
}

/// Bytes of memory that programs could still get without swapping.
pub fn available_memory() -> u64 {
    meminfo(&read("/proc/meminfo"), "MemAvailable")
}

/// A field of /proc/meminfo, in bytes; 0 if it is missing (proc_meminfo(5)).
fn meminfo(text: &str, field: &str) -> u64 {
    let value = text
        .lines()
        .find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    let kib = value.and_then(|value| value.split_whitespace().next()?.parse::<u64>().ok());
    kib.map_or(0, |kib| kib * 1024)
}

/// How many processors we may run on.
pub fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// The host's name.
pub fn name() -> String {
    read("/proc/sys/kernel/hostname")
}

fn read(path: &str) -> String {
    fs::read_to_string(path).map_or_else(|_| "unknown".to_owned(), |text| text.trim().to_owned())
}

#[cfg(test)]
mod tests {
    #[test]
    fn meminfo_is_read_in_bytes() {
        let text = "MemFree: 1 kB\nMemTotal:       2048 kB\nCached: much\n";
        let read = ["MemTotal", "Cached", "Mem"].map(|field| super::meminfo(text, field));
        assert_eq!(read, [2 << 20, 0, 0]);
    }
}
