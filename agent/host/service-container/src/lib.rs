#![forbid(unsafe_code)]
//! Turns a service into the request for one of its containers. Projects and stacks both call
//! [`run_spec`], so a key of a compose file means the same for both.
//!
//! The callers add what depends on who runs the container: its name, its published ports, the
//! files of its secrets, and who restarts it. This crate only computes; it creates nothing.

mod labels;

use std::cmp::Reverse;

use engine::RunSpec;
use model::{ContainerError, NetworkAttachment, Share, ShareKind, TaskSpec};
use spec::ParseError;
use spec::mode::{PullPolicy, Sharing};
use spec::mount::VolumesFrom;
use spec::network::{ContainerLink, DEFAULT_NETWORK, NetworkAttach, NetworkEndpoint};

pub use labels::{ComposeLabels, HASH_LABEL, IMAGE_LABEL, NUMBER_LABEL, ONE_OFF_LABEL, Role};

/// Returns the container of a task. `container_of` returns the name or ID of the container that
/// has a shared namespace or volume.
///
/// # Errors
/// If a setting of the task is invalid.
pub fn run_spec(
    task: &TaskSpec,
    container_of: impl Fn(&Share) -> String,
) -> Result<RunSpec, ContainerError> {
    // There is no `..`, so a new field doesn't compile until it has a place.
    let TaskSpec {
        container,
        resources,
        shares,
        // `networks` reads these.
        networks: _,
        node_networks: _,
        // These say when, where and under which name the container runs.
        restart: _,
        placement: _,
        force: _,
        one_off: _,
        naming: _,
        pre_start: _,
        post_start: _,
        pre_stop: _,
    } = task;
    let options = container.options.parse()?;
    let annotations = container.options.annotations.iter();

    let mut spec = RunSpec {
        container: container.config(resources)?,
        // The caller has pulled or built the image.
        pull: PullPolicy::Never,
        networks: networks(task, &options.external_links)?,
        expose: options.expose,
        mac_address: options.mac_address,
        uts: options.uts,
        cgroupns: options.cgroup,
        userns: options.userns,
        runtime: options.runtime,
        device_cgroup_rules: container.options.device_cgroup_rules.clone(),
        annotations: annotations
            .map(|(key, value)| format!("{key}={value}"))
            .collect(),
        ..RunSpec::default()
    };

    for share in shares {
        let owner = container_of(share);
        match share.kind() {
            ShareKind::Network => {
                spec.networks = vec![NetworkAttach::Container(owner)];
                spec.expose.clear();
            }
            ShareKind::Pid => spec.container.pid.0 = Sharing::Container(owner),
            ShareKind::Ipc => spec.container.ipc.0 = Sharing::Container(owner),
            ShareKind::Volumes => spec.volumes_from.push(VolumesFrom {
                container: owner,
                read_only: share.read_only,
            }),
        }
    }
    Ok(spec)
}

/// Returns the networks of a task. The first one gives the default route.
fn networks(task: &TaskSpec, links: &[ContainerLink]) -> Result<Vec<NetworkAttach>, ParseError> {
    let mut all: Vec<(&NetworkAttachment, NetworkEndpoint)> = Vec::new();
    for attachment in &task.networks {
        all.push((attachment, attachment.endpoint()?));
    }

    // Compose sorts networks of the same priority by their names.
    for of_node in &task.node_networks {
        let attachment = &of_node.attachment;
        let is_later = |other: &NetworkAttachment| {
            other.network > attachment.network || other.network == model::network::INGRESS
        };
        let place = all.iter().position(|(other, _)| is_later(other));
        all.insert(
            place.unwrap_or(all.len()),
            (attachment, of_node.endpoint()?),
        );
    }
    all.sort_by_key(|(attachment, _)| Reverse(attachment.gateway_priority));

    let attach = |(_, mut endpoint): (_, NetworkEndpoint)| match endpoint.network.as_str() {
        "host" => NetworkAttach::Host,
        "none" => NetworkAttach::None,
        name => {
            // The default network has no names but links.
            if matches!(name, "default" | DEFAULT_NETWORK) {
                DEFAULT_NETWORK.clone_into(&mut endpoint.network);
                endpoint.aliases.clear();
            }
            endpoint.links = links.to_vec();
            NetworkAttach::Network(endpoint)
        }
    };
    Ok(all.into_iter().map(attach).collect())
}

#[cfg(test)]
mod tests {
    use model::NodeAttachment;

    use super::*;

    #[test]
    fn the_default_route_follows_the_priority_and_then_the_name() {
        let order = |of_cluster: &[(&str, i64)], of_node: &[(&str, i64)]| {
            let attachment = |&(name, gateway_priority): &(&str, i64)| NetworkAttachment {
                gateway_priority,
                ..NetworkAttachment::new(name)
            };
            let mut task = TaskSpec {
                networks: of_cluster.iter().map(attachment).collect(),
                ..TaskSpec::default()
            };
            for network in of_node {
                task.node_networks.push(NodeAttachment {
                    attachment: attachment(network),
                    ..NodeAttachment::default()
                });
            }

            let name = |attach| match attach {
                NetworkAttach::Network(endpoint) => endpoint.network,
                other => format!("{other:?}"),
            };
            let all = networks(&task, &[]).unwrap().into_iter();
            all.map(name).collect::<Vec<_>>().join(" ")
        };

        assert_eq!(order(&[("b", 0), ("a", 0)], &[]), "b a");
        assert_eq!(order(&[("a", 0), ("b", 1), ("c", -1)], &[]), "b a c");
        assert_eq!(order(&[("a", 0), ("c", 0)], &[("b", 0)]), "a b c");
        assert_eq!(order(&[("a", 0)], &[("lan", 5)]), "lan a");
        assert_eq!(order(&[("ingress", 0)], &[("lan", 0)]), "lan ingress");
    }
}
