//! `minictl secret rm`.

use api::v1::RemoveSecretRequest;

use crate::failure::{Outcome, for_each, print};
use crate::invocation::Invocation;

/// Remove secrets
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl secret rm db_password")]
pub(crate) struct Args {
    /// Names or IDs
    #[arg(required = true, value_name = "SECRET")]
    secrets: Vec<String>,
}

pub(crate) fn remove(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    for_each(&args.secrets, |name| {
        let request = RemoveSecretRequest {
            secret: name.to_owned(),
        };
        client.remove_secret(request)?;
        print(&format!("{name}\n"))
    })
}
