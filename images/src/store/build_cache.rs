//! The steps of the build cache: `steps/KEY.json`. Each keeps its layer, and those below it, from
//! garbage collection.

use std::fs::{self, File};
use std::path::PathBuf;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use sys::files::{Durable, replace};

use super::records::{Layer, read_json};
use super::{Lease, Store, StoreError, StoreResult, names_in, remove_file, to_json};
use crate::digest::Digest;

/// The reason that garbage collection gives for keeping the layer of a step.
pub(crate) const BUILD_CACHE: &str = "build cache";

/// The result of a build step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CachedStep {
    /// The layer that it made.
    pub layer: Layer,
    /// When it ran (RFC 3339).
    pub created: String,
    /// Its instruction, for people.
    pub instruction: String,
}

/// A step in a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CacheEntry {
    /// The key that the builder chose.
    pub key: Digest,
    /// The result of the step.
    pub step: CachedStep,
    /// When it was added or last found.
    pub last_used: SystemTime,
    /// What else keeps its layer: images, containers and leases.
    pub used_by: Vec<String>,
}

impl Store {
    /// Finds a step, and adds its layer to the lease. A damaged record counts as missing.
    ///
    /// # Errors
    /// I/O errors.
    pub fn cached_step(&self, key: &Digest, lease: &Lease) -> StoreResult<Option<CachedStep>> {
        let path = self.step_path(key);
        let Ok(Some(step)) = read_json::<CachedStep>(&path) else {
            return Ok(None);
        };
        if !lease.keep(std::slice::from_ref(&step.layer))? {
            return Ok(None);
        }
        // It may have been pruned just now; the lease keeps the layer anyway.
        let _ = File::open(&path).and_then(|file| file.set_modified(SystemTime::now()));
        Ok(Some(step))
    }

    /// Adds or replaces a step. Its layer must be in a lease.
    ///
    /// # Errors
    /// I/O errors.
    pub fn cache_step(&self, key: &Digest, step: &CachedStep) -> StoreResult<()> {
        let path = self.step_path(key);
        let content = to_json(step)?;
        let _locked = self.lock()?;
        fs::create_dir_all(self.root.join("steps"))
            .and_then(|()| replace(&path, &content, Durable::No))
            .map_err(StoreError::io("write", &path))
    }

    /// Removes a step. The next garbage collection deletes its layer, if nothing else uses it.
    ///
    /// # Errors
    /// I/O errors.
    pub fn forget_step(&self, key: &Digest) -> StoreResult<()> {
        remove_file(&self.step_path(key))
    }

    /// Lists all steps of the build cache, sorted by key.
    ///
    /// # Errors
    /// I/O errors.
    pub fn cached_steps(&self) -> StoreResult<Vec<CacheEntry>> {
        let reachable = self.reachable(&self.lock()?)?;
        let describe = |(key, step): (Digest, CachedStep)| {
            let last_used = self.step_path(&key).metadata().ok()?.modified().ok()?;
            let mut used_by = reachable.layers.get(&step.layer.chain_id)?.clone();
            used_by.retain(|user| user != BUILD_CACHE);
            Some(CacheEntry {
                key,
                step,
                last_used,
                used_by,
            })
        };
        Ok(self.steps()?.into_iter().filter_map(describe).collect())
    }

    /// Reads all records, without damaged ones.
    pub(crate) fn steps(&self) -> StoreResult<Vec<(Digest, CachedStep)>> {
        let read = |name: String| {
            let key = format!("sha256:{}", name.strip_suffix(".json")?)
                .parse()
                .ok()?;
            let step = read_json(&self.step_path(&key)).ok()??;
            Some((key, step))
        };
        let names = names_in(&self.root.join("steps"))?;
        Ok(names.into_iter().filter_map(read).collect())
    }

    fn step_path(&self, key: &Digest) -> PathBuf {
        self.root.join(format!("steps/{}.json", key.hex()))
    }
}
