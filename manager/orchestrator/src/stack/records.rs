//! Which deployments are kept, and which one a rollback returns to.

use std::cmp::Reverse;

use model::{Deployment, Stack, StackSpec};
use store::View;

/// How many of the newest deployments of a stack are kept.
const KEPT_DEPLOYMENTS: usize = 10;

/// The newest deployment of a stack.
pub(super) fn newest<'a>(view: &'a View, stack_id: &str) -> Option<&'a Deployment> {
    let stack = view.stacks().get(stack_id)?;
    view.deployments()
        .get(&Deployment::id_of(stack_id, stack.deployment))
        .map(|deployment| &**deployment)
}

/// Returns the deployment that `stack rollback` restores: the last one before the newest that
/// worked.
pub fn rollback_target<'a>(view: &'a View, stack: &Stack) -> Option<&'a Deployment> {
    view.deployments_of(&stack.id)
        .map(|deployment| &**deployment)
        .filter(|deployment| deployment.number < stack.deployment && deployment.has_worked())
        .max_by_key(|deployment| deployment.number)
}

/// Returns the deployment that a stack depends on to get well again: the [`rollback_target`], for
/// as long as the newest deployment has not worked.
pub fn fallback<'a>(view: &'a View, stack: &Stack) -> Option<&'a Deployment> {
    let newest = newest(view, &stack.id)?;
    rollback_target(view, stack).filter(|_| !newest.has_worked())
}

/// Adds a service that a deployment has left running without listing it, as it does with one whose
/// profile is not enabled. It is taken from the last of the `earlier` deployments that lists it,
/// with the objects that it needs. These are sorted by their numbers.
pub(super) fn add_as_it_was(spec: &mut StackSpec, name: &str, earlier: &[&Deployment]) {
    if spec.prune || spec.services.iter().any(|listed| listed.name == name) {
        return;
    }
    let worked = earlier.iter().rev().filter(|one| one.has_worked());
    let Some((then, service)) = worked.map(|one| &one.spec).find_map(|then| {
        let service = then.services.iter().find(|listed| listed.name == name)?;
        Some((then, service))
    }) else {
        return;
    };
    spec.services.push(service.clone());
    add_missing(&mut spec.networks, &then.networks, |one| &one.name);
    add_missing(&mut spec.secrets, &then.secrets, |one| &one.name);
    add_missing(&mut spec.configs, &then.configs, |one| &one.name);
}

fn add_missing<T: Clone>(list: &mut Vec<T>, others: &[T], name: fn(&T) -> &String) {
    for other in others {
        if list.iter().all(|known| name(known) != name(other)) {
            list.push(other.clone());
        }
    }
}

/// Splits the earlier deployments into those that are kept beside a new one, and those that are
/// forgotten. The last one that worked is kept, however many have failed since.
pub(super) fn retain(mut earlier: Vec<&Deployment>) -> (Vec<&Deployment>, Vec<&Deployment>) {
    earlier.sort_by_key(|deployment| Reverse(deployment.number));
    let last_good = earlier.iter().position(|one| one.has_worked());
    let mut kept = Vec::new();
    let mut forgotten = Vec::new();
    for (index, deployment) in earlier.into_iter().enumerate() {
        if index + 1 < KEPT_DEPLOYMENTS || Some(index) == last_good {
            kept.push(deployment);
        } else {
            forgotten.push(deployment);
        }
    }
    (kept, forgotten)
}
