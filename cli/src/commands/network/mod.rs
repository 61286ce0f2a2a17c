//! Networks: one file per verb.

pub(crate) mod cluster;
pub(crate) mod connect;
pub(crate) mod create;
pub(crate) mod disconnect;
pub(crate) mod inspect;
pub(crate) mod ls;
mod members;
pub(crate) mod prune;
pub(crate) mod rm;

use crate::arguments::network::NetworkCommand;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn perform(command: NetworkCommand, invocation: &Invocation) -> Outcome {
    match command {
        NetworkCommand::Ls(args) => ls::list(args, invocation),
        NetworkCommand::Create(args) => create::create(args, invocation),
        NetworkCommand::Connect(args) => connect::connect(args, invocation),
        NetworkCommand::Disconnect(args) => disconnect::disconnect(args, invocation),
        NetworkCommand::Rm(args) => rm::remove(args, invocation),
        NetworkCommand::Inspect(args) => inspect::inspect(args, invocation),
        NetworkCommand::Prune(args) => prune::prune(args, invocation),
    }
}
