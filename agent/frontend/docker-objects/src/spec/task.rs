//! The template of tasks: resources, restarts, placement, networks and logs.

use bollard_stubs::models as docker;
use docker::TaskSpecRestartPolicyConditionEnum as Condition;
use model::{
    NetworkAttachment, Placement, Platform, ResourceSpec, Resources, RestartCondition,
    RestartPolicy, SpreadPreference, TaskSpec,
};
use spec::log::{LogConfig, LogDriver};

use super::container;
use crate::error::{Invalid, Result};
use crate::names::Names;
use crate::object::{number, read_map, read_ms, refuse, show_map, show_ns, signed, some};

pub(super) fn read(task: docker::TaskSpec, names: &Names) -> Result<TaskSpec> {
    let runtime = task.runtime.unwrap_or_default();
    let resources = task.resources.unwrap_or_default();
    refuse(&[
        (
            "a Runtime other than container",
            !matches!(runtime.as_str(), "" | "container"),
        ),
        ("PluginSpec", task.plugin_spec.is_some()),
        (
            "NetworkAttachmentSpec",
            task.network_attachment_spec.is_some(),
        ),
        (
            "MemorySwappiness",
            resources.memory_swappiness.is_some_and(|value| value != -1),
        ),
    ])?;
    let mut container = container::read(task.container_spec.unwrap_or_default(), names)?;
    let log = read_log(task.log_driver.unwrap_or_default())?;
    (container.log_driver, container.log_options) = (log.driver.stored_name(), log.options);
    let limits = read_resources(resources.limits, resources.reservations)?;
    container.memory_swap_bytes = match resources.swap_bytes {
        None => 0,
        Some(..0) => -1,
        Some(swap) => limits.limits.memory_bytes.saturating_add(swap),
    };
    let networks = task.networks.into_iter().flatten();
    Ok(TaskSpec {
        container,
        resources: limits,
        restart: read_restart(task.restart_policy.unwrap_or_default())?,
        placement: read_placement(task.placement.unwrap_or_default())?,
        networks: networks
            .map(|network| read_network(network, names))
            .collect::<Result<_>>()?,
        force: task.force_update.unwrap_or_default(),
        // Swarm has none of the other settings.
        ..TaskSpec::default()
    })
}

pub(super) fn show(task: &TaskSpec, names: &Names) -> docker::TaskSpec {
    // The managers attach this network when it is needed.
    let networks = task.networks.iter();
    let networks = networks.filter(|attachment| attachment.network != model::network::INGRESS);
    let name = some(task.container.log_driver.clone());
    let options = show_map(&task.container.log_options);
    let log_driver = (name.is_some() || options.is_some()).then(|| docker::TaskSpecLogDriver {
        name: name.or(Some(LogDriver::default().name().to_owned())),
        options,
    });
    docker::TaskSpec {
        container_spec: Some(container::show(&task.container, names)),
        resources: Some(show_resources(task)),
        restart_policy: some(task.restart).map(show_restart),
        placement: Some(show_placement(&task.placement)),
        force_update: Some(task.force),
        runtime: Some("container".to_owned()),
        networks: some(
            networks
                .map(|network| show_network(network, names))
                .collect(),
        ),
        log_driver,
        ..docker::TaskSpec::default()
    }
}

fn read_log(driver: docker::TaskSpecLogDriver) -> Result<LogConfig> {
    let name = driver.name.unwrap_or_default();
    let log = LogConfig {
        driver: name.parse().map_err(Invalid::new)?,
        options: read_map(driver.options),
    };
    for option in log.settings().map_err(Invalid::new)?.unsupported {
        refuse(&[(&format!("the LogDriver option {option}"), true)])?;
    }
    Ok(log)
}

fn read_resources(
    limits: Option<docker::Limit>,
    reservations: Option<docker::ResourceObject>,
) -> Result<ResourceSpec> {
    let limits = limits.unwrap_or_default();
    let reservations = reservations.unwrap_or_default();
    let generic = reservations.generic_resources.and_then(some);
    refuse(&[("GenericResources", generic.is_some())])?;
    Ok(ResourceSpec {
        reservations: Resources {
            nano_cpus: reservations.nano_cpus.unwrap_or_default(),
            memory_bytes: reservations.memory_bytes.unwrap_or_default(),
        },
        limits: Resources {
            nano_cpus: limits.nano_cpus.unwrap_or_default(),
            memory_bytes: limits.memory_bytes.unwrap_or_default(),
        },
        pids: limits.pids.unwrap_or_default(),
    })
}

fn show_resources(task: &TaskSpec) -> docker::TaskSpecResources {
    let resources = &task.resources;
    docker::TaskSpecResources {
        limits: some(docker::Limit {
            nano_cpus: some(resources.limits.nano_cpus),
            memory_bytes: some(resources.limits.memory_bytes),
            pids: some(resources.pids),
        }),
        reservations: some(docker::ResourceObject {
            nano_cpus: some(resources.reservations.nano_cpus),
            memory_bytes: some(resources.reservations.memory_bytes),
            generic_resources: None,
        }),
        swap_bytes: match task.container.memory_swap_bytes {
            0 => None,
            ..0 => Some(-1),
            total => Some(total - resources.limits.memory_bytes),
        },
        memory_swappiness: None,
    }
}

fn read_restart(policy: docker::TaskSpecRestartPolicy) -> Result<RestartPolicy> {
    let condition = match policy.condition {
        None | Some(Condition::EMPTY | Condition::ANY) => RestartCondition::Any,
        Some(Condition::ON_FAILURE) => RestartCondition::OnFailure,
        Some(Condition::NONE) => RestartCondition::None,
    };
    Ok(RestartPolicy {
        condition: condition.into(),
        delay_ms: read_ms("RestartPolicy.Delay", policy.delay)?,
        max_attempts: number("RestartPolicy.MaxAttempts", policy.max_attempts)?,
        window_ms: read_ms("RestartPolicy.Window", policy.window)?,
    })
}

fn show_restart(policy: RestartPolicy) -> docker::TaskSpecRestartPolicy {
    docker::TaskSpecRestartPolicy {
        condition: Some(match policy.condition() {
            RestartCondition::Any => Condition::ANY,
            RestartCondition::OnFailure => Condition::ON_FAILURE,
            RestartCondition::None => Condition::NONE,
        }),
        delay: some(show_ns(policy.delay_ms)),
        max_attempts: Some(signed(policy.max_attempts)),
        window: some(show_ns(policy.window_ms)),
    }
}

fn read_placement(placement: docker::TaskSpecPlacement) -> Result<Placement> {
    let preference = |preference: docker::TaskSpecPlacementPreferences| SpreadPreference {
        over: preference
            .spread
            .unwrap_or_default()
            .spread_descriptor
            .unwrap_or_default(),
        max_skew: 0,
    };
    let platform = |platform: docker::Platform| Platform {
        os: platform.os.unwrap_or_default(),
        architecture: platform.architecture.unwrap_or_default(),
    };
    Ok(Placement {
        constraints: placement.constraints.unwrap_or_default(),
        preferences: placement
            .preferences
            .into_iter()
            .flatten()
            .map(preference)
            .collect(),
        max_replicas_per_node: number("MaxReplicas", placement.max_replicas)?,
        platforms: placement
            .platforms
            .into_iter()
            .flatten()
            .map(platform)
            .collect(),
        rebalance: false,
        stateless: false,
        at_most_one: false,
    })
}

fn show_placement(placement: &Placement) -> docker::TaskSpecPlacement {
    let preference = |preference: &SpreadPreference| docker::TaskSpecPlacementPreferences {
        spread: Some(docker::TaskSpecPlacementSpread {
            spread_descriptor: Some(preference.over.clone()),
        }),
    };
    let platform = |platform: &Platform| docker::Platform {
        os: some(platform.os.clone()),
        architecture: some(platform.architecture.clone()),
    };
    docker::TaskSpecPlacement {
        constraints: some(placement.constraints.clone()),
        preferences: some(placement.preferences.iter().map(preference).collect()),
        max_replicas: some(signed(placement.max_replicas_per_node)),
        platforms: some(placement.platforms.iter().map(platform).collect()),
    }
}

fn read_network(
    network: docker::NetworkAttachmentConfig,
    names: &Names,
) -> Result<NetworkAttachment> {
    let options = network.driver_opts.and_then(some);
    refuse(&[("Networks.DriverOpts", options.is_some())])?;
    let target = network.target.unwrap_or_default();
    Ok(NetworkAttachment {
        network: names
            .network(&target)
            .map_or(target, |known| known.spec.name.clone()),
        aliases: network.aliases.unwrap_or_default(),
        ..NetworkAttachment::default()
    })
}

fn show_network(attachment: &NetworkAttachment, names: &Names) -> docker::NetworkAttachmentConfig {
    let name = &attachment.network;
    docker::NetworkAttachmentConfig {
        target: Some(names.network(name).map_or(name, |known| &known.id).clone()),
        aliases: some(attachment.aliases.clone()),
        driver_opts: None,
    }
}
