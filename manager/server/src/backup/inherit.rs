//! Prepares the state from a backup for the cluster that continues with it. No leader sees that
//! state before, so none starts a task on the strength of it.

use model::volume::BackupHistory;
use model::{Cluster, Node};
use orchestrator::volumes::{self, DataWithoutBackups};
use safeguards::backup::History;
use store::{Change, State, Transaction, View};
use tonic::Status;

use crate::clock::now;
use crate::handlers::diagnose::probe;
use crate::handlers::nodes::removal;

/// What becomes of the nodes in a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OldNodes {
    /// The nodes stay in the list, and can reconnect with their volumes.
    Keep,
    /// The nodes are removed, and their volumes are restored from backups.
    Forget(DataWithoutBackups),
}

/// Makes a state that of a new cluster. Returns the warnings for the person who restores it.
pub fn inherit(state: &mut State, old_nodes: OldNodes) -> Result<Vec<String>, Status> {
    apply(state, succession(state)?)?;
    let mut warnings = Vec::new();
    if state
        .alerting()
        .is_some_and(|alerting| alerting.interval_ms > 0)
    {
        warnings.push("this cluster calls the webhook and the heartbeat URL of the old one, so it can hide an outage of that; if the old one still runs, run `minictl alert off` here".to_owned());
    }

    let OldNodes::Forget(rest) = old_nodes else {
        return Ok(warnings);
    };
    apply(state, volumes::unreported(state, now()))?;
    let (changes, about_data) = volumes::recover(state, rest);
    warnings.extend(about_data);
    apply(state, changes)?;
    let nodes: Vec<_> = state.nodes().iter().cloned().collect();
    for node in nodes {
        apply(state, removal::remove(state, &node)?)?;
    }
    Ok(warnings)
}

/// Returns the changes for a cluster that continues another one, which may still exist: it becomes
/// another writer of backups.
pub(super) fn succession(view: &View) -> Result<Vec<Change>, Status> {
    let mut cluster = Cluster::clone(view.cluster().ok_or_else(no_cluster)?);
    cluster.incarnation = identity::new_id();
    if let Some(backups) = &mut cluster.backups {
        backups.history = BackupHistory::new(backups.policy.to.clone(), History::since(now()));
    }
    let mut changes = volumes::inherit(view);
    changes.push(Change::update(cluster));
    Ok(changes)
}

/// Returns the names of the nodes in a backup that still accept connections.
pub async fn answering_nodes(state: &State) -> Vec<String> {
    if is_closed(state) {
        return Vec::new();
    }

    // The only node of a cluster takes no part in any gossip.
    let port = only_manager_address(state)
        .and_then(|address| address.rsplit_once(':')?.1.parse().ok())
        .unwrap_or(probe::GOSSIP_PORT);
    let silent = probe::silent_nodes(state, port).await;
    let asked = state.nodes().iter().filter(|node| probe::is_asked(node));
    asked
        .filter(|node| !silent.contains(&node.id))
        .map(|node| node.description.hostname.clone())
        .collect()
}

/// Returns whether a state is that of a closed cluster, whose node can't be reached from another
/// host.
pub fn is_closed(state: &State) -> bool {
    only_manager_address(state).is_some_and(api::connect::is_local)
}

/// Returns the node of a cluster that has no other.
pub fn only_node(state: &State) -> Option<&Node> {
    let nodes = state.nodes();
    let first = nodes.iter().next()?;
    (nodes.len() == 1).then_some(first)
}

fn only_manager_address(state: &State) -> Option<&str> {
    Some(&only_node(state)?.member.as_ref()?.address)
}

fn no_cluster() -> Status {
    Status::invalid_argument("the backup contains no cluster")
}

fn apply(state: &mut State, changes: Vec<Change>) -> Result<(), Status> {
    let applied = state.apply(Transaction {
        changes,
        at: now(),
        ..Transaction::default()
    });
    applied
        .reply
        .refusal
        .map_or(Ok(()), |refusal| Err(crate::failure::refusal(refusal)))
}
