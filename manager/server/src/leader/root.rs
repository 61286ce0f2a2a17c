//! Completes the rotation of the root, removes old revocations, and raises the feature level.

use identity::TrustBundle;
use model::{Cluster, Node, NodeRole};
use store::{Change, View};
use tonic::Status;

use crate::clock::now;
use crate::failure;
use crate::handlers::trust;
use crate::manager::Manager;

/// How many revocations outlast their certificates. A removed manager that is switched on years
/// later issues itself a new one, and has to be told that it was removed.
const KEPT_REVOCATIONS: usize = 256;

/// Stops trusting the old root when every node has a certificate of the new one.
pub(super) async fn finish(manager: &Manager) -> Result<(), Status> {
    let done = |view: &View| {
        let Some(known) = view.cluster() else {
            return Ok(Vec::new());
        };
        let mut cluster = Cluster::clone(known);
        let now = now();
        let older = cluster.revoked.len().saturating_sub(KEPT_REVOCATIONS);
        let newest = cluster.revoked.split_off(older);
        cluster.revoked.retain(|revoked| revoked.until > now);
        cluster.revoked.extend(newest);
        if cluster.root.rotation.is_some() {
            let bundle =
                TrustBundle::from_pem(&cluster.root.certificate_pem).map_err(failure::identity)?;
            let issuer = bundle.fingerprints().remove(0);
            if view
                .nodes()
                .iter()
                .all(|node| !is_awaited(node) || node.certificate.issuer == issuer)
            {
                cluster.root.rotation = None;
                cluster.root.rotations += 1;
                trust(&mut cluster, &bundle)?;
            }
        }
        Ok(if cluster == **known {
            Vec::new()
        } else {
            vec![Change::update(cluster)]
        })
    };
    if done(&manager.replica().view())?.is_empty() {
        return Ok(());
    }
    manager.change("", done).await.map(|_| ())
}

/// Whether the old root has to be trusted until this node has a new certificate. This is not the
/// case for workers that are down, which return with a token, and for nodes without approval.
/// Managers always count, because a manager that doesn't trust the others could not vote.
fn is_awaited(node: &Node) -> bool {
    let is_there = !node.status.state().is_away() && !node.pending;
    is_there || node.member.is_some() || node.spec.role() == NodeRole::Manager
}

/// Raises the feature level to the one that every manager supports.
pub(super) async fn level(manager: &Manager) -> Result<(), Status> {
    let raised = |view: &View| {
        let Some(known) = view.cluster() else {
            return Ok(Vec::new());
        };
        let managers = view
            .nodes()
            .iter()
            .filter(|node| node.spec.role() == NodeRole::Manager);
        let common = managers
            .map(|node| node.description.feature_level)
            .min()
            .unwrap_or(0);
        if common <= known.feature_level {
            return Ok(Vec::new());
        }
        let mut cluster = Cluster::clone(known);
        cluster.feature_level = common.min(model::FEATURE_LEVEL);
        if cluster == **known {
            return Ok(Vec::new());
        }
        Ok(vec![Change::update(cluster)])
    };
    if raised(&manager.replica().view())?.is_empty() {
        return Ok(());
    }
    manager.change("", raised).await.map(|_| ())
}
