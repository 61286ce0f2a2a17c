//! The results of deployments, and operations on their services.

use model::{Deployment, Service};
use orchestrator::stack::{self, Observations, Operation, OperationError};
use orchestrator::status;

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

    /// Lets the leader move the releases on. Returns whether any has taken a step.
    pub(super) fn advance_releases(&mut self) -> bool {
        self.probe_sites();
        let acks = self.acks();
        let Some(leader) = &mut self.leader else {
            return false;
        };
        let (view, now) = (&self.state, self.now);
        let observed = Observations {
            status_of: &|service: &Service| status::of(view, service, now),
            answers: &self.answers,
            acks: &acks,
            now,
        };
        let ids = &mut || new_id(&mut self.rng);
        let steps = leader.releases.advance(view, &observed, ids);

        let has_steps = !steps.is_empty();
        for step in steps {
            self.commit(step);
            if self.loses_leader() {
                break;
            }
        }
        has_steps
    }

    /// Probes each running task of the sites once. Simulated sites have no visitors.
    fn probe_sites(&mut self) {
        let view = &self.state;
        let sites = stack::probed_sites(view);
        for site in sites.iter().filter_map(|name| view.services().named(name)) {
            for task in view.tasks_of(&site.id).filter(|task| task.status.routable) {
                let revision = view.revision(&site.id, task.revision);
                let image = revision.and_then(|known| self.images.get(&known.task.container.image));
                let by_node = self.answers.entry(task.id.clone()).or_default();
                let counts = by_node.entry(task.node_id.clone()).or_default();
                if image.is_some_and(|image| image.answers_with_errors) {
                    counts.failed_probes += 1;
                } else {
                    counts.good_probes += 1;
                }
            }
        }
    }
}
