//! Finishes an [operation](super::operation) whose caller has died.

use crate::container::Containers;
use crate::container::lifecycle::operation::{Downtime, Operation};
use crate::container::lifecycle::{start, stop};
use crate::error::{Error, Result};
use crate::record::lifecycle::{DesiredState, StartedBy, stored};
use crate::record::records;

impl<'a> Containers<'a> {
    /// Announces that a replica is about to be stopped for a moment, until the result is dropped.
    pub fn begin_downtime(&self, downtime: Downtime) -> Result<Operation<'a>> {
        let id = downtime.container.clone();
        Operation::begin(self.base, &id, Some(downtime))
    }

    /// Whether the container with this ID still runs, but is certain to stop.
    pub fn is_terminating(&self, id: &str) -> Result<bool> {
        Ok(stored::read(&self.base.layout, id)?.stop().is_some())
    }

    /// Is the background process of an operation: waits for its caller, and takes the steps that
    /// it has left. `end_downtime` brings back the replica of a project.
    pub fn finish_operation<E: From<Error>>(
        &self,
        name: &str,
        end_downtime: impl FnOnce(&Downtime) -> std::result::Result<(), E>,
    ) -> std::result::Result<(), E> {
        let result = match Operation::inherit(self.base, name) {
            Ok(Some(operation)) => match &operation.downtime {
                Some(downtime) => end_downtime(downtime),
                None => self
                    .take_remaining_steps(&operation.container)
                    .map_err(E::from),
            },
            Ok(None) => Ok(()),
            Err(error) => Err(error.into()),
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
