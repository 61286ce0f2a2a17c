//! `minictl alert ...`: one file per verb.
//!
//! [`check`] runs regularly: on the leader of a cluster from `minid`, and on one host from a timer.
//! It gives the findings of `doctor` to the [`tracker`], which queues notices. These are put into
//! the [`store`] before they are sent, and removed after the [`webhook`] has accepted them.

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

use clap::Subcommand;

use crate::context::Context;
use crate::failure::Outcome;

pub(crate) use check::check_host;

/// Send the problems that `doctor` finds to a webhook: in a cluster those of its nodes and
/// services, otherwise this host's
#[derive(Debug, Subcommand)]
pub(crate) enum AlertCommand {
    Check(check::Args),
    Off(off::Args),
    Set(set::Args),
    Status(status::Args),
    Test(test::Args),
}

pub(crate) fn perform(command: AlertCommand, context: &Context) -> Outcome {
    match command {
        AlertCommand::Check(args) => check::check(&args, context),
        AlertCommand::Off(args) => off::off(&args, context),
        AlertCommand::Set(args) => set::set(&args, context),
        AlertCommand::Status(args) => status::status(&args, context),
        AlertCommand::Test(args) => test::test(&args, context),
    }
}
