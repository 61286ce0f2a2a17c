//! `minictl volume verify`.

use engine::copies::Cancellation;
use model::OperationKind;
use spec::backup::{BackupOf, Duty, PARTS};

use super::cluster;
use super::repository::RepositoryArgs;
use crate::backups::outcome;
use crate::context::Context;
use crate::failure::Outcome;

/// Read all backups of a volume back, to find damage
///
/// Without this command, each backup is read back when it is made, and a part of the older data
/// every day. The next backup repairs the damage that is found.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume verify shop_pgdata")]
pub(crate) struct Args {
    #[command(flatten)]
    repository: RepositoryArgs,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    volume: String,
}

pub(crate) fn verify(args: &Args, context: &Context) -> Outcome {
    let name = &args.volume;
    if let Some(client) = args.repository.managers(name, context)? {
        let node = args.repository.scope.node.as_ref();
        let request = cluster::request(OperationKind::Verify, name, node);
        return outcome::in_cluster(&client, &request, Duty::ReadBack);
    }
    let engine = context.engine()?;
    let protected = args.repository.one(&engine, name)?;
    let read = engine.read_back(&protected, (0..PARTS).collect(), &Cancellation::default());
    outcome::show(&BackupOf::Volume(args.volume.clone()), Duty::ReadBack, read)
}
