//! `minictl compose restart` and `minictl compose scale` for a stack.

use super::deployed::Stack;
use crate::arguments::compose::lifecycle::{RestartArgs, ScaleArgs};
use crate::commands::service::requests::{WaitArgs, change};
use crate::commands::service::scale::scale_all;
use crate::failure::{Failure, Outcome};

/// Replaces the tasks of services as an update does. A job runs again only if it is named.
pub(super) fn restart(args: RestartArgs, stack: &Stack) -> Outcome {
    let RestartArgs {
        no_deps,
        timeout,
        services: names,
    } = args;
    stack.refuse(&[
        (
            no_deps,
            "--no-deps",
            "take `restart: true` out of `depends_on`",
        ),
        (
            timeout.seconds.is_some(),
            "--timeout",
            "set `stop_grace_period`",
        ),
    ])?;
    let mut services = stack.services(&names)?;
    services.retain(|service| !service.spec.is_job() || !names.is_empty());
    let mut changed = Vec::new();
    for service in services {
        changed.push(change(&stack.client, &service.id, |spec| {
            spec.task.force += 1;
            Ok(())
        })?);
    }
    WaitArgs::default().with_each(&stack.client, &changed)
}

pub(super) fn scale(args: ScaleArgs, stack: &Stack) -> Outcome {
    let ScaleArgs {
        // No other service is started anyway.
        no_deps: _,
        numbers,
    } = args;
    let targets = numbers
        .iter()
        .map(|(name, number)| Ok((stack.service(name)?.spec.name.clone(), *number)))
        .collect::<Result<Vec<_>, Failure>>()?;
    scale_all(&stack.client, &targets, WaitArgs::default())
}
