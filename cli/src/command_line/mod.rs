//! The tree of verbs: all that can be typed.

mod help;
#[cfg(test)]
mod run_options_tests;
pub(crate) mod verb;

use std::ffi::OsString;
use std::sync::OnceLock;

use clap::{ArgAction, CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::arguments::alert::AlertCommand;
use crate::arguments::builder::BuilderCommand;
use crate::arguments::compose::ComposeArgs;
use crate::arguments::compose::deployments::{TopLevelEnv, TopLevelPlan};
use crate::arguments::compose::lifecycle::{TopLevelDown, TopLevelScale, TopLevelUp};
use crate::arguments::container::{ContainerCommand, access, information, lifecycle};
use crate::arguments::everyday::{DebugArgs, MaintenanceCommand, PortForwardArgs};
use crate::arguments::follow::{FollowCommand, OutdatedArgs};
use crate::arguments::image::build::BuildArgs;
use crate::arguments::image::{ImageCommand, store};
use crate::arguments::manifest::ManifestCommand;
use crate::arguments::network::NetworkCommand;
use crate::arguments::site::{RequestsArgs, SiteCommand};
use crate::arguments::standalone::{
    AdoptArgs, DockerSocketArgs, EventsArgs, InspectArgs, UiArgs, WhyArgs,
};
use crate::arguments::system::{DoctorArgs, InfoArgs, SystemCommand, VersionArgs};
use crate::arguments::volume::VolumeCommand;
use crate::commands::certificate::CertificateCommand;
use crate::commands::cluster::ClusterCommand;
use crate::commands::config::ConfigCommand;
use crate::commands::context::ContextCommand;
use crate::commands::key::KeyCommand;
use crate::commands::node::NodeCommand;
use crate::commands::secret::SecretCommand;
use crate::commands::service::ServiceCommand;
use crate::commands::stack::{StackCommand, deployments, rollback};

use crate::commands::{completion, login, logout};
#[cfg(target_os = "linux")]
use crate::commands::{internal::InternalCommand, lab::LabCommand};
use crate::invocation::Global;

/// Run compose files in production, on one Linux server or a few
#[derive(Debug, Parser)]
#[command(
    name = "minictl",
    version = sys::VERSION,
    help_template = help::FIRST,
    disable_version_flag = true,
    args_override_self = true,
    max_term_width = 120
)]
pub(crate) struct CommandLine {
    #[command(flatten)]
    pub(crate) global: Global,
    /// Print version
    #[arg(short = 'v', long, action = ArgAction::Version)]
    version: Option<bool>,
    #[command(subcommand)]
    pub(crate) command: Command,
    /// The name of the command, with aliases resolved: `volume rm`.
    #[arg(skip)]
    pub(crate) verb: String,
}

impl CommandLine {
    /// Returns the help with all commands and the global options.
    pub(crate) fn full_help() -> String {
        let mut command = Self::command().help_template(help::ALL);
        command.render_help().to_string()
    }

    /// Parses the words, and notes the name of the command.
    pub(crate) fn read(words: &[OsString]) -> Result<Self, clap::Error> {
        let mut matches = Self::command().try_get_matches_from(words)?;
        let levels = std::iter::successors(matches.subcommand(), |(_, below)| below.subcommand());
        let verb = levels.map(|(name, _)| name).collect::<Vec<_>>().join(" ");
        let line = Self::from_arg_matches_mut(&mut matches);
        let line = line.map_err(|error| error.format(&mut Self::command()))?;
        Ok(CommandLine { verb, ..line })
    }

    /// All commands with their options. A parser describes only the command that was typed, which
    /// saves each start a millisecond or two.
    pub(crate) fn tree() -> &'static clap::Command {
        static TREE: OnceLock<clap::Command> = OnceLock::new();
        TREE.get_or_init(|| {
            let mut tree = Self::command().disable_help_subcommand(true);
            tree.build();
            tree
        })
    }
}

/// Every verb that stands alone, and the nouns.
#[derive(Debug, Subcommand)]
#[command(defer = true)]
pub(crate) enum Command {
    Up(Box<TopLevelUp>),
    Down(TopLevelDown),
    Plan(TopLevelPlan),
    Deployments(deployments::Args),
    Rollback(rollback::Args),
    Env(TopLevelEnv),
    Scale(TopLevelScale),
    Compose(Box<ComposeArgs>),
    Follow(Noun<FollowCommand>),
    Outdated(OutdatedArgs),
    Run(Box<lifecycle::RunArgs>),
    Create(Box<lifecycle::CreateArgs>),
    Start(lifecycle::StartArgs),
    Stop(lifecycle::StopArgs),
    Restart(lifecycle::RestartArgs),
    Kill(lifecycle::KillArgs),
    Pause(lifecycle::PauseArgs),
    Unpause(lifecycle::UnpauseArgs),
    Rm(lifecycle::RmArgs),
    Rename(lifecycle::RenameArgs),
    Update(lifecycle::UpdateArgs),
    Ps(information::PsArgs),
    Logs(information::LogsArgs),
    Exec(access::ExecArgs),
    Attach(access::AttachArgs),
    Wait(lifecycle::WaitArgs),
    Inspect(InspectArgs),
    Stats(information::StatsArgs),
    Top(information::TopArgs),
    Port(information::PortArgs),
    Cp(access::CpArgs),
    Diff(information::DiffArgs),
    Export(access::ExportArgs),
    Commit(access::CommitArgs),
    Import(store::ImportArgs),
    Build(Box<BuildArgs>),
    Pull(store::PullArgs),
    Push(store::PushArgs),
    Tag(store::TagArgs),
    History(store::HistoryArgs),
    Save(store::SaveArgs),
    Load(store::LoadArgs),
    Search(store::SearchArgs),
    Login(login::Args),
    Logout(logout::Args),
    Images(store::LsArgs),
    Rmi(store::RmArgs),
    Container(Noun<ContainerCommand>),
    Image(Noun<ImageCommand>),
    Manifest(Noun<ManifestCommand>),
    #[command(alias = "buildx")]
    Builder(Noun<BuilderCommand>),
    Network(Noun<NetworkCommand>),
    Volume(Noun<VolumeCommand>),
    System(Noun<SystemCommand>),
    #[command(visible_alias = "swarm")]
    Cluster(Noun<ClusterCommand>),
    Node(Noun<NodeCommand>),
    Stack(Noun<StackCommand>),
    Service(Noun<ServiceCommand>),
    Alert(Noun<AlertCommand>),

    Secret(Noun<SecretCommand>),
    Key(Noun<KeyCommand>),
    Certificate(Noun<CertificateCommand>),
    Config(Noun<ConfigCommand>),
    Events(EventsArgs),
    Ui(UiArgs),
    Site(Noun<SiteCommand>),
    Requests(RequestsArgs),
    Why(WhyArgs),
    Debug(DebugArgs),
    PortForward(PortForwardArgs),
    Maintenance(Noun<MaintenanceCommand>),
    Context(Noun<ContextCommand>),
    #[cfg(target_os = "linux")]
    Lab(Noun<LabCommand>),
    Info(InfoArgs),
    Doctor(DoctorArgs),
    Version(VersionArgs),
    Adopt(AdoptArgs),
    DockerSocket(DockerSocketArgs),
    Completion(completion::Args),
    #[cfg(target_os = "linux")]
    #[command(hide = true)]
    Internal(Noun<InternalCommand>),
}

// The verbs of a noun. In a struct, `defer` applies to them: they are described only if the noun
// was typed. Its help is the comment of their enum, which a doc comment here would replace.
#[derive(Debug, clap::Args)]
pub(crate) struct Noun<Verb: Subcommand> {
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

#[cfg(test)]
mod documents;
#[cfg(test)]
mod tests;
