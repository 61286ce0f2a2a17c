//! `minictl service cancel`.

use api::v1::CancelServiceRequest;

use super::requests::WaitArgs;
use super::rollback;
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Cancel the current update of a service and roll it back
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl service cancel web")]
pub(crate) struct Args {
    #[command(flatten)]
    wait: WaitArgs,
    /// Name or ID
    #[arg(value_name = "SERVICE")]
    service: String,
}

/// Begins it, and stays until it is done.
pub(crate) fn cancel(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    let request = CancelServiceRequest {
        service: args.service.clone(),
    };
    let reply = client.cancel_service(request)?;
    rollback::stay_until_returned(&client, &args.service, reply, args.wait)
}
