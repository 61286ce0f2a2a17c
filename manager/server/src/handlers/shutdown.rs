//! Stores the steps of [`orchestrator::shutdown`] when a heartbeat asks for them.

use api::v1::ShutdownProgress;
use model::{Node, ShutdownPhase};
use orchestrator::shutdown;
use store::{Change, View};
use tonic::Status;

use crate::clock::now;
use crate::manager::Manager;

/// Takes the next step of a node's shutdown, or takes the node back into use after one. Returns
/// `None` for a node that just runs.
pub(super) async fn advance(
    manager: &Manager,
    node_id: &str,
    phase: ShutdownPhase,
) -> Result<Option<ShutdownProgress>, Status> {
    let view = manager.replica().view();
    let node = view.nodes().get(node_id);
    if phase == ShutdownPhase::Running && node.is_none_or(|node| node.status.shutdown.is_none()) {
        return Ok(None);
    }

    let mut waits_for = Vec::new();
    let step = |view: &View| {
        let Some(known) = view.nodes().get(node_id) else {
            return Ok(Vec::new());
        };
        let progress = shutdown::advance(view, known, phase, now());
        waits_for = progress.waits_for;
        if progress.shutdown == known.status.shutdown {
            return Ok(Vec::new());
        }

        let mut node = Node::clone(known);
        node.status.shutdown = progress.shutdown;
        Ok(vec![Change::update(node)])
    };
    manager.change("", step).await?;

    Ok(Some(ShutdownProgress {
        phase: phase.into(),
        waits_for,
    }))
}
