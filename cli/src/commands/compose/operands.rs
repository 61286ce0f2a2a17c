//! Reads the names of services and tasks that say which application they belong to.

use std::fmt;

use api::v1::{GetServiceRequest, GetTaskRequest};
use model::{full_name, swarm_name};

use crate::arguments::compose::ComposeCommand;
use crate::failure::Failure;
use crate::invocation::Invocation;

/// A service of an application, or one of its replicas.
#[derive(Debug, PartialEq)]
pub(super) struct Operand {
    pub(super) application: String,
    /// Its name in the files.
    pub(super) service: String,
    /// The number of the replica, if one was named.
    pub(super) index: Option<u64>,
}

impl Operand {
    /// Reads `shop/web` and `shop/web.2`. Docker's `/web` is a container.
    pub(super) fn parse(name: &str) -> Option<Operand> {
        let (application, rest) = name.split_once('/')?;
        let numbered = rest
            .rsplit_once('.')
            .and_then(|(service, number)| Some((service, Some(number.parse::<u64>().ok()?))));
        let (service, index) = numbered.unwrap_or((rest, None));

        (!application.is_empty() && !service.is_empty()).then(|| Operand {
            application: application.to_owned(),
            service: service.to_owned(),
            index,
        })
    }

    /// Asks the managers what a name stands for: a service in any spelling, or else a task or its
    /// container. Returns `None` if there are no managers, or if they don't know it.
    pub(super) fn look_up(name: &str, invocation: &Invocation) -> Result<Option<Operand>, Failure> {
        let request = GetServiceRequest {
            service: name.to_owned(),
        };
        let reply = invocation.ask_manager(|client| client.get_service(request));
        if let Some(reply) = optional(reply, invocation)? {
            let service = reply.service.and_then(|view| view.service);
            return Ok(service.and_then(|service| Operand::of(&service.spec.name, None)));
        }

        let request = GetTaskRequest {
            task: name.to_owned(),
        };
        let reply = invocation.ask_manager(|client| client.get_task(request));
        let Some(view) = optional(reply, invocation)?.filter(|view| {
            view.container_name == name || swarm_name(&view.name) == swarm_name(name)
        }) else {
            return Ok(None);
        };

        match view.task.map_or(0, |task| task.slot) {
            0 => Err(Failure::new(format!(
                "{name} is a task of a global service; name the service, {}, or use `minictl service logs {task}` and `minictl service exec {task}`",
                view.service_name,
                task = view.name
            ))),
            slot => Ok(Operand::of(&view.service_name, Some(slot))),
        }
    }

    fn of(full_name: &str, index: Option<u64>) -> Option<Operand> {
        let (application, service) = full_name.split_once('/')?;
        Some(Operand {
            application: application.to_owned(),
            service: service.to_owned(),
            index,
        })
    }

    /// Returns the name of its service in the cluster.
    pub(super) fn full_name(&self) -> String {
        full_name(&self.application, &self.service)
    }
}

impl fmt::Display for Operand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.full_name())?;
        self.index.map_or(Ok(()), |index| write!(f, ".{index}"))
    }
}

/// The containers of this host don't depend on its managers, which may have no leader.
fn optional<T>(
    reply: Option<Result<T, Failure>>,
    invocation: &Invocation,
) -> Result<Option<T>, Failure> {
    match reply {
        Some(Err(_)) if invocation.is_local() => Ok(None),
        reply => reply.transpose(),
    }
}

/// Replaces names such as `shop/web` by `web`, and notes `shop` in `application`. `read` gets a
/// name and the application that is known so far.
pub(super) fn shorten(
    command: &mut ComposeCommand,
    application: &mut Option<String>,
    read: impl Fn(&str, Option<&str>) -> Result<Option<Operand>, Failure>,
) -> Result<(), Failure> {
    // These only list, so they can show all replicas for the name of one.
    let only_lists = matches!(
        command,
        ComposeCommand::Ps(_)
            | ComposeCommand::Top(_)
            | ComposeCommand::Stats(_)
            | ComposeCommand::Events(_)
    );

    let (names, mut index) = operands_of(command);
    for name in names {
        let Some(operand) = read(name, application.as_deref())? else {
            continue;
        };
        require_same(application, &operand)?;

        match (operand.index, &mut index) {
            (None, _) => {}
            (Some(_), None) if only_lists => {}
            (Some(number), Some(index)) if index.is_none_or(|known| known == number) => {
                **index = Some(number);
            }
            (Some(_), _) => {
                return Err(Failure::new(format!(
                    "{name} is a single replica; name its service, {}",
                    operand.full_name()
                )));
            }
        }
        *name = operand.service;
    }
    Ok(())
}

/// Notes the application of an operand. Fails if the command has named another one.
pub(super) fn require_same(
    application: &mut Option<String>,
    operand: &Operand,
) -> Result<(), Failure> {
    let known = application.get_or_insert_with(|| operand.application.clone());
    if *known == operand.application {
        return Ok(());
    }
    Err(Failure::new(format!(
        "{} is not a service of {known}; use one command for each application",
        operand.full_name()
    )))
}

/// Returns the services that a command names, and its option `--index`.
///
/// A command that deploys files, such as `up`, has none: a name must not turn the files of this
/// folder into another application.
fn operands_of(command: &mut ComposeCommand) -> (Vec<&mut String>, Option<&mut Option<u64>>) {
    let (names, index): (&mut [String], _) = match command {
        ComposeCommand::Logs(args) => (&mut args.services, Some(&mut args.index)),
        ComposeCommand::Exec(args) => (&mut args.service_and_command[..1], Some(&mut args.index)),
        ComposeCommand::Port(args) => (
            std::slice::from_mut(&mut args.service),
            Some(&mut args.index),
        ),
        ComposeCommand::Run(args) => (&mut args.service_and_command[..1], None),
        ComposeCommand::Ps(args) => (&mut args.services, None),
        ComposeCommand::Top(args) => (&mut args.services, None),
        ComposeCommand::Stats(args) => (&mut args.services, None),
        ComposeCommand::Events(args) => (&mut args.services, None),
        ComposeCommand::Start(args) => (&mut args.services, None),
        ComposeCommand::Stop(args) => (&mut args.services, None),
        ComposeCommand::Restart(args) => (&mut args.services, None),
        ComposeCommand::Kill(args) => (&mut args.services, None),
        ComposeCommand::Pause(args) => (&mut args.services, None),
        ComposeCommand::Unpause(args) => (&mut args.services, None),
        ComposeCommand::Rm(args) => (&mut args.services, None),
        ComposeCommand::Wait(args) => (&mut args.services, None),
        ComposeCommand::Scale(args) => {
            return (
                args.numbers.iter_mut().map(|(name, _)| name).collect(),
                None,
            );
        }
        _ => (&mut [], None),
    };
    (names.iter_mut().collect(), index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_an_application_a_service_and_maybe_a_number() {
        let parts = |name| {
            let operand = Operand::parse(name)?;
            Some((operand.full_name(), operand.index))
        };

        assert_eq!(parts("shop/web"), Some(("shop/web".to_owned(), None)));
        assert_eq!(parts("shop/web.2"), Some(("shop/web".to_owned(), Some(2))));
        assert_eq!(parts("shop/api.v2"), Some(("shop/api.v2".to_owned(), None)));
        for name in ["web", "/web", "shop/", "shop_web"] {
            assert_eq!(parts(name), None, "{name}");
        }
    }
}
