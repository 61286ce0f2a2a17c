//! What people are told about volumes.

use std::time::Duration;

use model::periodic::PeriodicJob;
use model::volume::{BackupPolicy, Direction, Inheritance, ReplicationPolicy};
use model::{Node, STACK_LABEL, Service, Volume};
use safeguards::backup::{BackupSubject, History};
use spec::Timestamp;
use spec::duration::rough;
use store::View;

use super::automatic::{evacuation, failover};
use super::coverage::left_out;
use super::description::describe;
use super::group::{Group, has_broken_disk, is_up, named, on_node, operations_on, relocation_of};
use super::newest::{Newest, dispute, is_lost, newest};
use super::obstacle::LEFT_OUT;
use super::policy::{Policies, of_service};
use super::provenance::ahead_of_code;
use super::recovery;
use super::standby::{lack_of_room, standbys};
use super::target::{choose, holders, name_taken};
use crate::data;
use crate::service::slots::{has_lease, node_name};

/// How long a round of replication, and a new volume's first report, may take without an alert.
const ALERT_DELAY: Duration = Duration::from_mins(2);

/// The state of a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VolumeStatus {
    /// The slots that mount it.
    pub users: Vec<String>,
    /// A few words, such as `unused`.
    pub summary: String,
    /// The ID of the node that it is leaving, or has to leave because of a drain; may be empty.
    pub leaves: String,
    /// Whether it has a schedule for backups.
    pub has_backups: bool,
    /// The IDs of its backups, checks and drills that are under way.
    pub backup_jobs: Vec<String>,
    /// What needs a person, as sentences that name the volume.
    pub problems: Vec<String>,
}

/// The state of a volume.
pub fn status(
    view: &View,
    policies: &Policies<'_>,
    volume: &Volume,
    now: Timestamp,
) -> VolumeStatus {
    let is_current =
        on_node(view, &volume.name, &volume.node_id).is_some_and(|current| current.id == volume.id);
    let mut users = data::users_on(view, &volume.node_id);
    users.retain(|user| is_current && user.sources.iter().any(|(name, _)| *name == volume.name));
    users.retain(|user| !user.has_ended(view));
    let mut problems = of_policies(view, policies, volume, now);
    problems.extend(
        volume
            .holdings
            .iter()
            .flat_map(|holding| of_holding(view, policies, volume, &holding.node_id, now)),
    );
    let busy = operations_on(view, volume)
        .filter(|operation| !operation.has_ended())
        .max_by_key(|operation| operation.kind());
    let summary = match busy {
        Some(operation) => describe(view, operation),
        None => summary(view, volume, !users.is_empty(), !problems.is_empty()),
    };
    let leaves = match relocation_of(view, volume) {
        Some(operation) => Some(match operation.direction() {
            Direction::Forward => &operation.from,
            Direction::Back { .. } => &operation.to,
        }),
        None => evacuation(view, policies, volume, now).map(|_| &volume.node_id),
    };
    VolumeStatus {
        leaves: leaves.cloned().unwrap_or_default(),
        users: users.iter().map(data::User::name).collect(),
        summary,
        has_backups: policies.backup(volume).is_some(),
        backup_jobs: operations_on(view, volume)
            .filter(|operation| operation.kind().is_backup_job() && !operation.has_ended())
            .map(|operation| operation.id.clone())
            .collect(),
        problems,
    }
}

/// A few words about a volume that no operation is working on.
fn summary(view: &View, volume: &Volume, is_used: bool, has_problems: bool) -> String {
    let is_live = volume.is_live_on(&volume.node_id);
    let text = match newest(view, volume) {
        Newest::LiveOn(node_id) => return format!("found on {}", node_name(view, node_id)),
        _ if volume.inheritance() == Inheritance::AwaitsRestore => "waits for its restore",
        _ if !is_up(view, &volume.node_id) => "its node is down",
        _ if is_lost(view, &volume.node_id) => "its disk has failed",
        _ if !is_live && !is_used => "removed; copies are left",
        Newest::CopyOn(node_id) => {
            return format!("newest copy on {}", node_name(view, node_id));
        }
        Newest::Unavailable if volume.is_outdated() => "has gone back in time",
        Newest::Unavailable => "missing",
        Newest::AtHome if has_problems => "needs attention",
        Newest::AtHome if is_used => "in use",
        Newest::AtHome if let Some(project) = project_of(volume) => {
            return format!("belongs to project {project}");
        }
        Newest::AtHome => "no service uses it",
    };
    text.to_owned()
}

/// Returns the name of the project that has created a volume, unless that has become a stack. The
/// managers don't know whether its containers use it.
fn project_of(volume: &Volume) -> Option<&String> {
    let project = volume.labels.get("com.docker.compose.project");
    project.filter(|_| !volume.labels.contains_key(STACK_LABEL))
}

/// Lists the jobs that make and prove the backups of volumes.
pub fn periodic_jobs(view: &View, now: Timestamp) -> Vec<PeriodicJob> {
    let jobs_of = |(volume, policy): (&Volume, &BackupPolicy)| {
        let of = BackupSubject::Volume(volume.name.clone());
        PeriodicJob::of_backups(&of, &History::from(&volume.backups), &policy.plan(), now)
    };
    let backups = Policies::of(view).backups;
    backups.into_values().flat_map(jobs_of).collect()
}

/// Where the volumes of a service are not protected as it has asked.
pub fn service_problems(
    view: &View,
    policies: &Policies<'_>,
    service: &Service,
    now: Timestamp,
) -> Vec<String> {
    let is_overdue = || {
        view.tasks_of(&service.id)
            .any(|task| task.is_live() && now - task.meta.created_at > ALERT_DELAY)
    };
    let problems = of_service(service).into_keys().flat_map(|name| {
        let why = match &named(view, &name)[..] {
            [volume, ..] if volume.is_stored_elsewhere() => "it has driver options",
            [] if !is_overdue() => return Vec::new(),
            [] => "no node reports it; see `minictl doctor` on its node",
            found => {
                return found
                    .iter()
                    .flat_map(|volume| of_policies(view, policies, volume, now))
                    .collect();
            }
        };
        vec![format!(
            "volume {name} is neither replicated nor backed up: {why}"
        )]
    });
    let left_out = left_out(view, policies, service);
    problems
        .chain(left_out.map(|mounts| mounts.to_string()))
        .collect()
}

/// The volumes that can't leave a drained node, and the data that it has kept after a failover.
pub fn node_problems(
    view: &View,
    policies: &Policies<'_>,
    node: &Node,
    now: Timestamp,
) -> Vec<String> {
    view.volumes()
        .iter()
        .flat_map(|volume| of_holding(view, policies, volume, &node.id, now))
        .collect()
}

fn of_holding(
    view: &View,
    policies: &Policies<'_>,
    volume: &Volume,
    node_id: &str,
    now: Timestamp,
) -> Vec<String> {
    let Some(holding) = volume.on(node_id) else {
        return Vec::new();
    };
    let name = &volume.name;
    let node = node_name(view, node_id);
    let diverged = holding
        .snapshots
        .iter()
        .filter(|snapshot| snapshot.diverged)
        .map(|snapshot| &snapshot.name);
    let mut problems: Vec<_> = diverged.map(|snapshot| format!(
        "volume {name}: {node} may have changes that the volume lacks, and keeps its files as a snapshot; `minictl volume snapshots --local` there shows where; take what you need, then run `minictl volume rm-snapshot {name} {snapshot}`"
    )).collect();
    if node_id != volume.node_id && !holding.error.is_empty() {
        problems.push(format!(
            "volume {name}: {node} can't put its old copy away: {}",
            holding.error
        ));
    } else if node_id == volume.node_id
        && let Some(Err(why)) = evacuation(view, policies, volume, now)
    {
        problems.push(if has_broken_disk(view, node_id) {
            format!("volume {name} stays on {node}, whose disk is broken: {why}; try `minictl volume move {name} NODE`, or give up its last writes with `minictl volume failover {name} NODE`")
        } else {
            format!("volume {name} stays on {node}, which is drained: {why}; `minictl node drain {node}` tries again")
        });
    }
    let snapshots = holding.snapshots.iter().map(|snapshot| &*snapshot.name);
    problems.extend(spec::volume::piled_up(
        name,
        snapshots.collect(),
        &format!("--node {node}"),
    ));
    let ahead = || ahead_of_code(view, volume).filter(|_| node_id == volume.node_id);
    let newer = of_newer_data(view, volume, node_id).or_else(ahead);
    problems.extend(newer.map(|problem| format!("volume {name}: {problem}")));
    problems
}

/// Returns the problem of a node if the volume's own node doesn't have the newest data.
fn of_newer_data(view: &View, volume: &Volume, node_id: &str) -> Option<String> {
    if relocation_of(view, volume).is_some() || is_lost(view, &volume.node_id) {
        return None;
    }
    if volume.is_live_on(&volume.node_id) {
        let choice = dispute(view, volume).filter(|_| node_id == volume.node_id)?;
        return Some(choice.to_string());
    }

    let name = &volume.name;
    if newest(view, volume) != Newest::CopyOn(node_id)
        || !data::has_user(view, name, &volume.node_id)
    {
        return None;
    }

    let node = node_name(view, node_id);
    let home = &volume.node_name;
    let current = on_node(view, name, &volume.node_id)?;
    // The image of a disk brings back a volume that was removed. So does a restore, on purpose.
    let has_reappeared =
        current.created_ns < volume.created_ns && current.moved_at < Some(volume.meta.created_at);
    if current.id == volume.id {
        Some(format!(
            "the copy on {node} is newer than what {home} has; `minictl volume failover {name}` starts its tasks on that copy"
        ))
    } else if has_reappeared {
        Some(format!(
            "{home} has gone back to an earlier volume with this name, and {node} has a copy of the later one; to use that, take a snapshot, remove the stack, and run `minictl volume rm --node {home} {name}` and `minictl volume failover {name}`; to give it up, run `minictl volume rm --node {node} {name}`"
        ))
    } else {
        None
    }
}

fn of_policies(
    view: &View,
    policies: &Policies<'_>,
    volume: &Volume,
    now: Timestamp,
) -> Vec<String> {
    if volume.inheritance() == Inheritance::AwaitsRestore {
        let obstacle = recovery::obstacle(view, policies, volume, now);
        let problem = |why| format!("volume {}: it is not restored yet: {why}", volume.name);
        return obstacle.map(problem).into_iter().collect();
    }
    let mut problems = Vec::new();
    problems.extend(volume.doubt.iter().map(|doubt| {
        format!("its restored data may be bad: {doubt}; to keep it, repair it, back it up, and run `minictl volume drill {}`", volume.name)
    }));
    if let Some(policy) = policies.backup(volume)
        && policy.to == volume.backups.to
    {
        let history = History::from(&volume.backups);
        let of = BackupSubject::Volume(volume.name.clone());
        let of_backups = history.problems(&of, &policy.plan(), now);
        problems.extend(of_backups.iter().map(ToString::to_string));
    }
    if policies.left_out.contains(&*volume.id) {
        problems.push(format!("on {}, {LEFT_OUT}", volume.node_name));
    }
    if let Some((group, policy)) = policies.replication(volume) {
        problems.extend(match failover(view, policies, group, policy, now) {
            Some(Err(why)) => Some(format!("it does not fail over now: {why}")),
            _ if !group.is_available(view) => None,
            _ => of_replication(view, volume, group, policy, now)
                .or_else(|| of_room(view, policies, group, policy)),
        });
    }
    problems
        .iter()
        .map(|problem| format!("volume {}: {problem}", volume.name))
        .collect()
}

fn of_replication(
    view: &View,
    volume: &Volume,
    group: &Group<'_>,
    policy: &ReplicationPolicy,
    now: Timestamp,
) -> Option<String> {
    let holders = holders(view, group, policy.copies);
    if let Some(holding) = volume
        .on(group.node_id)
        .filter(|holding| !holding.error.is_empty())
    {
        return Some(format!("its replication fails: {}", holding.error));
    } else if holders.len() < policy.copies as usize {
        let why = choose(view, group, |node| {
            holders.iter().all(|holder| holder.id != node.id)
        })
        .err()?;
        return Some(format!(
            "only {} of its {} copies have a node: {why}",
            holders.len(),
            policy.copies
        ));
    } else if let Err(why) = group.require_portable(view) {
        return Some(format!("its copies can't take over: {why}"));
    } else if let Some(why) = holders.iter().find_map(|node| unready(view, group, node)) {
        return Some(why);
    } else if policy.failover_age_ms > 0
        && let Some((user, _)) = group
            .writers(view)
            .find(|(_, task)| task.is_wanted() && !has_lease(view, task))
    {
        return Some(format!(
            "it can't fail over, because {} has been writing to it without a lease; `minictl service update --force {}` gives it one",
            user.name(),
            user.service.spec.name
        ));
    } else if let Some(container) = group.unleased_container() {
        return Some(format!(
            "it can't fail over, because container {container} has been writing to it without a lease; `minictl restart {container}` on {} gives it one",
            volume.node_name
        ));
    }
    let mut limit = 2 * Duration::from_millis(policy.every_ms) + ALERT_DELAY;
    if policy.failover_age_ms > 0 {
        limit = limit.min(Duration::from_millis(policy.failover_age_ms));
    }
    let moved_at = volume.moved_at.unwrap_or_default();
    let is_new = now - volume.meta.created_at.max(moved_at) < ALERT_DELAY;
    holders.iter().find_map(|node| {
        let name = node_name(view, &node.id);
        match group.replica_time(&node.id) {
            None => (!is_new).then(|| format!("its copy on {name} is not complete yet")),
            Some(taken_at) if taken_at > now + ALERT_DELAY => {
                Some(format!("the clock of {} is wrong", volume.node_name))
            }
            Some(taken_at) => (now.abs_diff(taken_at) > limit)
                .then(|| format!("its copy on {name} is {} old", rough(now - taken_at))),
        }
    })
}

/// Returns the problem of a group whose tasks fit on a node with a copy singly, but not together
/// with all others that would fail over.
fn of_room(
    view: &View,
    policies: &Policies<'_>,
    group: &Group<'_>,
    policy: &ReplicationPolicy,
) -> Option<String> {
    if policy.failover_age_ms == 0 {
        return None;
    }

    let standbys = standbys(view, policies);
    holders(view, group, policy.copies)
        .into_iter()
        .find_map(|node| lack_of_room(view, &standbys, group.node_id, node))
}

/// Why the tasks of a group could not start on the replicas of a node.
fn unready(view: &View, group: &Group<'_>, node: &Node) -> Option<String> {
    let host = &node.description.hostname;
    let why = match name_taken(view, group, node) {
        Some(name) => format!(
            "that node has another volume named {name}; save what you need from it, then run `minictl volume rm --node {host} {name}`"
        ),
        None => {
            let mut holdings = group
                .volumes
                .iter()
                .filter_map(|volume| volume.on(&node.id));
            let error = holdings.find_map(|holding| holding.image_error.as_ref())?;
            format!("that node can't get the image: {error}")
        }
    };
    Some(format!("its copy on {host} can't take over, because {why}"))
}
