//! Managers that come back after the cluster was restored, or forced to continue without them.
//!
//! Such a node becomes a worker and deletes its log. So it is turned away while that log has
//! changes which the cluster lacks.

use diagnosis::{Advice, Kind, Problem};
use model::Node;
use store::Change;
use tonic::Status;

use super::subject::node_subject;
use crate::manager::Manager;

const CAUSE: &str = "has changes from its time as a manager that this cluster lacks, so it keeps them and is turned away";

/// Refuses a former manager whose log ends later than the part that the cluster has.
pub(super) async fn admit(manager: &Manager, node_id: &str, log_end: u64) -> Result<(), Status> {
    let view = manager.replica().view();
    let Some(node) = view.nodes().get(node_id) else {
        return Ok(());
    };
    if !node.status.former_manager || log_end <= node.status.shared_log_end {
        return Ok(());
    }

    let noted = manager.change("", |view| {
        let mut changes = Vec::new();
        if let Some(known) = view.nodes().get(node_id)
            && !known.status.has_later_entries
        {
            let mut node = Node::clone(known);
            node.status.has_later_entries = true;
            changes.push(Change::update(node));
        }
        Ok(changes)
    });
    noted.await?;

    Err(Status::unauthenticated(format!(
        "this node {CAUSE}: {}",
        advice(node)
    )))
}

/// Returns the problem of a node that [`admit`] has refused.
pub(super) fn problem(node: &Node) -> Problem {
    Problem::new(node_subject(node), Kind::Membership, CAUSE)
        .with_advice(Advice::text(advice(node)))
}

fn advice(node: &Node) -> String {
    let name = &node.description.hostname;
    format!(
        "to continue with those changes instead, stop minid on the managers and run `minictl cluster init --force-new-cluster` on {name}; \
         to give them up, run `minictl cluster leave --force` on {name}, and `minictl node rm --force {}` on a manager, and join again",
        node.id
    )
}
