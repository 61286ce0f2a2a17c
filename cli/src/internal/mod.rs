//! What our own processes and the making of packages call, never a person.

mod backup;
mod cleanup;
mod dial_stdio;
mod firewall;
mod forward_log;
mod forwarded;
mod guard_pause;
mod heal;
mod health;
mod manual;
mod resolver;
mod sites;
mod tidy_networks;
mod uplink;

use clap::Subcommand;

use crate::context::Context;
use crate::failure::Outcome;

/// `minictl internal ...`
#[derive(Debug, Subcommand)]
pub(crate) enum InternalCommand {
    Cleanup(cleanup::Args),
    Heal(heal::Args),
    Backup(backup::Args),
    GuardPause(guard_pause::Args),
    Resolver(resolver::Args),
    Sites(sites::Args),
    Firewall(firewall::Args),
    ForwardLog(forward_log::Args),
    Health(health::Args),
    TidyNetworks(tidy_networks::Args),
    Uplink(uplink::Args),
    DialStdio(dial_stdio::Args),
    /// Run a command for the minictl at the other end of standard input and output
    Relay,
    Forwarded(forwarded::Args),
    Manual(manual::Args),
    LabHost(crate::lab::host::Args),
}

pub(crate) fn perform(command: InternalCommand, context: &Context) -> Outcome {
    match command {
        InternalCommand::Cleanup(args) => cleanup::cleanup(args, context),
        InternalCommand::Backup(_) => backup::work(),
        InternalCommand::GuardPause(args) => guard_pause::guard(&args, context),
        InternalCommand::Heal(args) => heal::heal(args, context),
        InternalCommand::Resolver(args) => resolver::resolver(args, context),
        InternalCommand::Sites(_) => sites::serve(context),
        InternalCommand::Firewall(args) => firewall::mend(args, context),
        InternalCommand::ForwardLog(args) => forward_log::forward(&args, context),
        InternalCommand::Health(args) => health::record(&args, context),
        InternalCommand::TidyNetworks(args) => tidy_networks::tidy(args, context),
        InternalCommand::Uplink(args) => uplink::uplink(args, context),
        InternalCommand::DialStdio(args) => dial_stdio::dial(&args, context),
        InternalCommand::Relay => crate::forward::relay(),
        InternalCommand::Forwarded(_) => {
            unreachable!("it is replaced by the command of the caller")
        }
        InternalCommand::Manual(args) => manual::manual(&args),
        InternalCommand::LabHost(args) => crate::lab::host::hold(args),
    }
}
