//! The installation as a whole: one file per verb.

pub(crate) mod cluster;
pub(crate) mod df;
pub(crate) mod dial_stdio;
pub(crate) mod doctor;
pub(crate) mod info;
mod jobs;
pub(crate) mod prune;
mod shutdown;
pub(crate) mod start_containers;
pub(crate) mod stop_containers;
pub(crate) mod version;

use crate::arguments::system::SystemCommand;
use crate::commands::{events, install};
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn perform(command: SystemCommand, invocation: &Invocation) -> Outcome {
    match command {
        SystemCommand::Df(args) => df::df(args, invocation),
        SystemCommand::DialStdio(_) => dial_stdio::dial(),
        SystemCommand::Doctor(args) => doctor::doctor(&args, invocation),
        SystemCommand::Events(args) => events::events(&args, invocation),
        SystemCommand::Info(args) => info::info(args, invocation),
        SystemCommand::Install(args) => install::install(&args),
        SystemCommand::Jobs(args) => jobs::jobs(&args, invocation),
        SystemCommand::Prune(args) => prune::prune(args, invocation),
        SystemCommand::StartContainers(_) => start_containers::start(invocation),
        SystemCommand::StopContainers(_) => stop_containers::stop(invocation),
    }
}
