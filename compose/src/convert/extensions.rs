//! What compose files have no words for: gates, automatic scaling, schedules, canaries, how tasks
//! are taken out.

use model::{Autoscale, Canary, GateSpec, ServiceMode};
use spec::schedule::Schedule;
use spec::share::share;

use crate::error::Result;
use crate::view::{Fields, View};

/// An extension key of the service or of its `deploy`.
fn either<'a>(fields: &Fields<'a>, deploy: &Fields<'a>, key: &'static str) -> Option<View<'a>> {
    let outer = fields.get(key);
    let inner = deploy.get(key);
    if let (Some(_), Some(inner)) = (&outer, &inner) {
        inner.warn(format!(
            "is ignored, because `{key}` is also set beside `image`"
        ));
    }
    outer.or(inner)
}

pub(super) fn gate<'a>(
    fields: &Fields<'a>,
    deploy: &Fields<'a>,
    mode: &ServiceMode,
) -> Result<GateSpec> {
    let always = either(fields, deploy, "x-gate");
    let always = always
        .map(|view| view.choice(&[("always", true)]))
        .transpose()?;
    let timeout = either(fields, deploy, "x-gate-timeout");
    let timeout = timeout.map(|view| view.milliseconds()).transpose()?;
    let least = either(fields, deploy, "x-min-healthy");
    let min_healthy = match least {
        None => 0,
        Some(view) => {
            let number = view.number::<u64>()?;
            if let ServiceMode::Replicated(replicated) = mode
                && number > replicated.replicas
            {
                return Err(view.fault(format!(
                    "must be at most {}, the number of tasks of the service, but is {number}",
                    replicated.replicas
                )));
            }
            number
        }
    };
    Ok(GateSpec {
        always: always.unwrap_or(false),
        timeout_ms: timeout.unwrap_or(0),
        min_healthy,
    })
}

/// Reads `x-group` as the value of [`model::GROUP_LABEL`].
pub(super) fn group<'a>(
    fields: &Fields<'a>,
    deploy: &Fields<'a>,
    mode: &ServiceMode,
) -> Result<Option<String>> {
    let Some(view) = either(fields, deploy, "x-group") else {
        return Ok(None);
    };
    if !matches!(mode, ServiceMode::Replicated(_)) {
        return Err(view.fault("a job or a global service can't be in a group; remove this key"));
    }

    match view.boolean() {
        Ok(false) => Ok(Some(false.to_string())),
        Ok(true) => Err(view.fault("must be the name of a group, or `false` for none")),
        Err(_) => view.string().map(Some),
    }
}

pub(super) fn autoscale<'a>(
    fields: &Fields<'a>,
    deploy: &Fields<'a>,
    mode: &ServiceMode,
) -> Result<Option<Autoscale>> {
    let Some(view) = either(fields, deploy, "x-autoscale") else {
        return Ok(None);
    };
    let ServiceMode::Replicated(replicated) = mode else {
        return Err(view.fault("only a replicated service can be scaled"));
    };
    let keys = view.fields()?;
    let part = |view: &View<'_>| view.read(share);
    let scale = Autoscale {
        min: keys.maybe("min", View::number)?.unwrap_or(1),
        max: keys.or_default("max", View::number)?,
        cpu: keys.or_default("cpu", part)?,
        memory: keys.or_default("memory", part)?,
        requests_per_second: keys.or_default("requests-per-second", rate)?,
        cooldown_ms: keys.or_default("cooldown", View::milliseconds)?,
    };
    keys.finish()?;
    if scale.min == 0 || scale.max < scale.min {
        return Err(view.fault(format!(
            "`min` must be at least 1 and `max` at least `min`; they are {} and {}",
            scale.min, scale.max
        )));
    }
    if scale.cpu == 0.0 && scale.memory == 0.0 && scale.requests_per_second == 0.0 {
        return Err(view.fault("must have a target: `cpu`, `memory` or `requests-per-second`"));
    }
    let written = fields.get("scale").or_else(|| deploy.get("replicas"));
    if let Some(written) = written
        && !(scale.min..=scale.max).contains(&replicated.replicas)
    {
        return Err(written.fault(format!(
            "{} is not between `min` and `max` of `x-autoscale`, {} and {}",
            replicated.replicas, scale.min, scale.max
        )));
    }
    Ok(Some(scale))
}

fn rate(view: &View<'_>) -> Result<f64> {
    view.read(|text| match text.parse::<f64>() {
        Ok(rate) if rate > 0.0 && rate.is_finite() => Ok(rate),
        _ => Err(format!(
            "`{text}` is not a valid rate: use a number such as 100"
        )),
    })
}

pub(super) fn schedule<'a>(
    fields: &Fields<'a>,
    deploy: &Fields<'a>,
    mode: &ServiceMode,
) -> Result<String> {
    let Some(view) = either(fields, deploy, "x-schedule") else {
        return Ok(String::new());
    };
    if !mode.is_job() {
        return Err(view.fault(
            "only a job has a schedule: add `mode: replicated-job` or `mode: global-job` to `deploy`",
        ));
    }
    view.read(Schedule::parse)?;
    view.string()
}

pub(super) fn canary<'a>(
    fields: &Fields<'a>,
    deploy: &Fields<'a>,
    mode: &ServiceMode,
) -> Result<Option<Canary>> {
    let Some(view) = either(fields, deploy, "x-canary") else {
        return Ok(None);
    };
    if mode.is_job() {
        return Err(
            view.fault("a job can't have canaries, because its runs don't replace each other")
        );
    }
    let keys = view.fields()?;
    let canary = Canary {
        replicas: keys.maybe("replicas", View::number)?.unwrap_or(1),
        for_ms: keys.or_default("for", View::milliseconds)?,
    };
    keys.finish()?;
    match canary.replicas {
        0 => Err(view.fault("`replicas` must be at least 1: that many tasks are watched first")),
        _ => Ok(Some(canary)),
    }
}

pub(super) fn prefer_local<'a>(fields: &Fields<'a>, deploy: &Fields<'a>) -> Result<bool> {
    flag(fields, deploy, "x-prefer-local")
}

pub(super) fn balance_evenly<'a>(fields: &Fields<'a>, deploy: &Fields<'a>) -> Result<bool> {
    flag(fields, deploy, "x-balance-evenly")
}

pub(super) fn rebalance<'a>(fields: &Fields<'a>, deploy: &Fields<'a>) -> Result<bool> {
    flag(fields, deploy, "x-rebalance")
}

pub(super) fn stateless<'a>(fields: &Fields<'a>, deploy: &Fields<'a>) -> Result<bool> {
    flag(fields, deploy, "x-stateless")
}

pub(super) fn at_most_one<'a>(fields: &Fields<'a>, deploy: &Fields<'a>) -> Result<bool> {
    flag(fields, deploy, "x-at-most-one")
}

fn flag<'a>(fields: &Fields<'a>, deploy: &Fields<'a>, key: &'static str) -> Result<bool> {
    either(fields, deploy, key).map_or(Ok(false), |view| view.boolean())
}

pub(super) fn drain_ms<'a>(fields: &Fields<'a>, deploy: &Fields<'a>) -> Result<Option<u64>> {
    let view = either(fields, deploy, "x-drain-timeout");
    view.map(|view| view.milliseconds()).transpose()
}
