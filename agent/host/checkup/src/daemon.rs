//! Checks that the `minid` of a host takes part in its cluster.

use std::time::Duration;

use api::v1::host_client::HostClient;
use api::v1::host_reply::State;
use api::v1::{GetHostRequest, GetStatusRequest, HostReply};
use diagnosis::{Advice, Kind, Problem, Subject, quorum};
use engine::Config;
use model::NodeRole;
use tokio::time::timeout;
use tonic::transport::Channel;
use tonic::{Response, Status};

const TIMEOUT: Duration = Duration::from_secs(8);

/// What a `minid` says about itself.
#[derive(Clone, Debug)]
pub enum Daemon {
    /// It doesn't run, or doesn't answer.
    Silent(Status),
    /// It is not part of a cluster.
    Inactive,
    /// It is a worker with a session.
    Worker,
    /// It is a manager, so it can be asked for the problems of its cluster.
    Manager,
    /// It is part of a cluster, but doesn't work.
    Impaired(Problem),
}

impl Daemon {
    /// Asks the daemon at the other end of a channel.
    pub async fn ask(channel: Channel) -> Daemon {
        let mut client = HostClient::new(channel.clone());
        let host = match answer(client.get_host(GetHostRequest {})).await {
            Ok(host) => host,
            Err(status) => return Daemon::Silent(status),
        };
        // Without a quorum no node works, so that is the one thing to report. A manager that
        // can't give its status has the reason in its reply above.
        if host.role() == NodeRole::Manager
            && let Ok(status) = answer(api::control(channel).get_status(GetStatusRequest {})).await
            && let (managers, reachable) = status.voters()
            && let Some(problem) = quorum::lost(managers, reachable)
        {
            return Daemon::Impaired(problem);
        }
        Daemon::of(&host)
    }

    /// Returns its problem. Only a host that [`is_node`] needs a daemon that answers.
    pub fn problem(&self, is_node: bool) -> Option<Problem> {
        match self {
            Daemon::Silent(status) if is_node => {
                let cause = format!(
                    "it is a node of a cluster, but minid doesn't answer ({})",
                    status.message()
                );
                let sentence = "see `systemctl status minid`, and start it with {}";
                Some(problem(&cause).with_advice(Advice::run(sentence, "systemctl start minid")))
            }
            Daemon::Impaired(problem) => Some(problem.clone()),
            Daemon::Silent(_) | Daemon::Inactive | Daemon::Worker | Daemon::Manager => None,
        }
    }

    fn of(host: &HostReply) -> Daemon {
        match host.state() {
            State::Inactive => Daemon::Inactive,
            State::Locked => {
                let advice = Advice::run("unlock it with {}", "minictl cluster unlock");
                Daemon::Impaired(problem("this manager is locked").with_advice(advice))
            }
            State::Active if host.error.is_empty() => match host.role() {
                NodeRole::Manager => Daemon::Manager,
                NodeRole::Worker => Daemon::Worker,
            },
            State::Active | State::Pending | State::Error => {
                let reason = match host.error.as_str() {
                    "" => "it is waiting for its managers",
                    error => error,
                };
                let cause = format!("it does not take part in its cluster: {reason}");
                Daemon::Impaired(problem(&cause))
            }
        }
    }
}

/// Returns whether a host has joined a cluster, according to the files of `minid`.
pub fn is_node(config: &Config) -> bool {
    config.data_root.join("cluster/node.json").exists()
}

fn problem(cause: &str) -> Problem {
    Problem::new(Subject::Host, Kind::Daemon, cause)
}

async fn answer<T>(call: impl Future<Output = Result<Response<T>, Status>>) -> Result<T, Status> {
    let late = |_| Status::deadline_exceeded(format!("no answer within {TIMEOUT:?}"));
    Ok(timeout(TIMEOUT, call).await.map_err(late)??.into_inner())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_says_why_it_takes_no_part() {
        for (state, error, expected) in [
            (State::Inactive, "", None),
            (State::Active, "", None),
            (State::Active, "no answer", Some("no answer")),
            (State::Pending, "", Some("waiting for its managers")),
            (State::Locked, "", Some("cluster unlock")),
            (State::Error, "the disk is full", Some("the disk is full")),
        ] {
            let mut host = HostReply {
                error: error.to_owned(),
                ..HostReply::default()
            };
            host.set_state(state);
            match (Daemon::of(&host).problem(true), expected) {
                (Some(found), Some(words)) => assert!(found.to_string().contains(words), "{found}"),
                (found, expected) => assert!(found.is_none() && expected.is_none(), "{found:?}"),
            }
        }
    }
}
