//! Lets the verbs of containers take the names of services.
//!
//! `minictl logs shop/web` means `minictl compose -p shop logs web`. So does `minictl logs web` in
//! the directory of the application, unless a container has exactly that name. A service goes
//! before the beginning of an ID, as `db` may be.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use engine::{Container, Status};
use project::labels;
use remote::{ApplicationNames, Place};
use spec::suggest::did_you_mean;

use super::application::{self, Application, IfMissing};
use super::operands::{self, Operand};
use super::run_verb;
use super::source::ProjectSource;
use crate::arguments::compose::ComposeCommand;
use crate::arguments::compose::containers::{CpArgs, ExecArgs, ProcessArgs};
use crate::arguments::compose::information::{LogsArgs, PsArgs, StatsArgs, TopArgs};
use crate::arguments::compose::lifecycle::{
    KillArgs, PauseArgs, RestartArgs, StartArgs, StopArgs, UnpauseArgs,
};
use crate::arguments::compose::project::{Settings, Style, Timeout};
use crate::arguments::container::{ContainerCommand, access, information};
use crate::arguments::everyday::ApplicationArgs;
use crate::commands::container;
use crate::commands::stack::name::NO_APPLICATION;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

/// Runs a verb for containers, or its counterpart for services.
pub(crate) fn perform(mut command: ContainerCommand, invocation: &Invocation) -> Outcome {
    if let ContainerCommand::Stats(args) = &mut command
        && args.since.is_some()
    {
        let names = std::mem::take(&mut args.containers).into_iter().map(Some);
        args.containers = names
            .filter_map(|name| subject(&args.application, name, invocation))
            .collect();
        if args.containers.is_empty() {
            args.containers
                .extend(args.application.project_name.clone());
        }
        return container::perform(command, invocation);
    }

    let Some(Services { application, names }) = services_of(&command, invocation)? else {
        if invocation.caller.meant_another_manager() {
            return Err(Failure::new(
                "the containers of the context's host can't be reached through another manager",
            ));
        }
        return container::perform(command, invocation);
    };

    Settings::default().apply();
    let source = ProjectSource::named(application.clone(), &invocation.caller);
    require_containers(&command, &names, &source, invocation)?;

    let mut command = for_services(command, &names, invocation)?;
    operands::shorten(&mut command, &mut Some(application), |name, known| {
        qualified(name, known, invocation)
    })?;
    run_verb(command, &source, invocation)
}

/// The services that a verb of containers acts on.
struct Services {
    application: String,
    names: Names,
}

/// The service or the replica that each operand stands for, by the operand as it was typed.
type Names = BTreeMap<String, Operand>;

/// Returns `None` if the verb is about the containers of this host.
fn services_of(
    command: &ContainerCommand,
    invocation: &Invocation,
) -> Result<Option<Services>, Failure> {
    let typed = command.service_operands();
    let mut application = command.application().map(str::to_owned);
    let mut names = Names::new();
    let mut short = Vec::new();
    for name in typed.iter().copied() {
        match qualified(name, application.as_deref(), invocation)? {
            Some(operand) => {
                operands::require_same(&mut application, &operand)?;
                names.insert(name.to_owned(), operand);
            }
            None => short.push(name),
        }
    }

    let application = match application {
        Some(application) => application,
        // A deploy key reaches no host, so `ps` lists the application of this directory.
        None if matches!(command, ContainerCommand::Ls(_)) && !invocation.is_local() => {
            let here = invocation.caller.application()?;
            here.ok_or_else(|| Failure::new(NO_APPLICATION))?.name
        }
        None => match application_of(&short, invocation)? {
            Some(here) => here.name,
            None => return Ok(None),
        },
    };

    for name in short {
        let full = model::full_name(&application, name);
        names.extend(qualified(&full, None, invocation)?.map(|operand| (name.to_owned(), operand)));
    }
    Ok(Some(Services { application, names }))
}

/// Reads a name that includes its application. `application` is that of `-p`.
pub(super) fn qualified(
    name: &str,
    application: Option<&str>,
    invocation: &Invocation,
) -> Result<Option<Operand>, Failure> {
    if name.contains('/') {
        // Only the managers can tell a replica from a service with a dot in its name.
        let known = if name.contains('.') {
            Operand::look_up(name, invocation)?
        } else {
            None
        };
        return Ok(known.or_else(|| Operand::parse(name)));
    }
    if let Some(application) = application {
        if name == application || !model::is_named_after(name, application) {
            return Ok(None);
        }
        // A name in the files goes before another spelling.
        return match Operand::look_up(&model::full_name(application, name), invocation)? {
            Some(operand) => Ok(Some(operand)),
            None => Operand::look_up(name, invocation),
        };
    }

    let is_service_here = || {
        let here = invocation.caller.application().ok().flatten();
        here.is_some_and(|here| here.services.iter().any(|known| known == name))
    };
    if !name.contains(['_', '-']) || is_container(name, invocation) || is_service_here() {
        return Ok(None);
    }
    Operand::look_up(name, invocation)
}

/// Fails if a verb would find nothing to act on in a project. Compose accepts that silently, but
/// the verbs of containers don't.
fn require_containers(
    command: &ContainerCommand,
    names: &Names,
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
    for Operand { service, .. } in names.values() {
        let mut own = containers
            .iter()
            .filter(|one| labels::service(one) == service);
        if !own.any(fits) {
            return Err(Failure::new(format!("service {service} {lack}")));
        }
    }
    Ok(())
}

/// Returns what a command that only reads is about: the application of `-p`, a service of it or of
/// the working directory such as `shop/web`, or any other name as it is.
pub(crate) fn subject(
    args: &ApplicationArgs,
    name: Option<String>,
    invocation: &Invocation,
) -> Option<String> {
    let Some(name) = name else {
        return args.project_name.clone();
    };
    if let Some(application) = &args.project_name
        && !name.contains('/')
        && let Ok(Some(operand)) =
            Operand::look_up(&model::full_name(application, &name), invocation)
    {
        return Some(operand.to_string());
    }

    // A host name is the same with and without `-p`.
    let is_complete = name.contains('/')
        || name
            .rsplit_once('.')
            .is_some_and(|(_, end)| end.parse::<u64>().is_err());

    Some(
        match (&args.project_name, application_of(&[&name], invocation)) {
            (Some(application), _) if !is_complete => model::full_name(application, &name),
            (None, Ok(Some(here))) => model::full_name(&here.name, &name),
            _ => name,
        },
    )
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
        Ok(None) if !invocation.is_local() => {
            return Err(Failure::new(format!(
                "there is no compose file here, so name the service with its application, as in APPLICATION/{}; `minictl service ls` lists them",
                others[0]
            )));
        }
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
    names: &Names,
    invocation: &Invocation,
) -> Result<ComposeCommand, Failure> {
    let full = |typed: &str| match names.get(typed) {
        Some(operand) => operand.to_string(),
        None => typed.to_owned(),
    };
    let services: Vec<String> = command.service_operands().into_iter().map(full).collect();

    Ok(match command {
        ContainerCommand::Ls(args) => ComposeCommand::Ps(list_services(args)?),
        ContainerCommand::Logs(args) => ComposeCommand::Logs(LogsArgs {
            log: args.log,
            index: None,
            style: Style::default(),
            services,
        }),
        ContainerCommand::Exec(mut args) => {
            args.container_and_command.splice(..1, services);
            ComposeCommand::Exec(exec_in_service(args, invocation)?)
        }
        ContainerCommand::Cp(args) => ComposeCommand::Cp(CpArgs {
            options: args.options,
            index: names.values().find_map(|operand| operand.index),
            all: false,
            source: in_service(&args.source, names),
            target: in_service(&args.target, names),
        }),
        ContainerCommand::Top(_) => ComposeCommand::Top(TopArgs { services }),
        ContainerCommand::Stats(args) => ComposeCommand::Stats(StatsArgs {
            options: args.options,
            services,
        }),
        ContainerCommand::Start(args) if args.attach || args.interactive => {
            return Err(Failure::new(
                "--attach and --interactive need a container; leave out -p",
            ));
        }
        ContainerCommand::Start(_) => ComposeCommand::Start(StartArgs {
            wait: false,
            wait_timeout: None,
            services,
        }),
        ContainerCommand::Stop(args) => ComposeCommand::Stop(StopArgs {
            timeout: Timeout { seconds: args.time },
            services,
        }),
        ContainerCommand::Restart(args) => ComposeCommand::Restart(RestartArgs {
            no_deps: false,
            timeout: Timeout { seconds: args.time },
            services,
        }),
        ContainerCommand::Kill(args) => ComposeCommand::Kill(KillArgs {
            signal: Some(args.signal),
            remove_orphans: false,
            services,
        }),
        ContainerCommand::Pause(_) => ComposeCommand::Pause(PauseArgs { services }),
        ContainerCommand::Unpause(_) => ComposeCommand::Unpause(UnpauseArgs { services }),
        other => unreachable!("{other:?} has no service operands"),
    })
}

fn list_services(args: information::PsArgs) -> Result<PsArgs, Failure> {
    if args.size || args.latest || args.last.is_some() {
        return Err(Failure::new(
            "--size, --latest and --last only work for the containers of one host; leave out -p",
        ));
    }

    Ok(PsArgs {
        all: args.all,
        quiet: args.quiet,
        only_services: false,
        status: Vec::new(),
        filters: args.filters,
        orphans: true,
        no_trunc: args.no_trunc,
        format: args.format,
        services: Vec::new(),
    })
}

/// Replaces the name before the colon of an argument of `cp` by that of its service in the files.
fn in_service(end: &Path, names: &Names) -> PathBuf {
    match Place::of(end) {
        Place::Container(typed, path) if let Some(operand) = names.get(typed) => {
            let mut end = std::ffi::OsString::from(format!("{}:", operand.service));
            end.push(path);
            end.into()
        }
        _ => end.to_owned(),
    }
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
