//! Decides what each service does in a release, and when.

use std::collections::BTreeSet;
use std::time::Duration;

use model::release::{Member, MemberRole, Phase};
use model::{
    Availability, Deployment, EndpointMode, FailureAction, PublishMode, Release, Revision, Service,
    ServiceSpec, StackSpec, StartMode, TaskState,
};
use spec::Timestamp;
use spec::duration::whole_millis;
use store::View;

use crate::gate::condition::runs_to_completion;
use crate::release::{current_run, is_awaited};
use crate::service::{self, Coexistence, slots};
use crate::stack::lifecycle::is_only_created;
use crate::stack::{RunningJob, StackError};

/// How long the tasks of a first deployment have to run, unless the files say otherwise. Nothing
/// depends on the result, so this only has to catch a program that exits at once.
const FIRST_MONITOR: Duration = Duration::from_millis(500);

/// The inputs of a new release.
pub(crate) struct Request<'a> {
    /// The state before the deployment.
    pub(crate) before: &'a View,
    /// The state with the new specifications.
    pub(crate) after: &'a View,
    pub(crate) stack_id: &'a str,
    pub(crate) spec: &'a StackSpec,
    /// The names of the services that the deployment removes.
    pub(crate) gone: &'a BTreeSet<String>,
    /// The release that this one interrupts.
    pub(crate) interrupted: Option<&'a Release>,
    /// Whether it is a rollback that restores volumes.
    pub(crate) returns_data: bool,
    pub(crate) now: Timestamp,
}

/// Refuses a deployment while visitors are trying the one before. Its verdict is near, and they
/// would otherwise change their version twice more.
pub(crate) fn check_not_watching(newest: &Deployment) -> Result<(), StackError> {
    let is_watching = newest.release.as_ref().is_some_and(|release| {
        release.has_sides() && matches!(release.phase(), Phase::Watch | Phase::Confirm)
    });
    if is_watching {
        return Err(StackError::Watching {
            stack: newest.spec.name.clone(),
            number: newest.number,
        });
    }
    Ok(())
}

/// Refuses a deployment that would stop a job which other services wait for. Such a job usually
/// migrates data, and would leave that half done. That does no harm if the data goes back anyway.
pub(crate) fn check_stops_no_migration(request: &Request<'_>) -> Result<(), StackError> {
    if request.returns_data {
        return Ok(());
    }
    let services = || request.before.deployed_services_of(request.stack_id);
    let application: Vec<&ServiceSpec> = services().map(|service| &service.spec).collect();
    let is_replaced = |job: &Service| {
        let planned = request.after.services().get(&job.id);
        request.gone.contains(&job.spec.name)
            || planned.is_none_or(|planned| current_run(planned) != current_run(job))
    };

    let migration = services().find(|job| {
        is_awaited(&job.spec, &application) && is_at_work(request.before, job) && is_replaced(job)
    });
    match migration {
        Some(job) => Err(StackError::Migrating(RunningJob::new(
            &request.spec.name,
            &job.spec.name,
        ))),
        None => Ok(()),
    }
}

/// Whether a job has begun, and is not between two attempts. A migration that is stopped half-way
/// is worse than one that is complete.
pub(super) fn is_at_work(view: &View, job: &Service) -> bool {
    view.tasks_of(&job.id).any(|task| {
        task.revision == job.revision
            && (!task.is_restart || task.status.state() == TaskState::Running)
            && task.is_wanted()
            && task.desired_state() == TaskState::Running
            && slots::may_live(view, task)
    })
}

/// Returns the names of the services that an interrupted release still has to remove.
pub(crate) fn pending_removals(release: &Release) -> impl Iterator<Item = &String> {
    let is_pending = move |member: &&Member| match member.role() {
        MemberRole::Added => release.phase() < Phase::Confirm,
        MemberRole::Removed => matches!(release.phase(), Phase::Confirm | Phase::Commit),
        _ => false,
    };
    let members = release.members.iter().filter(is_pending);
    members.map(|member| &member.service)
}

/// Returns the release of a deployment that has nothing to return to. It only waits and judges.
pub(crate) fn without_members(spec: &StackSpec, is_first: bool, now: Timestamp) -> Release {
    let mut services = spec.services.iter();
    let has_monitor = services.any(|service| service.update_config().monitor_ms > 0);
    let default = (is_first && !has_monitor).then(|| whole_millis(FIRST_MONITOR));
    // A deployment that starts nothing must not fail by a site that is down.
    let phase = match spec.start() {
        StartMode::Nothing => Phase::Commit,
        StartMode::Listed | StartMode::Changed => Phase::Prepare,
    };

    Release {
        phase: phase.into(),
        phase_since: now,
        monitor_ms: spec.monitor_ms.or(default),
        ..Release::default()
    }
}

/// Plans the release of a deployment that changes a running stack.
pub(crate) fn plan(request: &Request<'_>) -> Release {
    let mut release = without_members(request.spec, false, request.now);
    release.retired = retired_revisions(request);
    if request.spec.start() == StartMode::Nothing {
        return release;
    }
    release.checks_snapshots = request.returns_data;

    let services = request.after.deployed_services_of(request.stack_id);
    release.members = services
        .filter_map(|service| member(request, &release.retired, service))
        .collect();
    release
        .members
        .sort_by(|one, other| one.service.cmp(&other.service));
    mark_displaced(request.after, &mut release);
    order(request.after, &mut release);

    let changed = release
        .members
        .iter()
        .filter(|member| member.has_new_tasks());
    let reason = changed
        .filter_map(|member| request.after.services().named(&member.service))
        .find_map(|service| reason_to_roll(request.spec, &service.spec));
    if let Some(reason) = reason {
        roll(&mut release, reason);
    }
    release
}

/// Lets all services of a release replace their tasks at their own pace.
pub(super) fn roll(release: &mut Release, reason: String) {
    release.rolls_because = Some(reason);
    for member in release
        .members
        .iter_mut()
        .filter(|member| member.has_new_tasks())
    {
        member.set_starts_in(Phase::Start);
        if matches!(member.role(), MemberRole::Beside | MemberRole::InPlace) {
            member.set_role(MemberRole::Rolling);
        }
    }
}

fn reason_to_roll(stack: &StackSpec, service: &ServiceSpec) -> Option<String> {
    if stack.rolls_like_swarm {
        return Some("`stack deploy` does so".to_owned());
    }
    let config = service.update_config();
    let setting = match config.failure_action() {
        _ if service.is_job() => return None,
        _ if service.canary.is_some() => "x-canary",
        _ if config.is_paced => "parallelism",
        _ if config.delay_ms > 0 => "delay",
        _ if config.max_failure_ratio > 0.0 => "max_failure_ratio",
        FailureAction::Pause | FailureAction::Continue => "failure_action",
        FailureAction::Auto | FailureAction::Rollback => return None,
    };
    Some(format!("{} sets {setting}", service.name))
}

/// Returns the revisions whose tasks an interrupted release leaves behind.
fn retired_revisions(request: &Request<'_>) -> Vec<String> {
    let Some(interrupted) = request.interrupted else {
        return Vec::new();
    };
    let view = request.after;
    let mut retired = interrupted.retired.clone();
    for member in interrupted.members_with(MemberRole::Beside) {
        let loser = match interrupted.phase() {
            Phase::Confirm | Phase::Commit => member.old_revision,
            _ => member.new_revision,
        };
        let service = view.services().named(&member.service);
        retired.extend(service.map(|service| Revision::id_of(&service.id, loser)));
    }

    for probe in &interrupted.probe_tasks {
        let site = view.services().named(&probe.site);
        retired.extend(site.map(|site| Revision::id_of(&site.id, probe.revision)));
    }

    retired.sort();
    retired.dedup();
    retired.retain(|id| {
        view.revisions().get(id).is_some_and(|revision| {
            let service = view.services().get(&revision.service_id);
            let mut tasks = view.tasks_of(&revision.service_id);
            service.is_some_and(|service| service.revision != revision.number)
                && tasks
                    .any(|task| task.revision == revision.number && !task.status.state().is_final())
        })
    });
    retired
}

/// Returns the member for a service as it will be; `None` if the release doesn't change it.
fn member(request: &Request<'_>, retired: &[String], service: &Service) -> Option<Member> {
    let name = &service.spec.name;
    let interrupted = request.interrupted.and_then(|release| {
        let member = release.member(name)?;
        Some((release.phase(), member))
    });

    // A release returns to what has worked last, and not to what was on its way.
    let mut member = match (interrupted, request.before.services().named(name)) {
        (Some((phase, earlier)), _) if phase < Phase::Confirm && !earlier.is_leaving() => {
            earlier.clone()
        }
        (_, known) => Member {
            service: name.clone(),
            before: known.map(|known| known.spec.clone()),
            ports_before: known.map_or_else(Vec::new, |known| known.allocation.ports.clone()),
            old_revision: known.map_or(0, |known| known.revision),
            ..Member::default()
        },
    };
    member.new_revision = service.revision;
    member.set_starts_in(Phase::Start);
    member.keeps_failure = match service.spec.update_config().failure_action() {
        FailureAction::Pause | FailureAction::Continue => true,
        FailureAction::Auto => request.spec.rolls_like_swarm,
        FailureAction::Rollback => false,
    };

    let is_gone = request.gone.contains(name);
    let role = match &member.before {
        // It must not get its routes back while its tasks stop.
        _ if service.removing => interrupted.map(|_| MemberRole::Displaced)?,
        None if is_gone => MemberRole::Displaced,
        Some(_) if is_gone => MemberRole::Removed,
        // It starts no task, so there is nothing to wait for or to judge.
        _ if is_only_created(service) && member.old_revision != member.new_revision => return None,
        None => MemberRole::Added,
        Some(before) if member.old_revision == member.new_revision => {
            (!service::has_same_settings(before, &service.spec)).then_some(MemberRole::Adjusted)?
        }
        Some(_) if runs_to_completion(request.after, service) => MemberRole::Job,
        Some(before) => {
            let is_retired = |revision| retired.contains(&Revision::id_of(&service.id, revision));
            match service::coexistence(request.after, service, member.old_revision, is_retired) {
                Coexistence::Sides if can_have_sides(request.after, before, service) => {
                    MemberRole::Beside
                }
                Coexistence::Sides | Coexistence::TaskByTask => MemberRole::Rolling,
                Coexistence::Never => MemberRole::InPlace,
                Coexistence::Worker => {
                    member.set_starts_in(Phase::Switch);
                    MemberRole::InPlace
                }
            }
        }
    };
    if service.removing {
        member.before = None;
    }
    member.set_role(role);
    Some(member)
}

/// Whether all callers reach a service by virtual addresses that both of its sides have.
pub(super) fn can_have_sides(view: &View, before: &ServiceSpec, service: &Service) -> bool {
    let spec = &service.spec;
    let networks = |spec: &ServiceSpec| -> BTreeSet<String> {
        let attachments = spec.task.networks.iter();
        attachments.map(|on| on.network.clone()).collect()
    };

    // The names of containers lead to those of the current side.
    let stack = view.stacks().get(&service.stack_id);
    let short_name = stack.map(|stack| model::short_name(&stack.name, &spec.name));
    let hostname = Some(spec.task.container.hostname.as_str()).filter(|name| !name.is_empty());
    let has_other_name = [spec.task.container_name(), hostname]
        .into_iter()
        .flatten()
        .any(|name| Some(name) != short_name);
    let mut others = view.deployed_services_of(&service.stack_id);
    let is_called_by_container =
        has_other_name && others.any(|other| depends_on(other, &spec.name));

    // A paused node gets no new task, and would lose its old one.
    let mut nodes = view.nodes().iter();
    let misses_nodes =
        spec.is_global() && nodes.any(|node| node.spec.availability() == Availability::Pause);

    [before, spec].map(|spec| spec.endpoint.mode()) == [EndpointMode::Vip; 2]
        && before.endpoint.addresses == spec.endpoint.addresses
        && networks(before) == networks(spec)
        && (before.is_global(), before.is_job()) == (spec.is_global(), false)
        && !is_called_by_container
        && !misses_nodes
}

fn depends_on(service: &Service, name: &str) -> bool {
    let mut dependencies = service.spec.depends_on.iter();
    dependencies.any(|on| on.service == name) || service.spec.task.owners().any(|on| on == name)
}

/// Moves what can't be undone to the end of the start, and workers that others wait for to its
/// beginning.
fn order(view: &View, release: &mut Release) {
    let service_of = |member: &Member| view.services().named(&member.service);
    let starting: Vec<&Service> = release
        .members
        .iter()
        .filter(|member| !member.is_leaving())
        .filter_map(|member| service_of(member).map(AsRef::as_ref))
        .collect();
    let has_sides = release.has_sides();

    for member in &mut release.members {
        let Some(service) = service_of(member).filter(|_| member.role() == MemberRole::InPlace)
        else {
            continue;
        };
        let container = &service.spec.task.container;
        let before = member.before.as_ref();
        let changes_data = container.written_data().is_some()
            && before.is_some_and(|before| before.task.container.image != container.image);

        if starting
            .iter()
            .any(|other| depends_on(other, &member.service))
        {
            member.set_starts_in(Phase::Start);
        } else if has_sides && changes_data && member.starts_in() == Phase::Start {
            member.set_starts_in(Phase::Replace);
        }
    }
}

/// Marks the removed services that have to be gone before the new tasks start.
fn mark_displaced(view: &View, release: &mut Release) {
    let successors: Vec<(MemberRole, &ServiceSpec)> = release
        .members
        .iter()
        .filter(|member| !member.is_leaving())
        .filter_map(|member| Some((member.role(), &view.services().named(&member.service)?.spec)))
        .collect();

    for member in &mut release.members {
        let service = view.services().named(&member.service);
        let Some(service) = service.filter(|_| member.role() == MemberRole::Removed) else {
            continue;
        };
        let is_worker =
            service::coexistence(view, service, service.revision, |_| false) == Coexistence::Worker;
        let is_in_the_way = successors.iter().any(|(role, successor)| {
            (is_worker && *role == MemberRole::Added) || needs_the_same(successor, &service.spec)
        });
        if is_in_the_way {
            member.set_role(MemberRole::Displaced);
        }
    }
}

/// Whether two services need a port, an address, a container name or data that only one can have.
fn needs_the_same(one: &ServiceSpec, other: &ServiceSpec) -> bool {
    let claims = |spec: &ServiceSpec| -> BTreeSet<String> {
        let ports = spec.endpoint.ports.iter();
        let ports = ports
            .filter(|port| port.mode() != PublishMode::Http && port.published != 0)
            .map(|port| format!("port {}", port.published));
        let addresses = spec.endpoint.addresses.values().cloned();
        let name = spec
            .task
            .container_name()
            .map(|name| format!("container {name}"));
        let mounts = spec.task.container.mounts.iter();
        let data = mounts
            .filter(|mount| !mount.read_only && !mount.source.ends_with(".sock"))
            .flat_map(|mount| mount.local_sources());
        ports.chain(addresses).chain(name).chain(data).collect()
    };

    !claims(one).is_disjoint(&claims(other))
        || (one.task.has_fixed_address() && other.task.has_fixed_address())
}
