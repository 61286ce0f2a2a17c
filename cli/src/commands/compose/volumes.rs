//! `minictl compose volumes`.

use engine::MountKind;
use project::labels;

use crate::arguments::compose::information::VolumesArgs;
use crate::commands::compose::source::ProjectSource;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(super) fn list(
    args: &VolumesArgs,
    project: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    let (opened, containers) = project.replicas(&args.services, invocation)?;
    let mut volumes = opened.engine.volumes().list()?;
    volumes.retain(|volume| {
        let mut mounts = containers.iter().flat_map(|one| &one.record.mounts);
        let is_mounted = mounts.any(
            |mount| matches!(&mount.kind, MountKind::Volume { name, .. } if *name == volume.name),
        );
        volume.labels.get(labels::PROJECT) == Some(&opened.name)
            && (args.services.is_empty() || is_mounted)
    });
    crate::commands::volume::ls::show(&volumes, args.quiet, args.format.as_deref())
}
