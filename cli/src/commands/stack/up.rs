//! `minictl stack up`.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use api::v1::planned_change::What;
use api::v1::{CountRequestsReply, DeployStackReply, GetStackRequest};
use client::Client;
use model::http::Site;
use model::{Deployment, StackSpec, StartMode};
use orchestrator::release::{self, GoodDeployment};
use remote::Hangup;
use spec::volume::BEFORE_RESTORE;
use waiting::{OwnDeployment, Target, WaitOptions, WaitOutcome, report_stack, wait_for};

use super::plan::{exit_code, text};
use super::source::{DeployArgs, deploy};
use super::{failure_log, requests};
use crate::arguments::reach::Reach;
use crate::commands::certificate::wait as certificates;
use crate::commands::cluster::single;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

/// Deploy or update a stack from compose files
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl stack up
  minictl stack up -c compose.yaml -c production.yaml --prune blog
  minictl stack up -d -c - blog < compose.yaml
  minictl stack up --wait-timeout 2m --with-registry-auth blog

Ctrl-C stops waiting, not the deployment. Exit codes: 0 all services have converged, 1 a service failed or got no certificate, 2 timed out, 3 the \
release failed and was undone, 4 a later deployment or command came before the result was known.")]
pub(crate) struct Args {
    #[command(flatten)]
    pub(super) deploy: DeployArgs,
    #[command(flatten)]
    wait: WaitArgs,
    /// Print what would change, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Watch new tasks for this long instead of their `monitor`; 0s only waits until they answer
    #[arg(long, value_name = "DURATION", value_parser = spec::duration::parse_or_seconds)]
    monitor: Option<Duration>,
    /// Whether the tasks are replaced one by one, and a failure pauses the update.
    #[arg(skip)]
    pub(super) rolls_like_swarm: bool,
}

/// Flags of verbs that stay with a stack.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct WaitArgs {
    /// Exit immediately instead of waiting for the services to converge
    #[arg(short, long, num_args = 0..=1, default_missing_value = "true", default_value = "false", hide_default_value = true, require_equals = true, value_name = "BOOL")]
    pub(crate) detach: bool,
    /// Wait at most this long: 120 (seconds) or 2m
    #[arg(long, value_name = "DURATION", value_parser = spec::duration::parse_or_seconds)]
    pub(crate) wait_timeout: Option<Duration>,
    /// Don't show progress
    #[arg(short, long)]
    pub(crate) quiet: bool,
}

impl Args {
    pub(super) fn reach(&self) -> Reach {
        let Args {
            deploy,
            wait: _,
            dry_run: _,
            monitor: _,
            rolls_like_swarm: _,
        } = self;
        deploy.reach().on_hangup(Hangup::Undo)
    }
}

pub(crate) fn up(args: &Args, invocation: &Invocation) -> Outcome {
    let files = args.deploy.load(invocation)?;
    let client = if args.dry_run {
        invocation.client()?
    } else {
        single::ensure(invocation)?
    };

    let mut spec = args
        .deploy
        .spec(&files, &client, args.dry_run, invocation)?;
    spec.monitor_ms = args.monitor.map(spec::duration::whole_millis);
    spec.rolls_like_swarm = args.rolls_like_swarm;
    if args.dry_run {
        return show_plan(&client, spec);
    }
    deploy_and_wait(&client, spec, args.wait, invocation)
}

/// Prints what a deployment would change. The exit code says whether there is anything.
pub(crate) fn show_plan(client: &Client, spec: StackSpec) -> Outcome {
    let reply = deploy(client, spec, true, None)?;
    print(&text(&reply))?;
    Ok(exit_code(&reply.changes))
}

/// Deploys a stack, and waits for its services and their certificates.
pub(crate) fn deploy_and_wait(
    client: &Client,
    spec: StackSpec,
    wait: WaitArgs,
    invocation: &Invocation,
) -> Outcome {
    let name = spec.name.clone();
    let is_started = spec.start() != StartMode::Nothing;
    let is_watched = !wait.detach && is_started && spec.services.iter().any(Site::is_served);
    let hosts = certificates::names(&spec.services);
    let services: Vec<String> = spec
        .services
        .iter()
        .map(|service| service.name.clone())
        .collect();
    let began = Instant::now();
    let before = is_watched.then(|| requests::count(client, &name)).flatten();
    let reply = deploy(client, spec, false, wait.wait_timeout)?;
    // A pull counts for one deployment, so that `up` doesn't repeat an update that was rolled back.
    if let Some(host) = invocation.this_host.filter(|_| invocation.is_local()) {
        host.settle_pulls(&name, &services, invocation)?;
    }
    let code = follow(client, &name, &reply, wait, before)?;
    if !is_watched || code != 0 {
        return Ok(code);
    }
    let limit = wait.wait_timeout;
    let time_left = limit.map(|limit| limit.saturating_sub(began.elapsed()));
    certificates::wait_for(client, &hosts, false, time_left)
}

/// Waits for the result of a deployment and prints it, with the requests that have failed since
/// they were counted `before` it.
pub(crate) fn follow(
    client: &Client,
    stack: &str,
    reply: &DeployStackReply,
    args: WaitArgs,
    before: Option<CountRequestsReply>,
) -> Outcome {
    let nothing = reply.changes.is_empty();
    let tell = |state: &str| {
        print(&format!(
            "stack {stack}: {state} (deployment {})\n",
            reply.deployment
        ))
    };
    tell(if nothing {
        "nothing to change"
    } else {
        "deploying"
    })?;
    if !args.quiet {
        for line in &reply.release {
            console::print_stderr(&format!("{line}\n"));
        }
    }
    if args.detach {
        return Ok(0);
    }
    let target = target(stack, reply);
    let options = WaitOptions {
        limit: args.wait_timeout,
        quiet: args.quiet,
    };
    let ended = wait_for(client, &target, options)?;
    if !nothing && ended == WaitOutcome::Converged {
        tell("deployed")?;
    }
    let code = report_stack(&format!("stack {stack}"), "the deployment", &ended);
    if matches!(ended, WaitOutcome::Failed(_) | WaitOutcome::RolledBack(_))
        && let Err(failure) = explain_failure(client, stack, reply.deployment)
    {
        console::warn(failure.message());
    }
    let is_own = !matches!(ended, WaitOutcome::Interrupted | WaitOutcome::Replaced(_));
    if let Some(before) = before.filter(|_| is_own && !nothing) {
        requests::report(client, stack, &before)?;
    }
    Ok(code)
}

/// Deploys a stack and waits for the result. Only a failure is printed.
#[cfg(target_os = "linux")]
pub(crate) fn deploy_quietly(client: &Client, spec: StackSpec) -> Outcome {
    let name = spec.name.clone();
    let reply = deploy(client, spec, false, None)?;
    let options = WaitOptions {
        limit: None,
        quiet: true,
    };

    let ended = wait_for(client, &target(&name, &reply), options)?;
    Ok(report_stack(
        &format!("stack {name}"),
        "the deployment",
        &ended,
    ))
}

fn target(stack: &str, reply: &DeployStackReply) -> Target {
    Target::Stack {
        name: stack.to_owned(),
        deployment: OwnDeployment {
            stack_id: reply.stack_id.clone(),
            number: reply.deployment,
            is_repeated: reply.changes.is_empty(),
        },
        changed: changed(reply),
    }
}

/// Shows the log of the service that has made the deployment with this number fail, and says how
/// the data can go back.
fn explain_failure(client: &Client, stack: &str, failed: u64) -> Result<(), Failure> {
    let request = GetStackRequest {
        stack: stack.to_owned(),
    };
    let history = client.get_stack(request)?.deployments;
    // A stack can also fail long after a deployment that has worked.
    let own = history.iter().find(|known| known.number == failed);
    let Some(own) = own.filter(|own| !own.has_worked()) else {
        return Ok(());
    };

    advise_on_data(own, &history);
    Ok(failure_log::show(client, own)?)
}

/// Says how the data can go back, if it has changed since the version that a deployment has failed
/// to replace or to restore.
fn advise_on_data(own: &Deployment, history: &[Deployment]) {
    let stack = &own.spec.name;
    let good: Vec<_> = history
        .iter()
        .filter(|known| known.number < own.number && known.has_worked())
        .map(|known| GoodDeployment {
            number: known.number,
            rollback_to: known.rollback_to,
            services: known.spec.services.iter().collect(),
        })
        .collect();
    let services: Vec<_> = own.spec.services.iter().collect();
    let number = own
        .rollback_to
        .or_else(|| release::reverted_to(&services, &good))
        .or(good.first().map(|last| last.number));

    // A rollback that has failed to restore the data is not advised to do just that.
    let target = history.iter().find(|known| Some(known.number) == number);
    if let Some(target) = target.filter(|_| own.restores.is_empty()) {
        let command = format!("minictl rollback -p {stack} --to {}", target.number);
        if let Some(advice) = release::advice(target.number, &target.snapshots, &command) {
            console::warn(&advice);
        }
    }

    // A rollback that has replaced the data can't be undone by itself.
    let is_restored = |snapshot: &model::ReleaseSnapshot| snapshot.name.starts_with(BEFORE_RESTORE);
    let before = history
        .iter()
        .find(|known| known.number < own.number && known.has_worked());
    if let Some(before) = before.filter(|_| own.rollback_to.is_some())
        && release::outstanding(&before.snapshots).any(is_restored)
    {
        console::warn(&format!(
            "`minictl rollback -p {stack} --to {} --with-data` restores the version and the data from before this rollback",
            before.number
        ));
    }
}

/// The services whose tasks are created or replaced.
fn changed(reply: &DeployStackReply) -> BTreeSet<String> {
    let services = reply.changes.iter();
    services
        .filter(|change| change.noun == "service")
        .filter(|change| matches!(change.what(), What::Create | What::Update))
        .map(|change| change.name.clone())
        .collect()
}

#[cfg(test)]
mod tests {
    use api::v1::PlannedChange;

    use super::*;

    #[test]
    fn rollouts_are_those_of_services_whose_tasks_are_replaced() {
        let change = |what: What, noun: &str, name: &str| PlannedChange {
            what: what.into(),
            noun: noun.to_owned(),
            name: name.to_owned(),
            ..PlannedChange::default()
        };
        let reply = DeployStackReply {
            changes: vec![
                change(What::Create, "network", "a"),
                change(What::Create, "service", "b"),
                change(What::Update, "service", "c"),
                change(What::Adjust, "service", "e"),
                change(What::Remove, "service", "d"),
            ],
            ..DeployStackReply::default()
        };
        let changed: Vec<String> = changed(&reply).into_iter().collect();
        assert_eq!(changed, ["b", "c"]);
    }
}
