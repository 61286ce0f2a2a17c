//! `deploy`: how many, where, and how they are replaced.

use std::collections::BTreeMap;

use model::{
    EndpointMode, EndpointSpec, FailureAction, Global, GlobalJob, Placement, PortSpec, PublishMode,
    Replicated, ReplicatedJob, ServiceMode, SpreadPreference, UpdateConfig, UpdateOrder,
};
use spec::share::ratio;

use super::extensions;
use crate::error::Result;
use crate::view::{Fields, View};

#[derive(Clone, Copy)]
enum Kind {
    Replicated,
    Global,
    ReplicatedJob,
    GlobalJob,
}

pub(super) fn mode(fields: &Fields<'_>, deploy: &Fields<'_>) -> Result<ServiceMode> {
    let kind = deploy.maybe("mode", |view| {
        view.choice(&[
            ("replicated", Kind::Replicated),
            ("global", Kind::Global),
            ("replicated-job", Kind::ReplicatedJob),
            ("global-job", Kind::GlobalJob),
        ])
    })?;
    let scale = fields.get("scale");
    let replicas = deploy.get("replicas");
    let number = match (&replicas, &scale) {
        (Some(replicas), Some(scale)) if replicas.number::<u64>()? != scale.number::<u64>()? => {
            return Err(scale.fault("`scale` and `deploy.replicas` have different values"));
        }
        (Some(view), _) | (None, Some(view)) => Some(view.number::<u64>()?),
        (None, None) => None,
    };
    let kind = kind.unwrap_or(Kind::Replicated);
    if let (Kind::Global | Kind::GlobalJob, Some(view)) = (kind, replicas.or(scale)) {
        return Err(view.fault("a global service always has one task per node: remove this key"));
    }
    let number = number.unwrap_or(1);
    Ok(match kind {
        Kind::Replicated => ServiceMode::Replicated(Replicated { replicas: number }),
        Kind::Global => ServiceMode::Global(Global {}),
        Kind::ReplicatedJob => ServiceMode::ReplicatedJob(ReplicatedJob {
            completions: number,
            concurrent: 0,
        }),
        Kind::GlobalJob => ServiceMode::GlobalJob(GlobalJob {}),
    })
}

pub(super) fn endpoint<'a>(
    deploy: &Fields<'a>,
    ports: Vec<PortSpec>,
    addresses: BTreeMap<String, String>,
    fields: &Fields<'a>,
) -> Result<EndpointSpec> {
    let mode = deploy.maybe("endpoint_mode", |view| {
        let modes = [("vip", EndpointMode::Vip), ("dnsrr", EndpointMode::Dnsrr)];
        view.choice(&modes)
    })?;
    let mode = mode.unwrap_or(EndpointMode::Vip);
    let lacks_virtual_address = mode == EndpointMode::Dnsrr && !fields.view.on_host();
    let ingress = |port: &PortSpec| port.mode() != PublishMode::Host;
    if lacks_virtual_address
        && ports.iter().any(ingress)
        && let Some(view) = fields.get("ports")
    {
        return Err(view.fault(
            "a service with `endpoint_mode: dnsrr` can publish ports only with `mode: host`",
        ));
    }
    if lacks_virtual_address
        && !addresses.is_empty()
        && let Some(view) = deploy.get("endpoint_mode")
    {
        return Err(view.fault(
            "a service with `endpoint_mode: dnsrr` has no virtual address, so `ipv4_address` can't be set",
        ));
    }
    Ok(EndpointSpec {
        mode: mode as i32,
        ports,
        balance_evenly: extensions::balance_evenly(fields, deploy)?,
        prefer_local: extensions::prefer_local(fields, deploy)?,
        drain_ms: extensions::drain_ms(fields, deploy)?,
        addresses,
    })
}

pub(super) fn update(deploy: &Fields<'_>) -> Result<Option<UpdateConfig>> {
    let actions = [
        ("pause", FailureAction::Pause),
        ("continue", FailureAction::Continue),
        ("rollback", FailureAction::Rollback),
    ];
    deploy.maybe("update_config", |view| config(view, &actions))
}

pub(super) fn rollback(deploy: &Fields<'_>) -> Result<Option<UpdateConfig>> {
    let actions = [
        ("pause", FailureAction::Pause),
        ("continue", FailureAction::Continue),
    ];
    deploy.maybe("rollback_config", |view| config(view, &actions))
}

fn config(view: &View<'_>, actions: &[(&str, FailureAction)]) -> Result<UpdateConfig> {
    let fields = view.fields()?;
    let orders = [
        ("start-first", UpdateOrder::StartFirst),
        ("stop-first", UpdateOrder::StopFirst),
    ];
    let order = fields.maybe("order", |view| view.choice(&orders))?;
    let action = fields.maybe("failure_action", |view| view.choice(actions))?;
    let parallelism = fields.maybe("parallelism", View::number)?;
    let monitor_ms = fields.maybe("monitor", View::milliseconds)?;

    let config = UpdateConfig {
        parallelism: parallelism.unwrap_or(1),
        is_paced: parallelism.is_some(),
        delay_ms: fields.or_default("delay", View::milliseconds)?,
        failure_action: action.unwrap_or(FailureAction::Auto) as i32,
        // In the model, 0 stands for the default.
        monitor_ms: monitor_ms.map_or(0, |monitor_ms| monitor_ms.max(1)),
        max_failure_ratio: fields.or_default("max_failure_ratio", |view| view.read(ratio))?,
        order: order.unwrap_or(UpdateOrder::Auto) as i32,
    };
    fields.finish()?;
    Ok(config)
}

pub(super) fn placement<'a>(fields: &Fields<'a>, deploy: &Fields<'a>) -> Result<Placement> {
    let wide = super::extensions::rebalance(fields, deploy)?;
    let at_most_one = super::extensions::at_most_one(fields, deploy)?;
    let stateless = super::extensions::stateless(fields, deploy)?;
    let Some(view) = deploy.get("placement") else {
        return Ok(Placement {
            rebalance: wide,
            stateless,
            at_most_one,
            ..Placement::default()
        });
    };
    let fields = view.fields()?;
    let placement = Placement {
        constraints: fields.or_default("constraints", constraints)?,
        preferences: fields.or_default("preferences", preferences)?,
        max_replicas_per_node: fields.or_default("max_replicas_per_node", View::number)?,
        platforms: Vec::new(),
        rebalance: fields.maybe("x-rebalance", View::boolean)?.unwrap_or(wide),
        stateless,
        at_most_one,
    };
    fields.finish()?;
    Ok(placement)
}

fn constraints(view: &View<'_>) -> Result<Vec<String>> {
    let constraint = |item: &View<'_>| {
        let text = item.text()?;
        let sides = text.split_once("!=").or_else(|| text.split_once("=="));
        match sides {
            Some((key, value)) if !key.trim().is_empty() && !value.trim().is_empty() => {
                Ok(text.to_owned())
            }
            _ => Err(item.fault(format!(
                "`{text}` is not a valid constraint: use one such as node.labels.disk == ssd"
            ))),
        }
    };
    view.items()?.iter().map(constraint).collect()
}

fn preferences(view: &View<'_>) -> Result<Vec<SpreadPreference>> {
    let preference = |item: &View<'_>| {
        let fields = item.fields()?;
        let over = fields.maybe("spread", View::string)?;
        let max_skew = fields.or_default("x-max-skew", View::number)?;
        fields.finish()?;
        match over {
            Some(over) => Ok(SpreadPreference { over, max_skew }),
            None => Err(item.fault("must have `spread`, such as `spread: node.labels.zone`")),
        }
    };
    view.items()?.iter().map(preference).collect()
}
