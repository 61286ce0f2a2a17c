//! `minictl stack down`.

use api::v1::RemoveStackRequest;

use super::up::WaitArgs;
use crate::context::Context;
use crate::failure::{Outcome, for_each, print, warn};
use crate::remote::Client;
use crate::wait::{Target, WaitOptions, WaitOutcome, report_stack, wait_for};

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

/// Removes all stacks, then waits until they are gone.
pub(crate) fn down(args: &Args, context: &Context) -> Outcome {
    let client = Client::of(context)?;
    let mut going = Vec::new();
    let mut code = for_each(&args.stacks, |name| {
        let request = RemoveStackRequest {
            stack: name.to_owned(),
        };
        let reply = client.call(request, |channel, request| async move {
            api::control(channel).remove_stack(request).await
        })?;
        reply.warnings.iter().for_each(|warning| warn(warning));
        going.push(name.to_owned());
        print(&format!("{name}\n"))
    })?;
    if args.wait.detach {
        return Ok(code);
    }
    for name in going {
        let options = WaitOptions {
            limit: args.wait.wait_timeout,
            quiet: args.wait.quiet,
        };
        let ended = wait_for(&client, &Target::StackRemoval(name.clone()), options)?;
        let what = format!("removal of stack {name}");
        code = code.max(report_stack(&what, "the removal", &ended)?);
        if matches!(ended, WaitOutcome::Interrupted) {
            break;
        }
    }
    Ok(code)
}
