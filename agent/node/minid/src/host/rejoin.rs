//! How a node that can't get a session returns with a token: its certificate has expired, the root
//! was replaced, or the managers have other addresses. It keeps its ID, its tasks and its volumes.

use std::time::Duration;

use api::v1::{JoinReply, JoinRequest};
use tonic::Status;

use super::Host;
use crate::daemon::Phase;
use crate::member::Member;
use crate::{addresses, join, renewal};

/// How long to wait for the session. The node may first try addresses that no longer answer.
const SESSION_TIMEOUT: Duration = Duration::from_secs(45);

impl Host {
    /// Returns this node if it has no session, and doesn't get one in a moment.
    pub(super) async fn disconnected_member(&self) -> Option<Member> {
        let Phase::Member(member) = self.0.phase() else {
            return None;
        };

        self.0.wait_ready().await;
        (!member.session_error().is_empty() && !member.state().is_clone).then_some(member)
    }

    /// Gets a new certificate for this node, and waits until it has a session.
    pub(super) async fn rejoin(
        &self,
        member: &Member,
        request: JoinRequest,
    ) -> Result<JoinReply, Status> {
        self.require_same_address(member, &request)?;
        let reply = self.readmit(member, &request).await?;

        match tokio::time::timeout(SESSION_TIMEOUT, member.connected()).await {
            Ok(()) => Ok(reply),
            Err(_) => Err(Status::failed_precondition(format!(
                "this node has a new certificate, but is not connected yet, and keeps trying: {}",
                member.session_error()
            ))),
        }
    }

    fn require_same_address(&self, member: &Member, request: &JoinRequest) -> Result<(), Status> {
        if request.advertise_address.is_empty() && request.listen_address.is_empty() {
            return Ok(());
        }

        let (_, advertise) = addresses::choose(
            self.0.options(),
            &request.listen_address,
            &request.advertise_address,
        )?;
        if advertise == member.state().advertise {
            return Ok(());
        }
        Err(Status::failed_precondition(format!(
            "this node already belongs to the cluster {}, with another address: leave out --advertise-addr and --listen-addr, or leave first with `minictl cluster leave`",
            member.peer().cluster_id
        )))
    }

    async fn readmit(&self, member: &Member, request: &JoinRequest) -> Result<JoinReply, Status> {
        let _changing = self.0.lock().await;
        if !matches!(self.0.phase(), Phase::Member(current) if current.is_same(member)) {
            return Err(Status::aborted("this node has left its cluster meanwhile"));
        }

        let managers = join::named_managers(request)?;
        let description = self.0.machine().describe();
        let former = member.tls().credential();
        let issued =
            join::request_readmission(&request.token, &managers, description, former).await?;
        let reply = issued.reply;

        member
            .change_state(|state| state.managers = managers)
            .and_then(|()| renewal::use_until_next_session(member, issued.credential))
            .map_err(Status::internal)?;
        Ok(JoinReply {
            node_id: reply.node_id,
            role: reply.role,
            managers: 0,
            pending: reply.pending,
            returned: true,
        })
    }
}
