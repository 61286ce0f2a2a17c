//! The errors of an upgrade.

use sys::error::chain;

use crate::{SSH_LABEL, Server};

/// Why an upgrade can't begin or go on.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The upgrade would do harm, for these reasons.
    #[error("the upgrade can't begin:\n{}", .0.join("\n"))]
    Refused(Vec<String>),
    /// The work on the node with this name has failed.
    #[error("the upgrade has stopped at {0}: {cause}\nRun the same command again to continue.", cause = chain(.1))]
    Stopped(String, Box<Error>),
    /// The cluster has not become healthy in time, for this reason.
    #[error("{0}")]
    Unhealthy(String),
    /// The login to the node with this name has failed.
    #[error("{}\n{}", .1.to_string().trim(), address_hint(.0))]
    Login(String, Box<crate::Error>),
    /// The address of the node with this name leads to another server.
    #[error("{1} is not node {0}, or its minid doesn't run\n{hint}", hint = address_hint(.0))]
    OtherNode(String, Server),
    /// The manager has named this server as its node, but can't prove that they share a cluster.
    #[error(
        "{0} doesn't confirm that it is in this manager's cluster; if it has just started, try again, and otherwise don't trust this manager"
    )]
    OtherCluster(Server),
    /// The cluster has autolock switched on.
    #[error(
        "managers would be locked after their restart; run `minictl cluster update --autolock=false` for the time of the upgrade"
    )]
    Autolock,
    /// Another upgrade has changed the label of a node.
    #[error("another upgrade is running")]
    Concurrent,
    /// A node has not rebooted in time.
    #[error("it has not rebooted")]
    NotRebooted,
    /// The daemon of a node is not active, and gives this reason.
    #[error("its minid has not returned to the cluster; see `journalctl -u minid` there. {0}")]
    NotReturned(String),
    /// A command on a server has failed.
    #[error(transparent)]
    Server(#[from] crate::Error),
    /// A request to the managers has failed.
    #[error(transparent)]
    Client(#[from] client::Error),
    /// The acknowledgements can't be read.
    #[error(transparent)]
    Acknowledgements(#[from] client::acknowledged::Error),
}

fn address_hint(name: &str) -> String {
    format!(
        "If {name} has another address, run `minictl node update --label-add {SSH_LABEL}=ssh://root@HOST {name}`."
    )
}
