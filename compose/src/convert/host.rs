//! The keys of a service that only one host can follow, and warnings about those that only a
//! cluster can.

use model::{RestartCondition, ServiceMode, ServiceSpec};
use spec::restart::RestartPolicy;

use super::needs_server::{self, NEEDS_SERVER, SCHEDULE, warn_of_keys, warn_of_site};
use super::tables::Tables;
use super::{build, develop, ports};
use crate::error::Result;
use crate::host::{Build, HostOptions};
use crate::view::{Fields, View};

/// Reads the keys that say how a project builds, publishes and shows a service.
pub(super) fn options(fields: &Fields<'_>, tables: &Tables<'_>) -> Result<HostOptions> {
    let build = build_of(fields, tables)?;

    Ok(HostOptions {
        ports: ports::of_host(fields)?,
        platform: fields.maybe("platform", View::string)?,
        watch: fields.or_default("develop", |view| develop::watch(view, build.is_some()))?,
        build,
        ..HostOptions::default()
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
    if !spec.schedule.is_empty() {
        spec.mode = Some(ServiceMode::ReplicatedJob(Default::default()));
    }
    warn_of_cluster_keys(fields, deploy);
    let is_rule = |name: &String| name.starts_with(model::http::PREFIX);
    if let Some(labels) = deploy.get("labels")
        && labels.pairs()?.keys().any(is_rule)
    {
        warn_of_site(&labels, &format!("{}*", model::http::PREFIX));
    }

    if let Some(view) = fields.get("pull_policy")
        && let policy = view.text()?
        && (matches!(policy, "daily" | "weekly") || policy.starts_with("every_"))
    {
        let why = format!("updating an image automatically {NEEDS_SERVER}");
        needs_server::warn(&view, &why);
    }
    Ok(())
}

fn warn_of_cluster_keys(fields: &Fields<'_>, deploy: &Fields<'_>) {
    let extensions = [
        "x-at-most-one",
        "x-autoscale",
        "x-balance-evenly",
        "x-canary",
        "x-drain-timeout",
        "x-gate",
        "x-group",
        "x-prefer-local",
        "x-rebalance",
        "x-stateless",
    ];
    for level in [fields, deploy] {
        warn_of_keys(level, &extensions, NEEDS_SERVER);
        warn_of_keys(level, &["x-schedule"], SCHEDULE);
    }
    let of_deploy = ["placement", "rollback_config", "update_config"];
    warn_of_keys(deploy, &of_deploy, NEEDS_SERVER);

    if let Some(site) = fields.get("x-https") {
        warn_of_site(&site, "x-https");
    }
}

/// Reads `build`, together with the keys that say when it is used.
pub(super) fn build_of(fields: &Fields<'_>, tables: &Tables<'_>) -> Result<Option<Build>> {
    let mut build = fields.maybe("build", |view| build::read(view, tables))?;
    if let Some(build) = &mut build {
        build.is_only_source = fields.get("image").is_none();
        build.always = fields.maybe("pull_policy", View::text)? == Some("build");
    }
    Ok(build)
}
