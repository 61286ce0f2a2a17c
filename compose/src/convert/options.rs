//! The keys of a container that Docker Compose has, and Swarm lacks.

use model::{BlockIo, ContainerOptions};
use spec::ParseError;
use spec::limit::{CpuList, DeviceRate};
use spec::mode::{CgroupMode, UsernsMode, UtsMode};
use spec::network::{ContainerLink, MacAddress};
use spec::port::ExposedPort;

use super::names::names_owner;
use crate::error::Result;
use crate::view::{Fields, View};

/// The names that mean no special runtime.
const DEFAULT_RUNTIMES: [&str; 3] = ["runc", "crun", "io.containerd.runc.v2"];

pub(super) fn read(fields: &Fields<'_>) -> Result<ContainerOptions> {
    if let (Some(links), Some(mode)) = (fields.get("external_links"), fields.get("network_mode"))
        && (names_owner(mode.text()?) || matches!(mode.text()?, "host" | "none"))
    {
        return Err(links.fault("only a service with a network of its own can have links"));
    }

    Ok(ContainerOptions {
        umask: fields.maybe("umask", umask)?,
        uts: fields.or_default("uts", checked::<UtsMode>)?,
        cgroup: fields.or_default("cgroup", checked::<CgroupMode>)?,
        userns: fields.or_default("userns_mode", checked::<UsernsMode>)?,
        runtime: fields.or_default("runtime", runtime)?,
        annotations: fields.or_default("annotations", View::pairs)?,
        device_cgroup_rules: fields.or_default("device_cgroup_rules", View::strings)?,
        mac_address: fields.or_default("mac_address", checked::<MacAddress>)?,
        expose: fields.or_default("expose", View::checked::<ExposedPort>)?,
        external_links: fields.or_default("external_links", View::checked::<ContainerLink>)?,
        cpuset: fields.or_default("cpuset", checked::<CpuList>)?,
        cpu_rt_period: fields.maybe("cpu_rt_period", microseconds)?,
        cpu_rt_runtime: fields.maybe("cpu_rt_runtime", microseconds)?,
        memory_swappiness: fields.maybe("mem_swappiness", View::number)?,
        oom_kill_disable: fields.or_default("oom_kill_disable", View::boolean)?,
        block_io: fields.or_default("blkio_config", block_io)?,
    })
}

/// Returns a text as it is written, once it is sure that nodes can read it.
pub(super) fn checked<T: std::str::FromStr<Err = ParseError>>(view: &View<'_>) -> Result<String> {
    view.parse::<T>()?;
    view.string()
}

/// A umask is written like the mode of a file.
fn umask(view: &View<'_>) -> Result<u32> {
    match view.mode()? {
        umask @ 0..=0o777 => Ok(umask),
        _ => Err(view.fault("must be from 0 to 0777")),
    }
}

/// Returns the name of the runtime; empty for the default one.
fn runtime(view: &View<'_>) -> Result<String> {
    match view.text()? {
        name if name.contains('/') => Err(view.fault(
            "must be the name of an installed runtime, not a path: it runs as root on the host",
        )),
        "nvidia" => {
            view.warn("GPUs need no other runtime, and this key gives none: use `gpus: all`");
            Ok(String::new())
        }
        name if DEFAULT_RUNTIMES.contains(&name) => Ok(String::new()),
        name => Ok(name.to_owned()),
    }
}

/// A number of microseconds, or a duration.
fn microseconds(view: &View<'_>) -> Result<u64> {
    view.number()
        .or_else(|_| Ok(view.milliseconds()?.saturating_mul(1000)))
}

fn block_io(view: &View<'_>) -> Result<BlockIo> {
    let fields = view.fields()?;
    let rates = |view: &View<'_>| per_device(view, "rate");
    let block_io = BlockIo {
        weight: fields.maybe("weight", View::number)?,
        weight_device: fields.or_default("weight_device", |view| per_device(view, "weight"))?,
        read_bps: fields.or_default("device_read_bps", rates)?,
        write_bps: fields.or_default("device_write_bps", rates)?,
        read_iops: fields.or_default("device_read_iops", rates)?,
        write_iops: fields.or_default("device_write_iops", rates)?,
    };
    fields.finish()?;
    Ok(block_io)
}

/// Converts a list of devices, each with `path` and the number `key`, to `PATH:NUMBER`.
fn per_device(view: &View<'_>, key: &'static str) -> Result<Vec<String>> {
    let entry = |item: &View<'_>| {
        let fields = item.fields()?;
        let path = fields.or_default("path", View::string)?;
        let number = fields.or_default(key, View::string)?;
        fields.finish()?;

        let parsed = DeviceRate::new(&path, &number).map_err(|why| item.fault(why))?;
        Ok(format!("{path}:{}", parsed.rate))
    };
    view.items()?.iter().map(entry).collect()
}
