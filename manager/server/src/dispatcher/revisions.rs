//! Counts the requests that the tasks of each revision have answered. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use api::v1::TaskRequests;
use model::Rollout;
use orchestrator::rollout::errors::{Comparison, Requests};
use spec::Timestamp;
use store::View;

const WINDOW: Duration = Duration::from_mins(10);
/// Requests are counted for each whole second.
const STEP: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct RevisionCounts {
    /// The last counters, by task and node.
    reported: BTreeMap<(String, String), Requests>,
    /// The counts of requests, by service ID and revision, then by time.
    steps: BTreeMap<(String, u64), BTreeMap<Timestamp, Requests>>,
}

impl RevisionCounts {
    /// Stores a node's counters. The first ones of a task from before `began_at` are only a
    /// baseline.
    pub(super) fn put(
        &mut self,
        view: &View,
        node_id: &str,
        counters: &[TaskRequests],
        began_at: Timestamp,
        now: Timestamp,
    ) {
        // A task has one counter for each of its ports.
        let mut sums = BTreeMap::<_, Requests>::new();
        for TaskRequests {
            task_id,
            total,
            failed,
        } in counters
        {
            let sum = sums.entry(task_id).or_default();
            *sum = *sum
                + Requests {
                    total: *total,
                    failed: *failed.min(total),
                };
        }
        for (task, sum) in sums
            .into_iter()
            .filter_map(|(id, sum)| Some((view.tasks().get(id)?, sum)))
        {
            let added = match self
                .reported
                .insert((task.id.clone(), node_id.to_owned()), sum)
            {
                Some(last) if last.total <= sum.total => Requests {
                    total: sum.total - last.total,
                    failed: sum.failed.saturating_sub(last.failed),
                },
                None if task.meta.created_at < began_at => continue,
                _ => sum,
            };
            if added.total > 0 {
                let steps = self
                    .steps
                    .entry((task.service_id.clone(), task.revision))
                    .or_default();
                let step = steps
                    .entry(Timestamp::from_secs(now.as_secs()))
                    .or_default();
                *step = *step + added;
            }
        }
    }

    pub(super) fn prune(&mut self, view: &View, now: Timestamp) {
        self.reported
            .retain(|(task, _), _| view.tasks().get(task).is_some());
        self.steps.retain(|_, steps| {
            steps.retain(|at, _| now.abs_diff(*at) < WINDOW);
            !steps.is_empty()
        });
    }

    /// The old tasks' recent requests are those since the new ones serve, or else their last ones.
    pub(crate) fn compare(&self, service_id: &str, rollout: &Rollout) -> Option<Comparison> {
        let [old, new] = [rollout.from, rollout.to]
            .map(|revision| self.steps.get(&(service_id.to_owned(), revision)));
        let old = old?;
        let new = new?.range(rollout.started_at - STEP..);
        let split = *new.clone().next()?.0.min(old.last_key_value()?.0);
        let [before, old, new] = [old.range(..split), old.range(split..), new]
            .map(|steps| steps.fold(Requests::default(), |sum, (_, step)| sum + *step));
        Some(Comparison { before, old, new })
    }
}
