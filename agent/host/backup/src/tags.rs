//! The tags in which a snapshot of restic keeps what else is known about a backup.

use std::path::PathBuf;

use rustic_core::StringList;
use rustic_core::repofile::SnapshotFile;
use spec::backup::Backup;

const VOLUME: &str = "volume:";
const NUMBER: &str = "number:";
const MOUNT: &str = "mount:";

/// Marks a backup whose destroyed files were taken out. `restic repair snapshots` uses it too.
pub(crate) const REPAIRED: &str = "repaired";

pub(crate) fn of(owner_id: &str, number: u64, mounts: &[PathBuf]) -> StringList {
    let mut tags = StringList::default();
    tags.add(format!("{VOLUME}{owner_id}"));
    tags.add(format!("{NUMBER}{number}"));
    for path in mounts {
        tags.add(format!("{MOUNT}{}", path.display()));
    }
    tags
}

pub(crate) fn describe(snapshot: &SnapshotFile) -> Backup {
    let summary = snapshot.summary.as_ref();
    let values = |prefix: &'static str| {
        let tags = snapshot.tags.iter();
        tags.filter_map(move |tag| tag.strip_prefix(prefix))
    };
    Backup {
        id: snapshot.id.to_hex().to_string(),
        number: values(NUMBER)
            .find_map(|text| text.parse().ok())
            .unwrap_or(0),
        taken_at: snapshot.time.timestamp().into(),
        owner_id: values(VOLUME).next().unwrap_or_default().to_owned(),
        host: snapshot.hostname.clone(),
        bytes: summary.map_or(0, |summary| summary.total_bytes_processed),
        added_bytes: summary.map_or(0, |summary| summary.data_added_packed),
        mounts: values(MOUNT).map(PathBuf::from).collect(),
        is_incomplete: snapshot.tags.contains(REPAIRED),
    }
}
