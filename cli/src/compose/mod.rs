//! Projects, the services of compose files on this host: one file per verb.

mod attach;
mod build;
mod commit;
mod config;
mod cp;
mod create;
pub(crate) mod down;
mod events;
mod exec;
mod export;
mod follow;
pub(crate) mod images;
mod kill;
mod list_images;
mod logs;
mod ls;
mod pause;
mod port;
mod printer;
mod ps;
mod pull;
mod push;
mod restart;
mod rm;
mod run;
mod scale;
mod settings;
mod source;
mod start;
mod stats;
mod stop;
mod top;
mod unpause;
pub(crate) mod up;
mod uploads;
mod version;
mod volumes;
mod wait;
mod watch;

use clap::Subcommand;

use crate::context::Context;
use crate::failure::{Failure, Outcome};
use settings::{Progress, Settings};
use source::ProjectArgs;

/// Run the services of compose files on this host
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose -f shop.yaml logs -f web")]
pub(crate) struct Args {
    #[command(flatten)]
    project: ProjectArgs,
    #[command(flatten)]
    settings: Settings,
    #[command(subcommand)]
    command: ComposeCommand,
}

/// `minictl compose ...`
#[derive(Debug, Subcommand)]
enum ComposeCommand {
    Up(up::Args),
    Down(down::Args),
    Ps(ps::Args),
    Logs(logs::Args),
    Exec(exec::Args),
    Run(run::Args),
    Restart(restart::Args),
    Stop(stop::Args),
    Start(start::Args),
    Create(create::Args),
    Scale(scale::Args),
    Kill(kill::Args),
    Pause(pause::Args),
    Unpause(unpause::Args),
    Rm(rm::Args),
    Port(port::Args),
    Cp(cp::Args),
    Attach(attach::Args),
    Wait(wait::Args),
    Commit(commit::Args),
    Export(export::Args),
    Top(top::Args),
    Stats(stats::Args),
    Events(events::Args),
    Watch(watch::Args),
    Build(build::Args),
    Pull(pull::Args),
    Push(push::Args),
    Images(list_images::Args),
    Volumes(volumes::Args),
    Config(config::Args),
    #[command(visible_alias = "list")]
    Ls(ls::Args),
    #[command(short_flag_alias = 'v', long_flag_alias = "version")]
    Version(version::Args),
}

impl ComposeCommand {
    /// Whether it follows `--dry-run`, or changes nothing anyway.
    fn has_dry_run(&self) -> bool {
        match self {
            Self::Up(_) | Self::Create(_) | Self::Down(_) | Self::Pull(_) | Self::Build(_) => true,
            Self::Stop(_) | Self::Kill(_) | Self::Rm(_) => true,
            Self::Ps(_) | Self::Logs(_) | Self::Port(_) | Self::Top(_) | Self::Stats(_) => true,
            Self::Events(_) | Self::Images(_) | Self::Volumes(_) | Self::Ls(_) => true,
            Self::Version(_) => true,
            Self::Config(args) => args.output.is_none(),
            _ => false,
        }
    }
}

pub(crate) fn perform(mut args: Args, context: &Context) -> Outcome {
    let project = &args.project;
    if project.dry_run && !args.command.has_dry_run() {
        return Err(Failure::new(
            "this command can't be simulated, so nothing was done; --dry-run works with up, create, down, stop, kill, rm, pull and build",
        ));
    }
    match &args.command {
        ComposeCommand::Run(run) if run.quiet => args.settings.progress = Progress::Quiet,
        ComposeCommand::Build(build) if let Some(mode) = build.progress => {
            args.settings.progress = mode
        }
        _ => {}
    }
    args.settings.apply();
    match args.command {
        ComposeCommand::Up(args) => up::up(args, project, context),
        ComposeCommand::Down(args) => down::down(args, project, context),
        ComposeCommand::Ps(args) => ps::list(args, project, context),
        ComposeCommand::Logs(args) => logs::logs(&args, project, context),
        ComposeCommand::Exec(args) => exec::exec(args, project, context),
        ComposeCommand::Run(args) => run::run(args, project, context),
        ComposeCommand::Restart(args) => restart::restart(&args, project, context),
        ComposeCommand::Stop(args) => stop::stop(&args, project, context),
        ComposeCommand::Start(args) => start::start(&args, project, context),
        ComposeCommand::Create(args) => create::create(&args, project, context),
        ComposeCommand::Scale(args) => scale::scale(&args, project, context),
        ComposeCommand::Kill(args) => kill::kill(&args, project, context),
        ComposeCommand::Pause(args) => pause::pause(&args, project, context),
        ComposeCommand::Unpause(args) => unpause::unpause(&args, project, context),
        ComposeCommand::Rm(args) => rm::remove(&args, project, context),
        ComposeCommand::Port(args) => port::port(&args, project, context),
        ComposeCommand::Cp(args) => cp::copy(&args, project, context),
        ComposeCommand::Attach(args) => attach::attach(args, project, context),
        ComposeCommand::Wait(args) => wait::wait(&args, project, context),
        ComposeCommand::Commit(args) => commit::commit(args, project, context),
        ComposeCommand::Export(args) => export::export(args, project, context),
        ComposeCommand::Volumes(args) => volumes::list(&args, project, context),
        ComposeCommand::Top(args) => top::top(&args, project, context),
        ComposeCommand::Stats(args) => stats::stats(&args, project, context),
        ComposeCommand::Events(args) => events::events(&args, project, context),
        ComposeCommand::Watch(args) => watch::watch(&args, project, context),
        ComposeCommand::Build(args) => build::build(&args, project, context),
        ComposeCommand::Pull(args) => pull::pull(&args, project, context),
        ComposeCommand::Push(args) => push::push(&args, project, context),
        ComposeCommand::Images(args) => list_images::list(&args, project, context),
        ComposeCommand::Config(args) => config::config(&args, project, context),
        ComposeCommand::Ls(args) => ls::list(&args, context),
        ComposeCommand::Version(args) => version::version(&args),
    }
}
