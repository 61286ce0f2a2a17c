//! `minictl volume backup`.

use engine::copies::Cancellation;
use model::volume::BackupConsent;
use model::{OperationKind, VolumeRequest};
use spec::backup::{BackupOf, Duty};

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
            consent: BackupConsent::from(args.consent.given()).into(),
            ..cluster::request(OperationKind::Backup, name, node)
        };
        return outcome::in_cluster(&client, &request, Duty::BackUp);
    }
    args.repository.refuse_namesake(name, invocation)?;
    let engine = invocation.engine()?;
    engine.volumes().get(name)?;
    let group = args.repository.group(&engine, name, &invocation.caller)?;
    let done = engine.backups().back_up(
        &group,
        args.consent.given(),
        &mut None,
        &Cancellation::default(),
    );
    let mut code = 0;
    for (one, outcome) in group.iter().zip(done.outcomes) {
        let of = BackupOf::Volume(one.volume.name.clone());
        code = code.max(outcome::show(&of, Duty::BackUp, outcome)?);
    }
    Ok(code)
}
