//! The `pre_start` hooks of a service: containers that run to their end before it starts.
//!
//! A hook is laid over the keys of its service like a later file, and is then converted like any
//! service. A project runs the result itself. In a stack it becomes a job that the service waits
//! for, so it has its own log, and data gets a snapshot before it runs.

use model::{
    GlobalJob, HealthCheck, MountKind, PreStart, ReplicatedJob, RestartCondition, RestartPolicy,
    ServiceMode, TaskSpec,
};
use spec::suggest::did_you_mean;

use super::depends::ServiceDependency;
use super::service::{self, Service};
use super::tables::Tables;
use crate::error::{Fault, Result};
use crate::host;
use crate::merge::merge;
use crate::tree::{Key, Map, Node};
use crate::view::View;

/// The keys of `container_spec` in the Compose Specification, which a hook can set or inherit.
const CONTAINER_KEYS: &str = "annotations blkio_config cap_add cap_drop cgroup cgroup_parent \
    command configs cpu_count cpu_percent cpu_period cpu_quota cpu_rt_period cpu_rt_runtime \
    cpu_shares cpus cpuset credential_spec device_cgroup_rules devices dns dns_opt dns_search \
    domainname entrypoint env_file environment extra_hosts gpus group_add hostname image init ipc \
    isolation label_file labels logging mac_address mem_limit mem_reservation mem_swappiness \
    memswap_limit models network_mode networks oom_kill_disable oom_score_adj pid pids_limit \
    platform privileged pull_policy pull_refresh_after read_only runtime secrets security_opt \
    shm_size stop_grace_period stop_signal storage_opt sysctls tmpfs ulimits umask use_api_socket \
    user userns_mode uts volumes volumes_from working_dir";

/// Converts the hooks of a service, which was converted from `view`. For a stack it returns their
/// jobs, and for a project it adds them to the service.
pub(super) fn convert(
    service: &mut Service,
    view: &View<'_>,
    tables: &mut Tables<'_>,
) -> Result<Vec<Service>> {
    let items = view.fields()?.or_default("pre_start", View::items)?;
    let mut jobs = Vec::new();

    for (index, item) in items.iter().enumerate() {
        let mut hook = hook(service, index, view.map()?, item, tables)?;
        if view.on_host() {
            add_to_project(service, hook);
            continue;
        }

        // It waits for all that the service waits for, which includes the hooks before it.
        ServiceDependency::add_all(&mut hook.dependencies, &service.dependencies);
        let on_hook = ServiceDependency::on_completion(&hook.short, item.location());
        service.dependencies.push(on_hook);
        jobs.push(hook);
    }
    Ok(jobs)
}

/// Converts one hook. `inherited` has the keys of its service.
fn hook(
    service: &Service,
    index: usize,
    inherited: &Map,
    item: &View<'_>,
    tables: &mut Tables<'_>,
) -> Result<Service> {
    let own = own_keys(item)?;
    let has_own_image = own.given("image").is_some();
    if !has_own_image && own.given("command").or(own.given("entrypoint")).is_none() {
        return Err(item.fault("must have a `command`"));
    }

    let at = item.at();
    let mut base = inherited_keys(inherited, &own);
    base.put("image", Node::text(&service.spec.task.container.image, at));
    let path = ["services", &service.short];
    let keys = merge(Node::map(base, at), Node::map(own, at), &path, item.notes)?;

    let text = match index {
        0 => format!("{}-pre-start", service.short),
        _ => format!("{}-pre-start-{}", service.short, index + 1),
    };
    let view = View::new(&keys, item.path.clone(), item.notes);
    let convert = || service::service(&Key { text, at }, &view, tables);
    let mut hook = item.notes.without_repeated_warnings(convert)?;

    hook.spec.gate.timeout_ms = service.spec.gate.timeout_ms;
    hook.spec.mode = Some(if service.spec.is_global() {
        ServiceMode::GlobalJob(GlobalJob {})
    } else {
        ServiceMode::ReplicatedJob(ReplicatedJob {
            completions: 1,
            concurrent: 0,
        })
    });
    hook.spec.task.pre_start = Some(PreStart {
        service: service.spec.name.clone(),
        has_own_image,
    });
    run_once(&mut hook.spec.task, &service.spec.task);
    Ok(hook)
}

/// Returns the keys that a hook sets for its container, and refuses all others.
fn own_keys(item: &View<'_>) -> Result<Map> {
    let mut own = Map::default();
    for (key, value) in item.entries()? {
        let name = key.text.as_str();
        if is_container_key(name) {
            own.set(key.clone(), value.node.clone());
        } else if name == "per_replica" {
            if !value.node.is_null() && value.boolean()? {
                return Err(value.fault(
                    "a hook for each replica is not supported; run the command in the `entrypoint` instead",
                ));
            }
        } else if !name.starts_with("x-") {
            let hint = did_you_mean(name, CONTAINER_KEYS.split(' '));
            let why = format!("unknown key `{name}`{hint}");
            return Err(Fault::new(key.at, &value.path, why));
        }
    }
    Ok(own)
}

fn is_container_key(name: &str) -> bool {
    CONTAINER_KEYS.split(' ').any(|known| known == name)
}

/// Returns the keys of a service that a hook inherits. The names, addresses and routes of the
/// service are not among them, because its requests must not reach the hook.
fn inherited_keys(service: &Map, own: &Map) -> Map {
    let mut keys = service.clone();
    keys.0.retain(|(key, _)| is_container_key(&key.text));
    keys.remove("mac_address");

    // A container has only one of these two keys.
    if own.given("network_mode").is_some() {
        keys.remove("networks");
    }
    if own.given("networks").is_some() {
        keys.remove("network_mode");
    }

    if let Some(networks) = keys.get_mut("networks").and_then(Node::as_map_mut) {
        let settings = networks.0.iter_mut();
        for settings in settings.filter_map(|(_, node)| node.as_map_mut()) {
            settings.0.retain(|(key, _)| key.text == "gw_priority");
        }
    }
    if let Some(labels) = keys.get_mut("labels").and_then(Node::as_map_mut) {
        let is_route = |name: &str| name.starts_with("traefik") || name.starts_with("caddy");
        labels.0.retain(|(key, _)| !is_route(&key.text));
    }
    keys
}

/// Makes a task of a hook, which runs once, where and within the limits that `deploy` gives to its
/// service.
fn run_once(hook: &mut TaskSpec, service: &TaskSpec) {
    hook.restart = RestartPolicy::default();
    hook.restart.set_condition(RestartCondition::None);
    hook.container.healthcheck = Some(HealthCheck {
        test: vec!["NONE".to_owned()],
        ..HealthCheck::default()
    });
    // An automatic update of the service runs the hook again, but never the hook alone.
    if hook.container.update_interval().is_some() {
        hook.container.pull.clear();
    }

    hook.placement.constraints = service.placement.constraints.clone();
    hook.placement.stateless = service.placement.stateless;

    let limits = &mut hook.resources.limits;
    for (own, inherited) in [
        (&mut limits.nano_cpus, service.resources.limits.nano_cpus),
        (
            &mut limits.memory_bytes,
            service.resources.limits.memory_bytes,
        ),
        (&mut hook.resources.pids, service.resources.pids),
    ] {
        if *own == 0 {
            *own = inherited;
        }
    }
}

/// A project gives a hook all volumes and files of the service's container, so the hook only keeps
/// those that it adds.
fn add_to_project(service: &mut Service, mut hook: Service) {
    let inherited = &service.spec.task.container;
    let own = &mut hook.spec.task.container;
    own.mounts
        .retain(|mount| mount.kind() == MountKind::Tmpfs || !inherited.mounts.contains(mount));
    own.secrets.retain(|file| !inherited.secrets.contains(file));
    own.configs.retain(|file| !inherited.configs.contains(file));

    ServiceDependency::add_all(&mut service.dependencies, &hook.dependencies);
    service.host.pre_start.push(host::Service {
        name: service.short.clone(),
        spec: hook.spec,
        host: hook.host,
    });
}
