//! Removes a stack or parts of it: services in reverse order of their dependencies, then what they
//! used.

use std::collections::BTreeSet;

use model::release::Phase;
use model::{
    Config, Deployment, DeploymentOutcome, STACK_LABEL, Secret, Service, ServiceSpec, Stack,
};
use store::{Change, View};

use super::objects::{File, files_of, uses_of_services};
use super::{records, waves};
use crate::plan::Plan;
use crate::service;
use crate::service::slots;

/// The next step of a removal.
pub(super) fn carry_on(view: &View, stack: &Stack) -> Plan {
    let mut plan = Plan::default();
    let services: Vec<&Service> = view
        .services_of(&stack.id)
        .map(|service| &**service)
        .collect();
    if services.is_empty() {
        remove_rest(view, stack, &mut plan);
        return plan;
    }
    let specs: Vec<ServiceSpec> = services
        .iter()
        .map(|service| service.spec.clone())
        .collect();
    // If there is a dependency cycle by now, all services are removed at once.
    let waves = waves::of(&specs).unwrap_or_else(|_| vec![(0..services.len()).collect()]);
    for wave in waves.iter().rev() {
        let mut lives = false;
        for place in wave {
            let service = services[*place];
            plan.changes.extend(service::remove(service));
            lives |= view
                .tasks_of(&service.id)
                .any(|task| slots::may_live(view, task));
        }
        if lives {
            break;
        }
    }
    plan
}

/// Removes networks that the newest deployment no longer lists, when nothing is attached to them.
pub(super) fn prune_networks(view: &View, stack: &Stack) -> Plan {
    let mut plan = Plan::default();
    // A release that is undone needs them again.
    let prunes = |newest: &&Deployment| {
        newest.spec.prune
            && newest
                .release
                .as_ref()
                .is_none_or(|release| release.phase() == Phase::Commit)
            && !matches!(
                newest.outcome(),
                DeploymentOutcome::RolledBack | DeploymentOutcome::Replaced
            )
    };
    let Some(newest) = records::newest(view, &stack.id).filter(prunes) else {
        return plan;
    };
    let named = |name: &str| {
        newest
            .spec
            .networks
            .iter()
            .any(|network| network.name == name)
    };
    let mut pruned = view
        .networks_of(&stack.id)
        .filter(|network| !named(&network.spec.name))
        .peekable();
    if pruned.peek().is_none() {
        return plan;
    }
    let used = uses_of_services(view, |_| true).networks;
    plan.changes.extend(
        pruned
            .filter(|network| !used.contains(&network.spec.name) && !used.contains(&network.id))
            .map(|network| Change::remove(&**network)),
    );
    plan
}

/// Removes a stack's secrets or configs. If others use them, only the stack's label is removed.
fn release<'a, T: File>(
    view: &'a View,
    stack: &'a str,
    used: &'a BTreeSet<String>,
) -> impl Iterator<Item = Change> {
    files_of::<T>(view, stack).map(move |file| {
        if used.contains(T::parts(file.spec()).0) {
            let mut file = file.clone();
            file.labels_mut().remove(STACK_LABEL);
            Change::update(file)
        } else {
            Change::remove(file)
        }
    })
}

/// Removes what is left when the services are gone. What others use stays, but no longer belongs to
/// a stack.
fn remove_rest(view: &View, stack: &Stack, plan: &mut Plan) {
    let used = uses_of_services(view, |service| service.stack_id != stack.id);
    for network in view.networks_of(&stack.id) {
        let spec = &network.spec;
        plan.changes.push(
            if used.networks.contains(&spec.name) || used.networks.contains(&network.id) {
                let mut network = (**network).clone();
                network.stack_id.clear();
                network.spec.labels.remove(STACK_LABEL);
                Change::update(network)
            } else {
                Change::remove(&**network)
            },
        );
    }
    let secrets = release::<Secret>(view, &stack.name, &used.secrets);
    let configs = release::<Config>(view, &stack.name, &used.configs);
    plan.changes.extend(secrets.chain(configs));
    let deployments = view.deployments_of(&stack.id);
    plan.changes
        .extend(deployments.map(|deployment| Change::remove(&**deployment)));
    plan.changes.push(Change::remove(stack));
}
