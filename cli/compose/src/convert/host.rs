//! The keys of a service that only one host can follow, and warnings about those that only a
//! cluster can.

use model::{RestartCondition, ServiceMode, ServiceSpec};
use spec::limit::DeviceRate;
use spec::mount::VolumesFrom;
use spec::resources::Resources;
use spec::restart::RestartPolicy;
use spec::size::ByteSize;

use super::depends::ServiceDependency;
use super::tables::Tables;
use super::{build, develop, hooks, ports, unsupported};
use crate::error::Result;
use crate::host::{HostOptions, Owner};
use crate::view::{Fields, View};

/// Reads the keys. Services whose namespaces or volumes are used are added to `dependencies`.
pub(super) fn options(
    fields: &Fields<'_>,
    tables: &Tables<'_>,
    dependencies: &mut Vec<ServiceDependency>,
) -> Result<HostOptions> {
    let mut depend_on = |owner: &Owner, restart, view: &View<'_>| {
        if let Owner::Service(name) = owner {
            ServiceDependency::imply(dependencies, name, restart, view.location());
        }
    };
    let mut namespace = |key| {
        let view = fields.get(key)?;
        let owner = Owner::parse(view.node.as_text()?)?;
        // A container gets new namespaces at each start.
        depend_on(&owner, true, &view);
        Some(owner)
    };
    let network_of = namespace("network_mode");
    let pid_of = namespace("pid");
    let ipc_of = namespace("ipc");
    let mut volumes_from = Vec::new();
    for item in fields.or_default("volumes_from", View::items)? {
        let (owner, read_only) = item.read(source_of_volumes)?;
        depend_on(&owner, false, &item);
        volumes_from.push((owner, read_only));
    }
    if let (Some(_), Some(ports)) = (&network_of, fields.get("ports"))
        && !ports.items()?.is_empty()
    {
        return Err(ports.fault(
            "a service that uses the network of another one can't publish ports: publish them there",
        ));
    }
    if let (Some(links), Some(mode)) = (fields.get("external_links"), fields.get("network_mode"))
        && (network_of.is_some() || matches!(mode.text()?, "host" | "none"))
    {
        return Err(links.fault("only a service with a network of its own can have links"));
    }
    let mut build = fields.maybe("build", |view| build::read(view, tables))?;
    if let Some(build) = &mut build {
        build.is_only_source = fields.get("image").is_none();
        build.always = fields.maybe("pull_policy", View::text)? == Some("build");
    }
    let annotations = fields.or_default("annotations", View::pairs)?.into_iter();
    Ok(HostOptions {
        image_id: None,
        is_built_elsewhere: false,
        sent_files: Vec::new(),
        container_name: fields.maybe("container_name", View::string)?,
        restart: RestartPolicy::No,
        ports: ports::of_host(fields)?,
        expose: fields.or_default("expose", View::parsed)?,
        network_of,
        pid_of,
        ipc_of,
        volumes_from,
        subpaths: fields.or_default("volumes", |view| tables.volumes.subpaths(view))?,
        resources: resources(fields)?,
        uts: fields.or_default("uts", View::parse)?,
        cgroupns: fields.or_default("cgroup", View::parse)?,
        userns: fields.or_default("userns_mode", View::parse)?,
        runtime: fields.or_default("runtime", runtime)?,
        mac_address: fields.maybe("mac_address", View::parse)?,
        endpoints: fields.or_default("networks", |view| tables.networks.endpoints(view))?,
        external_links: fields.or_default("external_links", View::parsed)?,
        // Set when all services are known.
        links: Vec::new(),
        device_cgroup_rules: fields.or_default("device_cgroup_rules", View::strings)?,
        annotations: annotations
            .map(|(key, value)| format!("{key}={value}"))
            .collect(),
        platform: fields.maybe("platform", View::string)?,
        is_detached: fields.maybe("attach", View::boolean)? == Some(false),
        pre_start: fields.or_default("pre_start", hooks::pre_start)?,
        post_start: fields.or_default("post_start", hooks::list)?,
        pre_stop: fields.or_default("pre_stop", hooks::list)?,
        watch: fields.or_default("develop", |view| develop::watch(view, build.is_some()))?,
        build,
    })
}

/// Completes the options with what has been converted for a cluster, and warns about the keys that
/// only a cluster follows.
pub(super) fn adapt(
    host: &mut HostOptions,
    spec: &mut ServiceSpec,
    fields: &Fields<'_>,
    deploy: &Fields<'_>,
    has_restart_condition: bool,
) -> Result<()> {
    let is_job = spec.is_job();
    let policy = &mut spec.task.restart;
    if !has_restart_condition && deploy.get("restart_policy").is_none() {
        policy.set_condition(RestartCondition::None);
    }
    let max_retries = u32::try_from(policy.max_attempts).unwrap_or(u32::MAX);
    let unless_stopped = fields.maybe("restart", View::text)? == Some("unless-stopped");
    host.restart = match policy.condition() {
        RestartCondition::None => RestartPolicy::No,
        RestartCondition::OnFailure => RestartPolicy::OnFailure { max_retries },
        RestartCondition::Any if is_job => RestartPolicy::OnFailure { max_retries },
        RestartCondition::Any if unless_stopped => RestartPolicy::UnlessStopped,
        RestartCondition::Any => RestartPolicy::Always,
    };
    let reserved = u64::try_from(spec.task.resources.reservations.memory_bytes).ok();
    host.resources.memory_reservation = reserved.filter(|bytes| *bytes > 0).map(ByteSize);
    if !spec.schedule.is_empty() {
        spec.mode = Some(ServiceMode::ReplicatedJob(Default::default()));
    }
    warn_of_cluster_keys(fields, deploy);
    Ok(())
}

fn warn_of_cluster_keys(fields: &Fields<'_>, deploy: &Fields<'_>) {
    const IGNORED: &str = "has no effect on one host; only a stack follows it";
    const SCHEDULE: &str = "only a cluster runs jobs on a schedule: this one is not started; `compose run` runs it once";
    let extensions = [
        ("x-autoscale", IGNORED),
        ("x-canary", IGNORED),
        ("x-gate", IGNORED),
        ("x-rebalance", IGNORED),
        ("x-schedule", SCHEDULE),
        ("x-stateless", IGNORED),
        ("x-at-most-one", IGNORED),
    ];
    fields.unsupported(&extensions);
    deploy.unsupported(&extensions);
    deploy.unsupported(&[("placement", IGNORED), ("rollback_config", IGNORED)]);
}

/// Parses an item of `volumes_from`: `SERVICE[:ro|:rw]` or `container:NAME[:ro|:rw]`.
fn source_of_volumes(text: &str) -> Result<(Owner, Option<bool>), spec::ParseError> {
    let of_container = text.strip_prefix("container:");
    let from: VolumesFrom = of_container.unwrap_or(text).parse()?;
    let owner = match of_container {
        Some(_) => Owner::Container(from.container),
        None => Owner::Service(from.container),
    };
    Ok((owner, from.read_only))
}

fn runtime(view: &View<'_>) -> Result<Option<String>> {
    let name = view.text()?;
    if name.contains('/') {
        return Err(view.fault(
            "must be the name of an installed runtime, not a path: it runs as root on the host",
        ));
    }
    if name == "nvidia" {
        view.warn("GPUs need no other runtime, and this key gives none: use `gpus: all`");
        return Ok(None);
    }
    Ok((!unsupported::DEFAULT_RUNTIMES.contains(&name)).then(|| name.to_owned()))
}

fn resources(fields: &Fields<'_>) -> Result<Resources> {
    let mut resources = Resources {
        cpuset_cpus: fields.maybe("cpuset", View::parse)?,
        cpu_rt_period: fields.maybe("cpu_rt_period", microseconds)?,
        cpu_rt_runtime: fields
            .maybe("cpu_rt_runtime", microseconds)?
            .map(u64::cast_signed),
        memory_swappiness: fields.maybe("mem_swappiness", View::number)?,
        oom_kill_disable: fields.or_default("oom_kill_disable", View::boolean)?,
        // Set below.
        blkio_weight: None,
        blkio_weight_device: Vec::new(),
        device_read_bps: Vec::new(),
        device_write_bps: Vec::new(),
        device_read_iops: Vec::new(),
        device_write_iops: Vec::new(),
        // Read with the limits of the service, where period and quota become `cpus`.
        memory: None,
        memory_swap: None,
        memory_reservation: None,
        cpus: None,
        cpu_shares: None,
        cpu_period: None,
        cpu_quota: None,
        pids_limit: None,
        // Compose files have no key for it.
        cpuset_mems: None,
    };
    if let Some(view) = fields.get("blkio_config") {
        let fields = view.fields()?;
        let rates = |view: &View<'_>| per_device(view, "rate");
        resources.blkio_weight = fields.maybe("weight", View::number)?;
        resources.blkio_weight_device =
            fields.or_default("weight_device", |view| per_device(view, "weight"))?;
        resources.device_read_bps = fields.or_default("device_read_bps", rates)?;
        resources.device_write_bps = fields.or_default("device_write_bps", rates)?;
        resources.device_read_iops = fields.or_default("device_read_iops", rates)?;
        resources.device_write_iops = fields.or_default("device_write_iops", rates)?;
        fields.finish()?;
    }
    Ok(resources)
}

/// A number of microseconds, or a duration.
fn microseconds(view: &View<'_>) -> Result<u64> {
    view.number()
        .or_else(|_| Ok(view.milliseconds()?.saturating_mul(1000)))
}

/// A list of devices, each with `path` and the number `key`.
fn per_device(view: &View<'_>, key: &'static str) -> Result<Vec<DeviceRate>> {
    let rate = |item: &View<'_>| {
        let fields = item.fields()?;
        let path = fields.or_default("path", View::string)?;
        let rate = fields.or_default(key, View::string)?;
        fields.finish()?;
        DeviceRate::new(&path, &rate).map_err(|why| item.fault(why))
    };
    view.items()?.iter().map(rate).collect()
}
