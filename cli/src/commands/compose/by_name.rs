//! Lets the verbs of containers take the names of services.
//!
//! In the directory of an application, `minictl logs web` means `minictl compose logs web`, unless
//! a container has exactly that name. A service goes before the beginning of an ID, as `db` may be.

use engine::{Container, Status};
use project::labels;
use remote::ApplicationNames;
use spec::suggest::did_you_mean;

use super::application::{self, Application, IfMissing};
use super::run_verb;
use super::source::ProjectSource;
use crate::arguments::compose::ComposeCommand;
use crate::arguments::compose::containers::{CpArgs, ExecArgs, ProcessArgs};
use crate::arguments::compose::information::{LogsArgs, StatsArgs, TopArgs};
use crate::arguments::compose::lifecycle::{
    KillArgs, PauseArgs, RestartArgs, StartArgs, StopArgs, UnpauseArgs,
};
use crate::arguments::compose::project::{Settings, Style, Timeout};
use crate::arguments::container::{ContainerCommand, access};
use crate::commands::container;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

/// Runs a verb for containers, or its counterpart for services.
pub(crate) fn perform(mut command: ContainerCommand, invocation: &Invocation) -> Outcome {
    if let ContainerCommand::Stats(args) = &mut command
        && args.since.is_some()
    {
        let names = args.containers.drain(..);
        args.containers = names.map(|name| full_name(name, invocation)).collect();
        return container::perform(command, invocation);
    }

    let Some(application) = application_of(&command.service_operands(), invocation)? else {
        if invocation.caller.meant_another_manager() {
            return Err(Failure::new(
                "the containers of the context's host can't be reached through another manager",
            ));
        }
        return container::perform(command, invocation);
    };

    Settings::default().apply();
    let source = ProjectSource::named(application.name, &invocation.caller);
    require_containers(&command, &source, invocation)?;
    run_verb(for_services(command, invocation)?, &source, invocation)
}

/// Fails if a verb would find nothing to act on in a project. Compose accepts that silently, but
/// the verbs of containers don't.
fn require_containers(
    command: &ContainerCommand,
    source: &ProjectSource,
    invocation: &Invocation,
) -> Result<(), Failure> {
    let (fits, lack): (fn(&Container) -> bool, _) = match command {
        ContainerCommand::Stop(_) => (|_| true, "has no container"),
        ContainerCommand::Kill(_) => (project::is_active, "is not running"),
        ContainerCommand::Pause(_) => (|one| one.state.status == Status::Running, "is not running"),
        ContainerCommand::Unpause(_) => (|one| one.state.status == Status::Paused, "is not paused"),
        _ => return Ok(()),
    };
    if let Application::Stack(_) = application::find(source, IfMissing::FindsNothing, invocation)? {
        return Ok(());
    }

    let containers = source.open(invocation)?.runner().containers()?;
    for service in command.service_operands() {
        let mut own = containers
            .iter()
            .filter(|one| labels::service(one) == service);
        if !own.any(fits) {
            return Err(Failure::new(format!("service {service} {lack}")));
        }
    }
    Ok(())
}

/// Returns `APPLICATION_SERVICE` for a service in the working directory, and any other name as it
/// is. This is for commands that only read, and that find a short name in all applications.
pub(crate) fn full_name(name: String, invocation: &Invocation) -> String {
    match application_of(&[&name], invocation) {
        Ok(Some(application)) => format!("{}_{name}", application.name),
        Ok(None) | Err(_) => name,
    }
}

/// Whether this is the host that was named, and has a container with exactly this name.
pub(super) fn is_container(name: &str, invocation: &Invocation) -> bool {
    if invocation.caller.meant_another_manager() {
        return false;
    }
    invocation.engine_without_heal().is_ok_and(|engine| {
        let found = engine.containers().get(name);
        found.is_ok_and(|found| found.name() == name || found.id() == name)
    })
}

/// Returns the application in the working directory if `names` are services of it.
fn application_of(
    names: &[&str],
    invocation: &Invocation,
) -> Result<Option<ApplicationNames>, Failure> {
    let (containers, others): (Vec<&str>, Vec<&str>) = names
        .iter()
        .partition(|name| is_container(name, invocation));
    if others.is_empty() {
        return Ok(None);
    }

    let application = match invocation.caller.application() {
        Ok(Some(application)) => application,
        Ok(None) => return Ok(None),
        // No service has a name like this, so a broken file must not stand in the way.
        Err(_) if others.iter().all(|name| is_short_id(name)) => return Ok(None),
        Err(error) => {
            return Err(Failure::new(format!(
                "no such container: {}, and the services of this directory are not known: {error}",
                others[0]
            )));
        }
    };

    let is_service = |name: &&str| application.services.iter().any(|known| known == name);
    let (services, unknown): (Vec<&str>, Vec<&str>) = others.into_iter().partition(is_service);
    match (services.first(), containers.first(), unknown.first()) {
        // Only the cluster can be reached through the daemon of another host.
        (None, _, Some(name)) if !invocation.is_local() => Err(no_such_service(&application, name)),
        (None, ..) => Ok(None),
        (Some(_), None, None) => Ok(Some(application)),
        (Some(service), Some(container), _) => Err(Failure::new(format!(
            "{service} is a service and {container} is a container; use one command for each"
        ))),
        (Some(_), None, Some(name)) => Err(no_such_service(&application, name)),
    }
}

/// The failure for a name that the files of an application don't have.
pub(super) fn no_such_service(application: &ApplicationNames, name: &str) -> Failure {
    Failure::new(format!(
        "{} has no service {name}{}",
        application.name,
        did_you_mean(name, application.services.iter().map(String::as_str))
    ))
}

fn is_short_id(name: &str) -> bool {
    name.len() >= 12 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Translates a verb that has [service operands](ContainerCommand::service_operands).
fn for_services(
    command: ContainerCommand,
    invocation: &Invocation,
) -> Result<ComposeCommand, Failure> {
    Ok(match command {
        ContainerCommand::Logs(args) => ComposeCommand::Logs(LogsArgs {
            log: args.log,
            index: None,
            style: Style::default(),
            services: vec![args.container],
        }),
        ContainerCommand::Exec(args) => ComposeCommand::Exec(exec_in_service(args, invocation)?),
        ContainerCommand::Cp(args) => ComposeCommand::Cp(CpArgs {
            options: args.options,
            index: None,
            all: false,
            source: args.source,
            target: args.target,
        }),
        ContainerCommand::Top(args) => ComposeCommand::Top(TopArgs {
            services: vec![args.container],
        }),
        ContainerCommand::Stats(args) => ComposeCommand::Stats(StatsArgs {
            options: args.options,
            services: args.containers,
        }),
        ContainerCommand::Start(args) => ComposeCommand::Start(StartArgs {
            wait: false,
            wait_timeout: None,
            services: args.containers,
        }),
        ContainerCommand::Stop(args) => ComposeCommand::Stop(StopArgs {
            timeout: Timeout { seconds: args.time },
            services: args.containers,
        }),
        ContainerCommand::Restart(args) => ComposeCommand::Restart(RestartArgs {
            no_deps: false,
            timeout: Timeout { seconds: args.time },
            services: args.containers,
        }),
        ContainerCommand::Kill(args) => ComposeCommand::Kill(KillArgs {
            signal: Some(args.signal),
            remove_orphans: false,
            services: args.containers,
        }),
        ContainerCommand::Pause(args) => ComposeCommand::Pause(PauseArgs {
            services: args.containers,
        }),
        ContainerCommand::Unpause(args) => ComposeCommand::Unpause(UnpauseArgs {
            services: args.containers,
        }),
        other => unreachable!("{other:?} has no service operands"),
    })
}

fn exec_in_service(args: access::ExecArgs, invocation: &Invocation) -> Result<ExecArgs, Failure> {
    let mut env = Vec::new();
    for path in &args.env_files {
        env.extend(invocation.caller.read_env_file(path)?);
    }
    env.extend(args.env);

    Ok(ExecArgs {
        process: ProcessArgs {
            detach: args.detach,
            no_tty: !args.tty,
            tty: args.tty,
            interactive: args.interactive,
            env,
            workdir: args.workdir,
            user: args.user,
        },
        index: None,
        privileged: args.privileged,
        service_and_command: args.container_and_command,
    })
}
