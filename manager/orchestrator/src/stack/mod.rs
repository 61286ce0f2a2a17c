//! Deploys, rolls back and removes stacks.
//!
//! A deployment is one transaction. It creates networks, secrets and configs first, then services
//! in the order of their dependencies, and plans a release. [`Releases`] then moves the
//! running stack to the new version as a whole, or leaves it as it was.

use model::{Deployment, Node, ServiceSpec, Stack, StackSpec};
use spec::Timestamp;
use store::{Change, Transaction, View};

use self::origin::Origin;
use crate::plan::{Ids, Plan};
use crate::release::{Refusal, advice, rollback_reason};
use crate::{data, volumes};

#[cfg(test)]
mod author_tests;
mod dependencies;
#[cfg(test)]
mod dependency_tests;
mod deploy;
mod error;
mod feasible;
mod history;
mod hooks;
mod images;
mod implicit;
mod lifecycle;
mod naming;
mod node_bound;
mod objects;
mod origin;
mod outcome;
mod plan;
#[cfg(test)]
mod port_tests;
mod records;
mod release;
mod removal;
mod secrets;
mod selection;
#[cfg(test)]
mod tests;
mod validate;
mod waves;

pub use error::{RunningJob, StackError};
pub use history::{before_kept_image, changes, running, summary};
pub use images::{NewImage, update_images};
pub use implicit::join;
pub use lifecycle::{Operation, OperationError, operate};
pub(crate) use objects::files_of;
pub(crate) use outcome::abandon;
pub use plan::{ChangeKind, DeploymentPlan, PlannedChange};
pub(crate) use records::{edit_snapshots, is_replacing_volumes};
pub use records::{fallback, rollback_command, rollback_target};
pub use release::{MemoryUse, Observations, Releases, fit_into, probed_sites, releasing};
pub use secrets::name_secrets;
pub use selection::keep_existing;
pub(crate) use validate::{check_name, check_overlap};

/// The changes that a deployment needs. Empty, and without a new deployment, if the stack already
/// matches a deployment that has succeeded or still may.
pub fn deploy(
    view: &View,
    spec: &StackSpec,
    reason: &str,
    now: Timestamp,
    ids: Ids<'_>,
) -> Result<DeploymentPlan, StackError> {
    deploy::run(view, spec, &Origin::Asked, reason, now, ids)
}

/// The changes that make a stack of the project with its name. That project is no obstacle, and the
/// stack gets its data. The engine of its node keeps both from writing at the same time.
///
/// # Errors
/// [`StackError::Exists`] if the stack exists, and [`StackError::NoNode`] if the project's node is
/// unknown. Otherwise as [`deploy()`].
pub fn adopt(
    view: &View,
    spec: &StackSpec,
    adoption: &data::Adoption,
    now: Timestamp,
    ids: Ids<'_>,
) -> Result<DeploymentPlan, StackError> {
    if view.stacks().named(&spec.name).is_some() {
        return Err(StackError::Exists(spec.name.clone()));
    }
    let known = view.nodes().get(&adoption.node_id);
    let known = known.ok_or_else(|| StackError::NoNode(adoption.node_id.clone()))?;
    let storage = known.storage.clone();
    let node = Node {
        storage: storage.map(|storage| storage.without_project(&spec.name)),
        ..Node::clone(known)
    };
    let mut afterwards = view.clone();
    afterwards.apply(Transaction {
        at: now,
        changes: vec![Change::update(node)],
        ..Transaction::default()
    });
    let origin = Origin::Adopted(adoption);
    deploy::run(&afterwards, spec, &origin, "adopt", now, ids)
}

/// The changes that return a stack to an earlier deployment, by default the last one that worked.
/// Services that were added later are removed.
pub fn roll_back(
    view: &View,
    stack: &Stack,
    to: Option<u64>,
    now: Timestamp,
    ids: Ids<'_>,
) -> Result<DeploymentPlan, StackError> {
    plan_rollback(view, None, stack, to, None, now, ids)
}

/// Works like [`roll_back`] for a deploy key, which becomes the author of automatic updates. The
/// caller checks whether the key may deploy the result.
pub fn roll_back_as(
    view: &View,
    key: &model::DeployKey,
    stack: &Stack,
    to: Option<u64>,
    now: Timestamp,
    ids: Ids<'_>,
) -> Result<DeploymentPlan, StackError> {
    plan_rollback(view, Some(key), stack, to, None, now, ids)
}

/// How much of a stack's data a rollback has to return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataScope {
    /// All of it, or the rollback is refused.
    Whole,
    /// The part that has snapshots.
    Partial,
}

/// Works like [`roll_back`], and also returns the volumes to the snapshots of that deployment.
pub fn roll_back_with_data(
    view: &View,
    stack: &Stack,
    to: Option<u64>,
    scope: DataScope,
    now: Timestamp,
    ids: Ids<'_>,
) -> Result<DeploymentPlan, StackError> {
    // A command that is repeated after an interruption waits for the same deployment.
    if let Some(running) = records::returning_data(view, &stack.id)
        && (to.is_none() || to == running.rollback_to)
    {
        return Ok(DeploymentPlan {
            stack_id: stack.id.clone(),
            deployment: running.number,
            ..DeploymentPlan::default()
        });
    }
    plan_rollback(view, None, stack, to, Some(scope), now, ids)
}

fn plan_rollback(
    view: &View,
    key: Option<&model::DeployKey>,
    stack: &Stack,
    to: Option<u64>,
    data: Option<DataScope>,
    now: Timestamp,
    ids: Ids<'_>,
) -> Result<DeploymentPlan, StackError> {
    let mut kept: Vec<&Deployment> = view
        .deployments_of(&stack.id)
        .map(|deployment| &**deployment)
        .collect();
    kept.sort_by_key(|deployment| deployment.number);
    let target = match to {
        Some(number) if number > 0 => kept.iter().copied().find(|one| one.number == number),
        _ => rollback_target(view, stack),
    };
    let Some(target) = target else {
        let known: Vec<String> = kept.iter().map(|kept| kept.number.to_string()).collect();
        if known.is_empty() {
            let stack = stack.name.clone();
            return Err(StackError::NoHistory { stack });
        }
        return Err(StackError::NoDeployment {
            stack: stack.name.clone(),
            wanted: match to {
                Some(number) if number > 0 => format!("deployment {number}"),
                _ => "earlier deployment that worked".to_owned(),
            },
            known: known.join(", "),
        });
    };
    let names = |deployment: &&Deployment| -> Vec<String> {
        let services = deployment.spec.services.iter();
        services.map(|service| service.name.clone()).collect()
    };
    let (before, after): (Vec<&Deployment>, Vec<&Deployment>) = kept
        .iter()
        .partition(|deployment| deployment.number <= target.number);
    let mut later: std::collections::BTreeSet<String> = after.iter().flat_map(names).collect();
    // Deployments that are no longer kept may have added services too.
    if after
        .first()
        .is_some_and(|next| next.number > target.number + 1)
    {
        let added = view
            .deployed_services_of(&stack.id)
            .filter(|service| service.meta.created_at > target.meta.created_at);
        later.extend(added.map(|service| service.spec.name.clone()));
    }
    // A service that had left the file may stay as it was, but not one that was deployed again.
    let was_deployed_again = |name: &String| {
        let service = view.services().named(name);
        service.is_some_and(|service| {
            service.meta.created_at > target.meta.created_at
                || data::check_orphans(view, &target.spec.services, [&**service].into_iter())
                    .is_err()
        })
    };
    for name in before.iter().flat_map(names) {
        if !was_deployed_again(&name) {
            later.remove(&name);
        }
    }
    let reason = rollback_reason(target.number, data.is_some());
    let mut spec = target.spec.clone();
    for name in after.iter().flat_map(names) {
        if !later.contains(&name) && view.services().named(&name).is_some() {
            records::add_as_it_was(&mut spec, &name, &before);
        }
    }
    let mut warnings = Vec::new();
    let restores = if let Some(scope) = data {
        let restores = volumes::planned_restores(view, target, now)?;
        let missing = volumes::data_without_snapshot(view, target);
        // A repeated rollback has nothing left to return, and so can't tear the data apart.
        if scope == DataScope::Whole && !missing.is_empty() && !restores.is_empty() {
            let command = rollback_command(target);
            return Err(Refusal::Partial {
                data: missing,
                command,
            }
            .into());
        }
        warnings.extend(
            missing
                .iter()
                .map(|data| format!("{data} does not go back")),
        );
        if !restores.is_empty() {
            warnings.extend(crate::groups::snapshot_warnings(&target.spec.services));
        }
        restores
    } else {
        warnings.extend(advice(
            target.number,
            &target.snapshots,
            &rollback_command(target),
        ));
        Vec::new()
    };
    let origin = Origin::Kept {
        number: target.number,
        later,
        not_started: &target.not_started,
        restores,
    };
    for service in &mut spec.services {
        if let Some(known) = view.services().named(&service.name)
            && model::http::keep_secrets(&known.spec.labels, &mut service.labels)
        {
            warnings.push(format!("service `{}` keeps its current certificate and passwords; to use others, deploy them with `stack up`", service.name));
        }
    }
    if let Some(key) = key {
        crate::author::set_author(key, &mut spec);
    }
    let mut plan = deploy::run(view, &spec, &origin, &reason, now, ids)?;
    plan.warnings.extend(warnings);
    Ok(plan)
}

/// Marks a stack for removal. [`reconcile`] removes it.
pub fn remove(_view: &View, stack: &Stack) -> Vec<Change> {
    if stack.removing {
        return Vec::new();
    }
    vec![Change::update(Stack {
        removing: true,
        ..stack.clone()
    })]
}

/// The next step to remove a stack, or networks that its newest deployment no longer lists. Call it
/// when something of the stack, or a task of its services, has changed.
pub fn reconcile(view: &View, stack_id: &str, _now: Timestamp) -> Plan {
    match view.stacks().get(stack_id) {
        Some(stack) if stack.removing => removal::carry_on(view, stack),
        Some(stack) if stack.is_implicit() => implicit::remove_if_empty(view, stack),
        Some(stack) => removal::prune_networks(view, stack),
        None => Plan::default(),
    }
}

/// Groups services by their dependencies, as indexes. The services of a wave depend only on those
/// of earlier waves. Dependencies that are not in the list are ignored.
pub fn waves(services: &[ServiceSpec]) -> Result<Vec<Vec<usize>>, StackError> {
    waves::of(services)
}
