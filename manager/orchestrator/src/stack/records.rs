//! Which deployments are kept, and which one a rollback returns to.

use std::cmp::Reverse;

use model::{Deployment, ReleaseSnapshot, Stack, StackSpec};
use store::{Change, View};

/// How many of the newest deployments of a stack are kept.
const KEPT_DEPLOYMENTS: usize = 10;

/// The newest deployment of a stack.
pub(super) fn newest<'a>(view: &'a View, stack_id: &str) -> Option<&'a Deployment> {
    let stack = view.stacks().get(stack_id)?;
    view.deployments()
        .get(&Deployment::id_of(stack_id, stack.deployment))
        .map(|deployment| &**deployment)
}

/// Returns the newest deployment of a stack that has worked.
pub(super) fn last_good<'a>(view: &'a View, stack_id: &str) -> Option<&'a Deployment> {
    view.deployments_of(stack_id)
        .map(AsRef::as_ref)
        .filter(|deployment| deployment.has_worked())
        .max_by_key(|deployment| deployment.number)
}

/// Returns the deployment that `rollback` restores: the last one before the newest that
/// worked. A rollback that is repeated keeps its target.
pub fn rollback_target<'a>(view: &'a View, stack: &Stack) -> Option<&'a Deployment> {
    if let Some(number) = newest(view, &stack.id)?.rollback_to {
        let id = Deployment::id_of(&stack.id, number);
        return view.deployments().get(&id).map(AsRef::as_ref);
    }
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

/// Returns the command that rolls back to a deployment.
pub fn rollback_command(target: &Deployment) -> String {
    format!(
        "minictl rollback -p {} --to {}",
        target.spec.name, target.number
    )
}

/// Returns the rollback that is checking or restoring the snapshots of a stack now.
pub(crate) fn returning_data<'a>(view: &'a View, stack_id: &str) -> Option<&'a Deployment> {
    newest(view, stack_id).filter(|newest| newest.is_returning_data())
}

/// Whether the services of a stack have to be stopped, because a rollback replaces their volumes.
pub(crate) fn is_replacing_volumes(view: &View, stack_id: &str) -> bool {
    newest(view, stack_id).is_some_and(Deployment::is_replacing_volumes)
}

/// Edits the snapshots that the deployments of a stack name, up to the one with the number `last`.
pub(crate) fn edit_snapshots(
    view: &View,
    stack_id: &str,
    last: u64,
    edit: impl Fn(&mut Vec<ReleaseSnapshot>),
) -> Vec<Change> {
    let mut changes = Vec::new();
    for known in view
        .deployments_of(stack_id)
        .filter(|known| known.number <= last)
    {
        let mut deployment = Deployment::clone(known);
        edit(&mut deployment.snapshots);
        if deployment.snapshots != known.snapshots {
            changes.push(Change::update(deployment));
        }
    }
    changes
}

/// Adds a service that a deployment has left running without listing it, as it does with one whose
/// profile is not enabled. It is taken from the last of the `earlier` deployments that lists it,
/// with the objects that it needs. These are sorted by their numbers.
pub(super) fn add_as_it_was(spec: &mut StackSpec, name: &str, earlier: &[&Deployment]) {
    if spec.prune || spec.services.iter().any(|listed| listed.name == name) {
        return;
    }

    let worked = earlier
        .iter()
        .rev()
        .filter(|deployment| deployment.has_worked());
    let Some((then, service)) = worked.map(|deployment| &deployment.spec).find_map(|then| {
        let service = then.services.iter().find(|listed| listed.name == name)?;
        Some((then, service))
    }) else {
        return;
    };

    spec.services.push(service.clone());
    add_missing(&mut spec.networks, &then.networks, |network| &network.name);
    add_missing(&mut spec.secrets, &then.secrets, |secret| &secret.name);
    add_missing(&mut spec.configs, &then.configs, |config| &config.name);
}

fn add_missing<T: Clone>(list: &mut Vec<T>, others: &[T], name: fn(&T) -> &String) {
    for other in others {
        if list.iter().all(|known| name(known) != name(other)) {
            list.push(other.clone());
        }
    }
}

/// Splits the earlier deployments into those that are kept beside a new one, and those that are
/// forgotten. The last one that worked is kept, however many have failed since, and so is the
/// `target` of a rollback.
pub(super) fn retain(
    mut earlier: Vec<&Deployment>,
    target: Option<u64>,
) -> (Vec<&Deployment>, Vec<&Deployment>) {
    earlier.sort_by_key(|deployment| Reverse(deployment.number));
    let last_good = earlier
        .iter()
        .position(|deployment| deployment.has_worked());

    let mut kept = Vec::new();
    let mut forgotten = Vec::new();
    for (index, deployment) in earlier.into_iter().enumerate() {
        if index + 1 < KEPT_DEPLOYMENTS
            || Some(index) == last_good
            || Some(deployment.number) == target
        {
            kept.push(deployment);
        } else {
            forgotten.push(deployment);
        }
    }
    (kept, forgotten)
}
