//! `minictl compose stop`, `kill`, `pause`, `unpause` and `rm` for a stack.

use std::io;

use api::v1::operate_services_request::Verb;
use api::v1::task_access::What;
use console::{print_stderr, warn};
use model::{Cause, Service, SuspensionKind};

use super::access::TaskOutput;
use super::deployed::{Replica, Stack};
use super::operation::{Observed, tell};
use super::volumes;
use crate::arguments::compose::lifecycle::{KillArgs, PauseArgs, RmArgs, StopArgs, UnpauseArgs};
use crate::commands::compose::source::ProjectSource;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;
use crate::terminal::confirmed;

pub(super) fn stop(args: StopArgs, stack: &Stack, source: &ProjectSource) -> Outcome {
    let StopArgs { timeout, services } = args;
    let services = stack.selected(&source.selection(&services)?)?;

    if source.args.dry_run {
        return simulate(&services, "Would be stopped");
    }
    carry_out(stack, &services, Verb::Stop, timeout.milliseconds())
}

pub(super) fn kill(args: KillArgs, stack: &Stack, source: &ProjectSource) -> Outcome {
    let KillArgs {
        signal,
        remove_orphans,
        services,
    } = args;
    let mut selection = source.selection(&services)?;
    selection.orphans |= remove_orphans;
    let services = stack.selected(&selection)?;
    let signal = signal.as_deref().unwrap_or("KILL");
    let number = spec::signal::parse(signal).map_err(String::from)?;

    if source.args.dry_run {
        return simulate(&services, "Would be signalled");
    }
    if number == libc::SIGKILL {
        return carry_out(stack, &services, Verb::Kill, None);
    }

    // As in Docker, a container that is ended with its stop signal stays down.
    let (stopped, signalled): (Vec<&Service>, Vec<&Service>) = services
        .into_iter()
        .partition(|service| stop_signal(service) == number);
    let code = send_signal(stack, &signalled, signal)?;
    Ok(code.max(carry_out(stack, &stopped, Verb::Stop, None)?))
}

pub(super) fn pause(args: PauseArgs, stack: &Stack, source: &ProjectSource) -> Outcome {
    let PauseArgs { services } = args;
    let services = stack.selected(&source.selection(&services)?)?;
    carry_out(stack, &services, Verb::Pause, None)
}

pub(super) fn unpause(args: UnpauseArgs, stack: &Stack, source: &ProjectSource) -> Outcome {
    let UnpauseArgs { services } = args;
    let mut services = stack.selected(&source.selection(&services)?)?;
    services.retain(|service| service.suspended() == Some(SuspensionKind::Paused));
    carry_out(stack, &services, Verb::Unpause, None)
}

pub(super) fn remove(
    args: RmArgs,
    stack: &Stack,
    source: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    let RmArgs {
        force,
        stop,
        volumes,
        _all: _,
        services,
    } = args;
    let mut services = stack.selected(&source.selection(&services)?)?;
    let replicas = stack.replicas(&[])?;
    services.retain(|service| {
        let tasks = replicas.iter().map(|replica| &replica.task);
        let own = tasks.filter(|task| task.service_id == service.id);
        service.suspended() != Some(SuspensionKind::Removed) && (stop || service.has_exited(own))
    });

    if services.is_empty() {
        print_stderr("No stopped containers\n");
        return Ok(0);
    }
    if source.args.dry_run {
        return simulate(&services, "Would be removed");
    }
    let names: Vec<&str> = services.iter().map(|one| one.spec.name.as_str()).collect();
    let question = format!("This will remove the containers of {}.", names.join(", "));
    if !force && !confirmed(&question, invocation)? {
        return Ok(0);
    }

    if stop {
        carry_out(stack, &services, Verb::Stop, None)?;
    }
    match carry_out(stack, &services, Verb::RemoveContainers, None)? {
        0 if volumes => volumes::remove_anonymous(stack, &services),
        code => Ok(code),
    }
}

/// Prints what would happen to each service.
pub(super) fn simulate(services: &[&Service], text: &str) -> Outcome {
    for service in services {
        tell(service, text);
    }
    Ok(0)
}

/// Sends an operation, and waits until the nodes have carried it out. The exit code is 1 if one of
/// them is down.
pub(super) fn carry_out(
    stack: &Stack,
    services: &[&Service],
    verb: Verb,
    timeout_ms: Option<u64>,
) -> Outcome {
    if services.is_empty() {
        return Ok(0);
    }
    let version = stack.operate(services, verb, timeout_ms)?.version;

    let mut code = 0;
    stack.wait_until(services, None, |observed| {
        let text = match progress(observed, verb)? {
            Progress::Pending => return Ok(false),
            Progress::Skipped => return Ok(true),
            Progress::Done(text) => text,
        };

        let mut is_confirmed = true;
        for (task, view) in &observed.tasks {
            if view.node_is_down && task.is_live() {
                is_confirmed = false;
                code = Failure::new(format!(
                    "{} may still run, because node {} is down; the node follows when it is back",
                    view.name, view.node_name
                ))
                .report();
            } else if task.status.cause() == Cause::CutShort && task.meta.version > version {
                warn(&format!("{}: {}", view.name, task.status.error));
            }
        }
        if is_confirmed {
            tell(observed.service, text);
        }
        Ok(true)
    })?;
    Ok(code)
}

/// How far an operation on a service has come.
enum Progress {
    Pending,
    /// It had nothing to do.
    Skipped,
    Done(&'static str),
}

fn progress(observed: &Observed<'_>, verb: Verb) -> Result<Progress, Failure> {
    let service = observed.service;
    let is_paused = service.suspended() == Some(SuspensionKind::Paused);
    let is_removed = service.suspended() == Some(SuspensionKind::Removed);
    let converged = observed.status.converged;

    let (is_done, text) = match verb {
        Verb::Stop if service.is_stopped() => (converged, "Stopped"),
        Verb::Kill if service.is_stopped() => (converged, "Killed"),
        Verb::RemoveContainers if is_removed => (converged, "Removed"),
        Verb::Pause if is_paused => (converged, "Paused"),
        Verb::Pause if observed.status.running == 0 => return Ok(Progress::Skipped),
        Verb::Pause if service.is_stopped() => return Ok(Progress::Skipped),
        Verb::Unpause if !is_paused => {
            let is_frozen = observed
                .tasks
                .iter()
                .any(|(task, view)| task.is_live() && task.status.paused && !view.node_is_down);
            (!is_frozen, "Unpaused")
        }
        _ => {
            return Err(Failure::new(format!(
                "another command has changed service {} meanwhile; see `minictl compose ps -a`",
                service.spec.name
            )));
        }
    };
    Ok(if is_done {
        Progress::Done(text)
    } else {
        Progress::Pending
    })
}

fn stop_signal(service: &Service) -> i32 {
    spec::signal::parse(&service.spec.task.container.stop_signal).unwrap_or(libc::SIGTERM)
}

/// Sends a signal to the running tasks of services. Goes on after a failure, and then returns 1.
fn send_signal(stack: &Stack, services: &[&Service], signal: &str) -> Outcome {
    let send = |replica: &Replica| -> Result<(), Failure> {
        let what = What::Signal(signal.to_owned());
        let mut reply = TaskOutput::of(&stack.client, &replica.task, what, None)?;
        io::copy(&mut reply, &mut io::sink())?;
        Ok(())
    };
    let replicas = stack.replicas(&[])?;

    let mut code = 0;
    for service in services {
        let running = replicas
            .iter()
            .filter(|replica| replica.task.service_id == service.id && replica.is_running());
        for replica in running {
            match send(replica) {
                Ok(()) => tell(service, "Signalled"),
                Err(failure) => {
                    code = Failure::new(format!("{}: {failure}", replica.view.name)).report();
                }
            }
        }
    }
    Ok(code)
}
