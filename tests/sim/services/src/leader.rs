//! The leader. It runs the same planner as a manager, and can be lost at any commit.

use std::collections::BTreeMap;
use std::sync::Arc;

use orchestrator::autoscale::Usage;
use orchestrator::planner::{self, Outcome, Planner};
use orchestrator::scheduler::Scheduler;
use orchestrator::{Acks, Plan, allocator, service, stack, volumes};
use spec::Timestamp;
use store::{Change, Event, State, View};

use crate::rng::Rng;

/// More rounds than any change needs.
const ROUNDS: usize = 2000;

/// What a leader remembers.
#[derive(Default)]
pub(crate) struct Leader {
    pub(crate) planner: Planner,
    pub(crate) releases: stack::Releases,
    /// The events since the last round; `None` before the first.
    events: Option<Vec<Arc<[Event]>>>,
}

/// Nodes don't report during a round, and tests autoscale with [`crate::World::autoscale`].
impl planner::Leader for Rng {
    fn new_id(&mut self) -> String {
        new_id(self)
    }

    fn usage(&self, _: &View, _: &str) -> Option<BTreeMap<String, Usage>> {
        None
    }

    fn hold_reports(&mut self, _: &View, _: &str, _: Vec<String>) -> bool {
        true
    }

    fn measure_placement(&self, place: impl FnOnce() -> usize) {
        place();
    }
}

impl Leader {
    /// Notes what has changed.
    pub(crate) fn observe(&mut self, events: &[Event]) {
        if let Some(batches) = &mut self.events {
            batches.push(events.into());
        }
    }

    /// The transactions of the next round; `None` if there is nothing to do now. The world commits
    /// all of them, or loses this leader.
    pub(crate) fn round(
        &mut self,
        view: &View,
        acks: &Acks,
        now: Timestamp,
        rng: &mut Rng,
    ) -> Option<Vec<Vec<Change>>> {
        let events = self.events.replace(Vec::new());
        let round = self.planner.round(rng, view, events, acks, now);
        let mut transactions = Vec::new();
        for pack in round.packs {
            transactions.extend(pack.steps);
            for key in pack.keys {
                self.planner.settle(key, Outcome::Done, now);
            }
        }
        (round.more || !transactions.is_empty()).then_some(transactions)
    }

    /// What a new leader would still plan when this one has nothing left to do.
    pub(crate) fn left_over(
        view: &State,
        acks: &Acks,
        now: Timestamp,
        rng: &mut Rng,
    ) -> Vec<Change> {
        let mut plan = allocator::allocate(view, now);
        for stack in view.stacks().iter() {
            plan.extend(stack::reconcile(view, &stack.id, now));
        }
        for service in view.services().iter() {
            let ids = &mut || new_id(rng);
            plan.extend(service::reconcile(view, &service.id, acks, now, ids));
        }
        plan.extend(volumes::reconcile(view, acks, now, &mut || new_id(rng)));
        let waiting: Plan = Scheduler::new(view).place_pending(view, now);
        plan.extend(waiting);
        plan.changes
    }

    /// The maximum number of plans in a row. More of them would mean an endless loop.
    pub(crate) fn most_rounds(view: &View) -> usize {
        ROUNDS + 20 * (view.services().len() + view.tasks().len())
    }
}

/// Returns when a leader looks at the releases again; `None` if there are none.
pub(crate) fn next_look(view: &View, now: Timestamp) -> Option<Timestamp> {
    let phases = stack::releasing(view).map(|(_, release)| release.phase_since);
    let age = now - phases.max()?;
    Some(now + (age / 10).max(std::time::Duration::from_millis(100)))
}

/// Ids in no order, as drawn ones are.
pub(crate) fn new_id(rng: &mut Rng) -> String {
    format!("{:013x}", rng.roll() >> 12)
}
