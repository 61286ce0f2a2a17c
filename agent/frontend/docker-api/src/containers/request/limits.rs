//! The resource limits in `HostConfig`. Zero means that a limit is not set.

use spec::limit::{CpuShares, Cpus, DeviceRate, Ulimit};
use spec::resources::Resources;
use spec::size::{ByteSize, SwapLimit};

use crate::error::Result;
use crate::fields::Fields;

/// The fields that `update` has and can't change.
pub(super) const FIXED: [&str; 11] = [
    "BlkioWeightDevice",
    "BlkioDeviceReadBps",
    "BlkioDeviceWriteBps",
    "BlkioDeviceReadIOps",
    "BlkioDeviceWriteIOps",
    "CgroupParent",
    "Devices",
    "DeviceCgroupRules",
    "DeviceRequests",
    "OomKillDisable",
    "Ulimits",
];

pub(super) fn read(host: &mut Fields) -> Result<Resources> {
    // -1 stands for the host's value.
    let swappiness: Option<i64> = host.get("MemorySwappiness")?;
    Ok(Resources {
        memory_swappiness: swappiness.and_then(|value| value.try_into().ok()),
        oom_kill_disable: host.get("OomKillDisable")?,
        blkio_weight_device: rates(host, "BlkioWeightDevice", "Weight")?,
        device_read_bps: rates(host, "BlkioDeviceReadBps", "Rate")?,
        device_write_bps: rates(host, "BlkioDeviceWriteBps", "Rate")?,
        device_read_iops: rates(host, "BlkioDeviceReadIOps", "Rate")?,
        device_write_iops: rates(host, "BlkioDeviceWriteIOps", "Rate")?,
        ..changeable(host)?
    })
}

/// The limits that can be changed later.
pub(super) fn changeable(host: &mut Fields) -> Result<Resources> {
    let pids: Option<i64> = host.get("PidsLimit")?;
    let swap: Option<i64> = host.nonzero("MemorySwap")?;
    Ok(Resources {
        memory: host.nonzero("Memory")?.map(ByteSize),
        memory_swap: swap.map(|total| match total.try_into() {
            Ok(total) => SwapLimit::Total(ByteSize(total)),
            Err(_) => SwapLimit::Unlimited,
        }),
        memory_reservation: host.nonzero("MemoryReservation")?.map(ByteSize),
        cpus: host.nonzero("NanoCpus")?.map(Cpus),
        cpu_shares: host.nonzero("CpuShares")?.map(CpuShares),
        cpu_period: host.nonzero("CpuPeriod")?,
        cpu_quota: host.nonzero("CpuQuota")?,
        cpu_rt_period: host.nonzero("CpuRealtimePeriod")?,
        cpu_rt_runtime: host.nonzero("CpuRealtimeRuntime")?,
        cpuset_cpus: host.parsed("CpusetCpus")?,
        cpuset_mems: host.parsed("CpusetMems")?,
        pids_limit: pids
            .map(|limit| host.parse("PidsLimit", &limit.to_string()))
            .transpose()?,
        blkio_weight: host.nonzero("BlkioWeight")?,
        ..Resources::default()
    })
}

fn rates(host: &mut Fields, name: &str, amount: &str) -> Result<Vec<DeviceRate>> {
    let mut rates = Vec::new();
    for mut device in host.objects(name)? {
        let (path, rate): (String, u64) = (device.get("Path")?, device.get(amount)?);
        rates.push(host.parse(name, &format!("{path}:{rate}"))?);
    }
    Ok(rates)
}

pub(super) fn ulimits(host: &mut Fields) -> Result<Vec<Ulimit>> {
    let mut limits = Vec::new();
    for mut limit in host.objects("Ulimits")? {
        let name: String = limit.get("Name")?;
        let (soft, hard): (i64, i64) = (limit.get("Soft")?, limit.get("Hard")?);
        limits.push(host.parse("Ulimits", &format!("{name}={soft}:{hard}"))?);
    }
    Ok(limits)
}
