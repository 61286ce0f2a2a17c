//! Runs jobs again after the data that they had prepared has gone back. Every restore, failover and
//! start without data passes [`undo`].
//!
//! A migration reaches its database over the network, so all jobs of a stack count, whatever they
//! mount. A job that services wait for gets a [`Rerun`]: it starts when the data's services work
//! again, and new tasks of its dependents wait for it. Any other job may not be safe to repeat, and
//! is only named.

use std::collections::BTreeSet;
use std::time::Duration;

use model::volume::Rerun;
use model::{DependencyCondition, Service, Task, TaskState};
use prost::Message;
use spec::Timestamp;
use store::{Change, View};

use super::draft::Draft;
use super::releases::application;
use super::slots::is_runnable;
use crate::gate::condition::{find, has_done, is_complete, is_healthy};
use crate::{data, release, rollout, stability};

/// How often a job looks whether the services of its data work.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The consequences for jobs of data that has gone back.
#[derive(Default)]
pub(crate) struct UndoneJobs {
    pub(crate) changes: Vec<Change>,
    /// The names of the jobs that run again.
    pub(crate) reruns: Vec<String>,
    /// A warning for each later job that doesn't.
    pub(crate) warnings: Vec<String>,
}

/// Takes back the jobs whose work the data of some `owners` no longer has. That data shows an
/// `instant`, and `has_job` says whether its record has the job with an ID.
pub(crate) fn undo(
    view: &View,
    owners: &[&Service],
    instant: Timestamp,
    has_job: impl Fn(&String) -> bool,
) -> UndoneJobs {
    let mut undone = UndoneJobs::default();
    for job in neighbours(view, owners) {
        let name = &job.spec.name;
        let is_awaited = is_awaited(view, job);
        if is_awaited && job.rerun.is_none() && has_job(&job_id(job)) {
            continue;
        }

        // The job of a failed release is not tried on the data that a person has just restored.
        let mut tasks = view.tasks_of(&job.id);
        let is_at_work = view.tasks_of(&job.id).any(|task| task.is_wanted());
        if is_awaited && (job.rerun.is_some() || is_at_work || is_complete(view, job)) {
            undone.changes.extend(begin(view, job, owners));
            undone.reruns.push(name.clone());
        } else if is_awaited
            || tasks.any(|task| has_done(view, job, task) && task.meta.updated_at > instant)
        {
            undone.warnings.push(format!(
                "the data lacks the last run of job {name}; if it needs that, run `minictl service update --force {name}`"
            ));
        }
    }

    for service in neighbours(view, owners) {
        let mut dependencies = service.spec.depends_on.iter();
        if dependencies.any(|on| undone.reruns.contains(&on.service)) {
            undone.changes.extend(recall_unplaced_tasks(view, service));
        }
    }
    undone
}

/// Ends the tasks that have passed their gate, and only wait for a node or for the new files.
/// Their successors wait for the job.
fn recall_unplaced_tasks(view: &View, service: &Service) -> Vec<Change> {
    let mut changes = Vec::new();
    for task in view.tasks_of(&service.id) {
        if task.desired_state() == TaskState::Running && task.node_id.is_empty() {
            let mut task = Task::clone(task);
            task.set_desired_state(TaskState::Shutdown);
            task.status.set_state(TaskState::Shutdown);
            "a job has to run again first".clone_into(&mut task.reason);
            changes.push(Change::update(task));
        }
    }
    changes
}

/// Works like [`undo`] for services that start without their data. The warnings name all jobs.
pub(crate) fn undo_all(view: &View, owners: &[&Service]) -> UndoneJobs {
    let mut undone = undo(view, owners, Timestamp::EPOCH, |_| false);
    for name in &undone.reruns {
        undone.warnings.push(format!("job {name} runs again"));
    }
    undone
}

/// Returns the jobs that services wait for in the stacks of some services.
pub(crate) fn awaited_jobs<'a>(view: &'a View, owners: &[&Service]) -> Vec<&'a Service> {
    let mut jobs = neighbours(view, owners);
    jobs.retain(|job| is_awaited(view, job));
    jobs
}

/// Returns the ID that the current version of a job has in the record of a volume.
pub(crate) fn job_id(job: &Service) -> String {
    let mut task = job.spec.task.clone();
    task.container.registry_auth = None;
    safeguards::provenance::job_id(&job.spec.name, &task.encode_to_vec())
}

/// Returns the name of a service that has to work before a job can run again.
pub(crate) fn awaited_owner<'a>(
    view: &'a View,
    job: &'a Service,
    now: Timestamp,
) -> Option<&'a String> {
    let rerun = job.rerun.as_ref()?;
    let works = |owner: &Service| {
        let monitor = rollout::monitor_period(&owner.spec.update_config());
        let working = view.tasks_of(&owner.id).filter(|task| {
            (is_healthy(view, task) || has_done(view, owner, task))
                && !data::is_displaced(view, owner, task)
                && stability::time_until_proven(task, monitor, now).is_zero()
        });

        // A sidecar that is scaled to 0 is not waited for.
        let is_needed = owner.spec.is_global()
            || job
                .spec
                .depends_on
                .iter()
                .any(|on| on.service == owner.spec.name);
        // A sidecar that is stopped is not waited for either.
        let wanted = if owner.is_stopped() {
            0
        } else {
            data::slot_count(owner)
        };
        working.count() as u64 >= wanted.max(is_needed.into())
    };

    // The restore of another volume would interrupt the job.
    let gets_other_files = |other: &Service| {
        view.tasks_of(&other.id)
            .any(|task| task.is_wanted() && data::is_relocated(view, task))
    };

    neighbours(view, &[job])
        .into_iter()
        .find(|other| {
            (rerun.after.contains(&other.spec.name) && !works(other)) || gets_other_files(other)
        })
        .map(|other| &other.spec.name)
}

/// Holds a job back for its [`awaited_owner`]. This has no deadline, as a download may take hours.
pub(super) fn wait_for_owner(draft: &mut Draft<'_, '_>) -> Option<String> {
    let owner = awaited_owner(draft.view, &draft.service, draft.now)?.clone();
    draft.service.waiting = None;
    draft.recheck_at(draft.now + CHECK_INTERVAL);
    Some(owner)
}

/// Removes the mark of a job that has completed again, or that nothing waits for any more.
pub(super) fn end_if_complete(draft: &mut Draft<'_, '_>) {
    let job = &draft.service;
    if job.rerun.is_some() && (is_complete(draft.view, job) || !is_awaited(draft.view, job)) {
        draft.service.rerun = None;
    }
}

fn begin(view: &View, known: &Service, owners: &[&Service]) -> Vec<Change> {
    let mut job = known.clone();
    job.waiting = None;
    job.release.skipped = None;

    let Rerun { after } = job.rerun.get_or_insert_default();
    for owner in owners {
        // An owner that waits for a job may be held back by this one, or by one that waits in turn.
        let is_needed = known
            .spec
            .depends_on
            .iter()
            .any(|on| on.service == owner.spec.name);
        let comes_first = is_needed || !waits_for_job(view, owner);
        if comes_first && !owner.spec.is_job() && !is_awaited(view, owner) {
            after.push(owner.spec.name.clone());
        }
    }
    after.sort();
    after.dedup();

    let mut changes = Vec::new();
    if job.spec.is_job() {
        job.job_iteration += 1;
    } else {
        for task in view.tasks_of(&job.id).filter(|task| is_runnable(task)) {
            // One that has not been started yet will find the new data.
            if task.desired_state() == TaskState::Running && !task.node_id.is_empty() {
                changes.push(Change::update(Task {
                    desired_state: TaskState::Shutdown.into(),
                    ..Task::clone(task)
                }));
            }
        }
    }

    changes.push(Change::update(job));
    changes
}

/// Returns the services in the stacks of some services, without the commands of `compose run`.
fn neighbours<'a>(view: &'a View, owners: &[&Service]) -> Vec<&'a Service> {
    let stacks: BTreeSet<&str> = owners.iter().map(|owner| &*owner.stack_id).collect();
    stacks
        .into_iter()
        .filter(|id| !id.is_empty())
        .flat_map(|id| view.services_of(id))
        .map(AsRef::as_ref)
        .filter(|service: &&Service| !service.removing && !service.spec.is_one_off())
        .collect()
}

fn is_awaited(view: &View, job: &Service) -> bool {
    release::is_awaited(&job.spec, &application(view, &job.stack_id))
}

/// Whether a service waits for the completion of a job, directly or through others.
fn waits_for_job(view: &View, service: &Service) -> bool {
    let mut seen = BTreeSet::new();
    let mut pending = vec![service];
    while let Some(next) = pending.pop() {
        for on in &next.spec.depends_on {
            if on.condition() == DependencyCondition::CompletedSuccessfully {
                return true;
            }
            if seen.insert(&on.service)
                && let Some(other) = find(view, &on.service)
            {
                pending.push(other);
            }
        }
    }
    false
}
