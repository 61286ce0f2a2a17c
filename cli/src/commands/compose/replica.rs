//! Finds the application or the replica that `debug`, `port-forward` and `maintenance` act on.

use engine::Engine;

use super::application::{self, Application, IfMissing};
use super::by_name::{is_container, no_such_service};
use super::source::ProjectSource;
use super::stack::Stack;
use crate::arguments::everyday::{ApplicationArgs, ReplicaArgs};
use crate::failure::Failure;
use crate::invocation::Invocation;

/// One running replica, with its ID.
pub(super) enum Replica {
    Container(Box<Engine>, String),
    Task(Box<Stack>, String),
}

/// Finds the container with exactly this name, or else a replica of the service.
pub(super) fn find(args: &ReplicaArgs, invocation: &Invocation) -> Result<Replica, Failure> {
    let name = &args.name;
    let is_unqualified = args.application.project_name.is_none() && args.index.is_none();
    if is_unqualified && is_container(name, invocation) {
        let engine = invocation.engine_without_heal()?;
        let container = engine.containers().get(name)?;
        if !container.is_alive() {
            return Err(Failure::new(format!("container {name} is not running")));
        }
        return Ok(Replica::Container(engine.into(), container.id().to_owned()));
    }

    let source = source_of(&args.application, std::slice::from_ref(name), invocation)?;
    match application::find(&source, IfMissing::FindsNothing, invocation)? {
        Application::Stack(stack) => {
            let task = stack.running_task(name, args.index)?;
            Ok(Replica::Task(stack, task))
        }
        Application::Project => {
            let (opened, container) = source.running(name, args.index, invocation)?;
            let id = container.id().to_owned();
            Ok(Replica::Container(opened.engine.into(), id))
        }
    }
}

/// Returns the application that was named, or else that in the working directory, whose files must
/// have these `services`.
pub(super) fn source_of(
    args: &ApplicationArgs,
    services: &[String],
    invocation: &Invocation,
) -> Result<ProjectSource, Failure> {
    let caller = &invocation.caller;
    if let Some(name) = &args.project_name {
        return Ok(ProjectSource::named(name.clone(), caller));
    }

    let application = caller.application()?.ok_or_else(|| {
        Failure::new("there is no compose file here; name the application with -p")
    })?;
    let known = &application.services;
    if let Some(name) = services.iter().find(|name| !known.contains(name)) {
        return Err(no_such_service(&application, name));
    }
    Ok(ProjectSource::named(application.name, caller))
}
