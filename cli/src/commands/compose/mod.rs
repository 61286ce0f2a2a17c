//! The application of compose files. A project of this host has one file for each verb here, and
//! `stack/` has the same verbs for a stack.

mod adopt;
mod application;
mod attach;
mod build;
pub(crate) mod build_images;
pub(crate) mod by_name;
mod commit;
mod config;
mod cp;
mod create;
pub(crate) mod debug;
mod down;
mod events;
mod exec;
mod export;
mod follow;
pub(crate) mod images;
mod kill;
mod list_images;
mod logs;
mod ls;
pub(crate) mod maintenance;
mod operands;
mod pause;
mod plan;
mod port;
pub(crate) mod port_forward;
mod printer;
mod ps;
mod pull;
mod push;
mod remote_files;
mod replica;
mod restart;
mod rm;
mod run;
mod scale;
mod settings;
mod source;
mod stack;
mod start;
mod stats;
mod stop;
mod top;
mod unpause;
mod up;
mod version;
mod volumes;
mod wait;
mod watch;

use crate::arguments::compose::project::{Progress, ProjectArgs};
use crate::arguments::compose::{ComposeArgs, ComposeCommand};
use crate::commands::stack::source::stored_variables;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;
use application::{Application, IfMissing, needs_stack};
use source::ProjectSource;
pub(crate) use stack::volumes::remove_everywhere;

impl ComposeCommand {
    /// Whether it follows `--dry-run`, or changes nothing anyway.
    fn has_dry_run(&self) -> bool {
        match self {
            Self::Up(_) | Self::Create(_) | Self::Down(_) | Self::Pull(_) | Self::Build(_) => true,
            Self::Stop(_) | Self::Kill(_) | Self::Rm(_) => true,
            _ => self.changes_nothing(),
        }
    }

    fn changes_nothing(&self) -> bool {
        match self {
            Self::Ps(_) | Self::Logs(_) | Self::Port(_) | Self::Top(_) | Self::Stats(_) => true,
            Self::Events(_) | Self::Images(_) | Self::Volumes(_) | Self::Ls(_) => true,
            Self::Plan(_) | Self::Version(_) => true,
            Self::Adopt(args) => !args.apply && !args.undo,
            Self::Config(args) => args.output.is_none(),
            _ => false,
        }
    }

    /// Returns `None` for a verb that acts on files and images, and on no application.
    fn if_missing(&self) -> Option<IfMissing> {
        match self {
            Self::Build(_) | Self::Pull(_) | Self::Push(_) => None,
            Self::Config(_) | Self::Ls(_) | Self::Version(_) => None,
            // For a while, its application is both a project and a stack.
            Self::Adopt(_) => None,
            Self::Watch(_) => Some(IfMissing::CreatesProject),
            Self::Up(args) if args.needs_project() => Some(IfMissing::CreatesProject),
            Self::Up(_)
            | Self::Create(_)
            | Self::Run(_)
            | Self::Env(_)
            | Self::Scale(_)
            | Self::Plan(_) => Some(IfMissing::Creates),
            _ => Some(IfMissing::FindsNothing),
        }
    }
}

/// Returns the name of the application in the working directory if that is a stack.
pub(crate) fn stack_here(invocation: &Invocation) -> Result<Option<String>, Failure> {
    let source = ProjectSource::new(ProjectArgs::default(), &invocation.caller);
    match application::find(&source, IfMissing::FindsNothing, invocation)? {
        Application::Stack(_) => source.name().map(Some),
        Application::Project => Ok(None),
    }
}

pub(crate) fn perform(mut args: ComposeArgs, invocation: &Invocation) -> Outcome {
    let has_files = !args.project.files.is_empty();
    operands::shorten(
        &mut args.command,
        &mut args.project.project_name,
        |name, known| {
            // The services of files that were named go before Swarm's spellings.
            if has_files && !name.contains('/') {
                Ok(None)
            } else {
                by_name::qualified(name, known, invocation)
            }
        },
    )?;
    let project = &ProjectSource::new(args.project, &invocation.caller);
    if project.args.dry_run && !args.command.has_dry_run() {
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
    run_verb(args.command, project, invocation)
}

/// The verbs for files and images must read the files of a stack as its `up` does.
fn with_variables_of_stack(
    command: &ComposeCommand,
    project: &ProjectSource,
    invocation: &Invocation,
) -> Result<Option<ProjectSource>, Failure> {
    use ComposeCommand::{Build, Config, Pull, Push};

    let reads_files = matches!(command, Build(_) | Pull(_) | Push(_) | Config(_));
    if !reads_files || project.args.local || !invocation.is_local() || !invocation.is_server() {
        return Ok(None);
    }
    // Without a name, the verb fails with a better message, or needs none.
    let name = project.name().ok();
    let Some(name) = name.filter(|name| invocation.lists_stack(name)) else {
        return Ok(None);
    };

    let stored = stored_variables(&invocation.client()?, &name).map_err(|failure| {
        failure.with_advice("to go on without the variables of `minictl env`, add --local")
    })?;
    project.with_stored(stored).map(Some)
}

fn run_verb(command: ComposeCommand, project: &ProjectSource, invocation: &Invocation) -> Outcome {
    if let Some(if_missing) = command.if_missing() {
        if !command.changes_nothing() {
            adopt::refuse_unfinished(project, invocation)?;
        }
        if let Application::Stack(stack) = application::find(project, if_missing, invocation)? {
            return stack::perform(command, &stack, project, invocation);
        }
    }

    let of_stack = with_variables_of_stack(&command, project, invocation)?;
    let project = of_stack.as_ref().unwrap_or(project);
    match command {
        ComposeCommand::Up(args) => up::up(args, project, invocation),
        ComposeCommand::Down(args) => down::down(args, project, invocation),
        ComposeCommand::Ps(args) => ps::list(args, project, invocation),
        ComposeCommand::Logs(args) => logs::logs(&args, project, invocation),
        ComposeCommand::Exec(args) => exec::exec(args, project, invocation),
        ComposeCommand::Run(args) => run::run(args, project, invocation),
        ComposeCommand::Restart(args) => restart::restart(&args, project, invocation),
        ComposeCommand::Plan(args) => plan::plan(&args, project, invocation),
        ComposeCommand::Env(_) => Err(needs_stack("`env`", project)),
        ComposeCommand::Adopt(args) => adopt::adopt(&args, project, invocation),
        ComposeCommand::Stop(args) => stop::stop(&args, project, invocation),
        ComposeCommand::Start(args) => start::start(&args, project, invocation),
        ComposeCommand::Create(args) => create::create(&args, project, invocation),
        ComposeCommand::Scale(args) => scale::scale(&args, project, invocation),
        ComposeCommand::Kill(args) => kill::kill(&args, project, invocation),
        ComposeCommand::Pause(args) => pause::pause(&args, project, invocation),
        ComposeCommand::Unpause(args) => unpause::unpause(&args, project, invocation),
        ComposeCommand::Rm(args) => rm::remove(&args, project, invocation),
        ComposeCommand::Port(args) => port::port(&args, project, invocation),
        ComposeCommand::Cp(args) => cp::copy(&args, project, invocation),
        ComposeCommand::Attach(args) => attach::attach(args, project, invocation),
        ComposeCommand::Wait(args) => wait::wait(&args, project, invocation),
        ComposeCommand::Commit(args) => commit::commit(args, project, invocation),
        ComposeCommand::Export(args) => export::export(args, project, invocation),
        ComposeCommand::Volumes(args) => volumes::list(&args, project, invocation),
        ComposeCommand::Top(args) => top::top(&args, project, invocation),
        ComposeCommand::Stats(args) => stats::stats(&args, project, invocation),
        ComposeCommand::Events(args) => events::events(&args, project, invocation),
        ComposeCommand::Watch(args) => watch::watch(&args, project, invocation),
        ComposeCommand::Build(args) => build::build(&args, project, invocation),
        ComposeCommand::Pull(args) => pull::pull(&args, project, invocation),
        ComposeCommand::Push(args) => push::push(&args, project, invocation),
        ComposeCommand::Images(args) => list_images::list(&args, project, invocation),
        ComposeCommand::Config(args) => config::config(&args, project, invocation),
        ComposeCommand::Ls(args) => ls::list(&args, invocation),
        ComposeCommand::Version(args) => version::version(&args),
    }
}
