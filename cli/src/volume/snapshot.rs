//! `minictl volume snapshot`.

use std::time::Duration;

use engine::copies::snapshot_name;
use model::{OperationKind, VolumeRequest};

use super::cluster::{self, Scope};
use crate::context::Context;
use crate::failure::{Outcome, print, print_stderr};

/// Take a snapshot of a volume, while its containers run
///
/// The containers are frozen for the last moment of the copy. The other volumes that they write to
/// get a snapshot of the same instant. A snapshot is on the disk of its volume, so it is no backup.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume snapshot --name before-upgrade shop_pgdata")]
pub(crate) struct Args {
    /// Name the snapshot (default: the time in UTC)
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Give up if containers would be frozen for longer (default: their own limit, or 10s)
    #[arg(long, value_name = "DURATION", value_parser = spec::duration::milliseconds)]
    max_pause: Option<u64>,
    #[command(flatten)]
    scope: Scope,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    volume: String,
}

/// Prints the name of the snapshot.
pub(crate) fn snapshot(args: Args, context: &Context) -> Outcome {
    let name = args
        .name
        .unwrap_or_else(|| snapshot_name("", jiff::Timestamp::now().as_millisecond()));
    let max_pause_ms = args.max_pause.map(|ms| ms.max(1));
    let (volumes, paused) = if let Some(client) = args.scope.managers(&args.volume, context)? {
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
        let engine = context.engine()?;
        let group = engine.volume_group(&args.volume)?;
        let names = group.iter().map(|volume| volume.name.clone()).collect();
        (
            names,
            engine
                .snapshot_volumes(group, &name, max_pause_ms.map(Duration::from_millis))?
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
