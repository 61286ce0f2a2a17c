//! `minictl certificate root`.

use super::scope::ScopeArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

/// Print the root certificate that clients need for names such as app.localhost
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl certificate root > root.pem")]
pub(crate) struct Args {
    #[command(flatten)]
    scope: ScopeArgs,
}

pub(crate) fn root(args: &Args, invocation: &Invocation) -> Outcome {
    let root = args
        .scope
        .with(invocation, |scope| scope.ask(Default::default()))?
        .root_pem;
    if root.is_empty() {
        return Err(Failure::new(
            "there is no root certificate yet; it is created with the first site that needs it. In a cluster, run this command on a manager",
        ));
    }
    print(&root)?;
    Ok(0)
}
