//! What a container may use up.

use serde::{Deserialize, Serialize};

use crate::limit::{CpuList, CpuShares, Cpus, DeviceRate, PidsLimit};
use crate::size::{ByteSize, SwapLimit};

/// Limits that conflict or are out of range.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LimitError {
    /// Swap is limited, but memory is not.
    #[error("--memory-swap needs --memory")]
    SwapWithoutMemory,
    /// The total, and the limit of memory.
    #[error("--memory-swap {0} is less than --memory {1}: it must include both memory and swap")]
    SwapBelowMemory(ByteSize, ByteSize),
    /// No container starts with so little.
    #[error("--memory {0} is too low: the minimum is 6m")]
    Memory(ByteSize),
    /// The reservation, and the limit that it exceeds.
    #[error("--memory-reservation {0} is more than --memory {1}")]
    Reservation(ByteSize, ByteSize),
    /// CPU time is limited in two ways.
    #[error("--cpus can't be combined with --cpu-quota or --cpu-period")]
    CpusTwice,
    /// The period is out of range.
    #[error("--cpu-period {0}: use 1000 to 1000000 microseconds")]
    CpuPeriod(u64),
    /// The quota is too small.
    #[error("--cpu-quota {0}: use at least 1000 microseconds")]
    CpuQuota(i64),
    /// A device, and its weight that is out of range.
    #[error("--blkio-weight-device {0}:{1}: use a weight from 10 to 1000")]
    DeviceWeight(String, u64),
    /// The weight is out of range.
    #[error("--blkio-weight {0}: use a number from 10 to 1000")]
    Weight(u16),
}

/// Docker's minimum memory limit of a container, in bytes.
pub const MIN_MEMORY: u64 = 6 << 20;

/// Resource limits of a container; `None` is unlimited.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Resources {
    /// The limit of memory.
    pub memory: Option<ByteSize>,
    /// Limit of memory and swap together. The default is twice the memory limit.
    pub memory_swap: Option<SwapLimit>,
    /// Memory reservation, used when the host runs short.
    pub memory_reservation: Option<ByteSize>,
    /// The tendency to swap, from 0 to 100.
    pub memory_swappiness: Option<u64>,
    /// Whether the OOM killer is disabled.
    pub oom_kill_disable: bool,
    /// The limit of processor time, as a number of CPUs.
    pub cpus: Option<Cpus>,
    /// The container's weight when processor time is shared out.
    pub cpu_shares: Option<CpuShares>,
    /// Period of `cpu_quota` in microseconds.
    pub cpu_period: Option<u64>,
    /// Microseconds of processor time in each period.
    pub cpu_quota: Option<i64>,
    /// Period of `cpu_rt_runtime` in microseconds.
    pub cpu_rt_period: Option<u64>,
    /// Microseconds of processor time for real-time processes in each period.
    pub cpu_rt_runtime: Option<i64>,
    /// The processors that the container may run on.
    pub cpuset_cpus: Option<CpuList>,
    /// The memory nodes that the container may use.
    pub cpuset_mems: Option<CpuList>,
    /// The limit of processes and threads.
    pub pids_limit: Option<PidsLimit>,
    /// Weight of input and output, 10 to 1000.
    pub blkio_weight: Option<u16>,
    /// Weights of input and output on single devices, 10 to 1000.
    pub blkio_weight_device: Vec<DeviceRate>,
    /// Bytes read per second.
    pub device_read_bps: Vec<DeviceRate>,
    /// Bytes written per second.
    pub device_write_bps: Vec<DeviceRate>,
    /// Reads per second.
    pub device_read_iops: Vec<DeviceRate>,
    /// Writes per second.
    pub device_write_iops: Vec<DeviceRate>,
}

impl Resources {
    /// Refuses limits that contradict each other.
    pub fn check(&self) -> Result<(), LimitError> {
        let limit = self.memory.filter(|size| size.0 > 0);
        let total = match self.memory_swap {
            Some(SwapLimit::Total(total)) if total.0 > 0 => Some(total),
            _ => None,
        };
        match (limit, total) {
            (None, Some(_)) => return Err(LimitError::SwapWithoutMemory),
            (Some(limit), Some(total)) if total < limit => {
                return Err(LimitError::SwapBelowMemory(total, limit));
            }
            _ => {}
        }
        if let Some(limit) = limit.filter(|size| size.0 < MIN_MEMORY) {
            return Err(LimitError::Memory(limit));
        }
        if let (Some(limit), Some(reservation)) = (limit, self.memory_reservation)
            && reservation > limit
        {
            return Err(LimitError::Reservation(reservation, limit));
        }
        let has_cpus = self.cpus.is_some_and(|cpus| cpus.0 > 0);
        if has_cpus && (self.cpu_quota.is_some() || self.cpu_period.is_some()) {
            return Err(LimitError::CpusTwice);
        }
        if let Some(period) = self
            .cpu_period
            .filter(|period| !matches!(period, 0 | 1000..=1_000_000))
        {
            return Err(LimitError::CpuPeriod(period));
        }
        if let Some(quota @ 1..1000) = self.cpu_quota {
            return Err(LimitError::CpuQuota(quota));
        }
        let mut weights = self.blkio_weight_device.iter();
        if let Some(wrong) = weights.find(|weight| !(10..=1000).contains(&weight.rate)) {
            return Err(LimitError::DeviceWeight(
                wrong.device.display().to_string(),
                wrong.rate,
            ));
        }
        match self.blkio_weight {
            None | Some(0 | 10..=1000) => Ok(()),
            Some(weight) => Err(LimitError::Weight(weight)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn impossible_limits_are_refused() {
        fn check(memory: Option<&str>, swap: Option<&str>, valid: bool) {
            let requested = Resources {
                memory: memory.map(|text| text.parse().unwrap()),
                memory_swap: swap.map(|text| text.parse().unwrap()),
                ..Resources::default()
            };
            assert_eq!(requested.check().is_ok(), valid, "{memory:?} {swap:?}");
        }
        check(None, None, true);
        check(Some("1g"), Some("1g"), true);
        check(Some("1g"), Some("-1"), true);
        check(Some("1g"), Some("0"), true);
        check(Some("6m"), None, true);
        check(Some("6143k"), None, false);
        check(Some("2g"), Some("1g"), false);
        check(None, Some("1g"), false);
        check(None, Some("-1"), true);
        let weight = |weight| Resources {
            blkio_weight: Some(weight),
            ..Resources::default()
        };
        assert!(weight(5).check().is_err() && weight(500).check().is_ok());
        let twice = Resources {
            cpus: Some("1".parse().unwrap()),
            cpu_quota: Some(50_000),
            ..Resources::default()
        };
        assert!(twice.check().is_err());
        let bandwidth = |quota, period| Resources {
            cpu_quota: Some(quota),
            cpu_period: Some(period),
            ..Resources::default()
        };
        assert!(bandwidth(-1, 1000).check().is_ok());
        assert!(bandwidth(999, 1000).check().is_err() && bandwidth(1000, 999).check().is_err());
    }
}
