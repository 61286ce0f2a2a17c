//! Measures the CPUs, the memory and the disk of this host.

use api::v1::NodeUsage;
use engine::{Config, system};
use recorder::CpuTimes;

/// Remembers the CPU times of the last reading.
#[derive(Debug, Default)]
pub struct HostMeter {
    last: CpuTimes,
}

impl HostMeter {
    /// The usage now, with the disk of the data root. The CPU usage is the average since the
    /// last call, or since boot. `None` if /proc can't be read.
    pub fn read(&mut self, config: &Config) -> Option<NodeUsage> {
        let now = CpuTimes::read().ok()?;
        let before = std::mem::replace(&mut self.last, now);
        let busy = now.busy.saturating_sub(before.busy);
        let total = now.total.saturating_sub(before.total).max(busy).max(1);
        let disk = nix::sys::statvfs::statvfs(&config.data_root)
            .ok()
            .map(|disk| {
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
            // The host's list of problems reports why it is unknown.
            memory_headroom_bytes: engine::memory_headroom(config).ok(),
            disk_bytes,
            disk_total_bytes,
        })
    }
}
