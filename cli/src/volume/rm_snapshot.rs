//! `minictl volume rm-snapshot`.

use model::{OperationKind, VolumeRequest};

use super::cluster::{self, Scope};
use crate::context::Context;
use crate::failure::{Outcome, for_each, print};

/// Remove snapshots of a volume
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume rm-snapshot shop_pgdata before-upgrade")]
pub(crate) struct Args {
    #[command(flatten)]
    scope: Scope,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    volume: String,
    /// Names of the snapshots
    #[arg(required = true, value_name = "SNAPSHOT")]
    snapshots: Vec<String>,
}

pub(crate) fn remove(args: &Args, context: &Context) -> Outcome {
    let managers = args.scope.managers(&args.volume, context)?;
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
            let engine = context.engine()?;
            let snapshot = &super::snapshots::find(&engine, &args.volume, name)?[0];
            engine.remove_volume_copy(&snapshot.volume, &snapshot.place)?;
        }
        print(&format!("{name}\n"))
    })
}
