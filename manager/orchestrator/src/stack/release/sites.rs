//! Judges a release by the answers of its sites, with one [`Trial`] for all of them.

use std::collections::BTreeMap;
use std::time::Duration;

use model::http::{Conflict, Site};
use model::release::{Member, MemberRole, Phase};
use model::{Deployment, FailureAction, PublishMode, Release, Service, SiteBaseline};
use spec::Timestamp;
use store::View;

use super::tasks::{Fault, FaultKind};
use crate::acks::TaskResponses;
use crate::gate::condition;
use crate::release::is_skipped;
use crate::rollout::trial::{self, Reading, Role, Trial, Verdict, margin_of};
use crate::service::listening::takes_connections;
use crate::service::monitor_of;
use crate::service::slots::{Slots, serves};
use crate::sides::Part;
use crate::stack::records;

/// Follows the sites of one release.
#[derive(Debug)]
pub(super) struct SiteJudge {
    trial: Trial,
    /// Compares the probe tasks with the other tasks of their sites, before the switch.
    of_probe_tasks: Trial,
    first_look: Timestamp,
    /// Whether no site has an old version to be compared with.
    is_all_new: bool,
    /// The phase for which the visitors' requests are being counted.
    watched_phase: Option<Phase>,
    /// Whether the files ask for the new version whatever its sites answer.
    is_overridden: bool,
}

/// Returns the error margins of the sites that judge a deployment, by their names.
pub(super) fn judged(view: &View, deployment: &Deployment) -> BTreeMap<String, u32> {
    view.deployed_services_of(&deployment.stack_id)
        .filter(|site| !site.removing && site.suspension.is_none() && !site.spec.is_job())
        .filter_map(|site| Some((site, margin_of(&site.spec)?)))
        .filter(|(site, _)| condition::wanted(view, site, &Slots::of(view, &site.id)) > 0)
        .map(|(site, margin)| (site.spec.name.clone(), margin))
        .collect()
}

/// Whether a site that the release doesn't replace may have a pool of connections to old tasks, so
/// that its answers say nothing about the new ones.
pub(super) fn may_use_old_side(view: &View, deployment: &Deployment) -> bool {
    let Some(release) = &deployment.release else {
        return false;
    };
    let sites = judged(view, deployment);
    let mut beside = release.members_with(MemberRole::Beside);

    release.monitor_ms != Some(0)
        && beside.any(|member| !sites.contains_key(&member.service))
        && sites.keys().any(|name| {
            let member = release.member(name);
            member.is_none_or(|member| member.role() == MemberRole::Adjusted)
        })
}

/// Returns a site that is not probed, and whose route now leads to a port that is not open.
pub(super) fn closed_port(view: &View, release: &Release) -> Option<Fault> {
    release
        .members_with(MemberRole::Adjusted)
        .find_map(|member| {
            let service = view.services().named(&member.service)?;
            let site = Site::served(&service.spec).into_iter().next()?;
            let mut ports = service.spec.endpoint.ports.iter();
            let published = ports.find(|port| port.mode() == PublishMode::Http)?;
            let port = site.rules.port.map_or(published.target, u32::from);

            let task = view.tasks_of(&service.id).find(|task| serves(view, task))?;
            let open = &task.status.listening.as_ref()?.tcp_ports;
            let is_closed =
                margin_of(&service.spec).is_none() && !open.is_empty() && !open.contains(&port);
            is_closed.then(|| Fault {
                service: member.service.clone(),
                reason: format!("{} refuses connections to its port {port}", member.service),
                kind: FaultKind::Answers,
            })
        })
}

impl SiteJudge {
    pub(super) fn new(
        view: &View,
        deployment: &Deployment,
        release: &Release,
        now: Timestamp,
    ) -> SiteJudge {
        let is_all_new = release.members.is_empty() && must_all_answer(view, deployment);
        let is_new =
            |name: &str| is_all_new || release.member(name).is_some_and(Member::has_new_tasks);
        let mut margins = judged(view, deployment);
        let mut trial = Trial::of_sites(&margins, is_new);

        margins.retain(|name, _| {
            release
                .active_probe_tasks()
                .any(|probe| probe.site == *name)
        });
        let of_probe_tasks = Trial::of_sites(&margins, |_| true);

        let members = || {
            let members = release.members.iter();
            members.filter_map(|member| Some((member, view.services().named(&member.service)?)))
        };
        for (member, service) in members() {
            let mut tasks = view.tasks_of(&service.id);
            let is_server = tasks.any(|task| takes_connections(service, task) == Some(true));
            if is_server && member.role() == MemberRole::InPlace {
                trial.note_outage_of(&member.service);
            }
        }
        // A site that starts together with its database answers with errors until that is ready.
        let mut added = release.members_with(MemberRole::Added);
        if is_all_new || added.nth(1).is_some() {
            trial.note_other_outage();
        }

        SiteJudge {
            trial,
            of_probe_tasks,
            first_look: now,
            is_all_new,
            watched_phase: None,
            is_overridden: members().any(|(member, service)| {
                member.has_new_tasks()
                    && service.spec.update_config().failure_action() == FailureAction::Continue
            }),
        }
    }

    /// Takes the current counters of the nodes.
    pub(super) fn record(&mut self, view: &View, deployment: &Deployment, answers: &TaskResponses) {
        let Some(release) = &deployment.release else {
            return;
        };
        let mut readings = Vec::new();
        let mut probe_readings = Vec::new();
        let mut start_timeout = Duration::ZERO;

        for name in judged(view, deployment).into_keys() {
            let Some(site) = view.services().named(&name) else {
                continue;
            };
            let member = release.member(&name);
            if member.is_some_and(Member::is_leaving) && release.phase() > Phase::Prepare {
                self.trial.forget_site(&name);
                continue;
            }
            start_timeout = start_timeout.max(time_to_answer(view, release, site));

            let part = Part::of(view, site);
            for task in view.tasks_of(&site.id).filter(|task| serves(view, task)) {
                if part.is_probe_task(task) {
                    probe_readings.extend(Reading::of_task(site, task, Role::New, answers));
                    continue;
                }
                probe_readings.extend(Reading::of_task(site, task, Role::Old, answers));

                let role = match member.filter(|member| member.has_new_tasks()) {
                    _ if part.is_retired(task) => continue,
                    None if !self.is_all_new => Role::Other,
                    _ if task.revision == site.revision => Role::New,
                    _ => Role::Old,
                };
                readings.extend(Reading::of_task(site, task, role, answers));
            }
        }

        self.trial.set_start_timeout(start_timeout);
        self.trial.record(&readings);
        self.of_probe_tasks.set_start_timeout(start_timeout);
        self.of_probe_tasks.record(&probe_readings);
    }

    /// Returns what the new version is asked for; `None` while old sites have yet to be probed.
    pub(super) fn baseline(
        &self,
        view: &View,
        deployment: &Deployment,
        now: Timestamp,
    ) -> Option<Vec<SiteBaseline>> {
        let release = deployment.release.as_ref()?;
        if self.is_overridden {
            return Some(Vec::new());
        }
        let measured = self.trial.baseline(now - self.first_look)?;
        let must_answer = must_all_answer(view, deployment);

        let baseline_of = |name: String| {
            let own = measured.iter().find(|before| before.site == name);
            let mut baseline = match own {
                Some(own) => own.clone(),
                None if must_answer => SiteBaseline::default(),
                None => return None,
            };
            baseline.works |= must_answer;
            baseline.page = match release.member(&name).map(Member::role) {
                Some(MemberRole::Removed | MemberRole::Displaced) => return None,
                // The page of the older version is wanted, whatever the newer one has added.
                _ if deployment.rollback_to.is_some() => None,
                _ => predecessor(view, release, &name)
                    .and_then(|old| measured.iter().find(|before| before.site == old)?.page),
            };
            baseline.site = name;
            Some(baseline)
        };
        let names = judged(view, deployment).into_keys();
        Some(names.filter_map(baseline_of).collect())
    }

    /// Judges the probes of the sites that have new tasks, or a probe task.
    pub(super) fn judge_new_side(&mut self, release: &Release, now: Timestamp) -> Verdict {
        for probe in release.probe_tasks.iter().filter(|probe| probe.is_given_up) {
            self.of_probe_tasks.forget_site(&probe.site);
        }

        let age = now - self.first_look;
        let verdicts = (
            self.trial.judge_own_sites(&release.baseline, age),
            self.of_probe_tasks.judge(&release.baseline, age),
        );
        let verdict = match verdicts {
            (Verdict::Ready, other) | (Verdict::Waiting(_), other @ Verdict::Failed(_)) => other,
            (own, _) => own,
        };
        self.unless_overridden(verdict)
    }

    pub(super) fn is_watching(&self, phase: Phase) -> bool {
        self.watched_phase == Some(phase)
    }

    /// Begins to count afresh, because all callers use the new side from now on.
    pub(super) fn begin_watch(&mut self, phase: Phase) {
        self.watched_phase = Some(phase);
        self.trial.repeat();
    }

    /// Judges the probes and the visitors' requests of all sites.
    pub(super) fn judge_all(
        &mut self,
        view: &View,
        deployment: &Deployment,
        now: Timestamp,
    ) -> Verdict {
        let Some(release) = &deployment.release else {
            return Verdict::Ready;
        };
        // A rolling service has had its time with the visitors.
        let monitor = release
            .members
            .iter()
            .filter(|member| member.role() != MemberRole::Rolling && !member.is_leaving())
            .filter_map(|member| view.services().named(&member.service))
            .map(|service| monitor_of(view, service))
            .max();
        self.trial
            .set_time_for_visitors(monitor.unwrap_or_default());

        let verdict = self.trial.judge(&release.baseline, now - self.first_look);
        self.unless_overridden(verdict)
    }

    fn unless_overridden(&self, verdict: Verdict) -> Verdict {
        match verdict {
            Verdict::Failed(_) if self.is_overridden => Verdict::Ready,
            verdict => verdict,
        }
    }

    /// Whether the old tasks of a site fail their probes, while the new ones answer.
    pub(super) fn old_side_fails(&self) -> bool {
        self.trial.only_new_tasks_answer() || self.of_probe_tasks.only_new_tasks_answer()
    }

    /// Returns the fault for a failed verdict.
    pub(super) fn fault(&self, reason: String) -> Fault {
        let site = self
            .trial
            .failed_site()
            .or(self.of_probe_tasks.failed_site());
        Fault {
            service: site.unwrap_or_default().to_owned(),
            reason,
            kind: FaultKind::Answers,
        }
    }

    /// Returns a site whose visitors mostly get errors, although it is not worse than before.
    pub(super) fn lasting_fault(&self) -> Option<Fault> {
        let site = self.trial.mostly_failing_site()?;
        Some(Fault {
            service: site.to_owned(),
            reason: format!("{site}: its tasks run, but its requests keep failing"),
            kind: FaultKind::Answers,
        })
    }
}

/// Whether a site has to answer even if it didn't before: the stack has never worked, or old code
/// returns to data that may have changed its form.
fn must_all_answer(view: &View, deployment: &Deployment) -> bool {
    let stack_id = &deployment.stack_id;
    let mut history = view.deployments_of(stack_id);
    let crosses_migration = || {
        let stack = view.stacks().get(stack_id);
        let target = stack.and_then(|stack| records::rollback_target(view, stack));
        let mut services = view.deployed_services_of(stack_id);
        target.is_some_and(|target| !target.snapshots.is_empty())
            || services.any(|service| is_skipped(service))
    };

    !history.any(|earlier| earlier.has_worked())
        || (deployment.rollback_to.is_some() && crosses_migration())
}

/// Returns the name of the service that has had the front page of a site before the release.
fn predecessor<'a>(view: &View, release: &'a Release, name: &'a str) -> Option<&'a str> {
    let Some(own) = release.member(name) else {
        return Some(name);
    };
    let first_site =
        |spec: &model::ServiceSpec| Site::served(spec).into_iter().take(1).collect::<Vec<_>>();
    let wanted = first_site(&view.services().named(name)?.spec);
    let had_it = |member: &&Member| {
        let before = member.before.as_ref().map(first_site).unwrap_or_default();
        matches!(Site::conflict(&wanted, &before), Some(Conflict::Route(_)))
    };

    // A site that only gets another host name keeps its page.
    let path = |sites: &[Site]| sites.first().map(|site| site.rules.path_prefix.clone());
    let keeps_path = own
        .before
        .as_ref()
        .is_some_and(|before| path(&first_site(before)) == path(&wanted));
    let other = release.members.iter().find(had_it);
    other
        .map(|member| member.service.as_str())
        .or(keeps_path.then_some(name))
}

/// Returns how long a site may take to answer. One without a predecessor counts as running before
/// it listens, so its wait includes its whole start.
fn time_to_answer(view: &View, release: &Release, site: &Service) -> Duration {
    let is_first = release.members.is_empty()
        || release
            .member(&site.spec.name)
            .is_some_and(|member| member.role() == MemberRole::Added);
    let mut tasks = view.tasks_of(&site.id);
    let listens = tasks.any(|task| {
        let listening = task.status.listening.as_ref();
        listening.is_some_and(|listening| !listening.tcp_ports.is_empty())
    });

    if is_first && !listens {
        trial::slow_start_timeout(&site.spec)
    } else {
        trial::start_timeout(&site.spec)
    }
}
