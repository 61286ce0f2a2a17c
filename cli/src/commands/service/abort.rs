//! `minictl service abort`.

use api::v1::AbortServiceRequest;

use super::requests::WaitArgs;
use super::rollback;
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Abort the current update of a service and roll it back
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl service abort web")]
pub(crate) struct Args {
    #[command(flatten)]
    wait: WaitArgs,
    /// Name or ID
    #[arg(value_name = "SERVICE")]
    service: String,
}

/// Begins it, and stays until it is done.
pub(crate) fn abort(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    let request = AbortServiceRequest {
        service: args.service.clone(),
    };
    let reply = client.abort_service(request)?;
    rollback::stay_until_returned(&client, &args.service, reply, args.wait)
}
