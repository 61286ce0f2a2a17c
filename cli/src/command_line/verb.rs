//! The verb that a command line means. Shortcuts such as `ps` and `up` are resolved here.

use super::{Command, Noun};
use crate::arguments::alert::AlertCommand;
use crate::arguments::builder::BuilderCommand;
use crate::arguments::compose::project::Settings;
use crate::arguments::compose::{ComposeArgs, ComposeCommand};
use crate::arguments::container::ContainerCommand;
use crate::arguments::everyday::{self, DebugArgs, MaintenanceCommand, PortForwardArgs};
use crate::arguments::follow::{FollowCommand, OutdatedArgs};
use crate::arguments::image::ImageCommand;
use crate::arguments::image::store::SearchArgs;
use crate::arguments::manifest::ManifestCommand;
use crate::arguments::network::NetworkCommand;
use crate::arguments::reach::Reach;
use crate::arguments::site::{RequestsArgs, SiteCommand};
use crate::arguments::standalone::{AdoptArgs, DockerSocketArgs, InspectArgs, UiArgs, WhyArgs};
use crate::arguments::system::{InstallArgs, SystemCommand, VersionArgs};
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

/// A verb with its arguments.
#[derive(Debug)]
pub(crate) enum Verb {
    Certificate(CertificateCommand),
    Cluster(ClusterCommand),
    Config(ConfigCommand),
    Context(ContextCommand),
    Key(KeyCommand),
    Node(NodeCommand),
    Secret(SecretCommand),
    Service(ServiceCommand),
    Stack(StackCommand),
    Deployments(deployments::Args),
    Rollback(rollback::Args),
    Completion(completion::Args),
    Install(InstallArgs),
    Login(login::Args),
    Logout(logout::Args),
    PortForward(PortForwardArgs),
    Host(HostVerb),
}

/// A verb whose code is only compiled for Linux.
#[derive(Debug)]
pub(crate) enum HostVerb {
    Alert(AlertCommand),
    Builder(BuilderCommand),
    Container(ContainerCommand),
    Follow(FollowCommand),
    Image(ImageCommand),
    Manifest(ManifestCommand),
    Network(NetworkCommand),
    Volume(VolumeCommand),
    System(SystemCommand),
    Compose(Box<ComposeArgs>),
    Adopt(AdoptArgs),
    DockerSocket(DockerSocketArgs),
    Inspect(InspectArgs),
    Outdated(OutdatedArgs),
    Requests(RequestsArgs),
    Site(SiteCommand),
    Search(SearchArgs),
    Ui(UiArgs),
    Version(VersionArgs),
    Why(WhyArgs),
    Debug(DebugArgs),
    PortForwardStep(PortForwardArgs),
    Maintenance(MaintenanceCommand),
    #[cfg(target_os = "linux")]
    Internal(InternalCommand),
    #[cfg(target_os = "linux")]
    Lab(LabCommand),
}

impl Verb {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        match self {
            Verb::Certificate(verb) => verb.reach(),
            // The other verbs of `cluster`, such as `leave`, are about the host that is named.
            Verb::Cluster(ClusterCommand::Status(_))
            | Verb::Config(_)
            | Verb::Key(_)
            | Verb::Node(_)
            | Verb::Secret(_)
            | Verb::Deployments(_)
            | Verb::Rollback(_) => Reach::cluster().on_any_manager(),
            Verb::Cluster(_) | Verb::PortForward(_) => Reach::cluster(),
            Verb::Service(verb) => verb.reach().on_any_manager(),
            Verb::Stack(verb) => verb.reach().on_any_manager(),
            Verb::Completion(_) | Verb::Context(_) | Verb::Login(_) | Verb::Logout(_) => {
                Reach::no_host()
            }
            Verb::Install(_) => Reach::this_machine(),
            Verb::Host(verb) => verb.reach(),
        }
    }
}

impl HostVerb {
    fn reach(&self) -> Reach {
        match self {
            HostVerb::Alert(verb) => verb.reach(),
            HostVerb::Builder(verb) => verb.reach(),
            HostVerb::Container(verb) if verb.may_mean_services() => verb.reach().naming_services(),
            HostVerb::Container(verb @ ContainerCommand::Ls(_)) => verb.reach().or_cluster(),
            HostVerb::Container(verb) => verb.reach(),
            HostVerb::Follow(verb) => verb.reach(),
            HostVerb::Image(verb) => verb.reach(),
            HostVerb::Manifest(verb) => verb.reach(),
            HostVerb::Network(verb) => verb.reach(),
            HostVerb::Volume(verb) => verb.reach(),
            HostVerb::System(verb @ SystemCommand::Doctor(_)) => verb.reach().on_any_manager(),
            HostVerb::System(verb) => verb.reach(),
            HostVerb::Compose(args) => args.reach(),
            HostVerb::Adopt(args) => args.reach(),
            HostVerb::DockerSocket(args) => args.reach(),
            HostVerb::Inspect(args) => args.reach(),
            HostVerb::Outdated(args) => args.reach(),
            HostVerb::Requests(args) => args.reach(),
            HostVerb::Site(verb) => verb.reach(),
            HostVerb::Search(args) => args.reach(),
            HostVerb::Ui(args) => args.reach().on_any_manager(),
            HostVerb::Version(args) => args.reach(),
            HostVerb::Why(args) => args.reach(),
            HostVerb::Debug(_) | HostVerb::PortForwardStep(_) => everyday::reach_of_session(),
            HostVerb::Maintenance(_) => Reach::host_or_cluster().naming_services(),
            #[cfg(target_os = "linux")]
            HostVerb::Internal(_) | HostVerb::Lab(_) => Reach::this_machine(),
        }
    }
}

impl From<Command> for Verb {
    fn from(command: Command) -> Verb {
        let container = |verb| Verb::Host(HostVerb::Container(verb));
        let image = |verb| Verb::Host(HostVerb::Image(verb));
        let system = |verb| Verb::Host(HostVerb::System(verb));
        let compose = |project, command| {
            let settings = Settings::default();
            Verb::Host(HostVerb::Compose(Box::new(ComposeArgs {
                project,
                settings,
                command,
            })))
        };
        match command {
            Command::Up(top) => compose(top.project, ComposeCommand::Up(top.args)),
            Command::Down(top) => compose(top.project, ComposeCommand::Down(top.args)),
            Command::Plan(top) => compose(top.project, ComposeCommand::Plan(top.args)),
            Command::Scale(top) => compose(top.project, ComposeCommand::Scale(top.args)),
            Command::Env(top) => compose(top.project, ComposeCommand::Env(top.args)),
            Command::Run(args) => container(ContainerCommand::Run(args)),
            Command::Create(args) => container(ContainerCommand::Create(args)),
            Command::Start(args) => container(ContainerCommand::Start(args)),
            Command::Stop(args) => container(ContainerCommand::Stop(args)),
            Command::Restart(args) => container(ContainerCommand::Restart(args)),
            Command::Kill(args) => container(ContainerCommand::Kill(args)),
            Command::Pause(args) => container(ContainerCommand::Pause(args)),
            Command::Unpause(args) => container(ContainerCommand::Unpause(args)),
            Command::Rm(args) => container(ContainerCommand::Rm(args)),
            Command::Rename(args) => container(ContainerCommand::Rename(args)),
            Command::Update(args) => container(ContainerCommand::Update(args)),
            Command::Ps(args) => container(ContainerCommand::Ls(args)),
            Command::Logs(args) => container(ContainerCommand::Logs(args)),
            Command::Exec(args) => container(ContainerCommand::Exec(args)),
            Command::Attach(args) => container(ContainerCommand::Attach(args)),
            Command::Wait(args) => container(ContainerCommand::Wait(args)),
            Command::Stats(args) => container(ContainerCommand::Stats(args)),
            Command::Top(args) => container(ContainerCommand::Top(args)),
            Command::Port(args) => container(ContainerCommand::Port(args)),
            Command::Cp(args) => container(ContainerCommand::Cp(args)),
            Command::Diff(args) => container(ContainerCommand::Diff(args)),
            Command::Export(args) => container(ContainerCommand::Export(args)),
            Command::Commit(args) => container(ContainerCommand::Commit(args)),
            Command::Import(args) => image(ImageCommand::Import(args)),
            Command::Build(args) => image(ImageCommand::Build(args)),
            Command::Pull(args) => image(ImageCommand::Pull(args)),
            Command::Push(args) => image(ImageCommand::Push(args)),
            Command::Tag(args) => image(ImageCommand::Tag(args)),
            Command::History(args) => image(ImageCommand::History(args)),
            Command::Save(args) => image(ImageCommand::Save(args)),
            Command::Load(args) => image(ImageCommand::Load(args)),
            Command::Images(args) => image(ImageCommand::Ls(args)),
            Command::Rmi(args) => image(ImageCommand::Rm(args)),
            Command::Doctor(args) => system(SystemCommand::Doctor(args)),
            Command::Events(args) => system(SystemCommand::Events(args)),
            Command::Info(args) => system(SystemCommand::Info(args)),
            Command::System(Noun {
                verb: SystemCommand::Install(args),
            }) => Verb::Install(args),
            Command::System(Noun { verb }) => system(verb),
            Command::Alert(Noun { verb }) => Verb::Host(HostVerb::Alert(verb)),
            Command::Builder(Noun { verb }) => Verb::Host(HostVerb::Builder(verb)),
            Command::Container(Noun { verb }) => Verb::Host(HostVerb::Container(verb)),
            Command::Follow(Noun { verb }) => Verb::Host(HostVerb::Follow(verb)),
            Command::Image(Noun { verb }) => Verb::Host(HostVerb::Image(verb)),
            Command::Manifest(Noun { verb }) => Verb::Host(HostVerb::Manifest(verb)),
            Command::Network(Noun { verb }) => Verb::Host(HostVerb::Network(verb)),
            Command::Volume(Noun { verb }) => Verb::Host(HostVerb::Volume(verb)),
            Command::Compose(args) => Verb::Host(HostVerb::Compose(args)),
            Command::Adopt(args) => Verb::Host(HostVerb::Adopt(args)),
            Command::DockerSocket(args) => Verb::Host(HostVerb::DockerSocket(args)),
            Command::Inspect(args) => Verb::Host(HostVerb::Inspect(args)),
            Command::Outdated(args) => Verb::Host(HostVerb::Outdated(args)),
            Command::Requests(args) => Verb::Host(HostVerb::Requests(args)),
            Command::Site(Noun { verb }) => Verb::Host(HostVerb::Site(verb)),
            Command::Search(args) => Verb::Host(HostVerb::Search(args)),
            Command::Ui(args) => Verb::Host(HostVerb::Ui(args)),
            Command::Version(args) => Verb::Host(HostVerb::Version(args)),
            Command::Why(args) => Verb::Host(HostVerb::Why(args)),
            Command::Debug(args) => Verb::Host(HostVerb::Debug(args)),
            Command::PortForward(args) if args.internal_step.is_some() => {
                Verb::Host(HostVerb::PortForwardStep(args))
            }
            Command::PortForward(args) => Verb::PortForward(args),
            Command::Maintenance(Noun { verb }) => Verb::Host(HostVerb::Maintenance(verb)),
            #[cfg(target_os = "linux")]
            Command::Internal(Noun { verb }) => Verb::Host(HostVerb::Internal(verb)),
            #[cfg(target_os = "linux")]
            Command::Lab(Noun { verb }) => Verb::Host(HostVerb::Lab(verb)),
            Command::Certificate(Noun { verb }) => Verb::Certificate(verb),
            Command::Cluster(Noun { verb }) => Verb::Cluster(verb),
            Command::Config(Noun { verb }) => Verb::Config(verb),
            Command::Context(Noun { verb }) => Verb::Context(verb),
            Command::Key(Noun { verb }) => Verb::Key(verb),
            Command::Node(Noun { verb }) => Verb::Node(verb),
            Command::Secret(Noun { verb }) => Verb::Secret(verb),
            Command::Service(Noun { verb }) => Verb::Service(verb),
            Command::Stack(Noun { verb }) => Verb::Stack(verb),
            Command::Deployments(args) => Verb::Deployments(args),
            Command::Rollback(args) => Verb::Rollback(args),
            Command::Completion(args) => Verb::Completion(args),
            Command::Login(args) => Verb::Login(args),
            Command::Logout(args) => Verb::Logout(args),
        }
    }
}
