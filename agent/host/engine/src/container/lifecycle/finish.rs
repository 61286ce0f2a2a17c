//! Finishes an [operation](super::operation) whose caller has died.

use crate::container::Containers;
use crate::container::lifecycle::operation::Operation;
use crate::container::lifecycle::{start, stop};
use crate::error::Result;
use crate::record::lifecycle::{DesiredState, StartedBy, stored};
use crate::record::records;

impl Containers<'_> {
    /// Whether the container with this ID still runs, but is certain to stop.
    pub fn is_terminating(&self, id: &str) -> Result<bool> {
        Ok(stored::read(&self.base.layout, id)?.stop().is_some())
    }

    /// Is the background process of an operation: waits for its caller, and takes the steps that
    /// it has left.
    pub fn finish_operation(&self, name: &str) -> Result<()> {
        let result = match Operation::inherit(self.base, name) {
            Ok(Some(operation)) => self.take_remaining_steps(&operation.container),
            Ok(None) => Ok(()),
            Err(error) => Err(error),
        };
        runtime::detach::end(&self.base.config.cgroup_parent);
        result
    }

    fn take_remaining_steps(&self, id: &str) -> Result<()> {
        let layout = &self.base.layout;
        let Some(record) = records::read(layout, id)? else {
            return Ok(());
        };
        stop::finish(self.base, &record)?;
        if stored::read(layout, id)?.wanted == DesiredState::Restarted {
            start::after_restart(self.base, &record, StartedBy::Host)?;
        }
        Ok(self.base.networks.sweep()?)
    }
}
