//! Says how a slot that waits for a node can run elsewhere with its data.

use std::collections::BTreeMap;

use model::volume::{BackupPolicy, Inheritance, StoredMark};
use model::{TaskSpec, Volume};
use store::View;

use super::suits;
use crate::service::slots::{NodeCondition, condition_of, node_condition, node_name};

/// Why a task can't run until a person acts or a node returns.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DataWait {
    /// ``its data (volume `pgdata`) is on node2, which is down``.
    pub reason: String,
    /// What a person can do.
    pub advice: String,
}

impl std::fmt::Display for DataWait {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}; {}", self.reason, self.advice)
    }
}

/// Finds the volume with a name, or that stands for a path, on one of some nodes.
pub(super) fn volume_on<'a>(
    view: &'a View,
    source: &str,
    nodes: &BTreeMap<String, String>,
) -> Option<&'a Volume> {
    view.volumes()
        .iter()
        .map(AsRef::as_ref)
        .find(|volume: &&Volume| {
            volume.sources().any(|own| own == source)
                && nodes.contains_key(&volume.node_id)
                && !volume.is_stored_elsewhere()
        })
}

/// Whether the managers are going to begin its first restore from the current repository, so that
/// no person is needed.
pub(super) fn is_about_to_be_restored(view: &View, volume: &Volume, task: &TaskSpec) -> bool {
    let mut policies = view
        .services()
        .iter()
        .flat_map(|service| &service.spec.volumes);
    let is_untried = |backup: &BackupPolicy| {
        view.operations().iter().all(|operation| {
            !operation.volume_ids.contains(&volume.id)
                || operation.has_used_other_repository(&volume.id, &backup.to)
        })
    };
    let mut nodes = view.nodes().iter();
    volume.inheritance() == Inheritance::AwaitsRestore
        && policies.any(|policy| {
            policy.source == volume.name && policy.backup.as_ref().is_some_and(is_untried)
        })
        && nodes.any(|node| condition_of(node) == NodeCondition::Active && suits(task, node))
}

/// Returns the advice, if there is a way.
pub(super) fn with_data(view: &View, volume: &Volume, slot: &str) -> Option<String> {
    let name = &volume.name;
    let is_lost = matches!(
        node_condition(view, &volume.node_id),
        NodeCondition::Down | NodeCondition::Gone
    );
    let can_move = volume.directory().is_none();
    let mut holdings = volume.holdings.iter();
    let has_replica = holdings.any(|holding| volume.replica_time(&holding.node_id).is_some());
    Some(if let Some(path) = volume.folder().filter(|_| !is_lost) {
        format!(
            "let that node run it again, or turn {path} into a volume and take it elsewhere with `minictl volume move {name}`"
        )
    } else if !is_lost && can_move {
        format!(
            "let that node run it again, or take it elsewhere with `minictl volume move {name} NODE`"
        )
    } else if has_replica && can_move {
        format!("bring that node back, or start it on a copy with `minictl volume failover {name}`")
    } else if volume.inheritance() == Inheritance::AwaitsRestore {
        format!(
            "`minictl volume ls` says why {name} is not restored, and `minictl service move --without-data --only {name} {slot} NODE` gives it up"
        )
    } else if is_lost && volume.backups.last_good.is_some() {
        format!(
            "bring that node back, or start it on a backup with `minictl volume restore {name} --at latest`"
        )
    } else {
        return None;
    })
}

/// Describes the choice between an [outdated](Volume::is_outdated) volume and the newest data.
pub(crate) fn outdated(view: &View, volume: &Volume) -> DataWait {
    let name = &volume.name;
    let home = node_name(view, &volume.node_id);
    let order = |mark: Option<StoredMark>| mark.map(|mark| (mark.generation, mark.number));
    let of_copy = |node_id: &str| order(volume.mark_of_copy(volume.on(node_id)?));
    let of_backup = order(volume.backup_mark.filter(|_| volume.has_newer_backup()));
    let is_down = |node_id: &str| node_condition(view, node_id) == NodeCondition::Down;
    let best_copy = volume.newer_copies().max_by_key(|node_id| {
        (
            of_copy(node_id),
            !is_down(node_id),
            volume.is_live_on(node_id),
        )
    });

    let (newest, way) = match best_copy.filter(|node_id| of_copy(node_id) >= of_backup) {
        Some(node_id) => {
            let first = if is_down(node_id) {
                "bring that node back and "
            } else {
                ""
            };
            (
                format!("the copy on {}", node_name(view, node_id)),
                format!("{first}use that copy with `minictl volume failover {name}`"),
            )
        }
        None => (
            "the last backup".to_owned(),
            format!("use that backup with `minictl volume restore --all --at latest {name}`"),
        ),
    };
    DataWait {
        reason: format!("{home} has gone back in time, and has older data than {newest}"),
        advice: format!(
            "{way}, or go on with the older data with `minictl volume failover {name} {home}` (neither deletes anything)"
        ),
    }
}

/// Describes the choice between a volume and files of a later generation that a node reports.
pub(crate) fn unknown_copy(view: &View, volume: &Volume, node_id: &str) -> DataWait {
    let name = &volume.name;
    let home = node_name(view, &volume.node_id);
    let holder = node_name(view, node_id);
    DataWait {
        reason: format!(
            "{holder} says that it has newer data than {home}, from a move or a failover that the managers don't know of, so no copies or backups are made"
        ),
        advice: format!(
            "if the managers were restored, use that data with `minictl volume failover {name} {holder}`; otherwise check who has changed that host, and overrule it with `minictl volume failover {name} {home}`"
        ),
    }
}

/// Returns the advice for a slot whose constraints rule out all nodes but those with its data. No
/// command can take it elsewhere then.
pub(super) fn for_constraints(
    view: &View,
    task: &TaskSpec,
    nodes: &BTreeMap<String, String>,
) -> Option<String> {
    let constraints = &task.placement.constraints;
    let mut others = view
        .nodes()
        .iter()
        .filter(|node| !nodes.contains_key(&node.id));
    (!constraints.is_empty() && !others.any(|node| suits(task, node))).then(|| {
        format!(
            "no other node satisfies its constraints ({}), so let that node run it again, add a node that does, or change them",
            constraints.join(", ")
        )
    })
}
