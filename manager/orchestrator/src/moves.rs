//! Judges a task that has come from another node by a drain or a move. Like a release, it has to
//! listen, and its front page must be no worse than that of its predecessor.
//!
//! The result is stored in the task. The predecessor stays until then if both can run at once, and
//! the commands that move tasks report a [`failure`].

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::http::Page;
use model::{OperationKind, Service, Task, TaskState};
use spec::Timestamp;
use store::{Change, View};

use crate::acks::TaskResponses;
use crate::rollout::{self, trial};
use crate::service::slots::serves;
use crate::stability;

/// How long a failure counts once the task serves anyway, because nothing better is left.
const REPORTED_FOR: Duration = Duration::from_mins(2);
/// How long a move waits for the first answer of the task that it replaces.
const BASELINE_WAIT: Duration = Duration::from_secs(5);
/// How long sites are probed more often after a restore, while their databases start.
const PROBED_AFTER_RESTORE: Duration = Duration::from_mins(1);
/// How long the leader may need to notice a move and to begin its probes. No task of a site is
/// stopped for a move earlier, however short its `monitor` is.
pub(crate) const PROBING_TIME: Duration = Duration::from_secs(2);

/// Returns the task that this one replaces, if that has worked and was moved by a plan.
pub(crate) fn predecessor<'a>(view: &'a View, task: &Task) -> Option<&'a Task> {
    let earlier = view
        .tasks_of(&task.service_id)
        .filter(|other| other.slot == task.slot && other.meta.created_at < task.meta.created_at)
        .filter(|other| other.node_id != task.node_id && other.status.running_since.is_some())
        .max_by_key(|other| other.meta.created_at)?;
    let service = view.services().get(&task.service_id)?;
    let node = view.nodes().get(&earlier.node_id)?;

    let is_move = task.slot != 0
        && (earlier.revision, task.revision) == (service.revision, service.revision)
        && !node.status.state().is_away()
        && match earlier.status.state() {
            TaskState::Running => true,
            TaskState::Shutdown => task.meta.created_at < earlier.meta.updated_at + REPORTED_FOR,
            _ => false,
        };
    is_move.then_some(earlier)
}

/// Whether a task has a [`predecessor`] that still serves.
pub(crate) fn has_fallback(view: &View, task: &Task) -> bool {
    predecessor(view, task).is_some_and(|earlier| serves(view, earlier))
}

/// Returns how a task that runs has failed after its move, if it has.
pub(crate) fn failure<'a>(view: &View, task: &'a Task, now: Timestamp) -> Option<&'a str> {
    let why = task.move_failure.as_deref().filter(|_| task.is_live())?;
    (now < task.meta.updated_at + REPORTED_FOR || has_fallback(view, task)).then_some(why)
}

/// Whether a task has yet to show that it works after its move.
pub(crate) fn is_unproven(view: &View, task: &Task, now: Timestamp) -> bool {
    let may_be_unseen = now < task.meta.created_at + PROBING_TIME
        && view
            .services()
            .get(&task.service_id)
            .is_some_and(|service| is_judged(service))
        && predecessor(view, task).is_some();
    may_be_unseen || task.expected_page.is_some() || failure(view, task, now).is_some()
}

/// Returns the front page that a service's tasks have to match after their moves, if any.
pub(crate) fn expected_page(view: &View, service: &Service) -> Option<Page> {
    let mut tasks = view.tasks_of(&service.id);
    tasks.find_map(|task| task.expected_page.filter(|_| task.is_wanted()))
}

/// Returns the names of the sites whose tasks are moving, or are about to go with their volumes.
pub(crate) fn probed_sites(view: &View, now: Timestamp) -> BTreeSet<String> {
    let mut sites: BTreeSet<String> = arrivals(view, now)
        .map(|(service, _)| service.spec.name.clone())
        .collect();

    let operations = view.operations().iter();
    let volumes = operations
        .filter(|operation| operation.kind() == OperationKind::Move && !operation.has_ended())
        .flat_map(|operation| &operation.volume_ids)
        .filter_map(|id| view.volumes().get(id));
    for volume in volumes {
        let users = crate::data::services_of(view, volume).into_iter();
        sites.extend(
            users
                .filter(|user| is_judged(user))
                .map(|user| user.spec.name.clone()),
        );
    }
    sites
}

/// Returns the names of the services of each application whose volumes the operator has just
/// restored. The command waits until their sites have answered again.
pub(crate) fn restored_sites(view: &View, now: Timestamp) -> BTreeSet<String> {
    let restores = view.operations().iter().filter(|operation| {
        operation.kind() == OperationKind::Restore
            && operation.request.release.is_none()
            && operation.has_ended()
            && now < operation.phase_since + PROBED_AFTER_RESTORE
    });

    let mut sites = BTreeSet::new();
    for restore in restores {
        let services = || view.services().iter();
        for user in services().filter(|service| restore.restarts(service)) {
            let concerned = services().filter(|service| {
                user.is_of_same_application(service) && !service.usual_pages.is_empty()
            });
            sites.extend(concerned.map(|service| service.spec.name.clone()));
        }
    }
    sites
}

/// Whether the front page of a service decides about its moves.
pub(crate) fn is_judged(service: &Service) -> bool {
    trial::is_enforced(&service.spec) && trial::margin_of(&service.spec).is_some()
}

/// Returns the tasks of sites that have moved, and have not been accepted yet.
fn arrivals(view: &View, now: Timestamp) -> impl Iterator<Item = (&Service, &Task)> {
    let is_young = move |service: &Service, task: &Task| {
        let monitor = rollout::monitor_period(&service.spec.update_config());
        match task.status.state() {
            TaskState::Running if now < task.meta.created_at + PROBING_TIME => true,
            TaskState::Running => !stability::time_until_lasted(task, monitor, now).is_zero(),
            state => state >= TaskState::Assigned,
        }
    };

    view.tasks().iter().filter_map(move |task| {
        let service = view.services().get(&task.service_id)?;
        let is_open = task.expected_page.is_some()
            || (task.move_failure.is_none()
                && is_young(service, task)
                && is_judged(service)
                && predecessor(view, task).is_some());
        let runs = task.is_wanted() && !task.status.state().is_final();
        (runs && is_open).then_some((&**service, &**task))
    })
}

/// The facts about moves that a leader gathers in its term, by task ID.
#[derive(Debug, Default)]
pub(crate) struct Moves {
    /// The last front page of each task. The counters of a task are dropped when it stops.
    pages: BTreeMap<String, Page>,
    /// When each task that has moved was first seen running.
    running_since: BTreeMap<String, Timestamp>,
}

impl Moves {
    /// Looks at the tasks that have moved, and returns the changes of those with a new result.
    pub(crate) fn look(
        &mut self,
        view: &View,
        answers: &TaskResponses,
        now: Timestamp,
    ) -> Vec<Change> {
        for (task_id, by_node) in answers {
            let pages = by_node.values().filter_map(|counts| counts.page);
            if let Some(best) = pages.min_by_key(|page| page.status) {
                self.pages.insert(task_id.clone(), best);
            }
        }
        self.pages.retain(|id, _| view.tasks().get(id).is_some());
        self.running_since
            .retain(|id, _| view.tasks().get(id).is_some());

        let mut changes = Vec::new();
        for (service, known) in arrivals(view, now) {
            let task = self.judge(view, service, known, now);
            if task != *known {
                changes.push(Change::update(task));
            }
        }
        changes
    }

    fn judge(&mut self, view: &View, service: &Service, known: &Task, now: Timestamp) -> Task {
        let mut task = known.clone();

        let earlier = predecessor(view, known);
        let stored = known.expected_page.filter(|page| *page != Page::default());
        let baseline = earlier.and_then(|earlier| self.pages.get(&earlier.id).copied().or(stored));
        if baseline.is_none()
            && has_fallback(view, known)
            && now < known.meta.created_at + BASELINE_WAIT
        {
            // The empty page keeps the predecessor until it has been probed.
            task.expected_page = Some(Page::default());
            return task;
        }

        // A predecessor that fails too sets no standard.
        let expected = baseline.filter(|page| !page.is_error());
        let fault = expected.and_then(|expected| fault(self.pages.get(&known.id), expected));
        let Some(fault) = fault else {
            task.expected_page = None;
            task.move_failure = None;
            return task;
        };
        task.expected_page = expected;

        if known.status.state() == TaskState::Running {
            let since = *self.running_since.entry(known.id.clone()).or_insert(now);
            if now >= since + trial::start_timeout(&service.spec) {
                task.move_failure = Some(fault);
                task.expected_page = expected.filter(|_| has_fallback(view, known));
            }
        }
        task
    }
}

/// Says how the last `page` of a task falls short of the `expected` one, if it does.
fn fault(page: Option<&Page>, expected: Page) -> Option<String> {
    let what = match page {
        None => "does not answer".to_owned(),
        Some(page) if page.status >= 500 => format!("answers with status {}", page.status),
        Some(page) => page.shortfall(expected)?.to_string(),
    };
    Some(format!("its front page {what}"))
}
