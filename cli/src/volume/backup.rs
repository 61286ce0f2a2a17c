//! `minictl volume backup`.

use engine::Engine;
use model::OperationKind;
use model::volume::StoredBackup;
use spec::units::decimal;

use super::cluster;
use super::instant::time;
use super::repository::RepositoryArgs;
use crate::context::Context;
use crate::failure::{Failure, Outcome, for_each, print};

/// Back up a volume now, while its containers run
///
/// The backup goes where `x-backup` of the compose file says. It is encrypted, and only what is new
/// is uploaded. The other volumes of the same containers are backed up at the same instant.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl volume backup shop_pgdata
  minictl volume backup --repo /mnt/backups --secret-file backup.env data")]
pub(crate) struct Args {
    /// Back up the volumes of this host whose schedule says so; mini-backup.timer runs this
    #[arg(long, conflicts_with_all = ["volume", "repo", "node"])]
    due: bool,
    #[command(flatten)]
    repository: RepositoryArgs,
    /// Name of the volume
    #[arg(value_name = "VOLUME", required_unless_present = "due")]
    volume: Option<String>,
}

pub(crate) fn back_up(args: &Args, context: &Context) -> Outcome {
    let Some(name) = &args.volume else {
        let engine = context.engine()?;
        let names = Vec::from_iter(engine.volumes()?.into_iter().map(|it| it.name));
        return for_each(&names, |name| {
            match engine.scheduled_backups(&engine.volume(name)?)? {
                Some(scheduled) if scheduled.is_due()? => on_host(args, &engine, name),
                _ => Ok(()),
            }
        });
    };
    match args.repository.managers(name, context)? {
        Some(client) => {
            let request = cluster::request(
                OperationKind::Backup,
                name,
                args.repository.scope.node.as_ref(),
            );
            let done = cluster::run(&client, &request)?;
            done.volumes
                .iter()
                .zip(done.operation.report.backups)
                .try_for_each(|(name, it)| report(name, &it))?;
        }
        None => on_host(args, &context.engine()?, name)?,
    }
    Ok(0)
}

fn on_host(args: &Args, engine: &Engine, name: &str) -> Result<(), Failure> {
    let volumes = args
        .repository
        .of_group(engine, engine.volume_group(name)?)?;
    let (_, backups) = engine.back_up(&volumes)?;
    volumes
        .iter()
        .zip(backups)
        .try_for_each(|((volume, _), it)| report(&volume.name, &it.into()))
}

fn report(name: &str, backup: &StoredBackup) -> Result<(), Failure> {
    let (size, added) = (decimal(backup.bytes), decimal(backup.added_bytes));
    print(&format!(
        "Backed up {name} as of {}: {size}, {added} uploaded\n",
        time(backup.taken_ms)
    ))
}
