//! What our own processes and the making of packages call, never a person.

mod backup;
mod check_alerts;
mod cleanup;
mod debug;
mod dial_stdio;
mod finish;
mod firewall;
mod forward_log;
mod forwarded;
mod guard_pause;
mod heal;
mod health;
mod managers;
mod manual;
mod resolver;
mod tidy_networks;
mod uplink;

use clap::Subcommand;

use crate::commands::follow;
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// `minictl internal ...`
#[derive(Debug, Subcommand)]
pub(crate) enum InternalCommand {
    /// Check the cluster once, and send the alerts that are due
    CheckAlerts,
    /// Look for new commits in a followed repository
    CheckRepository {
        /// Its address
        address: String,
    },
    /// Check the tags of the cluster's services that are named on standard input
    CheckTags,
    /// Deploy the commit that is due for an application that follows a branch
    DeployBranch {
        /// Name of the application
        name: String,
    },
    /// Deploy the commit that is described on standard input
    DeployCommit,
    /// Load the compose files of a commit in a sandbox, for the process on standard input
    ReadCommit,
    Cleanup(cleanup::Args),
    Debug(debug::Args),
    Finish(finish::Args),
    Heal(heal::Args),
    Backup(backup::Args),
    GuardPause(guard_pause::Args),
    Resolver(resolver::Args),
    AnswerNames(resolver::ChildArgs),
    Firewall(firewall::Args),
    ForwardLog(forward_log::Args),
    Health(health::Args),
    TidyNetworks(tidy_networks::Args),
    Uplink(uplink::Args),
    DialStdio(dial_stdio::Args),
    /// Run a command for the minictl at the other end of standard input and output
    Relay,
    Forwarded(forwarded::Args),
    Managers(managers::Args),
    Manual(manual::Args),
    LabHost(crate::commands::lab::host::Args),
}

pub(crate) fn perform(command: InternalCommand, invocation: &Invocation) -> Outcome {
    match command {
        InternalCommand::CheckAlerts => check_alerts::check(invocation),
        InternalCommand::CheckRepository { address } => follow::check::check(&address, invocation),
        InternalCommand::DeployBranch { name } => follow::deploy::deploy(&name, invocation),
        InternalCommand::CheckTags => follow::tags::check(invocation),
        InternalCommand::Cleanup(args) => cleanup::cleanup(args, invocation),
        InternalCommand::Debug(args) => debug::debug(args, invocation),
        InternalCommand::Backup(_) => backup::work(),
        InternalCommand::GuardPause(args) => guard_pause::guard(&args, invocation),
        InternalCommand::Finish(args) => finish::finish(&args, invocation),
        InternalCommand::Heal(args) => heal::heal(args, invocation),
        InternalCommand::Resolver(args) => resolver::resolver(args, invocation),
        InternalCommand::AnswerNames(args) => resolver::answer_names(&args),
        InternalCommand::Firewall(args) => firewall::mend(args, invocation),
        InternalCommand::ForwardLog(args) => forward_log::forward(&args, invocation),
        InternalCommand::Health(args) => health::record(&args, invocation),
        InternalCommand::TidyNetworks(args) => tidy_networks::tidy(args, invocation),
        InternalCommand::Uplink(args) => uplink::uplink(args, invocation),
        InternalCommand::DialStdio(args) => dial_stdio::dial(&args, invocation),
        InternalCommand::Relay => {
            remote::relay()?;
            Ok(0)
        }
        InternalCommand::Forwarded(_)
        | InternalCommand::DeployCommit
        | InternalCommand::ReadCommit => {
            unreachable!("it is replaced by the command that it carries")
        }
        InternalCommand::Managers(args) => managers::list(&args, invocation),
        InternalCommand::Manual(args) => manual::manual(&args),
        InternalCommand::LabHost(args) => crate::commands::lab::host::hold(args),
    }
}
