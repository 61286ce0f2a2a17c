//! `minictl down` for a stack.

use console::print_stderr;

use super::deployed::Stack;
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
            rmi.is_some(),
            "--rmi",
            "nodes remove unused images by themselves",
        ),
        (
            timeout.seconds.is_some(),
            "--timeout",
            "set `stop_grace_period`",
        ),
    ])?;
    // Without files, or with a mistake in them, nothing is removed.
    let files = volumes.then(|| source.with_all_profiles()).transpose()?;
    let remove_volumes = || match &files {
        Some(files) => super::volumes::remove(&stack.client, files, source.args.dry_run),
        None => Ok(0),
    };
    if source.args.dry_run {
        for service in stack.deployed() {
            print_stderr(&format!(
                " Service {}  Would be removed\n",
                service.spec.name
            ));
        }
        return remove_volumes();
    }
    let wait = WaitArgs {
        detach: false,
        wait_timeout: None,
        quiet: Settings::current().progress == Progress::Quiet,
    };
    match remove(&stack.client, std::slice::from_ref(&stack.name), wait)? {
        0 => remove_volumes(),
        code => Ok(code),
    }
}
