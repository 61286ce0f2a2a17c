//! Projects, the services of compose files on this host: one file per verb.

mod build;
mod config;
mod cp;
mod create;
pub(crate) mod down;
mod events;
mod exec;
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
mod source;
mod start;
mod stats;
mod stop;
mod top;
mod unpause;
pub(crate) mod up;
mod version;
mod watch;

use clap::Subcommand;

use crate::context::Context;
use crate::failure::Outcome;
use source::ProjectArgs;

/// Run the services of compose files on this host
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose -f shop.yaml logs -f web")]
pub(crate) struct Args {
    #[command(flatten)]
    project: ProjectArgs,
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
    Top(top::Args),
    Stats(stats::Args),
    Events(events::Args),
    Watch(watch::Args),
    Build(build::Args),
    Pull(pull::Args),
    Push(push::Args),
    Images(list_images::Args),
    Config(config::Args),
    #[command(visible_alias = "list")]
    Ls(ls::Args),
    Version(version::Args),
}

pub(crate) fn perform(args: Args, context: &Context) -> Outcome {
    let project = &args.project;
    match args.command {
        ComposeCommand::Up(args) => up::up(args, project, context),
        ComposeCommand::Down(args) => down::down(args, project, context),
        ComposeCommand::Ps(args) => ps::list(&args, project, context),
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
        ComposeCommand::Top(args) => top::top(&args, project, context),
        ComposeCommand::Stats(args) => stats::stats(&args, project, context),
        ComposeCommand::Events(args) => events::events(&args, project, context),
        ComposeCommand::Watch(args) => watch::watch(&args, project, context),
        ComposeCommand::Build(args) => build::build(&args, project, context),
        ComposeCommand::Pull(args) => pull::pull(&args, project, context),
        ComposeCommand::Push(args) => push::push(&args, project, context),
        ComposeCommand::Images(args) => list_images::list(&args, project, context),
        ComposeCommand::Config(args) => config::config(&args, project),
        ComposeCommand::Ls(args) => ls::list(&args, context),
        ComposeCommand::Version(args) => version::version(&args),
    }
}
