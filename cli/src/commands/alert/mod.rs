//! `minictl alert ...`: one file per verb.

mod ack;
mod off;
mod set;
mod status;
mod test;

use crate::arguments::alert::AlertCommand;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn perform(command: AlertCommand, invocation: &Invocation) -> Outcome {
    match command {
        AlertCommand::Ack(args) => ack::ack(&args, invocation),
        AlertCommand::Off => off::off(invocation),
        AlertCommand::Set(args) => set::set(&args, invocation),
        AlertCommand::Status => status::status(invocation),
        AlertCommand::Test => test::test(invocation),
    }
}
