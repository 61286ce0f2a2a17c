//! The directory with the results of a suite: `results.json`, and a log for each step.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::git::Sources;

/// How the last run of a step has ended.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct StepResult {
    pub(super) passed: bool,
    pub(super) seconds: u64,
    pub(super) sources: Sources,
}

pub(super) type ByStep = BTreeMap<String, StepResult>;

pub(super) struct Results {
    directory: PathBuf,
    file: PathBuf,
}

impl Results {
    pub(super) fn in_directory(directory: &Path) -> Results {
        Results {
            directory: directory.to_owned(),
            file: directory.join("results.json"),
        }
    }

    /// Creates the directory, and keeps other runs out of it until the returned file is closed.
    pub(super) fn lock(&self) -> Result<File> {
        let name = self.directory.display();
        fs::create_dir_all(&self.directory).map_err(Error::io("create", &name))?;
        let lock = File::open(&self.directory).map_err(Error::io("open", &name))?;

        match lock.try_lock() {
            Ok(()) => Ok(lock),
            Err(TryLockError::WouldBlock) => Err(Error::ResultsInUse(name.to_string())),
            Err(TryLockError::Error(error)) => Err(Error::io("lock", name)(error)),
        }
    }

    pub(super) fn read(&self) -> Result<ByStep> {
        let results = match fs::read(&self.file) {
            Ok(json) => serde_json::from_slice(&json).map_err(io::Error::from),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(ByStep::new()),
            Err(error) => Err(error),
        };
        results.map_err(Error::io("read", self.file.display()))
    }

    /// Changes the results atomically. The caller holds the lock.
    pub(super) fn update(&self, change: impl FnOnce(&mut ByStep)) -> Result<()> {
        let mut results = self.read()?;
        change(&mut results);
        self.write(&results)
            .map_err(Error::io("write", self.file.display()))
    }

    pub(super) fn log_of(&self, step: &str) -> PathBuf {
        let name = step.replace(|character: char| !character.is_alphanumeric(), "-");
        self.directory.join(format!("{name}.log"))
    }

    fn write(&self, results: &ByStep) -> io::Result<()> {
        let draft = self.file.with_extension("new");
        let mut file = File::create(&draft)?;
        file.write_all(&serde_json::to_vec_pretty(results)?)?;
        file.sync_all()?;

        fs::rename(draft, &self.file)
    }
}
