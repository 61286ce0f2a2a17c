//! `minictl volume backups`.

use model::OperationKind;

use super::cluster;
use super::repository::RepositoryArgs;
use crate::backups::listing::Listed;
use crate::context::Context;
use crate::failure::{Failure, Outcome, warn};
use crate::output::instant::{last_verified, last_verified_in};
use crate::remote::Client;

/// List the backups of a volume, oldest first
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume backups shop_pgdata")]
pub(crate) struct Args {
    /// Format the output: table, json, or a template such as '{{.Time}}'
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
    #[command(flatten)]
    repository: RepositoryArgs,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    volume: String,
}

pub(crate) fn list(args: &Args, context: &Context) -> Outcome {
    let name = &args.volume;
    let listed = match args.repository.managers(name, context)? {
        Some(client) => in_cluster(args, &client)?,
        None => on_host(args, context)?,
    };
    if listed.backups.is_empty() {
        warn(&format!(
            "there are no backups under the name {name}; to find those of another cluster, use the same name for the stack"
        ));
    }
    listed.print("volume", args.format.as_deref())?;
    Ok(0)
}

fn in_cluster(args: &Args, client: &Client) -> Result<Listed, Failure> {
    let node = args.repository.scope.node.as_ref();
    let request = cluster::request(OperationKind::ListBackups, &args.volume, node);
    let mut operation = cluster::run(client, &request)?.operation;
    let volume_id = operation.volume_ids.pop().unwrap_or_default();
    let mut volumes = cluster::list(client)?.into_iter();
    let summary = volumes
        .find(|volume| volume.id == volume_id)
        .unwrap_or_default();
    let report = operation.report;
    Ok(Listed {
        backups: report.backups.into_iter().map(Into::into).collect(),
        warnings: (report.results.into_iter())
            .flat_map(|result| result.warnings)
            .collect(),
        last_verified: last_verified(summary.verified_ms, summary.drilled_ms),
        // An older manager doesn't say.
        owner_id: Some(summary.backup_owner)
            .filter(|id| !id.is_empty())
            .unwrap_or(volume_id),
    })
}

fn on_host(args: &Args, context: &Context) -> Result<Listed, Failure> {
    let engine = context.engine()?;
    let protected = args.repository.one(&engine, &args.volume)?;
    let report = engine.list_backups(&protected);
    let report = report.map_err(|failure| Failure::of(&failure))?;
    Ok(Listed {
        backups: report.backups,
        warnings: report.warnings,
        owner_id: protected.owner_id.clone(),
        last_verified: last_verified_in(&protected.history),
    })
}
