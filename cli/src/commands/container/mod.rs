//! Containers: one file per verb.

pub(crate) mod attach;
pub(crate) mod commit;
pub(crate) mod cp;
pub(crate) mod create;
pub(crate) mod debug;
pub(crate) mod diff;
mod each;
pub(crate) mod exec;
pub(crate) mod export;
pub(crate) mod foreground;
pub(crate) mod inspect;
pub(crate) mod kill;
pub(crate) mod logs;
pub(crate) mod pause;
pub(crate) mod port;
pub(crate) mod prune;
pub(crate) mod ps;
pub(crate) mod rename;
pub(crate) mod request;
pub(crate) mod restart;
pub(crate) mod rm;
pub(crate) mod run;
#[cfg(test)]
pub(crate) mod sample;
pub(crate) mod start;
pub(crate) mod stats;
mod stats_history;
pub(crate) mod stop;
pub(crate) mod suggest;
pub(crate) mod top;
pub(crate) mod unpause;
pub(crate) mod update;
pub(crate) mod view;
pub(crate) mod wait;

use crate::arguments::container::ContainerCommand;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn perform(command: ContainerCommand, invocation: &Invocation) -> Outcome {
    match command {
        ContainerCommand::Run(args) => run::run(*args, invocation),
        ContainerCommand::Create(args) => create::create(*args, invocation),
        ContainerCommand::Start(args) => start::start(args, invocation),
        ContainerCommand::Stop(args) => stop::stop(args, invocation),
        ContainerCommand::Restart(args) => restart::restart(args, invocation),
        ContainerCommand::Kill(args) => kill::kill(args, invocation),
        ContainerCommand::Pause(args) => pause::pause(args, invocation),
        ContainerCommand::Unpause(args) => unpause::unpause(args, invocation),
        ContainerCommand::Rm(args) => rm::remove(args, invocation),
        ContainerCommand::Rename(args) => rename::rename(args, invocation),
        ContainerCommand::Update(args) => update::update(args, invocation),
        ContainerCommand::Ls(args) => ps::list(args, invocation),
        ContainerCommand::Logs(args) => logs::logs(args, invocation),
        ContainerCommand::Exec(args) => exec::exec(args, invocation),
        ContainerCommand::Attach(args) => attach::attach(args, invocation),
        ContainerCommand::Wait(args) => wait::wait(args, invocation),
        ContainerCommand::Inspect(args) => inspect::inspect(args, invocation),
        ContainerCommand::Stats(args) => stats::stats(args, invocation),
        ContainerCommand::Top(args) => top::top(args, invocation),
        ContainerCommand::Port(args) => port::port(args, invocation),
        ContainerCommand::Cp(args) => cp::copy(args, invocation),
        ContainerCommand::Diff(args) => diff::diff(args, invocation),
        ContainerCommand::Export(args) => export::export(args, invocation),
        ContainerCommand::Commit(args) => commit::commit(args, invocation),
        ContainerCommand::Prune(args) => prune::prune(args, invocation),
    }
}
