//! The installation as a whole: one file per verb.

pub(crate) mod cluster;
pub(crate) mod df;
pub(crate) mod dial_stdio;
pub(crate) mod doctor;
pub(crate) mod info;
mod jobs;
pub(crate) mod prune;
pub(crate) mod start_containers;
pub(crate) mod stop_containers;
pub(crate) mod version;

use clap::Subcommand;

use crate::context::Context;
use crate::events;
use crate::failure::Outcome;
use crate::provision::install;

/// Manage this installation
#[derive(Debug, Subcommand)]
pub(crate) enum SystemCommand {
    Df(df::Args),
    #[command(hide = true)]
    DialStdio(dial_stdio::Args),
    Doctor(doctor::Args),
    Events(events::Args),
    Info(info::Args),
    Install(install::Args),
    Jobs(jobs::Args),
    Prune(prune::Args),
    StartContainers(start_containers::Args),
    StopContainers(stop_containers::Args),
}

pub(crate) fn perform(command: SystemCommand, context: &Context) -> Outcome {
    match command {
        SystemCommand::Df(args) => df::df(args, context),
        SystemCommand::DialStdio(_) => dial_stdio::dial(),
        SystemCommand::Doctor(args) => doctor::doctor(&args, context),
        SystemCommand::Events(args) => events::events(&args, context),
        SystemCommand::Info(args) => info::info(args, context),
        SystemCommand::Install(args) => install::install(&args),
        SystemCommand::Jobs(args) => jobs::jobs(&args, context),
        SystemCommand::Prune(args) => prune::prune(args, context),
        SystemCommand::StartContainers(_) => start_containers::start(context),
        SystemCommand::StopContainers(_) => stop_containers::stop(context),
    }
}
