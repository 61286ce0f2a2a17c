//! A single server is a cluster of one node. The first command that needs the cluster creates it,
//! closed to other hosts, and the first one that needs another host opens it.

use api::v1::OpenClusterRequest;
use client::{Client, Endpoint};
use console::{print_stderr, warn};

use crate::failure::Failure;
use crate::invocation::Invocation;

/// Returns a client for a command that creates something in a cluster. If the daemon's host belongs
/// to none, it becomes a closed cluster of one node first.
pub(crate) fn ensure(invocation: &Invocation) -> Result<Client, Failure> {
    let client = invocation.client()?;
    if !reaches_host(invocation) {
        return Ok(client);
    }

    if let Some(created) = client.ensure_cluster()? {
        print_stderr(
            "This host is now a cluster of one node, which opens no port of its own. `minictl node add` adds more servers.\n",
        );
        for warning in &created.warnings {
            warn(warning);
        }
    }
    Ok(client)
}

/// Lets other hosts connect to the manager, if its cluster is closed. `peer` is the name or the
/// address of the first of them, if that is known.
pub(crate) fn open(
    client: &Client,
    peer: Option<String>,
    invocation: &Invocation,
) -> Result<(), Failure> {
    if !reaches_host(invocation) {
        return Ok(());
    }

    let request = OpenClusterRequest {
        peer: peer.unwrap_or_default(),
        ..OpenClusterRequest::default()
    };
    let reply = client.open_cluster(request).map_err(|error| {
        format!(
            "open the cluster for other hosts: {error}\nTo choose its addresses, run `minictl cluster init` on the manager, and then repeat this command."
        )
    })?;
    if let Some(opened) = reply.opened {
        print_stderr(&format!(
            "The manager now accepts other hosts at {}. If it has a firewall, open that port for them.\n",
            opened.address
        ));
    }
    Ok(())
}

/// Only the socket of a daemon serves requests about its host. A manager's port doesn't, but its
/// cluster exists and is open.
fn reaches_host(invocation: &Invocation) -> bool {
    matches!(invocation.endpoint(), Endpoint::Unix(_) | Endpoint::Ssh(_))
}
