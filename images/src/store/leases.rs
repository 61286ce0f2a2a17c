//! Leases protect the content of a running pull from garbage collection, until the image has its
//! name.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::path::PathBuf;

use super::staging::{is_locked, unique_name};
use super::{Store, StoreError, StoreLock, StoreResult, names_in, remove_file};
use crate::digest::Digest;

/// Protects blobs and layers from garbage collection until it is dropped or the process dies.
#[derive(Debug)]
pub struct Lease {
    store: Store,
    path: PathBuf,
    /// Locked while the holder is alive.
    file: File,
}

impl Store {
    /// Creates a lease. `purpose` is one line for people.
    ///
    /// # Errors
    /// I/O errors.
    pub fn lease(&self, purpose: &str) -> StoreResult<Lease> {
        let path = self.root.join("leases").join(unique_name());
        let locked = self.lock()?;
        let mut file = File::options()
            .create_new(true)
            .append(true)
            .open(&path)
            .map_err(StoreError::io("create", &path))?;
        file.lock().map_err(StoreError::io("lock", &path))?;
        writeln!(file, "{}", purpose.replace('\n', " ")).map_err(StoreError::io("write", &path))?;
        drop(locked);
        Ok(Lease {
            store: self.clone(),
            path,
            file,
        })
    }

    /// The content of active leases: digests of blobs and chain IDs, with the lease's purpose.
    pub(crate) fn leased(&self, _locked: &StoreLock) -> StoreResult<BTreeMap<String, String>> {
        let mut held = BTreeMap::new();
        for name in names_in(&self.root.join("leases"))? {
            let path = self.root.join("leases").join(name);
            if !is_locked(&path) {
                continue;
            }
            let text = match std::fs::read_to_string(&path) {
                Ok(text) => text,
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => continue,
                Err(error) => return Err(StoreError::io("read", &path)(error)),
            };
            let mut lines = text.lines();
            let purpose = lines.next().unwrap_or_default();
            for digest in lines {
                held.insert(digest.to_owned(), purpose.to_owned());
            }
        }
        Ok(held)
    }

    /// Removes the leases of dead processes.
    pub(super) fn sweep_leases(&self) -> StoreResult<()> {
        if names_in(&self.root.join("leases"))?.is_empty() {
            return Ok(());
        }
        let _locked = self.lock()?;
        for name in names_in(&self.root.join("leases"))? {
            let path = self.root.join("leases").join(name);
            if !is_locked(&path) {
                remove_file(&path)?;
            }
        }
        Ok(())
    }
}

impl Lease {
    pub(crate) fn store(&self) -> &Store {
        &self.store
    }

    /// Adds digests of blobs and chain IDs of layers. Whatever the store has of them after this
    /// call is kept.
    ///
    /// # Errors
    /// I/O errors.
    pub fn add<'d>(&self, digests: impl IntoIterator<Item = &'d Digest>) -> StoreResult<()> {
        let lines: String = digests
            .into_iter()
            .map(|digest| format!("{digest}\n"))
            .collect();
        // Under the store's lock, so that a garbage collection sees all lines, or has finished
        // before.
        let _locked = self.store.lock()?;
        (&self.file)
            .write_all(lines.as_bytes())
            .map_err(StoreError::io("write", &self.path))
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        // Best effort: an unlocked lease has no effect, and is removed when the store is opened.
        let _ = remove_file(&self.path);
    }
}
