//! The arguments of `minictl container`.

pub(crate) mod access;
pub(crate) mod information;
pub(crate) mod lifecycle;
pub(crate) mod options;
mod reach;

use clap::Subcommand;

use super::everyday::ApplicationArgs;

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
    /// Whether it may turn out to be a command for services.
    pub(crate) fn may_mean_services(&self) -> bool {
        self.application().is_some() || !self.service_operands().is_empty()
    }

    /// Returns the application that `-p` names.
    pub(crate) fn application(&self) -> Option<&str> {
        let ApplicationArgs { project_name } = match self {
            Self::Ls(args) => &args.application,
            Self::Logs(args) => &args.application,
            Self::Top(args) => &args.application,
            Self::Exec(args) => &args.application,
            Self::Start(args) => &args.application,
            Self::Stop(args) => &args.application,
            Self::Restart(args) => &args.application,
            Self::Kill(args) => &args.application,
            Self::Pause(args) => &args.application,
            Self::Unpause(args) => &args.application,
            Self::Stats(args) => &args.application,
            Self::Cp(args) => &args.application,
            _ => return None,
        };
        project_name.as_deref()
    }

    /// Returns the names that may also be services of the application in the working directory.
    pub(crate) fn service_operands(&self) -> Vec<&str> {
        let names = match self {
            Self::Logs(args) => args.container.as_slice(),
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
