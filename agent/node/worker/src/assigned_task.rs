//! All that a node needs to run one task.

use std::sync::Arc;

use model::{Config, Network, NetworkAttachment, Revision, STACK_LABEL, Secret, Task};

/// All that a node needs to run one task.
#[derive(Clone, Debug)]
pub struct AssignedTask {
    /// The task.
    pub task: Task,
    /// The revision that the task runs.
    pub revision: Arc<Revision>,
    /// The cluster's networks that it is attached to.
    pub networks: Vec<Arc<Network>>,
    /// The secrets that it is given.
    pub secrets: Vec<Arc<Secret>>,
    /// The configs that it is given.
    pub configs: Vec<Arc<Config>>,
}

/// Whether a network is one that every node has: `host`, `none`, and the predefined one.
pub(crate) fn is_of_every_node(attachment: &NetworkAttachment) -> bool {
    matches!(
        attachment.network.as_str(),
        "host" | "none" | "bridge" | "default"
    )
}

/// Whether a network has this name or id.
pub(crate) fn is_named(network: &Network, name: &str) -> bool {
    network.spec.name == name || network.id == name
}

impl AssignedTask {
    /// Looks up a cluster network.
    pub fn network(&self, name: &str) -> Option<&Network> {
        self.networks
            .iter()
            .find(|network| is_named(network, name))
            .map(Arc::as_ref)
    }

    /// Whether it may only run while the managers renew its lease.
    pub fn needs_lease(&self) -> bool {
        self.task.leased || self.revision.task.placement.at_most_one
    }

    /// Returns the name of its stack, and that of its service in the files of the stack.
    pub fn names_in_stack(&self) -> Option<(&str, &str)> {
        let stack = self.revision.task.container.labels.get(STACK_LABEL)?;
        Some((stack, model::short_name(stack, &self.revision.service_name)))
    }

    /// Returns the name that Docker Compose would give its container, if it is to have that.
    pub fn compose_name(&self) -> Option<String> {
        let spec = &self.revision.task;
        let (stack, service) = self.names_in_stack()?;
        let naming = spec.naming.as_ref()?;

        match &spec.one_off {
            Some(one_off) if one_off.container_name.is_some() => None,
            // The name of its service ends with `-run-` and a random text.
            Some(_) => Some(format!("{stack}-{service}")),
            None => Some(naming.container(stack, service, self.task.slot)),
        }
    }

    /// The name of its container that no other has: `<service>.<slot>.<task id>`, or that of
    /// `compose run --name`.
    pub fn container_name(&self) -> String {
        let one_off = self.revision.task.one_off.as_ref();
        if let Some(name) = one_off.and_then(|one_off| one_off.container_name.clone()) {
            return name;
        }
        format!("{}.{}", self.task.name(&self.swarm_service()), self.task.id)
    }

    /// Returns the name of its service as Swarm spells it, which containers see.
    pub fn swarm_service(&self) -> String {
        model::swarm_name(&self.revision.service_name)
    }
}
