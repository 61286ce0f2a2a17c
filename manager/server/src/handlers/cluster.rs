//! What people ask of the cluster as a whole.

use api::refusal;
use api::v1::{ClusterView, JoinTokensReply, UnlockKeyReply, UpdateClusterRequest};
use identity::{JoinToken, RootCa, TrustBundle, UnlockKey};
use ipnet::IpNet;
use jiff::Timestamp;
use model::{Cluster, ClusterSpec, Node, NodeRole, RootRotation};
use orchestrator::allocator;
use store::{Change, View};
use tonic::Status;

use crate::clock::now;
use crate::failure;
use crate::manager::{Manager, manager_addresses, timings};

/// The minimum validity of certificates, in seconds. Nodes renew them after half of it.
const MIN_LIFE_S: u64 = 10;

pub(crate) async fn get(manager: &Manager) -> Result<ClusterView, Status> {
    let view = manager.read().await?;
    show(&view)
}

pub(crate) async fn update(
    manager: &Manager,
    request_id: &str,
    request: UpdateClusterRequest,
) -> Result<ClusterView, Status> {
    if let Some(spec) = &request.spec {
        check_spec(spec)?;
    }
    manager
        .change(request_id, |view| {
            let known = cluster(view)?;
            let mut cluster = Cluster::clone(known);
            if request.version != 0 && cluster.meta.version != request.version {
                return Err(Status::aborted("the cluster was changed in the meantime; check it and try again"));
            }
            if let Some(spec) = &request.spec {
                let pools = |spec: &ClusterSpec| (spec.address_pools.clone(), spec.subnet_length);
                if pools(spec) != pools(&cluster.spec) {
                    check_pools(spec, view.nodes().iter().map(AsRef::as_ref))?;
                }
                cluster.replace_spec(spec.clone());
            }
            if !cluster.spec.autolock {
                if request.rotate_unlock_key {
                    return Err(Status::failed_precondition(
                        "the cluster is not locked and has no key to rotate; lock it with `minictl cluster update --autolock=true`",
                    ));
                }
                cluster.unlock_key.clear();
            } else if cluster.unlock_key.is_empty() || request.rotate_unlock_key {
                cluster.unlock_key = UnlockKey::generate().to_string();
            }
            Ok(if cluster == **known { Vec::new() } else { vec![Change::update(cluster)] })
        })
        .await?;
    show(&manager.replica().view())
}

pub(crate) async fn tokens(manager: &Manager) -> Result<JoinTokensReply, Status> {
    let view = manager.read().await?;
    let tokens = cluster(&view)?.tokens.clone();
    Ok(JoinTokensReply {
        tokens: Some(tokens),
        manager_addresses: manager_addresses(&manager.status()),
    })
}

pub(crate) async fn rotate_token(
    manager: &Manager,
    request_id: &str,
    role: NodeRole,
) -> Result<JoinTokensReply, Status> {
    manager
        .change(request_id, |view| {
            let mut cluster = Cluster::clone(cluster(view)?);
            let digest = TrustBundle::from_pem(&cluster.root.bundle_pem)
                .map_err(failure::identity)?
                .digest();
            let token = JoinToken::generate(digest).to_string();
            match role {
                NodeRole::Worker => cluster.tokens.worker = token,
                NodeRole::Manager => cluster.tokens.manager = token,
            }
            Ok(vec![Change::update(cluster)])
        })
        .await?;
    tokens(manager).await
}

pub(crate) async fn unlock_key(manager: &Manager) -> Result<UnlockKeyReply, Status> {
    let view = manager.read().await?;
    Ok(UnlockKeyReply {
        key: cluster(&view)?.unlock_key.clone(),
    })
}

/// Begins to rotate the root. Both roots are trusted until every node has a new certificate (see
/// `leader/root.rs`).
pub(crate) async fn rotate_root(
    manager: &Manager,
    request_id: &str,
) -> Result<ClusterView, Status> {
    manager
        .change(request_id, |view| {
            let mut cluster = Cluster::clone(cluster(view)?);
            if cluster.root.rotation.is_some() {
                return Err(Status::failed_precondition(
                    "the root is already being rotated; see `minictl cluster ca`",
                ));
            }
            let old = RootCa::from_pem(&cluster.root.certificate_pem, &cluster.root.key_pem)
                .map_err(failure::identity)?;
            let new = RootCa::generate(&cluster.id, Timestamp::now()).map_err(failure::identity)?;
            let cross_signed_pem = old
                .cross_sign(&new, &cluster.id)
                .map_err(failure::identity)?;
            let bundle = TrustBundle::from_pem(&cluster.root.bundle_pem)
                .and_then(|bundle| bundle.with(new.certificate_pem()));
            cluster.root.rotation = Some(RootRotation {
                old_fingerprint: old.fingerprint(),
                cross_signed_pem,
                started_at: now(),
            });
            cluster.root.certificate_pem = new.certificate_pem().to_owned();
            cluster.root.key_pem = new.key_pem();
            // The old root has signed the deploy keys, and their holders trust no other.
            for key in &mut cluster.deploy_keys {
                key.expires_at = key.expires_at.min(now());
            }
            // Whoever has read the old root key has read the gossip key too.
            if cluster.exposure.is_some() {
                crate::leader::gossip::draw_next(&mut cluster);
            }
            trust(&mut cluster, &bundle.map_err(failure::identity)?)?;
            Ok(vec![Change::update(cluster)])
        })
        .await?;
    show(&manager.replica().view())
}

/// Sets the trusted roots, and updates the join tokens, which contain their digest.
pub(crate) fn trust(cluster: &mut Cluster, bundle: &TrustBundle) -> Result<(), Status> {
    cluster.root.bundle_pem = bundle.pem().to_owned();
    for token in [&mut cluster.tokens.worker, &mut cluster.tokens.manager] {
        *token = token
            .parse::<JoinToken>()
            .map_err(failure::identity)?
            .with_digest(bundle.digest())
            .to_string();
    }
    Ok(())
}

/// The cluster without its secrets.
pub(crate) fn show(view: &View) -> Result<ClusterView, Status> {
    let cluster = cluster(view)?;
    let count = |role: Option<NodeRole>| {
        let nodes = view
            .nodes()
            .iter()
            .filter(|node| role.is_none_or(|role| node.spec.role() == role));
        u32::try_from(nodes.count()).unwrap_or(u32::MAX)
    };
    Ok(ClusterView {
        id: cluster.id.clone(),
        meta: Some(cluster.meta),
        spec: Some(cluster.spec.clone()),
        roots_pem: cluster.root.bundle_pem.clone(),
        rotating_root: cluster.root.rotation.is_some(),
        feature_level: cluster.feature_level,
        managers: count(Some(NodeRole::Manager)),
        nodes: count(None),
    })
}

pub(super) fn cluster(view: &View) -> Result<&std::sync::Arc<Cluster>, Status> {
    view.cluster()
        .ok_or_else(|| refusal::not_yet("this manager has not caught up yet"))
}

/// Refuses address pools in which the nodes' hosts leave no range free: INVALID_ARGUMENT.
pub fn check_pools<'a>(
    spec: &ClusterSpec,
    nodes: impl Iterator<Item = &'a Node>,
) -> Result<(), Status> {
    allocator::check_pools(spec, nodes).map_err(|why| Status::invalid_argument(why.to_string()))
}

/// Refuses invalid settings, and names them: INVALID_ARGUMENT.
pub fn check_spec(spec: &ClusterSpec) -> Result<(), Status> {
    let wrong = |reason: String| Err(Status::invalid_argument(reason));
    if spec.certificate_life_s < MIN_LIFE_S {
        return wrong(format!(
            "a certificate validity of {} s is too short: use at least {MIN_LIFE_S} s",
            spec.certificate_life_s
        ));
    }
    if spec.node_heartbeat_ms < 100 {
        return wrong(format!(
            "a heartbeat interval of {} ms is too short: use at least 100 ms",
            spec.node_heartbeat_ms
        ));
    }
    timings(spec)
        .check()
        .or_else(|error| wrong(error.to_string()))?;
    let mut pools: Vec<IpNet> = Vec::new();
    for pool in &spec.address_pools {
        let Ok(net) = pool.parse::<IpNet>() else {
            return wrong(format!(
                "`{pool}` is not a valid address pool: use a range such as 10.10.0.0/16"
            ));
        };
        if let Some(other) = pools
            .iter()
            .find(|other| other.contains(&net) || net.contains(*other))
        {
            return wrong(format!("the address pools {other} and {net} overlap"));
        }
        if spec.subnet_length < u32::from(net.prefix_len())
            || spec.subnet_length > u32::from(net.max_prefix_len())
        {
            return wrong(format!(
                "a subnet with prefix length {} does not fit into the address pool {net}",
                spec.subnet_length
            ));
        }
        pools.push(net);
    }
    Ok(())
}
