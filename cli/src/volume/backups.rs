//! `minictl volume backups`.

use model::OperationKind;
use serde_json::{Value, json};
use spec::backup::{Backup, Proof};
use spec::units::decimal;

use super::cluster;
use super::instant::{age, last_verified, time};
use super::repository::RepositoryArgs;
use crate::context::Context;
use crate::failure::{Failure, Outcome, print, warn};
use crate::output::format::{Columns, listing};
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

const COLUMNS: Columns = Columns {
    all: &[
        ("ID", "ID"),
        ("Time", "TIME"),
        ("Age", "AGE"),
        ("Size", "SIZE"),
        ("Uploaded", "UPLOADED"),
        ("Host", "HOST"),
        ("Of", "BACKUP OF"),
    ],
    shown: &["Time", "Age", "Size", "Uploaded", "ID", "Of"],
};

/// The backups under the name of a volume.
struct Listed {
    backups: Vec<Backup>,
    warnings: Vec<String>,
    volume_id: String,
    last_verified: Option<String>,
}

pub(crate) fn list(args: &Args, context: &Context) -> Outcome {
    let name = &args.volume;
    let listed = match args.repository.managers(name, context)? {
        Some(client) => in_cluster(args, &client)?,
        None => on_host(args, context)?,
    };
    for warning in &listed.warnings {
        warn(warning);
    }
    if listed.backups.is_empty() {
        warn(&format!(
            "there are no backups under the name {name}; to find those of another cluster, use the same name for the stack"
        ));
    }
    let backups = listed.backups.iter();
    let rows: Vec<Value> = backups.map(|one| row(one, &listed.volume_id)).collect();
    print(&listing(&rows, &COLUMNS, args.format.as_deref())?)?;
    if let Some(text) = listed.last_verified.filter(|_| args.format.is_none()) {
        print(&format!("\nLast verified: {text}\n"))?;
    }
    Ok(0)
}

fn in_cluster(args: &Args, client: &Client) -> Result<Listed, Failure> {
    let node = args.repository.scope.node.as_ref();
    let request = cluster::request(OperationKind::ListBackups, &args.volume, node);
    let mut operation = cluster::run(client, &request)?.operation;
    let volume_id = operation.volume_ids.pop().unwrap_or_default();
    let mut volumes = cluster::list(client)?.into_iter();
    let summary = volumes.find(|volume| volume.id == volume_id);
    let report = operation.report;
    Ok(Listed {
        backups: report.backups.into_iter().map(Into::into).collect(),
        warnings: (report.results.into_iter())
            .flat_map(|result| result.warnings)
            .collect(),
        last_verified: summary.and_then(|one| last_verified(one.verified_ms, one.drilled_ms)),
        volume_id,
    })
}

fn on_host(args: &Args, context: &Context) -> Result<Listed, Failure> {
    let engine = context.engine()?;
    let protected = args.repository.one(&engine, &args.volume)?;
    let report = engine.list_backups(&protected);
    let report = report.map_err(|failure| Failure::of(&failure))?;
    let at_ms = |proof: &Option<Proof>| proof.as_ref().map_or(0, |proof| proof.at_ms);
    let history = &protected.history;
    Ok(Listed {
        backups: report.backups,
        warnings: report.warnings,
        volume_id: protected.volume.id(),
        last_verified: last_verified(at_ms(&history.verified), at_ms(&history.drilled)),
    })
}

fn row(backup: &Backup, volume_id: &str) -> Value {
    let mut owner = if backup.volume_id == volume_id {
        "this volume".to_owned()
    } else {
        format!("another volume, on {}", backup.host)
    };
    if backup.is_incomplete {
        owner += " (incomplete)";
    }
    json!({
        "ID": backup.short_id(),
        "Time": time(backup.taken_ms),
        "Age": age(backup.taken_ms),
        "Size": decimal(backup.bytes),
        "Uploaded": decimal(backup.added_bytes),
        "Host": backup.host,
        "Of": owner,
    })
}
