//! Finds the addresses of a host that joins and of this manager, if there is NAT between the two.
//!
//! A server in a cloud often has only a private address, which its provider translates 1:1 to a
//! public one. It can't know that one, but the other end of a connection sees it.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use api::IMAGE_PORT;
use api::v1::JoinPath;
use consensus::Member;
use model::endpoint::is_public;
use model::{ManagerMember, Node, NodeRole};
use store::{Change, View};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tonic::Status;

use crate::failure;
use crate::manager::Manager;

/// How long a call back may take. It allows for one lost packet.
const CALL_BACK_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the address at which a host that joins is reached, if that takes finding out. `seen` is
/// the address that its request came from.
///
/// # Errors
/// FAILED_PRECONDITION if no node could reach it.
pub(super) async fn address_of_host(path: &JoinPath, seen: &str) -> Result<Option<IpAddr>, Status> {
    let (Ok(own), Ok(seen)) = (path.source.parse::<IpAddr>(), seen.parse::<IpAddr>()) else {
        return Ok(None);
    };
    let seen = seen.to_canonical();
    if seen == own || seen.is_loopback() || own.is_loopback() {
        return Ok(None);
    }
    // Nodes that join later may be farther away, so the translated address is the better one.
    let own_answers = tokio::spawn(answers(own, path.nonce.to_vec()));
    if answers(seen, path.nonce.to_vec()).await {
        return Ok(Some(seen));
    }
    if own_answers.await.unwrap_or(false) {
        return Ok(Some(own));
    }
    Err(Status::failed_precondition(format!(
        "this host is behind NAT: it has the address {own}, its packets come from {seen}, and the leader reaches it at neither. \
         If {seen} belongs to this host alone, as in a cloud, open the ports of a node there ({IMAGE_PORT}/tcp was tried). \
         Behind a home router, connect all nodes with a VPN such as Tailscale or WireGuard, and name its interface with --advertise-addr"
    )))
}

/// Finds out whether the host that has sent this nonce is at an address.
async fn answers(address: IpAddr, nonce: Vec<u8>) -> bool {
    let calling = async {
        let mut stream = TcpStream::connect((address, IMAGE_PORT)).await.ok()?;
        let mut answer = vec![0; nonce.len()];
        stream.read_exact(&mut answer).await.ok()?;
        Some(!nonce.is_empty() && answer == nonce)
    };
    tokio::time::timeout(CALL_BACK_TIMEOUT, calling).await == Ok(Some(true))
}

/// Lets the only node of a cluster advertise the public address at which the first other host has
/// reached it. Later, other nodes depend on the address that it has.
///
/// # Errors
/// FAILED_PRECONDITION if there is only the joiner's word for the address.
pub(super) async fn learn_own_address(
    manager: &Manager,
    path: &JoinPath,
    joiner: &Node,
    seen: &str,
) -> Result<(), Status> {
    let view = manager.replica().view();
    let (Ok(public), Some(host)) = (
        path.destination.parse::<SocketAddr>(),
        manager.host_address(),
    ) else {
        return Ok(());
    };
    let is_alone = view
        .nodes()
        .iter()
        .all(|node| node.id == manager.node_id() || node.pending);
    if !is_alone || !is_public(public.ip()) || !host.would_adopt(public) {
        return Ok(());
    }

    if !is_own_address(manager, public, joiner, seen).await {
        return Err(Status::failed_precondition(format!(
            "the manager advertises a private address, and can't confirm that {public} is its own. If it is, run \
             `minictl cluster init --force-new-cluster --advertise-addr {public}` on the manager, which keeps all services, and join again"
        )));
    }
    if !host.adopt(public) {
        return Err(Status::internal(
            "the manager can't save its public address; see the log of its minid",
        ));
    }

    move_only_manager(manager, public).await
}

/// Stores another address for the only manager of a cluster and for its node. Nobody calls it
/// there first: no other manager depends on it, and not every NAT lets a host reach its own public
/// address.
///
/// # Errors
/// If the manager doesn't lead, or can't write its log.
pub async fn move_only_manager(manager: &Manager, to: SocketAddr) -> Result<(), Status> {
    let address = to.to_string();
    let moved = |view: &View| {
        let known = view.nodes().get(manager.node_id());
        let changes = known.map(|known| {
            let mut node = Node::clone(known);
            node.status.address = to.ip().to_string();
            node.member = Some(ManagerMember {
                raft_id: manager.raft_id(),
                address: address.clone(),
            });
            Change::update(node)
        });
        Ok(changes.into_iter().collect())
    };
    let member = Member {
        node_id: manager.node_id().to_owned(),
        address: address.clone(),
    };

    // The group comes last, because its old address is what makes a daemon try again.
    manager.change("", moved).await?;
    let moving = manager.consensus().move_member(manager.raft_id(), member);
    moving.await.map_err(failure::membership)
}

/// Finds out whether the address that a joiner has dialled belongs to this manager.
async fn is_own_address(manager: &Manager, public: SocketAddr, joiner: &Node, seen: &str) -> bool {
    // The token of managers gives every right anyway.
    if joiner.spec.role() == NodeRole::Manager {
        return true;
    }
    // A joiner can relay connections, so reaching this manager there is not enough.
    if joiner.pending || seen.parse() == Ok(public.ip()) {
        return false;
    }
    crate::runs_elsewhere(manager.tls(), &public.to_string(), manager.raft_id()).await
}
