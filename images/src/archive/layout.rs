//! OCI image layouts outside the store (image-spec, image-layout.md).

use std::fmt::{self, Debug, Display};
use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use serde_json::{Value, json};
use sys::files::{Draft, Durable, if_there};
use sys::lock::Lock;

use super::format::{CONTAINERD_NAME, OCI_INDEX_FILE, OCI_NAME, blob_file};
use crate::artifact::Artifact;
use crate::digest::Digest;
use crate::error::Result;
use crate::manifest::{Blob, oci_index};
use crate::reference::Reference;
use crate::store::{Store, StoreError, hash_file};

/// One entry of an image layout, and the blobs of that layout.
pub trait Layout: Debug + Display + Send + Sync {
    /// The manifest or index that the entry refers to.
    fn root(&self) -> io::Result<Digest>;
    /// Opens a blob. The caller checks its digest.
    fn open(&self, digest: &Digest) -> io::Result<Box<dyn Read>>;
    /// Adds a blob, unless it is there.
    fn put(&self, blob: &Blob, content: File) -> io::Result<()>;
    /// Lets the entry refer to `root`; or, if there are `names`, an entry for each.
    fn set_root(&self, root: &Blob, names: &[Reference]) -> io::Result<()>;
}

/// A layout in a directory of this host.
#[derive(Debug)]
pub struct LayoutDirectory {
    /// The directory.
    pub path: PathBuf,
    /// A tag or a digest; `None` is `latest`, or the only entry.
    pub entry: Option<String>,
}

impl Artifact {
    /// Copies it to a layout. The entry changes when all blobs are there.
    ///
    /// # Errors
    /// I/O errors.
    pub fn copy_to(&self, store: &Store, layout: &dyn Layout, names: &[Reference]) -> Result<()> {
        let failed = |source| StoreError::Io {
            operation: "write to",
            object: layout.to_string(),
            source,
        };
        for blob in self.blobs() {
            layout
                .put(&blob, store.existing_blob(&blob.digest)?)
                .map_err(failed)?;
        }
        Ok(layout.set_root(&self.root, names).map_err(failed)?)
    }
}

impl LayoutDirectory {
    fn tag(&self) -> &str {
        self.entry.as_deref().unwrap_or("latest")
    }

    /// The index, and its entries.
    fn index(&self) -> io::Result<(Value, Vec<Value>)> {
        let index: Value =
            serde_json::from_slice(&fs::read(self.path.join(OCI_INDEX_FILE))?).unwrap_or_default();
        match index["manifests"].as_array().cloned() {
            Some(entries) => Ok((index, entries)),
            None => Err(io::Error::other(format!(
                "its {OCI_INDEX_FILE} is not an index of images"
            ))),
        }
    }

    fn write(&self, name: &str, mut content: impl Read) -> io::Result<()> {
        let mut draft = Draft::new(&self.path.join(name))?;
        io::copy(&mut content, &mut *draft)?;
        draft.set_permissions(Permissions::from_mode(0o644))?;
        draft.publish(Durable::Yes)
    }
}

impl Layout for LayoutDirectory {
    fn root(&self) -> io::Result<Digest> {
        if let Ok(digest) = self.tag().parse() {
            return Ok(digest);
        }
        let (_, entries) = self.index()?;
        let found = match &entries[..] {
            [only] if self.entry.is_none() => Some(only),
            _ => entries
                .iter()
                .rfind(|entry| entry["annotations"][OCI_NAME] == self.tag()),
        };
        let found =
            found.ok_or_else(|| io::Error::other(format!("it has no tag {}", self.tag())))?;
        Ok(serde_json::from_value(found["digest"].clone())?)
    }

    fn open(&self, digest: &Digest) -> io::Result<Box<dyn Read>> {
        Ok(Box::new(File::open(self.path.join(blob_file(digest)))?))
    }

    fn put(&self, blob: &Blob, content: File) -> io::Result<()> {
        let name = blob_file(&blob.digest);
        if hash_file(&self.path.join(&name)).is_ok_and(|digest| digest == blob.digest.to_string()) {
            return Ok(());
        }
        fs::create_dir_all(self.path.join("blobs/sha256"))?;
        self.write(&name, content)
    }

    fn set_root(&self, root: &Blob, names: &[Reference]) -> io::Result<()> {
        let _lock = Lock::wait(File::open(&self.path)?)?;
        let empty = (json!(oci_index(Vec::new())), Vec::new());
        let (mut index, mut entries) = if_there(self.index())?.unwrap_or(empty);
        let named = names
            .iter()
            .map(|name| json!({OCI_NAME: name.tag(), CONTAINERD_NAME: name.canonical()}));
        for annotations in named.chain(names.is_empty().then(|| json!({OCI_NAME: self.tag()}))) {
            entries.retain(|entry| {
                [OCI_NAME, CONTAINERD_NAME]
                    .iter()
                    .any(|key| entry["annotations"][key] != annotations[key])
            });
            let mut entry = json!(root);
            entry["annotations"] = annotations;
            entries.push(entry);
        }
        index["manifests"] = json!(entries);
        self.write("oci-layout", &br#"{"imageLayoutVersion":"1.0.0"}"#[..])?;
        self.write(OCI_INDEX_FILE, index.to_string().as_bytes())
    }
}

impl Display for LayoutDirectory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.path.display())
    }
}
