//! The verbs of `compose` for an application that is a stack, with the service names of its files.
//!
//! The patterns list every option, so that a new one does not compile until it works here or is
//! refused.

mod access;
mod cp;
mod down;
mod exec;
mod logs;
mod ps;
mod restart;
mod stats;
mod top;
mod up;

use api::v1::{StackView, TaskView};
use client::Client;
use model::{Service, Task};
use spec::suggest::did_you_mean;

use super::source::ProjectSource;
use crate::arguments::compose::ComposeCommand;
use crate::commands::task::view::tasks;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

/// Runs a verb on a stack, or says what to use instead.
pub(super) fn perform(
    command: ComposeCommand,
    stack: &Stack,
    source: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    use ComposeCommand as Verb;
    let instead = match command {
        Verb::Up(args) => return up::up(args, stack, source, invocation),
        Verb::Down(args) => return down::down(args, stack, source),
        Verb::Ps(args) => return ps::list(args, stack, source),
        Verb::Logs(args) => return logs::logs(args, stack),
        Verb::Exec(args) => return exec::exec(args, stack, source, invocation),
        Verb::Run(args) => return exec::run(args, stack, source, invocation),
        Verb::Cp(args) => return cp::copy(&args, stack, invocation),
        Verb::Restart(args) => return restart::restart(args, stack),
        Verb::Scale(args) => return restart::scale(args, stack),
        Verb::Stats(args) => return stats::stats(args, stack),
        Verb::Top(args) => return top::top(args, stack),
        Verb::Stop(_) | Verb::Pause(_) | Verb::Rm(_) => {
            "its tasks would be replaced; use `minictl compose scale SERVICE=0`"
        }
        Verb::Start(_) | Verb::Unpause(_) | Verb::Create(_) => "use `minictl up -d`",
        Verb::Kill(_) => "use `minictl compose restart`, or `minictl compose exec SERVICE kill 1`",
        Verb::Attach(_) => "use `minictl compose logs -f` or `minictl compose exec`",
        Verb::Commit(_) | Verb::Export(_) => "use `minictl compose cp`",
        Verb::Port(_) | Verb::Images(_) => "`minictl compose ps` shows its ports and images",
        Verb::Volumes(_) => "use `minictl volume ls`",
        Verb::Events(_) => "use `minictl events`",
        Verb::Wait(_) => "`minictl up -d` waits for its jobs",
        Verb::Watch(_) => "run `minictl up -d` after a change",
        Verb::Build(_) | Verb::Pull(_) | Verb::Push(_) => "it needs no application",
        Verb::Config(_) | Verb::Ls(_) | Verb::Version(_) => "it needs no application",
    };
    Err(stack.unsupported("this command", instead))
}

/// A stack, which may not be deployed yet.
pub(super) struct Stack {
    client: Client,
    name: String,
    view: Option<StackView>,
}

/// A task of a stack.
struct Replica {
    task: Task,
    /// The name of its service in the files.
    service: String,
    view: TaskView,
}

impl Stack {
    pub(super) fn new(client: Client, name: String, view: Option<StackView>) -> Self {
        Stack { client, name, view }
    }

    /// Returns the services that are deployed.
    fn deployed(&self) -> impl Iterator<Item = &Service> {
        let views = self.view.iter().flat_map(|view| &view.services);
        views.filter_map(|view| view.service.as_ref())
    }

    /// Returns the name that the files have for a service or task of the cluster.
    fn short_name<'a>(&self, full: &'a str) -> &'a str {
        let rest = full.strip_prefix(&self.name);
        rest.and_then(|rest| rest.strip_prefix('_')).unwrap_or(full)
    }

    /// Finds a service by its name in the files.
    fn service(&self, name: &str) -> Result<&Service, Failure> {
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
    fn services(&self, names: &[String]) -> Result<Vec<&Service>, Failure> {
        self.require_deployed()?;
        if names.is_empty() {
            return Ok(self.deployed().collect());
        }
        names.iter().map(|name| self.service(name)).collect()
    }

    /// Returns the tasks of the services with these names, or of all, sorted by service and number.
    /// Those of `compose run` count as tasks of their service.
    fn replicas(&self, names: &[String]) -> Result<Vec<Replica>, Failure> {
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
    fn running(&self, name: &str, index: Option<u64>) -> Result<Vec<Replica>, Failure> {
        let id = &self.service(name)?.id;
        let index = index.filter(|index| *index > 0);
        let mut replicas = self.replicas(&[name.to_owned()])?;
        replicas.retain(|replica| {
            replica.is_running()
                && replica.task.service_id == *id
                && index.is_none_or(|index| replica.task.slot == index)
        });
        if replicas.is_empty() {
            let number = index.map(|index| format!(" number {index}"));
            return Err(Failure::new(format!(
                "service {name} has no running task{}; see `minictl why {}_{name}`",
                number.unwrap_or_default(),
                self.name
            )));
        }
        Ok(replicas)
    }

    fn require_deployed(&self) -> Result<(), Failure> {
        match self.view {
            Some(_) => Ok(()),
            None => Err(Failure::new(format!(
                "stack {} is not deployed; run `minictl up -d` first",
                self.name
            ))),
        }
    }

    /// Refuses the first option that is used. Each has its name, and what to do instead.
    fn refuse(&self, options: &[(bool, &str, &str)]) -> Result<(), Failure> {
        match options.iter().find(|(is_used, ..)| *is_used) {
            Some((_, name, instead)) => Err(self.unsupported(name, instead)),
            None => Ok(()),
        }
    }

    fn unsupported(&self, what: &str, instead: &str) -> Failure {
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
    fn is_running(&self) -> bool {
        self.task.is_live() && self.task.is_wanted()
    }
}
