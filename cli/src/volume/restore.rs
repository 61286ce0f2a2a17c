//! `minictl volume restore`.

use clap::builder::NonEmptyStringValueParser;
use engine::copies::RestoreSource;
use engine::{Engine, ErrorKind, Volume};
use jiff::Timestamp;
use model::{OperationKind, VolumeRequest};

use super::cluster;
use super::instant::{age, time};
use super::repository::RepositoryArgs;
use crate::context::Context;
use crate::failure::{Failure, Outcome, print};
use crate::output::age::parse_moment;
use crate::remote::Client;

/// Restore a volume from a snapshot or a backup
///
/// The files that the volume has now are kept as a snapshot. In a cluster, its tasks are stopped
/// once the restored files are ready, and started again. On one host, stop its containers first.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl volume restore shop_pgdata before-upgrade
  minictl volume restore --at latest shop_pgdata
  minictl volume restore --at 2026-01-02T03:00:00Z --to node2 shop_pgdata")]
pub(crate) struct Args {
    /// Use the last backup until this time: 2026-01-02T03:04:05Z, an age such as 36h, or latest
    #[arg(long, value_name = "TIME", value_parser = instant)]
    at: Option<i64>,
    /// Restore it on this node, and run its tasks there
    #[arg(long, value_name = "NODE", conflicts_with_all = ["repo", "local"], value_parser = NonEmptyStringValueParser::new())]
    to: Option<String>,
    /// Also restore the volumes that were copied together with it
    #[arg(long)]
    all: bool,
    /// Don't restore those
    #[arg(long, conflicts_with = "all")]
    only: bool,
    #[command(flatten)]
    repository: RepositoryArgs,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    volume: String,
    /// Name of the snapshot
    #[arg(value_name = "SNAPSHOT", required_unless_present = "at", conflicts_with_all = ["at", "repo"], value_parser = NonEmptyStringValueParser::new())]
    snapshot: Option<String>,
}

/// Includes all of that second, because lists show no fractions.
fn instant(text: &str) -> Result<i64, String> {
    match text {
        "latest" => Ok(spec::backup::LATEST),
        _ => Ok(parse_moment(text, Timestamp::now())?.as_second() * 1000 + 999),
    }
}

pub(crate) fn restore(args: &Args, context: &Context) -> Outcome {
    let managers = match args.to {
        Some(_) => Some(Client::of(context)?),
        None => args.repository.managers(&args.volume, context)?,
    };
    let (what, taken_ms) = if let Some(client) = managers {
        let request = VolumeRequest {
            to: args.to.clone().unwrap_or_default(),
            snapshot: args.snapshot.clone().unwrap_or_default(),
            at_ms: args.at.unwrap_or_default(),
            only: args.only,
            all: args.all,
            ..cluster::request(
                OperationKind::Restore,
                &args.volume,
                args.repository.scope.node.as_ref(),
            )
        };
        let done = cluster::run(&client, &request)?;
        (
            format!("{} on {}", done.volumes.join(", "), done.node),
            done.operation.taken_ms,
        )
    } else {
        let engine = context.engine()?;
        let mut sources = sources(args, &engine)?;
        sources.truncate(if args.only { 1 } else { sources.len() });
        let names = Vec::from_iter(sources.iter().map(|(volume, _)| &*volume.name));
        if names.len() > 1 && !args.all {
            return Err(format!(
                "volume {}: {}",
                args.volume,
                spec::volume::restored_together(&names[1..])
            )
            .into());
        }
        (names.join(", "), engine.restore_volumes(&sources)?)
    };
    print(&format!(
        "Restored {what} as of {} ({} ago)\n",
        time(taken_ms),
        age(taken_ms)
    ))?;
    print("Files that were replaced are kept: see `minictl volume snapshots`\n")?;
    Ok(0)
}

fn sources(args: &Args, engine: &Engine) -> Result<Vec<(Volume, RestoreSource)>, Failure> {
    let new = |name: &str, labels| Volume::new(name.to_owned(), Timestamp::now(), labels);
    let Some(snapshot) = &args.snapshot else {
        let group = existing(engine.volume_group(&args.volume))?
            .unwrap_or_else(|| vec![new(&args.volume, Default::default())]);
        let found = args.repository.of_group(engine, group)?.into_iter();
        return Ok(found
            .map(|(volume, from)| {
                (
                    volume,
                    RestoreSource::Backup(from, args.at.unwrap_or_default()),
                )
            })
            .collect());
    };
    let found = super::snapshots::find(engine, &args.volume, snapshot)?;
    if found.len() < found[0].info.group.len() && !args.only {
        return Err(format!("volume {}: a snapshot that was taken together with this one is missing; add --only to go on", args.volume).into());
    }
    let sources = found.into_iter().map(|copy| {
        let (name, labels) = (&copy.volume.name, copy.volume.labels.clone());
        let volume = existing(engine.volume(name))?.unwrap_or_else(|| new(name, labels));
        Ok((volume, RestoreSource::Copy(copy.volume, copy.place)))
    });
    sources.collect()
}

fn existing<T>(found: engine::Result<T>) -> engine::Result<Option<T>> {
    match found {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        found => found.map(Some),
    }
}
