//! Lists and prunes the build cache.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use engine::Engine;
use images::{Digest, GcOptions};
use spec::disk::CacheLimits;
use sys::files::{self, if_there};
use sys::lock::{self, Lock};

use crate::cache::Cache;
use crate::error::{Error, Result};

const IN_USE: &str = "a running build";

/// Something in the build cache.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CacheItem {
    /// The ID of the item, in hexadecimal.
    pub id: String,
    /// The part of the cache that it belongs to.
    pub kind: CacheKind,
    /// The instruction of a step, the ID of a cache mount, or the name of a context.
    pub description: String,
    /// Bytes of its files.
    pub size: u64,
    /// When a build used it last.
    pub last_used: SystemTime,
    /// What else needs its files, such as `image web:latest`.
    pub used_by: Vec<String>,
}

/// The kinds of items in the build cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CacheKind {
    /// The layer of a step.
    Step,
    /// The directory of `RUN --mount=type=cache`.
    Mount,
    /// The copy of a client's context.
    Context,
}

impl CacheKind {
    /// BuildKit's name for it.
    pub fn record_type(self) -> &'static str {
        match self {
            CacheKind::Step => "regular",
            CacheKind::Mount => "exec.cachemount",
            CacheKind::Context => "source.local",
        }
    }
}

/// What to remove from the build cache.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PruneSpec {
    /// Whether to also forget steps whose layers are part of an image. That frees no space.
    pub all: bool,
    /// Keep what was used after this.
    pub until: Option<SystemTime>,
    /// Keep the most recently used items, up to this many bytes.
    pub keep_storage: u64,
}

/// What was removed from the build cache.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PruneReport {
    /// The items that were removed.
    pub removed: Vec<CacheItem>,
    /// What was kept, and why.
    pub kept: Vec<(CacheItem, String)>,
    /// Bytes that were freed.
    pub space: u64,
}

/// Everything in the build cache, the most recently used first.
///
/// # Errors
/// I/O errors.
pub fn cache_usage(engine: &Engine) -> Result<Vec<CacheItem>> {
    let mut items = Vec::new();
    for entry in engine.images().store()?.cached_steps()? {
        items.push(CacheItem {
            id: entry.key.hex(),
            kind: CacheKind::Step,
            description: entry.step.instruction,
            size: entry.step.layer.size + entry.step.layer.blob_size,
            last_used: entry.last_used,
            used_by: entry.used_by,
        });
    }
    let cache = Cache::open(engine)?;
    for kind in [CacheKind::Mount, CacheKind::Context] {
        for (name, path, last_used) in files_in(&place(&cache, kind))? {
            let is_used = lock::is_held(&path).map_err(Error::io("lock", &path))?;
            items.push(CacheItem {
                id: name,
                kind,
                description: fs::read_to_string(path.join("id")).unwrap_or_default(),
                size: engine::size_of_tree(&path),
                last_used,
                used_by: is_used.then(|| IN_USE.to_owned()).into_iter().collect(),
            });
        }
    }
    items.sort_by(|a, b| (b.last_used, &a.id).cmp(&(a.last_used, &b.id)));
    Ok(items)
}

/// Removes the unused build cache that is too old, and more while the disk is short of room.
/// Returns the bytes that were freed. Measuring the cache takes long, so with enough room that is
/// only done if it `is_due`.
pub fn trim_cache(engine: &Engine, limits: CacheLimits, is_due: bool) -> Result<u64> {
    let mut missing = engine.images().missing_space(limits)?;
    if missing == 0 && !is_due {
        return Ok(0);
    }
    let oldest = limits.oldest(SystemTime::now());
    let mut until = None;
    let oldest_first = cache_usage(engine)?.into_iter().rev();
    for item in oldest_first.filter(|item| item.used_by.is_empty()) {
        if missing > 0 || item.last_used < oldest {
            missing = missing.saturating_sub(item.size);
            until = Some(item.last_used);
        }
    }
    if until.is_none() {
        return Ok(0);
    }
    let spec = PruneSpec {
        until,
        ..PruneSpec::default()
    };
    Ok(prune(engine, &spec)?.space)
}

/// Removes items from the build cache. Running builds keep what they use.
///
/// # Errors
/// I/O errors.
pub fn prune(engine: &Engine, spec: &PruneSpec) -> Result<PruneReport> {
    let store = engine.images().store()?;
    let cache = Cache::open(engine)?;
    let mut report = PruneReport::default();
    let mut room = spec.keep_storage;
    for item in cache_usage(engine)? {
        let mut reason = reason_to_keep(&item, spec, &mut room);
        match item.kind {
            _ if reason.is_some() => {}
            CacheKind::Step => {
                let key = format!("sha256:{}", item.id).parse::<Digest>();
                key.map_or(Ok(()), |key| store.forget_step(&key))?;
            }
            kind => {
                if remove_mount(engine, &place(&cache, kind).join(&item.id))? {
                    report.space += item.size
                } else {
                    reason = Some(format!("used by {IN_USE}"))
                }
            }
        }
        match reason {
            Some(reason) => report.kept.push((item, reason)),
            None => report.removed.push(item),
        }
    }
    for (name, path, written) in files_in(&cache.checksums())? {
        // A name with a dot is a draft, which a running build may be about to publish.
        let is_being_written = name.starts_with('.') && lock::is_held(&path).unwrap_or(true);
        if !is_being_written && spec.until.is_none_or(|until| written <= until) {
            files::remove(&path).map_err(Error::io("remove", &path))?;
        }
    }
    report.space += store.gc(&GcOptions::default())?.freed();
    Ok(report)
}

/// Where the directories of a kind are.
fn place(cache: &Cache, kind: CacheKind) -> PathBuf {
    match kind {
        CacheKind::Context => cache.contexts(),
        _ => cache.mounts(),
    }
}

/// `room` is how many bytes may still be kept.
fn reason_to_keep(item: &CacheItem, spec: &PruneSpec, room: &mut u64) -> Option<String> {
    let mut users = item.used_by.iter();
    if let Some(user) = users.find(|user| !spec.all || *user == IN_USE) {
        return Some(format!("used by {user}"));
    }
    let is_recent = spec.until.is_some_and(|until| item.last_used > until);
    let fits = *room > 0 && item.size <= *room;
    // Older items don't fill the gap that a large one leaves: they are of little use without it.
    *room = room.saturating_sub(item.size);
    match (is_recent, fits) {
        (true, _) => Some("used recently".to_owned()),
        (_, true) => Some("within the storage to keep".to_owned()),
        _ => None,
    }
}

/// Returns false if a build has just locked it.
fn remove_mount(engine: &Engine, path: &Path) -> Result<bool> {
    let Some(directory) = if_there(File::open(path)).map_err(Error::io("open", path))? else {
        return Ok(true);
    };
    let lock = Lock::attempt(directory).map_err(Error::io("lock", path))?;
    if lock.is_some() {
        // It loses its name at once, and is deleted with the workspace.
        let workspace = engine.build_workspace()?;
        if_there(fs::rename(path, workspace.directory().join("cache")))
            .map_err(Error::io("remove", path))?;
    }
    Ok(lock.is_some())
}

/// The name, path and modification time of each entry.
fn files_in(directory: &Path) -> Result<Vec<(String, PathBuf, SystemTime)>> {
    let names = files::names(directory).map_err(Error::io("list", directory))?;
    let describe = |name: String| {
        let path = directory.join(&name);
        let modified = path.metadata().ok()?.modified().ok()?;
        Some((name, path, modified))
    };
    Ok(names.into_iter().filter_map(describe).collect())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn items_are_kept_for_a_reason() {
        let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        let check = |used_by: &[&str], spec: PruneSpec, expected: Option<&str>| {
            let item = CacheItem {
                id: "1".to_owned(),
                kind: CacheKind::Step,
                description: "RUN make".to_owned(),
                size: 100,
                last_used: at(50),
                used_by: used_by.iter().map(ToString::to_string).collect(),
            };
            let reason = reason_to_keep(&item, &spec, &mut spec.keep_storage.clone());
            assert_eq!(reason.as_deref(), expected, "{spec:?}");
        };
        let spec = |all, until: Option<u64>, keep_storage| PruneSpec {
            all,
            until: until.map(at),
            keep_storage,
        };
        check(&[], spec(false, None, 0), None);
        check(&["image a"], spec(false, None, 0), Some("used by image a"));
        check(&["image a"], spec(true, None, 0), None);
        check(
            &["image a", IN_USE],
            spec(true, None, 0),
            Some("used by a running build"),
        );
        check(&[], spec(false, Some(40), 0), Some("used recently"));
        check(&[], spec(false, Some(60), 99), None);
        check(
            &[],
            spec(false, None, 100),
            Some("within the storage to keep"),
        );
    }
}
