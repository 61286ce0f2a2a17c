//! `minictl volume failover`.

use console::instant::{age, time};
use model::{OperationKind, VolumeRequest};

use super::cluster;
use crate::arguments::volume::local::FailoverArgs;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

pub(crate) fn fail_over(args: FailoverArgs, invocation: &Invocation) -> Outcome {
    let request = VolumeRequest {
        to: args.to.unwrap_or_default(),
        ..cluster::request(OperationKind::Failover, &args.volume, args.node.as_ref())
    };
    let done = cluster::run(&invocation.client()?, &request)?;
    done.show_reruns()?;
    let names = done.volumes.join(", ");
    if done.operation.keeps_volumes() {
        print(&format!(
            "Going on with {names} on {}. No copy or backup was deleted.\n",
            done.node
        ))?;
        return Ok(0);
    }

    let taken_at = done.operation.taken_at.unwrap_or_default();
    print(&format!(
        "Failed over to the copy of {names} on {}. It is {} old: changes after {} are missing.\n",
        done.node,
        age(taken_at),
        time(taken_at)
    ))?;
    Ok(0)
}
