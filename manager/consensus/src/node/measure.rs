//! Keeps one task for each other member, which measures the round trip to it.

use openraft::async_runtime::WatchReceiver;
use tokio::task::JoinSet;
use wal::Disk;

use super::Engine;
use crate::distance::Distances;
use crate::machine::StateMachine;
use crate::network::Transport;

/// Measures the current members until this one stops.
pub(super) async fn run<S: StateMachine, D: Disk>(
    raft: Engine<S, D>,
    transport: impl Transport,
    distances: Distances,
) {
    let mut metrics = raft.server_metrics();
    let mut measured = None;
    let mut tasks = JoinSet::new();
    loop {
        let stored = metrics.borrow_watched().membership_config.clone();
        if measured.as_ref() != Some(&stored) {
            tasks.shutdown().await;
            let membership = stored.membership();
            distances.retain(|id| membership.get_node(&id).is_some());
            for (&id, member) in membership.nodes().filter(|(id, _)| *id != raft.node_id()) {
                let is_voter = membership.voter_ids().any(|voter| voter == id);
                let distances = distances.clone();
                tasks.spawn(distances.measure(transport.clone(), id, member.clone(), is_voter));
            }
            measured = Some(stored);
        }
        let is_running = tokio::select! {
            biased;
            changed = metrics.changed() => changed.is_ok(),
            () = distances.slowed() => raft.trigger().heartbeat().await.is_ok(),
        };
        if !is_running {
            return;
        }
    }
}
