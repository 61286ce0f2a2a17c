//! `minictl service approve`.

use api::v1::ApproveServiceRequest;
use console::warn;
use waiting::report;

use super::requests::{ChangedService, WaitArgs};
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

/// Approve the canary tasks of an update, or a changed front page
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example:
  minictl service update -d --canary replicas=1 --image blog-app:v2 web
  minictl service approve web")]
pub(crate) struct Args {
    #[command(flatten)]
    wait: WaitArgs,
    /// Take the front page that is reported as a problem for the usual one
    #[arg(long)]
    page: bool,
    /// Name or ID
    #[arg(value_name = "SERVICE")]
    service: String,
}

/// Approves the canaries and waits for the other tasks.
pub(crate) fn approve(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    let request = ApproveServiceRequest {
        service: args.service.clone(),
        page: args.page,
    };
    let reply = client.approve_service(request)?;
    reply.warnings.iter().for_each(|warning| warn(warning));
    if args.page {
        print(&format!(
            "The current front page of {} is its usual one now\n",
            args.service
        ))?;
        return Ok(0);
    }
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
