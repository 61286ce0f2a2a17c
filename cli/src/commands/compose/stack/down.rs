//! `minictl down` for a stack.

use console::print_stderr;

use super::Stack;
use crate::arguments::compose::lifecycle::DownArgs;
use crate::arguments::compose::project::{Progress, Settings};
use crate::commands::compose::source::ProjectSource;
use crate::commands::stack::down::remove;
use crate::commands::stack::up::WaitArgs;
use crate::failure::Outcome;

pub(super) fn down(args: DownArgs, stack: &Stack, source: &ProjectSource) -> Outcome {
    let DownArgs {
        volumes,
        rmi,
        // All of its services are removed.
        remove_orphans: _,
        timeout,
        services,
    } = args;
    stack.require_deployed()?;
    stack.refuse(&[
        (
            !services.is_empty(),
            "naming services",
            "take them out of the file, and run `minictl up -d --remove-orphans`",
        ),
        (
            volumes,
            "--volumes",
            "its volumes may have copies on several nodes; after `minictl down`, remove each with `minictl volume rm --node NODE NAME`",
        ),
        (rmi.is_some(), "--rmi", "nodes remove unused images by themselves"),
        (timeout.seconds.is_some(), "--timeout", "set `stop_grace_period`"),
    ])?;
    if source.args.dry_run {
        for service in stack.deployed() {
            print_stderr(&format!(
                " Service {}  Would be removed\n",
                service.spec.name
            ));
        }
        return Ok(0);
    }
    let wait = WaitArgs {
        detach: false,
        wait_timeout: None,
        quiet: Settings::current().progress == Progress::Quiet,
    };
    remove(&stack.client, std::slice::from_ref(&stack.name), wait)
}
