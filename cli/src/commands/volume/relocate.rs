//! `minictl volume move`.

use model::{OperationKind, VolumeRequest};

use super::cluster;
use crate::arguments::volume::local::MoveArgs;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

pub(crate) fn relocate(args: MoveArgs, invocation: &Invocation) -> Outcome {
    let request = VolumeRequest {
        to: args.to.unwrap_or_default(),
        ..cluster::request(OperationKind::Move, &args.volume, args.node.as_ref())
    };
    let done = cluster::run(&invocation.client()?, &request)?;
    print(&format!(
        "Moved {} to {}\n",
        done.volumes.join(", "),
        done.node
    ))?;
    Ok(0)
}
