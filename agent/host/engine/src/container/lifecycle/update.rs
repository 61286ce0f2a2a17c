//! Changing the limits and the restart policy of a container: immediately if it runs, and for its
//! next start.

use oci_spec::runtime::{LinuxCpu, LinuxMemory, LinuxResources};
use spec::resources::Resources;
use spec::restart::RestartPolicy;
use sys::files::Durable;

use crate::base::Base;
use crate::container::lifecycle::change;
use crate::container::lifecycle::change::Change;
use crate::error::{Error, Result};
use crate::events::{self, Event};
use crate::host;
use crate::oci::resources::{BlockDevices, CPU_PERIOD, resources};
use crate::record::lifecycle::Input;
use crate::record::lifecycle::stored::StoredState;
use crate::record::request::RunSpec;
use crate::record::{Record, restart, running};
use crate::run;
use crate::state::json;

pub(crate) fn update(
    base: &Base,
    name: &str,
    requested: &Resources,
    policy: Option<RestartPolicy>,
) -> Result<Option<String>> {
    let (_lock, mut record) = change::lock(base, name)?;
    if let Some(policy) = policy {
        restart::check(policy, &record.spec)?;
    }
    if *requested != Resources::default() {
        apply(base, &record, requested)?;
    }
    if let Some(policy) = policy {
        record.spec.container.resources = changed(&record.spec.container.resources, requested);
        record.spec.restart = policy;
        json::write(&base.layout.record(&record.id), &record, Durable::Yes)?;
        if policy == RestartPolicy::No {
            StoredState::open(&base.layout, &record)?.apply(Input::PolicyRemoved)?;
        }
    }
    events::record(base, Event::container("update", &record));
    Ok(run::ignored_limit(&base.runtime, &record.id, requested))
}

/// Changes the record and, if the container runs, the cgroup. The caller holds its lock. If the
/// kernel refuses, nothing changes.
pub(crate) fn apply(base: &Base, before: &Record, requested: &Resources) -> Result<()> {
    let id = &before.id;
    let mut record = before.clone();
    record.spec.container.resources = changed(&before.spec.container.resources, requested);
    host::check_sets(requested)?;
    let limits = limits(&record.spec, requested, base.host()?.cpus)?;
    let runs = running::status(&base.runtime, id).is_some();
    let has_weight = |spec: &RunSpec| {
        spec.container
            .resources
            .blkio_weight
            .is_some_and(|weight| weight > 0)
    };
    if runs && has_weight(&before.spec) && !has_weight(&record.spec) {
        return Err(Error::State {
            operation: "update",
            object: format!("container {}", record.name),
            why: "its --blkio-weight can't be removed while it is running; stop it first, or set another weight"
                .to_owned(),
        });
    }
    let write = |record: &Record| json::write(&base.layout.record(id), record, Durable::Yes);
    if !runs {
        return write(&record);
    }
    let change = Change::Limits {
        before: Box::new(before.spec.container.resources.clone()),
        requested: Box::new(requested.clone()),
    };
    change::begin(base, id, &change)?;
    let applied = write(&record).and_then(|()| {
        run::update(base, &record, &limits).or_else(|refused| write(before).and(Err(refused)))
    });
    change::end(base, id)?;
    applied
}

/// The old limits with the requested changes.
fn changed(before: &Resources, requested: &Resources) -> Resources {
    let mut new = before.clone();
    // Both set the CPU time: the last one given counts.
    if requested.cpus.is_some() {
        (new.cpu_quota, new.cpu_period) = (None, None);
    } else if requested.cpu_quota.is_some() || requested.cpu_period.is_some() {
        new.cpus = None;
    }
    if requested.memory.is_some_and(|limit| limit.0 == 0) {
        // It counts both together.
        new.memory_swap = None;
    }
    macro_rules! take {
        ($($field:ident),*) => {
            $(if requested.$field.is_some() {
                new.$field.clone_from(&requested.$field);
            })*
        };
    }
    take!(
        memory,
        memory_swap,
        memory_reservation,
        cpus,
        cpu_shares,
        cpu_period,
        cpu_quota,
        cpu_rt_period,
        cpu_rt_runtime,
        cpuset_cpus,
        cpuset_mems,
        pids_limit,
        blkio_weight
    );
    new
}

/// The limits for the kernel: only the requested ones, with explicit values for removed limits.
fn limits(spec: &RunSpec, requested: &Resources, cpus: u32) -> Result<LinuxResources> {
    let mut limits = resources(spec, cpus, &[], &BlockDevices::default())?;
    limits.set_devices(None);
    let is_asked = requested.memory.or(requested.memory_reservation).is_some()
        || requested.memory_swap.is_some();
    let of_memory = limits.memory().unwrap_or_default();
    limits.set_memory(is_asked.then(|| memory(of_memory, requested)));
    let of_cpu = limits.cpu().clone().unwrap_or_default();
    limits.set_cpu(Some(cpu(of_cpu, requested)));
    if requested.pids_limit.is_none() {
        limits.set_pids(None);
    }
    if requested.blkio_weight.is_none() {
        limits.set_block_io(None);
    }
    Ok(limits)
}

fn memory(mut memory: LinuxMemory, requested: &Resources) -> LinuxMemory {
    match memory.limit() {
        Some(_) => memory.set_check_before_update(Some(true)),
        None => memory.set_limit(Some(-1)).set_swap(Some(-1)),
    };
    if requested.memory_reservation.is_some_and(|size| size.0 == 0) {
        memory.set_reservation(Some(-1));
    }
    memory
}

fn cpu(mut cpu: LinuxCpu, requested: &Resources) -> LinuxCpu {
    if requested.cpus.is_some() || requested.cpu_quota.is_some() || requested.cpu_period.is_some() {
        // Each of the two would leave the other as it was.
        let quota = cpu.quota().filter(|quota| *quota != 0);
        let period = cpu.period().filter(|period| *period != 0);
        cpu.set_quota(Some(quota.unwrap_or(-1)));
        cpu.set_period(Some(period.unwrap_or(CPU_PERIOD)));
    }
    if requested.cpu_shares.is_some_and(|shares| shares.0 == 0) {
        cpu.set_shares(Some(1024));
    }
    cpu
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_requested_limits_change() {
        let given = |memory: Option<&str>, cpus: Option<&str>, quota: Option<i64>| Resources {
            memory: memory.map(|text| text.parse().unwrap()),
            cpus: cpus.map(|text| text.parse().unwrap()),
            cpu_quota: quota,
            ..Resources::default()
        };
        let before = given(Some("1g"), Some("1.5"), None);
        let check = |requested: Resources, expected: Resources| {
            assert_eq!(changed(&before, &requested), expected, "{requested:?}");
        };
        check(Resources::default(), before.clone());
        check(
            given(Some("2g"), None, None),
            given(Some("2g"), Some("1.5"), None),
        );
        check(
            given(None, Some("2"), None),
            given(Some("1g"), Some("2"), None),
        );
        check(
            given(None, None, Some(50_000)),
            given(Some("1g"), None, Some(50_000)),
        );
    }

    #[test]
    fn a_weight_that_is_taken_off_is_the_usual_one() {
        let requested = Resources {
            cpu_shares: Some("0".parse().unwrap()),
            ..Resources::default()
        };
        let told = limits(&RunSpec::new("i"), &requested, 4).unwrap();
        let shares = told.cpu().as_ref().and_then(LinuxCpu::shares);
        assert_eq!(shares, Some(1024));
    }

    #[test]
    fn a_limit_that_is_taken_off_is_taken_off_the_kernel() {
        let mut spec = RunSpec::new("i");
        spec.container.resources.memory = Some("1g".parse().unwrap());
        spec.container.resources.memory_swap = Some("3g".parse().unwrap());
        spec.container.resources.memory_reservation = Some("512m".parse().unwrap());
        spec.container.resources.cpu_period = Some(50_000);
        spec.container.resources.cpu_quota = Some(25_000);
        let told = |requested: Resources| {
            let mut spec = spec.clone();
            spec.container.resources = changed(&spec.container.resources, &requested);
            let told = limits(&spec, &requested, 4).unwrap();
            let memory = told.memory().unwrap_or_default();
            let cpu = told.cpu().clone().unwrap_or_default();
            (
                [memory.limit(), memory.swap(), memory.reservation()],
                (cpu.quota(), cpu.period()),
            )
        };
        const G: i64 = 1 << 30;
        let quota = (Some(25_000), Some(50_000));
        let requested = Resources {
            memory_reservation: Some("0".parse().unwrap()),
            ..Resources::default()
        };
        let expected = [Some(G), Some(3 * G), Some(-1)];
        assert_eq!(told(requested), (expected, quota));
        let requested = Resources {
            memory_swap: Some("0".parse().unwrap()),
            ..Resources::default()
        };
        let expected = [Some(G), Some(2 * G), Some(G / 2)];
        assert_eq!(told(requested), (expected, quota));
        let requested = Resources {
            memory: Some("0".parse().unwrap()),
            ..Resources::default()
        };
        let expected = [Some(-1), Some(-1), Some(G / 2)];
        assert_eq!(told(requested), (expected, quota));
        let requested = Resources {
            cpu_period: Some(0),
            ..Resources::default()
        };
        assert_eq!(told(requested).1, (Some(25_000), Some(100_000)));
    }

    #[test]
    fn the_kernel_gets_the_changed_limits() {
        type KernelLimits = (Option<i64>, Option<i64>, Option<i64>, Option<i64>);
        let check = |change: fn(&mut Resources), expected: KernelLimits| {
            let mut spec = RunSpec::new("i");
            spec.container.resources.memory = Some("1g".parse().unwrap());
            spec.container.resources.cpus = Some("1".parse().unwrap());
            let mut requested = Resources::default();
            change(&mut requested);
            spec.container.resources = changed(&spec.container.resources, &requested);
            let told = limits(&spec, &requested, 4).unwrap();
            let memory = told.memory().unwrap_or_default();
            let quota = told.cpu().as_ref().and_then(LinuxCpu::quota);
            let pids = told.pids().map(|pids| pids.limit());
            assert_eq!(
                (memory.limit(), memory.swap(), quota, pids),
                expected,
                "{requested:?}"
            );
        };
        const G: i64 = 1 << 30;
        check(|_| {}, (None, None, Some(100_000), None));
        check(
            |requested| requested.memory = Some("2g".parse().unwrap()),
            (Some(2 * G), Some(4 * G), Some(100_000), None),
        );
        check(
            |requested| requested.memory = Some("0".parse().unwrap()),
            (Some(-1), Some(-1), Some(100_000), None),
        );
        check(
            |requested| requested.cpus = Some("0".parse().unwrap()),
            (None, None, Some(-1), None),
        );
        check(
            |requested| requested.cpu_quota = Some(0),
            (None, None, Some(-1), None),
        );
        check(
            |requested| requested.pids_limit = Some("-1".parse().unwrap()),
            (None, None, Some(100_000), Some(-1)),
        );
    }
}
