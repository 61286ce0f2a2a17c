//! The memory limit of the process, and how it stays below it.
//!
//! The kernel refuses an allocation beyond the limit, which ends the process with all its sites. A
//! visitor decides what a connection costs, for example by not reading a large response. So the
//! process measures itself, and closes connections of the clients that have the most in good time.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::ops::RangeInclusive;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::permits::Permits;

/// The default limit is half of the host's memory, within this range of bytes.
const DEFAULT_LIMIT: RangeInclusive<u64> = (256 << 20)..=(2 << 30);
/// How often the memory is measured while there are many connections.
const INTERVAL: Duration = Duration::from_millis(10);
/// The variable that tells the allocator how much to map at once, and its value.
const ARENA: (&str, &str) = ("MIMALLOC_ARENA_RESERVE", "16MiB");

/// Executes the program again, unless its allocator maps memory in small steps already. By default
/// it maps 1 GiB before `main`, to which no limit would apply.
pub(super) fn restart_with_small_arenas() -> io::Result<()> {
    let (name, size) = ARENA;
    if std::env::var_os(name).is_some_and(|value| value == size) {
        return Ok(());
    }
    let mut arguments = std::env::args_os();
    Err(Command::new(std::env::current_exe()?)
        .arg0(arguments.next().unwrap_or_default())
        .args(arguments)
        .env(name, size)
        .exec())
}

/// The memory of this process.
pub(super) struct Memory {
    /// The most that it may map, in bytes.
    limit: u64,
    /// `/proc/self/status`, which can't be opened in the sandbox.
    status: File,
}

impl Memory {
    /// Prepares to measure. Without a `limit` in bytes, it follows from the host's memory.
    pub(super) fn open(limit: Option<u64>) -> io::Result<Memory> {
        let of_host = runtime::sandbox::host_memory().map_err(io::Error::other)?;
        let default = (of_host / 2).clamp(*DEFAULT_LIMIT.start(), *DEFAULT_LIMIT.end());
        Ok(Memory {
            limit: limit.unwrap_or(default),
            status: File::open("/proc/self/status")?,
        })
    }

    /// Returns how many more bytes may be mapped.
    pub(super) fn left(&self) -> io::Result<u64> {
        Ok(self.limit.saturating_sub(self.bytes("VmData:")?))
    }

    /// Allows fewer connections for as long as memory is short. Returns only with an error.
    pub(super) async fn watch(self, permits: Arc<Permits>) -> io::Error {
        // Buffers are mapped before they are filled, and they fill between two measurements.
        let comfortable = self.limit * 2 / 5;
        // The allocator keeps freed memory for a while, so only further growth calls for more cuts.
        let mut next_cut = comfortable;
        loop {
            match self.bytes("VmRSS:") {
                Err(error) => return error,
                Ok(resident) if resident > next_cut => {
                    permits.cut();
                    next_cut = resident + self.limit / 256;
                }
                Ok(resident) if resident < comfortable => {
                    permits.restore();
                    next_cut = comfortable;
                }
                Ok(_) => {}
            }
            sleep(INTERVAL).await;
            permits.many_in_use().await;
        }
    }

    /// Reads a line such as `VmRSS: 1024 kB`.
    fn bytes(&self, field: &str) -> io::Result<u64> {
        (&self.status).rewind()?;
        // With `take`, the size of the file is not asked for, which the sandbox forbids.
        let text = io::read_to_string((&self.status).take(u64::MAX))?;
        let value = text.lines().find_map(|line| line.strip_prefix(field));
        let number = value.unwrap_or_default().trim_end_matches("kB").trim();
        Ok(number.parse::<u64>().map_err(io::Error::other)? << 10)
    }
}
