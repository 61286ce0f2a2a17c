//! The tree of verbs: all that can be typed.

#[cfg(test)]
mod run_options_tests;
pub(crate) mod verb;

use std::ffi::OsString;
use std::sync::OnceLock;

use clap::{ArgAction, CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::arguments::alert::AlertCommand;
use crate::arguments::builder::BuilderCommand;
use crate::arguments::compose::ComposeArgs;
use crate::arguments::compose::deployments::TopLevelEnv;
use crate::arguments::compose::lifecycle::{TopLevelDown, TopLevelUp};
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
use crate::commands::stack::StackCommand;
use crate::commands::task::TaskCommand;
use crate::commands::{completion, login, logout};
#[cfg(target_os = "linux")]
use crate::commands::{internal::InternalCommand, lab::LabCommand};
use crate::invocation::Global;

/// The top of `minictl --help`: the verbs of every day, then the others in groups.
const HELP: &str = "\
Run containers without a daemon, and manage clusters of hosts that run minid

Usage: minictl [OPTIONS] COMMAND

Everyday commands:
  up          Create or update the application of a compose file, on one host or in a cluster
  down        Stop and remove it
  compose     Manage it: ps, logs, exec, run, restart, plan, rollback and more
  follow      Deploy each new commit of a Git branch
    env         Set or list the variables that the server holds for an application
  outdated    List the services whose tag refers to a newer image
  ps          List containers
  logs        Show the logs of a service or a container
  exec        Run a command in a service or a container
  debug       Open a shell with tools beside a service that has none
  port-forward  Forward a local port to a service
  maintenance Show visitors a maintenance page, or serve them again
  run         Create a container from an image and start it
  build       Build an image from a Dockerfile
  site        List sites with their requests per second, errors and latency
  requests    List, follow or sum up the HTTP requests of sites
  why         Explain why a site, service or container is down, slow or failing
  doctor      Check this host and its cluster
  ui          Show a live dashboard of the cluster, or of this host's containers
  volume      Manage volumes, their snapshots and their backups
  certificate Manage the HTTPS certificates of sites
  stack       Manage stacks
  node        Manage nodes

Containers:
  create      Create a container without starting it
  start       Start stopped containers
  stop        Stop running containers
  restart     Restart containers
  kill        Kill running containers, or send them another signal
  pause       Pause all processes of containers
  unpause     Resume paused containers
  rm          Remove containers
  rename      Rename a container
  update      Update the limits or the restart policy of containers
  attach      Attach this terminal to a running container
  wait        Wait until containers exit, then print their exit codes
  inspect     Show details of containers, images, services and other objects
  stats       Show the resource usage of containers, live or for the last 30 days
  top         Show the processes of a container
  port        List the published ports of a container
  cp          Copy files between a container and this host
  diff        List the files that a container has changed
  export      Export the files of a container as a tar archive
  commit      Create an image from a container

Images:
  pull        Pull an image from a registry
  push        Push images to a registry, or to the cluster
  images      List images
  tag         Give an image another name
  history     Show the history of an image
  save        Save images to a tar archive
  load        Load images from a tar archive
  search      Search a registry for images
  rmi         Remove images
  import      Create an image from a tar archive of files
  login       Log in to a registry
  logout      Log out from a registry

Cluster:
  cluster     Manage the cluster (also: swarm)
  service     Manage services
  task        Manage tasks
  key         Manage deploy keys
  secret      Manage secrets
  config      Manage configs
  context     Manage contexts, which are names for daemons on other hosts
  alert       Send problems to a webhook
  lab         Manage a cluster of several hosts on this machine, for tests

Management commands (see minictl network --help):
  container   image   builder   manifest   network   system

Other commands:
  events      Show events of this host and, on a manager, of the cluster
  info        Show information about this host
  version     Show version information
  completion  Generate the autocompletion script for a shell
  adopt       Move the containers of Docker, or the stacks of a Swarm, to mini
  docker-socket  Serve Docker's API, for tools that need a Docker socket

Options:
{options}

Examples:
  minictl up -d
  minictl run -it --rm debian bash
  minictl run -d --name web -p 8080:80 nginx
  minictl logs -f web
  minictl exec -it web sh
  minictl rm -f web
  minictl stack up -c compose.yaml blog
  minictl service scale web=10

Run 'minictl COMMAND --help' for more information on a command.
";

/// Run containers without a daemon, and manage clusters
#[derive(Debug, Parser)]
#[command(
    name = "minictl",
    version = sys::VERSION,
    help_template = HELP,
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
    Env(TopLevelEnv),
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
    Task(Noun<TaskCommand>),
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
