//! `minictl compose restart` and `minictl compose scale` for a stack.

use api::v1::operate_services_request::Verb;
use model::SuspensionKind;

use super::deployed::Stack;
use super::operation::services_of;
use super::start::{Until, check_dependencies, start_all, start_dependencies};
use super::stop::carry_out;
use crate::arguments::compose::lifecycle::{RestartArgs, ScaleArgs};
use crate::commands::compose::source::ProjectSource;
use crate::commands::service::requests::{ChangedService, WaitArgs};
use crate::commands::service::scale::scale_all;
use crate::failure::Outcome;

/// Replaces the tasks of services as an update does. A job runs again only if it is named.
pub(super) fn restart(args: RestartArgs, stack: &Stack, source: &ProjectSource) -> Outcome {
    let RestartArgs {
        no_deps,
        timeout,
        services: names,
    } = args;
    let mut services = stack.selected(&source.selection(&names)?)?;
    services.retain(|service| {
        service.suspended() != Some(SuspensionKind::Removed)
            && (!service.spec.is_job() || !names.is_empty())
    });
    check_dependencies(stack, &services)?;

    if services
        .iter()
        .any(|service| !service.spec.task.container.read_only)
    {
        console::print_stderr(
            "The containers are replaced, so their files outside volumes are lost.\n",
        );
    }

    let verb = if no_deps {
        Verb::RestartAlone
    } else {
        Verb::Restart
    };
    let after = stack.operate(&services, verb, timeout.milliseconds())?;
    let changed: Vec<ChangedService> = services_of(&after)
        .filter_map(|(_, service)| {
            let before = services.iter().find(|before| before.id == service.id)?;
            Some(ChangedService::new(before, service.clone()))
        })
        .collect();
    WaitArgs::default().with_each(&stack.client, &changed)
}

pub(super) fn scale(args: ScaleArgs, stack: &Stack, source: &ProjectSource) -> Outcome {
    let ScaleArgs { no_deps, numbers } = args;
    // The files that the command names must have these services.
    let names: Vec<String> = numbers.iter().map(|(name, _)| name.clone()).collect();
    stack.selected(&source.selection(&names)?)?;

    let mut services = Vec::new();
    let mut targets = Vec::new();
    for (name, number) in &numbers {
        let service = stack.service(name)?;
        services.push(service);
        targets.push((service.spec.name.clone(), *number));
    }

    if !no_deps {
        start_dependencies(stack, &services)?;
    }
    let code = scale_all(&stack.client, &targets, WaitArgs::default())?;

    // A new number has resumed its service; the old one has not.
    let mut paused = services.clone();
    paused.retain(|service| service.suspended() == Some(SuspensionKind::Paused));
    let code = code.max(carry_out(stack, &paused, Verb::Unpause, None)?);

    services.retain(|service| service.is_stopped());
    start_all(stack, &services, Until::Started, None)?;
    Ok(code)
}
