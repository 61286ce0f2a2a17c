//! The complete `minictl`, which can also act on the host where it runs.

mod deploy_commit;
mod host;

use std::process::ExitCode;

use crate::command_line::{Command, CommandLine, Noun};
use crate::commands::internal::InternalCommand;
use crate::failure::Outcome;
use crate::invocation::Invocation;
use crate::{commands, dispatch};
use host::Linux;

/// Runs the program `minictl`.
pub fn main() -> ExitCode {
    sys::name_service::use_built_in_sources();
    dispatch::main(perform)
}

fn perform(line: CommandLine) -> Outcome {
    let args = match &line.command {
        Command::Internal(Noun {
            verb: InternalCommand::Forwarded(args),
        }) => args,
        Command::Internal(Noun {
            verb: InternalCommand::DeployCommit,
        }) => return deploy_commit::deploy(line.global),
        Command::Internal(Noun {
            verb: InternalCommand::ReadCommit,
        }) => return deploy_commit::reader::read(),
        _ => return dispatch::typed_here(line, Some(&Linux)),
    };

    let (caller, words) = args.receive()?;
    Ok(dispatch::run(words, |line| {
        console::debug_log::start(line.global.debug);

        // This is the host that the command line names.
        let invocation = Invocation::new(line.global, None, Some(&Linux), caller);
        commands::perform(line.command.into(), &invocation)
    }))
}
