//! A stack and its tasks, by the names that its files have for the services.

use std::collections::BTreeSet;

use api::v1::{StackView, TaskView};
use client::Client;
use model::{Service, Task, TaskState};
use spec::suggest::did_you_mean;

use crate::commands::task::view::tasks;
use crate::failure::Failure;
use crate::invocation::Invocation;

/// A stack, which may not be deployed yet.
pub(crate) struct Stack {
    pub(super) client: Client,
    pub(super) name: String,
    pub(super) view: Option<StackView>,
    /// False on a server whose first deployment has yet to make it a cluster.
    pub(super) has_cluster: bool,
}

/// A task of a stack.
pub(super) struct Replica {
    pub(super) task: Task,
    /// The name of its service in the files.
    pub(super) service: String,
    pub(super) view: TaskView,
}

impl Stack {
    pub(crate) fn new(client: Client, name: String, view: Option<StackView>) -> Self {
        Stack {
            client,
            name,
            view,
            has_cluster: true,
        }
    }

    /// Returns the first stack of a server that belongs to no cluster yet.
    pub(crate) fn before_cluster(client: Client, name: String) -> Self {
        Stack {
            has_cluster: false,
            ..Stack::new(client, name, None)
        }
    }

    /// Returns the stack as it is now.
    pub(super) fn reloaded(&self, invocation: &Invocation) -> Result<Stack, Failure> {
        let client = invocation.client()?;
        let view = client.find_stack(&self.name)?;
        Ok(Stack::new(client, self.name.clone(), view))
    }

    /// Whether the cluster has it.
    pub(crate) fn is_deployed(&self) -> bool {
        self.view.is_some()
    }

    /// Returns the connection to its cluster.
    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    /// Returns the ID of a service's first running task, or of the one with this number.
    pub(crate) fn running_task(&self, name: &str, index: Option<u64>) -> Result<String, Failure> {
        Ok(self.running(name, index)?.remove(0).task.id)
    }

    /// Returns the services that are deployed.
    pub(super) fn deployed(&self) -> impl Iterator<Item = &Service> {
        let views = self.view.iter().flat_map(|view| &view.services);
        views.filter_map(|view| view.service.as_ref())
    }

    /// Returns the name that the files have for a service or task of the cluster.
    pub(crate) fn short_name<'a>(&self, full: &'a str) -> &'a str {
        model::short_name(&self.name, full)
    }

    /// Finds a service by its name in the files.
    pub(super) fn service(&self, name: &str) -> Result<&Service, Failure> {
        self.require_deployed()?;
        let has_name = |service: &&Service| self.short_name(&service.spec.name) == name;
        self.deployed().find(has_name).ok_or_else(|| {
            let names = self.deployed();
            let names = names.map(|service| self.short_name(&service.spec.name));
            Failure::new(format!(
                "stack {} has no service {name}; if it is new or in a profile, deploy it first{}",
                self.name,
                did_you_mean(name, names)
            ))
        })
    }

    /// Finds the services with these names, or all if there are none.
    pub(crate) fn services(&self, names: &[String]) -> Result<Vec<&Service>, Failure> {
        self.require_deployed()?;
        if names.is_empty() {
            return Ok(self.deployed().collect());
        }
        names.iter().map(|name| self.service(name)).collect()
    }

    /// Returns the tasks of the services with these names, or of all, sorted by service and number.
    /// Those of `compose run` count as tasks of their service.
    pub(super) fn replicas(&self, names: &[String]) -> Result<Vec<Replica>, Failure> {
        self.services(names)?;
        let mut replicas = Vec::new();
        for view in tasks(&self.client, "", "", &self.name)? {
            let task = view.task.clone().unwrap_or_default();
            let is_deployed = self.deployed().any(|service| service.id == task.service_id);
            let origin = view
                .service_name
                .rsplit_once("-run-")
                .filter(|_| !is_deployed);
            let full = origin.map_or(view.service_name.as_str(), |(origin, _)| origin);
            let service = self.short_name(full).to_owned();
            if names.is_empty() || names.contains(&service) {
                replicas.push(Replica {
                    task,
                    service,
                    view,
                });
            }
        }

        // A container that was started again belongs to its newest task.
        let resumed: BTreeSet<String> = replicas
            .iter()
            .filter(|replica| !replica.task.keeps_container && replica.task.has_run())
            .filter_map(|replica| Some(replica.task.resumes.as_ref()?.id.clone()))
            .collect();
        replicas.retain(|Replica { task, .. }| {
            !task.keeps_container || !resumed.contains(&task.status.container_id)
        });

        replicas.sort_by_key(|replica| {
            let view = &replica.view;
            (
                view.service_name.clone(),
                replica.task.slot,
                view.name.clone(),
            )
        });
        Ok(replicas)
    }

    /// Returns the tasks of a service that are running, or only the one with this number.
    pub(super) fn running(&self, name: &str, index: Option<u64>) -> Result<Vec<Replica>, Failure> {
        let service = self.service(name)?;
        let index = index.filter(|index| *index > 0);
        let mut replicas = self.replicas(&[name.to_owned()])?;
        replicas.retain(|replica| {
            replica.is_running()
                && replica.task.service_id == service.id
                && index.is_none_or(|index| replica.task.slot == index)
        });
        if replicas.is_empty() {
            let full = &service.spec.name;
            if let Some(kind) = service.suspended().filter(|_| service.is_stopped()) {
                return Err(Failure::new(format!(
                    "service {full} is {kind}; start it with `minictl start {full}`"
                )));
            }
            let number = index.map(|index| format!(" number {index}"));
            return Err(Failure::new(format!(
                "service {full} has no running task{}; see `minictl why {full}`",
                number.unwrap_or_default()
            )));
        }

        // Right after `up`, the tasks of the old version may still be there.
        replicas.sort_by_key(|replica| replica.task.revision != service.revision);

        Ok(replicas)
    }

    pub(super) fn require_deployed(&self) -> Result<&StackView, Failure> {
        match &self.view {
            Some(view) => Ok(view),
            None => Err(Failure::new(format!(
                "stack {} is not deployed; run `minictl up -d` first",
                self.name
            ))),
        }
    }

    /// Refuses the first option that is used. Each has its name, and what to do instead.
    pub(super) fn refuse(&self, options: &[(bool, &str, &str)]) -> Result<(), Failure> {
        match options.iter().find(|(is_used, ..)| *is_used) {
            Some((_, name, instead)) => Err(self.unsupported(name, instead)),
            None => Ok(()),
        }
    }

    pub(super) fn unsupported(&self, what: &str, instead: &str) -> Failure {
        let name = &self.name;
        Failure::new(match self.view {
            Some(_) => format!("{name} is a stack, and {what} works only for a project: {instead}"),
            None => format!(
                "{name} would become a stack, and {what} works only for a project: {instead}; for a project of this host, add --local"
            ),
        })
    }
}

impl Replica {
    pub(super) fn is_running(&self) -> bool {
        self.task.is_live() && self.task.is_wanted()
    }

    /// Returns the `Name` of `compose ps --format`. A container that Compose would have made has
    /// its name until it is replaced.
    pub(super) fn name(&self) -> &str {
        if self.is_current() && !self.view.container_name.is_empty() {
            &self.view.container_name
        } else {
            &self.view.name
        }
    }

    /// Returns the ID that `compose ps` shows: that of the container if Compose would have made it,
    /// because scripts pass it to `docker exec` and `docker inspect`, and else that of the task.
    pub(super) fn id(&self) -> &str {
        let container_id = &self.task.status.container_id;
        if self.view.container_name.is_empty() || container_id.is_empty() {
            &self.task.id
        } else {
            container_id
        }
    }

    /// Whether it stands for its slot, and not for the slot's history.
    pub(super) fn is_current(&self) -> bool {
        self.task.desired_state() <= TaskState::Running || self.task.keeps_container
    }
}
