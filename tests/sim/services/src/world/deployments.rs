//! The results of deployments.

use std::collections::BTreeMap;

use model::{Deployment, Service};
use orchestrator::stack::{self, Judge, Observations};
use orchestrator::status;

use super::World;

impl World {
    /// Returns the record of a deployment; `None` if the stack doesn't have it, or no longer.
    pub fn deployment(&self, stack: &str, number: u64) -> Option<&Deployment> {
        let stack = self.state.stacks().named(stack)?;
        let id = Deployment::id_of(&stack.id, number);
        self.state.deployments().get(&id).map(|record| &**record)
    }

    /// Lets the leader record the results that are known. Simulated sites get no requests.
    pub(super) fn record_results(&mut self) {
        let view = &self.state;
        let now_ms = self.now_ms;
        let observed = Observations {
            status_of: &|service: &Service| status::of(view, service, now_ms),
            counts: &BTreeMap::new(),
            counts_are_fresh: true,
            now_ms,
        };
        let decisions = Judge::new(0).look(view, &observed);
        self.commit(decisions.changes);
    }

    /// Returns the next time at which a task of a pending deployment is proven.
    pub(super) fn next_proof_ms(&self) -> Option<i64> {
        stack::pending(&self.state)
            .flat_map(|deployment| self.state.services_of(&deployment.stack_id))
            .map(|service| status::of(&self.state, service, self.now_ms).unproven_ms)
            .filter(|unproven_ms| *unproven_ms > 0)
            .map(|unproven_ms| self.now_ms + unproven_ms)
            .min()
    }
}
