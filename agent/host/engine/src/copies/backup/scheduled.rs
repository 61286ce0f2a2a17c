//! Does what the schedules of this host's volumes say, and reports what needs a person.

use diagnosis::{Advice, Kind, Problem, Subject};
use safeguards::backup::{BackupJob, BackupSubject, Outcome};
use sys::error::chain;

use super::job::{BackupTarget, Cancellation};
use crate::copies::handle::{Backups, Copies};
use crate::copies::store::now;
use crate::error::Result;
use crate::volume::Volume;

impl Backups<'_> {
    /// Carries out all that is due for the backups of a volume. Other volumes of its containers are
    /// backed up at the same instant if they are due too. `report` gets each outcome.
    pub fn carry_out_due(
        &self,
        volume: &Volume,
        report: &mut dyn FnMut(&Volume, BackupJob, Outcome),
    ) -> Result<()> {
        let cancellation = Cancellation::default();
        for job in BackupJob::ALL {
            let Some(due) = self.if_due(volume, job)? else {
                continue;
            };
            match job {
                BackupJob::Probe => report(volume, job, self.probe(&due)),
                BackupJob::BackUp => {
                    let mut group = vec![due];
                    for other in &Copies::new(self.base).volume_group(&volume.name)?[1..] {
                        group.extend(self.if_due(other, job)?);
                    }
                    let done = self.back_up(&group, None, &mut None, &cancellation);
                    for (one, outcome) in group.iter().zip(done.outcomes) {
                        report(&one.volume, job, outcome);
                    }
                }
                BackupJob::ReadBack => {
                    let parts = due.history.parts_due(now());
                    report(volume, job, self.read_back(&due, parts, &cancellation));
                }
                BackupJob::Drill => {
                    let mut group = vec![due];
                    for other in Copies::new(self.base)
                        .volume_group(&volume.name)?
                        .into_iter()
                        .skip(1)
                    {
                        group.extend(self.protected(other, None)?);
                    }
                    report(volume, job, self.drill(&group, &cancellation));
                }
            }
        }
        Ok(())
    }

    fn if_due(&self, volume: &Volume, job: BackupJob) -> Result<Option<BackupTarget>> {
        let now = now();
        let due_at = self
            .scheduled(volume)?
            .filter(|known| !known.is_paused)
            .and_then(|known| {
                let plan = &known.schedule.plan;
                known.history.due_at(job, plan, now)
            });
        if due_at.is_none_or(|due_at| due_at > now) {
            return Ok(None);
        }
        self.protected(volume.clone(), None)
    }

    /// Returns what is wrong with the scheduled backups of a volume.
    pub fn problems(&self, volume: &Volume) -> Vec<Problem> {
        let problem = |cause: &str| {
            let cause = format!("volume {}: {cause}", volume.name);
            Problem::new(Subject::Host, Kind::Volume, cause)
        };
        let check = || -> Result<Vec<Problem>> {
            let Some(known) = self.scheduled(volume)?.filter(|known| !known.is_paused) else {
                return Ok(Vec::new());
            };
            let mut problems = Vec::new();
            let plan = &known.schedule.plan;
            let of = BackupSubject::Volume(volume.name.clone());
            for found in known.history.problems(&of, plan, now()) {
                let sentence = if found.is_late {
                    "check that mini-jobs.timer is active, and back it up now with {}"
                } else {
                    found.advice
                };
                let advice = Advice::run(sentence, found.command);
                problems.push(problem(&found.cause).with_advice(advice));
            }
            let mut writers = self.writers_of(volume)?;
            writers.retain(|container| container.is_active() && !container.record.spec.remove);
            for container in writers {
                if let Some(left_out) = self.left_out(&container.record)? {
                    let name = container.name();
                    problems.push(problem(&format!("container {name}: {left_out}")));
                }
            }
            Ok(problems)
        };
        check().unwrap_or_else(|error| vec![problem(&chain(&error))])
    }
}
