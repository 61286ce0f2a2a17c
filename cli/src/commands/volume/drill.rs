//! `minictl volume drill`.

use engine::copies::Cancellation;
use model::{OperationKind, VolumeRequest};
use safeguards::backup::{BackupJob, BackupSubject};

use super::cluster;
use crate::arguments::volume::backups::DrillArgs;
use crate::backups::outcome;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn drill(args: DrillArgs, invocation: &Invocation) -> Outcome {
    let name = &args.volume;
    if let Some(client) = args.repository.managers(name, invocation)? {
        let node = args.repository.scope.node.as_ref();
        let request = VolumeRequest {
            check: args.check,
            ..cluster::request(OperationKind::Drill, name, node)
        };
        return outcome::in_cluster(&client, &request, BackupJob::Drill);
    }
    args.repository.refuse_namesake(name, invocation)?;
    let engine = invocation.engine()?;
    let mut group = args.repository.group(&engine, name, &invocation.caller)?;
    let check = &mut group[0].plan.drill.check;
    *check = args.check.or(check.take());
    let tried = engine.backups().drill(&group, &Cancellation::default());
    outcome::show(
        &BackupSubject::Volume(args.volume.clone()),
        BackupJob::Drill,
        tried,
    )
}
