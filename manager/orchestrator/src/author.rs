//! Decides with whose rights a service is updated automatically, and when that ends.
//!
//! The managers record the author in a label of the service. So it returns with the rest of the
//! service in a rollback, and stays when an administrator changes a single setting.

use model::following::Following;
use model::{DeployKey, ServiceSpec, StackSpec};
use spec::Timestamp;
use store::View;

/// The label of a service that a key has deployed with automatic updates. Its value is `NAME/ID` of
/// the key. For a follower, whose keys last for one deployment, it is only the name.
pub const AUTHOR_LABEL: &str = "mini.updates.key";

/// Why a service gets no more automatic updates.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuthorGone {
    /// The key with this name was removed.
    #[error("deploy key `{0}`, which has deployed it, was revoked")]
    Revoked(String),
    /// The key with this name has expired.
    #[error("deploy key `{0}`, which has deployed it, has expired")]
    Expired(String),
    /// The follower of its stack was removed.
    #[error("the branch that has deployed it is no longer followed")]
    Unfollowed,
}

/// Records a key as the author of the services that ask for automatic updates.
pub fn set_author(key: &DeployKey, spec: &mut StackSpec) {
    let author = if key.name == DeployKey::name_for_follower(&spec.name) {
        key.name.clone()
    } else {
        format!("{}/{}", key.name, key.id)
    };

    for service in &mut spec.services {
        service.labels.remove(AUTHOR_LABEL);
        if service.task.container.update_interval().is_some() {
            service
                .labels
                .insert(AUTHOR_LABEL.to_owned(), author.clone());
        }
    }
}

/// Gives a specification the author of another one.
pub(crate) fn copy_author(from: &ServiceSpec, to: &mut ServiceSpec) {
    match from.labels.get(AUTHOR_LABEL) {
        Some(author) => to.labels.insert(AUTHOR_LABEL.to_owned(), author.clone()),
        None => to.labels.remove(AUTHOR_LABEL),
    };
}

/// Returns the key with whose rights a service is updated automatically; `None` if an administrator
/// has deployed it, or it asks for no updates. For a follower, that is the key that it would get.
pub fn author_among(
    keys: &[DeployKey],
    following: Option<&Following>,
    service: &ServiceSpec,
    now: Timestamp,
) -> Result<Option<DeployKey>, AuthorGone> {
    let has_updates = service.task.container.update_interval().is_some();
    let Some(author) = service.labels.get(AUTHOR_LABEL).filter(|_| has_updates) else {
        return Ok(None);
    };

    if let Some((name, id)) = author.split_once('/') {
        return match keys.iter().find(|key| key.id == id) {
            None => Err(AuthorGone::Revoked(name.to_owned())),
            Some(key) if key.expires_at <= now => Err(AuthorGone::Expired(name.to_owned())),
            Some(key) => Ok(Some(key.clone())),
        };
    }

    let (stack, follower) = following
        .iter()
        .flat_map(|all| &all.followers)
        .find(|(stack, _)| DeployKey::name_for_follower(stack) == *author)
        .ok_or(AuthorGone::Unfollowed)?;
    Ok(Some(DeployKey {
        name: author.clone(),
        stacks: vec![stack.clone()],
        allowances: follower.spec.allowances.clone(),
        quotas: follower.spec.quotas.clone(),
        ..DeployKey::default()
    }))
}

/// Works like [`author_among`], with the keys and followers of a cluster.
pub fn author_of(
    view: &View,
    service: &ServiceSpec,
    now: Timestamp,
) -> Result<Option<DeployKey>, AuthorGone> {
    let following = view.following().map(AsRef::as_ref);
    author_among(view.deploy_keys(), following, service, now)
}
