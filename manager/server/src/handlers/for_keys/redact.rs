//! Hides the settings of a service that its key must not see.
//!
//! No key sees the options of volumes, because they may contain a password. A variable or a value
//! of SOPS can be anywhere in a compose file, so a read-only key gets only the settings that say
//! what runs, where and how often. They are copied one by one: a new setting stays hidden.

use std::collections::BTreeMap;

use api::v1::{DeploymentSummary, ServiceReply, StackView};
use model::{
    ContainerSpec, DeployKey, MountSpec, STACK_LABEL, Service, ServiceSpec, StackSpec, TaskSpec,
    http,
};

/// The options of sites that give them their names.
const PUBLIC_SITE_OPTIONS: [&str; 5] = ["host", "path", "port", "tls", "redirect-from"];

/// Stands for the error of a build.
pub(super) const HIDDEN_ERROR: &str = "a read-only key can't see why";

pub(super) fn stack(key: &DeployKey, stack: &mut StackView) {
    for known in stack
        .services
        .iter_mut()
        .filter_map(|view| view.service.as_mut())
    {
        service(key, known);
    }

    for deployment in &mut stack.deployments {
        for service in &mut deployment.spec.services {
            spec(key, service);
        }
        if key.read_only {
            let all = std::mem::take(&mut deployment.spec);
            deployment.spec = StackSpec {
                name: all.name,
                services: all.services,
                commit: all.commit,
                ..StackSpec::default()
            };
        }
    }
}

pub(super) fn history(key: &DeployKey, history: &mut [DeploymentSummary]) {
    for summary in history
        .iter_mut()
        .filter(|summary| summary.number == 0 && !summary.error.is_empty())
    {
        build_error(key, &mut summary.error);
    }
}

/// The error of a build may quote a step of it, or a value of its compose file.
pub(super) fn build_error(key: &DeployKey, error: &mut String) {
    if key.read_only {
        HIDDEN_ERROR.clone_into(error);
    }
}

pub(super) fn reply(key: &DeployKey, reply: &mut ServiceReply) {
    if let Some(known) = reply
        .service
        .as_mut()
        .and_then(|view| view.service.as_mut())
    {
        service(key, known);
    }
    if let Some(endpoints) = reply.endpoints.as_mut().filter(|_| key.read_only) {
        endpoints.options.clear();
    }
}

pub(super) fn service(key: &DeployKey, service: &mut Service) {
    spec(key, &mut service.spec);
    if let Some(previous) = &mut service.previous {
        spec(key, previous);
    }
}

pub(super) fn spec(key: &DeployKey, spec: &mut ServiceSpec) {
    task(key, &mut spec.task);
    if !key.read_only {
        return;
    }

    let all = std::mem::take(spec);
    *spec = ServiceSpec {
        name: all.name,
        labels: public_labels(all.labels),
        task: all.task,
        mode: all.mode,
        update: all.update,
        rollback: all.rollback,
        endpoint: all.endpoint,
        depends_on: all.depends_on,
        gate: all.gate,
        autoscale: all.autoscale,
        schedule: all.schedule,
        triggers: all.triggers,
        canary: all.canary,
        ..ServiceSpec::default()
    };
}

pub(super) fn task(key: &DeployKey, task: &mut TaskSpec) {
    for mount in &mut task.container.mounts {
        for (name, value) in &mut mount.driver_options {
            *value = spec::volume::option_for_readers(name, value).to_owned();
        }
    }
    if !key.read_only {
        return;
    }

    let all = std::mem::take(task);
    *task = TaskSpec {
        container: ContainerSpec {
            image: all.container.image,
            labels: public_labels(all.container.labels),
            mounts: all.container.mounts.into_iter().map(outline).collect(),
            ..ContainerSpec::default()
        },
        resources: all.resources,
        restart: all.restart,
        placement: all.placement,
        networks: all.networks,
        one_off: all.one_off,
        naming: all.naming,
        ..TaskSpec::default()
    };
}

fn outline(mount: MountSpec) -> MountSpec {
    MountSpec {
        kind: mount.kind,
        source: mount.source,
        target: mount.target,
        read_only: mount.read_only,
        ..MountSpec::default()
    }
}

fn public_labels(mut labels: BTreeMap<String, String>) -> BTreeMap<String, String> {
    labels.retain(|name, _| {
        let option = http::split_label(name).map(|(_, option)| option);
        name == STACK_LABEL || option.is_some_and(|option| PUBLIC_SITE_OPTIONS.contains(&option))
    });
    labels
}

#[cfg(test)]
mod tests {
    use model::{CommandLine, HealthCheck};
    use prost::Message;

    use super::*;

    const HIDDEN: &str = "s3cr3t";

    fn has_hidden_text(spec: &ServiceSpec) -> bool {
        let bytes = spec.encode_to_vec();
        bytes
            .windows(HIDDEN.len())
            .any(|part| part == HIDDEN.as_bytes())
    }

    #[test]
    fn a_reader_sees_no_text_that_a_variable_may_have_filled() {
        let words = || vec![HIDDEN.to_owned()];
        let labels = |name: &str| BTreeMap::from([(name.to_owned(), HIDDEN.to_owned())]);
        let mut whole = ServiceSpec {
            labels: labels("mini.http.request-header.authorization"),
            ..ServiceSpec::default()
        };
        whole
            .labels
            .insert("mini.http.host".into(), "shop.example.org".into());
        whole.task.container = ContainerSpec {
            image: "shop:1".into(),
            env: words(),
            command: Some(CommandLine { words: words() }),
            labels: labels("token"),
            log_options: labels("token"),
            healthcheck: Some(HealthCheck {
                test: words(),
                ..HealthCheck::default()
            }),
            ..ContainerSpec::default()
        };
        let seen_by = |read_only| {
            let mut seen = whole.clone();
            spec(
                &DeployKey {
                    read_only,
                    ..DeployKey::default()
                },
                &mut seen,
            );
            seen
        };

        assert!(has_hidden_text(&seen_by(false)));
        assert!(!has_hidden_text(&seen_by(true)));
        assert_eq!(seen_by(true).task.container.image, "shop:1");
        assert_eq!(seen_by(true).labels["mini.http.host"], "shop.example.org");
    }
}
