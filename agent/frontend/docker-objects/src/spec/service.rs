//! The service itself: mode, updates and ports.

use std::collections::HashMap;

use bollard_stubs::models as docker;
use docker::{
    EndpointPortConfigProtocolEnum as Protocol, EndpointPortConfigPublishModeEnum as Publish,
    EndpointSpecModeEnum as Resolution, ServiceSpecUpdateConfigFailureActionEnum as Action,
    ServiceSpecUpdateConfigOrderEnum as Order,
};
use model::{
    EndpointMode, EndpointSpec, FailureAction, Global, GlobalJob, PortProtocol, PortSpec,
    PublishMode, Replicated, ReplicatedJob, ServiceMode, ServiceSpec, UpdateConfig, UpdateOrder,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{labels, task};
use crate::error::{Invalid, Result};
use crate::names::Names;
use crate::object::{number, read_map, read_ms, show_ns, signed, some};

pub(super) fn read(spec: docker::ServiceSpec, names: &Names) -> Result<ServiceSpec> {
    let mut template = spec.task_template.unwrap_or_default();
    // Older clients attach the service instead of its tasks.
    template.networks = template.networks.and_then(some).or(spec.networks);
    let rollback = spec.rollback_config.and_then(recast);
    let mut service = ServiceSpec {
        name: spec.name.unwrap_or_default(),
        labels: read_map(spec.labels),
        task: task::read(template, names)?,
        mode: Some(read_mode(spec.mode.unwrap_or_default())?),
        update: read_update("UpdateConfig", spec.update_config)?,
        rollback: read_update("RollbackConfig", rollback)?,
        endpoint: read_endpoint(spec.endpoint_spec.unwrap_or_default())?,
        ..ServiceSpec::default()
    };
    labels::read(&mut service)?;
    Ok(service)
}

pub(super) fn show(spec: &ServiceSpec, names: &Names) -> docker::ServiceSpec {
    docker::ServiceSpec {
        name: Some(model::swarm_name(&spec.name)),
        labels: Some(labels::show(spec).into_iter().collect()),
        task_template: Some(task::show(&spec.task, names)),
        mode: spec.mode.as_ref().map(show_mode),
        update_config: spec.update.map(show_update),
        rollback_config: spec.rollback.map(show_update).and_then(recast),
        networks: None,
        endpoint_spec: Some(show_endpoint(&spec.endpoint)),
    }
}

/// Converts between the types for updates and for rollbacks, which have the same fields.
fn recast<A: Serialize, B: DeserializeOwned>(config: A) -> Option<B> {
    serde_json::from_value(serde_json::to_value(config).ok()?).ok()
}

fn read_mode(mode: docker::ServiceSpecMode) -> Result<ServiceMode> {
    let one = Some(1);
    Ok(
        match (
            mode.replicated,
            mode.global,
            mode.replicated_job,
            mode.global_job,
        ) {
            (replicated, None, None, None) => {
                let replicas = replicated.and_then(|mode| mode.replicas).or(one);
                let replicas = number("Replicas", replicas)?;
                ServiceMode::Replicated(Replicated { replicas })
            }
            (None, Some(_), None, None) => ServiceMode::Global(Global {}),
            (None, None, Some(job), None) => {
                let concurrent = job.max_concurrent.or(one);
                ServiceMode::ReplicatedJob(ReplicatedJob {
                    completions: number("TotalCompletions", job.total_completions.or(concurrent))?,
                    concurrent: number("MaxConcurrent", concurrent)?,
                })
            }
            (None, None, None, Some(_)) => ServiceMode::GlobalJob(GlobalJob {}),
            _ => return Err(Invalid::new("Mode must have only one of its fields")),
        },
    )
}

fn show_mode(mode: &ServiceMode) -> docker::ServiceSpecMode {
    let mut shown = docker::ServiceSpecMode::default();
    match mode {
        ServiceMode::Replicated(mode) => {
            let replicas = Some(signed(mode.replicas));
            shown.replicated = Some(docker::ServiceSpecModeReplicated { replicas });
        }
        ServiceMode::Global(_) => shown.global = Some(HashMap::new()),
        ServiceMode::ReplicatedJob(job) => {
            shown.replicated_job = Some(docker::ServiceSpecModeReplicatedJob {
                max_concurrent: Some(signed(some(job.concurrent).unwrap_or(job.completions))),
                total_completions: Some(signed(job.completions)),
            });
        }
        ServiceMode::GlobalJob(_) => shown.global_job = Some(HashMap::new()),
    }
    shown
}

fn read_update(
    field: &str,
    config: Option<docker::ServiceSpecUpdateConfig>,
) -> Result<Option<UpdateConfig>> {
    let Some(config) = config else {
        return Ok(None);
    };
    let failure_action = match config.failure_action {
        None | Some(Action::EMPTY | Action::PAUSE) => FailureAction::Auto,
        Some(Action::CONTINUE) => FailureAction::Continue,
        Some(Action::ROLLBACK) => FailureAction::Rollback,
    };
    let order = match config.order {
        None | Some(Order::EMPTY) => UpdateOrder::Auto,
        Some(Order::START_FIRST) => UpdateOrder::StartFirst,
        Some(Order::STOP_FIRST) => UpdateOrder::StopFirst,
    };
    Ok(Some(UpdateConfig {
        parallelism: number(&format!("{field}.Parallelism"), config.parallelism)?,
        delay_ms: read_ms(&format!("{field}.Delay"), config.delay)?,
        failure_action: failure_action.into(),
        monitor_ms: read_ms(&format!("{field}.Monitor"), config.monitor)?,
        max_failure_ratio: config.max_failure_ratio.unwrap_or_default(),
        order: order.into(),
        is_paced: false,
    }))
}

fn show_update(config: UpdateConfig) -> docker::ServiceSpecUpdateConfig {
    docker::ServiceSpecUpdateConfig {
        parallelism: Some(signed(config.parallelism)),
        delay: some(show_ns(config.delay_ms)),
        failure_action: Some(match config.failure_action() {
            FailureAction::Auto | FailureAction::Pause => Action::PAUSE,
            FailureAction::Continue => Action::CONTINUE,
            FailureAction::Rollback => Action::ROLLBACK,
        }),
        monitor: some(show_ns(config.monitor_ms)),
        max_failure_ratio: Some(config.max_failure_ratio),
        order: match config.order() {
            UpdateOrder::Auto => None,
            UpdateOrder::StartFirst => Some(Order::START_FIRST),
            UpdateOrder::StopFirst => Some(Order::STOP_FIRST),
        },
    }
}

fn read_endpoint(endpoint: docker::EndpointSpec) -> Result<EndpointSpec> {
    let mode = match endpoint.mode {
        Some(Resolution::DNSRR) => EndpointMode::Dnsrr,
        None | Some(Resolution::EMPTY | Resolution::VIP) => EndpointMode::Vip,
    };
    let ports = endpoint.ports.into_iter().flatten().map(read_port);
    Ok(EndpointSpec {
        mode: mode.into(),
        ports: ports.collect::<Result<_>>()?,
        ..EndpointSpec::default()
    })
}

pub(crate) fn show_endpoint(endpoint: &EndpointSpec) -> docker::EndpointSpec {
    docker::EndpointSpec {
        mode: Some(match endpoint.mode() {
            EndpointMode::Vip => Resolution::VIP,
            EndpointMode::Dnsrr => Resolution::DNSRR,
        }),
        ports: some(endpoint.ports.iter().map(show_port).collect()),
    }
}

fn read_port(port: docker::EndpointPortConfig) -> Result<PortSpec> {
    let protocol = match port.protocol {
        None | Some(Protocol::EMPTY | Protocol::TCP) => PortProtocol::Tcp,
        Some(Protocol::UDP) => PortProtocol::Udp,
        Some(Protocol::SCTP) => PortProtocol::Sctp,
    };
    let mode = match port.publish_mode {
        None | Some(Publish::EMPTY | Publish::INGRESS) => PublishMode::Ingress,
        Some(Publish::HOST) => PublishMode::Host,
    };
    Ok(PortSpec {
        name: port.name.unwrap_or_default(),
        protocol: protocol.into(),
        target: number("TargetPort", port.target_port)?,
        published: number("PublishedPort", port.published_port)?,
        mode: mode.into(),
        host_ip: String::new(),
    })
}

pub(crate) fn show_port(port: &PortSpec) -> docker::EndpointPortConfig {
    docker::EndpointPortConfig {
        name: some(port.name.clone()),
        protocol: Some(match port.protocol() {
            PortProtocol::Tcp => Protocol::TCP,
            PortProtocol::Udp => Protocol::UDP,
            PortProtocol::Sctp => Protocol::SCTP,
        }),
        target_port: Some(port.target.into()),
        published_port: some(port.published.into()),
        publish_mode: Some(match port.mode() {
            PublishMode::Host => Publish::HOST,
            PublishMode::Ingress | PublishMode::Http => Publish::INGRESS,
        }),
    }
}
