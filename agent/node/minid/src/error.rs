//! Why the daemon can't start, or can't change its node. The messages include their causes, because
//! they are logged and sent to `minictl` as they are.

use std::fmt::Display;
use std::io;
use std::path::PathBuf;

use model::FEATURE_LEVEL;
use server::ManagerError;
use tonic::Status;

use crate::files::NodeState;

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The operation with its object, and the cause.
    #[error("{0}: {1}")]
    Io(String, #[source] io::Error),
    #[error("{0} is damaged: {1}")]
    Damaged(PathBuf, #[source] serde_json::Error),
    #[error(
        "{0} has feature level {1}, but this version supports only {FEATURE_LEVEL}: install the previous version again, or a later one"
    )]
    LaterVersion(PathBuf, u32),
    #[error("this node has no place in the managers' group")]
    NoRaftId,
    #[error("the listen address `{0}`: {1}")]
    ListenAddress(String, #[source] std::net::AddrParseError),
    #[error(
        "another host runs this same manager, and answers at {0}: if this host is a clone of it, run `minictl cluster leave --force` here and join again"
    )]
    Clone(String),
    #[error("start the manager: {0}")]
    StartManager(#[source] ManagerError),
    #[error(
        "start the manager: {0}.\n\
         This host is the only node. To go on with its volumes as they are, run `minictl cluster leave --force`, which stops the tasks. \
         If you have a backup of the cluster, then run `minictl cluster restore` with its file or with --repo. Otherwise deploy the applications again with \
         `minictl stack up`; their secrets, keys, alerts and followed branches are then lost"
    )]
    OnlyManagerDamaged(#[source] ManagerError),
    #[error("force a new cluster: {0}")]
    ForceCluster(#[source] ManagerError),
    #[error("serve the socket: {0}")]
    Serve(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("{}", .0.message())]
    Managers(#[from] Status),
    #[error("{}", sys::error::chain(.0))]
    Engine(#[from] engine::Error),
    #[error(transparent)]
    Dashboard(#[from] dashboard::web::ListenError),
    #[error(transparent)]
    Identity(#[from] identity::IdentityError),
    #[error(transparent)]
    Vault(#[from] identity::VaultError),
}

impl Error {
    /// Adds the way back to an error that says that the only copy of a cluster's state is damaged.
    pub(crate) fn with_way_back(self, state: &NodeState) -> Error {
        match self {
            Error::StartManager(error) if state.is_alone && error.is_damage() => {
                Error::OnlyManagerDamaged(error)
            }
            other => other,
        }
    }

    /// Returns a function for `map_err` that adds the operation and its object to an I/O error.
    pub(crate) fn io(operation: &str, object: impl Display) -> impl Fn(io::Error) -> Error {
        move |source| Error::Io(format!("{operation} {object}"), source)
    }
}

spec::into_message!(Error);
