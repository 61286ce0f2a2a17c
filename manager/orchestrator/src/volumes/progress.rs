//! Takes an operation from one phase to the next.

use std::time::Duration;

use super::obstacle::{Obstacle, StepError};
use super::start::{self, TASK_TIMEOUT};
use crate::service::rerun::UndoneJobs;
use model::OperationKind::{Backup, Drill, Failover, Move, Restore};
use model::OperationPhase::{self, Activate, Copy, Ended, Finish, Prepare, Start, Stop};
use model::volume::{BackupHistory, BackupResult, Direction, FormerNode, Inheritance, LocalCopies};
use model::{DataClaim, Service, StepReport, TaskState, Volume, VolumeOperation};
use safeguards::backup::undrilled;
use safeguards::backup::{Cause, Failure, History, Report};
use spec::Timestamp;
use store::{Change, View};

use super::group::{Group, has_broken_disk, is_up};
use super::newest::{has_unknown_volume, highest_generation, is_lost};
use super::policy::Policies;
use super::request::{ONLY_CUT_OFF, VolumeRequestError, split_warning};
use super::{members, provenance, recovery, rollback};
use crate::groups::Hold;
use crate::service::slots::{
    NodeCondition, is_runnable, may_live, node_condition, node_name, serves,
};
use crate::{Acks, data, drain, moves};

/// The next step of an operation that has not ended; none if it has to wait.
pub(super) fn advance(
    view: &View,
    acks: &Acks,
    operation: &VolumeOperation,
    now: Timestamp,
) -> Vec<Change> {
    let mut step = Step::new(view, operation, now);
    if let Err(why) = step.advance(acks) {
        step.fail(&why);
    }
    step.changes()
}

/// Gives up work on backups, or a relocation unless the target may have taken over.
pub fn cancel(
    view: &View,
    operation: &VolumeOperation,
    now: Timestamp,
) -> Result<Vec<Change>, VolumeRequestError> {
    // Tasks that recover and jobs that run again may take long, and must not block another restore.
    let only_waits = operation.phase() == Start && operation.kind() != Move;
    if operation.phase() >= Activate && !only_waits {
        let why = if operation.kind().relocates() {
            "it is too late to cancel: its files have been replaced".to_owned()
        } else {
            "it is too late to cancel: that has just ended".to_owned()
        };
        return Err(VolumeRequestError::Because(
            operation.request.volume.clone(),
            why,
        ));
    }
    let mut step = Step::new(view, operation, now);
    step.cause = Cause::Cancelled;
    step.fail(&StepError::Cancelled);
    Ok(step.changes())
}

/// Whether the volumes of a node should be elsewhere.
fn must_leave(view: &View, node_id: &str) -> bool {
    node_condition(view, node_id) == NodeCondition::Draining || has_broken_disk(view, node_id)
}

struct Step<'a> {
    view: &'a View,
    now: Timestamp,
    known: &'a VolumeOperation,
    /// The volumes with their users on the source.
    group: Group<'a>,
    operation: VolumeOperation,
    volumes: Vec<Volume>,
    /// The changes of claims and services.
    others: Vec<Change>,
    /// The kind of a failure that no node has reported.
    cause: Cause,
}

impl<'a> Step<'a> {
    fn new(view: &'a View, known: &'a VolumeOperation, now: Timestamp) -> Self {
        let group = Group::of(view, known, &known.from);
        let volumes = group.volumes.iter().copied().cloned().collect();
        Step {
            view,
            now,
            known,
            group,
            operation: known.clone(),
            volumes,
            others: Vec::new(),
            cause: Cause::Other,
        }
    }

    fn advance(&mut self, acks: &Acks) -> Result<(), StepError> {
        let view = self.view;
        let known = self.known;
        let kind = known.kind();
        let phase = known.phase();
        self.check_nodes()?;
        if let Some(actor) = known.actor() {
            if !known.report.done {
                return Ok(());
            } else if !known.report.error.is_empty() {
                return Err(StepError::Reported {
                    node: node_name(view, actor),
                    error: known.report.error.clone(),
                });
            } else if known.report.taken_at.is_some() {
                self.operation.taken_at = known.report.taken_at;
            }
            for result in known.report.results.iter().filter(|_| kind == Restore) {
                let instant = result.backup.as_ref().map(|backup| backup.taken_at);
                let entry = instant.map(|taken_at| (result.volume_id.clone(), taken_at));
                self.operation.restored_to.extend(entry);
                self.note_drills(result);
            }
        }
        match phase {
            Prepare if known.is_release_snapshot() => self.enter(Stop),
            Stop if known.is_release_snapshot() => {
                if super::before_release::is_due(view, known) {
                    self.enter(Finish);
                }
            }
            Prepare | Finish if !kind.relocates() => self.end(),
            Prepare if kind == Move => self.enter(Copy),
            Prepare if kind == Restore && !rollback::may_replace(view, known, self.now)? => {}
            // The files stay as they are, so nothing has to wait for the tasks to stop.
            Prepare if known.keeps_volumes() => {
                self.stop()?;
                self.activate();
            }
            Prepare | Copy if self.group.running_job(view).is_some() => {}
            Copy if self.waits_for_transfers(acks) || self.waits_for_probes() => {}
            Copy if let Err(hold) = members::may_stop(view, &self.group, self.now) => {
                if let Hold::Down(_) = hold {
                    return Err(Obstacle::Held(hold).into());
                }
            }
            Prepare | Copy => self.stop()?,
            Stop if self.may_split_unannounced() => {
                let from = node_name(view, &known.from);
                return Err(StepError::SourceLostMeanwhile { node: from });
            }
            Stop => match self.running() {
                None if kind == Move || self.leaves_working_node() => self.enter(Finish),
                None => self.activate(),
                Some(slot) if self.waited() > TASK_TIMEOUT => {
                    return Err(StepError::SlotDoesNotStop { slot });
                }
                Some(_) => {}
            },
            Finish => self.activate(),
            Activate => self.commit(),
            Start => self.watch_start()?,
            Ended => {}
        }
        Ok(())
    }

    fn check_nodes(&self) -> Result<(), StepError> {
        let view = self.view;
        let known = self.known;
        let from = node_name(view, &known.from);
        let to = node_name(view, &known.to);
        Err(match (known.kind(), known.phase()) {
            (_, Start) if !is_up(view, &known.to) => StepError::DownAfterTakeOver { node: to },
            (_, Activate) if !is_up(view, &known.to) && known.from == known.to => {
                StepError::DownDuringRestore { node: to }
            }
            _ if !is_up(view, &known.to) => StepError::Down { node: to },
            (Move, Prepare | Copy | Stop) | (_, Finish) if !is_up(view, &known.from) => {
                StepError::Down { node: from }
            }
            (Move, Prepare | Copy | Stop | Finish) if is_lost(view, &known.from) => {
                StepError::DiskFailed { node: from }
            }
            _ if is_lost(view, &known.to) => StepError::DiskFailed { node: to },
            (Move, Prepare | Copy) if self.is_evacuation() && !must_leave(view, &known.from) => {
                StepError::NoLongerNeeded { node: from }
            }
            _ if known.keeps_volumes() => return Ok(()),
            (Failover, Prepare | Stop) if self.group.can_move(view) => {
                StepError::SourceIsBack { node: from }
            }
            // If its copy is no longer complete, the node says why.
            (Failover, Prepare | Stop) if self.group.freshness(view, &known.to).is_some() => {
                return Ok(self.group.require_newest(view, &known.to)?);
            }
            _ => return Ok(()),
        })
    }

    /// Whether the managers have begun it to empty its source.
    fn is_evacuation(&self) -> bool {
        let known = self.known;
        let is_return = |volume: &&Volume| volume.returns_to.as_ref() == Some(&known.to);
        known.kind() == Move
            && known.automatic
            && !known.is_moving_back()
            && !self.group.volumes.iter().any(is_return)
    }

    /// Whether the tasks serve on after the first copy, because one has an upload or a download.
    fn waits_for_transfers(&self, acks: &Acks) -> bool {
        let waited = self.now - self.known.meta.updated_at;
        self.group.tasks(self.view).any(|(user, task)| {
            serves(self.view, task) && drain::waits_for_transfers(acks, user.service, task, waited)
        })
    }

    /// Whether the tasks serve on, so that their front pages are known when the new ones answer.
    fn waits_for_probes(&self) -> bool {
        let mut tasks = self.group.tasks(self.view);
        self.now < self.known.meta.created_at + moves::PROBING_TIME
            && tasks.any(|(user, task)| serves(self.view, task) && moves::is_judged(user.service))
    }

    /// Whether a person has asked for this before the source was lost, and so was not warned that
    /// its containers may go on writing.
    fn may_split_unannounced(&self) -> bool {
        let view = self.view;
        let known = self.known;
        !known.automatic
            && !known
                .warnings
                .iter()
                .any(|text| text.contains(ONLY_CUT_OFF))
            && !is_up(view, &known.from)
            && !self.group.volumes.is_empty()
            && split_warning(view, &Policies::of(view), &self.group).is_some()
    }

    /// Whether a restore takes the volumes from a node on which other containers could go on
    /// writing to them.
    fn leaves_working_node(&self) -> bool {
        let known = self.known;
        known.kind() == Restore
            && known.from != known.to
            && is_up(self.view, &known.from)
            && !has_broken_disk(self.view, &known.from)
    }

    fn waited(&self) -> Duration {
        self.now - self.known.phase_since
    }

    fn enter(&mut self, phase: OperationPhase) {
        self.operation.set_phase(phase);
        self.operation.phase_since = self.now;
        if phase != Ended {
            self.operation.report = StepReport::default();
        }
    }

    fn stop(&mut self) -> Result<(), StepError> {
        let view = self.view;
        let group = &self.group;
        // Services may have been changed while the volumes were copied.
        let mut can_start = true;
        match self.known.kind() {
            _ if self.known.from == self.known.to => {}
            Restore if group.awaits_restore() => can_start = group.require_complete(view).is_ok(),
            Restore => group.require_complete(view)?,
            _ => group.require_portable(view)?,
        }
        // A move is not to blame for a task that didn't work before.
        let works = |user: &data::User<'_>| {
            group.tasks(view).any(|(owner, task)| {
                owner.service.id == user.service.id
                    && owner.slot == user.slot
                    && task.status.state() == TaskState::Running
            })
        };
        // A rollback starts its services itself, when all volumes have gone back.
        if !self.known.is_moving_back() && can_start && self.known.request.release.is_none() {
            let users = group.users.iter().filter(|user| user.should_run());
            self.operation.slots = users
                .filter(|user| self.known.kind() != Move || works(user))
                .map(data::User::slot_ref)
                .collect();
        }
        self.enter(Stop);
        Ok(())
    }

    /// A slot whose task may still use the volumes, or has not been told to stop.
    fn running(&self) -> Option<String> {
        let mut tasks = self.group.tasks(self.view);
        let found = tasks.find(|(user, task)| {
            may_live(self.view, task) || (is_runnable(task) && !user.service.spec.is_job())
        });
        found.map(|(user, _)| user.name())
    }

    /// Whatever the target does from now on, its files don't count until the commit.
    fn activate(&mut self) {
        // A target that takes up its earlier volumes is marked already, with their true age.
        if !self.known.reuses_volumes {
            self.mark_former(FormerNode {
                never_used: true,
                ..self.former_node(node_name(self.view, &self.known.to))
            });
        }
        self.overrule_unknown_volumes();

        // With the time in it, the number also exceeds those that restored managers have forgotten.
        let generations = self
            .volumes
            .iter()
            .map(|volume| highest_generation(self.view, volume));
        let highest = generations.max().unwrap_or(0);
        let next = highest
            .saturating_add(1)
            .max(self.now.as_millis().unsigned_abs());
        for volume in &mut self.volumes {
            volume.generation = next;
            if self.known.kind() == Restore && volume.inheritance() != Inheritance::None {
                recovery::become_other_writer(volume, &self.known.id, self.now);
            }
        }
        self.enter(Activate);
    }

    /// Marks the nodes that have the volumes in a generation that the managers didn't know. Once
    /// the next generation begins, nothing else would show that they have to give these files up.
    fn overrule_unknown_volumes(&mut self) {
        for volume in &mut self.volumes {
            for node in self.view.nodes().iter() {
                if has_unknown_volume(self.view, volume, &node.id) {
                    let name = node.description.hostname.clone();
                    volume.former_nodes.retain(|former| former.name != name);
                    let former = FormerNode::overruled(name, volume, self.now);
                    volume.former_nodes.push(former);
                }
            }
        }
    }

    /// Returns the record for a node whose files stop counting now.
    fn former_node(&self, name: String) -> FormerNode {
        FormerNode {
            name,
            since: self.now,
            group: self.known.volume_ids.clone(),
            copied_at: match self.known.kind() {
                // What a node that was away has may be newer than what the operator has restored.
                Restore if is_up(self.view, &self.known.from) => None,
                _ => self.operation.taken_at,
            },
            never_used: false,
        }
    }

    fn mark_former(&mut self, former: FormerNode) {
        for volume in self
            .volumes
            .iter_mut()
            .filter(|_| self.known.from != self.known.to)
        {
            volume.former_nodes.retain(|node| node.name != former.name);
            volume.former_nodes.push(former.clone());
        }
    }

    fn commit(&mut self) {
        let view = self.view;
        let known = self.known;
        let node_name = node_name(view, &known.to);
        if let Some(first) = self.volumes.first() {
            self.mark_former(self.former_node(first.node_name.clone()));
        }
        let will_return = known.kind() == Move
            && must_leave(view, &known.from)
            && members::is_crowded(view, &self.group, &known.to);
        for volume in &mut self.volumes {
            volume.returns_to = will_return.then(|| known.from.clone());
            volume.former_nodes.retain(|node| node.name != node_name);
            (volume.node_id, volume.node_name) = (known.to.clone(), node_name.clone());
            volume.moved_at = Some(self.now);
            let instant = known
                .restored_to
                .get(&volume.id)
                .copied()
                .or(known.taken_at);
            volume.rewound_to = instant.filter(|_| known.kind() != Move);
            volume.stay_reason.clear();
            volume.possible_nodes.clear();
            volume.lost_at = None;
            volume.left_behind = false;
            if known.kind() == Restore {
                // The operator who asks for a restore gets a warning instead.
                let is_unasked = volume.inheritance() == Inheritance::AwaitsRestore;
                volume.doubt = known.doubts.get(&volume.id).filter(|_| is_unasked).cloned();
            }
            volume.set_inheritance(Inheritance::None);
            for former in volume
                .former_nodes
                .iter_mut()
                .filter(|_| known.kind() != Move && !known.keeps_volumes())
            {
                former.copied_at = former.copied_at.min(known.taken_at);
            }
            let claims = volume
                .sources()
                .flat_map(|source| view.claims_to(source))
                .filter(|claim| {
                    claim.node_id == known.from || data::node_of(view, claim) == known.from
                });
            self.others.extend(claims.map(|claim| {
                Change::update(DataClaim {
                    node_id: known.to.clone(),
                    node_name: node_name.clone(),
                    ..DataClaim::clone(claim)
                })
            }));
        }
        self.operation.warnings.extend(
            known
                .doubts
                .values()
                .chain(known.undrilled.values())
                .cloned(),
        );
        self.undo_jobs();
        self.retry_users();
        self.enter(Start);
        self.stay_if_drained();
    }

    /// Keeps what the drills say about a backup that was downloaded.
    fn note_drills(&mut self, result: &BackupResult) {
        let id = result.volume_id.clone();
        let backup = result.backup.clone().map(Into::into);
        if let Some(doubt) = result.warnings.first() {
            self.operation.doubts.insert(id, doubt.clone());
        } else if let Some(warning) = backup.as_ref().and_then(undrilled) {
            self.operation.undrilled.insert(id, warning);
        }
    }

    /// Lets the jobs run again whose work the new files lack, or names them.
    fn undo_jobs(&mut self) {
        // A rollback returns the code together with its data.
        let undone = if self.known.kind() == Move || self.known.request.release.is_some() {
            UndoneJobs::default()
        } else {
            provenance::undo(self.view, self.known, &self.volumes)
        };

        for volume in &mut self.volumes {
            volume.undone.clone_from(&undone.warnings);
            volume
                .undone
                .extend(self.known.undrilled.get(&volume.id).cloned());
        }
        self.others.extend(undone.changes);
        self.operation.reruns = undone.reruns;
        self.operation.warnings.extend(undone.warnings);
    }

    /// Ends the delay of tasks that have failed on the old files, or for the lack of them.
    fn retry_users(&mut self) {
        let view = self.view;
        let mut services: Vec<&Service> =
            self.group.users.iter().map(|user| user.service).collect();
        services.dedup_by_key(|service| service.id.clone());
        for service in services {
            let mut tasks = view.tasks_of(&service.id);
            if tasks.any(|task| task.is_delayed(self.now))
                && !self.operation.reruns.contains(&service.spec.name)
            {
                self.others.push(Change::update(Service {
                    retry_version: view.version(),
                    ..service.clone()
                }));
            }
        }
    }

    /// Lets the tasks that were stopped for this operation start again, also on a drained node.
    fn stay_if_drained(&mut self) {
        let error = Some(&*self.operation.error).filter(|error| !error.is_empty());
        for volume in &mut self.volumes {
            if must_leave(self.view, &volume.node_id) {
                error
                    .unwrap_or("it has just been placed there")
                    .clone_into(&mut volume.stay_reason);
            }
        }
    }

    fn watch_start(&mut self) -> Result<(), StepError> {
        let known = self.known;
        self.stay_if_drained();
        match start::is_complete(self.view, known, self.now) {
            Ok(false) => {}
            Ok(true) => self.end(),
            Err(why)
                if known.kind() == Move
                    && !known.is_moving_back()
                    && is_up(self.view, &known.from) =>
            {
                // The tasks may have acknowledged writes, so the old copy won't do.
                (self.operation.from, self.operation.to) = (known.to.clone(), known.from.clone());
                self.operation.error = why.to_string();
                self.enter(Prepare);
            }
            Err(why) => return Err(why),
        }
        Ok(())
    }

    fn fail(&mut self, why: &StepError) {
        self.operation.error = match self.known.direction() {
            Direction::Forward => why.to_string(),
            Direction::Back { cause } => {
                format!("{cause}, and moving it back has failed too: {why}")
            }
        };
        if self.known.kind().relocates() {
            // Each attempt stops the tasks, so only a person begins another one.
            for volume in &mut self.volumes {
                volume.returns_to = None;
            }
            self.stay_if_drained();
        }
        self.end();
    }

    fn end(&mut self) {
        // A drill is only about its first volume.
        let count = match self.known.kind() {
            Backup | Restore => self.volumes.len(),
            _ => 1,
        };
        for index in 0..count.min(self.volumes.len()) {
            let history = self.history_after(&self.volumes[index]);

            let volume = &mut self.volumes[index];
            if self.known.kind() == Backup && history.last_good != volume.backups.last_good {
                volume.backup_mark = volume.on(&self.known.to).and_then(LocalCopies::last_mark);
            }
            if self.known.kind() == Drill && self.operation.error.is_empty() {
                volume.doubt = None;
            }
            volume.backups = BackupHistory::new(volume.backups.to.clone(), history);
        }
        self.enter(Ended);
    }

    /// Returns the history of a volume's backups with the outcome of this operation.
    fn history_after(&self, volume: &Volume) -> History {
        let mut history = History::from(&volume.backups);
        let report = &self.known.report;
        let mut results = report.results.iter();
        let result = results.find(|result| result.volume_id == volume.id);
        let outcome = match result {
            // The destination has been changed since it began.
            Some(result) if result.to != volume.backups.to => return history,
            Some(result) => result.outcome(),
            None if !self.operation.error.is_empty() => {
                Err(Failure::new(self.cause, &self.operation.error))
            }
            None => Ok(Report::default()),
        };
        match (self.known.backup_job(), &outcome) {
            (Some(job), _) => history.record(job, &outcome, self.now),
            (None, Err(failure)) => history.note_damage(failure, self.now),
            (None, Ok(_)) => {}
        }
        history
    }

    fn changes(mut self) -> Vec<Change> {
        let changed = self
            .volumes
            .into_iter()
            .zip(self.group.volumes)
            .filter(|(new, old)| new != *old);
        self.others
            .extend(changed.map(|(new, _)| Change::update(new)));
        self.others
            .extend((self.operation != *self.known).then(|| Change::update(self.operation)));
        self.others
    }
}
