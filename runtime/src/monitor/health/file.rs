//! The file with the health status and the results of the last probes.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::{Health, Status};

/// How many results are kept.
const MAX_RESULTS: usize = 5;

/// The file's content.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Results {
    status: Status,
    failing_streak: u32,
    /// Whether any probe of this run has succeeded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    was_healthy: bool,
    /// The results of the last probes, the oldest first.
    log: Vec<Entry>,
}

/// The result of a probe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    /// RFC 3339, like `end`.
    pub(super) start: String,
    pub(super) end: String,
    /// The program's exit code, or 128 plus the signal; -1 if it was not executed or timed out.
    pub(super) exit_code: i32,
    pub(super) output: String,
}

/// Creates the file without results.
pub(super) fn begin(path: &Path) -> io::Result<()> {
    replace(path, Health::UNKNOWN, false, Vec::new())
}

/// Adds a result, and removes the oldest if there are too many.
pub(super) fn add(path: &Path, health: Health, entry: Entry) -> io::Result<()> {
    let (was_healthy, mut log) = fs::read(path)
        .ok()
        .and_then(|text| serde_json::from_slice::<Results>(&text).ok())
        .map(|results| (results.was_healthy, results.log))
        .unwrap_or_default();
    log.push(entry);
    log.drain(..log.len().saturating_sub(MAX_RESULTS));
    replace(path, health, was_healthy, log)
}

/// Replaces the file atomically.
fn replace(path: &Path, health: Health, was_healthy: bool, log: Vec<Entry>) -> io::Result<()> {
    let text = serde_json::to_vec(&Results {
        status: health.status,
        failing_streak: health.failing_streak,
        was_healthy: was_healthy || health.status == Status::Healthy,
        log,
    })?;
    let mut draft = path.as_os_str().to_owned();
    draft.push(".new");
    let draft = Path::new(&draft);
    // Other users must not read the output of probes.
    let mut options = File::options();
    options.write(true).create(true).truncate(true).mode(0o600);
    options.open(draft)?.write_all(&text)?;
    fs::rename(draft, path)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(number: i32) -> Entry {
        Entry {
            start: "a".to_owned(),
            end: "b".to_owned(),
            exit_code: number,
            output: "text".to_owned(),
        }
    }

    #[test]
    fn only_the_last_results_are_kept() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("health.json");
        begin(&path).unwrap();
        let text = || fs::read_to_string(&path).unwrap();
        assert_eq!(
            text(),
            r#"{"status":"starting","failing_streak":0,"log":[]}"#
        );
        let health = Health {
            status: Status::Unhealthy,
            failing_streak: 7,
        };
        for number in 1..=7 {
            add(&path, health, entry(number)).unwrap();
        }
        let results: Results = serde_json::from_str(&text()).unwrap();
        assert_eq!((results.status, results.failing_streak), (health.status, 7));
        assert_eq!(results.log, [3, 4, 5, 6, 7].map(entry));
        // A damaged file is replaced, and no temporary file is left.
        fs::write(&path, "{").unwrap();
        add(&path, Health::UNKNOWN, entry(8)).unwrap();
        assert!(
            text().contains(r#""log":[{"start":"a","end":"b","exit_code":8,"output":"text"}]"#)
        );
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }
}
