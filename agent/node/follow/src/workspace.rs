//! The directories in which a host checks a branch. They hold nothing that can't be made again.
//!
//! ```text
//! RUN_ROOT/follow/NAME/     credentials, and a lock whose time is that of the last check
//! DATA_ROOT/follow/NAME/    repository/, and the files of the last commit in tree/NAME/
//! ```

use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use engine::Config;
use spec::Timestamp;
use sys::error::at;
use sys::files::{self, if_there};
use sys::lock::{self, Lock};

use crate::git::Checkout;

const DIRECTORY: &str = "follow";
/// A workspace that has had no check for so long is removed, for example on a former leader.
const UNUSED_TIME: Duration = Duration::from_hours(24);

/// The directories of one follower on this host.
pub struct Workspace {
    name: String,
    run: PathBuf,
    lock_file: PathBuf,
    data: PathBuf,
}

impl Workspace {
    /// Names the directories of the application with this name.
    pub fn of(config: &Config, name: &str) -> Workspace {
        Workspace {
            name: name.to_owned(),
            run: config.run_root.join(DIRECTORY).join(name),
            lock_file: config.run_root.join(DIRECTORY).join(name).join("lock"),
            data: config.data_root.join(DIRECTORY).join(name),
        }
    }

    /// Returns when the last check on this host has begun.
    fn last_check(&self) -> io::Result<Option<Timestamp>> {
        let path = &self.lock_file;
        let modified = if_there(path.metadata().and_then(|status| status.modified()));
        Ok(modified.map_err(at(path))?.map(Timestamp::from))
    }

    /// Removes the directories, unless a check is using them.
    pub fn remove(&self) -> io::Result<()> {
        if let Some(_lock) = Lock::attempt(self.open_lock()?)? {
            for path in [&self.data, &self.run] {
                files::remove_tree(path).map_err(at(path))?;
            }
        }
        Ok(())
    }

    /// Removes the workspaces of this host that are no longer used.
    pub fn remove_unused(config: &Config) -> io::Result<()> {
        let directory = config.data_root.join(DIRECTORY);
        for name in files::names(&directory).map_err(at(&directory))? {
            let workspace = Workspace::of(config, &name);
            if !workspace.data.is_dir() {
                continue;
            }

            let used_at = match workspace.last_check()? {
                Some(time) => time,
                None => workspace.repository_time()?,
            };
            if crate::now() - used_at > UNUSED_TIME {
                workspace.remove()?;
            }
        }
        Ok(())
    }

    /// Waits until no other check of this branch runs on this host.
    pub(crate) fn begin_check(&self) -> io::Result<Lock> {
        let file = self.open_lock()?;
        let lock = Lock::wait(file.try_clone()?)?;
        file.set_modified(SystemTime::now())?;
        Ok(lock)
    }

    /// Returns the private directory for the follower's keys, which is in memory.
    pub(crate) fn home(&self) -> io::Result<PathBuf> {
        std::path::absolute(&self.run)
    }

    /// Returns the paths of the repository and of its files, which have no symbolic links.
    pub(crate) fn prepare_checkout(&self) -> io::Result<Checkout> {
        files::create_private_directory(&self.data).map_err(at(&self.data))?;
        let data = self.data.canonicalize()?;

        Ok(Checkout {
            repository: data.join("repository"),
            // Compose names an application after its directory.
            tree: data.join("tree").join(&self.name),
        })
    }

    /// After a reboot, only this says when it was used.
    fn repository_time(&self) -> io::Result<Timestamp> {
        let status = if_there(self.data.join("repository").metadata())?;
        let modified = status.map(|status| status.modified()).transpose()?;
        Ok(modified.map_or(Timestamp::EPOCH, Timestamp::from))
    }

    fn open_lock(&self) -> io::Result<File> {
        files::create_private_directory(&self.run).map_err(at(&self.run))?;
        lock::open(&self.lock_file).map_err(at(&self.run))
    }
}
