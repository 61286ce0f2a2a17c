//! Brings a replica back if the command dies that has stopped it for a restart or an update.

use engine::{Container, Downtime, Engine, ErrorKind, Operation};

use crate::error::Result;
use crate::labels;
use crate::runner::{Runner, is_active};

/// Starts the old container of a replica again. A successor has not passed its checks, so it is
/// removed, as after Ctrl-C.
///
/// # Errors
/// The engine or a hook fails.
pub fn end_downtime(engine: &Engine, downtime: &Downtime) -> Result<()> {
    let known = match engine.containers().get(&downtime.container) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        found => found?,
    };
    let runner = Runner::new(engine, labels::get(&known, labels::PROJECT), &|_| {});
    let _lock = runner.lock()?;

    // Another command may have got the lock first, and finished the update or begun another one.
    let mut own = runner.replicas(&[labels::service(&known).to_owned()])?;
    own.retain(|container| labels::number(container) == labels::number(&known));
    let (successors, others): (Vec<_>, Vec<_>) = own
        .into_iter()
        .partition(|container| Some(container.id()) == downtime.successor.as_deref());
    if !matches!(others.as_slice(), [old] if old.id() == known.id()) {
        return Ok(());
    }

    for successor in &successors {
        runner.remove_container(successor, None, true)?;
    }
    let containers = engine.containers();
    if containers.is_terminating(known.id())? || !is_active(&containers.get(known.id())?) {
        runner.start_container(known.id())?;
    }
    Ok(())
}

impl<'a> Runner<'a> {
    /// Makes sure that `old` runs again if this process dies before it drops the result.
    pub(crate) fn begin_downtime(
        &self,
        old: &Container,
        successor: Option<&Container>,
    ) -> Result<Operation<'a>> {
        Ok(self.engine.containers().begin_downtime(Downtime {
            container: old.id().to_owned(),
            successor: successor.map(|successor| successor.id().to_owned()),
        })?)
    }
}
