//! All labs of a directory.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{io, panic, thread};

use sys::files::{names, remove_tree};

use crate::cgroups::Cgroups;
use crate::error::{Error, Result};
use crate::plan::{Plan, check_name};
use crate::record::{self, Record};

/// All labs of one directory.
#[derive(Debug, Clone)]
pub struct Labs {
    pub(crate) root: PathBuf,
    pub(crate) host_command: Vec<OsString>,
}

/// A running lab.
#[derive(Debug, Clone)]
pub struct Lab {
    pub(crate) record: Record,
}

impl Labs {
    /// The labs below `root`. `host_command` is a program and its first words that end in
    /// [`serve_host`](crate::serve_host) with the words after them.
    ///
    /// # Errors
    /// When `root` is relative and there is no current directory.
    pub fn new(root: &Path, host_command: Vec<OsString>) -> Result<Labs> {
        let root = std::path::absolute(root).map_err(Error::system("resolve", root.display()))?;
        Ok(Labs { root, host_command })
    }

    /// A lab that is up, whole or in part.
    ///
    /// # Errors
    /// [`Error::NotUp`], [`Error::Incomplete`].
    pub fn open(&self, name: &str) -> Result<Lab> {
        check_name(name)?;
        let directory = self.root.join(name);
        match Record::read(&directory)? {
            Some(record) => Ok(Lab { record }),
            None if directory.exists() => Err(Error::Incomplete(name.to_owned())),
            None => Err(self.not_up(name)),
        }
    }

    /// Takes a lab down, in whatever state it is: kills every process of its hosts, removes their
    /// cgroups and the directory. When this returns well nothing of the lab is left but what the
    /// kernel still tidies away by itself.
    ///
    /// # Errors
    /// [`Error::NotUp`], [`Error::Busy`] while another command is at work on it,
    /// [`Error::InsideLab`], [`Error::ProcessesLeft`].
    pub fn down(&self, name: &str) -> Result<()> {
        check_name(name)?;
        let directory = self.root.join(name);
        let lock = record::lock(&directory, name)?.ok_or_else(|| self.not_up(name))?;
        let cgroups = Cgroups::find()?;
        if cgroups.is_within(name) {
            return Err(Error::InsideLab(name.to_owned()));
        }
        cgroups.remove(name)?;
        let removed = remove_hosts_in_parallel(&directory);
        drop(lock);
        removed.map_err(Error::system("remove", directory.display()))
    }

    fn not_up(&self, name: &str) -> Error {
        let orphans = Cgroups::find()
            .ok()
            .and_then(|all| all.find_populated(name));
        Error::NotUp {
            name: name.to_owned(),
            directory: self.root.join(name),
            orphans,
        }
    }
}

/// Removes the directory of a lab, with a thread for each of its entries. Each host has its own
/// unpacked images, and on some file systems every removed file waits for the disk.
fn remove_hosts_in_parallel(directory: &Path) -> io::Result<()> {
    let entries = names(directory)?;
    thread::scope(|scope| {
        let removals: Vec<_> = entries
            .iter()
            .map(|entry| scope.spawn(move || remove_tree(&directory.join(entry))))
            .collect();
        removals.into_iter().try_for_each(|removal| {
            removal
                .join()
                .unwrap_or_else(|cause| panic::resume_unwind(cause))
        })
    })?;
    remove_tree(directory)
}

impl Lab {
    /// The plan of the lab.
    pub fn plan(&self) -> &Plan {
        &self.record.plan
    }
}
