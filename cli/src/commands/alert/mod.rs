//! `minictl alert ...`: one file per verb.
//!
//! [`check`] runs regularly: on the leader of a cluster from `minid`, and on one host from a timer.
//! It gives the findings of `doctor` to the [`tracker`], which queues notices. These are put into
//! the [`store`] before they are sent, and removed after the [`webhook`] has accepted them.

mod ack;
mod check;
mod delivery;
mod message;
mod off;
mod set;
mod status;
pub(crate) mod store;
mod test;
mod tracker;
mod webhook;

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
