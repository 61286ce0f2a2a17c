//! `minictl internal managers`: tells a context which hosts can stand in for this one.

use api::v1::ListNodesRequest;
use client::saved::KnownCluster;

use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

/// Prints a [`KnownCluster`] as JSON, or nothing if this host can't answer as a manager.
pub(super) fn list(invocation: &Invocation) -> Outcome {
    let answer = invocation
        .ask_for_hint(|client| Ok((client.host()?, client.list_nodes(ListNodesRequest {})?)));
    let Some((host, reply)) = answer else {
        return Ok(0);
    };

    let nodes = reply.nodes.into_iter().filter_map(|view| view.node);
    let others = nodes.filter(|node| node.member.is_some() && node.id != host.node_id);
    let (mut managers, addresses): (Vec<String>, Vec<String>) = others
        .map(|node| (node.description.hostname, node.status.address))
        .unzip();
    managers.extend(addresses);

    let cluster = KnownCluster {
        id: host.cluster_id,
        managers,
    };
    print(&serde_json::json!(cluster).to_string())?;
    Ok(0)
}
