//! Limits as the cgroups take them.

use oci_spec::runtime::{
    LinuxBlockIo, LinuxBlockIoBuilder, LinuxCpu, LinuxMemory, LinuxPids, LinuxResources,
    LinuxThrottleDevice, LinuxThrottleDeviceBuilder, LinuxWeightDeviceBuilder,
};
use spec::resources::Resources;
use spec::size::{ByteSize, SwapLimit};

use super::devices::{Device, rules};
use crate::error::{Error, Result};
use crate::record::request::RunSpec;

/// Rates with the numbers of their devices.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct BlockDevices {
    pub(crate) weights: Vec<Rate>,
    pub(crate) read_bps: Vec<Rate>,
    pub(crate) write_bps: Vec<Rate>,
    pub(crate) read_iops: Vec<Rate>,
    pub(crate) write_iops: Vec<Rate>,
}

/// A rate or the weight of one block device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Rate {
    pub(crate) major: u32,
    pub(crate) minor: u32,
    pub(crate) rate: u64,
}

/// A twentieth of the default, so that a build gets little more than the time that services leave.
const BUILD_CPU_SHARES: u64 = 50;

/// Microseconds; the kernel's own.
pub(crate) const CPU_PERIOD: u64 = 100_000;

pub(crate) fn resources(
    spec: &RunSpec,
    cpus: u32,
    devices: &[Device],
    block: &BlockDevices,
) -> Result<LinuxResources> {
    let requested = &spec.container.resources;
    requested
        .check()
        .map_err(|why| Error::Invalid(why.to_string()))?;
    let mut result = LinuxResources::default();
    result.set_devices(Some(rules(
        spec.container.privileged,
        devices,
        &spec.device_cgroup_rules,
    )?));
    result.set_memory(memory(requested));
    // Nobody has asked for this limit, so its absence must not fail a build. Without root, the
    // controller may not be delegated.
    let is_held_back =
        spec.build_step && !crate::rootless::is_rootless() && runtime::cgroup::has_cpu_controller();
    let default_shares = is_held_back.then_some(BUILD_CPU_SHARES);
    result.set_cpu(cpu(requested, cpus, default_shares)?);
    result.set_pids(requested.pids_limit.map(|limit| {
        let mut pids = LinuxPids::default();
        pids.set_limit(
            limit
                .0
                .and_then(|limit| i64::try_from(limit).ok())
                .unwrap_or(-1),
        );
        pids
    }));
    result.set_block_io(block_io(requested, block)?);
    Ok(result)
}

fn memory(requested: &Resources) -> Option<LinuxMemory> {
    let signed = ByteSize::signed;
    let limit = requested.memory.filter(|size| size.0 > 0);
    let swap = limit.map(|limit| match requested.memory_swap {
        Some(SwapLimit::Unlimited) => -1,
        Some(SwapLimit::Total(total)) if total.0 > 0 => total.signed(),
        _ => ByteSize(limit.0.saturating_mul(2)).signed(),
    });
    let reservation = requested.memory_reservation.filter(|size| size.0 > 0);
    if limit.is_none()
        && reservation.is_none()
        && requested.memory_swappiness.is_none()
        && !requested.oom_kill_disable
    {
        return None;
    }
    let mut memory = LinuxMemory::default();
    memory.set_limit(limit.map(signed));
    memory.set_swap(swap);
    memory.set_reservation(reservation.map(signed));
    memory.set_swappiness(requested.memory_swappiness);
    memory.set_disable_oom_killer(requested.oom_kill_disable.then_some(true));
    Some(memory)
}

fn cpu(
    requested: &Resources,
    host_cpus: u32,
    default_shares: Option<u64>,
) -> Result<Option<LinuxCpu>> {
    let mut cpu = LinuxCpu::default();
    if let Some(cpus) = requested.cpus.filter(|cpus| cpus.0 > 0) {
        if cpus.0 > u64::from(host_cpus) * 1_000_000_000 || cpus.0 < 10_000_000 {
            return Err(Error::Invalid(format!(
                "--cpus {}: this host has {host_cpus} CPUs; use a number from 0.01 to {host_cpus}",
                cpus.0 as f64 / 1e9
            )));
        }
        cpu.set_period(Some(CPU_PERIOD));
        cpu.set_quota(Some((cpus.0 / (1_000_000_000 / CPU_PERIOD)) as i64));
    } else {
        cpu.set_period(requested.cpu_period);
        cpu.set_quota(requested.cpu_quota);
    }
    cpu.set_realtime_period(requested.cpu_rt_period);
    cpu.set_realtime_runtime(requested.cpu_rt_runtime);
    cpu.set_shares(
        requested
            .cpu_shares
            .map(|shares| shares.0)
            .filter(|shares| *shares > 0)
            .or(default_shares),
    );
    cpu.set_cpus(requested.cpuset_cpus.as_ref().map(|list| list.0.clone()));
    cpu.set_mems(requested.cpuset_mems.as_ref().map(|list| list.0.clone()));
    Ok((cpu != LinuxCpu::default()).then_some(cpu))
}

fn block_io(requested: &Resources, block: &BlockDevices) -> Result<Option<LinuxBlockIo>> {
    let weight = requested.blkio_weight.filter(|weight| *weight > 0);
    if weight.is_none() && *block == BlockDevices::default() {
        return Ok(None);
    }
    let throttle = |rates: &[Rate]| -> Result<Vec<LinuxThrottleDevice>> {
        rates
            .iter()
            .map(|rate| {
                LinuxThrottleDeviceBuilder::default()
                    .major(rate.major)
                    .minor(rate.minor)
                    .rate(rate.rate)
                    .build()
                    .map_err(Error::from)
            })
            .collect()
    };
    let weight_of = |weight: &Rate| {
        LinuxWeightDeviceBuilder::default()
            .major(weight.major)
            .minor(weight.minor)
            .weight(u16::try_from(weight.rate).unwrap_or(u16::MAX))
            .build()
    };
    let weights: Result<Vec<_>, _> = block.weights.iter().map(weight_of).collect();
    let mut io = LinuxBlockIoBuilder::default()
        .weight_device(weights?)
        .throttle_read_bps_device(throttle(&block.read_bps)?)
        .throttle_write_bps_device(throttle(&block.write_bps)?)
        .throttle_read_iops_device(throttle(&block.read_iops)?)
        .throttle_write_iops_device(throttle(&block.write_iops)?);
    if let Some(weight) = weight {
        io = io.weight(weight);
    }
    io.build().map(Some).map_err(Error::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    const G: i64 = 1 << 30;

    #[test]
    fn memory_and_swap() {
        fn check(memory_: Option<&str>, swap: Option<&str>, expected: (Option<i64>, Option<i64>)) {
            let requested = Resources {
                memory: memory_.map(|text| text.parse().unwrap()),
                memory_swap: swap.map(|text| text.parse().unwrap()),
                ..Resources::default()
            };
            let got = memory(&requested).map_or((None, None), |m| (m.limit(), m.swap()));
            assert_eq!(got, expected, "{memory_:?} {swap:?}");
        }
        check(None, None, (None, None));
        check(Some("1g"), None, (Some(G), Some(2 * G)));
        check(Some("1g"), Some("3g"), (Some(G), Some(3 * G)));
        check(Some("1g"), Some("1g"), (Some(G), Some(G)));
        check(Some("1g"), Some("-1"), (Some(G), Some(-1)));
        check(Some("1g"), Some("0"), (Some(G), Some(2 * G)));
        check(Some("0"), None, (None, None));
        check(None, Some("-1"), (None, None));
    }

    #[test]
    fn processors() {
        fn check(
            cpus: Option<&str>,
            quota: Option<i64>,
            expected: Option<Option<(Option<u64>, Option<i64>)>>,
        ) {
            let requested = Resources {
                cpus: cpus.map(|text| text.parse().unwrap()),
                cpu_quota: quota,
                ..Resources::default()
            };
            let got = cpu(&requested, 2, None)
                .ok()
                .map(|c| c.map(|c| (c.period(), c.quota())));
            assert_eq!(got, expected, "{cpus:?} {quota:?}");
        }
        check(None, None, Some(None));
        check(
            Some("1.5"),
            None,
            Some(Some((Some(100_000), Some(150_000)))),
        );
        check(Some("0.01"), None, Some(Some((Some(100_000), Some(1000)))));
        check(Some("0"), None, Some(None));
        check(None, Some(50_000), Some(Some((None, Some(50_000)))));
        check(Some("2.1"), None, None);
        check(Some("0.001"), None, None);
    }

    #[test]
    fn block_devices() {
        let rate = Rate {
            major: 8,
            minor: 0,
            rate: 100,
        };
        let block = BlockDevices {
            read_bps: vec![rate],
            ..BlockDevices::default()
        };
        let io = block_io(&Resources::default(), &block).unwrap().unwrap();
        assert_eq!(
            io.throttle_read_bps_device().as_ref().unwrap()[0].rate(),
            100
        );
    }

    #[test]
    fn processes() {
        let mut spec = RunSpec::new("i");
        spec.container.resources.pids_limit = Some("100".parse().unwrap());
        let got = resources(&spec, 1, &[], &BlockDevices::default()).unwrap();
        assert_eq!(got.pids().as_ref().unwrap().limit(), 100);
    }
}
