//! The directories in which a host reads repositories. They hold nothing that can't be made again.
//!
//! ```text
//! RUN_ROOT/follow/build.lock             held while a commit is checked out, read and built
//! RUN_ROOT/follow/ID/lock                held while the clone of a repository is used
//! RUN_ROOT/follow/ID/USER/               the credentials of its check, or of one deployment
//! DATA_ROOT/follow/clones/ID/            its clone
//! DATA_ROOT/follow/checkout/NAME/        the files of the commit that is being built
//! ```

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use engine::Config;
use model::following::Following;
use sha2::{Digest, Sha256};
use sys::error::at;
use sys::files;
use sys::lock::{self, Lock};

const DIRECTORY: &str = "follow";
const CLONES: &str = "clones";

/// The directories of one repository on this host.
pub struct Workspace {
    id: String,
    run: PathBuf,
    data: PathBuf,
}

/// The right to build, which one commit of a host has at a time. Dropping it removes the files.
pub(crate) struct BuildTurn {
    /// The directory for the files of the commit, without symbolic links.
    pub(crate) tree: PathBuf,
    _lock: Lock,
}

impl Workspace {
    /// Names the directories of the repository with this address, which has no password.
    pub fn of(config: &Config, repository: &str) -> Workspace {
        let digest = Sha256::digest(repository);
        let id = digest[..8].iter().map(|byte| format!("{byte:02x}"));
        Workspace::with_id(config, id.collect())
    }

    fn with_id(config: &Config, id: String) -> Workspace {
        Workspace {
            id,
            run: config.run_root.join(DIRECTORY),
            data: config.data_root.join(DIRECTORY),
        }
    }

    /// Removes the clones and credentials of the repositories that are no longer followed, unless
    /// one is in use.
    pub fn remove_unused(config: &Config, following: &Following) -> io::Result<()> {
        let clones = config.data_root.join(DIRECTORY).join(CLONES);
        let homes = config.run_root.join(DIRECTORY);
        let mut ids = BTreeSet::from_iter(files::names(&clones).map_err(at(&clones))?);
        ids.extend(files::names(&homes).map_err(at(&homes))?);
        for repository in following.repositories.keys() {
            ids.remove(&Workspace::of(config, repository).id);
        }

        for id in ids.into_iter().filter(|id| !homes.join(id).is_file()) {
            let paths = [clones.join(&id), homes.join(&id)];
            if let Some(_lock) = Workspace::with_id(config, id).try_lock_clone()? {
                for path in &paths {
                    files::remove_tree(path).map_err(at(path))?;
                }
            }
        }
        Ok(())
    }

    /// Returns a private directory for the repository's credentials, which is in memory, and waits
    /// until no earlier process of the same `user` is left.
    pub(crate) fn home(&self, user: &str) -> io::Result<(PathBuf, Lock)> {
        let home = std::path::absolute(self.run.join(&self.id).join(user))?;
        let lock = Lock::wait(open_lock(&home, "lock")?)?;
        Ok((home, lock))
    }

    /// Returns the path of the clone, which has no symbolic links.
    pub(crate) fn clone_path(&self) -> io::Result<PathBuf> {
        Ok(private(&self.data.join(CLONES))?.join(&self.id))
    }

    /// Waits until no other process uses the clone.
    pub(crate) fn lock_clone(&self) -> io::Result<Lock> {
        Lock::wait(open_lock(&self.run.join(&self.id), "lock")?)
    }

    /// Returns `None` if another process uses the clone.
    pub(crate) fn try_lock_clone(&self) -> io::Result<Option<Lock>> {
        Lock::attempt(open_lock(&self.run.join(&self.id), "lock")?)
    }

    /// Waits until no other commit is being built on this host. `name` is that of the application.
    pub(crate) fn wait_for_turn(&self, name: &str) -> io::Result<BuildTurn> {
        let lock = Lock::wait(open_lock(&self.run, "build.lock")?)?;

        // A deployment that was killed has left its files.
        let checkout = self.data.join("checkout");
        files::remove_tree(&checkout).map_err(at(&checkout))?;
        Ok(BuildTurn {
            // Compose names an application after its directory.
            tree: private(&checkout)?.join(name),
            _lock: lock,
        })
    }
}

impl Drop for BuildTurn {
    fn drop(&mut self) {
        // The next turn removes what stays.
        let _ = files::remove_tree(&self.tree);
    }
}

/// Creates a directory that only root can enter, and returns its path without symbolic links.
fn private(directory: &Path) -> io::Result<PathBuf> {
    files::create_private_directory(directory).map_err(at(directory))?;
    directory.canonicalize()
}

fn open_lock(directory: &Path, name: &str) -> io::Result<File> {
    lock::open(&private(directory)?.join(name)).map_err(at(directory))
}
