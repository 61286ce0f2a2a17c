//! `lab.json`, the record of a lab for later commands, and its lock.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use sys::files::{Durable, if_there, replace};
use sys::lock::Lock;

use crate::error::{Error, Result};
use crate::plan::Plan;

/// The record of a lab.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) plan: Plan,
    /// The pairs of nodes that can't reach each other.
    pub(crate) cuts: BTreeSet<(String, String)>,
}

const FILE: &str = "lab.json";
/// How long to wait for the lock.
const TIMEOUT: Duration = Duration::from_secs(2);

impl Record {
    /// Reads the record in a directory; `None` if there is none.
    pub(crate) fn read(directory: &Path) -> Result<Option<Record>> {
        let path = directory.join(FILE);
        let bytes = if_there(fs::read(&path)).map_err(Error::system("read", path.display()))?;
        let Some(bytes) = bytes else {
            return Ok(None);
        };
        serde_json::from_slice(&bytes)
            .map(Some)
            .map_err(|source| Error::Corrupt { path, source })
    }

    /// Writes the record atomically.
    pub(crate) fn write(&self) -> Result<()> {
        let path = self.plan.directory.join(FILE);
        let text = serde_json::to_string_pretty(self).map_err(|source| Error::Corrupt {
            path: path.clone(),
            source,
        })?;
        replace(&path, (text + "\n").as_bytes(), Durable::No)
            .map_err(Error::system("write", path.display()))
    }
}

/// Takes the lock of a lab's directory; `None` when there is no such directory. It is let go of
/// when the value is dropped and when the process dies. A child that a killed process was about to
/// start still has it for a moment, so it is asked for a little longer than once.
pub(crate) fn lock(directory: &Path, name: &str) -> Result<Option<Lock>> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let file = if_there(File::open(directory));
        let Some(file) = file.map_err(Error::system("open", directory.display()))? else {
            return Ok(None);
        };
        match Lock::attempt(file).map_err(Error::system("lock", directory.display()))? {
            Some(lock) => return Ok(Some(lock)),
            None if Instant::now() < deadline => thread::sleep(Duration::from_millis(5)),
            None => return Err(Error::Busy(name.to_owned())),
        }
    }
}
