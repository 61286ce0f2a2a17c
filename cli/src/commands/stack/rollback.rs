//! `minictl rollback`.

use api::v1::RollbackStackRequest;
use client::Client;
use console::{print_stderr, warn};

use super::name::{self, NameArgs};
use super::plan::{exit_code, text};
use super::requests;
use super::source::stored_variables;
use super::up::{WaitArgs, follow};
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::terminal::confirmed;

/// Return an application to an earlier deployment, with its images and settings
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl rollback
  minictl rollback -p shop --to 3
  minictl rollback --with-data
  minictl rollback --dry-run

'minictl deployments' shows their numbers, and why one did not work.
Volumes keep their data unless you add --with-data. Jobs that services wait for, such as migrations, don't run again.
A repeated rollback has the same target; to undo one, use --to. Exit codes are those of 'stack up'.")]
pub(crate) struct Args {
    #[command(flatten)]
    name: NameArgs,
    /// Return to the deployment with this number (default: the last earlier one that worked)
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..))]
    to: Option<u64>,
    #[command(flatten)]
    data: DataArgs,
    #[command(flatten)]
    wait: WaitArgs,
    /// Print what would change, and change nothing
    #[arg(long)]
    dry_run: bool,
}

/// The options with which a rollback returns data.
#[derive(Debug, Clone, Copy, clap::Args)]
struct DataArgs {
    /// Also return the volumes to their snapshots from before the release
    #[arg(long)]
    with_data: bool,
    /// Return the volumes that have a snapshot, even if other data of the stack has none
    #[arg(long, requires = "with_data")]
    partial: bool,
    /// Don't ask before later writes are given up
    #[arg(short, long)]
    yes: bool,
}

pub(crate) fn roll_back(args: &Args, invocation: &Invocation) -> Outcome {
    let stack = args.name.resolve(invocation)?;
    let client = name::client(&stack, invocation)?;
    if client.find_stack(&stack)?.is_none() {
        return Err(name::not_a_stack(&stack));
    }
    if !stored_variables(&client, &stack)?.values.is_empty() {
        print_stderr(
            "The variables of `minictl env` are not rolled back: the next deployment has their stored values again.\n",
        );
    }

    let request = RollbackStackRequest {
        stack,
        to: args.to.unwrap_or_default(),
        plan: args.dry_run,
        with_data: args.data.with_data,
        partial: args.data.partial,
    };
    roll_back_and_wait(&client, request, args.data, args.wait, invocation)
}

/// Deploys an earlier deployment again and waits for it, or prints the plan for that.
fn roll_back_and_wait(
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
        print_stderr(&format!("The target is deployment {}\n", plan.rollback_to));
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
fn confirm_losses(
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
