//! Counts the requests that fail while a project is updated.

use compose::Project;
use diagnosis::requests::Count;
use model::http::Site;

use crate::error::Result;
use crate::runner::Runner;
use crate::site;

impl Runner<'_> {
    /// Runs the update of a service until its old containers are gone, and warns if requests to any
    /// site of the project have failed meanwhile.
    pub(crate) fn counting_requests<T>(
        &self,
        project: &Project,
        service: &str,
        update: impl FnOnce() -> T,
    ) -> T {
        let before = self.count_requests(project);
        let result = update();

        match before.and_then(|before| Ok(self.count_requests(project)?.since(before))) {
            Ok(Count { failed: 0, .. }) => {}
            Ok(count) => self.warn(&format!(
                "{count} requests failed during the update of {service}"
            )),
            Err(error) => self.warn(&format!(
                "the requests during the update of {service} were not counted: {}",
                sys::error::chain(&error)
            )),
        }
        result
    }

    fn count_requests(&self, project: &Project) -> Result<Count> {
        let mut sum = Count::default();
        for service in &project.services {
            if Site::is_served(&service.spec)
                && let Some(stats) = sites::counters(self.engine, &site::name(project, service))?
            {
                sum.total += stats.requests;
                sum.failed += stats.errors;
            }
        }
        Ok(sum)
    }
}
