//! `minictl service promote`.

use api::v1::PromoteServiceRequest;
use console::warn;
use waiting::report;

use super::requests::{ChangedService, WaitArgs};
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

/// Continue an update after its canary tasks
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example:
  minictl service update -d --canary replicas=1 --image blog-app:v2 web
  minictl service promote web")]
pub(crate) struct Args {
    #[command(flatten)]
    wait: WaitArgs,
    /// Name or ID
    #[arg(value_name = "SERVICE")]
    service: String,
}

/// Promotes the canaries and waits for the other tasks.
pub(crate) fn promote(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    let request = PromoteServiceRequest {
        service: args.service.clone(),
    };
    let reply = client.promote_service(request)?;
    reply.warnings.iter().for_each(|warning| warn(warning));
    print(&format!("{}\n", args.service))?;
    let view = reply.service.unwrap_or_default();
    let begun = ChangedService {
        service: view.service.unwrap_or_default(),
        before: None,
    };
    let ended = args.wait.with(&client, &begun)?;
    let what = format!("update of service {}", args.service);
    Ok(report(&what, "the update", &ended))
}
