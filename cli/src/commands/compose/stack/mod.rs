//! The verbs of `compose` for an application that is a stack, with the service names of its files.
//!
//! The patterns list every option, so that a new one does not compile until it works here or is
//! refused.

mod access;
mod cp;
mod deployed;

mod down;
mod env;
mod exec;
mod first;
mod information;
mod logs;
mod operation;
mod plan;
mod ps;
mod restart;
mod start;
mod stats;
mod stop;
mod top;
mod up;
pub(super) mod volumes;
mod wait;

use super::source::ProjectSource;
use crate::arguments::compose::ComposeCommand;
use crate::commands::stack::source::stored_variables;
use crate::failure::Outcome;
use crate::invocation::Invocation;
pub(super) use deployed::Stack;

/// Runs a verb on a stack, or says what to use instead.
pub(super) fn perform(
    command: ComposeCommand,
    stack: &Stack,
    source: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    use ComposeCommand as Verb;

    let stored = if stack.has_cluster {
        stored_variables(&stack.client, &stack.name)?
    } else {
        compose::Stored::default()
    };
    let source = &source.with_stored(stored)?;

    let instead = match command {
        Verb::Plan(_) if !stack.has_cluster => return first::plan(stack, source),
        Verb::Up(_) | Verb::Create(_) if !stack.has_cluster && source.args.dry_run => {
            return first::plan(stack, source).map(|_| 0);
        }
        Verb::Up(args) => return up::up(args, stack, source, invocation),
        Verb::Env(args) => return env::env(&args, stack, source, invocation),
        Verb::Down(args) => return down::down(args, stack, source),
        Verb::Create(args) => return up::create(args, stack, source, invocation),
        Verb::Start(args) => return start::start(args, stack, source),
        Verb::Stop(args) => return stop::stop(args, stack, source),
        Verb::Kill(args) => return stop::kill(args, stack, source),
        Verb::Pause(args) => return stop::pause(args, stack, source),
        Verb::Unpause(args) => return stop::unpause(args, stack, source),
        Verb::Rm(args) => return stop::remove(args, stack, source, invocation),
        Verb::Wait(args) => return wait::wait(args, stack),
        Verb::Port(args) => return information::port(args, stack),
        Verb::Images(args) => return information::images(args, stack),
        Verb::Events(args) => return information::events(args, stack, source, invocation),
        Verb::Volumes(args) => return volumes::show(args, stack),
        Verb::Ps(args) => return ps::list(args, stack, source),
        Verb::Logs(args) => return logs::logs(args, stack),
        Verb::Exec(args) => return exec::exec(args, stack, source, invocation),
        Verb::Run(args) => return exec::run(args, stack, source, invocation),
        Verb::Cp(args) => return cp::copy(&args, stack, invocation),
        Verb::Restart(args) => return restart::restart(args, stack, source),
        Verb::Scale(args) => return restart::scale(args, stack, source),
        Verb::Stats(args) => return stats::stats(args, stack),
        Verb::Top(args) => return top::top(args, stack),
        Verb::Plan(args) => return plan::plan(&args, stack, source, invocation),
        Verb::Adopt(_) => "there is nothing to move",
        Verb::Attach(_) => "use `minictl compose logs -f` or `minictl compose exec`",
        Verb::Commit(_) | Verb::Export(_) => "use `minictl compose cp`",
        Verb::Watch(_) => "run `minictl up -d` after a change",
        Verb::Build(_) | Verb::Pull(_) | Verb::Push(_) => "it needs no application",
        Verb::Config(_) | Verb::Ls(_) | Verb::Version(_) => "it needs no application",
    };
    Err(stack.unsupported("this command", instead))
}
