//! Requests to the managers about nodes.

use std::time::{Duration, Instant};

use api::v1::{GetClusterRequest, GetNodeRequest, GetStatusRequest, NodeView, UpdateNodeRequest};
use client::Client;
use console::warn;
use model::{Node, NodeRole, NodeSpec, NodeState};
use provision::{SSH_LABEL, Server};

use crate::commands::cluster::messages::even_managers_warning;
use crate::failure::{Failure, Outcome, for_each, print};
use crate::invocation::Invocation;

/// The name for the node of the connected daemon.
pub(super) const SELF: &str = "self";
/// How long a promoted node may take to get its vote, and how often that is checked.
const VOTE_TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The name as the managers know it.
fn resolve(client: &Client, name: &str) -> Result<String, Failure> {
    if name != SELF {
        return Ok(name.to_owned());
    }
    let host = client.host()?;
    if host.node_id.is_empty() {
        Err(Failure::new("this host is not part of a cluster"))
    } else {
        Ok(host.node_id)
    }
}

/// A node, and how the leader sees it.
pub(crate) fn get(client: &Client, name: &str) -> Result<(Node, NodeView), Failure> {
    let request = GetNodeRequest {
        node: resolve(client, name)?,
    };
    let reply = client.get_node(request)?;
    let view = reply.node.unwrap_or_default();
    Ok((view.node.clone().unwrap_or_default(), view))
}

/// Changes the spec of a node.
pub(crate) fn change(
    client: &Client,
    name: &str,
    change: impl Fn(&mut NodeSpec) -> Result<(), Failure>,
) -> Result<(), Failure> {
    update(client, name, false, change)
}

/// Stores the ssh address of a node in its label.
pub(crate) fn remember_server(
    client: &Client,
    node_id: &str,
    server: &Server,
) -> Result<(), Failure> {
    change(client, node_id, |spec| {
        spec.labels.insert(SSH_LABEL.to_owned(), server.to_string());
        Ok(())
    })
}

/// Changes the spec of a node. `approve` also approves a pending node.
pub(super) fn update(
    client: &Client,
    name: &str,
    approve: bool,
    change: impl Fn(&mut NodeSpec) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let prepare = || -> Result<_, Failure> {
        let (mut node, _) = get(client, name)?;
        change(&mut node.spec)?;
        Ok(UpdateNodeRequest {
            node: node.id,
            version: node.meta.version,
            spec: Some(node.spec),
            approve,
        })
    };
    client.update(prepare, Client::update_node)?;
    Ok(())
}

/// Whether a node has been let in, in Docker's words: `accepted`, or `pending` while it waits to be
/// approved.
pub(super) fn membership(node: &Node) -> &'static str {
    if node.pending { "pending" } else { "accepted" }
}

pub(super) fn give_role(
    invocation: &Invocation,
    names: &[String],
    role: NodeRole,
    already: &str,
    done: &str,
) -> Outcome {
    let client = invocation.client()?;
    let mut changed = false;
    let code = for_each(names, |name| {
        let (node, _) = get(&client, name)?;
        if node.spec.role() == role {
            return print(&format!("Node {name} {already}\n"));
        }
        change(&client, name, |spec| {
            spec.role = role.into();
            Ok(())
        })?;
        if role == NodeRole::Manager {
            await_vote(&client, &node)?;
        }
        changed = true;
        print(&format!("Node {name} {done}\n"))
    })?;
    if changed {
        warn_of_even(&client)?;
    }
    Ok(code)
}

/// Waits until a node that was promoted has a vote. One that is down gets it when it is back.
pub(super) fn await_vote(client: &Client, node: &Node) -> Result<(), Failure> {
    let name = &node.description.hostname;
    let deadline = Instant::now() + VOTE_TIMEOUT;
    loop {
        let (now, _) = get(client, &node.id)?;
        if now.spec.role() != NodeRole::Manager {
            return Err(Failure::new(format!(
                "{name} stays a worker: {}",
                now.status.message
            )));
        }
        let status = client.get_status(GetStatusRequest {})?;
        let mut managers = status.managers.iter();
        if managers.any(|manager| manager.node_id == node.id && manager.voter) {
            return Ok(());
        }
        if now.status.unreachable || now.status.state() != NodeState::Ready {
            warn(&format!(
                "{name} does not answer; it gets its vote when it is back"
            ));
            return Ok(());
        }
        if Instant::now() > deadline {
            return Err(Failure::new(format!(
                "{name} has no vote after {} s; see the log of its minid, or undo this with `minictl node demote {name}`",
                VOTE_TIMEOUT.as_secs()
            )));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Warns when the cluster has an even number of managers now: it tolerates no more losses than with
/// one less.
pub(super) fn warn_of_even(client: &Client) -> Result<(), Failure> {
    let cluster = client.get_cluster(GetClusterRequest {})?;
    if let Some(cost) = even_managers_warning(cluster.managers as usize) {
        warn(&cost);
    }
    Ok(())
}
