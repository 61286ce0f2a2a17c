//! The tags in which a snapshot of restic keeps what else is known about a backup.

use std::path::PathBuf;

use rustic_core::StringList;
use rustic_core::repofile::SnapshotFile;
use safeguards::backup::Backup;
use safeguards::provenance::Provenance;
use spec::Timestamp;

use crate::time;

const VOLUME: &str = "volume:";
const NUMBER: &str = "number:";
const MOUNT: &str = "mount:";
const APPLICATION: &str = "application:";
const DEPLOYMENT: &str = "deployment:";
const DEPLOYED_AT: &str = "deployed-ms:";
/// Tags have no order, so this one has all jobs, separated by spaces.
const JOBS: &str = "jobs:";

/// Marks a backup whose destroyed files were taken out. `restic repair snapshots` uses it too.
pub(crate) const REPAIRED: &str = "repaired";

pub(crate) fn of(
    owner_id: &str,
    number: u64,
    mounts: &[PathBuf],
    provenance: Option<&Provenance>,
) -> StringList {
    let mut tags = StringList::default();
    tags.add(format!("{VOLUME}{owner_id}"));
    tags.add(format!("{NUMBER}{number}"));
    for path in mounts {
        tags.add(format!("{MOUNT}{}", path.display()));
    }
    if let Some(provenance) = provenance {
        tags.add(format!("{APPLICATION}{}", provenance.application));
        tags.add(format!("{DEPLOYMENT}{}", provenance.deployment));
        tags.add(format!(
            "{DEPLOYED_AT}{}",
            provenance.deployed_at.as_millis()
        ));
        tags.add(format!("{JOBS}{}", provenance.jobs.join(" ")));
    }
    tags
}

pub(crate) fn describe(snapshot: &SnapshotFile) -> Backup {
    let summary = snapshot.summary.as_ref();
    let values = |prefix: &'static str| {
        let tags = snapshot.tags.iter();
        tags.filter_map(move |tag| tag.strip_prefix(prefix))
    };
    let provenance = || {
        Some(Provenance {
            application: values(APPLICATION).next()?.to_owned(),
            deployment: values(DEPLOYMENT).next()?.parse().ok()?,
            deployed_at: Timestamp::from_millis(values(DEPLOYED_AT).next()?.parse().ok()?),
            jobs: values(JOBS)
                .flat_map(str::split_whitespace)
                .map(str::to_owned)
                .collect(),
        })
    };

    Backup {
        id: snapshot.id.to_hex().to_string(),
        number: values(NUMBER)
            .find_map(|text| text.parse().ok())
            .unwrap_or(0),
        taken_at: time::from_rustic(&snapshot.time),
        owner_id: values(VOLUME).next().unwrap_or_default().to_owned(),
        host: snapshot.hostname.clone(),
        bytes: summary.map_or(0, |summary| summary.total_bytes_processed),
        added_bytes: summary.map_or(0, |summary| summary.data_added_packed),
        mounts: values(MOUNT).map(PathBuf::from).collect(),
        is_incomplete: snapshot.tags.contains(REPAIRED),
        provenance: provenance(),
        passed_drill: None,
    }
}
