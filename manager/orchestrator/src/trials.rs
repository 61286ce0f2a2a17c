//! The [trials](crate::rollout::trial) of a cluster's updates. The leader shows them the counters
//! of all nodes, and commits the progress that they have made.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{Rollout, RolloutState, Service, Task, TrialProgress};
use spec::Timestamp;
use store::{Change, View};

pub use crate::acks::TaskResponses;
use crate::moves::{self, Moves};
use crate::rollout::trial::{Reading, Role, Trial, Verdict};
use crate::service::listening::takes_connections;
use crate::service::monitor_of;
use crate::service::proof::judging_sites;
use crate::service::slots::{is_runnable, may_live, serves};
use crate::sides::{self, Part};
use crate::stack::probed_sites;

/// An old task that has been draining for this long no longer holds up the last check.
const MAX_DRAIN_WAIT: Duration = Duration::from_secs(30);

/// The time after which a failed request is in the readings.
const READING_DELAY: Duration = Duration::from_secs(2);

/// The trials in progress. A leader has one for its term.
#[derive(Debug, Default)]
pub struct Trials {
    /// Those of updates, by service ID.
    updates: BTreeMap<String, Update>,
    moves: Moves,
}

#[derive(Debug)]
struct Update {
    /// Identifies the rollout.
    started_at: Timestamp,
    first_look: Timestamp,
    trial: Trial,
    is_last_check: bool,
}

/// Returns the services whose updates are being judged.
pub fn judged(view: &View) -> impl Iterator<Item = (&Service, &Rollout)> {
    view.services().iter().filter_map(move |service| {
        let rollout = service.rollout.as_ref()?;
        let is_judged = rollout.state() == RolloutState::Updating
            && service.suspension.is_none()
            && rollout.regression.is_empty()
            && (rollout.trial.is_some() || !judging_sites(view, service).is_empty());
        is_judged.then_some((&**service, rollout))
    })
}

/// Returns the names of the sites that the nodes have to probe now. Canaries may wait for days, and
/// are left to the requests of visitors once they have passed.
pub fn sites_to_probe(view: &View, now: Timestamp) -> BTreeSet<String> {
    judged(view)
        .filter(|(_, rollout)| !rests(rollout))
        .flat_map(|(service, _)| judging_sites(view, service).into_keys())
        .chain(probed_sites(view))
        .chain(moves::probed_sites(view, now))
        .chain(moves::restored_sites(view, now))
        .collect()
}

fn rests(rollout: &Rollout) -> bool {
    rollout.waits_for_approval() && !rollout.is_on_trial()
}

impl Trials {
    /// Looks at all updates, and returns the changes of those whose trial has made progress.
    pub fn look(&mut self, view: &View, answers: &TaskResponses, now: Timestamp) -> Vec<Change> {
        let mut earlier = std::mem::take(&mut self.updates);
        let mut changes = self.moves.look(view, answers, now);

        for (service, rollout) in judged(view) {
            let sites = judging_sites(view, service);
            let mut update = earlier
                .remove(&service.id)
                .filter(|update| update.started_at == rollout.started_at)
                .unwrap_or_else(|| Update::new(view, service, rollout, &sites, now));
            update
                .trial
                .record(&readings(view, service, &sites, answers));

            let next = update.advance(view, service, rollout, &sites, now);
            if next != *rollout {
                changes.push(Change::update(Service {
                    rollout: Some(next),
                    ..service.clone()
                }));
            }
            self.updates.insert(service.id.clone(), update);
        }
        changes
    }
}

impl Update {
    fn new(
        view: &View,
        service: &Service,
        rollout: &Rollout,
        sites: &BTreeMap<String, u32>,
        now: Timestamp,
    ) -> Update {
        let mut trial = Trial::new(&service.spec, &service.spec.name, sites);
        trial.set_monitor(monitor_of(view, service));
        Update {
            started_at: rollout.started_at,
            first_look: now,
            trial,
            is_last_check: false,
        }
    }

    /// Returns the rollout with what the last readings have shown.
    fn advance(
        &mut self,
        view: &View,
        service: &Service,
        rollout: &Rollout,
        sites: &BTreeMap<String, u32>,
        now: Timestamp,
    ) -> Rollout {
        let mut next = rollout.clone();
        let waited = now - self.first_look;
        let Some(progress) = &mut next.trial else {
            next.trial = self.trial.baseline(waited).map(|mut baseline| {
                // A release decides itself which pages are compared.
                let release = sides::release_of(view, &service.stack_id);
                if release.is_some_and(|release| !release.is_decided()) {
                    for before in &mut baseline {
                        let site = view.services().named(&before.site);
                        before.page = site.and_then(|site| Part::of(view, site).expected_page());
                    }
                }
                TrialProgress {
                    baseline,
                    ..TrialProgress::default()
                }
            });
            return next;
        };
        // The settings may have changed since.
        progress
            .baseline
            .retain(|before| sites.contains_key(&before.site));

        self.note_disturbances(view, service, now);
        let tasks = || view.tasks_of(&service.id);
        if !tasks().any(|task| task.revision == rollout.to && serves(view, task)) {
            return next;
        }

        // A proxy with a pool of connections may not use a new task before the old ones are gone.
        let needs_last_check = !sites.contains_key(&service.spec.name);
        let has_old_tasks = tasks().any(|task| {
            task.revision != rollout.to
                && task.is_live()
                && may_live(view, task)
                && (is_runnable(task) || has_just_drained(task, now))
        });
        if needs_last_check && progress.passed && !has_old_tasks && !self.is_last_check {
            self.is_last_check = true;
            self.trial.repeat();
        }

        let probed = if rests(rollout) {
            &[]
        } else {
            &progress.baseline[..]
        };
        match self.trial.judge(probed, waited) {
            Verdict::Ready => {
                progress.passed = true;
                progress.confirmed |= self.is_last_check || !needs_last_check;
            }
            Verdict::Waiting(_) => {}
            Verdict::Failed(why) => next.regression = why,
        }
        next
    }

    fn note_disturbances(&mut self, view: &View, service: &Service, now: Timestamp) {
        let mut tasks = view.tasks_of(&service.id);
        if tasks.any(|task| has_just_drained(task, now)) {
            self.trial.note_stopping_task();
        }
        if has_had_outage(view, service) && !self.trial.has_begun() {
            self.trial.note_own_outage();
        }

        let is_down = |other: &Service| {
            other.id != service.id
                && has_had_outage(view, other)
                && (!self.trial.has_begun()
                    || !view.tasks_of(&other.id).any(|task| serves(view, task)))
        };
        let mut others = view.services_of(&service.stack_id);
        if !service.stack_id.is_empty() && others.any(|other| is_down(other)) {
            self.trial.note_other_outage();
        }
    }
}

/// Whether a task has begun to drain lately, and has not ended before the last readings.
fn has_just_drained(task: &Task, now: Timestamp) -> bool {
    task.draining_since
        .is_some_and(|since| now - since < MAX_DRAIN_WAIT)
        && (task.is_live() || now - task.meta.updated_at < READING_DELAY)
}

/// Whether a service that takes connections is being updated, and has no old task that serves.
fn has_had_outage(view: &View, service: &Service) -> bool {
    let Some(rollout) = service
        .rollout
        .as_ref()
        .filter(|rollout| rollout.state().moves())
    else {
        return false;
    };
    let old_tasks = || {
        let tasks = view.tasks_of(&service.id);
        tasks.filter(|task| task.meta.created_at < rollout.started_at)
    };
    old_tasks().any(|task| takes_connections(service, task) == Some(true))
        && !old_tasks().any(|task| serves(view, task))
}

fn readings(
    view: &View,
    updated: &Service,
    sites: &BTreeMap<String, u32>,
    answers: &TaskResponses,
) -> Vec<Reading> {
    let mut readings = Vec::new();
    for site in sites.keys().filter_map(|name| view.services().named(name)) {
        let part = Part::of(view, site);
        let is_current =
            |task: &Task| serves(view, task) && !part.stands_by(task) && !part.is_retired(task);
        for task in view.tasks_of(&site.id).filter(|task| is_current(task)) {
            let role = if site.id != updated.id {
                Role::Other
            } else if task.revision == updated.revision {
                Role::New
            } else {
                Role::Old
            };
            readings.extend(Reading::of_task(site, task, role, answers));
        }
    }
    readings
}
