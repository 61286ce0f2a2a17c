//! Writes the files of a backup to an empty directory.

use std::collections::HashMap;
use std::ffi::CString;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use bytes::Bytes;
use mirror::{Attributes, BLOCK, Change, Sink, Special, Writer};
use rustic_core::repofile::{BlobType, Metadata, Node, NodeType, SnapshotFile};
use rustic_core::{DataId, IndexedFullStatus, Repository};

use crate::repository::Error;

/// How many chunks are downloaded at once, and how many are in memory.
const DOWNLOADS: usize = 16;
const BATCH: usize = 128;

pub(crate) fn restore(
    repository: &Repository<IndexedFullStatus>,
    snapshot: &SnapshotFile,
    target: &Path,
) -> Result<(), Error> {
    let mut restore = Restore {
        repository,
        writer: Writer::new(target)?,
        path: Vec::new(),
        links: HashMap::new(),
    };
    restore.directory(&repository.node_from_path(snapshot.tree, Path::new("_data"))?)?;
    Ok(restore.writer.sync()?)
}

struct Restore<'a> {
    repository: &'a Repository<IndexedFullStatus>,
    writer: Writer,
    path: Vec<CString>,
    /// By inode: the first path of a file with several names.
    links: HashMap<u64, Vec<CString>>,
}

impl Restore<'_> {
    fn directory(&mut self, directory: &Node) -> Result<(), Error> {
        let tree = directory.subtree.ok_or_else(|| damaged(directory))?;
        for node in self.repository.get_tree(&tree)?.nodes {
            let name = text(node.name().as_bytes())?;
            self.path.push(name.clone());
            self.node(name, &node)?;
            self.path.pop();
        }
        Ok(self
            .writer
            .apply(&Change::Leave(attributes(&directory.meta)?))?)
    }

    fn node(&mut self, name: CString, node: &Node) -> Result<(), Error> {
        let special = match &node.node_type {
            NodeType::Dir => {
                self.writer.apply(&Change::Enter(name))?;
                return self.directory(node);
            }
            NodeType::File => match self.links.get(&node.meta.inode) {
                Some(first) => Special::HardLink(first.clone()),
                None => return self.file(name, node),
            },
            link @ NodeType::Symlink { .. } => {
                Special::Symlink(text(link.to_link().as_os_str().as_bytes())?)
            }
            NodeType::Dev { device } => Special::BlockDevice(*device),
            NodeType::Chardev { device } => Special::CharacterDevice(*device),
            NodeType::Fifo => Special::Fifo,
            NodeType::Socket => return Ok(()),
        };
        Ok(self
            .writer
            .apply(&Change::Create(name, special, attributes(&node.meta)?))?)
    }

    fn file(&mut self, name: CString, node: &Node) -> Result<(), Error> {
        if node.meta.links > 1 {
            self.links.insert(node.meta.inode, self.path.clone());
        }
        self.writer.apply(&Change::Open(name, node.meta.size))?;
        let mut offset = 0;
        for batch in node.content.as_deref().unwrap_or_default().chunks(BATCH) {
            // A hole is a long run of the same chunk.
            let runs = batch.chunk_by(DataId::eq);
            let chunks =
                sys::parallel::at_most(DOWNLOADS, runs.clone(), |run| self.chunk(run[0], node));
            for (run, chunk) in runs.zip(chunks) {
                let chunk = chunk?;
                for block in run.iter().flat_map(|_| chunk.chunks(BLOCK)) {
                    if *block != [0; BLOCK][..block.len()] {
                        self.writer.apply(&Change::Write(offset, block))?;
                    }
                    offset += block.len() as u64;
                }
            }
        }
        if offset != node.meta.size {
            return Err(damaged(node));
        }
        Ok(self.writer.apply(&Change::Close(attributes(&node.meta)?))?)
    }

    fn chunk(&self, id: DataId, node: &Node) -> Result<Bytes, Error> {
        let chunk = self.repository.cat_blob(BlobType::Data, &id.to_hex())?;
        match id.blob_matches_reader(chunk.len() as u64, &mut &*chunk) {
            true => Ok(chunk),
            false => Err(damaged(node)),
        }
    }
}

fn damaged(node: &Node) -> Error {
    Error::Repository(format!(
        "the backup of {} is damaged; try an earlier one",
        node.name
    ))
}

fn text(bytes: &[u8]) -> io::Result<CString> {
    Ok(CString::new(bytes)?)
}

fn attributes(meta: &Metadata) -> io::Result<Attributes> {
    // The bits of Go's `fs.FileMode` for setuid, setgid and sticky.
    let special = [(1 << 23, 0o4000), (1 << 22, 0o2000), (1 << 20, 0o1000)];
    let mode = meta.mode.unwrap_or_default();
    let special = special
        .into_iter()
        .filter(|(go, _)| mode & go != 0)
        .map(|(_, unix)| unix);
    let nanoseconds = meta.mtime.unwrap_or_default().as_nanosecond();
    let extended = meta.extended_attributes.iter();
    let extended = extended.map(|it| {
        Ok((
            text(it.name.as_bytes())?,
            it.value.clone().unwrap_or_default(),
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
