//! `minictl internal managers`: tells a context which hosts can stand in for this one.

use api::v1::{GetJoinTokensRequest, ListNodesRequest};
use client::saved::KnownCluster;
use client::stand_in::proof;

use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

/// Print the other managers of this host's cluster
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Prove to the context with this name that this host is a manager too
    #[arg(long, value_name = "NAME")]
    for_context: Option<String>,
}

/// Prints a [`KnownCluster`] as JSON, or nothing if this host can't answer as a manager.
pub(super) fn list(args: &Args, invocation: &Invocation) -> Outcome {
    let answer = invocation.ask_for_hint(|client| {
        let nodes = client.list_nodes(ListNodesRequest {})?;
        let tokens = client.get_join_tokens(GetJoinTokensRequest {})?.tokens;
        Ok((client.host()?, nodes, tokens))
    });
    let Some((host, reply, Some(tokens))) = answer else {
        return Ok(0);
    };

    let nodes = reply.nodes.into_iter().filter_map(|view| view.node);
    let others = nodes.filter(|node| node.member.is_some() && node.id != host.node_id);
    let (manager_ids, mut managers, addresses): (Vec<String>, Vec<String>, Vec<String>) = others
        .map(|node| (node.id, node.description.hostname, node.status.address))
        .collect();
    managers.extend(addresses);

    let context = args.for_context.as_deref();
    let cluster = KnownCluster {
        id: host.cluster_id,
        managers,
        node_id: host.node_id,
        manager_ids,
        proof: context.map_or_else(String::new, |name| proof(name, &tokens.manager)),
    };
    print(&serde_json::json!(cluster).to_string())?;
    Ok(0)
}
