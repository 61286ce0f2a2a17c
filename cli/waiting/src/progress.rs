//! The progress of services, for the output and for deciding when to stop. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::v1::{ServiceView, StackView, TaskView};
use model::release::Phase;
use model::{
    Cause, Reason, ReasonKind, Release, Rollout, RolloutState, ServiceMode, SuspensionKind, Task,
    TaskState, Timestamp,
};

/// Everything that is shown at one moment.
#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct Progress {
    pub(crate) title: String,
    pub(crate) services: Vec<ServiceProgress>,
    /// Whether everything has converged.
    pub(crate) converged: bool,
    /// The release of the newest deployment, while it is in progress.
    pub(crate) release: Option<ReleaseProgress>,
}

/// How far a release has come.
#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct ReleaseProgress {
    /// What it does now; `None` if that is not worth a line.
    pub(crate) activity: Option<&'static str>,
    /// What it waits for; empty if that is only its tasks.
    pub(crate) message: String,
    /// Whether it starts its services together, so that their own progress says little.
    pub(crate) is_joint: bool,
    /// Whether it is being undone. Its result will say why.
    pub(crate) is_undone: bool,
}

impl ReleaseProgress {
    fn of(release: &Release) -> ReleaseProgress {
        let has_sides = release.has_sides();
        let activity = match release.phase() {
            Phase::Start if has_sides => Some("starting the new version"),
            Phase::Prove if has_sides => Some("checking that the new version lasts and answers"),
            Phase::Watch if has_sides => Some("switched to the new version; the old one stands by"),
            Phase::Confirm => Some("stopping the old version, and checking the sites again"),
            Phase::Abort => Some("undoing the release"),
            _ => None,
        };
        ReleaseProgress {
            activity,
            message: release.message.clone(),
            is_undone: release.phase() == Phase::Abort,
            is_joint: !release.members.is_empty() && release.rolls_because.is_none(),
        }
    }
}

/// A service.
#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct ServiceProgress {
    pub(crate) name: String,
    pub(crate) job: bool,
    /// Whether it is a job with a schedule.
    pub(crate) scheduled: bool,
    /// Whether it is a job that only a person starts.
    pub(crate) manual: bool,
    /// How it was stopped or paused.
    pub(crate) suspended: Option<SuspensionKind>,
    pub(crate) running: u64,
    pub(crate) wanted: u64,
    pub(crate) completed: u64,
    pub(crate) converged: bool,
    /// For how long its tasks have still to be watched before they are known to work.
    pub(crate) unproven: Duration,
    pub(crate) failed: bool,
    /// Whether its tasks fail again and again, or find no node.
    pub(crate) failing: bool,
    /// The number of tasks that are shutting down.
    pub(crate) ending: usize,
    /// Whether its rollout is one of the change that is waited for.
    pub(crate) concerned: bool,
    pub(crate) leaving: bool,
    pub(crate) rollout: Option<RolloutState>,
    /// Whether its canaries run, and the others wait for a person.
    pub(crate) held: bool,
    /// The message of the rollout.
    pub(crate) message: String,
    /// Why it hasn't converged.
    pub(crate) reasons: Vec<String>,
    /// The reasons that are more than progress.
    pub(crate) problems: Vec<Reason>,
    pub(crate) slots: Vec<SlotProgress>,
}

/// The task that matters in one slot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SlotProgress {
    pub(crate) name: String,
    pub(crate) state: TaskState,
    /// Whether nothing is expected of it any more.
    pub(crate) settled: bool,
    pub(crate) node: String,
    /// Why it does not go on, or what went wrong.
    pub(crate) text: String,
}

/// A stack; `changed` are the services that a deployment changed, by full name.
pub(crate) fn of_stack(
    view: &StackView,
    tasks: &[TaskView],
    changed: Option<&BTreeSet<String>>,
) -> Progress {
    let stack = view.stack.clone().unwrap_or_default();

    let mut services: Vec<ServiceProgress> = view
        .services
        .iter()
        .map(|service| {
            let mut progress = of_view(service, tasks);
            progress.leaving |= stack.removing;
            let full = service.service.as_ref().map(|service| &service.spec.name);
            progress.concerned =
                changed.is_none_or(|changed| full.is_some_and(|name| changed.contains(name)));
            progress
        })
        .collect();
    services.sort_by(|one, other| one.name.cmp(&other.name));
    Progress {
        title: format!("{}  deployment {}", stack.name, stack.deployment),
        services,
        converged: view.converged,
        release: view
            .deployments
            .iter()
            .find_map(|deployment| {
                deployment
                    .release
                    .as_ref()
                    .filter(|_| deployment.is_pending())
            })
            .map(ReleaseProgress::of),
    }
}

/// The progress of a single service. A rollout that started at `before` belongs to an earlier
/// change.
pub(crate) fn of_service(
    view: &ServiceView,
    tasks: &[TaskView],
    before: Option<Timestamp>,
) -> Progress {
    let progress = of_view(view, tasks);
    let rollout = view
        .service
        .as_ref()
        .and_then(|service| service.rollout.as_ref());
    let concerned = match (rollout, before) {
        (Some(rollout), Some(before)) => rollout.started_at != before,
        _ => true,
    };
    Progress {
        title: String::new(),
        release: None,
        converged: progress.converged,
        services: vec![ServiceProgress {
            concerned,
            ..progress
        }],
    }
}

fn of_view(view: &ServiceView, tasks: &[TaskView]) -> ServiceProgress {
    let service = view.service.clone().unwrap_or_default();
    let job = (view.completed > 0 && view.running == 0)
        || matches!(
            service.spec.mode,
            Some(ServiceMode::ReplicatedJob(_) | ServiceMode::GlobalJob(_))
        );
    let own: Vec<&TaskView> = tasks
        .iter()
        .filter(|task| of(task).is_some_and(|task| task.service_id == service.id))
        .collect();

    let rollout = service.rollout.clone();
    let explain = |reason: &Reason| match reason.kind() {
        ReasonKind::Progress => format!("not all tasks are ready ({reason})"),
        _ => reason.to_string(),
    };
    let problems = view.reasons.iter().filter(|reason| reason.is_problem());
    ServiceProgress {
        name: service.spec.name.clone(),
        job,
        scheduled: !service.spec.schedules().is_empty(),
        manual: service.spec.is_triggered() && service.spec.schedules().is_empty(),
        suspended: service.suspended(),
        running: view.running,
        wanted: view.wanted,
        completed: view.completed,
        converged: view.converged,
        unproven: Duration::from_millis(u64::try_from(view.unproven_ms).unwrap_or(0)),
        failed: view.failed,
        failing: view.failing,
        ending: usize::try_from(view.stopping).unwrap_or(usize::MAX),
        concerned: false,
        leaving: service.removing,
        rollout: rollout.as_ref().map(model::Rollout::state),
        held: rollout.as_ref().is_some_and(Rollout::waits_for_approval),
        problems: problems.cloned().collect(),
        message: rollout.map_or_else(String::new, |rollout| rollout.message),
        reasons: view.reasons.iter().map(explain).collect(),
        slots: slots(own.into_iter()),
    }
}

fn of(view: &TaskView) -> Option<&Task> {
    view.task.as_ref()
}

/// One task per slot: the newest one that should run, or else the newest.
fn slots<'a>(tasks: impl Iterator<Item = &'a TaskView>) -> Vec<SlotProgress> {
    let mut best: BTreeMap<(u64, &str), (&TaskView, &Task)> = BTreeMap::new();
    for view in tasks {
        let Some(task) = of(view) else { continue };
        // A task that was scaled down is only kept to report what its stop has cut short.
        if task.desired_state() == TaskState::Remove && task.status.cause() == Cause::CutShort {
            continue;
        }
        let place = (
            task.slot,
            if task.slot == 0 {
                task.node_id.as_str()
            } else {
                ""
            },
        );
        let rank = |task: &Task| (task.is_wanted(), task.meta.created_at, task.meta.version);
        let known = best.entry(place).or_insert((view, task));
        if rank(task) > rank(known.1) {
            *known = (view, task);
        }
    }
    let progress = |(view, task): &(&TaskView, &Task)| {
        let state = task.status.state();
        let waiting = view.waiting.as_ref().map(Reason::to_string);
        SlotProgress {
            name: view.name.clone(),
            state,
            settled: matches!(state, TaskState::Running | TaskState::Complete),
            node: view.node_name.clone(),
            text: waiting.unwrap_or_else(|| task.status.error.clone()),
        }
    };
    best.values().map(progress).collect()
}

impl Progress {
    /// For how long it has still to be watched before it is known to work.
    pub(crate) fn unproven(&self) -> Duration {
        let services = self.services.iter().map(|service| service.unproven);
        services.max().unwrap_or_default()
    }
}

impl ServiceProgress {
    /// Running and desired tasks, such as `2/3`; for a job, completed ones.
    pub(crate) fn count(&self) -> String {
        let done = if self.job {
            self.completed
        } else {
            self.running
        };
        format!("{done}/{}", self.wanted)
    }

    /// Whether a task of it waits for another service.
    pub(crate) fn waits(&self) -> bool {
        let mut slots = self.slots.iter();
        slots.any(|slot| slot.state == TaskState::Ready && !slot.text.is_empty())
    }

    /// The state in a few words.
    pub(crate) fn state(&self) -> &'static str {
        match self.rollout {
            _ if self.leaving => "being removed",
            Some(RolloutState::Paused) => "update paused",
            Some(RolloutState::RollingBack) => "rolling back",
            Some(RolloutState::RollbackPaused) => "rollback paused",
            Some(RolloutState::RolledBack) if self.failed => "rolled back",
            _ if self.failed => "failed",
            _ if self.failing => "failing",
            _ if self.converged && self.suspended == Some(SuspensionKind::Created) => "created",
            _ if self.converged && self.suspended == Some(SuspensionKind::Paused) => "paused",
            _ if self.converged && self.suspended.is_some() => "stopped",
            _ if self.converged && self.scheduled => "scheduled",
            _ if self.converged && self.manual => "ready for `compose run`",
            _ if self.converged && self.job => "complete",
            _ if self.converged && !self.unproven.is_zero() => "running, checking that it stays up",
            _ if self.converged && self.ending > 0 => "stopping old tasks",
            _ if self.converged => "running",
            Some(RolloutState::Updating) if self.held => "canaries run",
            Some(RolloutState::Updating) => "updating",
            _ if self.waits() => "waiting",
            _ if self.job && self.running > 0 => "running",
            _ if !self.job && self.running > self.wanted => "scaling down",
            _ if self.running == self.wanted && self.ending > 0 => "stopping old tasks",
            _ => "starting",
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use model::{Meta, Service, ServiceSpec, Stack, TaskStatus};

    use super::*;

    pub(in super::super) fn slot(
        name: &str,
        state: TaskState,
        node: &str,
        text: &str,
    ) -> SlotProgress {
        SlotProgress {
            name: name.to_owned(),
            state,
            settled: matches!(state, TaskState::Running | TaskState::Complete),
            node: node.to_owned(),
            text: text.to_owned(),
        }
    }

    fn task(id: &str, slot: u64, state: TaskState, created_at: Timestamp) -> TaskView {
        TaskView {
            task: Some(Task {
                id: id.to_owned(),
                service_id: "s1".to_owned(),
                slot,
                desired_state: TaskState::Running.into(),
                status: TaskStatus {
                    state: state.into(),
                    error: if state == TaskState::Failed {
                        "exit 1"
                    } else {
                        ""
                    }
                    .to_owned(),
                    ..TaskStatus::default()
                },
                meta: Meta {
                    created_at,
                    ..Meta::default()
                },
                ..Task::default()
            }),
            name: format!("blog/web.{slot}"),
            node_name: "node1".to_owned(),
            ..TaskView::default()
        }
    }

    #[test]
    fn a_slot_shows_the_task_that_matters() {
        fn check(tasks: &[TaskView], expected: &[(&str, TaskState, &str)]) {
            let service = Service {
                id: "s1".to_owned(),
                spec: ServiceSpec {
                    name: "blog/web".to_owned(),
                    ..ServiceSpec::default()
                },
                rollout: Some(Rollout::default()),
                ..Service::default()
            };
            let view = StackView {
                stack: Some(Stack {
                    name: "blog".to_owned(),
                    deployment: 3,
                    ..Stack::default()
                }),
                services: vec![ServiceView {
                    service: Some(service),
                    ..ServiceView::default()
                }],
                ..StackView::default()
            };
            let progress = of_stack(&view, tasks, None);
            assert_eq!(progress.title, "blog  deployment 3");
            let shown: Vec<(&str, TaskState, &str)> = progress.services[0]
                .slots
                .iter()
                .map(|slot| (slot.name.as_str(), slot.state, slot.text.as_str()))
                .collect();
            assert_eq!(shown, expected);
        }
        use TaskState::{Failed, Preparing, Running};
        check(&[], &[]);
        check(
            &[
                task("a", 1, Failed, Timestamp::from_millis(5)),
                task("b", 1, Preparing, Timestamp::from_millis(4)),
                task("c", 2, Failed, Timestamp::from_millis(3)),
            ],
            &[
                ("blog/web.1", Preparing, ""),
                ("blog/web.2", Failed, "exit 1"),
            ],
        );
        check(
            &[
                task("a", 1, Running, Timestamp::from_millis(1)),
                task("b", 1, Preparing, Timestamp::from_millis(2)),
            ],
            &[("blog/web.1", Preparing, "")],
        );
    }

    #[test]
    fn the_state_says_what_happens() {
        fn check(running: u64, change: impl FnOnce(&mut ServiceProgress), expected: &str) {
            let mut service = ServiceProgress {
                running,
                wanted: 3,
                ..ServiceProgress::default()
            };
            change(&mut service);
            assert_eq!(service.state(), expected, "{service:?}");
        }
        check(1, |_| {}, "starting");
        check(5, |_| {}, "scaling down");
        check(3, |web| web.ending = 2, "stopping old tasks");
        check(2, |web| web.ending = 2, "starting");
        check(
            3,
            |web| web.rollout = Some(RolloutState::Updating),
            "updating",
        );
        check(0, |web| web.failing = true, "failing");
        check(3, |web| web.converged = true, "running");
        let unproven = |web: &mut ServiceProgress| {
            web.converged = true;
            web.unproven = Duration::from_secs(4);
        };
        check(3, unproven, "running, checking that it stays up");
        let returned = |web: &mut ServiceProgress| {
            web.rollout = Some(RolloutState::RolledBack);
            web.converged = true;
        };
        check(3, returned, "running");
        check(1, |job| job.job = true, "running");
    }
}
