//! Why the dashboard can't show or do something. Each message is a sentence for the viewer.

use std::io;

use api::retry::{connection_error, message};
use tonic::Status;

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{}", explain(.0))]
    Daemon(#[from] Status),
    #[error("the managers don't answer")]
    Silence(#[from] tokio::time::error::Elapsed),
    #[error("the leader has stopped")]
    LeaderStopped,
    #[error("{}", sys::error::chain(.0))]
    Engine(#[from] engine::Error),
    #[error("follow the events of this host: {0}")]
    Events(#[source] io::Error),
    #[error("{}", sys::error::chain(.0))]
    History(#[from] recorder::Error),
    #[error(transparent)]
    Format(#[from] telemetry::DecodeError),
    #[error("it has no log here")]
    NoLog,
    #[error("read the logs: {0}")]
    Logs(#[source] io::Error),
    #[error("it no longer exists")]
    Gone,
    #[error("a node has no log here: see `journalctl -u minid` on it")]
    NodeLog,
    #[error("run minictl: {0}")]
    Spawn(#[source] io::Error),
    #[error("read the output of minictl: {0}")]
    Output(#[source] serde_json::Error),
    /// What `minictl` has printed.
    #[error("{0}")]
    Command(String),
}

fn explain(status: &Status) -> String {
    match connection_error(status) {
        Some(kind) => format!("can't connect to minid: {kind}"),
        None => message(status),
    }
}
