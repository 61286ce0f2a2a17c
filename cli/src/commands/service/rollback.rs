//! `minictl service rollback`.

use api::v1::{RollbackServiceRequest, ServiceReply};
use client::Client;
use console::warn;
use waiting::report;

use super::requests::{ChangedService, WaitArgs};
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

/// Roll a service back to its previous configuration
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl service rollback web")]
pub(crate) struct Args {
    #[command(flatten)]
    wait: WaitArgs,
    /// Name or ID
    #[arg(value_name = "SERVICE")]
    service: String,
}

/// Begins it, and stays until it is done.
pub(crate) fn roll_back(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    return_to_previous(&client, &args.service, args.wait)
}

/// The same for `service update --rollback`.
pub(super) fn return_to_previous(client: &Client, name: &str, wait: WaitArgs) -> Outcome {
    let request = RollbackServiceRequest {
        service: name.to_owned(),
        version: 0,
    };
    let reply = client.rollback_service(request)?;
    stay_until_returned(client, name, reply, wait)
}

/// Waits until a service has returned to its previous revision.
pub(super) fn stay_until_returned(
    client: &Client,
    name: &str,
    reply: ServiceReply,
    wait: WaitArgs,
) -> Outcome {
    reply.warnings.iter().for_each(|warning| warn(warning));
    print(&format!("{name}\n"))?;
    let view = reply.service.unwrap_or_default();
    let begun = ChangedService {
        service: view.service.unwrap_or_default(),
        before: None,
    };
    let ended = wait.with(client, &begun)?;
    Ok(report(
        &format!("rollback of service {name}"),
        "the rollback",
        &ended,
    ))
}
