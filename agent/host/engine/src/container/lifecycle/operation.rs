//! Makes an operation independent of its caller.
//!
//! The caller takes the steps itself, and meanwhile locks a file below the run root. A background
//! process, `minictl internal finish`, waits for that lock. If the file still exists then, it takes
//! the remaining steps. If it is killed too, the next command starts another one.

use std::fs;
use std::path::PathBuf;
use std::process::Child;

use crate::base::Base;
use crate::error::{Error, Result};
use crate::record::id;
use crate::record::lifecycle::stored;
use crate::state::layout::Layout;
use crate::state::lock::Lock;
use crate::state::private::private_directory;
use crate::state::{json, lock};

/// An operation on a container. If this process dies before the value is dropped, another process
/// takes over.
#[derive(Debug)]
pub(crate) struct Operation<'a> {
    base: &'a Base,
    pub(super) container: String,
    path: PathBuf,
    launcher: Option<Child>,
    _lock: Lock,
}

impl<'a> Operation<'a> {
    /// Begins an operation, and starts the process that waits for it.
    pub(crate) fn begin(base: &'a Base, id: &str) -> Result<Self> {
        let name = new_name(id)?;
        let mut operation = Self::create(base, &name)?;
        operation.launcher = Some(base.spawn_internal("finish", &name)?);
        Ok(operation)
    }

    /// Begins an operation that kills the container at once. It needs no process of its own,
    /// because the monitor's exit command takes the remaining steps.
    pub(crate) fn begin_kill(base: &'a Base, id: &str) -> Result<Self> {
        Self::create(base, &new_name(id)?)
    }

    /// Waits until nobody works on an operation, and takes it over; `None` if it is finished.
    pub(super) fn inherit(base: &'a Base, name: &str) -> Result<Option<Self>> {
        let path = base.layout.operations().join(name);
        let Some(lock) = Lock::wait(&path)? else {
            return Ok(None);
        };

        Ok(Some(Operation {
            base,
            container: container_of(name).to_owned(),
            path,
            launcher: None,
            _lock: lock,
        }))
    }

    fn create(base: &'a Base, name: &str) -> Result<Self> {
        let directory = base.layout.operations();
        private_directory(&directory).map_err(Error::io("make", &directory))?;
        let path = directory.join(name);
        // Until the file is locked, another command may take it for abandoned and remove it.
        loop {
            fs::write(&path, "").map_err(Error::io("create", &path))?;
            if let Some(operation) = Self::inherit(base, name)? {
                return Ok(operation);
            }
        }
    }
}

impl Drop for Operation<'_> {
    /// Leaves the file to the background process if steps remain.
    fn drop(&mut self) {
        let layout = &self.base.layout;
        let is_open =
            stored::read(layout, &self.container).is_ok_and(|state| state.has_open_operation());
        if !is_open {
            // If this fails, the background process finds that nothing is left to do.
            let _ = json::remove(&self.path);
        }
        if let Some(launcher) = &mut self.launcher {
            // It exits as soon as it has forked.
            let _ = launcher.wait();
        }
    }
}

/// Starts a process for each operation that nobody works on.
pub(crate) fn attend_abandoned(base: &Base) -> Result<()> {
    let directory = base.layout.operations();
    for name in json::names(&directory)? {
        let path = directory.join(&name);
        if !lock::is_held(&path)? && json::exists(&path)? {
            base.start_internal("finish", &name)?;
        }
    }
    Ok(())
}

/// Whether an operation on this container has begun since the boot, and is not finished.
pub(crate) fn exists(layout: &Layout, id: &str) -> Result<bool> {
    let names = json::names(&layout.operations())?;
    Ok(names.iter().any(|name| container_of(name) == id))
}

fn new_name(container: &str) -> Result<String> {
    Ok(format!(
        "{container}.{}",
        crate::record::short(&id::random_id()?)
    ))
}

fn container_of(name: &str) -> &str {
    name.split_once('.')
        .map_or(name, |(container, _)| container)
}
