//! Decides whether a node may return whose certificate is no longer accepted. Pure.
//!
//! It needs a current join token and its last key. Neither is enough alone.

use api::refusal;
use api::v1::IssueRequest;
use identity::{FormerCertificate, TrustBundle};
use model::{Certificate, Cluster, Node, NodeRole, NodeState};
use store::View;
use tonic::Status;

use crate::dispatcher::held_role;
use crate::failure;

/// Returns the node that has sent a request with its former certificate, and a valid token for the
/// role `token`.
pub(super) fn node(
    view: &View,
    cluster: &Cluster,
    token: NodeRole,
    request: &IssueRequest,
) -> Result<Node, Status> {
    let roots = TrustBundle::from_pem(&cluster.root.bundle_pem).map_err(failure::identity)?;
    let former =
        FormerCertificate::examine(&request.former_chain_pem, &request.request_pem, &roots)
            .map_err(failure::identity)?;
    if former.peer.cluster_id != cluster.id {
        return Err(Status::failed_precondition(format!(
            "this node already belongs to the cluster {}: leave it first with `minictl cluster leave`",
            former.peer.cluster_id
        )));
    }

    let id = &former.peer.node_id;
    let node = view.nodes().get(id).ok_or_else(|| refusal::removed(id))?;
    check(node, &former, token)?;
    Ok(Node::clone(node))
}

fn check(node: &Node, former: &FormerCertificate, token: NodeRole) -> Result<(), Status> {
    let id = &node.id;
    if node.status.state() == NodeState::Disconnected || !is_last(former, &node.certificate) {
        return Err(Status::permission_denied(format!(
            "this host doesn't have the current key of node {id}; run `minictl cluster leave --without-volumes`, which keeps the volumes here, and join as a new node"
        )));
    }
    if held_role(node) == NodeRole::Manager && token != NodeRole::Manager {
        return Err(Status::permission_denied(format!(
            "node {id} is a manager: use the token that `minictl cluster join-token manager` prints"
        )));
    }
    Ok(())
}

/// Returns whether a certificate has no successor. Managers that were restored from a backup may
/// only know of an earlier one.
fn is_last(former: &FormerCertificate, known: &Certificate) -> bool {
    let is_newer = spec::Timestamp::from(former.peer.not_before) > known.not_before;
    former.key_digest == known.key_digest || (former.is_trusted && is_newer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_returns_only_with_its_last_key_and_the_token_of_its_role() {
        use NodeRole::{Manager, Worker};
        use NodeState::{Disconnected, Down};

        // The managers know the certificate of second 5, with the key `last`.
        for (key, second, is_trusted, role, token, state, returns) in [
            ("last", 5, true, Worker, Worker, Down, true),
            ("last", 5, false, Worker, Worker, Down, true),
            ("other", 5, true, Worker, Worker, Down, false),
            ("later", 6, true, Worker, Worker, Down, true),
            ("earlier", 4, true, Worker, Manager, Down, false),
            ("forged", 5, false, Worker, Worker, Down, false),
            ("forged", 6, false, Worker, Worker, Down, false),
            ("last", 5, true, Worker, Worker, Disconnected, false),
            ("last", 5, true, Manager, Worker, Down, false),
            ("last", 5, true, Manager, Manager, Down, true),
        ] {
            let mut node = Node::default();
            node.spec.set_role(role);
            node.status.set_state(state);
            node.certificate.serial = "5".to_owned();
            node.certificate.key_digest = "last".to_owned();
            node.certificate.not_before = spec::Timestamp::from_secs(5);

            let issued_at = jiff::Timestamp::from_second(second).unwrap();
            let peer = identity::Peer {
                node_id: String::new(),
                role: identity::Role::Worker,
                cluster_id: String::new(),
                serial: second.to_string(),
                not_before: issued_at,
                not_after: issued_at,
            };
            let former = FormerCertificate {
                peer,
                key_digest: key.to_owned(),
                is_trusted,
            };
            assert_eq!(
                check(&node, &former, token).is_ok(),
                returns,
                "{former:?} {role} {token}"
            );
        }
    }
}
