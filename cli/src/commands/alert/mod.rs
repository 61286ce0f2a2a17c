//! `minictl alert ...`: one file per verb.

mod ack;
mod check;
mod off;
mod scope;
mod set;
mod status;
mod test;

use crate::arguments::alert::AlertCommand;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) use check::check_host;
pub(crate) use set::copy_to_cluster;

pub(crate) fn perform(command: AlertCommand, invocation: &Invocation) -> Outcome {
    match command {
        AlertCommand::Ack(args) => ack::ack(&args, invocation),
        AlertCommand::Check(args) => check::check(&args, invocation),
        AlertCommand::Off(args) => off::off(&args, invocation),
        AlertCommand::Set(args) => set::set(&args, invocation),
        AlertCommand::Status(args) => status::status(&args, invocation),
        AlertCommand::Test(args) => test::test(&args, invocation),
    }
}
