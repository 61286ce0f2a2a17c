//! The repositories of a simulated cluster. The decisions are those of [`safeguards::backup`].

use std::collections::BTreeMap;

use super::node_error::NodeError;
use model::volume::{BackupAccess, BackupResult, StepOrder};
use model::{OperationKind, StepReport};
use safeguards::backup::{
    Backup, BackupSelector, Cause, Failure, History, Outcome, Report, choose, permit,
};
use scenario::Role;
use spec::Timestamp;

use super::disk::{Content, Directory, Disk};

/// The repositories, by the name of the volume.
#[derive(Default)]
pub(super) struct Repositories(BTreeMap<String, Repository>);

#[derive(Default)]
struct Repository {
    writer: Option<String>,
    /// The backups, the oldest first.
    backups: Vec<Backup>,
    /// The content that each backup holds, by the ID of the backup.
    content: BTreeMap<String, Content>,
}

impl Repositories {
    /// Carries out a step that needs backups, on a host with this disk and clock.
    pub(super) fn step(
        &mut self,
        order: &StepOrder,
        disk: &mut Disk,
        clock: Timestamp,
    ) -> StepReport {
        let mut report = StepReport::default();
        if order.backups.is_empty() {
            report.error = "the settings of its backups have just been changed".to_owned();
        }
        for access in &order.backups {
            let repository = self.0.entry(access.volume.name.clone()).or_default();
            let outcome = repository.carry_out(order, access, disk, clock);
            match &outcome {
                Ok(done) => report.taken_at = done.backups.last().map(|one| one.taken_at),
                Err(failure) => report.error = failure.to_string(),
            }
            let result =
                BackupResult::new(access.volume.id.clone(), access.policy.to.clone(), outcome);
            report.results.push(result);
        }
        report
    }
}

impl Repository {
    fn carry_out(
        &mut self,
        order: &StepOrder,
        access: &BackupAccess,
        disk: &mut Disk,
        clock: Timestamp,
    ) -> Outcome {
        let failed = |why: NodeError| Failure::new(Cause::Other, why);
        let volume = &access.volume;
        let history = History::from(&access.history);
        let writer = self.writer.as_deref();
        let owner_id = &access.owner_id;
        let permitted =
            |safety_override| permit(&self.backups, writer, owner_id, &history, safety_override);
        let find = |wanted| choose(&self.backups, &wanted, writer, owner_id, &history);
        match order.request.kind() {
            OperationKind::Backup => {
                permitted(order.request.safety_override().into())?;
                disk.require_writable().map_err(failed)?;
                let content = disk
                    .get(volume, &Role::Live)
                    .map_err(failed)?
                    .content
                    .clone();
                disk.mark(volume).map_err(failed)?;
                let number = self.backups.len() as u64 + 1;
                let backup = Backup {
                    id: order.operation.clone(),
                    number,
                    taken_at: clock,
                    owner_id: owner_id.clone(),
                    ..Backup::default()
                };
                self.writer = Some(owner_id.clone());
                self.content.insert(backup.id.clone(), content);
                self.backups.push(backup.clone());
                Ok(Report::of(backup))
            }
            OperationKind::Restore => {
                let backup = find(order.wanted_backup())?;
                let staged = Role::Staged(order.operation.clone());
                let content = self.content[&backup.id].clone();
                disk.put(Directory::new(
                    volume,
                    staged,
                    content,
                    Some(backup.taken_at),
                ))
                .map_err(failed)?;
                Ok(Report::of(backup.clone()))
            }
            OperationKind::Verify | OperationKind::Drill => {
                find(BackupSelector::Latest).cloned().map(Report::of)
            }
            _ => permitted(None).map(|()| Report::default()),
        }
    }
}
