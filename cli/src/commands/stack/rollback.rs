//! `minictl stack rollback`.

use api::v1::RollbackStackRequest;
use client::Client;
use console::warn;

use super::plan::{exit_code, text};
use super::requests;
use super::up::{WaitArgs, follow};
use crate::arguments::compose::deployments::DataArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::terminal::confirmed;

/// Roll a stack back to an earlier deployment
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl stack rollback blog
  minictl stack rollback --to 3 blog
  minictl stack rollback --with-data blog
  minictl stack rollback --dry-run blog

'minictl stack history' shows the deployments, and why one did not work.
Volumes keep their data unless you add --with-data. Jobs that services wait for, such as migrations, don't run again.
A repeated rollback has the same target; to undo one, use --to. Exit codes are those of 'stack up'.")]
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
    data: DataArgs,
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
        with_data: args.data.with_data,
        partial: args.data.partial,
    };
    roll_back_and_wait(
        &invocation.client()?,
        request,
        args.data,
        args.wait,
        invocation,
    )
}

/// Deploys an earlier deployment again and waits for it, or prints the plan for that.
pub(crate) fn roll_back_and_wait(
    client: &Client,
    mut request: RollbackStackRequest,
    data: DataArgs,
    wait: WaitArgs,
    invocation: &Invocation,
) -> Outcome {
    if request.with_data && !request.plan {
        let plan = client.rollback_stack(RollbackStackRequest {
            plan: true,
            ..request.clone()
        })?;
        let volumes = plan
            .changes
            .into_iter()
            .filter(|change| change.noun == "volume");
        let losses: Vec<_> = volumes
            .map(|change| (change.name, change.details.join(", ")))
            .collect();
        console::print_stderr(&format!("The target is deployment {}\n", plan.rollback_to));
        confirm_losses(&losses, data, invocation)?;
        // Another deployment during the question must not change what was agreed to.
        request.to = request.to.max(plan.rollback_to);
    }

    let is_watched = !request.plan && !wait.detach;
    let before = is_watched
        .then(|| requests::count(client, &request.stack))
        .flatten();
    let reply = client.rollback_stack(request.clone())?;
    reply.warnings.iter().for_each(|warning| warn(warning));
    if request.plan {
        print(&text(&reply))?;
        return Ok(exit_code(&reply.changes));
    }
    follow(client, &request.stack, &reply, wait, before)
}

/// Says which writes each volume loses, and fails unless the person agrees.
pub(crate) fn confirm_losses(
    losses: &[(String, String)],
    data: DataArgs,
    invocation: &Invocation,
) -> Result<(), Failure> {
    if losses.is_empty() {
        return Ok(());
    }
    let mut text = "All services stop while the data goes back:\n".to_owned();
    for (volume, loss) in losses {
        text.push_str(&format!("  volume {volume} {loss}\n"));
    }
    text.push_str("Those writes are kept in a snapshot: see `minictl volume snapshots`. Other data stays as it is.\n");
    text.push_str(crate::backups::ONLY_IN_MEMORY);
    text.push('\n');
    text.push_str("If a disk has no room for a copy of its volume, that volume's other snapshots from before releases are removed.");

    if data.yes {
        print(&format!("{text}\n"))
    } else if confirmed(&text, invocation)? {
        Ok(())
    } else {
        Err(Failure::new(
            "nothing was rolled back; to go on without this question, add --yes",
        ))
    }
}
