//! Refuses policies and leases that could not be kept.

use std::path::Path;
use std::time::Duration;

use model::volume::{BackupPolicy, LEASE, ReplicationPolicy};
use model::{
    ClusterBackups, MountKind, MountSpec, SecretSpec, ServiceMode, ServiceSpec, UpdateOrder,
};
use safeguards::backup::{BackupSubject, Keys, Location, left_out};
use spec::duration::rough;
use spec::schedule::Schedule;
use store::View;

use super::coverage::declared_mounts;
use crate::data::{self, has_placeholder};

const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// About the time from the loss of a node until its volumes can fail over.
const FAILOVER: Duration = LEASE.saturating_add(Duration::from_secs(20));

/// A mistake in the replication, the backups or the leases of a service.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PolicyError {
    #[error("its slots may only have one task at a time, so its order can't be start-first")]
    StartFirstWithLease,
    #[error("{path} can't be backed up: it must be a fixed directory with data")]
    NotAFixedDirectory { path: String },
    #[error(
        "{path} can't be backed up as volume `{name}`, because {node} has another one with that name; set `volume` in its `x-backup`"
    )]
    NameTaken {
        path: String,
        name: String,
        node: String,
    },
    #[error("replication needs at least one copy, an interval of at least 1s, and some bandwidth")]
    EmptyReplication,
    #[error(
        "`max-age` must be at least {least}, because a copy can be that old when the leases of a lost node have expired"
    )]
    MaxAgeTooLow { least: String },
    #[error("its backups can't be inside the repository of a cluster; choose another `repo`")]
    InClusterRepository,
    #[error("there is no secret `{secret}`; create it")]
    NoSuchSecret { secret: String },
    #[error("volume `{volume}`: {why}")]
    OfVolume {
        volume: String,
        why: Box<PolicyError>,
    },
    #[error(transparent)]
    Name(#[from] spec::mount::MountError),
    #[error(transparent)]
    Schedule(#[from] spec::schedule::ScheduleError),
    #[error(transparent)]
    Backup(#[from] safeguards::backup::BackupError),
}

pub(crate) fn check(
    view: &View,
    spec: &ServiceSpec,
    warnings: &mut Vec<String>,
) -> Result<(), PolicyError> {
    let has_lease = spec.task.placement.at_most_one;
    if has_lease
        && [spec.update, spec.rollback]
            .iter()
            .flatten()
            .any(|config| config.order() == UpdateOrder::StartFirst)
    {
        return Err(PolicyError::StartFirstWithLease);
    }
    if has_lease
        && view
            .nodes()
            .iter()
            .filter(|node| node.member.is_some())
            .count()
            < 3
    {
        warnings.push(format!(
            "its tasks are killed if the cluster has no leader for {}s; use three managers",
            LEASE.as_secs()
        ));
    }
    for policy in &spec.volumes {
        let named = |why| PolicyError::OfVolume {
            volume: policy.source.clone(),
            why: Box::new(why),
        };
        policy
            .replication
            .iter()
            .try_for_each(replication)
            .map_err(named)?;
        policy
            .backup
            .iter()
            .try_for_each(|schedule| backup(view, schedule))
            .map_err(named)?;
    }
    let nodes = view
        .nodes()
        .iter()
        .filter(|node| data::suits(&spec.task, node));
    let has_several_tasks = match spec.mode {
        Some(ServiceMode::Replicated(mode)) => mode.replicas > 1,
        _ => spec.is_global(),
    };
    if has_several_tasks && nodes.count() > 1 {
        let backed_up = spec.volumes.iter().filter(|policy| policy.backup.is_some());
        for policy in backed_up.filter(|policy| !has_placeholder(&policy.source)) {
            warnings.push(format!(
                "each node that runs it can get a volume `{}` of its own, and only the first one is backed up",
                policy.source
            ));
        }
    }
    for mount in &spec.task.container.mounts {
        directory(view, mount)?;
        warnings.extend(unpaused_writer(view, mount));
    }
    warnings.extend(first_backups(view, spec));
    let missed = left_out(&declared_mounts(&spec.task.container.mounts), |name| {
        let policy = spec.volumes.iter().find(|policy| policy.source == name)?;
        Some(&policy.backup.as_ref()?.without[..])
    });
    warnings.extend(missed.map(|mounts| mounts.to_string()));
    Ok(())
}

/// Says that a volume which gets backups with this spec has none yet.
fn first_backups(view: &View, spec: &ServiceSpec) -> Vec<String> {
    let known = view.services().named(&spec.name);
    let had_backups = |source: &String| {
        let mut policies = known.iter().flat_map(|known| &known.spec.volumes);
        policies.any(|policy| policy.source == *source && policy.backup.is_some())
            || view
                .volumes_named(source)
                .any(|volume| volume.backups.last_good.is_some())
    };

    spec.volumes
        .iter()
        .filter(|policy| policy.backup.is_some() && !has_placeholder(&policy.source) && !had_backups(&policy.source))
        .map(|policy| {
            format!(
                "volume {0} has no backup until its schedule makes one; `minictl volume backup {0}` does that at once",
                policy.source
            )
        })
        .collect()
}

/// Names a service that writes to a directory above one that has backups. Only the containers that
/// mount the directory itself are paused for those.
fn unpaused_writer(view: &View, mount: &MountSpec) -> Option<String> {
    mount.directory_volume.as_ref()?;
    let directory = Path::new(&mount.source);

    view.services().iter().find_map(|other| {
        let above = other.spec.task.container.mounts.iter().find(|above| {
            let is_written = above.kind() == MountKind::Bind && !above.read_only;
            is_written && directory != Path::new(&above.source) && directory.starts_with(&above.source)
        })?;
        Some(format!(
            "service {} mounts {}, and is not paused while {} is backed up; mount that read-only, or mount only the directory",
            other.spec.name, above.source, mount.source
        ))
    })
}

/// Why a cluster can't back itself up as it was asked to.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidBackups(String);

/// Checks the settings of a cluster's own backups.
pub fn check_cluster_backups(wanted: &ClusterBackups) -> Result<(), InvalidBackups> {
    let check = || {
        Schedule::parse(&wanted.policy.schedule)?;
        keys(&wanted.policy, &wanted.secret)
    };
    check().map_err(|why| InvalidBackups(why.to_string()))
}

/// Returns a warning if the cluster's backups go `to` the bucket or the directory of a volume's.
/// Only the store knows whether it keeps the two apart.
pub fn shared_store_warning(view: &View, to: &str) -> Option<String> {
    let store = |to: &str| {
        let mut location = Location::parse(to).ok()?;
        if let Location::S3 { prefix, .. } = &mut location {
            prefix.clear();
        }
        Some(location)
    };
    let services = view.services().iter();
    let shared = services
        .flat_map(|service| &service.spec.volumes)
        .find(|policy| {
            policy
                .backup
                .iter()
                .any(|backup| store(&backup.to) == store(to))
        })?;
    Some(format!(
        "volume {} is backed up to the same place, so its node may be able to delete the cluster's backups; give these a bucket or a directory of their own",
        shared.source
    ))
}

/// Checks the volume that stands for the directory of a bind mount.
fn directory(view: &View, mount: &MountSpec) -> Result<(), PolicyError> {
    let Some(name) = &mount.directory_volume else {
        return Ok(());
    };
    spec::mount::volume_name(name).map_err(|why| PolicyError::OfVolume {
        volume: name.clone(),
        why: Box::new(why.into()),
    })?;
    let path = mount.local_source().filter(|path| !has_placeholder(path));
    let Some(path) = path.filter(|_| mount.kind() == MountKind::Bind) else {
        return Err(PolicyError::NotAFixedDirectory {
            path: mount.source.clone(),
        });
    };
    let mut others = view.volumes_named(name);
    match others.find(|other| other.is_live_on(&other.node_id) && other.directory() != Some(&path))
    {
        Some(other) => Err(PolicyError::NameTaken {
            path: path.clone(),
            name: name.to_owned(),
            node: other.node_name.clone(),
        }),
        None => Ok(()),
    }
}

fn replication(policy: &ReplicationPolicy) -> Result<(), PolicyError> {
    let every = Duration::from_millis(policy.every_ms);
    let max_age = Duration::from_millis(policy.failover_age_ms);
    let least = every + FAILOVER;
    if policy.copies == 0 || every < MIN_INTERVAL || policy.bandwidth == 0 {
        Err(PolicyError::EmptyReplication)
    } else if !max_age.is_zero() && max_age < least {
        Err(PolicyError::MaxAgeTooLow {
            least: rough(least),
        })
    } else {
        Ok(())
    }
}

fn backup(view: &View, policy: &BackupPolicy) -> Result<(), PolicyError> {
    Schedule::parse(&policy.schedule)?;
    if let Some(text) = policy
        .drill
        .as_ref()
        .and_then(|drill| drill.schedule.as_ref())
    {
        Schedule::parse(text)?;
    }
    let mut parts = policy.to.split('/');
    if parts.any(|part| part == BackupSubject::Cluster.repository_name()) {
        return Err(PolicyError::InClusterRepository);
    }
    let secret = view.secrets().named(&policy.secret);
    let secret = secret.ok_or_else(|| PolicyError::NoSuchSecret {
        secret: policy.secret.clone(),
    })?;
    keys(policy, &secret.spec)
}

fn keys(policy: &BackupPolicy, secret: &SecretSpec) -> Result<(), PolicyError> {
    let location = Location::parse(&policy.to)?;
    Keys::parse(&String::from_utf8_lossy(&secret.data), &location)?;
    Ok(())
}
