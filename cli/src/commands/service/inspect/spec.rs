//! The fields of a service's spec that Docker doesn't show. Without registry credentials. Pure.

use model::{ContainerSpec, ServiceSpec, notation};
use serde_json::{Value, json};

use super::super::spec::settings::restart::word as restart;

/// Nanoseconds, as Docker counts.
const NANOS: u64 = 1_000_000;

pub(super) fn extra(spec: &ServiceSpec) -> Value {
    let task = &spec.task;
    let preferences: Vec<Value> = task
        .placement
        .preferences
        .iter()
        .map(|of| json!({ "Spread": { "MaxSkew": of.max_skew } }))
        .collect();
    let networks: Vec<&String> = task.networks.iter().map(|of| &of.network).collect();
    let dependencies: Vec<Value> = spec
        .depends_on
        .iter()
        .map(|of| {
            json!({
                "Service": of.service,
                "Condition": notation::word(of.condition()),
                "Required": !of.optional,
                "Restart": of.restart,
            })
        })
        .collect();
    json!({
        "TaskTemplate": {
            "ContainerSpec": container(&task.container),
            "RestartPolicy": { "Condition": restart(task.restart.condition()) },
            "Placement": {
                "Preferences": preferences,
                "Rebalance": task.placement.rebalance,
                "Stateless": task.placement.stateless,
        "AtMostOne": task.placement.at_most_one,
            },
            "NetworkNames": networks,
        },
        "EndpointSpec": {
            "PreferLocal": spec.endpoint.prefer_local,
            "BalanceEvenly": spec.endpoint.balance_evenly,
            "DrainTimeout": spec.endpoint.drain_ms.map(|ms| ms * NANOS),
        },
        "Canary": spec.canary.map(|of| json!({ "Replicas": of.replicas, "For": of.for_ms * NANOS })),
        "DependsOn": dependencies,
        "Gate": {
            "Always": spec.gate.always,
            "Timeout": spec.gate.timeout_ms * NANOS,
            "MinHealthy": spec.gate.min_healthy,
        },
        "Autoscale": spec.autoscale.as_ref().map(|of| json!({
            "Min": of.min,
            "Max": of.max,
            "CPU": of.cpu,
            "Memory": of.memory,
            "RequestsPerSecond": of.requests_per_second,
            "Cooldown": of.cooldown_ms * NANOS,
        })),
        "Schedule": spec.schedule,
        "Triggers": spec.triggers.as_ref().map(triggers),
        "VolumePolicies": spec.volumes.iter().map(volume_policy).collect::<Vec<_>>(),
    })
}

fn triggers(of: &model::Triggers) -> Value {
    let schedule = |of: &model::JobSchedule| {
        json!({
            "Cron": of.cron,
            "Concurrency": if of.queues { "queue" } else { "forbid" },
            "MissedFires": if of.skips_missed { "skip" } else { "one" },
        })
    };
    json!({
        "Manual": of.manual,
        "Schedules": of.schedules.iter().map(schedule).collect::<Vec<_>>(),
    })
}

fn volume_policy(of: &model::VolumePolicy) -> Value {
    json!({
        "Source": of.source,
        "Replication": of.replication.map(|of| json!({
            "ExtraCopies": of.copies,
            "Every": of.every_ms.saturating_mul(NANOS),
            "FailoverAge": of.failover_age_ms.saturating_mul(NANOS),
            "Bandwidth": of.bandwidth,
        })),
        "Backup": of.backup.as_ref().map(|of| json!({
            "Repo": of.to,
            "Schedule": of.schedule,
            "Secret": of.secret,
            "Keep": {
                "Last": of.keep.last, "Hourly": of.keep.hourly, "Daily": of.keep.daily,
                "Weekly": of.keep.weekly, "Monthly": of.keep.monthly, "Yearly": of.keep.yearly,
            },
            "Drill": of.drill.as_ref().map(|drill| json!({
                "Schedule": drill.schedule,
                "Check": drill.check,
                "Timeout": drill.timeout_ms.map(|ms| ms.saturating_mul(NANOS)),
            })),
            "Without": of.without,
        })),
    })
}

fn container(of: &ContainerSpec) -> Value {
    let words =
        |words: &Option<model::CommandLine>| words.as_ref().map(|words| words.words.clone());
    json!({
        // Docker leaves out an empty list, which here replaces that of the image.
        "Command": words(&of.entrypoint),
        "Args": words(&of.command),
        "Domainname": of.domainname,
        "Privileged": of.privileged,
        "CpuShares": of.cpu_shares,
        "ShmSize": of.shm_bytes,
        "SecurityOpt": of.security_opt,
        "Devices": of.devices,
        "PidMode": of.pid,
        "IpcMode": of.ipc,
        "CgroupParent": of.cgroup_parent,
        "LogDriver": of.log_driver,
        "LogOptions": of.log_options,
        "Pull": of.pull,
        "RegistryAuth": of.registry_auth.is_some(),
    })
}

#[cfg(test)]
mod tests {
    use model::RegistryAuth;

    use super::*;

    #[test]
    fn credentials_are_never_shown() {
        let mut spec = ServiceSpec::default();
        spec.task.container.registry_auth = Some(RegistryAuth {
            auth: b"aHVudGVyMg==".to_vec().into(),
        });
        spec.task.container.stop_grace_ms = Some(1500);
        let docker = docker_objects::spec::show(&spec, &Default::default());
        let shown = docker_objects::object::extended(docker, extra(&spec));
        assert!(!shown.to_string().contains("aHVudGVyMg"));
        let container = &shown["TaskTemplate"]["ContainerSpec"];
        assert_eq!(container["RegistryAuth"], true);
        assert_eq!(container["StopGracePeriod"], 1_500_000_000);
    }
}
