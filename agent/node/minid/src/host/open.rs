//! Opens a closed cluster: its manager gets a port, at which nodes can join and deploy keys can
//! connect. Only the manager restarts, so the tasks keep running.

use std::time::Duration;

use api::v1::{InitReply, OpenClusterRequest};
use server::Listening;
use tonic::Status;

use super::Host;
use super::create::reply;
use crate::addresses::{self, ManagerAddresses};
use crate::daemon::Phase;
use crate::host_state;
use crate::member::Member;

/// How long the manager may take to store its new address.
const TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Host {
    /// Returns `None` unless this host had a closed cluster. In either case, its cluster knows the
    /// address of this host afterwards, even if another request has begun to open it.
    pub(super) async fn open_cluster(
        &self,
        request: &OpenClusterRequest,
    ) -> Result<Option<InitReply>, Status> {
        let changing = self.0.lock().await;
        let Phase::Member(member) = self.0.phase() else {
            return Ok(None);
        };
        let was_closed = member.state().is_closed();
        if was_closed {
            self.0.manager()?;
            self.listen_for_others(&member, request).await?;
        }
        drop(changing);

        if !was_closed && !has_local_address(&member) {
            return Ok(None);
        }
        let opened = tokio::time::timeout(TIMEOUT, wait_until_open(&member)).await;
        let opened = opened.map_err(|_| {
            Status::failed_precondition(
                "the manager listens for other hosts now, but has yet to store its address; see `minictl info`, and try again",
            )
        })?;
        Ok(was_closed.then_some(opened))
    }

    /// Restarts the manager on a port. If that fails, the cluster stays closed.
    async fn listen_for_others(
        &self,
        member: &Member,
        request: &OpenClusterRequest,
    ) -> Result<(), Status> {
        let addresses = self.choose_addresses(request)?;
        if let Ok(listen) = addresses.listen.parse() {
            Listening::on(listen).map_err(|error| {
                Status::failed_precondition(format!(
                    "listen on {listen}: {error}; free the port, or choose another one with --listen-addr"
                ))
            })?;
        }

        let Err(status) = self.restart_at(member, &addresses).await else {
            return Ok(());
        };
        let closed = ManagerAddresses::closed(self.0.options());
        self.restart_at(member, &closed).await?;
        Err(status)
    }

    fn choose_addresses(&self, request: &OpenClusterRequest) -> Result<ManagerAddresses, Status> {
        let options = self.0.options();
        let chosen =
            ManagerAddresses::open(options, &request.listen_address, &request.advertise_address);
        if chosen.is_ok() || request.peer.is_empty() {
            return chosen;
        }

        // Most servers have several addresses, such as that of Docker's bridge.
        let peer = format!("{}:{}", request.peer, api::CLUSTER_PORT);
        match addresses::source_address(&[peer]).filter(|address| !address.is_loopback()) {
            Some(source) => Ok(ManagerAddresses {
                is_default: true,
                ..ManagerAddresses::open(options, "", &source.to_string())?
            }),
            None => chosen,
        }
    }

    async fn restart_at(
        &self,
        member: &Member,
        addresses: &ManagerAddresses,
    ) -> Result<(), Status> {
        member
            .change_state(|state| state.set_addresses(addresses))
            .map_err(Status::internal)?;
        self.0.stop_manager(member).await;
        let started = self.0.start_manager(member).await;
        started.map(drop).map_err(Status::failed_precondition)
    }
}

/// Returns whether the cluster still has an address of this node that only its own host can reach.
fn has_local_address(member: &Member) -> bool {
    member.manager().is_some_and(|manager| {
        let addresses = server::manager_addresses(&manager.status());
        addresses.iter().any(|one| api::connect::is_local(one))
    })
}

async fn wait_until_open(member: &Member) -> InitReply {
    loop {
        // `keep_manager_address` does the same later, and logs a failure.
        let _ = host_state::announce_address(member).await;

        if let Some(manager) = member.manager()
            && !has_local_address(member)
            && let Some(cluster) = manager.replica().view().cluster()
        {
            return reply(cluster, manager.node_id(), member.state().advertise);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
