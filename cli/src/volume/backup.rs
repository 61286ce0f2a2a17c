//! `minictl volume backup`.

use engine::Engine;
use engine::copies::Cancellation;
use model::volume::BackupConsent;
use model::{OperationKind, VolumeRequest};
use spec::backup::{Consent, Duty};

use super::repository::RepositoryArgs;
use super::{cluster, outcome};
use crate::context::Context;
use crate::failure::{Failure, Outcome};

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
    /// Make, read back and try out the backups of this host that are due; mini-backup.timer runs
    /// this
    #[arg(long, conflicts_with_all = ["volume", "repo", "node", "consent"])]
    due: bool,
    /// Write to a repository that another volume with this name has used; that one then can't
    #[arg(long, group = "consent")]
    take_over: bool,
    /// Go on although the destination has lost the earlier backups
    #[arg(long, group = "consent")]
    start_over: bool,
    /// Accept that the volume has shrunk, so that its larger backups can expire
    #[arg(long, group = "consent")]
    accept_size: bool,
    #[command(flatten)]
    repository: RepositoryArgs,
    /// Name of the volume
    #[arg(value_name = "VOLUME", required_unless_present = "due")]
    volume: Option<String>,
}

impl Args {
    fn consent(&self) -> Option<Consent> {
        (self.take_over.then_some(Consent::TakeOver))
            .or(self.start_over.then_some(Consent::StartOver))
            .or(self.accept_size.then_some(Consent::AcceptSize))
    }
}

pub(crate) fn back_up(args: &Args, context: &Context) -> Outcome {
    let Some(name) = &args.volume else {
        return carry_out_due(&context.engine()?);
    };
    if let Some(client) = args.repository.managers(name, context)? {
        let node = args.repository.scope.node.as_ref();
        let request = VolumeRequest {
            consent: BackupConsent::from(args.consent()).into(),
            ..cluster::request(OperationKind::Backup, name, node)
        };
        return outcome::in_cluster(&client, &request, Duty::BackUp);
    }
    let engine = context.engine()?;
    engine.volume(name)?;
    let group = args.repository.group(&engine, name)?;
    let done = engine.back_up(&group, args.consent(), &mut None, &Cancellation::default());
    let mut code = 0;
    for (one, outcome) in group.iter().zip(done.outcomes) {
        code = code.max(outcome::show(&one.volume.name, Duty::BackUp, outcome)?);
    }
    Ok(code)
}

/// One volume that fails doesn't stop the others.
fn carry_out_due(engine: &Engine) -> Outcome {
    let mut code = 0;
    let mut note = |result: Outcome| code = code.max(result.unwrap_or_else(Failure::report));
    note(
        engine
            .remove_abandoned_drill()
            .map(|()| 0)
            .map_err(Failure::from),
    );
    for volume in engine.volumes()? {
        let done = engine.carry_out_due_backups(&volume, &mut |volume, duty, outcome| {
            note(outcome::show(&volume.name, duty, outcome));
        });
        note(done.map(|()| 0).map_err(Failure::from));
    }
    Ok(code)
}
