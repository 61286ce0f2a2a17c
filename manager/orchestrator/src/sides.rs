//! What the release of a stack asks of each of its services. This only reads the state of the
//! release; [`crate::stack::Releases`] moves it on.
//!
//! The old and the new tasks of a release are its two *sides*. One is *current*, and the other one
//! *stands by*. A task calls its own side, and everybody else calls the current one. The tasks of a
//! *retired* revision belong to neither side, and are stopped.

use model::http::{Page, Site};
use model::release::{Member, MemberRole, Phase, ProbeTask};
use model::{
    Deployment, FailureAction, PortSpec, PublishMode, Release, Revision, RolloutState, Service,
    ServiceSpec, Task, TaskState, UpdateConfig, UpdateOrder,
};
use store::View;

/// Returns the release that is in progress in a stack.
pub(crate) fn release_of<'a>(view: &'a View, stack_id: &str) -> Option<&'a Release> {
    let stack = view.stacks().get(stack_id)?;
    let id = Deployment::id_of(stack_id, stack.deployment);
    view.deployments().get(&id)?.release.as_ref()
}

/// The ports and the labels by which a service is reached from outside.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Routes<'a> {
    pub(crate) spec: &'a ServiceSpec,
    /// Its allocated ports.
    pub(crate) ports: &'a [PortSpec],
}

/// A service's part in the release of its stack. Without a release, it asks for nothing.
#[derive(Clone, Copy)]
pub(crate) struct Part<'a> {
    view: &'a View,
    service: &'a Service,
    release: Option<&'a Release>,
    member: Option<&'a Member>,
}

impl<'a> Part<'a> {
    pub(crate) fn of(view: &'a View, service: &'a Service) -> Part<'a> {
        let release = release_of(view, &service.stack_id);
        Part {
            view,
            service,
            release,
            member: release.and_then(|release| release.member(&service.spec.name)),
        }
    }

    /// Returns the release and the member, while the release may still fail.
    pub(crate) fn undecided(self) -> Option<(&'a Release, &'a Member)> {
        let release = self.release.filter(|release| !release.is_decided())?;
        Some((release, self.member?))
    }

    /// Whether the release judges its new tasks, so that its rollout needs no trial.
    pub(crate) fn is_judged_by_release(self) -> bool {
        self.undecided().is_some_and(|(_, member)| {
            member.has_new_tasks() && member.role() != MemberRole::Rolling
        })
    }

    /// Whether its new tasks have to wait for a later phase.
    pub(crate) fn is_held(self) -> bool {
        self.undecided().is_some_and(|(release, member)| {
            member.has_new_tasks() && release.phase() < member.starts_in()
        })
    }

    /// Adapts the service's own update config to the release.
    pub(crate) fn update_config(self, own: UpdateConfig) -> UpdateConfig {
        let mut config = own;
        if let Some(monitor_ms) = self.release.and_then(|release| release.monitor_ms) {
            // In an update config, 0 stands for the default.
            config.monitor_ms = monitor_ms.max(1);
        }
        if self.member.is_some_and(|member| member.lacks_room) && own.order() == UpdateOrder::Auto {
            config.set_order(UpdateOrder::StopFirst);
        }
        if self.is_judged_by_release() {
            config.parallelism = 0;
            config.set_failure_action(FailureAction::Continue);
        } else if self
            .undecided()
            .is_some_and(|(_, member)| !member.keeps_failure)
        {
            config.set_failure_action(FailureAction::Rollback);
        }
        config
    }

    /// Returns the member while the service has tasks on both sides.
    fn with_standby(self) -> Option<&'a Member> {
        let release = self.release?;
        self.member.filter(|member| {
            let (loser, is_wanted_again) = match release.phase() {
                Phase::Abort => (
                    member.new_revision,
                    self.service.revision == member.new_revision,
                ),
                _ => (member.old_revision, false),
            };
            member.role() == MemberRole::Beside
                && !is_wanted_again
                && !self.is_listed_as_retired(loser)
        })
    }

    /// Returns the member while the tasks of both sides are kept running. Those of a side that has
    /// failed only stay for the last requests of their sites.
    pub(crate) fn with_sides(self) -> Option<&'a Member> {
        let has_failed = self.release?.phase() == Phase::Abort;
        self.with_standby().filter(|_| !has_failed)
    }

    /// Whether a task belongs to the side that is not current.
    pub(crate) fn stands_by(self, task: &Task) -> bool {
        if self.is_probe_task(task) {
            return !self.is_retired(task);
        }
        let Some((release, member)) = self.release.zip(self.with_standby()) else {
            return false;
        };
        let is_new = task.revision == member.new_revision;
        is_new == release.is_old_side_current() && !self.is_retired(task)
    }

    /// Whether a task is left over from a side that has lost.
    pub(crate) fn is_retired(self, task: &Task) -> bool {
        let is_over = self.is_listed_as_retired(task.revision)
            || (self.is_probe_task(task) && self.active_probe().is_none());
        // A later command may have returned to that revision.
        is_over && task.revision != self.service.revision
    }

    /// Whether the release has added this task to the site, only to probe the new side.
    pub(crate) fn is_probe_task(self, task: &Task) -> bool {
        let mut probes = self.release.iter().flat_map(|release| &release.probe_tasks);
        task.revision != self.service.revision
            && probes.any(|probe| {
                probe.site == self.service.spec.name && probe.revision == task.revision
            })
    }

    /// Returns the revision of the site's probe task, if that has to run now.
    pub(crate) fn due_probe_revision(self) -> Option<u64> {
        let is_due = self.release?.phase() == Phase::Prove;
        Some(self.active_probe().filter(|_| is_due)?.revision)
    }

    fn active_probe(self) -> Option<&'a ProbeTask> {
        let mut probes = self.release?.active_probe_tasks();
        probes.find(|probe| probe.site == self.service.spec.name)
    }

    fn is_listed_as_retired(self, revision: u64) -> bool {
        self.release.is_some_and(|release| {
            let id = Revision::id_of(&self.service.id, revision);
            release.retired.contains(&id)
        })
    }

    /// Returns the IDs of the revisions whose tasks call the standby side of this service.
    pub(crate) fn standby_callers(self) -> Vec<String> {
        let Some(release) = self.release.filter(|_| self.with_standby().is_some()) else {
            return Vec::new();
        };
        let caller = |member: &Member| {
            let revision = match member.role() {
                MemberRole::Adjusted => return None,
                _ if release.is_old_side_current() && member.is_leaving() => return None,
                _ if release.is_old_side_current() => member.new_revision,
                MemberRole::Added => return None,
                _ => member.old_revision,
            };
            let service = self.view.services().named(&member.service)?;
            Some(Revision::id_of(&service.id, revision))
        };
        let probing_caller = |probe: &ProbeTask| {
            let site = self.view.services().named(&probe.site)?;
            Some(Revision::id_of(&site.id, probe.revision))
        };

        let members = release.members.iter().filter_map(caller);
        members
            .chain(release.active_probe_tasks().filter_map(probing_caller))
            .collect()
    }

    /// Returns the routes that are in force, and those that stand by.
    pub(crate) fn routes(self) -> (Option<Routes<'a>>, Option<Routes<'a>>) {
        let own = Routes {
            spec: &self.service.spec,
            ports: &self.service.allocation.ports,
        };
        let Some((release, member)) = self.release.zip(self.member) else {
            return (Some(own), self.active_probe().map(|_| own));
        };
        let before = member.before.as_ref().map(|spec| Routes {
            spec,
            ports: &member.ports_before,
        });
        let phase = release.phase();
        let is_early = release.is_old_side_current();

        // A service that takes the place of one that is gone has no reason to wait.
        let has_vacancy = phase > Phase::Prepare
            && release
                .members_with(MemberRole::Displaced)
                .filter_map(|other| other.before.as_ref())
                .any(|other| shares_route(other, own.spec));

        match member.role() {
            MemberRole::Added if phase == Phase::Abort && self.service.removing => {
                (None, Some(own))
            }
            _ if phase == Phase::Abort && !self.service.removing => (Some(own), None),
            MemberRole::Added if is_early && !has_vacancy => (None, Some(own)),
            MemberRole::Removed if is_early => (Some(own), None),
            MemberRole::Displaced if phase == Phase::Prepare && before.is_some() => (before, None),
            MemberRole::Removed | MemberRole::Displaced => (None, Some(own)),
            MemberRole::InPlace | MemberRole::Rolling if self.has_started() => (Some(own), None),
            _ if is_early && before.is_some() => (before, Some(own)),
            _ => (Some(own), before.filter(|_| self.with_sides().is_some())),
        }
    }

    /// Whether a task of the service's revision has run.
    fn has_started(self) -> bool {
        self.view.tasks_of(&self.service.id).any(|task| {
            task.revision == self.service.revision
                && (task.status.state() == TaskState::Running
                    || task.status.running_since.is_some())
        })
    }

    /// Whether it has no route of its own at the moment, so that its tasks get only probes.
    pub(crate) fn is_unrouted(self) -> bool {
        self.routes().0.is_none()
    }

    /// Returns the front page that its new tasks have to match.
    pub(crate) fn expected_page(self) -> Option<Page> {
        let of_release = self.release.filter(|release| !release.is_decided());
        let of_release = of_release.iter().flat_map(|release| &release.baseline);
        let rollout = self.service.rollout.as_ref();
        let of_rollout = rollout
            .filter(|rollout| rollout.state() == RolloutState::Updating)
            .and_then(|rollout| rollout.trial.as_ref());

        of_release
            .chain(of_rollout.iter().flat_map(|trial| &trial.baseline))
            .find(|baseline| baseline.site == self.service.spec.name)?
            .page
    }
}

/// Whether two services ask for the same site, or for the same port.
fn shares_route(one: &ServiceSpec, other: &ServiceSpec) -> bool {
    let is_shared = |port: &PortSpec| {
        let mut others = other.endpoint.ports.iter();
        port.mode() != PublishMode::Http && others.any(|known| known.published == port.published)
    };
    Site::takes_over(one, other) || one.endpoint.ports.iter().any(is_shared)
}
