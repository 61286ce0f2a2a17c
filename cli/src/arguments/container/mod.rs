//! The arguments of `minictl container`.

pub(crate) mod access;
pub(crate) mod information;
pub(crate) mod lifecycle;
pub(crate) mod options;
mod reach;

use clap::Subcommand;

use access::{AttachArgs, CommitArgs, CpArgs, ExecArgs, ExportArgs};
use information::{DiffArgs, InspectArgs, LogsArgs, PortArgs, PsArgs, StatsArgs, TopArgs};
use lifecycle::{
    CreateArgs, KillArgs, PauseArgs, PruneArgs, RenameArgs, RestartArgs, RmArgs, RunArgs,
    StartArgs, StopArgs, UnpauseArgs, UpdateArgs, WaitArgs,
};

/// Manage containers
#[derive(Debug, Subcommand)]
pub(crate) enum ContainerCommand {
    Run(Box<RunArgs>),
    Create(Box<CreateArgs>),
    Start(StartArgs),
    Stop(StopArgs),
    Restart(RestartArgs),
    Kill(KillArgs),
    Pause(PauseArgs),
    Unpause(UnpauseArgs),
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
    Rename(RenameArgs),
    Update(UpdateArgs),
    #[command(visible_aliases = ["list", "ps"])]
    Ls(PsArgs),
    Logs(LogsArgs),
    Exec(ExecArgs),
    Attach(AttachArgs),
    Wait(WaitArgs),
    Inspect(InspectArgs),
    Stats(StatsArgs),
    Top(TopArgs),
    Port(PortArgs),
    Cp(CpArgs),
    Diff(DiffArgs),
    Export(ExportArgs),
    Commit(CommitArgs),
    Prune(PruneArgs),
}
