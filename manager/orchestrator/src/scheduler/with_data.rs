//! Places tasks that have volumes or bind mounts, and claims their data on the chosen nodes.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use model::{DataClaim, Task};
use spec::Timestamp;
use store::{Change, Transaction, View};

use super::chooser::NodeSelector;
use super::filter::{CAPACITY_FILTERS, STATIC_FILTERS, refusal};
use super::group::Group;
use super::{Decision, PendingTask, Scheduler, room, unallocated};
use crate::data::{self, Locator};

/// The decisions of one plan about tasks with data.
pub(super) struct DataPlacement<'a> {
    view: &'a View,
    /// The view with the claims that were made so far.
    ahead: View,
    /// The IDs of these claims.
    changed: BTreeSet<String>,
    locator: OnceCell<Locator>,
}

impl<'a> DataPlacement<'a> {
    pub(super) fn new(view: &'a View) -> Self {
        DataPlacement {
            view,
            ahead: view.clone(),
            changed: BTreeSet::new(),
            locator: OnceCell::new(),
        }
    }

    /// Chooses the best of the nodes that have a task's data, or explains why it waits.
    pub(super) fn decide(
        &mut self,
        scheduler: &mut Scheduler,
        group: &Arc<Group>,
        task: &Task,
        now: Timestamp,
    ) -> Decision {
        let view = self.view;
        let wait = |reason: String| Decision::Wait(Arc::from(reason));
        if let Some(reason) = unallocated(view, &task.service_id) {
            return wait(reason);
        }
        let Some(service) = view.services().get(&task.service_id) else {
            return wait("its service was removed".to_owned());
        };
        let spec = data::spec_of(view, service, task);
        let locator = self.locator.get_or_init(|| Locator::new(view));
        let location = locator.locate(&self.ahead, service, spec, task.slot);
        let pending = [PendingTask::of(task)];
        let replaced = scheduler.replaced(view, group, &pending);
        room::keep(&mut scheduler.node_set, view, group);
        let nodes = &scheduler.node_set;
        let place = NodeSelector::new(nodes, group, &location, &replaced, now).next(nodes, group);
        let place = place.or_else(|| {
            let place = nodes.find(location.last_resort(view, spec)?)?;
            refusal(CAPACITY_FILTERS, group, nodes.at(place))
                .is_none()
                .then_some(place)
        });
        let chosen = place.and_then(|place| Some((place, nodes.at(place).node.clone()?)));
        let Some((place, node)) = chosen else {
            let why_not = |id: &str| {
                let node = nodes.at(nodes.find(id)?);
                let refused = refusal(STATIC_FILTERS, group, node);
                Some(
                    refused
                        .or_else(|| refusal(CAPACITY_FILTERS, group, node))?
                        .1,
                )
            };
            return wait(
                match location.wait(view, spec, &task.name(&service.spec.name)) {
                    Some(wait) => wait.to_string(),
                    None if location.is_anywhere() => scheduler.explain(group),
                    None => location.explain(why_not),
                },
            );
        };
        if let Some(reason) = data::other_writer(view, task, &node.id) {
            return wait(reason);
        }
        scheduler.assign(group, &pending[0], place);
        let claimed = data::claim_for(&self.ahead, service, task, &node);
        self.changed
            .extend(claimed.claims.iter().map(|claim| claim.id.clone()));
        let changes = claimed
            .claims
            .into_iter()
            .map(|claim| data::put(&self.ahead, claim));
        let changes = changes.collect();
        let applied = self.ahead.apply(Transaction {
            changes,
            ..Transaction::default()
        });
        debug_assert_eq!(applied.reply.refusal, None, "claims are based on this view");
        Decision::Assign(node.id.clone(), claimed.existing)
    }

    /// The changes that store the claims, one for each.
    pub(super) fn changes(self) -> Vec<Change> {
        let claims = self
            .changed
            .iter()
            .filter_map(|id| self.ahead.claims().get(id));
        claims
            .map(|claim| data::put(self.view, DataClaim::clone(claim)))
            .collect()
    }
}
