//! `minictl volume backup`.

use engine::copies::Cancellation;
use model::volume::BackupConsent;
use model::{OperationKind, VolumeRequest};
use spec::backup::{BackupOf, Duty};

use super::cluster;
use super::repository::RepositoryArgs;
use crate::backups::{ConsentArgs, outcome};
use crate::context::Context;
use crate::failure::Outcome;

/// Back up a volume now, while its containers run
///
/// The backup goes where `x-backup` of the compose file says. It is encrypted, only what is new is
/// uploaded, and that is read back. The other volumes of the same containers are backed up at the
/// same instant.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl volume backup shop_pgdata
  minictl volume backup --repo /mnt/backups --secret-file backup.env data")]
pub(crate) struct Args {
    #[command(flatten)]
    consent: ConsentArgs,
    #[command(flatten)]
    repository: RepositoryArgs,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    volume: String,
}

pub(crate) fn back_up(args: &Args, context: &Context) -> Outcome {
    let name = &args.volume;
    if let Some(client) = args.repository.managers(name, context)? {
        let node = args.repository.scope.node.as_ref();
        let request = VolumeRequest {
            consent: BackupConsent::from(args.consent.given()).into(),
            ..cluster::request(OperationKind::Backup, name, node)
        };
        return outcome::in_cluster(&client, &request, Duty::BackUp);
    }
    let engine = context.engine()?;
    engine.volume(name)?;
    let group = args.repository.group(&engine, name)?;
    let done = engine.back_up(
        &group,
        args.consent.given(),
        &mut None,
        &Cancellation::default(),
    );
    let mut code = 0;
    for (one, outcome) in group.iter().zip(done.outcomes) {
        let of = BackupOf::Volume(one.volume.name.clone());
        code = code.max(outcome::show(&of, Duty::BackUp, outcome)?);
    }
    Ok(code)
}
