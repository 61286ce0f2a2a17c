//! Measures the whole host, not only its containers.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use engine::system;
use sys::error::at;
use telemetry::Usage;

/// The length of a clock tick in /proc/stat: `USER_HZ` is 100 on all our platforms.
const TICK_MS: u64 = 10;

/// The beginnings of the names of network cards (systemd.net-naming-scheme(7)). Bridges, tunnels
/// and VLANs would count the same bytes again.
const CARD_NAMES: [&str; 6] = ["eth", "en", "em", "ib", "wl", "ww"];

/// The clock ticks of all processors since boot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CpuTimes {
    /// The ticks in which they were not idle.
    pub busy: u64,
    /// All ticks.
    pub total: u64,
}

impl CpuTimes {
    /// Reads the current times.
    ///
    /// # Errors
    /// /proc/stat can't be read or parsed.
    pub fn read() -> io::Result<CpuTimes> {
        CpuTimes::parse(&read("/proc/stat")?)
            .ok_or_else(|| io::Error::other("/proc/stat has no processor times"))
    }

    /// Parses the first line of /proc/stat (proc_stat(5)). The times of guests, after the eighth
    /// field, are part of the earlier fields.
    fn parse(stat: &str) -> Option<CpuTimes> {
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
}

/// The counters of the host since boot.
#[derive(Clone, Copy)]
pub(crate) struct HostCounters {
    cpu_ms: u64,
    received_bytes: u64,
    sent_bytes: u64,
    read_bytes: u64,
    written_bytes: u64,
}

impl HostCounters {
    pub(crate) fn read() -> io::Result<HostCounters> {
        let mut cards = engine::parse_interfaces(&read("/proc/thread-self/net/dev")?);
        cards.retain(|name, _| {
            CARD_NAMES.iter().any(|start| name.starts_with(start)) && !name.contains('.')
        });
        let paging = read("/proc/vmstat")?;
        let bytes = |key: &str| {
            let kib = paging
                .lines()
                .find_map(|line| line.strip_prefix(key)?.parse::<u64>().ok());
            kib.unwrap_or(0) << 10
        };
        Ok(HostCounters {
            cpu_ms: CpuTimes::read()?.busy * TICK_MS,
            received_bytes: cards.values().map(|card| card.received[0]).sum(),
            sent_bytes: cards.values().map(|card| card.sent[0]).sum(),
            read_bytes: bytes("pgpgin "),
            written_bytes: bytes("pgpgout "),
        })
    }

    /// Returns the usage since an earlier reading, with the memory as it is now.
    pub(crate) fn usage_since(&self, before: &HostCounters, elapsed: Duration) -> Usage {
        let measured_ms = (elapsed.as_millis() as u64).max(1);
        let cpu_ms = self.cpu_ms.saturating_sub(before.cpu_ms);
        let total_memory = system::memory();
        let memory_kib = total_memory.saturating_sub(system::available_memory()) >> 10;
        Usage {
            measured_ms,
            cpu_ms,
            peak_millicpus: (cpu_ms * 1000).div_ceil(measured_ms),
            memory_kib,
            peak_memory_kib: memory_kib,
            memory_limit_kib: Some(total_memory >> 10),
            received_bytes: self.received_bytes.saturating_sub(before.received_bytes),
            sent_bytes: self.sent_bytes.saturating_sub(before.sent_bytes),
            read_bytes: self.read_bytes.saturating_sub(before.read_bytes),
            written_bytes: self.written_bytes.saturating_sub(before.written_bytes),
            ..Usage::default()
        }
    }
}

fn read(path: &str) -> io::Result<String> {
    fs::read_to_string(path).map_err(at(Path::new(path)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_for_a_disk_is_idle_and_guests_count_once() {
        let times = CpuTimes::parse("cpu  10 1 2 100 20 3 4 5 7 1\ncpu0 1 1 1 1 1\n");
        assert_eq!(
            times,
            Some(CpuTimes {
                busy: 25,
                total: 145
            })
        );
        assert_eq!(CpuTimes::parse("cpu  1 2"), None);
    }
}
