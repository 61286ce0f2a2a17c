//! `minictl system df`: disk usage, and how much could be freed.

mod details;

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use engine::{Container, DiskUsage, Engine, GcKind, ImageSummary, MountKind, StoredObject};
use serde_json::{Value, json};
use spec::units::decimal;

use crate::arguments::system::DfArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::output::format::{Columns, listing};
use crate::output::table::Table;

const COLUMNS: Columns = Columns {
    all: &[
        ("Type", "TYPE"),
        ("TotalCount", "TOTAL"),
        ("Active", "ACTIVE"),
        ("Size", "SIZE"),
        ("Reclaimable", "RECLAIMABLE"),
    ],
    shown: &["Type", "TotalCount", "Active", "Size", "Reclaimable"],
};

/// Prints a row each for images, containers, volumes and the build cache, or a table for each.
pub(crate) fn df(args: DfArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    let containers = engine.containers().list(true)?;
    let images = engine.images().list()?;
    let store = engine
        .images()
        .store()?
        .disk_usage()
        .map_err(engine::Error::from)?;
    let writable_layers = writable_layers(&containers, &store);
    let volumes = volumes(&engine, &containers)?;
    if args.verbose {
        let tables = [
            ("Images", details::images(&images, &containers, &store)),
            (
                "Containers",
                table(["CONTAINER", "RUNNING", "SIZE"], &writable_layers),
            ),
            (
                "Local Volumes",
                table(["VOLUME NAME", "IN USE", "SIZE"], &volumes),
            ),
            ("Image store", details::store(&store)),
        ];
        let tables = tables.map(|(title, table)| format!("{title} space usage:\n\n{table}"));
        print(&tables.join("\n"))?;
        return Ok(0);
    }
    let rows = [
        Totals::of_images(&images, &containers, &store).row("Images"),
        Totals::of(&writable_layers).row("Containers"),
        Totals::of(&volumes).row("Local Volumes"),
        Totals::of(&build_cache(&engine)?).row("Build Cache"),
    ];
    print(&listing(&rows, &COLUMNS, args.format.as_deref())?)?;
    Ok(0)
}

/// A container, a volume or an item of the build cache: its bytes on the disk, and whether it is in
/// use.
#[derive(Debug, Clone, PartialEq)]
struct Usage {
    name: String,
    bytes: u64,
    active: bool,
}

fn writable_layers(containers: &[Container], store: &DiskUsage) -> Vec<Usage> {
    let usage = |container: &Container| Usage {
        name: container.name().to_owned(),
        bytes: store.sum(|object| object.kind == GcKind::Snapshot && object.name == container.id()),
        active: container.is_alive(),
    };
    containers.iter().map(usage).collect()
}

fn volumes(engine: &Engine, containers: &[Container]) -> Result<Vec<Usage>, Failure> {
    let used = |volume: &str| {
        let mounts = containers
            .iter()
            .flat_map(|container| &container.record.mounts);
        mounts
            .into_iter()
            .any(|mount| matches!(&mount.kind, MountKind::Volume { name, .. } if name == volume))
    };
    // No prune removes the volumes that services wait for, or that stand for a project's folders.
    let needed = engine::needed_volumes(&engine.config().data_root)?;
    let usage = |volume: &engine::Volume| Usage {
        name: volume.name.clone(),
        bytes: taken(&volume.path),
        active: used(&volume.name)
            || needed.contains(&volume.name)
            || volume.labels.contains_key(spec::PROJECT_PATH_LABEL),
    };
    Ok(engine.volumes().list()?.iter().map(usage).collect())
}

fn build_cache(engine: &Engine) -> Result<Vec<Usage>, Failure> {
    let items = builder::cache_usage(engine).map_err(|error| Failure::of(&error))?;
    let usage = |item: builder::CacheItem| Usage {
        name: item.id,
        bytes: item.size,
        active: !item.used_by.is_empty(),
    };
    Ok(items.into_iter().map(usage).collect())
}

fn table(headings: [&str; 3], things: &[Usage]) -> Table {
    let mut table = Table::new(headings);
    for thing in things {
        let active = if thing.active { "yes" } else { "no" };
        table.row([&thing.name, active, &decimal(thing.bytes)]);
    }
    table
}

/// The numbers of one row. Sizes are in bytes.
struct Totals {
    count: usize,
    active: usize,
    size: u64,
    reclaimable: u64,
}

impl Totals {
    fn of(things: &[Usage]) -> Totals {
        let unused = || things.iter().filter(|thing| !thing.active);
        Totals {
            count: things.len(),
            active: things.len() - unused().count(),
            size: things.iter().map(|thing| thing.bytes).sum(),
            reclaimable: unused().map(|thing| thing.bytes).sum(),
        }
    }

    /// A layer that several images share counts once. An image that was pushed to the cluster is
    /// in use, because no prune removes it.
    fn of_images(images: &[ImageSummary], containers: &[Container], store: &DiskUsage) -> Totals {
        let is_used = |id: &str| {
            containers
                .iter()
                .any(|container| container.record.image_id == id)
        };
        let ids = images
            .iter()
            .filter(|image| !image.references.iter().any(engine::is_cluster_copy))
            .map(|image| image.id.clone());
        let unused: BTreeSet<_> = ids.filter(|id| !is_used(&id.to_string())).collect();
        Totals {
            count: images.len(),
            active: images.len() - unused.len(),
            size: store.sum(StoredObject::is_content),
            reclaimable: store.reclaimable_without(&unused),
        }
    }

    fn row(&self, kind: &str) -> Value {
        let share = (self.reclaimable * 100)
            .checked_div(self.size)
            .map_or_else(String::new, |share| format!(" ({share}%)"));
        json!({
            "Type": kind,
            "TotalCount": self.count.to_string(),
            "Active": self.active.to_string(),
            "Size": decimal(self.size),
            "Reclaimable": format!("{}{share}", decimal(self.reclaimable)),
        })
    }
}

/// The disk usage of a directory. Files that can't be read or are removed meanwhile are ignored.
fn taken(directory: &Path) -> u64 {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let bytes = |entry: fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => metadata.blocks() * 512 + taken(&entry.path()),
        Ok(metadata) => metadata.blocks() * 512,
        Err(_) => 0,
    };
    entries.map(bytes).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unused_objects_are_reclaimable() {
        fn check(things: &[(u64, bool)], expected: [&str; 4]) {
            let things: Vec<Usage> = things
                .iter()
                .map(|(bytes, active)| Usage {
                    name: String::new(),
                    bytes: *bytes,
                    active: *active,
                })
                .collect();
            let row = Totals::of(&things).row("Containers");
            assert_eq!(
                [
                    &row["TotalCount"],
                    &row["Active"],
                    &row["Size"],
                    &row["Reclaimable"]
                ],
                expected
            );
        }
        check(&[], ["0", "0", "0B", "0B"]);
        check(
            &[(1000, true), (3000, false)],
            ["2", "1", "4kB", "3kB (75%)"],
        );
    }
}
