//! `minictl stack rollback`.

use api::v1::RollbackStackRequest;
use client::Client;
use console::warn;

use super::plan::{exit_code, text};
use super::requests;
use super::up::{WaitArgs, follow};
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

/// Roll a stack back to an earlier deployment
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl stack rollback blog
  minictl stack rollback --to 3 blog
  minictl stack rollback --dry-run blog

'minictl stack history' shows the deployments, and why one did not work.
A rollback is a new deployment, so it can be rolled back too. Exit codes are those of 'stack up'.")]
pub(crate) struct Args {
    /// Roll back to the deployment with this number (default: the last earlier one that worked)
    #[arg(
        long,
        value_name = "NUMBER",
        default_value_t = 0,
        hide_default_value = true
    )]
    to: u64,
    #[command(flatten)]
    wait: WaitArgs,
    /// Print what would change, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Name of the stack
    #[arg(value_name = "STACK")]
    stack: String,
}

pub(crate) fn roll_back(args: &Args, invocation: &Invocation) -> Outcome {
    let request = RollbackStackRequest {
        stack: args.stack.clone(),
        to: args.to,
        plan: args.dry_run,
    };
    roll_back_and_wait(&invocation.client()?, &request, args.wait)
}

/// Deploys an earlier deployment again and waits for it, or prints the plan for that.
pub(crate) fn roll_back_and_wait(
    client: &Client,
    request: &RollbackStackRequest,
    wait: WaitArgs,
) -> Outcome {
    let is_watched = !request.plan && !wait.detach;
    let before = is_watched
        .then(|| requests::count(client, &request.stack))
        .flatten();
    let reply = client.rollback_stack(request.clone())?;
    reply.warnings.iter().for_each(|warning| warn(warning));
    if request.plan {
        print(&text(&reply.changes))?;
        return Ok(exit_code(&reply.changes));
    }
    follow(client, &request.stack, &reply, wait, before)
}
