//! Changes of running containers. A command changes the record first and the kernel second, and a
//! file notes the change meanwhile. If the command is killed, the next command that locks the
//! container finds the file, and completes the change or undoes it.

use serde::{Deserialize, Serialize};
use spec::resources::Resources;
use sys::files::Durable;

use crate::base::Base;
use crate::container::lifecycle::{connect, update};
use crate::error::{Error, Result};
use crate::record::{Record, records};
use crate::state::json;
use crate::state::lock::Lock;

/// A change that has begun.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Change {
    /// The container is being connected to this network, or disconnected from it. If that is
    /// interrupted, it is disconnected.
    Network(String),
    /// Its limits are being changed. If that is interrupted, it is done again.
    Limits {
        /// All limits as they were before the change.
        before: Box<Resources>,
        /// The limits that were requested.
        requested: Box<Resources>,
    },
}

/// Locks a container for a change. First completes or undoes the change of a command that was
/// killed.
pub(crate) fn lock(base: &Base, name: &str) -> Result<(Lock, Record)> {
    let layout = &base.layout;
    let id = records::find(layout, name)?.id;
    let lock = Lock::wait(&layout.container(&id))?.ok_or_else(|| Error::container(name))?;
    resume(base, &id)?;
    let record = records::read(layout, &id)?.ok_or_else(|| Error::container(name))?;
    crate::record::orphan::refuse(layout, &record, "change")?;
    Ok((lock, record))
}

/// Notes a change of a running container. The caller holds its lock.
pub(crate) fn begin(base: &Base, id: &str, change: &Change) -> Result<()> {
    json::write(&base.layout.change(id), change, Durable::No)
}

/// Removes the note: the record and the kernel agree.
pub(crate) fn end(base: &Base, id: &str) -> Result<()> {
    json::remove(&base.layout.change(id))
}

/// Completes or undoes the change of a command that was killed. The caller holds the container's
/// lock.
pub(crate) fn resume(base: &Base, id: &str) -> Result<()> {
    let layout = &base.layout;
    let Some(change) = json::read::<Change>(&layout.change(id))? else {
        return Ok(());
    };
    let Some(mut record) = records::read(layout, id)? else {
        return Ok(());
    };
    match change {
        Change::Network(network) => connect::detach(base, record, &network),
        Change::Limits { before, requested } => {
            record.spec.container.resources = *before;
            match update::apply(base, &record, &requested) {
                // The kernel refuses the new limits: the former ones hold again.
                Err(_) if !layout.change(id).exists() => Ok(()),
                other => other,
            }
        }
    }
}
