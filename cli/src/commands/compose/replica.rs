//! Finds the application or the replica that `debug`, `port-forward` and `maintenance` act on.

use engine::Engine;

use super::application::{self, Application, IfMissing};
use super::by_name::{is_container, no_such_service, qualified};
use super::operands::require_same;
use super::source::ProjectSource;
use super::stack::Stack;
use crate::arguments::everyday::{ApplicationArgs, ReplicaArgs};
use crate::commands::stack::name::NO_APPLICATION;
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

    let mut names = [name.clone()];
    let source = source_of(&args.application, &mut names, invocation)?;
    let [name] = &names;
    let index = args.index.or(qualified(
        &args.name,
        args.application.project_name.as_deref(),
        invocation,
    )?
    .and_then(|one| one.index));

    match application::find(&source, IfMissing::FindsNothing, invocation)? {
        Application::Stack(stack) => {
            let task = stack.running_task(name, index)?;
            Ok(Replica::Task(stack, task))
        }
        Application::Project => {
            let (opened, container) = source.running(name, index, invocation)?;
            let id = container.id().to_owned();
            Ok(Replica::Container(opened.engine.into(), id))
        }
    }
}

/// Returns the application that was named, or else that in the working directory, whose files must
/// have these `services`. Names such as `shop/web` become those in the files.
pub(super) fn source_of(
    args: &ApplicationArgs,
    services: &mut [String],
    invocation: &Invocation,
) -> Result<ProjectSource, Failure> {
    let caller = &invocation.caller;
    let mut named = args.project_name.clone();
    for name in &mut *services {
        if let Some(operand) = qualified(name, args.project_name.as_deref(), invocation)? {
            require_same(&mut named, &operand)?;
            *name = operand.service;
        }
    }
    if let Some(name) = named {
        return Ok(ProjectSource::named(name, caller));
    }

    let application = caller
        .application()?
        .ok_or_else(|| Failure::new(NO_APPLICATION))?;
    let known = &application.services;
    if let Some(name) = services.iter().find(|name| !known.contains(name)) {
        return Err(no_such_service(&application, name));
    }
    Ok(ProjectSource::named(application.name, caller))
}
