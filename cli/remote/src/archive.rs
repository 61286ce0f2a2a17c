//! Writes trees of files as tar archives, and as the images that carry them to a cluster's nodes.

use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::path::Path;

use serde_json::json;
use sha2::{Digest, Sha256};
use sys::error::at;
use tar::{Builder, EntryType, Header};

use crate::tree::{self, Content, Entry, Listing};

/// How the names begin that mean "deleted" in a layer (OCI image specification, "Whiteouts").
const WHITEOUT_PREFIX: &str = ".wh.";

/// Writes the tree at `root` as a tar archive, in which it is called `name`. With an empty name,
/// the archive has only the content of a directory.
///
/// # Errors
/// A file differs from its listing, or I/O errors.
pub fn write_tree(root: &Path, listing: &Listing, name: &Path, out: impl Write) -> io::Result<()> {
    let mut archive = Builder::new(out);
    append_tree(&mut archive, root, listing, name)?;
    archive.finish()
}

/// Writes the image that carries the tree at `root`, in the format of `docker save`. A tree that is
/// a single file gets `file_name`. Returns the archive, ready to be read, and the ID of the image.
///
/// # Errors
/// As [`write_tree`], or a name that an image can't have.
pub fn write_image(
    root: &Path,
    listing: &Listing,
    file_name: Option<&str>,
) -> io::Result<(File, String)> {
    let names = listing.keys().filter_map(|path| path.file_name()?.to_str());
    if let Some(name) = names
        .chain(file_name)
        .find(|name| name.starts_with(WHITEOUT_PREFIX))
    {
        return Err(io::Error::other(format!(
            "a name that begins with {WHITEOUT_PREFIX} can't be sent to a cluster; rename {name}"
        )));
    }
    let mut archive = Builder::new(tempfile::tempfile()?);

    let mut layer_header = header(EntryType::Regular, 0o644);
    let mut entry = archive.append_writer(&mut layer_header, "layer.tar")?;
    let mut hashed = Hashed::new(io::BufWriter::new(&mut entry));
    write_layer(root, listing, file_name, &mut hashed)?;
    hashed.flush()?;
    let diff_id = hashed.finish();
    entry.finish()?;

    // No process runs from it, so its platform doesn't matter.
    let config = json!({
        "architecture": "amd64",
        "os": "linux",
        "config": {},
        "rootfs": {"type": "layers", "diff_ids": [format!("sha256:{diff_id}")]},
    });
    let config = config.to_string();
    let manifest = json!([{"Config": "config.json", "Layers": ["layer.tar"]}]).to_string();
    for (name, text) in [("config.json", &config), ("manifest.json", &manifest)] {
        let mut header = header(EntryType::Regular, 0o644);
        header.set_size(text.len() as u64);
        archive.append_data(&mut header, name, text.as_bytes())?;
    }
    let mut file = archive.into_inner()?;
    file.rewind()?;
    let id = tree::checksum(config.as_bytes(), io::sink())?;
    Ok((file, format!("sha256:{id}")))
}

fn write_layer(
    root: &Path,
    listing: &Listing,
    file_name: Option<&str>,
    out: impl Write,
) -> io::Result<()> {
    let mut layer = Builder::new(out);
    let mut name = Path::new(spec::PROJECT_FILES_DIRECTORY).to_owned();
    if let Some(file_name) = file_name {
        layer.append_data(&mut header(EntryType::Directory, 0o755), &name, io::empty())?;
        name.push(file_name);
    }
    append_tree(&mut layer, root, listing, &name)?;
    layer.finish()
}

fn append_tree(
    archive: &mut Builder<impl Write>,
    root: &Path,
    listing: &Listing,
    name: &Path,
) -> io::Result<()> {
    for (relative, entry) in listing {
        let path = tree::below(name, relative);
        if !path.as_os_str().is_empty() {
            let open = || tree::open(root, relative);
            append(archive, &path, entry, open).map_err(at(&tree::below(root, relative)))?;
        }
    }
    Ok(())
}

fn append(
    archive: &mut Builder<impl Write>,
    path: &Path,
    entry: &Entry,
    open: impl FnOnce() -> io::Result<File>,
) -> io::Result<()> {
    let mut header = header(EntryType::Regular, entry.mode);
    header.set_uid(entry.owner.0.into());
    header.set_gid(entry.owner.1.into());
    header.set_mtime(entry.modified);
    match &entry.content {
        Content::Directory => {
            header.set_entry_type(EntryType::Directory);
            archive.append_data(&mut header, path, io::empty())
        }
        Content::Link(target) => {
            header.set_entry_type(EntryType::Symlink);
            archive.append_link(&mut header, path, target)
        }
        Content::File(checksum) => {
            let file = open()?;
            let size = file.metadata()?.len();
            header.set_size(size);
            let mut content = Hashed::new(file.take(size));
            archive.append_data(&mut header, path, &mut content)?;
            if content.inner.limit() > 0 || content.finish() != *checksum {
                return Err(io::Error::other(
                    "it has changed while it was sent; try again",
                ));
            }
            Ok(())
        }
    }
}

/// Returns the header of an empty entry that belongs to root.
fn header(kind: EntryType, mode: u32) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(mode);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(0);
    header.set_size(0);
    header
}

/// A reader or writer that computes the SHA-256 of all that passes.
struct Hashed<T> {
    inner: T,
    hash: Sha256,
}

impl<T> Hashed<T> {
    fn new(inner: T) -> Self {
        let hash = Sha256::new();
        Hashed { inner, hash }
    }

    fn finish(self) -> String {
        tree::hexadecimal(self.hash)
    }
}

impl<T: Read> Read for Hashed<T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.inner.read(buffer)?;
        self.hash.update(&buffer[..length]);
        Ok(length)
    }
}

impl<T: Write> Write for Hashed<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = self.inner.write(bytes)?;
        self.hash.update(&bytes[..length]);
        Ok(length)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_file_that_changes_after_its_listing_is_not_sent() {
        let root = tempfile::tempdir().unwrap();
        let page = root.path().join("index.html");
        fs::write(&page, "one").unwrap();
        let listing = tree::list(root.path(), true, |_, _| true).unwrap();
        let (_, id) = write_image(root.path(), &listing, None).unwrap();
        assert_eq!(write_image(root.path(), &listing, None).unwrap().1, id);

        fs::write(&page, "two").unwrap();
        let error = write_image(root.path(), &listing, None).unwrap_err();
        assert!(error.to_string().contains("has changed"), "{error}");
    }

    #[test]
    fn a_name_that_a_layer_would_lose_is_refused() {
        let root = tempfile::tempdir().unwrap();
        fs::write(root.path().join(".wh.page"), "").unwrap();
        let listing = tree::list(root.path(), true, |_, _| true).unwrap();
        let error = write_image(root.path(), &listing, None).unwrap_err();
        assert!(error.to_string().contains("rename .wh.page"), "{error}");
    }
}
