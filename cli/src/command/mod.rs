//! The tree of verbs: what is typed, and the file that does it.

use std::ffi::OsString;
use std::sync::OnceLock;

use clap::{ArgAction, CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::adopt;
use crate::alert::{self, AlertCommand};
use crate::build_cache::{self, BuilderCommand};
use crate::certificate::{self, CertificateCommand};
use crate::cluster::{self, ClusterCommand};
use crate::completion;
use crate::compose;
use crate::config::{self, ConfigCommand};
use crate::container::{self, ContainerCommand};
use crate::context::{Context, Global};
use crate::contexts::{self, ContextCommand};
use crate::docker_socket;
use crate::events;
use crate::failure::Outcome;
use crate::image::{self, ImageCommand};
use crate::inspect;
use crate::internal::{self, InternalCommand};
use crate::key::{self, KeyCommand};
use crate::lab::{self, LabCommand};
use crate::login;
use crate::logout;
use crate::manifest::{self, ManifestCommand};
use crate::network::{self, NetworkCommand};
use crate::node::{self, NodeCommand};
use crate::secret::{self, SecretCommand};
use crate::service::{self, ServiceCommand};
use crate::stack::{self, StackCommand};
use crate::system::{self, SystemCommand};
use crate::task::{self, TaskCommand};
use crate::ui;
use crate::volume::{self, VolumeCommand};
use crate::why;

/// The top of `minictl --help`: the verbs in the groups people look for them in.
const HELP: &str = "\
Run containers without a daemon, and manage clusters of hosts that run minid

Usage: minictl [OPTIONS] COMMAND

Compose files:
  up          Create and start the services of a compose file on this host
  down        Stop and remove them
  compose     Manage them: ps, logs, exec, run, restart, watch and more

Containers:
  run         Create a container from an image and start it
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
  ps          List containers
  logs        Show the logs of a container
  exec        Run a command in a running container
  attach      Attach this terminal to a running container
  wait        Wait until containers exit, then print their exit codes
  inspect     Show details of containers, images, services and other objects
  stats       Show a live stream of the resource usage of containers
  top         Show the processes of a container
  port        List the published ports of a container
  cp          Copy files between a container and this host
  diff        List the files that a container has changed
  export      Export the files of a container as a tar archive
  commit      Create an image from a container

Images:
  build       Build an image from a Dockerfile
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
  node        Manage nodes
  stack       Manage stacks
  service     Manage services
  task        Manage tasks
  key         Manage deploy keys
  secret      Manage secrets
  config      Manage configs
  certificate Manage the HTTPS certificates of sites
  context     Manage contexts, which are names for daemons on other hosts
  alert       Send problems to a webhook
  lab         Manage a cluster of several hosts on this machine, for tests

Management commands (see minictl network --help):
  container   image   builder   manifest   network   volume   system

Diagnosis and installation:
  ui          Show a live dashboard of the cluster, or of this host's containers
  why         Explain why a container, service or project is not running or not answering
  events      Show events of this host and, on a manager, of the cluster
  info        Show information about this host
  doctor      Check this host and its cluster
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
    version,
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
    Up(Box<compose::up::AtTop>),
    Down(compose::down::AtTop),
    Compose(Box<compose::Args>),
    Run(Box<container::run::Args>),
    Create(Box<container::create::Args>),
    Start(container::start::Args),
    Stop(container::stop::Args),
    Restart(container::restart::Args),
    Kill(container::kill::Args),
    Pause(container::pause::Args),
    Unpause(container::unpause::Args),
    Rm(container::rm::Args),
    Rename(container::rename::Args),
    Update(container::update::Args),
    Ps(container::ps::Args),
    Logs(container::logs::Args),
    Exec(container::exec::Args),
    Attach(container::attach::Args),
    Wait(container::wait::Args),
    Inspect(inspect::Args),
    Stats(container::stats::Args),
    Top(container::top::Args),
    Port(container::port::Args),
    Cp(container::cp::Args),
    Diff(container::diff::Args),
    Export(container::export::Args),
    Commit(container::commit::Args),
    Import(image::import::Args),
    Build(Box<image::build::Args>),
    Pull(image::pull::Args),
    Push(image::push::Args),
    Tag(image::tag::Args),
    History(image::history::Args),
    Save(image::save::Args),
    Load(image::load::Args),
    Search(image::search::Args),
    Login(login::Args),
    Logout(logout::Args),
    Images(image::ls::Args),
    Rmi(image::rm::Args),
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
    Events(events::Args),
    Ui(ui::Args),
    Why(why::Args),
    Context(Noun<ContextCommand>),
    Lab(Noun<LabCommand>),
    Info(system::info::Args),
    Doctor(system::doctor::Args),
    Version(system::version::Args),
    Adopt(adopt::Args),
    DockerSocket(docker_socket::Args),
    Completion(completion::Args),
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

pub(crate) fn perform(command: Command, context: &Context) -> Outcome {
    use ContainerCommand as C;
    let of_container = match command {
        Command::Run(args) => C::Run(args),
        Command::Create(args) => C::Create(args),
        Command::Start(args) => C::Start(args),
        Command::Stop(args) => C::Stop(args),
        Command::Restart(args) => C::Restart(args),
        Command::Kill(args) => C::Kill(args),
        Command::Pause(args) => C::Pause(args),
        Command::Unpause(args) => C::Unpause(args),
        Command::Rm(args) => C::Rm(args),
        Command::Rename(args) => C::Rename(args),
        Command::Update(args) => C::Update(args),
        Command::Ps(args) => C::Ls(args),
        Command::Logs(args) => C::Logs(args),
        Command::Exec(args) => C::Exec(args),
        Command::Attach(args) => C::Attach(args),
        Command::Wait(args) => C::Wait(args),
        Command::Stats(args) => C::Stats(args),
        Command::Top(args) => C::Top(args),
        Command::Port(args) => C::Port(args),
        Command::Cp(args) => C::Cp(args),
        Command::Diff(args) => C::Diff(args),
        Command::Export(args) => C::Export(args),
        Command::Commit(args) => C::Commit(args),
        Command::Container(Noun { verb }) => verb,
        Command::Import(args) => return image::import::import(args, context),
        Command::Up(top) => return compose::up::up(top.args, &top.project, context),
        Command::Down(top) => return compose::down::down(top.args, &top.project, context),
        Command::Compose(args) => return compose::perform(*args, context),
        Command::Inspect(args) => return inspect::inspect(args, context),
        Command::Build(args) => return image::build::build(*args, context),
        Command::Builder(Noun { verb }) => return build_cache::perform(verb, context),
        Command::Pull(args) => return image::pull::pull(args, context),
        Command::Push(args) => return image::push::push(&args, context),
        Command::Tag(args) => return image::tag::tag(&args, context),
        Command::History(args) => return image::history::history(&args, context),
        Command::Save(args) => return image::save::save(&args, context),
        Command::Load(args) => return image::load::load(&args, context),
        Command::Search(args) => return image::search::search(&args, context),
        Command::Manifest(Noun { verb }) => return manifest::perform(verb, context),
        Command::Login(args) => return login::login(&args, context),
        Command::Logout(args) => return logout::logout(&args),
        Command::Images(args) => return image::ls::list(args, context),
        Command::Rmi(args) => return image::rm::remove(args, context),
        Command::Image(Noun { verb }) => return image::perform(verb, context),
        Command::Network(Noun { verb }) => return network::perform(verb, context),
        Command::Volume(Noun { verb }) => return volume::perform(verb, context),
        Command::System(Noun { verb }) => return system::perform(verb, context),
        Command::Info(args) => return system::info::info(args, context),
        Command::Doctor(args) => return system::doctor::doctor(&args, context),
        Command::Version(args) => return system::version::version(args, context),
        Command::Adopt(args) => return adopt::adopt(&args, context),
        Command::DockerSocket(args) => return docker_socket::serve(args, context),
        Command::Completion(args) => return completion::completion(&args),
        Command::Cluster(Noun { verb }) => return cluster::perform(verb, context),
        Command::Node(Noun { verb }) => return node::perform(verb, context),
        Command::Stack(Noun { verb }) => return stack::perform(verb, context),
        Command::Service(Noun { verb }) => return service::perform(verb, context),
        Command::Task(Noun { verb }) => return task::perform(verb, context),
        Command::Alert(Noun { verb }) => return alert::perform(verb, context),
        Command::Certificate(Noun { verb }) => return certificate::perform(verb, context),
        Command::Secret(Noun { verb }) => return secret::perform(verb, context),
        Command::Key(Noun { verb }) => return key::perform(verb, context),
        Command::Config(Noun { verb }) => return config::perform(verb, context),
        Command::Events(args) => return events::events(&args, context),
        Command::Ui(args) => return ui::ui(args, context),
        Command::Why(args) => return why::why(&args, context),
        Command::Context(Noun { verb }) => return contexts::perform(verb),
        Command::Lab(Noun { verb }) => return lab::perform(verb),
        Command::Internal(Noun { verb }) => return internal::perform(verb, context),
    };
    container::perform(of_container, context)
}

#[cfg(test)]
mod documents;
#[cfg(test)]
mod tests;
