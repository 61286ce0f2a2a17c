//! Finds lost nodes at once. The other nodes notice them only after some seconds.

use std::collections::BTreeSet;
use std::time::Duration;

use model::{Node, NodeState};
use store::View;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// The port on which every node accepts connections of the others.
pub(crate) const GOSSIP_PORT: u16 = 7946;
/// How long a node may take to accept one.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of connections at a time.
const MAX_CONNECTIONS: usize = 256;

/// Returns the IDs of the ready nodes that accept no connection now.
pub(crate) async fn silent_nodes(view: &View, port: u16) -> BTreeSet<String> {
    let nodes: Vec<&Node> = view
        .nodes()
        .iter()
        .map(AsRef::as_ref)
        .filter(|node| is_asked(node))
        .collect();
    let mut silent = BTreeSet::new();
    for chunk in nodes.chunks(MAX_CONNECTIONS) {
        let mut probes = JoinSet::new();
        for node in chunk {
            let id = node.id.clone();
            let address = format!("{}:{port}", node.status.address);
            probes.spawn(async move {
                let connecting = api::connect::plain(&address);
                let answers = matches!(timeout(TIMEOUT, connecting).await, Ok(Ok(_)));
                (!answers).then_some(id)
            });
        }
        silent.extend(probes.join_all().await.into_iter().flatten());
    }
    silent
}

/// Whether a node is expected to answer. Pending nodes don't take part yet.
pub(crate) fn is_asked(node: &Node) -> bool {
    !node.pending && node.status.state() == NodeState::Ready && !node.status.address.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_ready_node_that_accepts_no_connection_is_silent() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let nodes = [
            ("a", "127.0.0.1", NodeState::Ready),
            ("b", "127.0.0.2", NodeState::Ready),
            ("c", "127.0.0.2", NodeState::Down),
        ];
        let create = |(id, address, state): (&str, &str, NodeState)| {
            let mut node = Node {
                id: id.to_owned(),
                ..Node::default()
            };
            node.description.hostname = id.to_owned();
            node.status.address = address.to_owned();
            node.status.set_state(state);
            store::Change::create(node)
        };
        let mut view = View::default();
        view.apply(store::Transaction {
            changes: nodes.map(create).into(),
            ..Default::default()
        });
        let silent = silent_nodes(&view, listener.local_addr().unwrap().port()).await;
        assert_eq!(silent, ["b".to_owned()].into());
    }
}
