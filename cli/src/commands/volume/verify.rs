//! `minictl volume verify`.

use engine::copies::Cancellation;
use model::OperationKind;
use safeguards::backup::{BackupJob, BackupSubject, PARTS};

use super::cluster;
use crate::arguments::volume::backups::VerifyArgs;
use crate::backups::outcome;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn verify(args: &VerifyArgs, invocation: &Invocation) -> Outcome {
    let name = &args.volume;
    if let Some(client) = args.repository.managers(name, invocation)? {
        let node = args.repository.scope.node.as_ref();
        let request = cluster::request(OperationKind::Verify, name, node);
        return outcome::in_cluster(&client, &request, BackupJob::ReadBack);
    }
    let engine = invocation.engine()?;
    let protected = args.repository.one(&engine, name, &invocation.caller)?;
    let read =
        engine
            .backups()
            .read_back(&protected, (0..PARTS).collect(), &Cancellation::default());
    outcome::show(
        &BackupSubject::Volume(args.volume.clone()),
        BackupJob::ReadBack,
        read,
    )
}
