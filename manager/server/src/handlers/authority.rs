//! Issues certificates: to hosts with a join token, and to nodes that renew theirs.

use std::time::Instant;

use api::refusal;
use api::v1::authority_server::Authority as Service;
use api::v1::{GetRootsReply, GetRootsRequest, IssueReply, IssueRequest, RaftTimings};
use identity::{JoinToken, Role, RootCa, TrustBundle, Validity, peer};
use jiff::{SignedDuration, Timestamp};
use model::{Certificate, Cluster, Node, NodeRole, NodeSpec, NodeState, NodeStatus};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use sha2::{Digest, Sha256};
use store::{Change, View};
use tonic::{Request, Response, Status};

use super::description::{self, Reservation, UniqueValue};
use super::request::{caller, request_id};
use super::{join_path, paths, readmission};
use crate::dispatcher::held_role;
use crate::failure;
use crate::manager::{Manager, manager_addresses};

pub(crate) struct Authority(pub(crate) Manager);

#[tonic::async_trait]
impl Service for Authority {
    async fn get_roots(
        &self,
        _: Request<GetRootsRequest>,
    ) -> Result<Response<GetRootsReply>, Status> {
        let view = self.0.replica().view();
        let roots_pem = view.cluster().map_or_else(
            || self.0.tls().bundle().pem().to_owned(),
            |cluster| cluster.root.bundle_pem.clone(),
        );
        Ok(Response::new(GetRootsReply { roots_pem }))
    }

    async fn issue(&self, request: Request<IssueRequest>) -> Result<Response<IssueReply>, Status> {
        let caller = caller(&request)?;
        let node_id = caller.node.map(|(id, _)| id);
        let request_id = request_id(&request)?;
        let mut request = request.into_inner();
        let mut reserved = None;
        let mut address = None;
        let returns = node_id.is_none() && !request.former_chain_pem.is_empty();
        if node_id.is_none() && !returns {
            let (joiner, name) = self.introduce(&request).await?;
            request.description = Some(joiner.description.clone());
            reserved = name;
            if let Some(path) = &request.path {
                let seen = caller.address.as_deref().unwrap_or_default();
                address = join_path::address_of_host(path, seen).await?;
                join_path::learn_own_address(&self.0, path, &joiner, seen).await?;
            }
            let reached_at = address
                .or_else(|| request.chosen_address.parse().ok())
                .or_else(|| caller.address.as_deref()?.parse().ok());
            if let (Some(description), Some(reached_at)) = (&request.description, reached_at) {
                paths::check_joiner(&self.0.replica().view(), description, reached_at)?;
            }
        }
        let mut reply = IssueReply::default();
        let now = Timestamp::now();
        self.0
            .change(&request_id, |view| {
                let cluster = cluster(view)?;
                let (mut node, new) = match &node_id {
                    Some(id) => (known(view, id)?, false),
                    None if returns => {
                        let token = role_of_token(cluster, &request.token)?;
                        (readmission::node(view, cluster, token, &request)?, false)
                    }
                    None => admitted(view, cluster, &request)?,
                };
                let role = held_role(&node);
                let issued = issue_for(cluster, &request.request_pem, &node.id, role, now)?;
                node.certificate = issued.certificate;
                reply = IssueReply {
                    node_id: node.id.clone(),
                    role: role.into(),
                    chain_pem: issued.chain_pem,
                    roots_pem: cluster.root.bundle_pem.clone(),
                    manager_addresses: manager_addresses(&self.0.status()),
                    pending: node.pending,
                    timings: Some(RaftTimings::of(&cluster.spec)),
                    address: address
                        .map(|address| address.to_string())
                        .unwrap_or_default(),
                };
                Ok(vec![if new {
                    Change::create(node)
                } else {
                    Change::update(node)
                }])
            })
            .await?;
        drop(reserved);
        if reply.node_id.is_empty() {
            return Err(Status::aborted(
                "this request has already been answered; send a new one",
            ));
        }
        if node_id.is_none() {
            tracing::info!(
                node = reply.node_id,
                name = request.description.map(|description| description.hostname),
                from = caller.address,
                role = %reply.role(),
                pending = reply.pending,
                returns,
                "a node has joined"
            );
        }
        self.0.sessions().expect(&reply.node_id, Instant::now());
        Ok(Response::new(reply))
    }
}

impl Authority {
    /// Checks a host that joins: its token, and that no other node has its name. Returns the
    /// new node and a reservation of the name.
    async fn introduce(&self, request: &IssueRequest) -> Result<(Node, Reservation), Status> {
        let view = self.0.replica().view();
        let (mut node, is_new) = admitted(&view, cluster(&view)?, request)?;
        node.description = description::check(node.description)?;
        let mut reserved = None;
        if is_new {
            let name = UniqueValue::Name(&node.description.hostname);
            reserved = description::reserve(&self.0, &node.id, name, !node.pending).await?;
        }
        Ok((node, reserved))
    }
}

fn cluster(view: &View) -> Result<&Cluster, Status> {
    let cluster = view.cluster().map(AsRef::as_ref);
    cluster.ok_or_else(|| refusal::not_yet("this manager has not caught up yet"))
}

fn known(view: &View, id: &str) -> Result<Node, Status> {
    let node = view.nodes().get(id);
    node.map(|node| Node::clone(node))
        .ok_or_else(|| refusal::removed(id))
}

/// The new node of a host that joins. Its ID is computed from its key, so that a repeated request
/// doesn't create a second node.
pub(super) fn admitted(
    view: &View,
    cluster: &Cluster,
    request: &IssueRequest,
) -> Result<(Node, bool), Status> {
    let role = role_of_token(cluster, &request.token)?;
    let digest = Sha256::digest(request.request_pem.as_bytes());
    let id = id_of(&digest);
    if let Some(node) = view.nodes().get(&id) {
        return Ok((Node::clone(node), false));
    }
    let mut spec = NodeSpec {
        role: role.into(),
        availability: request.availability,
        ..NodeSpec::default()
    };
    if request.witness {
        if role != NodeRole::Manager {
            return Err(Status::permission_denied(
                "a witness is a manager: use the token that `minictl cluster join-token manager` prints",
            ));
        }
        spec.make_witness();
    }
    let description = request.description.clone().unwrap_or_default();
    let status = NodeStatus {
        state: NodeState::Unknown.into(),
        message: "it has not registered yet".to_owned(),
        ..NodeStatus::default()
    };
    Ok((
        Node {
            id,
            spec,
            description,
            status,
            pending: role == NodeRole::Worker && cluster.spec.approve_workers == Some(true),
            ..Node::default()
        },
        true,
    ))
}

/// Returns the role that a join token grants.
fn role_of_token(cluster: &Cluster, token: &str) -> Result<NodeRole, Status> {
    let token: JoinToken = token.parse().map_err(failure::identity)?;
    let matches = |stored: &str| {
        stored
            .parse::<JoinToken>()
            .is_ok_and(|stored| stored.same_secret(&token))
    };
    match (
        matches(&cluster.tokens.manager),
        matches(&cluster.tokens.worker),
    ) {
        (true, _) => Ok(NodeRole::Manager),
        (_, true) => Ok(NodeRole::Worker),
        _ => {
            let hint = "it may have been rotated: print the current one with `minictl cluster join-token worker` (or manager) on a manager";
            Err(Status::permission_denied(format!(
                "the join token is no longer valid; {hint}"
            )))
        }
    }
}

/// An id of 25 characters from a digest.
fn id_of(digest: &[u8]) -> String {
    const DIGITS: &[u8; 32] = b"0123456789abcdefghijklmnopqrstuv";
    digest
        .iter()
        .take(25)
        .map(|byte| char::from(DIGITS[usize::from(byte % 32)]))
        .collect()
}

/// A certificate that was issued.
pub(crate) struct Issued {
    /// What the node shows, PEM.
    pub(crate) chain_pem: String,
    /// What the cluster remembers of it.
    pub(crate) certificate: Certificate,
}

/// Issues a certificate according to the cluster's settings.
pub(crate) fn issue_for(
    cluster: &Cluster,
    request_pem: &str,
    node_id: &str,
    role: NodeRole,
    now: Timestamp,
) -> Result<Issued, Status> {
    let root = RootCa::from_pem(&cluster.root.certificate_pem, &cluster.root.key_pem)
        .map_err(failure::identity)?;
    let life = SignedDuration::from_secs(
        i64::try_from(cluster.spec.certificate_life_s).unwrap_or(i64::MAX / 4),
    );
    let vouched = match role {
        NodeRole::Worker => Role::Worker,
        NodeRole::Manager => Role::Manager,
    };
    let leaf = root
        .issue(
            request_pem,
            node_id,
            vouched,
            &cluster.id,
            Validity::from(now, life),
        )
        .map_err(failure::identity)?;
    let der = CertificateDer::from_pem_slice(leaf.as_bytes())
        .map_err(|error| Status::internal(error.to_string()))?;
    let seen = peer(&der).map_err(failure::identity)?;
    let crossed = cluster
        .root
        .rotation
        .as_ref()
        .map_or("", |rotation| rotation.cross_signed_pem.as_str());
    let issuer = TrustBundle::from_pem(&cluster.root.certificate_pem)
        .map_err(failure::identity)?
        .fingerprints()
        .remove(0);
    Ok(Issued {
        chain_pem: format!("{leaf}{crossed}"),
        certificate: Certificate {
            serial: seen.serial,
            role: role.into(),
            not_before: seen.not_before.into(),
            not_after: seen.not_after.into(),
            issuer,
            key_digest: identity::key_digest(&leaf).map_err(failure::identity)?,
        },
    })
}
