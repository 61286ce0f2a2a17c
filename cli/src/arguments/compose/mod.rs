//! The arguments of `minictl compose`.

pub(crate) mod containers;
pub(crate) mod deployments;
pub(crate) mod images;
pub(crate) mod information;
pub(crate) mod lifecycle;
pub(crate) mod project;
mod reach;

use clap::Subcommand;

use containers::{AttachArgs, CommitArgs, CpArgs, ExecArgs, ExportArgs, RunArgs};
use deployments::{AdoptArgs, PlanArgs};
use images::{BuildArgs, ImagesArgs, PullArgs, PushArgs};
use information::{
    ConfigArgs, EventsArgs, LogsArgs, LsArgs, PortArgs, PsArgs, StatsArgs, TopArgs, VersionArgs,
    VolumesArgs,
};
use lifecycle::{
    CreateArgs, DownArgs, KillArgs, PauseArgs, RestartArgs, RmArgs, ScaleArgs, StartArgs, StopArgs,
    UnpauseArgs, UpArgs, WaitArgs, WatchArgs,
};
use project::{ProjectArgs, Settings};

/// Manage the application of compose files, on one host or in a cluster
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose -f shop.yaml logs -f web")]
pub(crate) struct ComposeArgs {
    #[command(flatten)]
    pub(crate) project: ProjectArgs,
    #[command(flatten)]
    pub(crate) settings: Settings,
    #[command(subcommand)]
    pub(crate) command: ComposeCommand,
}

/// `minictl compose ...`
#[derive(Debug, Subcommand)]
pub(crate) enum ComposeCommand {
    Up(UpArgs),
    Down(DownArgs),
    // Only `minictl env` leads here.
    #[command(skip)]
    Env(deployments::EnvArgs),
    Ps(PsArgs),
    Logs(LogsArgs),
    Exec(ExecArgs),
    Run(RunArgs),
    Restart(RestartArgs),
    #[command(hide = true)]
    Plan(PlanArgs),

    Adopt(AdoptArgs),
    Stop(StopArgs),
    Start(StartArgs),
    Create(CreateArgs),
    Scale(ScaleArgs),
    Kill(KillArgs),
    Pause(PauseArgs),
    Unpause(UnpauseArgs),
    Rm(RmArgs),
    Port(PortArgs),
    Cp(CpArgs),
    Attach(AttachArgs),
    Wait(WaitArgs),
    Commit(CommitArgs),
    Export(ExportArgs),
    Top(TopArgs),
    Stats(StatsArgs),
    Events(EventsArgs),
    Watch(WatchArgs),
    Build(BuildArgs),
    Pull(PullArgs),
    Push(PushArgs),
    Images(ImagesArgs),
    Volumes(VolumesArgs),
    Config(ConfigArgs),
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    #[command(short_flag_alias = 'v', long_flag_alias = "version")]
    Version(VersionArgs),
}
