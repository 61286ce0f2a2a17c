//! Selects services of a stack, sends an operation on them, and waits for its effect.

use std::time::Duration;

use api::v1::operate_services_request::Verb;
use api::v1::{GetStackRequest, OperateServicesRequest, ServiceView, StackView, TaskView};
use compose::Project;
use model::{Service, Task};
use project::{Event, Selection};
use tokio::time::Instant;
use waiting::{ChangeWatcher, MAX_INTERVAL};

use super::deployed::Stack;
use crate::arguments::compose::project::Timeout;
use crate::commands::compose::source::report;
use crate::commands::task::view::tasks;
use crate::failure::Failure;

/// What a negative `--timeout` stands for.
const FOREVER: Duration = Duration::from_secs(365 * 24 * 3600);

/// A service as the managers have it now.
pub(super) struct Observed<'a> {
    pub(super) stack: &'a StackView,
    pub(super) status: &'a ServiceView,
    pub(super) service: &'a Service,
    pub(super) tasks: Vec<(&'a Task, &'a TaskView)>,
}

impl Timeout {
    pub(super) fn milliseconds(&self) -> Option<u64> {
        let seconds = u64::try_from(self.seconds?).unwrap_or(u64::MAX);
        Some(seconds.min(FOREVER.as_secs()) * 1000)
    }
}

impl Stack {
    /// Returns the deployed services that a command means: those that it names, or else those of
    /// the enabled profiles. A service that only the files have is left out.
    pub(super) fn selected(&self, selection: &Selection) -> Result<Vec<&Service>, Failure> {
        let Some(files) = &selection.files else {
            return self.services(&selection.names);
        };
        let chosen = project::select(files, &selection.names, false)?;
        let takes_all = selection.orphans && selection.names.is_empty();

        let mut services = self.services(&[])?;
        services.retain(|service| {
            let name = self.short_name(&service.spec.name);
            takes_all || chosen.iter().any(|one| one.name == name)
        });
        Ok(services)
    }

    /// Returns the deployed services that the files don't have, not even in a profile.
    pub(super) fn orphans(&self, files: &Project) -> Vec<&Service> {
        let is_described = |name: &str| {
            let name = self.short_name(name);
            files.services.iter().any(|one| one.name == name)
                || files.disabled.iter().any(|other| other == name)
        };
        let is_orphan = |service: &&Service| match &service.spec.task.pre_start {
            Some(hook) => !is_described(&hook.service),
            None => !is_described(&service.spec.name),
        };
        self.deployed().filter(is_orphan).collect()
    }

    /// Adds the services that these depend on, directly or not.
    pub(super) fn with_dependencies<'a>(&'a self, services: Vec<&'a Service>) -> Vec<&'a Service> {
        self.with_related(services, depends_on)
    }

    /// Adds the services that depend on these, directly or not.
    pub(super) fn with_dependents<'a>(&'a self, services: Vec<&'a Service>) -> Vec<&'a Service> {
        self.with_related(services, |known, other| depends_on(other, known))
    }

    fn with_related<'a>(
        &'a self,
        mut services: Vec<&'a Service>,
        leads_to: impl Fn(&Service, &Service) -> bool,
    ) -> Vec<&'a Service> {
        while let Some(next) = self.deployed().find(|other| {
            services.iter().all(|known| known.id != other.id)
                && services.iter().any(|known| leads_to(known, other))
        }) {
            services.push(next);
        }
        services
    }

    /// Has the managers store an operation. Returns the stack as it is after that.
    pub(super) fn operate(
        &self,
        services: &[&Service],
        verb: Verb,
        timeout_ms: Option<u64>,
    ) -> Result<StackView, Failure> {
        let names = services.iter().map(|service| service.spec.name.clone());
        Ok(self.client.operate_services(OperateServicesRequest {
            stack: self.name.clone(),
            services: names.collect(),
            verb: verb.into(),
            timeout_ms,
        })?)
    }

    /// Calls `is_done` for each service, at first and after every change, until it returns true.
    pub(super) fn wait_until(
        &self,
        services: &[&Service],
        limit: Option<Duration>,
        mut is_done: impl FnMut(&Observed<'_>) -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        let began = Instant::now();
        let mut changes = ChangeWatcher::default();
        let mut open = services.to_vec();

        while !open.is_empty() {
            let looked = Instant::now();
            let stack = self.client.get_stack(GetStackRequest {
                stack: self.name.clone(),
            })?;
            let tasks = tasks(&self.client, "", "", &self.name)?;
            for service in std::mem::take(&mut open) {
                if !is_done(&Observed::find(service, &stack, &tasks)?)? {
                    open.push(service);
                }
            }

            let Some(first) = open.first() else {
                break;
            };
            if let Some(limit) = limit.filter(|limit| began.elapsed() >= *limit) {
                return Err(Failure::new(format!(
                    "service {0} is not ready after {1} s; see `minictl why {0}`",
                    first.spec.name,
                    limit.as_secs()
                )));
            }

            // A long wait in a busy cluster must not keep the managers busy too.
            let rest = (began.elapsed() / 20).min(MAX_INTERVAL);
            let next = changes.wait_for_change(&self.client, looked + rest, looked + MAX_INTERVAL);
            self.client.run(next);
        }
        Ok(())
    }
}

impl<'a> Observed<'a> {
    fn find(known: &Service, stack: &'a StackView, tasks: &'a [TaskView]) -> Result<Self, Failure> {
        let (status, service) = services_of(stack)
            .find(|(_, service)| service.id == known.id)
            .ok_or_else(|| format!("service {} has been removed meanwhile", known.spec.name))?;
        let tasks = tasks
            .iter()
            .filter_map(|view| Some((view.task.as_ref()?, view)))
            .filter(|(task, _)| task.service_id == service.id)
            .collect();

        Ok(Observed {
            stack,
            status,
            service,
            tasks,
        })
    }
}

/// Returns the services of a stack, each with its status.
pub(super) fn services_of(stack: &StackView) -> impl Iterator<Item = (&ServiceView, &Service)> {
    let views = stack.services.iter();
    views.filter_map(|view| Some((view, view.service.as_ref()?)))
}

/// Prints a line of progress about a service.
pub(super) fn tell(service: &Service, text: &str) {
    report(Event::Progress {
        kind: "Service",
        name: &service.spec.name,
        text,
    });
}

fn depends_on(service: &Service, other: &Service) -> bool {
    let mut dependencies = service.spec.depends_on.iter();
    dependencies.any(|dependency| dependency.service == other.spec.name)
}
