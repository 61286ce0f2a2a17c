//! `minictl stack down`.

use api::v1::RemoveStackRequest;
use client::Client;
use console::warn;
use waiting::{Target, WaitOptions, WaitOutcome, report_stack, wait_for};

use super::up::WaitArgs;
use crate::failure::{Outcome, for_each, print};
use crate::invocation::Invocation;

/// Remove stacks
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl stack down blog
  minictl stack rm -d blog shop

Volumes are kept.")]
pub(crate) struct Args {
    #[command(flatten)]
    wait: WaitArgs,
    /// Names of the stacks
    #[arg(required = true, value_name = "STACK")]
    stacks: Vec<String>,
}

pub(crate) fn down(args: &Args, invocation: &Invocation) -> Outcome {
    remove(&invocation.client()?, &args.stacks, args.wait)
}

/// Removes all stacks, then waits until they are gone.
pub(crate) fn remove(client: &Client, stacks: &[String], wait: WaitArgs) -> Outcome {
    let mut going = Vec::new();
    let mut code = for_each(stacks, |name| {
        let request = RemoveStackRequest {
            stack: name.to_owned(),
        };
        let reply = client.remove_stack(request)?;
        reply.warnings.iter().for_each(|warning| warn(warning));
        going.push(name.to_owned());
        print(&format!("{name}\n"))
    })?;
    if wait.detach {
        return Ok(code);
    }
    for name in going {
        let options = WaitOptions {
            limit: wait.wait_timeout,
            quiet: wait.quiet,
        };
        let ended = wait_for(client, &Target::StackRemoval(name.clone()), options)?;
        let what = format!("removal of stack {name}");
        code = code.max(report_stack(&what, "the removal", &ended));
        if matches!(ended, WaitOutcome::Interrupted) {
            break;
        }
    }
    Ok(code)
}
