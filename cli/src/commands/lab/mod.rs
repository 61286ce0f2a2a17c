//! A cluster on this one machine: one file per verb.

mod args;
mod cluster;
pub(crate) mod down;
pub(crate) mod exec;
pub(crate) mod heal;
pub(crate) mod host;
pub(crate) mod kill;
mod links;
pub(crate) mod logs;
pub(crate) mod ls;
pub(crate) mod partition;
pub(crate) mod pause;
pub(crate) mod start;
pub(crate) mod unpause;
pub(crate) mod up;

use clap::Subcommand;

use crate::failure::Outcome;

/// Manage a cluster of several hosts on this machine, for tests
#[derive(Debug, Subcommand)]
pub(crate) enum LabCommand {
    Up(Box<up::Args>),
    #[command(visible_alias = "list")]
    Ls(ls::Args),
    Exec(exec::Args),
    Kill(kill::Args),
    Start(start::Args),
    Pause(pause::Args),
    Unpause(unpause::Args),
    Partition(partition::Args),
    Heal(heal::Args),
    Logs(logs::Args),
    Down(down::Args),
}

/// Carries the verb out.
pub(crate) fn perform(command: LabCommand) -> Outcome {
    match command {
        LabCommand::Up(args) => up::up(*args),
        LabCommand::Ls(args) => ls::list(args),
        LabCommand::Exec(args) => exec::exec(args),
        LabCommand::Kill(args) => kill::kill(args),
        LabCommand::Start(args) => start::start(args),
        LabCommand::Pause(args) => pause::pause(args),
        LabCommand::Unpause(args) => unpause::unpause(args),
        LabCommand::Partition(args) => partition::partition(args),
        LabCommand::Heal(args) => heal::heal(args),
        LabCommand::Logs(args) => logs::logs(args),
        LabCommand::Down(args) => down::down(args),
    }
}
