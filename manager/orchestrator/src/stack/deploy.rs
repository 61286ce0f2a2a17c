//! Computes the changes of one deployment.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{
    Config, DataWarnings, Deployment, DeploymentOutcome, Network, PortSpec, Release, Secret,
    Service, ServiceSpec, Stack, StackSpec, UpdateOrder,
};
use spec::Timestamp;
use store::{Change, Transaction, View};

use super::naming::{labelled, shortened};
use super::origin::Origin;
use super::release::{members, probe_tasks};
use super::validate::{check_name, check_names, check_no_project, check_ports, check_unwatched};
use super::{
    ChangeKind, DeploymentPlan, PlannedChange, StackError, dependencies, feasible, history, hooks,
    lifecycle, node_bound, objects, outcome, records, selection, waves,
};
use crate::plan::{Ids, after};
use crate::release::{Effect, Refusal, is_skipped, needs_snapshot};
use crate::service::releases::ReleaseContext;
use crate::{check, data, service, volumes};

/// The changes that a deployment has planned so far.
pub(super) struct Draft<'a, 'i> {
    pub(super) view: &'a View,
    pub(super) stack_id: String,
    pub(super) stack_name: String,
    pub(super) changes: Vec<Change>,
    planned: Vec<PlannedChange>,
    /// A line of the history for each service that changes.
    summaries: Vec<String>,
    /// How many of them only store new registry credentials, which makes no new deployment.
    renewals: usize,
    /// The generation that each service will have, by name.
    generations: BTreeMap<String, u64>,
    /// The names of the services that get a new revision.
    revised: BTreeSet<String>,
    /// The names of the services that are removed.
    gone: BTreeSet<String>,
    /// Whether the release is of a kind that gets a snapshot.
    may_change_data: bool,
    /// The names of the volumes that are copied before it.
    copied: BTreeSet<String>,
    warnings: Vec<String>,
    now: Timestamp,
    ids: Ids<'i>,
}

/// Computes the changes that a deployment needs.
pub(super) fn run(
    view: &View,
    spec: &StackSpec,
    origin: &Origin<'_>,
    reason: &str,
    now: Timestamp,
    ids: Ids<'_>,
) -> Result<DeploymentPlan, StackError> {
    check_name(view, &spec.name)?;
    let mut spec = labelled(spec);
    selection::complete(view, &mut spec);
    hooks::select(&mut spec);
    let warnings = node_bound::keep_on_nodes(view, &mut spec);
    check_names(&spec)?;
    check_ports(&spec)?;

    let known = view.stacks().named(&spec.name);
    if known.is_some_and(|stack| stack.removing) {
        return Err(removing("stack", &spec.name));
    }
    if let Some(rollback) = known.and_then(|stack| records::returning_data(view, &stack.id)) {
        return Err(Refusal::Busy(rollback.number).into());
    }
    if known.is_none() {
        check_no_project(view, &spec.name)?;
    }

    let waves = waves::of(&spec.services).map_err(|error| shortened(error, &spec.name))?;
    let mut draft = Draft {
        view,
        stack_id: known.map_or_else(&mut *ids, |stack| stack.id.clone()),
        stack_name: spec.name.clone(),
        changes: Vec::new(),
        planned: Vec::new(),
        summaries: Vec::new(),
        warnings,
        renewals: 0,
        generations: BTreeMap::new(),
        revised: BTreeSet::new(),
        gone: BTreeSet::new(),
        may_change_data: false,
        copied: BTreeSet::new(),
        now,
        ids,
    };

    let added_later = match origin {
        Origin::Kept { later, .. } => Some(later),
        _ => None,
    };
    let gone = selection::no_longer_named(view, &draft.stack_id, &spec, added_later);
    draft.gone.clone_from(&gone);
    let stays = |name: &str| !gone.contains(name);
    draft
        .warnings
        .extend(dependencies::check(view, &spec, stays)?);

    let is_orphan = |service: &&Service| {
        let name = &service.spec.name;
        !service.removing && stays(name) && spec.services.iter().all(|named| named.name != *name)
    };
    let orphans: Vec<&Service> = view
        .deployed_services_of(&draft.stack_id)
        .map(Arc::as_ref)
        .filter(is_orphan)
        .collect();
    dependencies::check_owners(view, &spec, &orphans)?;
    data::check_orphans(view, &spec.services, orphans.iter().copied())
        .map_err(|why| StackError::Service(why.to_string()))?;
    // The author of a commit can't move data, so `check_unwatched` judges that case for a follower.
    if spec.data_warnings() == DataWarnings::Shown {
        data::check_renamed(view, &spec, &orphans)
            .map_err(|why| StackError::Service(why.to_string()))?;
    }
    draft.warnings.extend(data::unshared_folders(view, &spec));
    draft
        .warnings
        .extend(crate::groups::failover_warnings(&spec.services));

    if let Origin::Kept { restores, .. } = origin {
        for (snapshot, loss) in restores {
            draft.change(
                ChangeKind::Update,
                "volume",
                &snapshot.volume,
                vec![loss.clone()],
            );
        }
    }
    if known.is_none() {
        draft.warnings.extend(data::renamed_volumes(view, &spec));
    }

    objects::networks(&mut draft, &spec)?;
    let by_name = matches!(origin, Origin::Kept { .. } | Origin::Updated);
    objects::files::<Secret>(&mut draft, &spec.secrets, by_name)?;
    objects::files::<Config>(&mut draft, &spec.configs, by_name)?;

    let ahead = draft.ahead(&spec, &gone);
    for (number, wave) in waves.iter().enumerate() {
        let number = u32::try_from(number).unwrap_or(u32::MAX).saturating_add(1);
        for place in wave {
            let requested = &spec.services[*place];
            if !spec.untouched.contains(&requested.name) {
                deploy_service(&mut draft, &ahead, &spec, requested, number, origin)?;
            }
        }
    }

    if known.is_some() && draft.may_change_data {
        let application: Vec<&ServiceSpec> = spec.services.iter().collect();
        let warnings = volumes::snapshot_warnings(&ahead, &application, &draft.copied);
        draft.warnings.extend(warnings);
    }

    check_unwatched(view, &spec, &draft.changes)?;

    let removals = draft.take_away(&gone, &spec);

    draft
        .warnings
        .extend(data::abandoned(view, &gone, &spec.services));
    let all_changes = [&draft.changes[..], &removals].concat();
    draft
        .warnings
        .extend(volumes::ended_protection(view, &all_changes));

    let newest = records::newest(view, &draft.stack_id);
    let kept = objects::kept(&spec);
    // A result never changes, so repeating a deployment that went wrong makes a new one.
    let is_same =
        newest.is_some_and(|newest| newest.error.is_empty() && objects::is_same(newest, &kept));
    let is_removal_planned = |change: &&PlannedChange| {
        let release = newest.and_then(|newest| newest.release.as_ref());
        let member = release.and_then(|release| release.member(&change.name));
        change.kind == ChangeKind::Remove && member.is_some_and(|member| member.is_leaving())
    };
    let repeated = draft.planned.iter().filter(is_removal_planned).count();
    if draft.planned.len() == draft.renewals + repeated && is_same && !is_failing(newest) {
        draft
            .planned
            .retain(|change| change.kind != ChangeKind::Remove);
        return Ok(DeploymentPlan {
            changes: draft.changes,
            planned: draft.planned,
            warnings: draft.warnings,
            stack_id: draft.stack_id,
            deployment: known.map_or(0, |stack| stack.deployment),
        });
    }

    if let Some(newest) = newest.filter(|_| !matches!(origin, Origin::Kept { .. })) {
        members::check_not_watching(newest)?;
    }

    let request = members::Request {
        before: view,
        after: &after(view, &draft.changes),
        stack_id: &draft.stack_id,
        spec: &spec,
        gone: &gone,
        interrupted: newest.and_then(|newest| newest.release.as_ref()),
        returns_data: matches!(origin, Origin::Kept { restores, .. } if !restores.is_empty()),
        now,
    };
    members::check_stops_no_migration(&request)?;

    let mut release = if known.is_none() || outcome::has_never_worked(view, &draft.stack_id, now) {
        members::without_members(&spec, known.is_none(), now)
    } else {
        members::plan(&request)
    };
    draft
        .changes
        .extend(probe_tasks::plan(&request, &mut release));
    if release.members.is_empty() {
        draft.changes.extend(removals);
    }

    Ok(draft.recorded(known.map(|stack| &**stack), kept, release, origin, reason))
}

/// Whether the release of a deployment has failed, even if its result is not recorded yet.
fn is_failing(deployment: Option<&Deployment>) -> bool {
    let release = deployment.and_then(|deployment| deployment.release.as_ref());
    release.is_some_and(|release| release.failure.is_some())
}

impl Draft<'_, '_> {
    pub(super) fn new_id(&mut self) -> String {
        (self.ids)()
    }

    /// Records a change of something other than a service.
    pub(super) fn change(
        &mut self,
        kind: ChangeKind,
        noun: &'static str,
        name: &str,
        details: Vec<String>,
    ) {
        self.planned.push(PlannedChange {
            kind,
            noun,
            name: name.to_owned(),
            details,
            wave: 0,
        });
    }

    fn summarize(&mut self, service: &str, details: &[String]) {
        let line = history::summary(model::short_name(&self.stack_name, service), details);
        self.summaries.push(line);
    }

    pub(super) fn taken(&self, noun: &'static str, name: &str) -> StackError {
        StackError::Taken {
            noun,
            name: name.to_owned(),
            stack: self.stack_name.clone(),
        }
    }

    /// The view as it will be after networks, secrets and configs are created and unused ports are
    /// freed.
    fn ahead(&self, spec: &StackSpec, gone: &BTreeSet<String>) -> View {
        let mut ahead = self.view.clone();
        let services = self.view.services_of(&self.stack_id);
        let fewer = services.filter_map(|known| with_fewer_ports(known, spec, gone));
        let applied = ahead.apply(Transaction {
            at: self.now,
            changes: self.changes.iter().cloned().chain(fewer).collect(),
            ..Transaction::default()
        });
        debug_assert_eq!(applied.reply.refusal, None, "what is made was looked for");
        ahead
    }

    /// Returns a view in which the services that are no longer listed are being removed, so that
    /// they are in no conflict with their successors.
    fn without_removed(&self, view: &View) -> View {
        let gone = self
            .gone
            .iter()
            .filter_map(|name| view.services().named(name));
        let removals: Vec<Change> = gone.flat_map(|known| service::remove(known)).collect();
        after(view, &removals)
    }

    /// Plans the removal of services that are no longer listed, and returns the changes that carry
    /// it out. Networks follow when nothing is attached to them.
    fn take_away(&mut self, gone: &BTreeSet<String>, spec: &StackSpec) -> Vec<Change> {
        let mut removals = Vec::new();
        for name in gone {
            if let Some(known) = self.view.services().named(name)
                && !known.removing
            {
                removals.extend(service::remove(known));
                self.change(ChangeKind::Remove, "service", name, Vec::new());
                self.summarize(name, &["removed".to_owned()]);
            }
        }

        let newest = records::newest(self.view, &self.stack_id);
        if !spec.prune {
            return removals;
        }

        let is_pruned = |network: &&Arc<Network>| {
            let names = |spec: &StackSpec| {
                let mut networks = spec.networks.iter();
                networks.any(|wanted| wanted.name == network.spec.name)
            };
            let is_on_its_way =
                newest.is_some_and(|deployment| deployment.spec.prune && !names(&deployment.spec));
            !names(spec) && !is_on_its_way
        };

        let networks = self.view.networks_of(&self.stack_id).filter(is_pruned);
        let pruned: Vec<String> = networks.map(|network| network.spec.name.clone()).collect();
        for name in pruned {
            self.change(ChangeKind::Remove, "network", &name, Vec::new());
        }
        removals
    }

    /// Completes the plan: the stack and the deployment come first.
    fn recorded(
        mut self,
        known: Option<&Stack>,
        kept: StackSpec,
        release: Release,
        origin: &Origin<'_>,
        reason: &str,
    ) -> DeploymentPlan {
        let stack = Stack {
            id: self.stack_id.clone(),
            name: self.stack_name.clone(),
            deployment: known.map_or(1, |stack| stack.deployment + 1),
            ..known.cloned().unwrap_or_default()
        };
        let number = stack.deployment;
        let mut added_service_ids = Vec::new();
        for created in self.changes.iter_mut().filter_map(Change::created_mut) {
            match created {
                store::Kind::Revision(revision) => revision.deployment = Some(number),
                store::Kind::Service(service) => added_service_ids.push(service.id.clone()),
                _ => {}
            }
        }

        let mut deployment = Deployment {
            id: Deployment::id_of(&stack.id, number),
            stack_id: stack.id.clone(),
            number,
            changes: std::mem::take(&mut self.summaries),
            spec: kept,
            reason: reason.to_owned(),
            outcome: DeploymentOutcome::Pending.into(),
            generations: std::mem::take(&mut self.generations),
            release: Some(release),
            added_service_ids,
            not_started: lifecycle::not_started(&after(self.view, &self.changes), &stack.id),
            ..Deployment::default()
        };
        if let Origin::Kept {
            number, restores, ..
        } = origin
        {
            deployment.rollback_to = Some(*number);
            deployment.restores = restores
                .iter()
                .map(|(snapshot, _)| snapshot.clone())
                .collect();
        }

        let previous = records::newest(self.view, &stack.id);
        let closed = previous.map(|previous| outcome::close(self.view, previous, self.now));
        let earlier = self
            .view
            .deployments_of(&stack.id)
            .map(|earlier| &**earlier)
            .filter(|earlier| earlier.number + 1 < number)
            .chain(&closed);
        let (older, forgotten) = records::retain(earlier.collect(), deployment.rollback_to);
        let mut specs: Vec<&StackSpec> = older.iter().map(|older| &older.spec).collect();
        specs.push(&deployment.spec);
        objects::forget(&mut self, &specs);

        let mut changes = vec![
            match known {
                Some(_) => Change::update(stack),
                None => Change::create(stack),
            },
            Change::create(deployment),
        ];
        if closed.as_ref() != previous {
            changes.extend(closed.clone().map(Change::update));
        }
        changes.extend(forgotten.into_iter().map(Change::remove));
        changes.append(&mut self.changes);

        DeploymentPlan {
            changes,
            planned: self.planned,
            warnings: self.warnings,
            stack_id: self.stack_id,
            deployment: number,
        }
    }
}

/// The service without the ports that the deployment no longer publishes.
fn with_fewer_ports(known: &Service, spec: &StackSpec, gone: &BTreeSet<String>) -> Option<Change> {
    let name = &known.spec.name;
    let requested = spec.services.iter().find(|service| service.name == *name);
    let stays = |port: &PortSpec| match requested {
        Some(requested) => requested.endpoint.ports.iter().any(|candidate| {
            (candidate.protocol, candidate.target) == (port.protocol, port.target)
                && (candidate.published == 0 || candidate.published == port.published)
        }),
        None => !gone.contains(name),
    };
    let mut service = known.clone();
    service.allocation.ports.retain(stays);
    (service.allocation.ports != known.allocation.ports).then(|| Change::update(service))
}

fn deploy_service(
    draft: &mut Draft<'_, '_>,
    ahead: &View,
    stack: &StackSpec,
    requested: &ServiceSpec,
    wave: u32,
    origin: &Origin<'_>,
) -> Result<(), StackError> {
    let known = draft.view.services().named(&requested.name);
    if let Some(known) = known {
        if known.stack_id != draft.stack_id {
            return Err(draft.taken("service", &requested.name));
        }
        if known.removing {
            return Err(removing("service", &requested.name));
        }
    }
    objects::check_uses(ahead, requested)?;
    let warnings = check::service(&draft.without_removed(ahead), requested)
        .map_err(|why| StackError::Service(why.to_string()))?;
    draft.warnings.extend(warnings);

    let service_id = known.map_or("", |known| known.id.as_str());
    let obstacle = feasible::obstacle(ahead, service_id, requested);
    let mut spec = requested.clone();
    hooks::run_with_service(ahead, stack, &mut spec);
    let restarts_with = known.and_then(|known| {
        dependencies::restart_with_revised(ahead, known, &mut spec, &draft.revised)
    });
    if let (Some(why), true) = (&obstacle, stack.allow_dip) {
        for config in [&mut spec.update, &mut spec.rollback].into_iter().flatten() {
            if config.order() == UpdateOrder::StartFirst {
                config.set_order(UpdateOrder::StopFirst);
            }
        }
        draft.warnings.push(format!(
            "service `{}` is updated stop-first, not start-first: {why}",
            requested.name
        ));
    }

    let application: Vec<&ServiceSpec> = stack.services.iter().collect();
    let context = ReleaseContext {
        application: &application,
        is_rollback: matches!(origin, Origin::Kept { .. }),
    };
    let mut specified = service::apply_spec_on(
        context,
        ahead,
        known.map(|known| &**known),
        spec,
        &draft.stack_id,
        draft.now,
        &mut *draft.ids,
    );
    if context.is_rollback {
        specified.skip_canaries();
    }
    specified.set_stop_timeout(stack.stop_timeout_ms);
    let start = lifecycle::start_mode(origin, stack, requested, known.map(Arc::as_ref));
    lifecycle::start_on_deployment(
        &mut specified,
        known.map(|known| &**known),
        start,
        draft.now,
    );
    draft
        .generations
        .insert(requested.name.clone(), specified.service.generation);
    if specified.changes.is_empty() {
        return Ok(());
    }
    if known.is_some_and(|known| known.revision != specified.service.revision) {
        draft.revised.insert(requested.name.clone());
    }
    if let Some(dependency) = restarts_with {
        specified.details = vec![format!("restarts with: {dependency}")];
    }

    let kind = match known {
        None => ChangeKind::Create,
        Some(_) if specified.replaces_tasks => ChangeKind::Update,
        Some(_) => ChangeKind::Adjust,
    };
    if let (ChangeKind::Update, Some(reason), false) = (kind, obstacle, stack.allow_dip) {
        return Err(StackError::Infeasible {
            service: requested.name.clone(),
            reason,
        });
    }

    match known {
        Some(_) => draft.summarize(&requested.name, &specified.details),
        None => draft.summarize(&requested.name, &["added".to_owned()]),
    }
    let copied = volumes::planned_snapshots(ahead, &specified.service, &application)?;
    for volume in copied {
        if draft.copied.insert(volume.clone()) {
            let detail = format!("first: a snapshot of volume {volume}");
            specified.details.push(detail);
        }
    }
    let effect = Effect {
        changes_image: known
            .is_none_or(|known| known.spec.task.container.image != requested.task.container.image),
        starts: specified.replaces_tasks && !context.is_rollback,
    };
    draft.may_change_data |= needs_snapshot(requested, effect, &application);

    if is_skipped(&specified.service) && context.is_rollback {
        specified.details.push("is not run again".to_owned());
    }

    draft.changes.extend(specified.changes);
    if let Origin::Adopted(adoption) = origin {
        let claims = adoption.claims(ahead, &specified.service);
        draft.changes.extend(claims);
    }
    draft.renewals += usize::from(specified.only_credentials);
    draft.planned.push(PlannedChange {
        kind,
        noun: "service",
        name: requested.name.clone(),
        details: specified.details,
        wave,
    });
    Ok(())
}

pub(super) fn removing(noun: &'static str, name: &str) -> StackError {
    StackError::Removing {
        noun,
        name: name.to_owned(),
    }
}
