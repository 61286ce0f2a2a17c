//! `minictl volume snapshot`.

use std::time::Duration;

use console::print_stderr;
use engine::copies::snapshot_name;
use model::{OperationKind, VolumeRequest};

use super::cluster;
use crate::arguments::volume::local::SnapshotArgs;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

/// Prints the name of the snapshot.
pub(crate) fn snapshot(args: SnapshotArgs, invocation: &Invocation) -> Outcome {
    let name = args
        .name
        .unwrap_or_else(|| snapshot_name("", jiff::Timestamp::now().into()));
    let max_pause_ms = args.max_pause.map(|ms| ms.max(1));
    let (volumes, paused) = if let Some(client) = args.scope.managers(&args.volume, invocation)? {
        let request = VolumeRequest {
            snapshot: name.clone(),
            max_pause_ms: max_pause_ms.unwrap_or(0),
            ..cluster::request(
                OperationKind::Snapshot,
                &args.volume,
                args.scope.node.as_ref(),
            )
        };
        let done = cluster::run(&client, &request)?;
        (
            done.volumes,
            Duration::from_millis(done.operation.report.paused_ms),
        )
    } else {
        let engine = invocation.engine()?;
        let group = engine.copies().volume_group(&args.volume)?;
        let names = group.iter().map(|volume| volume.name.clone()).collect();
        (
            names,
            engine
                .copies()
                .snapshot(group, &name, max_pause_ms.map(Duration::from_millis))?
                .paused,
        )
    };
    print_stderr(&format!(
        "Copied {}, with a pause of {} ms\n",
        volumes.join(", "),
        paused.as_millis()
    ));
    print(&format!("{name}\n"))?;
    Ok(0)
}
