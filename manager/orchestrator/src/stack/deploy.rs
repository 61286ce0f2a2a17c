//! Computes the changes of one deployment.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{
    Config, Deployment, DeploymentOutcome, Network, PortSpec, ReleaseSnapshot, STACK_LABEL, Secret,
    Service, ServiceSpec, Stack, StackSpec, UpdateOrder,
};
use spec::Timestamp;
use store::{Change, Transaction, View};

use super::{
    ChangeKind, DeploymentPlan, PlannedChange, StackError, dependencies, feasible, history,
    objects, outcome, records, selection, waves,
};
use crate::plan::Ids;
use crate::release::{Refusal, is_skipped, no_snapshot_warning};
use crate::service::releases::{ReleaseContext, unprotected_directories};
use crate::{allocator, check, data, service, volumes};

/// Where a specification comes from.
pub(super) enum Origin<'a> {
    /// A person: it is whole.
    Asked,
    /// A person, who makes a stack of a project.
    Adopted(&'a data::Adoption),
    /// An earlier deployment, of which secrets and configs are only known by name.
    Kept {
        /// Services that were added by later deployments, and are removed.
        later: BTreeSet<String>,
        /// The number of that deployment.
        number: u64,
        /// The snapshots that become their volumes again, each with a text for people.
        restores: Vec<(ReleaseSnapshot, String)>,
    },
}

/// What a deployment comes to while it is made.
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
        warnings: Vec::new(),
        renewals: 0,
        generations: BTreeMap::new(),
        now,
        ids,
    };
    let gone = no_longer_named(view, &draft.stack_id, &spec, origin);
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
    data::check_orphans(view, &spec.services, orphans.iter().copied())
        .and_then(|()| data::check_renamed(view, &spec, &orphans))
        .map_err(|why| StackError::Service(why.to_string()))?;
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
    let by_name = matches!(origin, Origin::Kept { .. });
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
    draft.take_away(&gone, &spec);
    draft
        .warnings
        .extend(data::abandoned(view, &gone, &spec.services));
    draft
        .warnings
        .extend(volumes::ended_protection(view, &draft.changes));
    let newest = known.and_then(|stack| {
        view.deployments()
            .get(&Deployment::id_of(&stack.id, stack.deployment))
    });
    let kept = objects::kept(&spec);
    // A result never changes, so repeating a deployment that went wrong makes a new one.
    let is_same =
        newest.is_some_and(|newest| newest.error.is_empty() && objects::is_same(newest, &kept));
    if draft.planned.len() == draft.renewals && is_same {
        return Ok(DeploymentPlan {
            changes: draft.changes,
            planned: draft.planned,
            warnings: draft.warnings,
            stack_id: draft.stack_id,
            deployment: known.map_or(0, |stack| stack.deployment),
        });
    }
    Ok(draft.recorded(known.map(|stack| &**stack), kept, origin, reason))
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
        let short = service.strip_prefix(&format!("{}_", self.stack_name));
        let line = history::summary(short.unwrap_or(service), details);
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

    /// Removes services that are no longer listed. Networks follow when nothing is attached to
    /// them.
    fn take_away(&mut self, gone: &BTreeSet<String>, spec: &StackSpec) {
        for name in gone {
            if let Some(known) = self.view.services().named(name)
                && !known.removing
            {
                self.changes.extend(service::remove(known));
                self.change(ChangeKind::Remove, "service", name, Vec::new());
                self.summarize(name, &["removed".to_owned()]);
            }
        }
        let newest = records::newest(self.view, &self.stack_id);
        if !spec.prune {
            return;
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
    }

    /// Completes the plan: the stack and the deployment come first.
    fn recorded(
        mut self,
        known: Option<&Stack>,
        kept: StackSpec,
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
        for created in self.changes.iter_mut().filter_map(Change::created_mut) {
            if let store::Kind::Revision(revision) = created {
                revision.deployment = Some(number);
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
            ..Deployment::default()
        };
        if let Origin::Kept {
            number, restores, ..
        } = origin
        {
            deployment.rollback_to = Some(*number);
            deployment.restores = restores.iter().map(|(one, _)| one.clone()).collect();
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
    draft.warnings.extend(
        check::service(ahead, requested).map_err(|why| StackError::Service(why.to_string()))?,
    );
    let service_id = known.map_or("", |known| known.id.as_str());
    let obstacle = feasible::obstacle(ahead, service_id, requested);
    let mut spec = requested.clone();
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
    let occasion = ReleaseContext {
        application: &application,
        is_rollback: matches!(origin, Origin::Kept { .. }),
    };
    let mut specified = service::apply_spec_on(
        occasion,
        ahead,
        known.map(|known| &**known),
        spec,
        &draft.stack_id,
        draft.now,
        &mut *draft.ids,
    );
    if occasion.is_rollback {
        specified.skip_canaries();
    }
    draft
        .generations
        .insert(requested.name.clone(), specified.service.generation);
    if specified.changes.is_empty() {
        return Ok(());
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
    for volume in volumes::planned_snapshots(ahead, &specified.service, &application)? {
        specified
            .details
            .push(format!("first: a snapshot of volume {volume}"));
    }
    if let Some(known) = known.filter(|_| specified.replaces_tasks && !occasion.is_rollback) {
        for directory in unprotected_directories(ahead, known, requested, &application) {
            let warning = no_snapshot_warning(&directory);
            if !draft.warnings.contains(&warning) {
                draft.warnings.push(warning);
            }
        }
    }
    if is_skipped(&specified.service) && occasion.is_rollback {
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

/// The stack's services to remove.
fn no_longer_named(
    view: &View,
    stack_id: &str,
    spec: &StackSpec,
    origin: &Origin<'_>,
) -> BTreeSet<String> {
    let named: BTreeSet<&str> = spec
        .services
        .iter()
        .map(|service| service.name.as_str())
        .collect();
    let goes = |name: &str| match origin {
        _ if spec.prune => true,
        Origin::Asked | Origin::Adopted(_) => false,
        Origin::Kept { later, .. } => later.contains(name),
    };
    view.deployed_services_of(stack_id)
        .map(|service| &service.spec.name)
        .filter(|name| !named.contains(name.as_str()) && goes(name))
        .cloned()
        .collect()
}

/// Refuses a new stack with the name of a project that a node runs by itself.
fn check_no_project(view: &View, name: &str) -> Result<(), StackError> {
    for node in view.nodes().iter() {
        let mut projects = node.storage.iter().flat_map(|storage| &storage.projects);
        if node.status.gets_traffic() && projects.any(|project| project == name) {
            return Err(StackError::IsProject {
                name: name.to_owned(),
                node: node.description.hostname.clone(),
            });
        }
    }
    Ok(())
}

/// Refuses an invalid name for a stack, and one that overlaps with the stack of a deploy key.
pub(crate) fn check_name(view: &View, name: &str) -> Result<(), StackError> {
    check_overlap(name, view.deploy_keys().iter().map(|key| &key.stack))?;
    let is_inner = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_');
    let begins = name.starts_with(|first: char| first.is_ascii_alphanumeric());
    if begins && name.chars().all(is_inner) && name.len() <= 63 {
        Ok(())
    } else {
        Err(StackError::Name(name.to_owned()))
    }
}

fn check_names(spec: &StackSpec) -> Result<(), StackError> {
    let mut seen = BTreeSet::new();
    let services = spec
        .services
        .iter()
        .map(|service| ("service", &service.name));
    let networks = spec
        .networks
        .iter()
        .map(|network| ("network", &network.name));
    let secrets = spec.secrets.iter().map(|secret| ("secret", &secret.name));
    let configs = spec.configs.iter().map(|config| ("config", &config.name));
    for (noun, name) in services.chain(networks).chain(secrets).chain(configs) {
        if !seen.insert((noun, name)) {
            return Err(StackError::Twice {
                noun,
                name: name.clone(),
            });
        }
    }
    Ok(())
}

/// Checks that no two services publish the same port on every node, except for HTTP.
fn check_ports(spec: &StackSpec) -> Result<(), StackError> {
    let mut taken = BTreeMap::<(i32, u32), (&str, bool)>::new();
    for service in &spec.services {
        let ports = service.endpoint.ports.iter();
        for port in ports.filter(|port| allocator::is_published(port) && port.published != 0) {
            let shares = allocator::is_shareable(port);
            let known = taken.insert(
                (port.protocol, port.published),
                (service.name.as_str(), shares),
            );
            if let Some((other, other_shares)) = known
                && other != service.name
                && !(shares && other_shares)
            {
                return Err(StackError::Service(format!(
                    "services `{other}` and `{}` both publish port {}: choose another port for one of them",
                    service.name, port.published
                )));
            }
        }
    }
    Ok(())
}

/// Adds the stack's label to everything.
fn labelled(spec: &StackSpec) -> StackSpec {
    let mut spec = spec.clone();
    let name = spec.name.clone();
    let label = |labels: &mut BTreeMap<String, String>| {
        labels.insert(STACK_LABEL.to_owned(), name.clone());
    };
    spec.services
        .iter_mut()
        .for_each(|service| label(&mut service.labels));
    spec.networks
        .iter_mut()
        .for_each(|network| label(&mut network.labels));
    spec.secrets
        .iter_mut()
        .for_each(|secret| label(&mut secret.labels));
    spec.configs
        .iter_mut()
        .for_each(|config| label(&mut config.labels));
    spec
}

/// Names as the stack's file has them.
fn shortened(error: StackError, stack: &str) -> StackError {
    let short = |name: String| {
        let inner = name
            .strip_prefix(stack)
            .and_then(|rest| rest.strip_prefix('_'));
        inner.map_or(name.clone(), str::to_owned)
    };
    match error {
        StackError::Cycle(path) => StackError::Cycle(path.into_iter().map(short).collect()),
        error => error,
    }
}

pub(super) fn removing(noun: &'static str, name: &str) -> StackError {
    StackError::Removing {
        noun,
        name: name.to_owned(),
    }
}

/// Refuses names such as `shop` and `shop_eu`: both stacks could have a volume `shop_eu_data`.
pub(crate) fn check_overlap<'a>(
    name: &str,
    mut others: impl Iterator<Item = &'a String>,
) -> Result<(), StackError> {
    let extends = |long: &str, short: &str| long.starts_with(&format!("{short}_"));
    match others.find(|other| extends(name, other) || extends(other, name)) {
        Some(other) => Err(StackError::Overlap(name.to_owned(), other.clone())),
        None => Ok(()),
    }
}
