//! `minictl down` for a stack.

use api::v1::operate_services_request::Verb;

use super::deployed::Stack;
use super::stop::{carry_out, simulate};
use crate::arguments::compose::lifecycle::DownArgs;
use crate::arguments::compose::project::{Progress, Settings};
use crate::commands::compose::source::ProjectSource;
use crate::commands::stack::down::remove;
use crate::commands::stack::up::WaitArgs;
use crate::failure::Outcome;

/// Services that are named lose their containers and stay in the stack, as after `compose rm`.
pub(super) fn down(args: DownArgs, stack: &Stack, source: &ProjectSource) -> Outcome {
    let DownArgs {
        volumes,
        rmi,
        remove_orphans,
        timeout,
        services: names,
    } = args;
    stack.require_deployed()?;
    stack.refuse(&[(
        rmi.is_some(),
        "--rmi",
        "nodes remove unused images by themselves",
    )])?;
    // Without files, or with a mistake in them, nothing is removed.
    let files = volumes.then(|| source.with_all_profiles()).transpose()?;
    let services = if names.is_empty() {
        stack.services(&[])?
    } else {
        let selection = source.selection(&names)?;
        let mut named = stack.selected(&selection)?;
        // Docker Compose makes this difference too.
        match selection.files {
            Some(files) if remove_orphans => {
                named.extend(stack.orphans(&files));
                named
            }
            Some(_) => named,
            None => stack.with_dependents(named),
        }
    };

    let dry_run = source.args.dry_run;
    let timeout_ms = timeout.milliseconds();
    if !dry_run && (timeout_ms.is_some() || !names.is_empty()) {
        carry_out(stack, &services, Verb::Stop, timeout_ms)?;
    }
    let code = if dry_run {
        simulate(&services, "Would be removed")?
    } else if names.is_empty() {
        remove_stack(stack)?
    } else {
        carry_out(stack, &services, Verb::RemoveContainers, None)?
    };

    match files.filter(|_| code == 0) {
        Some(files) if names.is_empty() => super::volumes::remove(&stack.client, &files, dry_run),
        Some(files) => super::volumes::remove_own(stack, &services, &files, dry_run),
        None => Ok(code),
    }
}

/// Removes a stack, and waits until it is gone.
pub(super) fn remove_stack(stack: &Stack) -> Outcome {
    let wait = WaitArgs {
        detach: false,
        wait_timeout: None,
        quiet: Settings::current().progress == Progress::Quiet,
    };
    remove(&stack.client, std::slice::from_ref(&stack.name), wait)
}
