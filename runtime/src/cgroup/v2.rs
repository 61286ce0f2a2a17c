//! The files of cgroup v2 (Documentation/admin-guide/cgroup-v2.rst).

use std::collections::BTreeMap;

use oci_spec::runtime::{LinuxBlockIo, LinuxCpu, LinuxMemory, LinuxResources};

use super::error::{CgroupError, Result};
use super::layout::{Controller, Layout, Version};
use super::limits::{IfMissing, LimitWrites, Write, given};

/// Returns all writes for these limits, except those of `unified`.
pub(super) fn writes(resources: &LinuxResources) -> LimitWrites {
    let mut limits = LimitWrites::default();
    if let Some(memory) = resources.memory() {
        self::memory(memory, &mut limits);
    }
    if let Some(cpu) = resources.cpu() {
        self::cpu(cpu, &mut limits);
    }
    if let Some(limit) = resources.pids().and_then(|pids| given(Some(pids.limit()))) {
        limits.writes.push(Write::new(
            Controller::Pids,
            "pids.max",
            or_max(limit),
            "pids limit",
        ));
    }
    if let Some(io) = resources.block_io() {
        self::io(io, &mut limits);
    }
    limits.huge_pages(resources, "max", "max");
    // v2 has no controllers for network classes and priorities. `limits` reports that.
    rdma(resources, &mut limits.writes);
    limits
}

fn or_max(value: i64) -> String {
    if value < 0 {
        "max".to_owned()
    } else {
        value.to_string()
    }
}

fn memory(memory: &LinuxMemory, limits: &mut LimitWrites) {
    let limit = given(memory.limit());
    if let Some(limit) = limit {
        limits.writes.push(Write::new(
            Controller::Memory,
            "memory.max",
            or_max(limit),
            "memory limit",
        ));
    }

    match swap(limit, given(memory.swap())) {
        Ok(None) => {}
        Ok(Some(value)) => {
            // Without swap in the kernel, "none" and "unlimited" are always true.
            let if_missing = match value {
                -1 | 0 => IfMissing::Ignore,
                _ => IfMissing::IgnoreWithoutSwap,
            };
            let write = Write::new(
                Controller::Memory,
                "memory.swap.max",
                or_max(value),
                "swap limit",
            );
            limits.writes.push(write.if_missing(if_missing));
        }
        Err(reason) => {
            let name = format!(
                "memory and swap limit {}",
                memory.swap().unwrap_or_default()
            );
            limits.refuse(Controller::Memory, name, reason);
        }
    }

    if let Some(reservation) = given(memory.reservation()) {
        // "Unlimited" means no protection. On v1, it is a soft limit that is never reached.
        let value = reservation.max(0);
        limits.writes.push(Write::new(
            Controller::Memory,
            "memory.low",
            value,
            "memory reservation",
        ));
    }

    if let Some(swappiness) = memory.swappiness() {
        let limit = format!("memory swappiness {swappiness}");
        limits.refuse(
            Controller::Memory,
            limit,
            "cgroup v2 does not support it for a single group: remove it",
        );
    }
    if memory.disable_oom_killer() == Some(true) {
        limits.refuse(
            Controller::Memory,
            "disabling the OOM killer",
            "cgroup v2 does not support this: remove it",
        );
    }
}

/// The limit of swap, from the limit of memory and swap together.
fn swap(limit: Option<i64>, both: Option<i64>) -> Result<Option<i64>, &'static str> {
    match (limit, both) {
        (Some(-1), None) => Ok(Some(-1)),
        (_, None) => Ok(None),
        (_, Some(-1)) => Ok(Some(-1)),
        (None | Some(-1), Some(_)) => Err("it needs a memory limit"),
        (Some(limit), Some(both)) if both < limit => {
            Err("it includes memory and swap, so it must be at least the memory limit")
        }
        (Some(limit), Some(both)) => Ok(Some(both - limit)),
    }
}

fn cpu(cpu: &LinuxCpu, limits: &mut LimitWrites) {
    // The weight of an idle group can't be set.
    if let Some(shares) = cpu
        .shares()
        .filter(|shares| *shares != 0 && cpu.idle() != Some(1))
    {
        let mut write = Write::new(Controller::Cpu, "cpu.weight", weight(shares), "cpu shares");
        write.limit = format!("cpu shares {shares}");
        limits.writes.push(write);
    }

    let period = cpu.period().filter(|period| *period != 0);
    let quota = given(cpu.quota());
    if period.is_some() || quota.is_some() {
        let quota = quota.map_or_else(|| "max".to_owned(), or_max);
        let value = format!("{quota} {}", period.unwrap_or(100_000));
        limits.writes.push(
            Write::new(Controller::Cpu, "cpu.max", value, "cpu quota and period")
                .hint("a quota must be at least 1000 us, a period from 1000 to 1000000 us"),
        );
    }
    if let Some(burst) = cpu.burst() {
        limits.writes.push(
            Write::new(Controller::Cpu, "cpu.max.burst", burst, "cpu burst")
                .hint("a burst needs a quota that is at least as large"),
        );
    }

    if let Some(idle) = cpu.idle() {
        limits.writes.push(
            Write::new(Controller::Cpu, "cpu.idle", idle, "cpu idle").hint("it must be 0 or 1"),
        );
    }
    if given(cpu.realtime_runtime()).is_some()
        || cpu.realtime_period().is_some_and(|period| period != 0)
    {
        limits.refuse(
            Controller::Cpu,
            "cpu realtime runtime",
            "cgroup v2 does not support realtime limits: remove it",
        );
    }

    for (list, file, limit) in [
        (cpu.cpus(), "cpuset.cpus", "cpus"),
        (cpu.mems(), "cpuset.mems", "memory nodes"),
    ] {
        if let Some(list) = list.as_deref().filter(|list| !list.is_empty()) {
            limits
                .writes
                .push(Write::new(Controller::Cpuset, file, list, limit).hint(
                    "use a list such as 0-3,5 of those that are online and in the parent cgroup",
                ));
        }
    }
}

/// Converts v1 shares to a v2 weight: 2 becomes 1, 1024 becomes 100, 262144 becomes 10000, with a
/// curve through these points.
pub(super) fn weight(shares: u64) -> u64 {
    match shares {
        0..=2 => 1,
        262_144.. => 10_000,
        _ => {
            let doublings = (shares as f64).log2();
            let exponent = (doublings * doublings + 125.0 * doublings) / 612.0 - 7.0 / 34.0;
            10f64.powf(exponent).ceil() as u64
        }
    }
}

fn io(io: &LinuxBlockIo, limits: &mut LimitWrites) {
    let scheduler =
        "no I/O scheduler of this host supports weights: use bfq or iocost, or remove the weight";
    let range = "a weight must be from 10 to 1000";

    if let Some(weight) = io.weight().filter(|weight| *weight != 0) {
        limits.writes.push(
            Write::new(Controller::Io, "io.bfq.weight", weight, "block I/O weight")
                .if_missing(IfMissing::Ignore)
                .hint(range),
        );
        let write = Write::new(
            Controller::Io,
            "io.weight",
            io_weight(weight),
            "block I/O weight",
        );
        // Kernels with only bfq have no io.weight, and those with only iocost have no
        // io.bfq.weight.
        limits.writes.push(
            write
                .or_file("io.bfq.weight")
                .if_missing(IfMissing::Refuse(scheduler))
                .hint(range),
        );
        merge_weights(&mut limits.writes);
    }

    for device in io.weight_device().iter().flatten() {
        if let Some(weight) = device.weight() {
            let value = format!("{}:{} {weight}", device.major(), device.minor());
            limits.writes.push(
                Write::new(Controller::Io, "io.bfq.weight", value, "block I/O weight")
                    .if_missing(IfMissing::Refuse(scheduler))
                    .hint(range),
            );
        }
    }

    for (device, rates) in throttles(io) {
        let value = format!("{}:{} {rates}", device.0, device.1);
        limits.writes.push(
            Write::new(Controller::Io, "io.max", value, "block I/O rates")
                .hint("use an existing block device, not a partition"),
        );
    }
}

/// bfq has its own file and scale, so it gets the original weight. Otherwise, the converted weight
/// is written.
fn merge_weights(writes: &mut Vec<Write>) {
    let Some(converted) = writes.pop() else {
        return;
    };
    let Some(plain) = writes.pop() else { return };
    writes.push(Write {
        if_missing: IfMissing::Ignore,
        ..plain
    });
    writes.push(Write {
        files: vec![converted.files[0].clone()],
        if_missing: IfMissing::Ignore,
        ..converted
    });
}

/// Converts a weight from 10 to 1000 to one from 1 to 10000.
fn io_weight(weight: u16) -> u64 {
    1 + (u64::from(weight).saturating_sub(10)) * 9999 / 990
}

/// The limits of each device in one line: `rbps=1 wiops=2`.
fn throttles(io: &LinuxBlockIo) -> BTreeMap<(i64, i64), String> {
    let mut lines: BTreeMap<(i64, i64), String> = BTreeMap::new();
    for (devices, key) in [
        (io.throttle_read_bps_device(), "rbps"),
        (io.throttle_write_bps_device(), "wbps"),
        (io.throttle_read_iops_device(), "riops"),
        (io.throttle_write_iops_device(), "wiops"),
    ] {
        for device in devices.iter().flatten() {
            let line = lines.entry((device.major(), device.minor())).or_default();
            if !line.is_empty() {
                line.push(' ');
            }
            // Zero removes a limit, as on v1.
            match device.rate() {
                0 => line.push_str(&format!("{key}=max")),
                rate => line.push_str(&format!("{key}={rate}")),
            }
        }
    }
    lines
}

/// Adds the writes for RDMA limits, which are the same in both cgroup versions.
pub(super) fn rdma(resources: &LinuxResources, writes: &mut Vec<Write>) {
    let devices: BTreeMap<_, _> = resources.rdma().iter().flatten().collect();
    for (device, limit) in devices {
        let mut value = device.clone();
        if let Some(handles) = limit.hca_handles() {
            value.push_str(&format!(" hca_handle={handles}"));
        }
        if let Some(objects) = limit.hca_objects() {
            value.push_str(&format!(" hca_object={objects}"));
        }
        writes.push(
            Write::new(Controller::Rdma, "rdma.max", value, "RDMA limit")
                .hint("use an existing device"),
        );
    }
}

/// The v2 files in `unified` of the specification.
pub(super) fn unified(resources: &LinuxResources, layout: &Layout) -> Result<Vec<Write>> {
    let files: BTreeMap<_, _> = resources.unified().iter().flatten().collect();
    files
        .into_iter()
        .map(|(file, value)| unified_file(file, value, layout))
        .collect()
}

fn unified_file(file: &str, value: &str, layout: &Layout) -> Result<Write> {
    let refused = |reason: &str| CgroupError::Unsupported {
        limit: format!("{file} {value}"),
        reason: reason.to_owned(),
    };
    if file.contains('/') || file.starts_with("cgroup.") || !file.contains('.') {
        return Err(refused("use a file of a controller, such as memory.high"));
    }
    let head = file.split('.').next().unwrap_or_default();
    let controller =
        Controller::from_v2(head).ok_or_else(|| refused("it is not a cgroup v2 controller"))?;
    match layout.version(controller) {
        Some(Version::V2) => Ok(Write::new(controller, file, value, file)),
        Some(Version::V1) => Err(refused("this host has the controller on cgroup v1")),
        None => Err(refused("this host does not have the controller")),
    }
}
