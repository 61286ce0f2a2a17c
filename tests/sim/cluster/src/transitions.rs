//! The changes that a cluster goes through while it gets requests. A majority survives each of
//! them.

use model::{NodeRole, NodeSpec};
use tokio::time::sleep;

use crate::network::up_to_ms;
use crate::operator::{Operator, WORKER};

/// The first manager, which leads until the transition.
pub(crate) const LEADER: &str = "m1";

/// An election, a start, a join or a removal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Transition {
    LeaderCrashes,
    LeaderStops,
    LeaderIsCutOff,
    LeaderIsDemoted,
    LeaderLeaves,
    FollowerRestarts,
    ClusterRestarts,
    WorkerRestarts,
    WorkerJoins,
    ManagersJoin,
    WorkerIsPromoted,
    WorkerLeaves,
    WorkerIsRemoved,
}

impl Transition {
    /// All transitions.
    pub const ALL: [Self; 13] = [
        Self::LeaderCrashes,
        Self::LeaderStops,
        Self::LeaderIsCutOff,
        Self::LeaderIsDemoted,
        Self::LeaderLeaves,
        Self::FollowerRestarts,
        Self::ClusterRestarts,
        Self::WorkerRestarts,
        Self::WorkerJoins,
        Self::ManagersJoin,
        Self::WorkerIsPromoted,
        Self::WorkerLeaves,
        Self::WorkerIsRemoved,
    ];

    /// Returns the managers beside the leader that exist before it. The operator uses the first.
    pub(crate) fn followers(self) -> &'static [&'static str] {
        match self {
            Self::LeaderCrashes | Self::LeaderStops | Self::LeaderIsCutOff => &["m2", "m3"],
            Self::LeaderIsDemoted
            | Self::LeaderLeaves
            | Self::FollowerRestarts
            | Self::ClusterRestarts => &["m2"],
            // With one voter, a change of the managers would be committed in no time.
            Self::ManagersJoin => &["m2"],
            _ => &[],
        }
    }

    /// Returns the workers that exist before it.
    pub(crate) fn workers(self) -> &'static [&'static str] {
        match self {
            Self::WorkerLeaves | Self::WorkerIsRemoved => &[WORKER, "w2"],
            _ => &[WORKER],
        }
    }

    /// Returns whether it restarts the operator's own daemon. Requests only follow it then.
    pub(crate) fn restarts_own_daemon(self) -> bool {
        matches!(self, Self::FollowerRestarts | Self::ClusterRestarts)
    }

    pub(crate) async fn run(self, operator: &Operator<'_>) {
        let cluster = operator.cluster;
        match self {
            Self::LeaderCrashes => {
                cluster.kill(LEADER);
                sleep(up_to_ms(4000)).await;
                cluster.start(LEADER);
            }
            Self::LeaderStops => {
                cluster.stop(LEADER).await;
                sleep(up_to_ms(1000)).await;
                cluster.start(LEADER);
            }
            Self::LeaderIsCutOff => {
                let time = up_to_ms(5000);
                cluster.cut_off(LEADER, time);
                sleep(time).await;
            }
            Self::LeaderIsDemoted => set_role(operator, LEADER, NodeRole::Worker).await,
            Self::LeaderLeaves => operator.leave(LEADER, true).await,
            Self::FollowerRestarts => {
                cluster.kill(operator.manager);
                cluster.start(operator.manager);
            }
            Self::ClusterRestarts => {
                for name in cluster.names() {
                    cluster.kill(&name);
                    cluster.start(&name);
                }
            }
            Self::WorkerRestarts => {
                cluster.kill(WORKER);
                sleep(up_to_ms(300)).await;
                cluster.start(WORKER);
            }
            Self::WorkerJoins => operator.add_node("w2", NodeRole::Worker).await,
            Self::ManagersJoin => {
                tokio::join!(
                    operator.add_node("m3", NodeRole::Manager),
                    operator.add_node("m4", NodeRole::Manager)
                );
            }
            Self::WorkerIsPromoted => set_role(operator, WORKER, NodeRole::Manager).await,
            Self::WorkerLeaves => operator.leave("w2", false).await,
            Self::WorkerIsRemoved => operator.remove("w2", true).await,
        }
    }
}

async fn set_role(operator: &Operator<'_>, node: &str, role: NodeRole) {
    let spec = NodeSpec {
        role: role.into(),
        ..NodeSpec::default()
    };
    let update = operator.cluster.update(operator.manager, node, spec);
    operator.expect("update_node", update).await;
}
