//! The tables of `minictl system df -v`.

use std::collections::BTreeMap;

use engine::{Container, DiskUsage, GcKind, ImageSummary, StoredObject};
use jiff::Timestamp;
use spec::units::decimal;

use crate::commands::image::ls::split;
use crate::output::table::Table;
use crate::output::{age, short_id};

/// A row for each name of each image. The sizes are those on the disk, of both the unpacked and the
/// compressed layers.
pub(super) fn images(
    images: &[ImageSummary],
    containers: &[Container],
    store: &DiskUsage,
) -> Table {
    let mut table = Table::new([
        "REPOSITORY",
        "TAG",
        "IMAGE ID",
        "CREATED",
        "SIZE",
        "SHARED SIZE",
        "UNIQUE SIZE",
        "CONTAINERS",
    ]);
    for image in images {
        let id = image.id.to_string();
        let size = store.sum(|object| object.images.contains(&image.id));
        let unique =
            store.sum(|object| object.images.contains(&image.id) && object.images.len() == 1);
        let users = containers
            .iter()
            .filter(|container| container.record.image_id == id)
            .count();
        let created = image.created.as_deref().and_then(|text| text.parse().ok());
        let mut names: Vec<String> = image.references.iter().map(ToString::to_string).collect();
        if names.is_empty() {
            names.push("<none>".to_owned());
        }
        for (repository, tag) in names.iter().map(|name| split(name)) {
            table.row([
                repository,
                tag,
                short_id(&id, false).to_owned(),
                created.map_or_else(|| "N/A".to_owned(), |then| age::ago(then, Timestamp::now())),
                decimal(size),
                decimal(size - unique),
                decimal(unique),
                users.to_string(),
            ]);
        }
    }
    table
}

/// Every byte of the image store, by what it is and what keeps it.
pub(super) fn store(store: &DiskUsage) -> Table {
    let mut groups: BTreeMap<(&str, &str), (usize, u64)> = BTreeMap::new();
    for object in &store.objects {
        let (count, size) = groups
            .entry((content(object.kind), keeper(object)))
            .or_default();
        *count += 1;
        *size += object.size;
    }
    let mut table = Table::new(["CONTENT", "KEPT FOR", "COUNT", "SIZE", "BYTES"]);
    let mut row = |content: &str, keeper: &str, count: &str, size: u64| {
        table.row([content, keeper, count, &decimal(size), &size.to_string()]);
    };
    for ((content, keeper), (count, size)) in groups {
        row(content, keeper, &count.to_string(), size);
    }
    row("Records and temporary files", "", "", store.other);
    row("Total", "", "", store.sum(|_| true) + store.other);
    table
}

fn content(kind: GcKind) -> &'static str {
    match kind {
        GcKind::Image => "Names",
        GcKind::Layer => "Unpacked layers",
        GcKind::Blob => "Compressed layers and manifests",
        GcKind::Snapshot => "Writable layers",
        GcKind::Download => "Partial downloads",
    }
}

fn keeper(object: &StoredObject) -> &str {
    match (object.kind, object.users.first()) {
        (GcKind::Snapshot, _) => "containers",
        (GcKind::Download, _) => "the next pull",
        _ if !object.images.is_empty() => "images",
        (_, Some(user)) => user,
        (_, None) => "nothing (minictl image prune)",
    }
}
