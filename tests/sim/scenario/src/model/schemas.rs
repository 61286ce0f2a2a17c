//! No success is reported while code and data don't fit.

use super::line::Line;
use crate::action::{Action, Outcome, VolumeAction};
use crate::observation::{Observation, Schema};
use crate::violation::{Kind, Violation};

pub(super) fn check_reply(line: &Line) -> Option<Violation> {
    use VolumeAction::{Failover, RestoreBackup, RestoreById, RestoreSnapshot};

    let (action, reply) = line.only_command()?;
    let is_meant = |schema: &&Schema| match action {
        Action::Deploy { stack, .. } => schema.stack == *stack,
        Action::Volume(
            volume,
            Failover(_) | RestoreBackup | RestoreById(_) | RestoreSnapshot(_),
        ) => schema.volume == *volume,
        _ => false,
    };

    let mut meant = reply.schemas.iter().filter(is_meant);
    let old = meant.find(|schema| schema.found < schema.needed)?;
    (reply.outcome == Outcome::Done).then(|| violation(Kind::SuccessOnOldSchema, old))
}

/// An automatic failover has no reply, so an empty list of problems counts as its success.
pub(super) fn check(now: &Observation) -> Vec<Violation> {
    now.schemas
        .iter()
        .filter(|schema| schema.found < schema.needed && !now.reports(&schema.stack))
        .map(|schema| violation(Kind::OldSchemaUnnoticed, schema))
        .collect()
}

fn violation(kind: Kind, schema: &Schema) -> Violation {
    let detail = format!(
        "version {} runs on schema {} in {}",
        schema.needed, schema.found, schema.volume
    );
    Violation::new(kind, &schema.stack, detail)
}
