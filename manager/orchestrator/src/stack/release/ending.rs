//! The two ways in which a release ends: the new version stays, or everything goes back.

use std::time::Duration;

use model::http::Site;
use model::release::{Member, MemberRole, Phase, ReleaseFailure};
use model::{DeploymentOutcome, Revision, RolloutState, Service, Task, TaskState};
use store::Change;

use super::Step;
use super::members::is_at_work;
use super::sites::SiteJudge;
use super::tasks::{Fault, FaultKind};
use crate::service::extension::is_in_background;
use crate::service::listening::takes_connections;
use crate::service::slots::{self, is_runnable};
use crate::service::{self, proof};
use crate::sides::Part;
use crate::stack::error::RunningJob;
use crate::stack::outcome::{self, Ending};
use crate::stack::{records, rollback_command};

/// How long the other tasks of a side wait for those of its sites, which may still call them.
const SITE_DRAIN_WAIT: Duration = Duration::from_secs(10);
/// How long the result of a failed release waits for a job that is still running.
const JOB_WAIT: Duration = Duration::from_secs(30);

impl Step<'_, '_> {
    /// Keeps the new version.
    pub(super) fn commit(&mut self) {
        self.complete_rollouts();
        self.note_transfers();
        self.enter(Phase::Commit);
        self.retire_loser(is_reached_from_outside);
    }

    /// The ingresses forget a task when it gets its signal, but its transfers may go on after that.
    fn note_transfers(&mut self) {
        let (view, answers) = (self.view, self.observed.answers);
        let has_transfers = |task: &Task| {
            let by_node = answers.get(&task.id);
            by_node.is_some_and(|by_node| by_node.values().any(|counts| counts.has_transfers))
        };

        for member in &mut self.release.members {
            let Some(service) = view.services().named(&member.service) else {
                continue;
            };
            member.had_transfers |= view
                .tasks_of(&service.id)
                .any(|task| task.revision != member.new_revision && has_transfers(task));
        }
    }

    /// Ends a release that has failed.
    pub(super) fn fail(&mut self, mut fault: Fault, judge: &SiteJudge) {
        let culprit = self.release.member(&fault.service);
        let is_kept =
            fault.kind == FaultKind::Tasks && culprit.is_some_and(|member| member.keeps_failure);
        let outcome = match fault.kind {
            FaultKind::Superseded => DeploymentOutcome::Replaced,
            FaultKind::Answers => DeploymentOutcome::RequestsFailed,
            FaultKind::Tasks | FaultKind::RolledBack => DeploymentOutcome::Failed,
        };

        if self.release.members.is_empty() || is_kept {
            self.keep_despite(fault, outcome);
        } else if self.release.phase() == Phase::Watch
            && fault.kind == FaultKind::Tasks
            && judge.old_side_fails()
        {
            fault.reason += "; the old version no longer answers, so the new one stays";
            self.keep_despite(fault, outcome);
        } else {
            self.abort(fault);
        }
    }

    /// Keeps the new version, and records that the release has failed.
    pub(super) fn keep_despite(&mut self, fault: Fault, outcome: DeploymentOutcome) {
        self.release.failure = Some(ReleaseFailure {
            outcome: outcome.into(),
            reasons: vec![fault.reason],
            service: fault.service,
        });
        self.commit();
    }

    /// Ends the rollouts that the release has judged itself.
    pub(super) fn complete_rollouts(&mut self) {
        for known in self
            .services_with(MemberRole::Beside)
            .into_iter()
            .chain(self.services_with(MemberRole::InPlace))
        {
            let mut service = known.clone();
            if let Some(rollout) = &mut service.rollout
                && rollout.state() == RolloutState::Updating
                && rollout.to == known.revision
            {
                rollout.set_state(RolloutState::Completed);
                rollout.completed_at = Some(self.observed.now);
                rollout.message.clear();
                self.changes.push(Change::update(service));
            }
        }
    }

    /// Lets the tasks of the chosen services stop that belong to the side which is not current.
    pub(super) fn retire_loser(&mut self, is_chosen: impl Fn(&Service) -> bool) {
        let is_new_side = self.release.is_old_side_current();
        let losers: Vec<String> = self
            .release
            .members_with(MemberRole::Beside)
            .filter_map(|member| {
                let service = self.view.services().named(&member.service)?;
                let revision = if is_new_side {
                    member.new_revision
                } else {
                    member.old_revision
                };
                is_chosen(service).then(|| Revision::id_of(&service.id, revision))
            })
            .filter(|id| !self.release.retired.contains(id))
            .collect();
        self.release.retired.extend(losers);
    }

    /// Lets the rest of the side that has lost stop, once its sites can no longer call it. Returns
    /// whether that is so.
    fn retire_behind_sites(&mut self) -> bool {
        let is_stopping = |site: &&Service| {
            let part = Part::of(self.view, site);
            let mut tasks = self.view.tasks_of(&site.id);
            is_reached_from_outside(site)
                && tasks.any(|task| {
                    part.is_retired(task)
                        && task.is_live()
                        && slots::may_live(self.view, task)
                        && !is_in_background(self.view, task)
                })
        };
        let are_sites_gone = self.observed.now >= self.release.phase_since + SITE_DRAIN_WAIT
            || !self
                .services_with(MemberRole::Beside)
                .iter()
                .any(is_stopping);

        if are_sites_gone {
            self.retire_loser(|_| true);
        }
        are_sites_gone
    }

    /// Removes what is left of the old version, and records the result.
    pub(super) fn clean_up_after_commit(&mut self) {
        let view = self.view;
        let are_sites_gone = self.retire_behind_sites();
        if are_sites_gone {
            let removed = self.services_with(MemberRole::Removed);
            self.changes
                .extend(removed.into_iter().flat_map(service::remove));
        }

        let failure = self.release.failure.as_ref().map(Ending::of_failure);
        let ending =
            failure.or_else(|| outcome::of_services(view, self.known, self.observed.status_of));
        let removed = self.services_with(MemberRole::Removed);
        if removed.iter().all(|service| service.removing) && !self.has_stopping_tasks() {
            self.result = ending;
        }

        self.is_over = are_sites_gone
            && self.changes.is_empty()
            && self.known.release.as_ref() == Some(&self.release)
            && (self.result.is_some() || !self.known.is_pending())
            && !self.has_leftovers();
    }

    /// Whether the result has to wait for tasks that are stopping.
    fn has_stopping_tasks(&self) -> bool {
        let view = self.view;
        let is_stopping = |service: &Service| {
            let mut tasks = view.tasks_of(&service.id);
            if service.removing {
                return tasks.any(|task| task.is_live() && slots::may_live(view, task));
            }
            let name = &service.spec.name;
            let is_own =
                self.release.member(name).is_some() || self.known.generations.contains_key(name);
            is_own
                && !self.drains_in_background(service)
                && ((self.observed.status_of)(service).stopping > 0
                    || proof::is_retreating(view, service))
        };

        let mut services = view.deployed_services_of(&self.known.stack_id);
        services.any(|service| is_stopping(service))
    }

    /// Whether the old tasks of a service are servers that have had no new connection since a
    /// switch. They only finish their last requests, so the result does not wait for them.
    fn drains_in_background(&self, service: &Service) -> bool {
        let part = Part::of(self.view, service);
        let mut old_tasks = self.view.tasks_of(&service.id).filter(|task| {
            task.is_live() && (!task.is_wanted() || task.revision != service.revision)
        });
        let member = self.release.member(&service.spec.name);

        self.release.phase() == Phase::Commit
            && !member.is_some_and(|member| member.had_transfers)
            && old_tasks.all(|task| {
                (part.stands_by(task) || part.is_retired(task))
                    && takes_connections(service, task) == Some(true)
            })
            && !proof::is_retreating(self.view, service)
    }

    /// Whether anything is left that only the release keeps from getting requests.
    fn has_leftovers(&self) -> bool {
        let view = self.view;
        view.services_of(&self.known.stack_id).any(|service| {
            let part = Part::of(view, service);
            let mut tasks = view.tasks_of(&service.id);
            (service.removing && self.release.member(&service.spec.name).is_some())
                || tasks.any(|task| is_runnable(task) && part.is_retired(task))
        })
    }

    /// Makes the old side current, and gives each service its old specification.
    pub(super) fn abort(&mut self, fault: Fault) {
        let mut reasons = vec![fault.reason.clone()];
        let phase = self.release.phase();

        for index in 0..self.release.members.len() {
            let member = self.release.members[index].clone();
            let Some(service) = self.view.services().named(&member.service) else {
                continue;
            };
            if member.role() == MemberRole::Beside && phase == Phase::Confirm {
                // Its old side has stopped, so the new tasks serve until they are replaced.
                let old = Revision::id_of(&service.id, member.old_revision);
                self.release.retired.retain(|id| *id != old);
                self.release.members[index].set_role(MemberRole::Rolling);
            }
            if self.keeps_new_image(&member, service, &fault) {
                reasons.push(self.note_on_kept_image(&member));
                self.release.members[index].before = None;
            }
        }

        let outcome = match fault.kind {
            FaultKind::Superseded => DeploymentOutcome::Replaced,
            _ => DeploymentOutcome::RolledBack,
        };
        self.release.failure = Some(ReleaseFailure {
            outcome: outcome.into(),
            reasons,
            service: fault.service,
        });
        self.enter(Phase::Abort);
        // Requests of visitors may still be on their way through the new side.
        self.retire_loser(|service| phase != Phase::Watch || is_reached_from_outside(service));
        self.restore_members();
    }

    /// Whether a service works with a new image that has started on its data. The old image may
    /// not be able to read that data any more.
    fn keeps_new_image(&self, member: &Member, service: &Service, fault: &Fault) -> bool {
        let has_new_image = member
            .before
            .as_ref()
            .is_some_and(|before| before.task.container.image != service.spec.task.container.image);
        let mut tasks = self.view.tasks_of(&service.id);
        let works = tasks.any(|task| {
            task.revision == member.new_revision
                && task.is_wanted()
                && task.status.state() == TaskState::Running
        });
        // If a site fails whose own tasks are the same, any of the changed services is the cause.
        let culprit = self.release.member(&fault.service);
        let is_suspect = fault.service == member.service
            || (fault.kind == FaultKind::Answers && !culprit.is_some_and(Member::has_new_tasks));

        matches!(member.role(), MemberRole::InPlace | MemberRole::Rolling)
            && service.spec.task.container.written_data().is_some()
            && has_new_image
            && works
            && !is_suspect
    }

    fn note_on_kept_image(&self, member: &Member) -> String {
        let note = format!(
            "{} keeps its new image, which has started on its data",
            member.service
        );
        let stack = self.view.stacks().get(&self.known.stack_id);
        let target = records::last_good(self.view, &self.known.stack_id)
            .or_else(|| records::rollback_target(self.view, stack?));

        match target {
            Some(target) => {
                let data = if target.snapshots.is_empty() {
                    ""
                } else {
                    ", and with --with-data also the old data"
                };
                let command = rollback_command(target);
                format!("{note}; `{command}` restores the old image{data}")
            }
            None => note,
        }
    }

    /// Restores the members that can go back now.
    fn restore_members(&mut self) {
        let (view, now) = (self.view, self.observed.now);
        let failure = self.release.failure.as_ref();
        let reason = failure.and_then(|failure| failure.reasons.first().cloned());

        let has_added_services = !self.services_with(MemberRole::Added).is_empty();

        for member in &mut self.release.members {
            let service = view.services().named(&member.service);
            let restored = match (member.role(), service, &member.before) {
                (MemberRole::Added, Some(service), _) => service::remove(service),
                // A release that this one has interrupted had added it.
                (MemberRole::Displaced, Some(service), None) if member.old_revision == 0 => {
                    service::remove(service)
                }
                (_, _, None) => continue,
                (MemberRole::Displaced, Some(service), _) if service.removing => continue,
                (MemberRole::Displaced, None, Some(_)) if has_added_services => continue,
                (MemberRole::Displaced, None, Some(before)) => {
                    service::recreate(before.clone(), &self.known.stack_id, &mut *self.ids)
                }
                (MemberRole::Job, Some(job), _) if is_at_work(view, job) => continue,
                (_, Some(service), Some(before))
                    if !service.removing
                        && !member.is_leaving()
                        && service.revision == member.new_revision =>
                {
                    let generation = self.known.generations.get(&member.service);
                    let way_back = service::WayBack {
                        spec: before,
                        revision: member.old_revision,
                        only_tasks: generation.is_some_and(|own| *own != service.generation),
                        reason: reason.as_deref().unwrap_or_default(),
                    };
                    vec![Change::update(service::restore(
                        view, service, way_back, now,
                    ))]
                }
                // It has returned by itself, or a later command has taken it over.
                _ => Vec::new(),
            };
            member.before = None;
            self.changes.extend(restored);
        }
    }

    /// Waits until the old version is back, and records the result.
    pub(super) fn clean_up_after_abort(&mut self) {
        self.restore_members();
        let running_job = self.running_job();
        self.release.message = running_job
            .as_ref()
            .map_or_else(String::new, ToString::to_string);

        let may_leave_job = self.observed.now >= self.release.phase_since + JOB_WAIT;
        let is_back = |member: &Member| {
            member.before.is_none() || (member.role() == MemberRole::Job && may_leave_job)
        };
        let is_restored = self.retire_behind_sites()
            && self.known.release.as_ref() == Some(&self.release)
            && self.changes.is_empty()
            && self.release.members.iter().all(is_back);
        if !is_restored || self.has_stopping_tasks() || self.has_leftovers() {
            return;
        }
        let Some(mut ending) = self.release.failure.as_ref().map(Ending::of_failure) else {
            return;
        };

        let mut accepted = Vec::new();
        for member in &self.release.members {
            let service = self.view.services().named(&member.service);
            let Some(service) = service
                .filter(|service| service.revision == member.old_revision || member.is_leaving())
            else {
                continue;
            };
            // The failure is that of the deployment. The service is as it is wanted again.
            let mut returned = Service::clone(service);
            if service::accept_rollback(&mut returned) {
                accepted.push(Change::update(returned.clone()));
            }

            let status = (self.observed.status_of)(&returned);
            let was_replaced = member.has_new_tasks() || member.role() == MemberRole::Displaced;
            if was_replaced && (status.failed || status.failing) {
                let reasons: Vec<String> = status.reasons.iter().map(ToString::to_string).collect();
                ending.add_failure(format!(
                    "the old version of {} doesn't run either: {}",
                    member.service,
                    reasons.join("; ")
                ));
            } else if was_replaced && !status.converged {
                return;
            }
        }

        // The release goes on until the job has ended, because its settings go back then.
        self.is_over = running_job.is_none();
        if let Some(job) = running_job {
            ending.add_note(job.to_string());
        }
        self.changes = accepted;
        self.result = Some(ending);
    }

    /// Returns a job that a failed release has started, and that may still finish.
    fn running_job(&self) -> Option<RunningJob> {
        let mut jobs = self.release.members_with(MemberRole::Job);
        let member = jobs.find(|member| member.before.is_some())?;
        Some(RunningJob::new(&self.known.spec.name, &member.service))
    }

    /// Ends the release of a stack that is being removed.
    pub(super) fn end_with_stack(&mut self) {
        let reason = "the stack was removed".to_owned();
        self.result = Some(Ending::new(DeploymentOutcome::Replaced, vec![reason]));
        self.is_over = true;
    }
}

fn is_reached_from_outside(service: &Service) -> bool {
    Site::is_served(&service.spec) || crate::allocator::publishes(&service.spec)
}
