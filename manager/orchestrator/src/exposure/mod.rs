//! Keeps the keys that open the cluster's state away from stacks and workers.
//!
//! [`check_changes`] refuses to give such a key to a service, and [`check_backups`] refuses to make
//! a key of something that a service may have. If a stored state breaks this rule anyway,
//! [`update`] records which keys others may know, until each of them has been replaced.

mod search;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use model::{Cluster, ClusterBackups, Exposure, Service};
use safeguards::backup::Keys;
use store::change::Action;
use store::{Change, Kind, View};

pub use search::KeyKind;
use search::{File, Key};

/// The number of former passwords, and of keys of volumes, that a cluster remembers.
const MAX_REMEMBERED: usize = 256;

/// A request that would let a stack or a worker know a key of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExposureError {
    /// The named object would get a key.
    #[error(
        "{0} would have {1}, which only managers may know; leave it out, and give the backups of volumes a password and S3 keys of their own"
    )]
    HandedOut(String, KeyKind),
    /// The named object has a key of the new backups.
    #[error(
        "{0} has {1} too, so stacks and workers may know it; use a --secret-file whose password and S3 keys are only for the cluster"
    )]
    Shared(String, KeyKind),
    /// A key of the new backups was exposed earlier.
    #[error("stacks and workers may still know {0}; use a --secret-file with a new one")]
    Known(KeyKind),
}

/// Refuses changes that put a key into a secret, a config or a service. A service that already has
/// the key can still be updated.
pub fn check_changes(view: &View, changes: &[Change]) -> Result<(), ExposureError> {
    let mut files = Vec::new();
    let mut services = Vec::new();
    for change in changes {
        let (object, is_new) = match &change.action {
            Some(Action::Create(object)) => (object, true),
            Some(Action::Update(object)) => (object, false),
            _ => continue,
        };
        match &object.kind {
            Some(Kind::Secret(secret)) if is_new => files.push(File::Secret(secret)),
            Some(Kind::Config(config)) if is_new => files.push(File::Config(config)),
            Some(Kind::Service(service)) => services.push(service),
            _ => {}
        }
    }

    let has_objects = !files.is_empty() || !services.is_empty();
    let Some(cluster) = view.cluster().filter(|_| has_objects) else {
        return Ok(());
    };

    let mut keys = Key::all(cluster);
    keys.retain(|key| key.kind.is_guarded());
    keys.extend(cluster.former_passwords.iter().map(|password| Key {
        kind: KeyKind::BackupPassword,
        value: password.clone(),
    }));

    for key in &keys {
        if let Some(file) = files.iter().find(|file| key.is_in_file(file)) {
            return Err(ExposureError::HandedOut(file.to_string(), key.kind));
        }

        // Only a key that is exposed can be in the files that exist.
        let holders = if is_known(cluster, key) {
            key.files(view)
        } else {
            Vec::new()
        };
        let has_key = |service: &Service| {
            key.is_in_service(&service.spec)
                || holders.iter().any(|file| file.is_used_by(&service.spec))
        };

        for service in &services {
            let name = &service.spec.name;
            let one_off = service.spec.task.one_off.as_ref();
            let origin = one_off.and_then(|one_off| view.services().named(&one_off.service));
            let before = view.services().get(&service.id).or(origin);
            if has_key(service) && !before.is_some_and(|before| has_key(before)) {
                return Err(ExposureError::HandedOut(
                    format!("service `{name}`"),
                    key.kind,
                ));
            }
        }
    }

    Ok(())
}

/// Refuses settings for the cluster's backups with a key that stacks or workers may know. The
/// schedule of the current backups can always be changed.
pub fn check_backups(
    view: &View,
    cluster: &Cluster,
    wanted: &ClusterBackups,
) -> Result<(), ExposureError> {
    let keys = Key::of_backups(wanted);
    let mut current = cluster.backups.iter();
    if current.any(|used| used.policy.to == wanted.policy.to && Key::of_backups(used) == keys) {
        return Ok(());
    }

    for key in keys {
        if let Some(holder) = key.holder(view) {
            return Err(ExposureError::Shared(holder, key.kind));
        }
        if is_known(cluster, &key)
            || cluster
                .volume_key_digests
                .contains(&Keys::digest(&key.value))
        {
            return Err(ExposureError::Known(key.kind));
        }
    }
    Ok(())
}

/// Returns whether these backups must begin in an empty repository. A repository keeps its master
/// key when its password is changed, and whoever knew the old password may have that key.
pub fn needs_new_repository(cluster: &Cluster, wanted: &ClusterBackups) -> bool {
    cluster.exposure.is_some() && cluster.backups.as_deref().and_then(password) != password(wanted)
}

/// Goes on guarding the password of the cluster's backups, which are about to be replaced or
/// switched off. One that is exposed stays with the volumes that have it.
pub fn remember_password(cluster: &mut Cluster) {
    if let Some(key) = cluster.backups.as_deref().and_then(password)
        && !is_known(cluster, &key)
    {
        remember(&mut cluster.former_passwords, key.value);
    }
}

/// Returns the digests of the passwords and S3 keys that the backups of volumes have now.
pub fn volume_key_digests(view: &View) -> BTreeSet<String> {
    let services = view.services().iter();
    let policies = services.flat_map(|service| &service.spec.volumes);
    let keys = policies
        .flat_map(|policy| &policy.backup)
        .filter_map(|backup| {
            let secret = view.secrets().named(&backup.secret)?;
            Some(Key::in_secret(&secret.spec, &backup.to))
        });
    keys.flatten().map(|key| Keys::digest(&key.value)).collect()
}

/// Searches the state for the keys of the cluster, and brings [`Cluster::exposure`] up to date.
/// Removing the object that has a key doesn't end its exposure.
pub fn update(view: &View, cluster: &mut Cluster) {
    for digest in volume_key_digests(view).into_iter().take(MAX_REMEMBERED) {
        remember(&mut cluster.volume_key_digests, digest);
    }

    let keys = Key::all(cluster);
    let mut exposure: Box<Exposure> = cluster.exposure.take().unwrap_or_default();

    let mut is_state_open = false;
    for key in &keys {
        if !exposure.keys.contains(&key.value) {
            if is_state_open {
                exposure.keys.push(key.value.clone());
            } else if key.kind.is_guarded()
                && let Some(holder) = key.holder(view)
            {
                exposure.cause = format!("{} was found in {holder}", key.kind);
                exposure.keys.push(key.value.clone());
            }
        }
        is_state_open |= key.kind.opens_state() && exposure.keys.contains(&key.value);
    }

    let is_left = keys.iter().any(|key| exposure.keys.contains(&key.value));
    cluster.exposure = is_left.then_some(exposure);
}

/// Returns the keys that others may know, in the order in which they have to be replaced.
pub fn to_replace(cluster: &Cluster) -> Vec<KeyKind> {
    let keys = Key::all(cluster).into_iter();
    let known = keys.filter(|key| is_known(cluster, key));
    known.map(|key| key.kind).collect()
}

fn is_known(cluster: &Cluster, key: &Key) -> bool {
    let exposure = cluster.exposure.as_ref();
    exposure.is_some_and(|exposure| exposure.keys.contains(&key.value))
}

fn password(backups: &ClusterBackups) -> Option<Key> {
    let mut keys = Key::of_backups(backups).into_iter();
    keys.find(|key| key.kind == KeyKind::BackupPassword)
}

fn remember(list: &mut Vec<String>, value: String) {
    if !list.contains(&value) {
        list.push(value);
        list.drain(..list.len().saturating_sub(MAX_REMEMBERED));
    }
}
