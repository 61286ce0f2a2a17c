//! Lists and extracts single files of a backup.

use std::fs;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use bytes::{Buf, Bytes};
use rustic_core::repofile::{Node, NodeType};
use rustic_core::{DataId, TreeId};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use safeguards::backup::{Backup, BackupSelector, Destination, History};
use sys::error::at;
use tar::{EntryType, Header};

use crate::error::{Error, Result};
use crate::job::find;
use crate::queue::write_to;
use crate::repository::{Listing, Place, Repository};
use crate::restore::{BATCH, Output, Reader, attributes};

/// One backup, open for reading. It takes no lock: a prune beside it can make it fail, but not
/// return wrong data.
pub struct Browser {
    place: Place,
    repository: Repository,
    backup: Backup,
    root: TreeId,
}

/// A file in a backup.
#[derive(Debug)]
pub struct Entry {
    /// Its path in the volume, without a leading slash.
    pub path: PathBuf,
    /// `file`, `directory`, `link` or `special`.
    pub kind: &'static str,
    /// The length of the file in bytes.
    pub bytes: u64,
    /// Its permissions, owner and time.
    pub attributes: mirror::Attributes,
}

impl Browser {
    /// Opens a backup of the volume with this name and ID.
    ///
    /// # Errors
    /// The repository can't be read, or has no such backup.
    pub fn open(
        destination: &Destination,
        volume: &str,
        owner_id: &str,
        wanted: &BackupSelector,
    ) -> Result<Browser> {
        let place = Place::of(destination, volume)?;
        let repository = place.conclude(place.open())?;
        let listing = match &repository {
            Some(repository) => place.conclude(repository.listing())?,
            None => Listing::default(),
        };
        let (backup, snapshot) = find(&place, &listing, wanted, owner_id, &History::default())?;
        Ok(Browser {
            backup: backup.clone(),
            root: snapshot.tree,
            repository: repository.expect("a repository that has a backup exists"),
            place,
        })
    }

    /// Returns the backup.
    pub fn backup(&self) -> &Backup {
        &self.backup
    }

    /// Lists a file, or all that is below a directory. `path` is relative to the volume.
    pub fn list(&self, path: &Path) -> Result<Vec<Entry>> {
        self.with(path, |reader, node| {
            let mut entries = Vec::new();
            walk(reader, path, node, &mut |path, node| {
                entries.push(Entry {
                    path: path.to_owned(),
                    kind: match node.node_type {
                        NodeType::File => "file",
                        NodeType::Dir => "directory",
                        NodeType::Symlink { .. } => "link",
                        _ => "special",
                    },
                    bytes: node.meta.size,
                    attributes: attributes(&node.meta)?,
                });
                Ok(())
            })?;
            Ok(entries)
        })
    }

    /// Whether a path of the volume is a regular file.
    pub fn is_file(&self, path: &Path) -> Result<bool> {
        self.with(path, |_, node| Ok(node.is_file()))
    }

    /// Writes the content of a file, or a tar archive of anything else.
    pub fn dump(&self, path: &Path, output: &mut dyn Write) -> Result<()> {
        self.with(path, |reader, node| {
            if node.is_file() {
                io::copy(&mut Content::of(reader, node), output)?;
                return Ok(output.flush()?);
            }
            let mut archive = tar::Builder::new(output);
            let name = Path::new(path.file_name().unwrap_or(".".as_ref()));
            walk(reader, name, node, &mut |path, node| {
                Ok(append(&mut archive, reader, path, node)?)
            })?;
            Ok(archive.into_inner()?.flush()?)
        })
    }

    /// Creates `target` as a copy of a file or a directory. It appears whole or not at all.
    ///
    /// # Errors
    /// Also if `target` exists.
    pub fn extract(&self, path: &Path, target: &Path) -> Result<()> {
        const NAME: &str = "file";
        self.with(path, |reader, node| {
            let draft = target.with_file_name(format!(".mini-extract-{}", std::process::id()));
            fs::create_dir(&draft).map_err(at(&draft))?;
            let write = || -> Result<()> {
                write_to(&draft, |queue| {
                    let mut output = Output::new(reader, queue).on_host();
                    output.add(NAME.as_ref(), node)
                })?;
                renameat_with(CWD, draft.join(NAME), CWD, target, RenameFlags::NOREPLACE)
                    .map_err(|errno| at(target)(errno.into()).into())
            };
            let written = write();
            let removed = sys::files::remove_tree(&draft).map_err(at(&draft));
            written.and(removed.map_err(Error::from))
        })
    }

    fn with<T>(
        &self,
        path: &Path,
        work: impl FnOnce(&Reader<'_>, &Node) -> Result<T>,
    ) -> Result<T> {
        let done = Reader::new(&self.repository, self.root).and_then(|reader| {
            let node = reader.find(self.root, path)?.ok_or_else(|| {
                let id = self.backup.short_id();
                Error::Repository(format!("backup {id} has no file /{}", path.display()))
            })?;
            work(&reader, &node)
        });
        self.place.conclude(done)
    }
}

fn walk(
    reader: &Reader<'_>,
    path: &Path,
    node: &Node,
    visit: &mut dyn FnMut(&Path, &Node) -> Result<()>,
) -> Result<()> {
    visit(path, node)?;
    for child in reader.children(node)? {
        walk(reader, &path.join(child.name()), &child, visit)?;
    }
    Ok(())
}

fn append(
    archive: &mut tar::Builder<&mut dyn Write>,
    reader: &Reader<'_>,
    path: &Path,
    node: &Node,
) -> io::Result<()> {
    let attributes = attributes(&node.meta)?;
    let mut header = Header::new_gnu();
    header.set_mode(attributes.mode);
    header.set_uid(attributes.uid.into());
    header.set_gid(attributes.gid.into());
    header.set_mtime(attributes.modified.0.max(0).unsigned_abs());
    header.set_size(if node.is_file() { node.meta.size } else { 0 });
    let (kind, device) = match &node.node_type {
        NodeType::File => (EntryType::Regular, 0),
        NodeType::Dir => (EntryType::Directory, 0),
        NodeType::Fifo => (EntryType::Fifo, 0),
        NodeType::Dev { device } => (EntryType::Block, *device),
        NodeType::Chardev { device } => (EntryType::Char, *device),
        link @ NodeType::Symlink { .. } => {
            header.set_entry_type(EntryType::Symlink);
            return archive.append_link(&mut header, path, link.to_link());
        }
        NodeType::Socket => return Ok(()),
    };
    header.set_entry_type(kind);
    header.set_device_major(rustix::fs::major(device))?;
    header.set_device_minor(rustix::fs::minor(device))?;
    archive.append_data(&mut header, path, Content::of(reader, node))
}

/// The bytes of a file.
struct Content<'a> {
    reader: &'a Reader<'a>,
    node: &'a Node,
    batches: std::slice::Chunks<'a, DataId>,
    /// The chunks that were fetched and not read yet, the next one last.
    chunks: Vec<Bytes>,
}

impl<'a> Content<'a> {
    fn of(reader: &'a Reader<'a>, node: &'a Node) -> Content<'a> {
        Content {
            reader,
            node,
            batches: node.content.as_deref().unwrap_or_default().chunks(BATCH),
            chunks: Vec::new(),
        }
    }
}

impl Read for Content<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            match self.chunks.last_mut() {
                Some(chunk) if chunk.has_remaining() => return chunk.reader().read(buffer),
                Some(_) => drop(self.chunks.pop()),
                None => {
                    let Some(batch) = self.batches.next() else {
                        return Ok(0);
                    };
                    let chunks = self.reader.chunks(batch, self.node);
                    self.chunks = chunks.map_err(io::Error::other)?;
                    self.chunks.reverse();
                }
            }
        }
    }
}
