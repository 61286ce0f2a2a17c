//! The wait of `up --wait` for one service.

use std::time::Duration;

use compose::{Project, Service};
use engine::{Container, State};
use model::DependencyCondition::CompletedSuccessfully;

use crate::error::Result;
use crate::readiness;
use crate::runner::Runner;

impl Runner<'_> {
    /// Waits until the containers of a service are ready or, if it is a job, have ended well.
    pub(crate) fn wait_for_result(
        &self,
        project: &Project,
        service: &Service,
        containers: &[Container],
        timeout: Option<Duration>,
    ) -> Result<()> {
        let name = &service.name;
        if service.spec.is_job() || project.is_awaited_job(name) {
            let has_completed =
                |state: &State| readiness::of_condition(CompletedSuccessfully, state);
            self.wait_for_containers(
                name,
                containers,
                containers.len() as u64,
                timeout,
                has_completed,
            )
            .map_err(|error| error.of_service(name))?;
        }

        self.wait_until_ready(name, containers, timeout)
    }
}
