//! `minictl volume drill`.

use clap::builder::NonEmptyStringValueParser;
use engine::copies::Cancellation;
use model::{OperationKind, VolumeRequest};
use spec::backup::{BackupOf, Duty};

use super::cluster;
use super::repository::RepositoryArgs;
use crate::backups::outcome;
use crate::context::Context;
use crate::failure::Outcome;

/// Prove the last backup of a volume by starting its service's image on it
///
/// The backup is restored into a scratch volume. A copy of the service's container starts on that,
/// without a network. It must become healthy, and pass the `check` of `drill` in `x-backup`. Then
/// everything is removed. The volume and its containers are not touched.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl volume drill shop_pgdata
  minictl volume drill --check 'test -s /data/dump.rdb' shop_cache")]
pub(crate) struct Args {
    /// Run this shell command in the container, in place of the `check` of the compose file
    #[arg(long, value_name = "COMMAND", value_parser = NonEmptyStringValueParser::new())]
    check: Option<String>,
    #[command(flatten)]
    repository: RepositoryArgs,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    volume: String,
}

pub(crate) fn drill(args: Args, context: &Context) -> Outcome {
    let name = &args.volume;
    if let Some(client) = args.repository.managers(name, context)? {
        let node = args.repository.scope.node.as_ref();
        let request = VolumeRequest {
            check: args.check,
            ..cluster::request(OperationKind::Drill, name, node)
        };
        return outcome::in_cluster(&client, &request, Duty::Drill);
    }
    let engine = context.engine()?;
    let mut group = args.repository.group(&engine, name)?;
    let check = &mut group[0].plan.drill.check;
    *check = args.check.or(check.take());
    let tried = engine.drill(&group, &Cancellation::default());
    outcome::show(&BackupOf::Volume(args.volume.clone()), Duty::Drill, tried)
}
