//! `minictl service rm`.

use api::v1::RemoveServiceRequest;
use console::warn;
use waiting::{Target, WaitOutcome, report};

use super::requests::{WaitArgs, get};
use crate::failure::{Outcome, for_each, print};
use crate::invocation::Invocation;

/// Remove services and wait until their tasks have ended
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl service rm web
  minictl service rm --detach web db")]
pub(crate) struct Args {
    #[command(flatten)]
    wait: WaitArgs,
    /// Names or IDs
    #[arg(required = true, value_name = "SERVICE")]
    services: Vec<String>,
}

/// Removes all services, then waits until they are gone.
pub(crate) fn remove(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    let mut going = Vec::new();
    let mut code = for_each(&args.services, |name| {
        // By its id: another one of that name may be created meanwhile.
        let (service, _) = get(&client, name)?;
        let request = RemoveServiceRequest {
            service: service.id.clone(),
        };
        let reply = client.remove_service(request)?;
        reply.warnings.iter().for_each(|warning| warn(warning));
        going.push((service.id, name.to_owned()));
        print(&format!("{name}\n"))
    })?;
    for (id, name) in going {
        let what = format!("removal of service {name}");
        let ended = args
            .wait
            .until(&client, &Target::ServiceRemoval { id, name })?;
        code = code.max(report(&what, "the removal", &ended));
        if matches!(ended, WaitOutcome::Interrupted) {
            break;
        }
    }
    Ok(code)
}
