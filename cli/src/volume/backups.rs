//! `minictl volume backups`.

use model::OperationKind;
use model::volume::StoredBackup;
use serde_json::json;
use spec::units::decimal;

use super::cluster;
use super::instant::{age, time};
use super::repository::RepositoryArgs;
use crate::context::Context;
use crate::failure::{Outcome, print, warn};
use crate::output::format::{Columns, listing};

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

pub(crate) fn list(args: &Args, context: &Context) -> Outcome {
    let name = &args.volume;
    let (backups, ids): (Vec<StoredBackup>, _) =
        if let Some(client) = args.repository.managers(name, context)? {
            let request = cluster::request(
                OperationKind::ListBackups,
                name,
                args.repository.scope.node.as_ref(),
            );
            let operation = cluster::run(&client, &request)?.operation;
            (operation.report.backups, operation.volume_ids)
        } else {
            let engine = context.engine()?;
            let backups = engine.backups(name, &args.repository.require(&engine, name)?)?;
            (
                backups.into_iter().map(Into::into).collect(),
                engine.volumes()?.iter().map(engine::Volume::id).collect(),
            )
        };
    if backups.is_empty() {
        warn(&format!(
            "there are no backups under the name {name}; to find those of another cluster, use the same name for the stack"
        ));
    }
    let rows = backups.iter().map(|it| {
        json!({
            "ID": format!("{:.8}", it.id),
            "Time": time(it.taken_ms),
            "Age": age(it.taken_ms),
            "Size": decimal(it.bytes),
            "Uploaded": decimal(it.added_bytes),
            "Host": it.host,
            "Of": if ids.contains(&it.volume_id) { "this volume" } else { "an earlier volume" },
        })
    });
    print(&listing(
        &Vec::from_iter(rows),
        &COLUMNS,
        args.format.as_deref(),
    )?)?;
    Ok(0)
}
