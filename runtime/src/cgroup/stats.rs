//! Resource usage of a container, on either cgroup version.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};

use serde::Serialize;

use super::files::{number, value_of};
use super::layout::{Controller, Version};

/// Resource usage of a container. Numbers that this machine does not count are zero.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Stats {
    /// The usage of processor time.
    pub cpu: CpuStats,
    /// The usage of memory.
    pub memory: MemoryStats,
    /// The number of processes and threads, and its limit.
    pub pids: PidsStats,
    /// Block devices, in order of their numbers.
    pub io: Vec<IoStats>,
    /// Huge pages by size (`2MB`).
    pub hugetlb: BTreeMap<String, HugepageStats>,
}

/// The processor time that a container has used.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct CpuStats {
    /// The total processor time, in nanoseconds.
    pub usage: u64,
    /// Nanoseconds in user mode.
    pub user: u64,
    /// Nanoseconds in kernel mode.
    pub system: u64,
    /// Elapsed periods of the quota.
    pub periods: u64,
    /// Periods in which the quota was exceeded.
    pub throttled_periods: u64,
    /// Nanoseconds in which processes were throttled.
    pub throttled: u64,
}

/// The memory usage of a container, in bytes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct MemoryStats {
    /// Memory in use, including the page cache.
    pub usage: u64,
    /// The maximum so far; 0 if it is not counted.
    pub max_usage: u64,
    /// The limit; `None` without.
    pub limit: Option<u64>,
    /// Swap in use.
    pub swap: u64,
    /// The limit of swap alone; `None` without.
    pub swap_limit: Option<u64>,
    /// The size of the page cache.
    pub cache: u64,
    /// Inactive page cache, which the kernel reclaims first.
    pub inactive_file: u64,
    /// Used by the kernel for the container.
    pub kernel: u64,
    /// How often the limit was reached.
    pub limit_hits: u64,
    /// Processes that the OOM killer has killed.
    pub oom_kills: u64,
}

/// The number of a container's processes and threads, and its limit.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct PidsStats {
    /// The current number.
    pub current: u64,
    /// The limit; `None` without one.
    pub limit: Option<u64>,
}

/// A container's usage of one block device.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct IoStats {
    /// The major number of the device.
    pub major: u32,
    /// The minor number of the device.
    pub minor: u32,
    /// Bytes read.
    pub read_bytes: u64,
    /// Bytes written.
    pub write_bytes: u64,
    /// The number of read operations.
    pub read_operations: u64,
    /// The number of write operations.
    pub write_operations: u64,
}

/// Huge pages of one size, in bytes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct HugepageStats {
    /// The bytes in use.
    pub usage: u64,
    /// The maximum so far; 0 if it is not counted.
    pub max_usage: u64,
    /// How often the limit was reached.
    pub limit_hits: u64,
}

impl MemoryStats {
    /// Memory without the inactive page cache, which `docker stats` shows as memory usage.
    pub fn working_set(&self) -> u64 {
        self.usage.saturating_sub(self.inactive_file)
    }
}

/// Reads all statistics. `locate` returns the version and the directory of a controller.
pub(super) fn read(locate: &dyn Fn(Controller) -> Option<(Version, PathBuf)>) -> Stats {
    let mut stats = Stats::default();
    match locate(Controller::Cpu) {
        Some((Version::V2, path)) => stats.cpu = cpu_v2(&text(&path, "cpu.stat")),
        Some((Version::V1, path)) => {
            let accounting = locate(Controller::CpuAccounting)
                .map(|(_, path)| path)
                .unwrap_or_default();
            stats.cpu = cpu_v1(&path, &accounting);
        }
        None => {}
    }
    match locate(Controller::Memory) {
        Some((Version::V2, path)) => stats.memory = memory_v2(&path),
        Some((Version::V1, path)) => stats.memory = memory_v1(&path),
        None => {}
    }
    if let Some((_, path)) = locate(Controller::Pids) {
        stats.pids.current = number(&path.join("pids.current")).unwrap_or(0);
        stats.pids.limit = number(&path.join("pids.max"));
    }
    match locate(Controller::Io) {
        Some((Version::V2, path)) => stats.io = io_v2(&text(&path, "io.stat")),
        Some((Version::V1, path)) => stats.io = io_v1_at(&path),
        None => {}
    }
    if let Some((version, path)) = locate(Controller::Hugetlb) {
        stats.hugetlb = hugetlb(version, &path);
    }
    stats
}

/// The few counters of a container that are read every few seconds. Numbers that this machine does
/// not count are zero.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// The processor time, in nanoseconds.
    pub cpu_nanoseconds: u64,
    /// Elapsed periods of the CPU quota.
    pub periods: u64,
    /// Periods in which the quota was exceeded.
    pub throttled_periods: u64,
    /// The [working set](MemoryStats::working_set), in bytes.
    pub memory_bytes: u64,
    /// Processes that the OOM killer has killed.
    pub oom_kills: u64,
    /// Bytes read from block devices.
    pub read_bytes: u64,
    /// Bytes written to block devices.
    pub written_bytes: u64,
}

/// Reads the [`Counters`], from a third of the files that [`read`] opens.
pub(super) fn counters(locate: &dyn Fn(Controller) -> Option<(Version, PathBuf)>) -> Counters {
    let mut counters = Counters::default();
    if let Some((version, path)) = locate(Controller::Cpu) {
        // The periods have the same keys in both versions.
        let cpu = cpu_v2(&text(&path, "cpu.stat"));
        counters.periods = cpu.periods;
        counters.throttled_periods = cpu.throttled_periods;
        counters.cpu_nanoseconds = match version {
            Version::V2 => cpu.usage,
            Version::V1 => locate(Controller::CpuAccounting)
                .and_then(|(_, path)| number(&path.join("cpuacct.usage")))
                .unwrap_or(0),
        };
    }
    if let Some((version, path)) = locate(Controller::Memory) {
        let (usage, inactive, events) = match version {
            Version::V2 => ("memory.current", "inactive_file", "memory.events"),
            Version::V1 => (
                "memory.usage_in_bytes",
                "total_inactive_file",
                "memory.oom_control",
            ),
        };
        let inactive = value_of(&text(&path, "memory.stat"), inactive).unwrap_or(0);
        counters.memory_bytes = number(&path.join(usage))
            .unwrap_or(0)
            .saturating_sub(inactive);
        counters.oom_kills = value_of(&text(&path, events), "oom_kill").unwrap_or(0);
    }
    let devices = match locate(Controller::Io) {
        Some((Version::V2, path)) => io_v2(&text(&path, "io.stat")),
        Some((Version::V1, path)) => io_v1(&blkio(&path, "io_service_bytes_recursive"), ""),
        None => Vec::new(),
    };
    counters.read_bytes = devices.iter().map(|device| device.read_bytes).sum();
    counters.written_bytes = devices.iter().map(|device| device.write_bytes).sum();
    counters
}

fn text(directory: &Path, file: &str) -> String {
    // These files have the size 0, and would be read in many small pieces.
    let mut text = String::with_capacity(4096);
    let read = fs::File::open(directory.join(file))
        .and_then(|file| file.take(u64::MAX).read_to_string(&mut text));
    read.map(|_| text).unwrap_or_default()
}

fn cpu_v2(stat: &str) -> CpuStats {
    let micro = |key: &str| value_of(stat, key).unwrap_or(0).saturating_mul(1000);
    let plain = |key: &str| value_of(stat, key).unwrap_or(0);
    CpuStats {
        usage: micro("usage_usec"),
        user: micro("user_usec"),
        system: micro("system_usec"),
        periods: plain("nr_periods"),
        throttled_periods: plain("nr_throttled"),
        throttled: micro("throttled_usec"),
    }
}

fn cpu_v1(cpu: &Path, accounting: &Path) -> CpuStats {
    let stat = text(cpu, "cpu.stat");
    let plain = |key: &str| value_of(&stat, key).unwrap_or(0);
    CpuStats {
        usage: number(&accounting.join("cpuacct.usage")).unwrap_or(0),
        user: number(&accounting.join("cpuacct.usage_user")).unwrap_or(0),
        system: number(&accounting.join("cpuacct.usage_sys")).unwrap_or(0),
        periods: plain("nr_periods"),
        throttled_periods: plain("nr_throttled"),
        throttled: plain("throttled_time"),
    }
}

fn memory_v2(path: &Path) -> MemoryStats {
    let stat = text(path, "memory.stat");
    let events = text(path, "memory.events");
    let of = |text: &str, key: &str| value_of(text, key).unwrap_or(0);
    MemoryStats {
        usage: number(&path.join("memory.current")).unwrap_or(0),
        max_usage: number(&path.join("memory.peak")).unwrap_or(0),
        limit: number(&path.join("memory.max")),
        swap: number(&path.join("memory.swap.current")).unwrap_or(0),
        swap_limit: number(&path.join("memory.swap.max")),
        cache: of(&stat, "file"),
        inactive_file: of(&stat, "inactive_file"),
        kernel: of(&stat, "kernel"),
        limit_hits: of(&events, "max"),
        oom_kills: of(&events, "oom_kill"),
    }
}

fn memory_v1(path: &Path) -> MemoryStats {
    let stat = text(path, "memory.stat");
    let of = |key: &str| value_of(&stat, key).unwrap_or(0);
    let read = |file: &str| number(&path.join(file));
    // "No limit" is the highest multiple of the page size in a signed number.
    let limited = |limit: Option<u64>| limit.filter(|limit| *limit < i64::MAX as u64 - 0xf_ffff);
    let usage = read("memory.usage_in_bytes").unwrap_or(0);
    let limit = limited(read("memory.limit_in_bytes"));
    let both = limited(read("memory.memsw.limit_in_bytes"));
    MemoryStats {
        usage,
        max_usage: read("memory.max_usage_in_bytes").unwrap_or(0),
        limit,
        swap: read("memory.memsw.usage_in_bytes")
            .unwrap_or(0)
            .saturating_sub(usage),
        swap_limit: both.map(|both| both.saturating_sub(limit.unwrap_or(0))),
        cache: of("total_cache"),
        inactive_file: of("total_inactive_file"),
        kernel: read("memory.kmem.usage_in_bytes").unwrap_or(0),
        limit_hits: read("memory.failcnt").unwrap_or(0),
        oom_kills: value_of(&text(path, "memory.oom_control"), "oom_kill").unwrap_or(0),
    }
}

/// Parses lines such as `8:0 rbytes=1 wbytes=2 rios=3 wios=4 dbytes=0 dios=0`.
fn io_v2(stat: &str) -> Vec<IoStats> {
    let mut devices = BTreeMap::new();
    for line in stat.lines() {
        let mut words = line.split_whitespace();
        let Some((major, minor)) = words.next().and_then(device) else {
            continue;
        };
        let entry: &mut IoStats = devices.entry((major, minor)).or_default();
        (entry.major, entry.minor) = (major, minor);
        for (key, value) in words.filter_map(|word| word.split_once('=')) {
            let value = value.parse().unwrap_or(0);
            match key {
                "rbytes" => entry.read_bytes = value,
                "wbytes" => entry.write_bytes = value,
                "rios" => entry.read_operations = value,
                "wios" => entry.write_operations = value,
                _ => {}
            }
        }
    }
    devices.into_values().collect()
}

fn io_v1_at(path: &Path) -> Vec<IoStats> {
    io_v1(
        &blkio(path, "io_service_bytes_recursive"),
        &blkio(path, "io_serviced_recursive"),
    )
}

/// Reads a counter of block devices. With the bfq scheduler, only its own counters are complete.
/// Without it, they are empty.
fn blkio(path: &Path, counter: &str) -> String {
    let of_bfq = text(path, &format!("blkio.bfq.{counter}"));
    if of_bfq.contains(':') {
        of_bfq
    } else {
        text(path, &format!("blkio.throttle.{counter}"))
    }
}

/// Parses lines such as `8:0 Read 4096`, from one file for bytes and one for operations.
fn io_v1(bytes: &str, operations: &str) -> Vec<IoStats> {
    let mut devices: BTreeMap<(u32, u32), IoStats> = BTreeMap::new();
    for (text, counts_bytes) in [(bytes, true), (operations, false)] {
        for line in text.lines() {
            let words: Vec<&str> = line.split_whitespace().collect();
            let [locate, what, value] = words[..] else {
                continue;
            };
            let Some((major, minor)) = device(locate) else {
                continue;
            };
            let entry = devices.entry((major, minor)).or_default();
            (entry.major, entry.minor) = (major, minor);
            let value = value.parse().unwrap_or(0);
            match (what, counts_bytes) {
                ("Read", true) => entry.read_bytes = value,
                ("Write", true) => entry.write_bytes = value,
                ("Read", false) => entry.read_operations = value,
                ("Write", false) => entry.write_operations = value,
                _ => {}
            }
        }
    }
    devices.into_values().collect()
}

fn device(text: &str) -> Option<(u32, u32)> {
    let (major, minor) = text.split_once(':')?;
    Some((major.parse().ok()?, minor.parse().ok()?))
}

fn hugetlb(version: Version, path: &Path) -> BTreeMap<String, HugepageStats> {
    let (usage, most) = match version {
        Version::V1 => ("usage_in_bytes", "max_usage_in_bytes"),
        Version::V2 => ("current", "peak"),
    };
    let mut sizes = BTreeMap::new();
    for entry in fs::read_dir(path).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let size = name.to_str().and_then(|name| {
            name.strip_prefix("hugetlb.")?
                .strip_suffix(usage)?
                .strip_suffix('.')
        });
        let Some(size) = size.filter(|size| !size.contains('.')) else {
            continue;
        };
        let file = |rest: &str| path.join(format!("hugetlb.{size}.{rest}"));
        let hits = match version {
            Version::V1 => number(&file("failcnt")),
            Version::V2 => super::files::read_key(&file("events"), "max"),
        };
        sizes.insert(
            size.to_owned(),
            HugepageStats {
                usage: number(&file(usage)).unwrap_or(0),
                max_usage: number(&file(most)).unwrap_or(0),
                limit_hits: hits.unwrap_or(0),
            },
        );
    }
    sizes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_versions_are_read() {
        let cpu = cpu_v2(
            "usage_usec 30\nuser_usec 20\nsystem_usec 10\nnr_periods 4\nnr_throttled 2\nthrottled_usec 7\n",
        );
        let expected = CpuStats {
            usage: 30_000,
            user: 20_000,
            system: 10_000,
            periods: 4,
            throttled_periods: 2,
            throttled: 7000,
        };
        assert_eq!(cpu, expected);
        let device = IoStats {
            major: 8,
            minor: 16,
            read_bytes: 1,
            write_bytes: 2,
            read_operations: 3,
            write_operations: 4,
        };
        assert_eq!(
            io_v2("8:16 rbytes=1 wbytes=2 rios=3 wios=4 dbytes=0 dios=0\n254:0 \n")[0],
            device
        );
        let bytes = "8:16 Read 1\n8:16 Write 2\n8:16 Sync 3\n8:16 Total 3\nTotal 3\n";
        assert_eq!(io_v1(bytes, "8:16 Read 3\n8:16 Write 4\n"), [device]);
        assert_eq!(io_v1("", "Total 0\n"), []);
    }

    #[test]
    fn files_of_each_version() {
        let dir = tempfile::tempdir().unwrap();
        let put = |file: &str, text: &str| fs::write(dir.path().join(file), text).unwrap();
        put("memory.current", "1000\n");
        put("memory.max", "max\n");
        put("memory.swap.max", "500\n");
        put("memory.stat", "anon 1\nfile 300\ninactive_file 200\n");
        put("memory.events", "low 0\nmax 5\noom 1\noom_kill 2\n");
        put("hugetlb.2MB.current", "4096");
        put("hugetlb.2MB.rsvd.current", "0");
        let memory = memory_v2(dir.path());
        assert_eq!(
            (
                memory.usage,
                memory.limit,
                memory.swap_limit,
                memory.oom_kills
            ),
            (1000, None, Some(500), 2)
        );
        assert_eq!(
            (memory.working_set(), memory.cache, memory.limit_hits),
            (800, 300, 5)
        );
        assert_eq!(hugetlb(Version::V2, dir.path())["2MB"].usage, 4096);
        put("memory.usage_in_bytes", "1000\n");
        put("memory.memsw.usage_in_bytes", "1200\n");
        put("memory.limit_in_bytes", "9223372036854771712\n");
        put("memory.memsw.limit_in_bytes", "4000\n");
        put(
            "memory.stat",
            "cache 1\ntotal_cache 300\ntotal_inactive_file 100\n",
        );
        put(
            "memory.oom_control",
            "oom_kill_disable 0\nunder_oom 0\noom_kill 3\n",
        );
        let memory = memory_v1(dir.path());
        assert_eq!(
            (memory.usage, memory.limit, memory.swap, memory.oom_kills),
            (1000, None, 200, 3)
        );
        assert_eq!((memory.swap_limit, memory.working_set()), (Some(4000), 900));
    }
}
