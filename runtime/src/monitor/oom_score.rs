//! Makes the largest container pay when containers run out of the memory that they share.
//!
//! The kernel kills the largest process, which may be a database beside a hundred small processes
//! of a greedy container. So the monitor raises the OOM score of its container's processes until
//! the largest of them counts for the whole container. The kernel gives no warning early enough,
//! so this is done from time to time.

use std::fs;
use std::time::{Duration, Instant};

use super::memory;
use super::options::Options;
use crate::cgroup::Cgroups;

/// The pause between two looks grows with the host's memory, which then takes longer to fill.
const PAUSE_PER_MEBIBYTE: Duration = Duration::from_micros(500);
const MIN_PAUSE: Duration = Duration::from_millis(200);
const MAX_PAUSE: Duration = Duration::from_secs(10);
/// Scores are thousandths of the shared limit, rounded down to a multiple of this.
const STEP: u64 = 50;
/// Builds have the score 1000, and are killed before any container.
const MAX_SCORE: u64 = 900;

/// Keeps the OOM scores of a container's processes up to date.
pub(super) struct OomScore<'a> {
    options: &'a Options,
    pause: Duration,
    /// `None` if the container's scores are left alone.
    next_look: Option<Instant>,
    cgroups: Option<Cgroups>,
    /// The container's share of the limit when its scores were last set.
    share: u64,
}

impl<'a> OomScore<'a> {
    pub(super) fn new(options: &'a Options, now: Instant) -> Self {
        let total = nix::sys::sysinfo::sysinfo().map_or(u64::MAX, |info| info.ram_total());
        let mebibytes = u32::try_from(total >> 20).unwrap_or(u32::MAX);
        let pause = (PAUSE_PER_MEBIBYTE * mebibytes).clamp(MIN_PAUSE, MAX_PAUSE);
        OomScore {
            options,
            pause,
            next_look: Some(now + pause),
            cgroups: None,
            share: 0,
        }
    }

    /// Sets the scores if that is due, and returns when to call it again.
    pub(super) fn update(&mut self, now: Instant) -> Option<Duration> {
        if now >= self.next_look? {
            if self.cgroups.is_none() {
                self.cgroups = self.find_cgroups();
                memory::release();
            }
            // A look that fails is repeated after the pause.
            self.share = self.look().unwrap_or(self.share);
            self.next_look = self.cgroups.as_ref().map(|_| now + self.pause);
        }
        Some(self.next_look? - now)
    }

    /// Returns `None` if the container shares no limit, or was given a score of its own.
    fn find_cgroups(&self) -> Option<Cgroups> {
        let Options { runtime, id, .. } = self.options;
        let cgroups = Cgroups::from_paths(&runtime.state(id).ok()?.cgroup_paths);
        cgroups.shared_memory_limit()?;
        let own_score = runtime
            .stored_spec(id)
            .ok()?
            .process()
            .as_ref()?
            .oom_score_adj();
        own_score.is_none().then_some(cgroups)
    }

    /// Returns the container's share of the limit, and sets the scores if that has changed. New
    /// processes inherit the score of their parent.
    fn look(&self) -> Option<u64> {
        let cgroups = self.cgroups.as_ref()?;
        let limit = cgroups.shared_memory_limit()?;
        let used = cgroups.unreclaimable_memory()?;
        let share = score(used, 0, limit);
        if share != self.share {
            let pids = cgroups.pids().ok()?;
            let largest = pids.iter().filter_map(|pid| resident_bytes(*pid)).max()?;
            let score = score(used, largest, limit).to_string();
            for pid in pids {
                let path = format!("/proc/{pid}/oom_score_adj");
                // A privileged process may have protected itself, and any may have ended.
                if fs::read_to_string(&path).is_ok_and(|own| !own.starts_with('-')) {
                    let _ = fs::write(&path, &score);
                }
            }
        }
        Some(share)
    }
}

/// Returns the score that adds the rest of a container's memory to that of its largest process.
fn score(used: u64, largest_process: u64, limit: u64) -> u64 {
    let thousandths = used.saturating_sub(largest_process).saturating_mul(1000) / limit.max(1);
    (thousandths / STEP * STEP).min(MAX_SCORE)
}

fn resident_bytes(pid: i32) -> Option<u64> {
    let status = fs::read(format!("/proc/{pid}/status")).ok()?;
    let status = String::from_utf8_lossy(&status);
    let value = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kibibytes: u64 = value.split_whitespace().next()?.parse().ok()?;
    Some(kibibytes << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_process_counts_for_its_container() {
        for (used, largest_process, expected) in [
            (100, 100, 0),
            (90, 100, 0),
            (12, 1, 0),
            (200, 5, 650),
            (300, 1, 900),
        ] {
            assert_eq!(score(used, largest_process, 300), expected, "{used}");
        }
    }
}
