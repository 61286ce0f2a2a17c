//! The certificate that a manager issues to itself when its own has expired.
//!
//! Managers need certificates to elect a leader, and a leader to get certificates. Each has the
//! root's key on its disk, so using it gives the manager no new power. The others still check
//! whether it was demoted or removed.

use std::path::Path;
use std::sync::Arc;

use identity::{Credential, DataKey, IdentityError, NodeKey, RootCa, Validity};
use jiff::{SignedDuration, Timestamp};
use model::Cluster;

use crate::manager::{ManagerError, Storage};
use crate::replica::Replica;

/// How long such a certificate lasts. The leader replaces it in the node's next session.
const LIFE: SignedDuration = SignedDuration::from_hours(24);

/// Reads the cluster from the disk of a stopped manager; `None` if it has not received it yet.
pub async fn stored_cluster(
    directory: &Path,
    key: DataKey,
    cluster_id: &str,
) -> Result<Option<Arc<Cluster>>, ManagerError> {
    let storage = Storage::open(directory, key).await?;
    let replica = Replica::default();
    consensus::read_state(
        cluster_id,
        &*storage.log,
        storage.snapshots,
        storage.cipher,
        replica.machine(),
    )?;

    Ok(replica.view().cluster().cloned())
}

/// Returns a credential with the same node, role and key as `old`, which is valid now.
pub fn interim_credential(
    cluster: &Cluster,
    old: &Credential,
    now: Timestamp,
) -> Result<Credential, IdentityError> {
    let peer = old.peer()?;
    let fresh = Validity::from(now, LIFE);
    // It covers the old one, in case the clock is wrong now. It begins before that, because other
    // managers take a newer certificate for the proof of a promotion that they have missed.
    let validity = Validity {
        not_before: fresh
            .not_before
            .min(peer.not_before - SignedDuration::from_secs(1)),
        not_after: fresh.not_after.max(peer.not_after),
    };

    let root = RootCa::from_pem(&cluster.root.certificate_pem, &cluster.root.key_pem)?;
    let request = NodeKey::from_pem(&old.key_pem)?.request_pem()?;
    let mut chain_pem = root.issue(&request, &peer.node_id, peer.role, &cluster.id, validity)?;
    if let Some(rotation) = &cluster.root.rotation {
        chain_pem.push_str(&rotation.cross_signed_pem);
    }

    Ok(Credential {
        key_pem: old.key_pem.clone(),
        chain_pem,
        bundle: old.bundle.with(root.certificate_pem())?,
    })
}
