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

impl ContainerCommand {
    /// Returns the names that may also be services of the application in the working directory.
    pub(crate) fn service_operands(&self) -> Vec<&str> {
        let names = match self {
            Self::Logs(args) => std::slice::from_ref(&args.container),
            Self::Top(args) => std::slice::from_ref(&args.container),
            Self::Exec(args) => &args.container_and_command[..1],
            Self::Start(args) if !args.attach && !args.interactive => &args.containers,
            Self::Stop(args) => &args.containers,
            Self::Restart(args) => &args.containers,
            Self::Kill(args) => &args.containers,
            Self::Pause(args) => &args.containers,
            Self::Unpause(args) => &args.containers,
            Self::Stats(args) => &args.containers,
            Self::Cp(args) => {
                let ends = [&args.source, &args.target].into_iter();
                let names = ends.filter_map(|end| match remote::Place::of(end) {
                    remote::Place::Container(name, _) => Some(name),
                    _ => None,
                });
                return names.collect();
            }
            _ => &[],
        };
        names.iter().map(String::as_str).collect()
    }
}
