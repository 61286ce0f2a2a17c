//! Sequences of requests. Together they have every request that a client can send to a cluster.

mod objects;
mod settings;
mod streams;

use model::NodeRole;

use crate::operator::Operator;

/// Some requests that belong together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Workload {
    Configs,
    Secrets,
    Networks,
    Services,
    Stacks,
    Images,
    Volumes,
    Keys,
    Settings,
    Credentials,
    Reports,
    Exec,
    Logs,
    OneOff,
    Watches,
    WorkerJoinsAndLeaves,
    ManagerJoins,
}

impl Workload {
    /// All workloads.
    pub const ALL: [Self; 17] = [
        Self::Configs,
        Self::Secrets,
        Self::Networks,
        Self::Services,
        Self::Stacks,
        Self::Images,
        Self::Volumes,
        Self::Keys,
        Self::Settings,
        Self::Credentials,
        Self::Reports,
        Self::Exec,
        Self::Logs,
        Self::OneOff,
        Self::Watches,
        Self::WorkerJoinsAndLeaves,
        Self::ManagerJoins,
    ];

    pub(crate) async fn run(self, operator: &Operator<'_>) {
        match self {
            Self::Configs => objects::configs(operator).await,
            Self::Secrets => objects::secrets(operator).await,
            Self::Networks => objects::networks(operator).await,
            Self::Services => objects::services(operator).await,
            Self::Stacks => objects::stacks(operator).await,
            Self::Images => objects::images(operator).await,
            Self::Volumes => objects::volumes(operator).await,
            Self::Keys => settings::keys(operator).await,
            Self::Settings => settings::settings(operator).await,
            Self::Credentials => settings::credentials(operator).await,
            Self::Reports => settings::reports(operator).await,
            Self::Exec => streams::exec(operator).await,
            Self::Logs => streams::logs(operator).await,
            Self::OneOff => streams::one_off(operator).await,
            Self::Watches => streams::watches(operator).await,
            Self::WorkerJoinsAndLeaves => {
                operator.add_node("w9", NodeRole::Worker).await;
                operator.leave("w9", false).await;
            }
            Self::ManagerJoins => operator.add_node("m9", NodeRole::Manager).await,
        }
    }
}
