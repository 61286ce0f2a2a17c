//! `minictl volume backup`.

use engine::copies::Cancellation;
use model::volume::StoredOverride;
use model::{OperationKind, VolumeRequest};
use safeguards::backup::{BackupJob, BackupSubject};

use super::cluster;
use crate::arguments::volume::backups::BackupArgs;
use crate::backups::outcome;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn back_up(args: &BackupArgs, invocation: &Invocation) -> Outcome {
    let name = &args.volume;
    if let Some(client) = args.repository.managers(name, invocation)? {
        let node = args.repository.scope.node.as_ref();
        let request = VolumeRequest {
            safety_override: StoredOverride::from(args.safety_override.given()).into(),
            ..cluster::request(OperationKind::Backup, name, node)
        };
        return outcome::in_cluster(&client, &request, BackupJob::BackUp);
    }
    args.repository.refuse_namesake(name, invocation)?;
    let engine = invocation.engine()?;
    engine.volumes().get(name)?;
    let group = args.repository.group(&engine, name, &invocation.caller)?;
    for warning in engine.backups().left_out_of(&group)? {
        console::warn(&warning);
    }

    let done = engine.backups().back_up(
        &group,
        args.safety_override.given(),
        &mut None,
        &Cancellation::default(),
    );
    let mut code = 0;
    for (one, outcome) in group.iter().zip(done.outcomes) {
        let of = BackupSubject::Volume(one.volume.name.clone());
        code = code.max(outcome::show(&of, BackupJob::BackUp, outcome)?);
    }
    Ok(code)
}
