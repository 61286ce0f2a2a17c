//! The files of cgroup v1 (Documentation/admin-guide/cgroup-v1).

use oci_spec::runtime::{LinuxBlockIo, LinuxCpu, LinuxMemory, LinuxResources, LinuxThrottleDevice};

use super::layout::Controller;
use super::limits::{IfMissing, LimitWrites, Write, given};

const NO_SWAP_ACCOUNTING: &str =
    "the kernel does not account for swap: boot with swapaccount=1, or remove the limit";

/// Returns all writes for these limits, in an order that works for a new cgroup.
pub(super) fn writes(resources: &LinuxResources) -> LimitWrites {
    let mut limits = LimitWrites::default();
    if let Some(memory) = resources.memory() {
        self::memory(memory, &mut limits.writes);
    }
    if let Some(cpu) = resources.cpu() {
        self::cpu(cpu, &mut limits.writes);
    }
    if let Some(limit) = resources.pids().and_then(|pids| given(Some(pids.limit()))) {
        let value = if limit < 0 {
            "max".to_owned()
        } else {
            limit.to_string()
        };
        limits.writes.push(Write::new(
            Controller::Pids,
            "pids.max",
            value,
            "pids limit",
        ));
    }
    if let Some(io) = resources.block_io() {
        self::io(io, &mut limits.writes);
    }
    limits.huge_pages(resources, "limit_in_bytes", "-1");
    if let Some(network) = resources.network() {
        if let Some(class) = network.class_id() {
            limits.writes.push(Write::new(
                Controller::NetCls,
                "net_cls.classid",
                class,
                "network class",
            ));
        }
        for priority in network.priorities().iter().flatten() {
            let value = format!("{} {}", priority.name(), priority.priority());
            limits.writes.push(
                Write::new(
                    Controller::NetPrio,
                    "net_prio.ifpriomap",
                    value,
                    "network priority",
                )
                .hint("use an existing interface"),
            );
        }
    }
    super::v2::rdma(resources, &mut limits.writes);
    limits
}

fn memory(memory: &LinuxMemory, writes: &mut Vec<Write>) {
    let mut add = |file: &str, value: i64, limit: &str| {
        writes.push(Write::new(Controller::Memory, file, value, limit));
        writes.len() - 1
    };
    let limit = given(memory.limit());
    if let Some(limit) = limit {
        add("memory.limit_in_bytes", limit, "memory limit");
    }
    // Without a memory limit, there is none for memory and swap together, unless it is given.
    let swap = given(memory.swap()).or(limit.filter(|limit| *limit == -1));
    if let Some(swap) = swap {
        let at = add("memory.memsw.limit_in_bytes", swap, "memory and swap limit");
        writes[at].if_missing = if swap == -1 {
            IfMissing::Ignore
        } else {
            IfMissing::IgnoreWithoutSwap
        };
    }
    let mut add = |file: &str, value: i64, limit: &str| {
        writes.push(Write::new(Controller::Memory, file, value, limit));
    };
    if let Some(reservation) = given(memory.reservation()) {
        add(
            "memory.soft_limit_in_bytes",
            reservation,
            "memory reservation",
        );
    }
    if let Some(limit) = given(memory.kernel_tcp()) {
        add(
            "memory.kmem.tcp.limit_in_bytes",
            limit,
            "kernel TCP memory limit",
        );
    }
    if let Some(swappiness) = memory.swappiness() {
        add(
            "memory.swappiness",
            i64::try_from(swappiness).unwrap_or(i64::MAX),
            "memory swappiness",
        );
    }
    if memory.disable_oom_killer() == Some(true) {
        add("memory.oom_control", 1, "OOM killer disabled:");
    }
    for write in writes
        .iter_mut()
        .filter(|write| write.controller == Controller::Memory)
    {
        write.hint = match write.files[0].as_str() {
            "memory.limit_in_bytes" => {
                "the container already uses more than this, or the memory and swap limit is lower"
            }
            "memory.memsw.limit_in_bytes" => {
                "it includes memory and swap, so it must be at least the memory limit"
            }
            "memory.swappiness" => "it must be from 0 to 100",
            _ => write.hint,
        };
        if write.if_missing == IfMissing::IgnoreWithoutSwap {
            continue;
        }
        if write.files[0].contains("kmem") {
            write.if_missing =
                IfMissing::Refuse("this kernel no longer limits it separately: remove the limit");
        }
    }
}

/// The message for swap limits if the kernel does not count swap.
pub(super) fn no_swap_accounting() -> &'static str {
    NO_SWAP_ACCOUNTING
}

fn cpu(cpu: &LinuxCpu, writes: &mut Vec<Write>) {
    let mut add = |file: &str, value: &dyn ToString, limit: &str, hint: &'static str| {
        writes.push(Write::new(Controller::Cpu, file, value.to_string(), limit).hint(hint));
    };
    let outside = "the value is not allowed by this kernel or the parent cgroup";
    let quota_hint =
        "it must be at least 1000 us, and not a larger share than the parent cgroup has";
    // The weight of an idle group can't be set.
    if let Some(shares) = cpu
        .shares()
        .filter(|shares| *shares != 0 && cpu.idle() != Some(1))
    {
        add("cpu.shares", &shares, "cpu shares", outside);
    }
    if let Some(period) = cpu.period().filter(|period| *period != 0) {
        add(
            "cpu.cfs_period_us",
            &period,
            "cpu period",
            "a period must be from 1000 to 1000000 us",
        );
    }
    if let Some(quota) = given(cpu.quota()) {
        add("cpu.cfs_quota_us", &quota, "cpu quota", quota_hint);
    }
    if let Some(burst) = cpu.burst() {
        add(
            "cpu.cfs_burst_us",
            &burst,
            "cpu burst",
            "a burst needs a quota that is at least as large",
        );
    }
    if let Some(period) = cpu.realtime_period().filter(|period| *period != 0) {
        add("cpu.rt_period_us", &period, "cpu realtime period", outside);
    }
    if let Some(runtime) = given(cpu.realtime_runtime()) {
        add(
            "cpu.rt_runtime_us",
            &runtime,
            "cpu realtime runtime",
            "give the parent cgroup this much realtime first",
        );
    }
    if let Some(idle) = cpu.idle() {
        add("cpu.idle", &idle, "cpu idle", "it must be 0 or 1");
    }
    for (list, file, limit) in [
        (cpu.cpus(), "cpuset.cpus", "cpus"),
        (cpu.mems(), "cpuset.mems", "memory nodes"),
    ] {
        if let Some(list) = list.as_deref().filter(|list| !list.is_empty()) {
            writes.push(Write::new(Controller::Cpuset, file, list, limit).hint(
                "use a list such as 0-3,5 of those that are online and in the parent cgroup",
            ));
        }
    }
}

fn io(io: &LinuxBlockIo, writes: &mut Vec<Write>) {
    let scheduler = "no I/O scheduler of this host supports weights: use bfq, or remove the weight";
    let range = "a weight must be from 10 to 1000";
    if let Some(weight) = io.weight().filter(|weight| *weight != 0) {
        writes.push(
            Write::new(Controller::Io, "blkio.weight", weight, "block I/O weight")
                .or_file("blkio.bfq.weight")
                .if_missing(IfMissing::Refuse(scheduler))
                .hint(range),
        );
    }
    if let Some(weight) = io.leaf_weight().filter(|weight| *weight != 0) {
        writes.push(
            Write::new(
                Controller::Io,
                "blkio.leaf_weight",
                weight,
                "block I/O leaf weight",
            )
            .if_missing(IfMissing::Refuse(scheduler))
            .hint(range),
        );
    }
    for device in io.weight_device().iter().flatten() {
        let at = format!("{}:{}", device.major(), device.minor());
        if let Some(weight) = device.weight() {
            writes.push(
                Write::new(
                    Controller::Io,
                    "blkio.weight_device",
                    format!("{at} {weight}"),
                    "block I/O weight",
                )
                .or_file("blkio.bfq.weight_device")
                .if_missing(IfMissing::Refuse(scheduler))
                .hint(range),
            );
        }
        if let Some(weight) = device.leaf_weight() {
            writes.push(
                Write::new(
                    Controller::Io,
                    "blkio.leaf_weight_device",
                    format!("{at} {weight}"),
                    "block I/O leaf weight",
                )
                .if_missing(IfMissing::Refuse(scheduler))
                .hint(range),
            );
        }
    }
    let throttles: [(&Option<Vec<LinuxThrottleDevice>>, &str, &str); 4] = [
        (
            io.throttle_read_bps_device(),
            "blkio.throttle.read_bps_device",
            "read rate",
        ),
        (
            io.throttle_write_bps_device(),
            "blkio.throttle.write_bps_device",
            "write rate",
        ),
        (
            io.throttle_read_iops_device(),
            "blkio.throttle.read_iops_device",
            "read operations",
        ),
        (
            io.throttle_write_iops_device(),
            "blkio.throttle.write_iops_device",
            "write operations",
        ),
    ];
    for (devices, file, limit) in throttles {
        for device in devices.iter().flatten() {
            let value = format!("{}:{} {}", device.major(), device.minor(), device.rate());
            writes.push(
                Write::new(Controller::Io, file, value, limit)
                    .hint("use an existing block device, not a partition"),
            );
        }
    }
}
