//! `minictl compose volumes`.

use engine::MountKind;
use project::labels;

use super::source::ProjectArgs;
use crate::context::Context;
use crate::failure::Outcome;

/// List the volumes that the project has created
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose volumes db")]
pub(crate) struct Args {
    /// Print only names
    #[arg(short, long)]
    quiet: bool,
    /// Format the output: table, json, or a template such as '{{.Name}}'
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

pub(super) fn list(args: &Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let (opened, containers) = project.replicas(&args.services, context)?;
    let mut volumes = opened.engine.volumes()?;
    volumes.retain(|volume| {
        let mut mounts = containers.iter().flat_map(|one| &one.record.mounts);
        let is_mounted = mounts.any(
            |mount| matches!(&mount.kind, MountKind::Volume { name, .. } if *name == volume.name),
        );
        volume.labels.get(labels::PROJECT) == Some(&opened.name)
            && (args.services.is_empty() || is_mounted)
    });
    crate::volume::ls::show(&opened.engine, &volumes, args.quiet, args.format.as_deref())
}
