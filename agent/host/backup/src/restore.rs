//! Writes the files of a backup to an empty directory.

use std::collections::HashMap;
use std::ffi::{CString, OsStr};
use std::io;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use mirror::{Attributes, Change, Special};
use rustic_core::repofile::{BlobType, Metadata, Node, NodeType, SnapshotFile};
use rustic_core::{DataId, FileType, Id, TreeId};
use safeguards::backup::{Backup, Cause, Failure, Restore};
use sys::parallel::at_most;

use crate::error::{Error, Result};
use crate::key::name_of;
use crate::queue::{Queue, write_to};
use crate::repository::{DOWNLOADS, Repository};
use crate::source::DATA;
use crate::storage::Prefetched;
use crate::survey::{Completeness, Indexed, Survey};

/// How many chunks are read at once.
pub(crate) const BATCH: usize = 256;

/// Chunks that are at most this far apart in a pack are read with one request.
const MAX_GAP: u64 = 128 << 10;

pub(crate) fn restore(
    repository: &Repository,
    backup: &Backup,
    snapshot: &SnapshotFile,
    request: &Restore,
) -> Result<()> {
    let refused = |why: String| Err(Failure::new(Cause::Other, why).into());
    let id = backup.short_id();
    if backup.is_incomplete {
        return refused(format!(
            "damage has destroyed files of backup {id}; choose another one, or extract the rest"
        ));
    }
    let is_target = |path: &PathBuf| request.targets.iter().any(|target| target.path == *path);
    let mut mounts = backup.mounts.iter();
    if let Some(path) = mounts.find(|path| !request.ignores_mounts && !is_target(path)) {
        return refused(format!(
            "backup {id} has the files of another volume in {}, and no container mounts one there now; create the service's container first, or add --ignore-mounts if it has no such mount any more",
            path.display()
        ));
    }
    let reader = Reader::new(repository, snapshot.tree)?;
    for target in &request.targets {
        let node = reader.find(snapshot.tree, &target.path)?;
        let is_known = target.path.as_os_str().is_empty() || backup.mounts.contains(&target.path);
        // The files may have been in the volume itself. An empty directory was only a mount point.
        let node = match node.filter(Node::is_dir) {
            Some(node) if is_known || !reader.children(&node)?.is_empty() => node,
            _ => {
                return refused(format!(
                    "backup {id} lacks the volume that is mounted in /{}; add --ignore-mounts to restore the rest",
                    target.path.display()
                ));
            }
        };
        let others = request.targets.iter().map(|other| &other.path);
        let covered = others.filter_map(|other| other.strip_prefix(&target.path).ok());
        write_to(&target.parent.join(DATA), |queue| {
            let mut output = Output::new(&reader, queue);
            output.covered = covered.map(Path::to_owned).collect();
            output.directory(&node)
        })?;
    }
    Ok(())
}

/// Reads the files of a backup, and checks every chunk.
pub(crate) struct Reader<'a> {
    repository: &'a Repository,
    index: Indexed,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(repository: &'a Repository, root: TreeId) -> Result<Reader<'a>> {
        let survey = Survey::of(repository)?;
        let mut index = survey.index(repository)?;
        if !survey.strays.is_empty() && !Completeness::new(repository, &index).has_all_of(root)? {
            index = survey.index_with_strays(repository)?;
        }
        Ok(Reader { repository, index })
    }

    /// Finds a file by its path in the volume.
    pub(crate) fn find(&self, root: TreeId, path: &Path) -> Result<Option<Node>> {
        let mut found = Node::new_node(OsStr::new("/"), NodeType::Dir, Metadata::default());
        found.subtree = Some(root);
        for name in &Path::new(DATA).join(path) {
            let children = self.children(&found)?;
            match children.into_iter().find(|child| child.name() == name) {
                Some(child) => found = child,
                None => return Ok(None),
            }
        }
        Ok(Some(found))
    }

    /// Lists a directory. Other files have no children.
    pub(crate) fn children(&self, node: &Node) -> Result<Vec<Node>> {
        let Some(id) = node.subtree else {
            return Ok(Vec::new());
        };
        Ok(self.index.get_tree(&id).map_err(|_| damaged(node))?.nodes)
    }

    /// Reads at most [`BATCH`] chunks of a file.
    pub(crate) fn chunks(&self, ids: &[DataId], node: &Node) -> Result<Vec<Bytes>> {
        // A hole is a long run of the same chunk.
        let runs = ids.chunk_by(DataId::eq);
        self.prefetch(runs.clone().map(|run| run[0]), node)?;
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        let read = at_most(threads, runs.clone(), |run| self.chunk(run[0], node));
        let mut chunks = Vec::new();
        for (run, chunk) in runs.zip(read) {
            chunks.extend(std::iter::repeat_n(chunk?, run.len()));
        }
        Ok(chunks)
    }

    /// Downloads neighbouring chunks together, because a request costs more than a chunk.
    fn prefetch(&self, ids: impl Iterator<Item = DataId>, node: &Node) -> Result<()> {
        let mut places = Vec::new();
        for id in ids {
            let entry = self.index.get_index_entry(&id).map_err(|_| damaged(node))?;
            let start = u64::from(entry.location.offset);
            places.push((*entry.pack, start..start + u64::from(entry.location.length)));
        }
        places.sort_by_key(|(pack, range)| (*pack, range.start));
        let mut requests: Vec<(Id, Range<u64>)> = Vec::new();
        for (pack, range) in places {
            match requests.last_mut() {
                Some((last, known)) if *last == pack && range.start <= known.end + MAX_GAP => {
                    known.end = range.end;
                }
                _ => requests.push((pack, range)),
            }
        }
        let backend = &self.repository.backend;
        let download = |(pack, range): (Id, Range<u64>)| -> Result<Prefetched> {
            let offset = range.start;
            let bytes = backend.fetch(FileType::Pack, pack, Some(range))?;
            Ok(Prefetched {
                pack,
                offset,
                bytes: bytes.ok_or_else(|| damaged(node))?,
            })
        };
        let parts = at_most(DOWNLOADS, requests, download);
        backend.set_prefetched(parts.into_iter().collect::<Result<_>>()?);
        Ok(())
    }

    fn chunk(&self, id: DataId, node: &Node) -> Result<Bytes> {
        let chunk = self.index.cat_blob(BlobType::Data, &id.to_hex()).ok();
        chunk
            .filter(|chunk| name_of(chunk) == *id)
            .ok_or_else(|| damaged(node))
    }
}

/// Fills an empty directory.
pub(crate) struct Output<'a> {
    reader: &'a Reader<'a>,
    queue: &'a mut Queue,
    path: Vec<CString>,
    /// The directories that stay empty, because other volumes are mounted on them.
    covered: Vec<PathBuf>,
    /// The first path of each file with several names, by inode.
    links: HashMap<u64, Vec<CString>>,
    /// Whether the directory is among the files of the host, and not a volume.
    is_on_host: bool,
}

impl<'a> Output<'a> {
    pub(crate) fn new(reader: &'a Reader<'a>, queue: &'a mut Queue) -> Output<'a> {
        Output {
            reader,
            queue,
            path: Vec::new(),
            covered: Vec::new(),
            links: HashMap::new(),
            is_on_host: false,
        }
    }

    /// Refuses devices, and leaves out setuid bits and capabilities. A container has chosen them,
    /// and any user of the host could use them.
    pub(crate) fn on_host(self) -> Output<'a> {
        Output {
            is_on_host: true,
            ..self
        }
    }

    fn attributes(&self, node: &Node) -> io::Result<Attributes> {
        let mut attributes = attributes(&node.meta)?;
        if self.is_on_host {
            attributes.mode &= !0o6000;
            attributes
                .extended
                .retain(|(name, _)| name.to_bytes() != b"security.capability");
        }
        Ok(attributes)
    }

    /// Writes a file or a directory into the current one.
    pub(crate) fn add(&mut self, name: &OsStr, node: &Node) -> Result<()> {
        let name = text(name.as_bytes())?;
        self.path.push(name.clone());
        self.node(name, node)?;
        self.path.pop();
        Ok(())
    }

    fn is_covered(&self) -> bool {
        let names = self
            .path
            .iter()
            .map(|name| OsStr::from_bytes(name.as_bytes()));
        !self.path.is_empty()
            && self
                .covered
                .iter()
                .any(|path| path.iter().eq(names.clone()))
    }

    fn directory(&mut self, directory: &Node) -> Result<()> {
        if !self.is_covered() {
            for node in self.reader.children(directory)? {
                self.add(&node.name(), &node)?;
            }
        }
        self.queue
            .apply(Change::Leave(attributes(&directory.meta)?))
    }

    fn node(&mut self, name: CString, node: &Node) -> Result<()> {
        let special = match &node.node_type {
            NodeType::Dir => {
                self.queue.apply(Change::Enter(name))?;
                return self.directory(node);
            }
            NodeType::File => match self.links.get(&node.meta.inode) {
                Some(first) => Special::HardLink(first.clone()),
                None => return self.file(name, node),
            },
            link @ NodeType::Symlink { .. } => {
                Special::Symlink(text(link.to_link().as_os_str().as_bytes())?)
            }
            NodeType::Dev { .. } | NodeType::Chardev { .. } if self.is_on_host => {
                return Err(sys::root::device_refused().into());
            }
            NodeType::Dev { device } => Special::BlockDevice(*device),
            NodeType::Chardev { device } => Special::CharacterDevice(*device),
            NodeType::Fifo => Special::Fifo,
            NodeType::Socket => return Ok(()),
        };
        self.queue
            .apply(Change::Create(name, special, attributes(&node.meta)?))
    }

    fn file(&mut self, name: CString, node: &Node) -> Result<()> {
        if node.meta.links > 1 {
            self.links.insert(node.meta.inode, self.path.clone());
        }
        self.queue.apply(Change::Open(name, node.meta.size))?;
        let mut offset = 0;
        for batch in node.content.as_deref().unwrap_or_default().chunks(BATCH) {
            offset = self.queue.write(offset, self.reader.chunks(batch, node)?)?;
        }
        if offset != node.meta.size {
            return Err(damaged(node));
        }
        let attributes = self.attributes(node)?;
        self.queue.apply(Change::Close(attributes))
    }
}

fn damaged(node: &Node) -> Error {
    Error::damage(format!("the backup of {} is damaged", node.name))
}

fn text(bytes: &[u8]) -> io::Result<CString> {
    Ok(CString::new(bytes)?)
}

pub(crate) fn attributes(meta: &Metadata) -> io::Result<Attributes> {
    // The bits of Go's `fs.FileMode` for setuid, setgid and sticky.
    let special = [(1 << 23, 0o4000), (1 << 22, 0o2000), (1 << 20, 0o1000)];
    let mode = meta.mode.unwrap_or_default();
    let special = special
        .into_iter()
        .filter(|(go, _)| mode & go != 0)
        .map(|(_, unix)| unix);
    let nanoseconds = meta.mtime.unwrap_or_default().as_nanosecond();
    let extended = meta.extended_attributes.iter();
    let extended = extended.map(|attribute| {
        Ok((
            text(attribute.name.as_bytes())?,
            attribute.value.clone().unwrap_or_default(),
        ))
    });
    Ok(Attributes {
        mode: mode & 0o777 | special.sum::<u32>(),
        uid: meta.uid.unwrap_or_default(),
        gid: meta.gid.unwrap_or_default(),
        modified: (
            nanoseconds.div_euclid(1_000_000_000) as i64,
            nanoseconds.rem_euclid(1_000_000_000) as i64,
        ),
        extended: extended.collect::<io::Result<_>>()?,
    })
}
