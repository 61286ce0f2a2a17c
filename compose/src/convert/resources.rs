//! Limits and reservations of a task: from `deploy.resources`, or from the older keys of a service.

use model::{ResourceSpec, Resources};
use spec::ParseError;
use spec::device::{CdiDevice, Gpus};
use spec::limit::Cpus;
use spec::resources::MIN_MEMORY;
use spec::size::ByteSize;

use crate::error::Result;
use crate::tree::Value;
use crate::view::{Fields, View};

pub(super) struct TaskResources {
    pub(super) spec: ResourceSpec,
    /// Most memory and swap together; -1 for any amount, 0 for the usual one.
    pub(super) swap: i64,
    /// The devices for `gpus` and for reserved `devices`.
    pub(super) gpus: Vec<String>,
}

pub(super) fn resources(fields: &Fields<'_>, deploy: &Fields<'_>) -> Result<TaskResources> {
    let mut limits = ResourceValues::default();
    let mut reservations = ResourceValues::default();
    if let Some(view) = deploy.get("resources") {
        let fields = view.fields()?;
        limits = fields.or_default("limits", |view| part(view, true))?;
        reservations = fields.or_default("reservations", |view| part(view, false))?;
        fields.finish()?;
    }
    let pids = |view: &View<'_>| view.number::<i64>().map(|pids| pids.max(0));
    let short = |key, value_of_deploy: i64, read: fn(&View<'_>) -> Result<i64>| {
        let Some(view) = fields.get(key) else {
            return Ok(value_of_deploy);
        };
        let value = read(&view)?;
        if value_of_deploy == 0 || value_of_deploy == value {
            Ok(value)
        } else {
            Err(view.fault("`deploy.resources` has a different value for it"))
        }
    };
    let quota = quota(fields)?;
    let limits = ResourceValues {
        cpus: short("cpus", limits.cpus, cpus)?,
        memory: short("mem_limit", limits.memory, memory_limit)?,
        pids: short("pids_limit", limits.pids, pids)?,
        gpus: limits.gpus,
    };
    let memory = short("mem_reservation", reservations.memory, memory)?;
    let limit_cpus = if limits.cpus == 0 { quota } else { limits.cpus };
    let exceeded = |set_aside: i64, limit: i64| limit > 0 && set_aside > limit;
    if exceeded(reservations.cpus, limit_cpus) || exceeded(memory, limits.memory) {
        let why = "`reservations` are higher than `limits`";
        let view = deploy.get("resources");
        return Err(view.as_ref().unwrap_or(&fields.view).fault(why));
    }
    let swap = fields.or_default("memswap_limit", |view| match view.text()? {
        "-1" => Ok(-1),
        _ => self::memory(view),
    })?;
    let mut gpus = fields.or_default("gpus", self::gpus)?;
    gpus.extend(reservations.gpus);
    Ok(TaskResources {
        spec: ResourceSpec {
            reservations: Resources {
                nano_cpus: reservations.cpus,
                memory_bytes: memory,
            },
            limits: Resources {
                nano_cpus: limit_cpus,
                memory_bytes: limits.memory,
            },
            pids: limits.pids,
        },
        swap,
        gpus,
    })
}

#[derive(Default)]
struct ResourceValues {
    cpus: i64,
    memory: i64,
    pids: i64,
    gpus: Vec<String>,
}

fn part(view: &View<'_>, limits: bool) -> Result<ResourceValues> {
    let fields = view.fields()?;
    let mut part = ResourceValues {
        cpus: fields.or_default("cpus", cpus)?,
        memory: fields.or_default("memory", if limits { memory_limit } else { memory })?,
        ..ResourceValues::default()
    };
    if limits {
        part.pids = fields.or_default("pids", View::number::<i64>)?.max(0);
    } else {
        part.gpus = fields.or_default("devices", reserved)?;
        fields.unsupported(&[
            ("generic_resources", "reservations of custom resources are not supported; label the nodes that have them, and use a placement constraint"),
        ]);
    }
    fields.finish()?;
    Ok(part)
}

fn cpus(view: &View<'_>) -> Result<i64> {
    let cpus: Cpus = view.parse()?;
    i64::try_from(cpus.0).map_err(|_| view.fault("is too large"))
}

fn memory(view: &View<'_>) -> Result<i64> {
    let bytes = view.bytes()?;
    i64::try_from(bytes).map_err(|_| view.fault("is too large"))
}

fn memory_limit(view: &View<'_>) -> Result<i64> {
    match view.bytes()? {
        1..MIN_MEMORY => Err(view.fault(format!(
            "is too low; the minimum is {}",
            ByteSize(MIN_MEMORY)
        ))),
        _ => memory(view),
    }
}

/// `cpu_quota` in each `cpu_period`, both in microseconds.
fn quota(fields: &Fields<'_>) -> Result<i64> {
    let period = fields.maybe("cpu_period", View::number::<i64>)?;
    let quota = fields.or_default("cpu_quota", View::number::<i64>)?;
    let period = i128::from(period.filter(|period| *period > 0).unwrap_or(100_000));
    let nano = i128::from(quota.max(0)) * 1_000_000_000 / period;
    Ok(i64::try_from(nano).unwrap_or(i64::MAX))
}

/// `gpus: all`, or a list; as devices.
fn gpus(view: &View<'_>) -> Result<Vec<String>> {
    match &view.node.value {
        Value::Scalar(_) => Ok(written(view.parse()?)),
        _ => reserved(view),
    }
}

/// A list of requests, each for some GPUs; as devices.
fn reserved(view: &View<'_>) -> Result<Vec<String>> {
    let devices: Result<Vec<_>> = view.items()?.iter().map(request).collect();
    Ok(devices?.concat())
}

fn request(view: &View<'_>) -> Result<Vec<String>> {
    let fields = view.fields()?;
    let by_name = match fields.get("driver") {
        None => false,
        Some(driver) => driver.choice(&[("nvidia", false), ("cdi", true)])?,
    };
    let capabilities = fields.maybe("capabilities", View::strings)?;
    let count = fields.maybe("count", View::string)?;
    let ids = fields.get("device_ids");
    fields.unsupported(&[("options", "driver options are not supported")]);
    fields.finish()?;
    if let Some(ids) = ids {
        return match (by_name, count) {
            (_, Some(_)) => Err(view.fault("`count` and `device_ids` can't be combined")),
            (true, None) => ids.checked::<CdiDevice>(),
            (false, None) => some(view, &format!("device={}", ids.strings()?.join(","))),
        };
    }
    if by_name {
        return Err(view.fault("the driver `cdi` needs `device_ids`, such as nvidia.com/gpu=0"));
    }
    if capabilities.is_some_and(|all| !all.iter().any(|capability| capability == "gpu")) {
        return Err(view.fault("only devices with the capability `gpu` can be reserved"));
    }
    some(view, count.as_deref().unwrap_or("all"))
}

fn some(view: &View<'_>, text: &str) -> Result<Vec<String>> {
    let gpus: Gpus = text
        .parse()
        .map_err(|error: ParseError| view.fault(error))?;
    Ok(written(gpus))
}

fn written(Gpus(devices): Gpus) -> Vec<String> {
    devices.into_iter().map(String::from).collect()
}
