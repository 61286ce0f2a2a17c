//! Stacks of services that are created one by one with the stack's label, which is how
//! `docker stack deploy` works.

use model::{Network, STACK_LABEL, Service, ServiceSpec, Stack};
use store::{Change, View};

use super::objects::is_labelled;
use super::{StackError, deploy};
use crate::plan::{Ids, Plan};

/// The ID of the stack that a service belongs to (empty for none), and the changes that make it so.
///
/// A new service joins the stack that its label names, which is created if necessary. So do the
/// service's networks that have this label.
pub fn join(
    view: &View,
    known: Option<&Service>,
    spec: &ServiceSpec,
    ids: Ids<'_>,
) -> Result<(String, Vec<Change>), StackError> {
    let mut changes = Vec::new();
    let stack = match (known, spec.labels.get(STACK_LABEL)) {
        (Some(known), _) => view
            .stacks()
            .get(&known.stack_id)
            .map(|stack| (**stack).clone()),
        (None, None) => None,
        (None, Some(name)) => Some(match view.stacks().named(name) {
            Some(stack) if stack.removing => return Err(deploy::removing("stack", name)),
            Some(stack) => {
                // Its new version keeps a plan from removing it as empty at the same time.
                changes.push(Change::update((**stack).clone()));
                (**stack).clone()
            }
            None => {
                super::validate::check_name(view, name)?;
                let stack = Stack {
                    id: ids(),
                    name: name.clone(),
                    ..Stack::default()
                };
                changes.push(Change::create(stack.clone()));
                stack
            }
        }),
    };
    let Some(stack) = stack else {
        return Ok((String::new(), changes));
    };
    let attached = spec.task.networks.iter();
    let joining = attached
        .filter_map(|attachment| view.networks().named(&attachment.network))
        .filter(|network| {
            network.stack_id.is_empty() && is_labelled(&network.spec.labels, &stack.name)
        });
    changes.extend(joining.map(|network| move_to(network, &stack.id)));
    Ok((stack.id, changes))
}

/// Removes an implicit stack with its last service. Its networks, secrets and configs stay, as in
/// Docker.
pub(super) fn remove_if_empty(view: &View, stack: &Stack) -> Plan {
    let mut plan = Plan::default();
    if view.services_of(&stack.id).next().is_none() {
        let networks = view.networks_of(&stack.id);
        plan.changes
            .extend(networks.map(|network| move_to(network, "")));
        plan.changes.push(Change::remove(stack));
    }
    plan
}

fn move_to(network: &Network, stack_id: &str) -> Change {
    Change::update(Network {
        stack_id: stack_id.to_owned(),
        ..network.clone()
    })
}
