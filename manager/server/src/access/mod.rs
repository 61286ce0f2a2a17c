//! Authenticates callers and checks their access. This happens for every request, because a
//! connection may be older than a change of access.

use std::net::SocketAddr;

use api::{metadata, refusal};
use http::HeaderMap;
use identity::{DEPLOY_KEY_ROLE, Peer, Role};
use model::{NodeRole, Revocation};
use spec::Timestamp;
use store::View;
use tonic::Status;

/// The callers that may use a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// Anybody who can reach the port.
    Anybody,
    /// Nodes of this cluster.
    Nodes,
    /// Managers of this cluster.
    Managers,
    /// Managers of this cluster, as far as this manager knows. Its state may be outdated, and only
    /// other managers can update it.
    Peers,
    /// Nobody over the network.
    Nobody,
}

/// Returns who may make a request with this path.
pub(crate) fn access(path: &str) -> Access {
    match path.split('/').nth(1) {
        Some("mini.v1.Authority") => Access::Anybody,
        Some("mini.v1.Dispatcher" | "mini.v1.Images" | "mini.v1.Volumes") => Access::Nodes,
        Some("mini.v1.Raft") => Access::Peers,
        Some("mini.v1.Membership" | "mini.v1.Control" | "mini.v1.ImageUpload") => Access::Managers,
        _ => Access::Nobody,
    }
}

/// The caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Caller {
    /// The node; `None` for a person on a manager's socket, and for a host that joins.
    pub(crate) node: Option<(String, Role)>,
    /// The address that it came from; none for a person.
    pub(crate) address: Option<String>,
    /// Whether another manager passed it on.
    pub(crate) forwarded: bool,
    /// The ID of its deploy key, which may have expired or been revoked.
    pub(crate) key: Option<String>,
    /// Its name for histories and events; empty for a node that does its own work.
    pub(crate) actor: String,
}

impl Caller {
    /// A person on this manager's own socket.
    pub(crate) fn person(actor: String) -> Self {
        Caller {
            key: None,
            actor,
            node: None,
            address: None,
            forwarded: false,
        }
    }

    /// Whether the caller is unknown: it has no certificate, and is not on a manager's socket.
    pub(crate) fn is_unauthenticated(&self) -> bool {
        self.node.is_none() && self.key.is_none() && self.address.is_some()
    }

    /// The id of the node that asks.
    pub(crate) fn node_id(&self) -> Result<&str, Status> {
        self.node
            .as_ref()
            .map(|(id, _)| id.as_str())
            .ok_or_else(|| {
                Status::permission_denied("only a node may ask this, with its certificate")
            })
    }
}

/// The peer of a connection.
#[derive(Clone, Debug)]
pub(crate) struct Connection {
    pub(crate) peer: Option<Peer>,
    /// The ID in the certificate, if it is that of a deploy key and not of a node.
    pub(crate) key: Option<String>,
    pub(crate) address: SocketAddr,
}

/// Why a request is not let in.
#[derive(Debug)]
pub(crate) enum Refusal {
    /// Nothing could change that.
    Final(Status),
    /// Refused by this manager's replica. A manager with a newer one may know that the node was
    /// added or promoted.
    ByView(Status, Caller),
}

impl Refusal {
    /// The status for the caller.
    pub(crate) fn into_status(self) -> Status {
        match self {
            Refusal::Final(status) | Refusal::ByView(status, _) => status,
        }
    }
}

/// Lets a request in, or says why not.
pub(crate) fn admit(
    path: &str,
    connection: &Connection,
    headers: &HeaderMap,
    cluster_id: &str,
    view: &View,
    now: Timestamp,
) -> Result<Caller, Refusal> {
    let peer = connection.peer.as_ref();
    if let Some(peer) = peer {
        check_certificate(peer, cluster_id, now).map_err(Refusal::Final)?;
    }

    let is_for_people = matches!(
        path.split('/').nth(1),
        Some("mini.v1.Control" | "mini.v1.ImageUpload")
    );
    let actor = peer
        .filter(|_| is_for_people)
        .map(|peer| format!("node {}", peer.node_id));
    let direct = Caller {
        key: connection.key.clone(),
        actor: actor.unwrap_or_default(),
        node: peer.map(|peer| (peer.node_id.clone(), peer.role)),
        address: Some(connection.address.ip().to_canonical().to_string()),
        forwarded: false,
    };

    if direct.key.is_some() {
        return if is_for_people {
            Ok(direct)
        } else {
            Err(Refusal::Final(not_for_keys()))
        };
    }

    if !headers.contains_key(metadata::FORWARDED_BY) {
        return check(path, direct, peer, view);
    }

    // Only managers may forward requests, and only for callers that have access themselves.
    let passing = check(PASSING_ON, direct, peer, view);
    let caller = carried(headers).map_err(Refusal::Final)?;
    if let Err(refusal) = passing {
        return Err(not_passed_on(refusal, caller));
    }
    if caller.node.is_none() {
        return Ok(caller);
    }
    check(path, caller, None, view)
}

/// The longest request ID.
pub(crate) const MAX_ID_LENGTH: usize = 64;

/// The refusal of a request that no deploy key may send.
pub(crate) fn not_for_keys() -> Status {
    Status::permission_denied(
        "this command needs an administrator, who runs it on a manager or over ssh; a deploy key can only deploy and operate its applications",
    )
}

/// The operation of forwarding, as it is named in a refusal.
const PASSING_ON: &str = "/mini.v1.Membership/PassOn";

/// The refusal of a request whose sender may not forward it. The original caller must not take it
/// for a statement about itself: a node would stop its tasks because a manager was removed. It
/// tries again instead, with the next manager that it knows.
fn not_passed_on(refusal: Refusal, caller: Caller) -> Refusal {
    let is_of_node = caller.node.is_some();
    let reply = |status: Status| {
        if is_of_node {
            refusal::not_yet(format!(
                "the manager that was asked may not pass this on: {}",
                status.message()
            ))
        } else {
            status
        }
    };
    match refusal {
        Refusal::Final(status) => Refusal::Final(reply(status)),
        Refusal::ByView(status, _) => Refusal::ByView(reply(status), caller),
    }
}

/// The original caller of a forwarded request.
fn carried(headers: &HeaderMap) -> Result<Caller, Status> {
    let header = |key: &str| {
        let value = headers.get(key).and_then(|value| value.to_str().ok());
        value.filter(|value| !value.is_empty())
    };
    let role = |id: &str| {
        let role = header(metadata::CALLER_ROLE).unwrap_or_default().parse();
        role.map(|role| (id.to_owned(), role))
            .map_err(|error| Status::permission_denied(format!("{error}")))
    };

    let id = header(metadata::CALLER_NODE);
    let is_key = header(metadata::CALLER_ROLE) == Some(DEPLOY_KEY_ROLE);
    Ok(Caller {
        node: id.filter(|_| !is_key).map(role).transpose()?,
        key: is_key.then(|| id.unwrap_or_default().to_owned()),
        actor: header(metadata::CALLER_ACTOR)
            .unwrap_or_default()
            .to_owned(),
        address: header(metadata::CALLER_ADDRESS).map(str::to_owned),
        forwarded: true,
    })
}

/// Checks the access of a caller. `certificate` is the one that it presented on this connection, if
/// any.
fn check(
    path: &str,
    caller: Caller,
    certificate: Option<&Peer>,
    view: &View,
) -> Result<Caller, Refusal> {
    let access = access(path);
    let (node_id, certified) = match &caller.node {
        Some((id, role)) => (id.as_str(), *role),
        None if access == Access::Anybody => return Ok(caller),
        None => {
            let reason = "this request needs a certificate of the cluster";
            return Err(Refusal::Final(Status::permission_denied(reason)));
        }
    };

    let wanted = match known_node(node_id, view) {
        // A newer certificate than any known one is accepted. Otherwise, a manager with an old
        // replica would refuse the new leader, and never be updated.
        _ if access == Access::Peers
            && certificate.is_some_and(|certificate| is_news(certificate, view)) =>
        {
            certified
        }
        KnownNode::Revoked => return Err(Refusal::Final(refusal::removed(node_id))),
        KnownNode::Unknown => {
            return Err(Refusal::ByView(unknown(node_id, certified, view), caller));
        }
        KnownNode::Wanted(role) => role,
        KnownNode::NothingKnown => certified,
    };

    let denied = || Status::permission_denied(format!("a {certified} may not make this request"));
    match access {
        Access::Anybody | Access::Nodes => Ok(caller),
        Access::Nobody => Err(Refusal::Final(denied())),
        Access::Managers | Access::Peers => match (certified, wanted) {
            (Role::Manager, Role::Manager) => Ok(caller),
            (Role::Manager, Role::Worker) => Err(Refusal::ByView(denied(), caller)),
            (Role::Worker, _) => Err(Refusal::Final(denied())),
        },
    }
}

/// Returns the refusal of a node that has a valid certificate, but is neither known nor revoked. It
/// has joined after this state was saved.
///
/// A node that is told that it was removed ends its tasks and its manager. That is only right for
/// the workers of a cluster that a person has restored. Otherwise this manager may have returned
/// from an older disk image, and the other managers have to go on.
fn unknown(node_id: &str, role: Role, view: &View) -> Status {
    let is_restored = view
        .cluster()
        .is_some_and(|cluster| !cluster.incarnation.is_empty());
    if is_restored && role == Role::Worker {
        return refusal::removed(node_id);
    }

    let advice = match role {
        Role::Worker => "run `minictl cluster leave --force` on that node and join again",
        Role::Manager => {
            "that node may have the only newer state: `minictl cluster init --force-new-cluster` there continues with it"
        }
    };
    Status::unauthenticated(format!(
        "the state of this manager is older than node {node_id}; if no other manager is left, {advice}"
    ))
}

/// Checks whether a certificate belongs to this cluster and is still valid.
fn check_certificate(peer: &Peer, cluster_id: &str, now: Timestamp) -> Result<(), Status> {
    let refused = |reason: String| Err(Status::unauthenticated(reason));
    if peer.cluster_id != cluster_id {
        return refused(format!(
            "node {} belongs to the cluster {}, this is {cluster_id}",
            peer.node_id, peer.cluster_id
        ));
    }
    if Timestamp::from(peer.not_after) < now {
        return refused(format!(
            "the certificate of node {} expired on {}",
            peer.node_id, peer.not_after
        ));
    }
    Ok(())
}

/// What a view says of a node.
enum KnownNode {
    /// The view is empty, because this manager is only just joining.
    NothingKnown,
    /// It was removed.
    Revoked,
    /// It was removed long ago, or has come since.
    Unknown,
    /// The role that is wanted. A manager keeps its own until it has left the Raft group.
    Wanted(Role),
}

/// Whether a node is known to have been removed.
pub(crate) fn is_revoked(node_id: &str, view: &View) -> bool {
    let is_it = |revoked: &Revocation| revoked.node_id == node_id;
    let cluster = view.cluster();
    cluster.is_some_and(|cluster| cluster.revoked.iter().any(is_it))
}

fn known_node(node_id: &str, view: &View) -> KnownNode {
    if view.cluster().is_none() {
        return KnownNode::NothingKnown;
    }
    match view.nodes().get(node_id) {
        _ if is_revoked(node_id, view) => KnownNode::Revoked,
        None => KnownNode::Unknown,
        Some(node) if node.spec.role() == NodeRole::Manager || node.member.is_some() => {
            KnownNode::Wanted(Role::Manager)
        }
        Some(_) => KnownNode::Wanted(Role::Worker),
    }
}

/// Whether a certificate is newer than what the view knows about its node.
fn is_news(certificate: &Peer, view: &View) -> bool {
    let issued_at = certificate.not_before.into();
    match known_node(&certificate.node_id, view) {
        KnownNode::Revoked => false,
        KnownNode::Unknown | KnownNode::NothingKnown => true,
        KnownNode::Wanted(_) => view.nodes().get(&certificate.node_id).is_some_and(|node| {
            let known = &node.certificate;
            known.serial != certificate.serial && known.not_before <= issued_at
        }),
    }
}

#[cfg(test)]
mod tests;
