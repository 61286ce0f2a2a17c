//! The results of deployments, and operations on their services.

use std::collections::BTreeMap;

use model::{Deployment, Service};
use orchestrator::stack::{self, Observations, Operation, OperationError, OutcomeTracker};
use orchestrator::status;
use spec::Timestamp;

use super::World;
use crate::leader::new_id;

impl World {
    /// Returns the record of a deployment; `None` if the stack doesn't have it, or no longer.
    pub fn deployment(&self, stack: &str, number: u64) -> Option<&Deployment> {
        let stack = self.state.stacks().named(stack)?;
        let id = Deployment::id_of(&stack.id, number);
        self.state.deployments().get(&id).map(|record| &**record)
    }

    /// Stops, starts, pauses or restarts services of one stack. Unknown names are skipped.
    pub fn operate(&mut self, names: &[&str], operation: Operation) -> Result<(), OperationError> {
        let services: Vec<&Service> = names
            .iter()
            .filter_map(|name| self.state.services().named(name).map(AsRef::as_ref))
            .filter(|service: &&Service| !service.removing)
            .collect();

        let ids = &mut || new_id(&mut self.rng);
        let changes = stack::operate(&self.state, &services, operation, self.now, ids)?;
        self.commit(changes);
        Ok(())
    }

    /// Lets the leader record the results that are known. Simulated sites get no requests.
    pub(super) fn record_results(&mut self) {
        let view = &self.state;
        let now = self.now;
        let observed = Observations {
            status_of: &|service: &Service| status::of(view, service, now),
            counts: &BTreeMap::new(),
            counts_are_fresh: true,
            now,
        };
        let decisions = OutcomeTracker::new(Timestamp::EPOCH).look(view, &observed);
        self.commit(decisions.changes);
    }

    /// Returns the next time at which a task of a pending deployment is proven.
    pub(super) fn next_proof(&self) -> Option<Timestamp> {
        stack::pending(&self.state)
            .flat_map(|deployment| self.state.services_of(&deployment.stack_id))
            .map(|service| status::of(&self.state, service, self.now).unproven)
            .filter(|unproven| !unproven.is_zero())
            .map(|unproven| self.now + unproven)
            .min()
    }
}
