//! Recognises the patterns of [`Hints`] in the requests of a site. Times are those of
//! [`clock`](crate::clock).

use std::hash::{BuildHasher, RandomState};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use diagnosis::hints::Hints;

/// How long a pattern is reported after it was last seen.
const REPORTED_MS: u64 = 30 * 60_000;
/// How many served files are remembered. A file may take the place of another one.
const FILES: usize = 2048;

/// What a site remembers of its requests.
#[derive(Debug, Default)]
pub(crate) struct Patterns {
    served: OnceLock<Box<[ServedFile]>>,
    hasher: RandomState,
    lost_files_until: AtomicU64,
    lost_sessions_until: AtomicU64,
    /// Held while the same task is asked for a file again and again.
    pub(crate) search_turn: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct ServedFile {
    path_hash: AtomicU64,
    /// The version that has served it last.
    version: AtomicU64,
}

impl Patterns {
    pub(crate) fn file_served(&self, path: &str, version: u64) {
        let hash = self.hasher.hash_one(path);
        let file = self.place_of(hash);
        file.path_hash.store(hash, Relaxed);
        file.version.store(version, Relaxed);
    }

    /// Whether this version has served a file, and has not lacked it since.
    pub(crate) fn has_served(&self, path: &str, version: u64) -> bool {
        let hash = self.hasher.hash_one(path);
        let file = self.place_of(hash);
        file.path_hash.load(Relaxed) == hash && file.version.load(Relaxed) == version
    }

    /// Notes a file that no task has, and returns whether it is lost: another version once had it.
    /// So invented paths don't count.
    pub(crate) fn file_missed(&self, path: &str, version: u64, now: u64) -> bool {
        let hash = self.hasher.hash_one(path);
        let file = self.place_of(hash);
        if file.path_hash.load(Relaxed) != hash {
            return false;
        }
        if file.version.load(Relaxed) == version {
            file.path_hash.store(0, Relaxed);
            return false;
        }

        self.lost_files_until.store(now + REPORTED_MS, Relaxed);
        true
    }

    pub(crate) fn session_refused(&self, now: u64) {
        self.lost_sessions_until.store(now + REPORTED_MS, Relaxed);
    }

    pub(crate) fn hints(&self, now: u64) -> Hints {
        Hints {
            lost_files: now < self.lost_files_until.load(Relaxed),
            lost_sessions: now < self.lost_sessions_until.load(Relaxed),
        }
    }

    fn place_of(&self, hash: u64) -> &ServedFile {
        let empty = || (0..FILES).map(|_| ServedFile::default()).collect();
        &self.served.get_or_init(empty)[hash as usize % FILES]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_that_another_version_has_served_is_lost() {
        let patterns = Patterns::default();
        patterns.file_served("/main.js", 1);
        patterns.file_missed("/invented.js", 2, 0);
        patterns.file_missed("/main.js", 1, 0);
        assert!(!patterns.hints(1).lost_files);

        assert!(!patterns.has_served("/main.js", 1));
        patterns.file_served("/main.js", 1);
        patterns.file_missed("/main.js", 2, 0);
        assert!(patterns.hints(1).lost_files);
        assert!(!patterns.hints(REPORTED_MS).lost_files);
    }
}
