//! `minictl key rm`.

use api::v1::RemoveKeyRequest;

use crate::context::Context;
use crate::failure::{Outcome, for_each, print};
use crate::remote::Client;

/// Revoke deploy keys
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl key rm ci")]
pub(crate) struct Args {
    /// Names of the keys
    #[arg(required = true, value_name = "KEY")]
    keys: Vec<String>,
}

pub(crate) fn remove(args: &Args, context: &Context) -> Outcome {
    let client = Client::of(context)?;
    for_each(&args.keys, |name| {
        let request = RemoveKeyRequest {
            name: name.to_owned(),
        };
        client.call(request, |channel, request| async move {
            api::control(channel).remove_key(request).await
        })?;
        print(&format!("{name}\n"))
    })
}
