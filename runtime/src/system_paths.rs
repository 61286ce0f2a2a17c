//! Paths in /proc and /sys that are masked or read-only by default, like in Docker.

use std::fs;
use std::path::Path;

const MASKED: [&str; 12] = [
    "/proc/acpi",
    "/proc/asound",
    "/proc/interrupts",
    "/proc/kcore",
    "/proc/keys",
    "/proc/latency_stats",
    "/proc/sched_debug",
    "/proc/scsi",
    "/proc/timer_list",
    "/proc/timer_stats",
    "/sys/devices/virtual/powercap",
    "/sys/firmware",
];
const READ_ONLY: [&str; 5] = [
    "/proc/bus",
    "/proc/fs",
    "/proc/irq",
    "/proc/sys",
    "/proc/sysrq-trigger",
];

/// Returns the paths that are masked (`linux.maskedPaths`). They include the thermal throttling
/// counters of each processor, which could reveal what others compute.
pub fn masked() -> Vec<String> {
    let mut paths = MASKED.map(str::to_owned).to_vec();
    paths.extend(throttles(Path::new("/sys/devices/system/cpu")));
    paths
}

/// Returns the paths that are read-only (`linux.readonlyPaths`).
pub fn read_only() -> Vec<String> {
    READ_ONLY.map(str::to_owned).to_vec()
}

fn throttles(processors: &Path) -> Vec<String> {
    let directories = fs::read_dir(processors).into_iter().flatten().flatten();
    let mut found: Vec<String> = directories
        .map(|processor| processor.path().join("thermal_throttle"))
        .filter(|path| path.is_dir())
        .map(|path| path.display().to_string())
        .collect();
    found.sort();
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_processor_is_masked() {
        let directory = tempfile::tempdir().unwrap();
        for name in ["cpu1/thermal_throttle", "cpu0/thermal_throttle", "cpufreq"] {
            fs::create_dir_all(directory.path().join(name)).unwrap();
        }
        let path = directory.path().display();
        assert_eq!(
            throttles(directory.path()),
            ["cpu0", "cpu1"].map(|name| format!("{path}/{name}/thermal_throttle"))
        );
        assert!(throttles(Path::new("/no/such")).is_empty());
    }
}
