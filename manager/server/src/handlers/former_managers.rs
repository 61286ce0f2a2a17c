//! Managers that come back after the cluster was restored, or forced to continue without them.
//!
//! Such a node becomes a worker and deletes its log. So it is refused while that log may have
//! changes which the cluster lacks.

use api::refusal::{self, Reason};
use api::v1::SessionRequest;
use diagnosis::{Advice, Kind, Problem};
use model::Node;
use store::Change;
use tonic::{Code, Status};

use super::subject::node_subject;
use crate::manager::Manager;

const CAUSE: &str = "may have changes from its time as a manager that this cluster lacks, so it keeps them and is refused";

/// Refuses a former manager whose log ends later than the part that the cluster has.
pub(super) async fn admit(
    manager: &Manager,
    node_id: &str,
    request: &SessionRequest,
) -> Result<(), Status> {
    let view = manager.replica().view();
    let Some(node) = view.nodes().get(node_id) else {
        return Ok(());
    };

    // A later leader may have put other entries at the same indexes.
    let status = &node.status;
    let is_ahead = request.log_end > status.shared_log_end || request.term > status.shared_log_term;
    // A node that was refused has stopped its manager, and reports no log any more.
    if !status.former_manager || !(is_ahead || status.has_later_entries) {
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

    let message = format!("this node {CAUSE}: {}", advice(node));
    Err(refusal::refuse(
        Code::Unauthenticated,
        Reason::LaterChanges,
        message,
    ))
}

/// Returns the problem of a node that [`admit`] has refused.
pub(super) fn problem(node: &Node) -> Problem {
    Problem::new(node_subject(node), Kind::Membership, CAUSE)
        .with_advice(Advice::text(advice(node)))
}

fn advice(node: &Node) -> String {
    let name = &node.description.hostname;
    format!(
        "to give them up, run `minictl cluster leave --force` on {name}, and `minictl node rm --force {}` on a manager, and join again; \
         to continue with them, and give up all changes since then, stop minid on all other hosts that are or were managers, \
         run `minictl cluster init --force-new-cluster` on {name}, and let those hosts leave and join again",
        node.id
    )
}
