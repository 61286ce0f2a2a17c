//! How volumes are protected: `x-replicate` and `x-backup` of a volume, `x-snapshot` of a service.

use std::collections::BTreeSet;

use model::volume::{BackupPolicy, DrillPolicy, ReplicationPolicy, Retention};
use model::{ContainerSpec, ServiceSpec, VolumePolicy};
use safeguards::backup::{Keys, Location};
use spec::schedule::Schedule;
use spec::volume::{
    AFTER_SNAPSHOT_LABEL, BEFORE_SNAPSHOT_LABEL, MAX_PAUSE_LABEL, RELEASE_SNAPSHOTS_LABEL,
};

use super::files::Files;
use super::needs_server::{self, NEEDS_SERVER};
use crate::error::Result;
use crate::view::{Fields, View};

const DEFAULT_INTERVAL_MS: u64 = 60_000;
const DEFAULT_BANDWIDTH: u64 = 50 << 20;

/// The policy of a volume, without its name.
pub(super) fn policy(volume: &Fields<'_>, secrets: &mut Files<'_>) -> Result<Option<VolumePolicy>> {
    let replicate = given(volume, "x-replicate")?;
    let back_up = given(volume, "x-backup")?;
    let Some(first) = replicate.as_ref().or(back_up.as_ref()) else {
        return Ok(None);
    };
    if volume.get("driver_opts").is_some() {
        return Err(
            first.fault("a volume with `driver_opts` is stored elsewhere, and can't be copied")
        );
    }
    if volume.view.on_host() {
        for view in replicate.iter().chain(&back_up) {
            needs_server::warn(view, NEEDS_SERVER);
        }
        return Ok(None);
    }

    Ok(Some(VolumePolicy {
        source: String::new(),
        replication: replicate.as_ref().map(replication).transpose()?,
        backup: back_up
            .map(|view| backup(view.fields()?, secrets))
            .transpose()?,
    }))
}

/// Refuses an empty value, which would look like protection and be none.
pub(super) fn given<'a>(fields: &Fields<'a>, key: &'static str) -> Result<Option<View<'a>>> {
    match fields.get(key) {
        None if fields.view.map()?.get(key).is_some() => {
            Err(fields.view.fault(format!("`{key}` is empty")))
        }
        value => Ok(value),
    }
}

fn required<'a>(fields: &Fields<'a>, key: &'static str, example: &str) -> Result<View<'a>> {
    fields.get(key).ok_or_else(|| {
        fields
            .view
            .fault(format!("must have `{key}`, such as {example}"))
    })
}

fn positive(view: &View<'_>) -> Result<u64> {
    Some(view.milliseconds()?)
        .filter(|ms| *ms > 0)
        .ok_or_else(|| view.fault("must be longer than 0"))
}

/// Reads an `x-replicate`.
pub(super) fn replication(view: &View<'_>) -> Result<ReplicationPolicy> {
    let max_age = |failover: View<'_>| {
        let fields = failover.fields()?;
        let max_age = positive(&required(&fields, "max-age", "5m")?)?;
        fields.finish().map(|()| max_age)
    };
    let fields = view.fields()?;
    let policy = ReplicationPolicy {
        copies: fields.maybe("extra-copies", View::number)?.unwrap_or(1),
        every_ms: fields
            .maybe("every", positive)?
            .unwrap_or(DEFAULT_INTERVAL_MS),
        failover_age_ms: given(&fields, "failover")?.map_or(Ok(0), max_age)?,
        bandwidth: fields
            .maybe("bandwidth", View::bytes)?
            .unwrap_or(DEFAULT_BANDWIDTH),
    };
    fields.finish().map(|()| policy)
}

/// Reads the fields of an `x-backup`.
pub(super) fn backup(fields: Fields<'_>, secrets: &mut Files<'_>) -> Result<BackupPolicy> {
    let repository = required(&fields, "repo", "/mnt/backups");
    let schedule = required(&fields, "schedule", "\"0 3 * * *\"");
    let secret = required(
        &fields,
        "secret",
        "the name of a secret with a line RESTIC_PASSWORD=...",
    );
    let keep = fields.or_default("keep", retention)?;
    let drill = given(&fields, "drill")?.as_ref().map(drill).transpose()?;
    let without = fields.or_default("without", container_paths)?;
    let only_printed = fields.view.notes.only_printed;
    fields.finish()?;
    let repository = repository?;
    let schedule = schedule?;
    let secret = secret?;
    let location = repository.read(Location::parse)?;
    schedule.read(Schedule::parse)?;
    let name = secrets.full_name(&secret, secret.text()?)?;
    if let Some(content) = secrets.content(&name).filter(|_| !only_printed) {
        Keys::parse(&String::from_utf8_lossy(content), &location)
            .map_err(|why| secret.fault(why))?;
    }
    Ok(BackupPolicy {
        to: repository.string()?,
        schedule: schedule.string()?,
        secret: name,
        keep,
        drill,
        without,
    })
}

fn drill(view: &View<'_>) -> Result<DrillPolicy> {
    let fields = view.fields()?;
    let schedule = |view: &View<'_>| view.read(Schedule::parse).and_then(|_| view.string());
    let policy = DrillPolicy {
        schedule: fields.maybe("schedule", schedule)?,
        check: fields.maybe("check", View::string)?,
        timeout_ms: fields.maybe("timeout", positive)?,
    };
    fields.finish().map(|()| policy)
}

fn container_paths(view: &View<'_>) -> Result<Vec<String>> {
    let path = |item: &View<'_>| {
        Some(item.string()?)
            .filter(|path| path.starts_with('/'))
            .ok_or_else(|| {
                item.fault("must be the path of a mount in the container, such as /var/log")
            })
    };
    view.items()?.iter().map(path).collect()
}

fn retention(view: &View<'_>) -> Result<Retention> {
    let fields = view.fields()?;
    let count = |key| fields.or_default(key, View::number);
    let keep = Retention {
        last: count("last")?,
        hourly: count("hourly")?,
        daily: count("daily")?,
        weekly: count("weekly")?,
        monthly: count("monthly")?,
        yearly: count("yearly")?,
    };
    fields.finish().map(|()| keep)
}

/// Stores `x-snapshot` in the labels of a container.
pub(super) fn snapshot(view: &View<'_>, container: &mut ContainerSpec) -> Result<()> {
    let fields = view.fields()?;
    fields.maybe("max-pause", positive)?;
    if fields.maybe("releases", View::boolean)? == Some(false) {
        container
            .labels
            .insert(RELEASE_SNAPSHOTS_LABEL.to_owned(), "false".to_owned());
    }
    for (key, label) in [
        ("before", BEFORE_SNAPSHOT_LABEL),
        ("after", AFTER_SNAPSHOT_LABEL),
        ("max-pause", MAX_PAUSE_LABEL),
    ] {
        container.labels.extend(
            fields
                .maybe(key, View::string)?
                .map(|value| (label.to_owned(), value)),
        );
    }
    fields.finish()
}

/// Gives leases to the services that write to volumes that fail over, or that go with those.
pub(super) fn require_leases(mut services: Vec<&mut ServiceSpec>) {
    let policies = services.iter().flat_map(|service| &service.volumes);
    let failing_over = policies.filter(|policy| {
        policy
            .replication
            .is_some_and(|replication| replication.failover_age_ms > 0)
    });
    let mut volumes: BTreeSet<String> = failing_over.map(|policy| policy.source.clone()).collect();
    let mounts_one = |service: &ServiceSpec, volumes: &BTreeSet<String>| {
        let mounts = service.task.container.mounts.iter();
        let mut names =
            mounts.flat_map(|mount| [&mount.source].into_iter().chain(&mount.directory_volume));
        names.any(|name| volumes.contains(name))
    };
    while let Some(at) = services
        .iter()
        .position(|service| mounts_one(service, &volumes))
    {
        let task = &mut services.swap_remove(at).task;
        for mount in &task.container.mounts {
            let directory = mount.directory_volume.as_ref();
            let fails_over = directory.is_some_and(|name| volumes.contains(name));
            if mount.kind() == model::MountKind::Volume || fails_over {
                task.placement.at_most_one |= !mount.read_only;
                volumes.extend(mount.local_source());
            }
        }
    }
}
