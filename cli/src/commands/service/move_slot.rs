//! `minictl service move`.

use api::v1::{ListServicesRequest, MoveServiceRequest};
use console::warn;
use model::Service;
use waiting::report;

use super::requests::{ChangedService, WaitArgs};
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

/// Run a task on another node than the one that has its data
///
/// A task that writes to a volume or a bind mount runs only on the node that has that data. This
/// command gives it another node. Nothing is copied or deleted: the task uses the volumes and
/// directories that the new node has under the same names, and starts empty if there are none.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl service move --without-data shop/db node3
  minictl service move --without-data queue.2 node1")]
pub(crate) struct Args {
    /// Confirm that the data stays on the old node
    #[arg(long)]
    without_data: bool,
    /// Give up only this volume or path, and keep the rest for a restore
    #[arg(long, value_name = "DATA")]
    only: Vec<String>,
    #[command(flatten)]
    wait: WaitArgs,
    /// Name or ID of the service, with the number of the slot if it has several
    #[arg(value_name = "SERVICE[.SLOT]")]
    service: String,
    /// Name or ID of the new node
    #[arg(value_name = "NODE")]
    node: String,
}

/// Moves the slot and waits until its task runs on the new node, and the undone jobs have run.
pub(crate) fn move_slot(args: &Args, invocation: &Invocation) -> Outcome {
    let slot = &args.service;
    let node = &args.node;
    if !args.without_data {
        return Err(Failure::new(format!(
            "the data of {slot} is not copied to {node}; `minictl volume move` takes volumes along; to leave the data, repeat the command with --without-data"
        )));
    }
    let client = invocation.client()?;
    let request = MoveServiceRequest {
        service: slot.clone(),
        node: node.clone(),
        only: args.only.clone(),
    };
    let reply = client.move_service(request)?;
    reply.warnings.iter().for_each(|warning| warn(warning));
    print(&format!("{slot}\n"))?;
    let service = reply
        .service
        .unwrap_or_default()
        .service
        .unwrap_or_default();
    let stack_id = service.stack_id.clone();
    let ended = args.wait.with(&client, &changed(service))?;
    let code = report(&format!("move of {slot}"), "the move", &ended);
    if code != 0 {
        return Ok(code);
    }

    let services = client
        .list_services(ListServicesRequest::default())?
        .services;
    let jobs: Vec<ChangedService> = services
        .into_iter()
        .filter_map(|view| view.service)
        .filter(|job| job.stack_id == stack_id && job.rerun.is_some())
        .map(changed)
        .collect();
    args.wait.with_each(&client, &jobs)
}

fn changed(service: Service) -> ChangedService {
    let before = service.rollout.as_ref().map(|rollout| rollout.started_at);
    ChangedService { service, before }
}
