//! `minictl key rm`.

use api::v1::RemoveKeyRequest;

use crate::failure::{Outcome, for_each, print};
use crate::invocation::Invocation;

/// Revoke deploy keys
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl key rm ci")]
pub(crate) struct Args {
    /// Names of the keys
    #[arg(required = true, value_name = "KEY")]
    keys: Vec<String>,
}

pub(crate) fn remove(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    for_each(&args.keys, |name| {
        let request = RemoveKeyRequest {
            name: name.to_owned(),
        };
        client.remove_key(request)?;
        print(&format!("{name}\n"))
    })
}
