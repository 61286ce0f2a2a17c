//! `minictl alert off`.

use super::store::ScopeArgs;
use crate::context::Context;
use crate::failure::{Outcome, print};

/// Switch alerts off, and remove their settings and the messages that were not delivered
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl alert off")]
pub(crate) struct Args {
    #[command(flatten)]
    scope: ScopeArgs,
}

pub(crate) fn off(args: &Args, context: &Context) -> Outcome {
    args.scope.open(context)?.remove()?;
    print("Alerts are off\n")?;
    Ok(0)
}
