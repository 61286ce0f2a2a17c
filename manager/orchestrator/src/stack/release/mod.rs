//! Takes the releases of stacks through their [phases](Phase), and records their results.
//!
//! A deployment stores the new specifications at once, but [`crate::sides`] keeps them from having
//! an effect before their phase. Each step here is one transaction. A new leader repeats the wait
//! of the current phase, with the stored baseline.
//!
//! - `members` decides what each service does in a release, and `room` whether both sides fit.
//! - `tasks` judges the new tasks, and `sites` the answers. `probe_tasks` lets probes reach the new
//!   side through a site that doesn't change.
//! - `ending` keeps the new version or undoes it, and decides the result.

mod ending;
pub(super) mod members;
pub(super) mod probe_tasks;
mod room;
mod sites;
mod tasks;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::release::{Member, MemberRole, Phase};
use model::{Deployment, DeploymentOutcome, Release, Service};
use spec::Timestamp;
use store::{Change, View};

use super::records;
use crate::Acks;
use crate::acks::TaskResponses;
use crate::plan::Ids;
use crate::rollout::trial::{LASTING, Verdict};
use crate::service::{self, slots};
use crate::status::ServiceStatus;
use crate::volumes::{self, SnapshotCheck};
use sites::SiteJudge;
use tasks::{Fault, FaultKind, NewTasks};

pub use room::{MemoryUse, fit_into};

/// Old tasks that drain for longer than this no longer hold up the last check of the sites.
const MAX_DRAIN_WAIT: Duration = Duration::from_secs(30);

/// Facts that the leader has, and that are not in the store.
pub struct Observations<'a> {
    /// Returns the status of a service, including the problems that nodes report for it.
    pub status_of: &'a dyn Fn(&Service) -> ServiceStatus,
    /// The last counters of the nodes' ingresses.
    pub answers: &'a TaskResponses,
    /// How far the nodes have programmed the endpoints.
    pub acks: &'a Acks,
    /// The current time.
    pub now: Timestamp,
}

/// Moves releases on. A leader has one for its term.
#[derive(Debug, Default)]
pub struct Releases {
    /// The judges of the sites, by deployment ID.
    judges: BTreeMap<String, SiteJudge>,
}

/// Returns the deployments whose release is in progress.
pub fn releasing(view: &View) -> impl Iterator<Item = (&Deployment, &Release)> {
    view.stacks().iter().filter_map(|stack| {
        let deployment = records::newest(view, &stack.id)?;
        Some((deployment, deployment.release.as_ref()?))
    })
}

/// Returns the names of the sites that have to be probed for releases.
pub fn probed_sites(view: &View) -> BTreeSet<String> {
    releasing(view)
        .filter(|(_, release)| !release.is_decided() && !waits_for_approval(view, release))
        .flat_map(|(deployment, _)| sites::judged(view, deployment).into_keys())
        .collect()
}

/// Canaries may wait for days, which is too long to probe.
fn waits_for_approval(view: &View, release: &Release) -> bool {
    release
        .members_with(MemberRole::Rolling)
        .filter_map(|member| view.services().named(&member.service)?.rollout.as_ref())
        .any(model::Rollout::waits_for_approval)
}

impl Releases {
    /// Returns the next step of each release that can take one, as one transaction each.
    pub fn advance(
        &mut self,
        view: &View,
        observed: &Observations<'_>,
        ids: Ids<'_>,
    ) -> Vec<Vec<Change>> {
        let mut earlier = std::mem::take(&mut self.judges);
        let mut transactions = Vec::new();

        for (deployment, release) in releasing(view) {
            if deployment.is_replacing_volumes() {
                continue;
            }
            let mut step = Step {
                view,
                observed,
                ids: &mut *ids,
                known: deployment,
                release: release.clone(),
                result: None,
                is_over: false,
                changes: Vec::new(),
            };
            let mut judge = earlier
                .remove(&deployment.id)
                .unwrap_or_else(|| SiteJudge::new(view, deployment, release, observed.now));

            step.take(&mut judge);
            transactions.extend(step.finish());
            // A judge is made for the members of its release, and these change after the check.
            if !release.checks_snapshots {
                self.judges.insert(deployment.id.clone(), judge);
            }
        }
        transactions
    }
}

/// The next step of one release, while it is planned.
struct Step<'a, 'i> {
    view: &'a View,
    observed: &'a Observations<'a>,
    ids: Ids<'i>,
    known: &'a Deployment,
    /// The release as it will be.
    release: Release,
    /// The result that the deployment gets.
    result: Option<super::outcome::Ending>,
    /// Whether nothing is left to do for the release.
    is_over: bool,
    /// The changes of its services.
    changes: Vec<Change>,
}

impl<'a> Step<'a, '_> {
    fn take(&mut self, judge: &mut SiteJudge) {
        let stack = self.view.stacks().get(&self.known.stack_id);
        if stack.is_none_or(|stack| stack.removing) {
            return self.end_with_stack();
        }
        match self.release.phase() {
            Phase::Commit => return self.clean_up_after_commit(),
            Phase::Abort => return self.clean_up_after_abort(),
            _ => {}
        }

        if self.release.checks_snapshots {
            return self.check_snapshots();
        }

        judge.record(self.view, self.known, self.observed.answers);
        if let Some(fault) = tasks::first_fault(self.view, self.known, self.observed) {
            return self.fail(fault, judge);
        }

        self.release.message.clear();
        match self.release.phase() {
            Phase::Prepare => self.prepare(judge),
            Phase::Start | Phase::Replace => self.start(),
            Phase::Prove => self.prove(judge),
            Phase::Switch => self.switch(),
            Phase::Watch | Phase::Confirm => self.watch(judge),
            Phase::Commit | Phase::Abort => {}
        }
    }

    /// Lets a rollback go on to replace the volumes, once their snapshots are known to be intact.
    fn check_snapshots(&mut self) {
        match volumes::check_restores(self.view, self.known, self.observed.now) {
            SnapshotCheck::Running => {
                "checking the snapshots".clone_into(&mut self.release.message)
            }
            SnapshotCheck::Failed(reason) => self.abort(Fault {
                service: String::new(),
                reason,
                kind: FaultKind::Tasks,
            }),
            // All services stop now, so the release has no old version to return to any more.
            SnapshotCheck::Passed => {
                let leaving = [MemberRole::Removed, MemberRole::Displaced]
                    .into_iter()
                    .flat_map(|role| self.services_with(role));
                self.changes = leaving.flat_map(service::remove).collect();
                self.release = members::without_members(&self.known.spec, false, self.observed.now);
            }
        }
    }

    fn prepare(&mut self, judge: &SiteJudge) {
        let Some(baseline) = judge.baseline(self.view, self.known, self.observed.now) else {
            return;
        };
        let beside = self.services_with(MemberRole::Beside);
        if !beside
            .iter()
            .all(|service| tasks::is_prepared(self.view, service))
        {
            return;
        }
        // The first copy may take minutes, and no service must be down for that long.
        if let Some(reason) = tasks::awaited_copy(self.view, &self.release) {
            self.release.message = reason;
            return;
        }
        // A new task must find its side in the kernel when it starts.
        if self.release.has_sides() && !self.is_programmed(self.known.meta.version) {
            return;
        }

        let displaced: Vec<&Service> = self.services_with(MemberRole::Displaced);
        let is_vacated = displaced.iter().all(|service| {
            let mut tasks = self.view.tasks_of(&service.id);
            service.removing && !tasks.any(|task| slots::may_live(self.view, task))
        });
        self.changes
            .extend(displaced.into_iter().flat_map(service::remove));

        if is_vacated {
            self.release.baseline = baseline;
            self.enter(Phase::Start);
        }
    }

    fn start(&mut self) {
        if !self.new_tasks().are_running {
            return;
        }
        let mut members = self.release.members.iter();
        if self.release.phase() == Phase::Start
            && members.any(|member| member.starts_in() == Phase::Replace)
        {
            return self.enter(Phase::Replace);
        }

        self.release.started_at_version = Some(self.view.version());
        self.enter(Phase::Prove);
    }

    fn prove(&mut self, judge: &mut SiteJudge) {
        probe_tasks::give_up_failed(self.view, &mut self.release, self.observed.now);
        match judge.judge_new_side(&self.release, self.observed.now) {
            Verdict::Ready => {}
            Verdict::Waiting(what) => return self.release.message = what,
            Verdict::Failed(why) => {
                let mut fault = judge.fault(why);
                // The site has not changed, so the error is in the log of the service behind it.
                let mut probes = self.release.probe_tasks.iter();
                if let Some(probe) = probes.find(|probe| probe.site == fault.service) {
                    fault.service.clone_from(&probe.behind);
                }
                return self.fail(fault, judge);
            }
        }

        // Visitors whom the old version fails, as it may after a migration, gain nothing by a wait.
        let is_unmet =
            |member: &Member| matches!(member.role(), MemberRole::Beside | MemberRole::Added);
        let unmet = tasks::of_members(self.view, self.known, self.observed, is_unmet);
        if unmet.are_running && (unmet.unproven.is_zero() || judge.old_side_fails()) {
            self.enter(Phase::Switch);
        }
    }

    fn switch(&mut self) {
        if !self.new_tasks().are_running {
            return;
        }
        let unmet = self
            .services_with(MemberRole::Beside)
            .into_iter()
            .chain(self.services_with(MemberRole::Added));
        let newest_report = unmet
            .flat_map(|service| self.view.tasks_of(&service.id))
            .map(|task| task.meta.version)
            .max();
        if newest_report.is_none_or(|version| self.is_programmed(version)) {
            self.enter(Phase::Watch);
        }
    }

    fn watch(&mut self, judge: &mut SiteJudge) {
        let now = self.observed.now;
        let phase = self.release.phase();

        // The answers only count while all callers use the new side.
        if !judge.is_watching(phase) {
            let is_draining = phase == Phase::Confirm
                && now < self.release.phase_since + MAX_DRAIN_WAIT
                && self
                    .services_with(MemberRole::Beside)
                    .into_iter()
                    .any(|service| (self.observed.status_of)(service).stopping > 0);
            if is_draining || !self.is_programmed(self.known.meta.version) {
                return;
            }
            judge.begin_watch(phase);
        }

        match judge.judge_all(self.view, self.known, now) {
            Verdict::Ready => {}
            Verdict::Waiting(what) if what == LASTING => return,
            Verdict::Waiting(what) => return self.release.message = what,
            Verdict::Failed(why) => return self.fail(judge.fault(why), judge),
        }
        let new_tasks = self.new_tasks();
        if !new_tasks.are_running || !new_tasks.unproven.is_zero() {
            return;
        }

        let closed_port = || sites::closed_port(self.view, &self.release);
        if let Some(fault) = judge.lasting_fault().or_else(closed_port) {
            self.keep_despite(fault, DeploymentOutcome::RequestsFailed);
        } else if phase == Phase::Watch && sites::may_use_old_side(self.view, self.known) {
            self.retire_loser(|_| true);
            self.complete_rollouts();
            self.enter(Phase::Confirm);
        } else {
            self.commit();
        }
    }

    /// Returns the state of the tasks that have to run in the current phase.
    fn new_tasks(&self) -> NewTasks {
        let phase = self.release.phase();
        let is_due = |member: &Member| member.starts_in() <= phase;
        if self.release.members.is_empty() {
            tasks::of_listed_services(self.view, self.known, self.observed)
        } else {
            tasks::of_members(self.view, self.known, self.observed, is_due)
        }
    }

    fn is_programmed(&self, version: u64) -> bool {
        self.observed.acks.cover(self.view, version)
    }

    fn services_with(&self, role: MemberRole) -> Vec<&'a Service> {
        let view = self.view;
        let members = self.known.release.iter();
        members
            .flat_map(move |release| release.members_with(role))
            .filter_map(move |member| view.services().named(&member.service))
            .map(AsRef::as_ref)
            .collect()
    }

    fn enter(&mut self, phase: Phase) {
        self.release.set_phase(phase);
        self.release.phase_since = self.observed.now;
        self.release.message.clear();
    }

    /// Returns the transaction of the step; `None` if it changes nothing.
    fn finish(mut self) -> Option<Vec<Change>> {
        let result = self.result.filter(|_| self.known.is_pending());
        let is_unchanged = self.known.release.as_ref() == Some(&self.release);
        if is_unchanged && result.is_none() && !self.is_over && self.changes.is_empty() {
            return None;
        }

        let mut deployment = match result {
            Some(ending) => ending.record_in(self.known),
            None => self.known.clone(),
        };
        deployment.release = (!self.is_over).then_some(self.release);
        // This also makes the store refuse the step if the next deployment has come first.
        self.changes.push(Change::update(deployment));
        Some(self.changes)
    }
}
