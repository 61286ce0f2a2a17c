//! Backup and restore of the whole state of a cluster. A backup contains the keys of the cluster,
//! so whoever can read it can add nodes.

mod file;
mod inherit;
pub(crate) mod scheduled;

use std::path::Path;

use consensus::{Member, seed_group};
use model::{NodeDescription, NodeRole};
use store::State;
use tokio_stream::Stream;
use tonic::Status;

use api::v1::BackupChunk;
use identity::DataKey;

use crate::manager::{Manager, ManagerError, Storage};
use crate::replica::Replica;

pub use file::{BackupError, read, write};
pub use inherit::{OldNodes, answering_nodes, inherit, is_closed, only_node};
pub use orchestrator::volumes::DataWithoutBackups;
pub use scheduled::Repositories;

pub(crate) async fn stream(
    manager: &Manager,
) -> Result<impl Stream<Item = Result<BackupChunk, Status>> + Send + use<>, Status> {
    let view = manager.read().await?;
    Ok(tokio_stream::iter(
        write(view).map(|data| Ok(BackupChunk { data })),
    ))
}

/// The first manager of a cluster that is restored from a backup, or that is forced to continue
/// after its majority was lost.
pub struct BootstrapManager {
    /// The ID of the manager's node.
    pub node_id: String,
    /// Its new Raft id.
    pub raft_id: u64,
    /// `host:port` where others will reach it.
    pub advertise: String,
}

/// Writes the state to the disk of a new manager, as the only member of its group. Returns the
/// position in the old log at which that state was saved.
pub async fn plant(
    directory: &Path,
    key: DataKey,
    cluster_id: &str,
    bootstrap: &BootstrapManager,
    state: State,
) -> Result<consensus::Position, ManagerError> {
    let storage = Storage::open(directory, key).await?;
    let member = Member {
        node_id: bootstrap.node_id.clone(),
        address: bootstrap.advertise.clone(),
    };
    let at = consensus::Position {
        term: state.term(),
        index: state.version(),
    };

    seed_group(
        cluster_id,
        bootstrap.raft_id,
        member,
        storage.log,
        storage.snapshots,
        storage.cipher,
        at,
        state.records(),
    )
    .await?;
    Ok(at)
}

/// Makes this manager the only member of its group. Its state is kept.
pub async fn force(
    directory: &Path,
    key: DataKey,
    cluster_id: &str,
    bootstrap: &BootstrapManager,
) -> Result<consensus::ForcedGroup, ManagerError> {
    let storage = Storage::open(directory, key).await?;
    let member = Member {
        node_id: bootstrap.node_id.clone(),
        address: bootstrap.advertise.clone(),
    };

    let machine = Replica::default().machine();
    let forced = consensus::force_new_group(
        cluster_id,
        bootstrap.raft_id,
        member,
        storage.log,
        storage.snapshots,
        storage.cipher,
        machine,
    );
    Ok(forced.await?)
}

/// Admits the node of a restored cluster's first manager. If the backup has that node, only its
/// certificate and its availability are replaced.
pub async fn admit(manager: &Manager, node: model::Node) -> Result<(), Status> {
    manager.settle(std::time::Duration::from_secs(10)).await?;
    let admitted = manager.change("", |view| {
        let Some(known) = view.nodes().get(&node.id) else {
            return Ok(vec![store::Change::create(node.clone())]);
        };

        let mut known = model::Node::clone(known);
        known.certificate = node.certificate.clone();
        known.spec.availability = node.spec.availability;
        Ok(vec![store::Change::update(known)])
    });
    admitted.await.map(|_| ())
}

/// After a forced start, the other managers may go on as a cluster of their own.
pub async fn secede(manager: &Manager) -> Result<(), Status> {
    manager.change("", inherit::succession).await.map(drop)
}

/// After a forced start, this node is the only manager. The others are workers until they join
/// again. `log_end` is the last of their entries that this manager has.
pub async fn settle(
    manager: &Manager,
    bootstrap: &BootstrapManager,
    description: &NodeDescription,
    log_end: consensus::Position,
) -> Result<(), Status> {
    manager.settle(std::time::Duration::from_secs(10)).await?;
    manager
        .change("", |view| {
            let mut changes = Vec::new();
            for known in view.nodes().iter() {
                let mut node = model::Node::clone(known);
                if node.id == bootstrap.node_id {
                    node.spec.role = NodeRole::Manager.into();
                    node.description = description.clone();
                    // A person has chosen this host, whichever was the node before.
                    node.status.hosts = None;
                    node.member = Some(model::ManagerMember {
                        raft_id: bootstrap.raft_id,
                        address: bootstrap.advertise.clone(),
                    });
                } else {
                    node.spec.role = NodeRole::Worker.into();
                    if node.member.take().is_some() {
                        node.status.former_manager = true;
                        node.status.shared_log_end = log_end.index;
                        node.status.shared_log_term = log_end.term;
                    }
                }

                if node != **known {
                    changes.push(store::Change::update(node));
                }
            }
            Ok(changes)
        })
        .await
        .map(|_| ())
}
