//! `minictl volume cancel`.

use api::v1::OperationRequest;
use client::Client;

use super::cluster;
use crate::arguments::volume::local::CancelArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

pub(crate) fn cancel(args: &CancelArgs, invocation: &Invocation) -> Outcome {
    let name = &args.volume;
    let idle = || format!("no work on a volume {name} is under way that can be cancelled");
    let cancelled = format!("Cancelled the work on the backups of {name}\n");
    let Some(client) = args.scope.managers(name, invocation)? else {
        let engine = invocation.engine()?;
        if !engine.backups().cancel(&engine.volumes().get(name)?)? {
            return Err(idle().into());
        }
        return print(&cancelled).map(|()| 0);
    };
    let mut busy = cluster::list(&client)?;
    busy.retain(|volume| {
        volume.name == *name
            && args
                .scope
                .node
                .as_ref()
                .is_none_or(|node| [&volume.node, &volume.node_id].contains(&node))
            && !(volume.relocation.is_empty() && volume.backup_jobs.is_empty())
    });
    if busy.is_empty() {
        return Err(idle().into());
    }
    for volume in busy {
        // A backup that is running beside a move is not what the person means.
        if volume.relocation.is_empty() {
            for id in volume.backup_jobs {
                cancel_operation(&client, id)?;
            }
            print(&cancelled)?;
        } else {
            cancel_operation(&client, volume.relocation)?;
            print(&format!("{} stays on {}\n", volume.name, volume.node))?;
        }
    }
    Ok(0)
}

fn cancel_operation(client: &Client, id: String) -> Result<(), Failure> {
    client.cancel_operation(OperationRequest { id })?;
    Ok(())
}
