//! Presents a volume and its nested ones as the one tree that containers see.

use std::iter::Peekable;
use std::path::{Path, PathBuf};

use rustic_core::repofile::Node;
use rustic_core::{
    Excludes, LocalSource, LocalSourceFilterOptions, LocalSourceSaveOptions, ReadSource,
    ReadSourceEntry, RusticResult, TimeOption,
};
use safeguards::backup::Directory;

/// The directory of a backup that has the volume's files.
pub(crate) const DATA: &str = "_data";

type Entry = RusticResult<ReadSourceEntry<<LocalSource as ReadSource>::Open>>;

pub(crate) struct Source(Vec<Part>);

struct Part {
    files: LocalSource,
    /// Its `_data` on this host.
    from: PathBuf,
    /// Its place in the backup.
    to: PathBuf,
}

impl Source {
    pub(crate) fn new(directories: &[Directory]) -> RusticResult<Source> {
        let mut options = LocalSourceSaveOptions::default();
        options.set_ctime = Some(TimeOption::Mtime);
        let part = |directory: &Directory| {
            // The library leaves the top directory out, and we need the attributes of `_data`.
            let files = LocalSource::new(
                options,
                &Excludes::default(),
                &LocalSourceFilterOptions::default(),
                &[&directory.parent],
            )?;
            Ok(Part {
                files,
                from: directory.parent.join(DATA),
                to: Path::new("/").join(DATA).join(&directory.path),
            })
        };
        directories
            .iter()
            .map(part)
            .collect::<Result<_, _>>()
            .map(Source)
    }
}

impl ReadSource for Source {
    type Open = <LocalSource as ReadSource>::Open;
    type Iter = Merged;

    fn size(&self) -> RusticResult<Option<u64>> {
        Ok(None)
    }

    fn entries(&self) -> Merged {
        let entries_of = |part: &Part| {
            let places = self.0.iter().map(|other| &other.to);
            let below = places.filter(|place| **place != part.to && place.starts_with(&part.to));
            part.entries(below.cloned().collect()).peekable()
        };
        Merged(self.0.iter().map(entries_of).collect())
    }
}

impl Part {
    /// Lists its files, except those that are `covered` by other mounts.
    fn entries(&self, covered: Vec<PathBuf>) -> Box<dyn Iterator<Item = Entry> + Send> {
        let from = self.from.clone();
        let to = self.to.clone();
        Box::new(self.files.entries().filter_map(move |entry| {
            let Ok(mut entry) = entry else {
                return Some(entry);
            };
            let below = entry.path.strip_prefix(&from).ok()?;
            let is_top = below.as_os_str().is_empty();
            entry.path = to.components().chain(below.components()).collect();
            if is_top {
                let Node {
                    node_type, meta, ..
                } = entry.node;
                entry.node = Node::new_node(entry.path.file_name()?, node_type, meta);
            }
            let is_covered = covered.iter().any(|place| entry.path.starts_with(place));
            (!is_covered).then_some(Ok(entry))
        }))
    }
}

/// Merges lists that are sorted by path.
pub(crate) struct Merged(Vec<Peekable<Box<dyn Iterator<Item = Entry> + Send>>>);

impl Iterator for Merged {
    type Item = Entry;

    fn next(&mut self) -> Option<Entry> {
        let heads = self.0.iter_mut().enumerate().filter_map(|(index, list)| {
            let path = list.peek()?.as_ref().ok().map(|entry| &entry.path);
            Some((path, index))
        });
        let (_, first) = heads.min()?;
        self.0[first].next()
    }
}
