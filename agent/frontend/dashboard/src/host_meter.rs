//! Measures the CPUs, the memory and the disk of this host.

use std::path::Path;

use api::v1::NodeUsage;
use engine::system;

/// Remembers the CPU times of the last reading.
#[derive(Debug, Default)]
pub struct HostMeter {
    last: CpuTimes,
}

/// Clock ticks of all CPUs since boot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct CpuTimes {
    busy: u64,
    total: u64,
}

impl HostMeter {
    /// The usage now, with the disk that has `data_root`. The CPU usage is the average since the
    /// last call, or since boot. `None` if /proc can't be read.
    pub fn read(&mut self, data_root: &Path) -> Option<NodeUsage> {
        let now = cpu_times(&std::fs::read_to_string("/proc/stat").ok()?)?;
        let before = std::mem::replace(&mut self.last, now);
        let busy = now.busy.saturating_sub(before.busy);
        let total = now.total.saturating_sub(before.total).max(busy).max(1);
        let disk = nix::sys::statvfs::statvfs(data_root).ok().map(|disk| {
            // As df(1) counts: blocks that are reserved for root are neither used nor free.
            let used = disk.blocks().saturating_sub(disk.blocks_free());
            [used, used + disk.blocks_available()].map(|blocks| blocks * disk.fragment_size())
        });
        let [disk_bytes, disk_total_bytes] = disk.unwrap_or_default();
        let memory_total_bytes = system::memory();
        Some(NodeUsage {
            cpu_percent: (100 * busy / total) as u32,
            memory_bytes: memory_total_bytes.saturating_sub(system::available_memory()),
            memory_total_bytes,
            disk_bytes,
            disk_total_bytes,
        })
    }
}

/// Parses the first line of /proc/stat (proc_stat(5)). The times of guests, after the eighth field,
/// are part of the earlier fields.
fn cpu_times(stat: &str) -> Option<CpuTimes> {
    let fields = stat
        .lines()
        .next()?
        .strip_prefix("cpu ")?
        .split_whitespace();
    let ticks: Vec<u64> = fields
        .take(8)
        .map_while(|field| field.parse().ok())
        .collect();
    let total = ticks.iter().sum();
    let idle = ticks.get(3)? + ticks.get(4)?;
    Some(CpuTimes {
        busy: total - idle,
        total,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_for_a_disk_is_idle_and_guests_count_once() {
        let times = cpu_times("cpu  10 1 2 100 20 3 4 5 7 1\ncpu0 1 1 1 1 1\n");
        assert_eq!(
            times,
            Some(CpuTimes {
                busy: 25,
                total: 145
            })
        );
        assert_eq!(cpu_times("cpu  1 2"), None);
    }
}
