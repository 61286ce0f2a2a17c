//! Creates and revokes deploy keys.

use std::time::Duration;

use api::v1::{CreateKeyReply, CreateKeyRequest, RemoveKeyReply};
use identity::RootCa;
use jiff::Timestamp;
use model::{Cluster, DeployKey, StackSpec};
use orchestrator::keys::{self, KeyError};
use store::{Change, View};
use tonic::{Code, Status};

use super::cluster::cluster;
use super::request::{check_name, check_size};
use crate::clock::now;
use crate::manager::{Manager, manager_addresses};
use crate::{actor, failure};

const MAX_LIFE_DAYS: u64 = 3650;

pub(super) async fn create(
    manager: &Manager,
    request_id: &str,
    request: CreateKeyRequest,
) -> Result<CreateKeyReply, Status> {
    if !(1..=MAX_LIFE_DAYS * 86_400).contains(&request.life_s) {
        return Err(Status::invalid_argument(format!(
            "a deploy key must expire after 1s to {MAX_LIFE_DAYS}d"
        )));
    }
    let key = DeployKey {
        id: identity::new_id(),
        expires_at: now() + Duration::from_secs(request.life_s),
        creator: actor::current(),
        ..request.key.unwrap_or_default()
    };
    check_name("deploy key", &key.name)?;
    let add = |view: &View| {
        let mut cluster = Cluster::clone(cluster(view)?);
        cluster
            .deploy_keys
            .push(keys::create(view, key.clone()).map_err(status)?);
        let changes = vec![Change::update(cluster)];
        check_size("the list of deploy keys", &changes).map(|()| changes)
    };
    let action = format!("deploy key {} created", key.name);
    actor::doing(action, manager.change(request_id, add)).await?;
    // If the request was repeated, the key has the ID from the first time.
    let view = manager.replica().view();
    let key = named(&view, &key.name)?;
    let root = &cluster(&view)?.root;
    let certificate_pem = RootCa::from_pem(&root.certificate_pem, &root.key_pem)
        .and_then(|root| {
            root.issue_deploy_key(
                &request.request_pem,
                &key.id,
                manager.cluster_id(),
                Timestamp::now(),
            )
        })
        .map_err(failure::identity)?;
    Ok(CreateKeyReply {
        certificate_pem,
        // Not the old root of a rotation, which the holder would trust for good.
        roots_pem: root.certificate_pem.clone(),
        manager_addresses: manager_addresses(&manager.status()),
        missing: keys::missing_now(&view, key),
    })
}

pub(super) async fn remove(
    manager: &Manager,
    request_id: &str,
    name: &str,
) -> Result<RemoveKeyReply, Status> {
    let remove = |view: &View| {
        named(view, name)?;
        let mut cluster = Cluster::clone(cluster(view)?);
        cluster.deploy_keys.retain(|key| key.name != name);
        Ok(vec![Change::update(cluster)])
    };
    let action = format!("deploy key {name} revoked");
    actor::doing(action, manager.change(request_id, remove)).await?;
    Ok(RemoveKeyReply {})
}

/// Refuses what the caller's deploy key doesn't allow, if the caller has one.
pub(super) fn check_spec(
    view: &View,
    key_id: Option<&str>,
    spec: &StackSpec,
) -> Result<(), Status> {
    key_id.map_or(Ok(()), |id| {
        keys::check_spec(view, valid(view, id)?, spec).map_err(status)
    })
}

/// The key with this ID, unless it was revoked or has expired.
pub(super) fn valid<'a>(view: &'a View, id: &str) -> Result<&'a DeployKey, Status> {
    keys::valid(view, id, now()).map_err(status)
}

pub(super) fn status(error: KeyError) -> Status {
    let code = match error {
        KeyError::Exists(_) => Code::AlreadyExists,
        KeyError::NoStack
        | KeyError::Stack(_)
        | KeyError::Allowance(_)
        | KeyError::UnknownQuota(_) => Code::InvalidArgument,
        KeyError::Revoked | KeyError::Expired(_) => Code::Unauthenticated,
        KeyError::TooManyOneOffs => Code::ResourceExhausted,
        KeyError::ReadOnly(_)
        | KeyError::OtherStack(_)
        | KeyError::Missing(_)
        | KeyError::FollowerLacks(_)
        | KeyError::Quotas(..)
        | KeyError::Unlimited(..)
        | KeyError::LargeService(_)
        | KeyError::LargeBuilds => Code::PermissionDenied,
    };
    Status::new(code, error.to_string())
}

fn named<'a>(view: &'a View, name: &str) -> Result<&'a DeployKey, Status> {
    let found = view.deploy_keys().iter().find(|key| key.name == name);
    found.ok_or_else(|| {
        Status::not_found(format!("no such deploy key: {name}; see `minictl key ls`"))
    })
}
