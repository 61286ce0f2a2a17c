//! `minictl volume rm-snapshot`.

use model::{OperationKind, VolumeRequest};

use super::cluster;
use crate::arguments::volume::local::RmSnapshotArgs;
use crate::failure::{Outcome, for_each, print};
use crate::invocation::Invocation;

pub(crate) fn remove(args: &RmSnapshotArgs, invocation: &Invocation) -> Outcome {
    let managers = args.scope.managers(&args.volume, invocation)?;
    for_each(&args.snapshots, |name| {
        if let Some(client) = &managers {
            let request = cluster::request(
                OperationKind::RemoveSnapshot,
                &args.volume,
                args.scope.node.as_ref(),
            );
            cluster::run(
                client,
                &VolumeRequest {
                    snapshot: name.to_owned(),
                    ..request
                },
            )?;
        } else {
            let engine = invocation.engine()?;
            let snapshot = &super::snapshots::find(&engine, &args.volume, name)?[0];
            engine.copies().remove(&snapshot.volume, &snapshot.place)?;
        }
        print(&format!("{name}\n"))
    })
}
