//! Does what the schedules of this host's volumes say, and reports what needs a person.

use diagnosis::{Advice, Kind, Problem, Subject};
use spec::backup::{BackupOf, Duty, Outcome};
use sys::error::chain;

use super::job::{Cancellation, Protected};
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
        report: &mut dyn FnMut(&Volume, Duty, Outcome),
    ) -> Result<()> {
        let cancellation = Cancellation::default();
        for duty in Duty::ALL {
            let Some(due) = self.if_due(volume, duty)? else {
                continue;
            };
            match duty {
                Duty::Probe => report(volume, duty, self.probe(&due)),
                Duty::BackUp => {
                    let mut group = vec![due];
                    for other in &Copies::new(self.base).volume_group(&volume.name)?[1..] {
                        group.extend(self.if_due(other, duty)?);
                    }
                    let done = self.back_up(&group, None, &mut None, &cancellation);
                    for (one, outcome) in group.iter().zip(done.outcomes) {
                        report(&one.volume, duty, outcome);
                    }
                }
                Duty::ReadBack => {
                    let parts = due.history.parts_due(now());
                    report(volume, duty, self.read_back(&due, parts, &cancellation));
                }
                Duty::Drill => {
                    let mut group = vec![due];
                    for other in Copies::new(self.base)
                        .volume_group(&volume.name)?
                        .into_iter()
                        .skip(1)
                    {
                        group.extend(self.protected(other, None)?);
                    }
                    report(volume, duty, self.drill(&group, &cancellation));
                }
            }
        }
        Ok(())
    }

    fn if_due(&self, volume: &Volume, duty: Duty) -> Result<Option<Protected>> {
        let now = now();
        let due_at = self
            .scheduled(volume)?
            .filter(|known| !known.is_paused)
            .and_then(|known| {
                let plan = &known.schedule.plan;
                known.history.due_at(duty, plan, now)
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
            let of = BackupOf::Volume(volume.name.clone());
            for trouble in known.history.troubles(&of, plan, now()) {
                let sentence = if trouble.is_late {
                    "check that mini-jobs.timer is active, and back it up now with {}"
                } else {
                    trouble.advice
                };
                let advice = Advice::run(sentence, trouble.command);
                problems.push(problem(&trouble.cause).with_advice(advice));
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
