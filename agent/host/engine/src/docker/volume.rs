//! Volumes in Docker's JSON, and their filters.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use spec::filter::{self, Filter};

use super::filter::name_matches;
use crate::engine::Engine;
use crate::error::Result;
use crate::record::records;
use crate::record::{Container, MountKind};
use crate::volume::Volume;

/// The keys of the filters.
pub const FILTERS: &[&str] = &["name", "label", "driver", "dangling"];

/// The volumes that match.
pub fn matching(engine: &Engine, filters: &[Filter]) -> Result<Vec<Volume>> {
    let dangling = filter::switch(filters, "dangling")?;
    let containers = match dangling {
        Some(_) => records::list_without_doubt(&engine.base, true)?,
        None => Vec::new(),
    };
    let mut volumes = engine.volumes().list()?;
    volumes.retain(|volume| {
        filter::passes(filters, |key, value| match key {
            "dangling" => dangling == Some(users(volume, &containers) == 0),
            "driver" => value == "local",
            "label" => filter::has_label(&labels(volume), value),
            _ => name_matches(&volume.name, value),
        })
    });
    Ok(volumes)
}

/// Returns a volume's labels, with the one by which Docker marks an anonymous volume.
pub fn labels(volume: &Volume) -> BTreeMap<String, String> {
    let mut labels = volume.labels.clone();
    if volume.anonymous_of.is_some() {
        labels.insert(Volume::ANONYMOUS_LABEL.to_owned(), String::new());
    }
    labels
}

/// A volume as `volume inspect` shows it.
pub fn describe(volume: &Volume) -> Value {
    json!({
        "Name": volume.name,
        "Driver": "local",
        "Scope": "local",
        "Mountpoint": volume.path,
        "CreatedAt": format!("{:.0}", volume.created),
        "Labels": labels(volume),
        "Options": volume.options,
    })
}

/// How many of `containers` mount the volume.
pub fn users(volume: &Volume, containers: &[Container]) -> usize {
    let uses = |container: &&Container| {
        let mut kinds = container.record.mounts.iter().map(|mount| &mount.kind);
        kinds.any(|kind| matches!(kind, MountKind::Volume { name, .. } if *name == volume.name))
    };
    containers.iter().filter(uses).count()
}
