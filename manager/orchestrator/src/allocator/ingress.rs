//! The network through which ports that are published on every node reach a service's tasks.

use std::sync::Arc;

pub use model::network::INGRESS;
use model::{
    Network, NetworkAttachment, NetworkSpec, PortSpec, PublishMode, ServiceSpec, TaskSpec,
};
use store::View;

/// Networks of the node itself, not of the cluster.
const NODE_NETWORKS: [&str; 2] = ["host", "none"];

/// Returns the specification with its tasks attached to the network `ingress` if published ports
/// need it, and not attached otherwise.
pub fn attach_ingress(view: &View, spec: ServiceSpec) -> ServiceSpec {
    attach_ingress_with(view, &[], spec)
}

/// Works like [`attach_ingress`], before a deployment has created its `new_networks`.
pub fn attach_ingress_with(
    view: &View,
    new_networks: &[NetworkSpec],
    mut spec: ServiceSpec,
) -> ServiceSpec {
    let is_internal = |name: &str| {
        let known = find_network(view, name).map(|known| &known.spec);
        let new = new_networks.iter().find(|network| network.name == name);
        known.or(new).is_some_and(|network| network.internal)
    };
    spec.task
        .networks
        .retain(|attachment| attachment.network != INGRESS);
    let of_the_node =
        |attachment: &NetworkAttachment| NODE_NETWORKS.contains(&&*attachment.network);
    let needed = publishes(&spec)
        && !spec.task.networks.iter().any(of_the_node)
        && attached_networks(&spec.task).all(is_internal);
    if needed {
        spec.task.networks.push(NetworkAttachment::new(INGRESS));
    }
    spec
}

/// The network through which published ports reach tasks: the first attached one that isn't
/// internal.
pub fn ingress_network<'a>(view: &'a View, task: &TaskSpec) -> Option<&'a Arc<Network>> {
    attached_networks(task)
        .filter_map(|name| find_network(view, name))
        .find(|network| !network.spec.internal)
}

/// Whether a service has a port that every node answers on.
pub fn publishes(spec: &ServiceSpec) -> bool {
    spec.endpoint.ports.iter().any(is_published)
}

/// Whether every node answers on a port.
pub fn is_published(port: &PortSpec) -> bool {
    match port.mode() {
        PublishMode::Ingress | PublishMode::Http => true,
        PublishMode::Host => false,
    }
}

/// The cluster's networks that tasks are attached to, by name or id.
pub fn attached_networks(task: &TaskSpec) -> impl Iterator<Item = &str> {
    task.networks
        .iter()
        .map(|attachment| attachment.network.as_str())
        .filter(|name| !NODE_NETWORKS.contains(name))
}

/// A network by its name or id.
pub fn find_network<'a>(view: &'a View, wanted: &str) -> Option<&'a Arc<Network>> {
    let networks = view.networks();
    networks.named(wanted).or_else(|| networks.get(wanted))
}

#[cfg(test)]
mod tests {
    use model::{Network, NetworkAttachment, PortSpec, PublishMode, ServiceSpec};
    use store::{Change, State, Transaction};

    use super::{attach_ingress, ingress_network};

    /// Two networks, the second without a way out.
    fn state() -> State {
        let network = |name: &str| {
            let mut network = Network {
                id: format!("id-{name}"),
                ..Network::default()
            };
            network.spec.name = name.to_owned();
            network.spec.internal = name == "back";
            Change::create(network)
        };
        let mut state = State::default();
        state.advance(1, 1);
        let applied = state.apply(Transaction {
            changes: vec![network("front"), network("back"), network("ingress")],
            ..Transaction::default()
        });
        assert_eq!(applied.reply.refusal, None);
        state
    }

    #[test]
    fn tasks_are_reached_by_the_first_network_that_leads_there() {
        let check = |networks: &str, mode: Option<PublishMode>, attached: &str, by: &str| {
            let mut spec = ServiceSpec::default();
            let attachment = |name: &str| NetworkAttachment::new(name);
            spec.task.networks = networks.split_whitespace().map(attachment).collect();
            spec.endpoint.ports = mode
                .map(|mode| PortSpec {
                    mode: mode.into(),
                    ..PortSpec::default()
                })
                .into_iter()
                .collect();
            let state = state();
            let exposed = attach_ingress(&state, spec);
            let names = exposed.task.networks.iter();
            let names: Vec<_> = names
                .map(|attachment| attachment.network.as_str())
                .collect();
            assert_eq!(names.join(" "), attached, "{networks} {mode:?}");
            let found = ingress_network(&state, &exposed.task);
            let name = found.map_or("", |network| network.spec.name.as_str());
            assert_eq!(name, by, "{networks} {mode:?}");
            assert_eq!(
                attach_ingress(&state, exposed.clone()),
                exposed,
                "once is enough"
            );
        };
        let everywhere = Some(PublishMode::Ingress);
        check("", None, "", "");
        check("", Some(PublishMode::Host), "", "");
        check("", everywhere, "ingress", "ingress");
        check("", Some(PublishMode::Http), "ingress", "ingress");
        check("back", everywhere, "back ingress", "ingress");
        check("back front", everywhere, "back front", "front");
        check("id-front", everywhere, "id-front", "front");
        check("ingress front", everywhere, "front", "front");
        check("front ingress", None, "front", "front");
        check("host", everywhere, "host", "");
        // One that is not there yet leads somewhere once it is.
        check("later", everywhere, "later", "");
    }
}
