//! `minictl volume backups`.

use client::Client;
use console::instant::last_verified;
use console::warn;
use model::OperationKind;
use spec::Timestamp;

use super::cluster;
use crate::arguments::volume::backups::BackupsArgs;
use crate::backups::listing::Listed;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

pub(crate) fn list(args: &BackupsArgs, invocation: &Invocation) -> Outcome {
    let name = &args.volume;
    let listed = match args.repository.managers(name, invocation)? {
        Some(client) => in_cluster(args, &client)?,
        None => on_host(args, invocation)?,
    };
    if listed.backups.is_empty() {
        warn(&format!(
            "there are no backups under the name {name}; to find those of another cluster, use the same name for the stack"
        ));
    }
    listed.print("volume", args.format.as_deref())?;
    Ok(0)
}

fn in_cluster(args: &BackupsArgs, client: &Client) -> Result<Listed, Failure> {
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
        last_verified: last_verified(
            Timestamp::from_field(summary.verified_ms),
            Timestamp::from_field(summary.drilled_ms),
        ),
        owner_id: summary.backup_owner,
    })
}

fn on_host(args: &BackupsArgs, invocation: &Invocation) -> Result<Listed, Failure> {
    let engine = invocation.engine()?;
    let protected = args
        .repository
        .one(&engine, &args.volume, &invocation.caller)?;
    let report = engine.backups().list(&protected);
    let report = report.map_err(|failure| Failure::of(&failure))?;
    Ok(Listed {
        backups: report.backups,
        warnings: report.warnings,
        owner_id: protected.owner_id.clone(),
        last_verified: None,
    })
}
