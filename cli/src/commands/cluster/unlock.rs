//! `minictl cluster unlock`.

use api::v1::UnlockRequest;

use crate::failure::Outcome;
use crate::invocation::Invocation;
use crate::terminal::prompt::hidden;

/// Unlock this manager; the key is read from standard input
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl cluster unlock")]
pub(crate) struct Args {}

/// Unlocks it.
pub(crate) fn unlock(_: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    let key = hidden("Please enter unlock key: ")?.trim().to_owned();
    client.unlock(UnlockRequest { key })?;
    Ok(0)
}
