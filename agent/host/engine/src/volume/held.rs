//! The volumes whose newest files are not on this host, although a cluster expects them here.
//!
//! Until a person has chosen how to go on, nothing on this host may choose for them. An empty
//! volume with such a name would pass for the missing one, and a backup of old files for the
//! latest one.

use std::collections::BTreeSet;

use sys::files::Durable;

use crate::error::{Error, Result};
use crate::state::json;
use crate::volume::Volumes;

impl Volumes<'_> {
    /// Keeps the volumes with these names from being backed up, and from being created by a mount,
    /// until the next call or the next boot.
    pub fn set_held(&self, names: &BTreeSet<String>) -> Result<()> {
        let path = self.base.layout.held_volumes();
        if names.is_empty() {
            json::remove(&path)
        } else {
            json::write(&path, names, Durable::No)
        }
    }

    /// Fails to do an `operation` with a volume that is held.
    pub(crate) fn refuse_held(&self, operation: &'static str, name: &str) -> Result<()> {
        let held: Option<BTreeSet<String>> = json::read(&self.base.layout.held_volumes())?;
        if !held.is_some_and(|names| names.contains(name)) {
            return Ok(());
        }

        Err(Error::State {
            operation,
            object: format!("volume {name}"),
            why: "its newest files are not on this host; `minictl doctor` on a manager says how to go on".to_owned(),
        })
    }
}
