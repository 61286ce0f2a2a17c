//! `minirun start`

use super::arguments::id_only;
use super::global::Global;
use crate::error::Result;
use crate::id::ContainerId;
use crate::notify::{self, Proxy};
use crate::state::Status;

pub(super) const HELP: &str = "\
Start the program of a created container

Usage: minirun start ID
";

pub(super) fn run(global: &Global, parser: &mut lexopt::Parser) -> Result<i32> {
    start(global, &id_only(parser)?).map(|()| 0)
}

/// Starts a container. If systemd waits for notifications, this waits until the container is ready.
pub(super) fn start(global: &Global, id: &ContainerId) -> Result<()> {
    let runtime = &global.runtime;
    let proxy = match notify::manager_socket()
        .map(|_| runtime.state(id))
        .transpose()?
    {
        Some(state) if state.status == Status::Created => {
            Proxy::listen(&runtime.directory(id), state.pid)?
        }
        _ => None,
    };
    runtime.start(id)?;
    proxy.map_or(Ok(()), Proxy::forward_until_ready)
}
