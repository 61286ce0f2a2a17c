//! How this host leaves its cluster.

use api::refusal::{is_not_yet, not_yet};
use api::retry::{self, is_outcome_unknown};
use api::v1::dispatcher_client::DispatcherClient;
use api::v1::membership_client::MembershipClient;
use api::v1::*;
use std::time::Duration;
use tonic::Status;
use tonic::transport::Channel;

use super::Host;
use crate::daemon::Phase;
use crate::description::hostname;
use crate::member::{Admission, Member};
use crate::session::is_answer;
use crate::work;

/// How long to wait for an answer of the managers.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// How often to ask whether the volumes have moved.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How many times in a row no manager may answer meanwhile, for example during an election.
const MAX_UNANSWERED: u32 = 10;

impl Host {
    /// Waits until the managers have moved the volumes and tasks to other nodes. Returns the data
    /// that stays on this host.
    ///
    /// # Errors
    /// Without `force`: a volume can't be moved, or no manager answers and this node may have one.
    pub(super) async fn hand_over_volumes(
        &self,
        request: &LeaveRequest,
    ) -> Result<Vec<String>, Status> {
        let Phase::Member(member) = self.0.phase() else {
            return Ok(Vec::new());
        };
        if has_cluster_state(&member) && !request.force {
            return Err(Status::failed_precondition(self.cost_of_leaving(&member)));
        }
        if member
            .manager()
            .is_some_and(|manager| manager.status().voters() < 2)
        {
            // The cluster ends with its last manager.
            return Ok(Vec::new());
        }
        let departure = DepartRequest {
            force: request.force,
            without_volumes: request.without_volumes,
            boot_id: self.0.boot_id(),
        };
        let mut unanswered = 0;
        loop {
            match depart(&member, departure).await {
                Some(DepartReply {
                    refusal: Some(why), ..
                }) => return Err(Status::failed_precondition(why)),
                Some(reply) if !reply.hands_over => return Ok(reply.left_behind),
                Some(_) => unanswered = 0,
                None => {
                    let volumes = self.volumes_of_services()?;
                    unanswered += 1;
                    if volumes.is_empty() || request.force || request.without_volumes {
                        return Ok(volumes);
                    } else if unanswered == MAX_UNANSWERED {
                        return Err(Status::failed_precondition(format!(
                            "no manager answers, so other nodes can't take over {}; try again later, or leave with --without-volumes",
                            volumes.join(", ")
                        )));
                    }
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// The volumes that services needed on this host when it last heard of the managers.
    fn volumes_of_services(&self) -> Result<Vec<String>, Status> {
        let volumes = engine::needed_volumes(&self.0.options().data_root)
            .map_err(|error| Status::internal(sys::error::chain(&error)))?;
        Ok(volumes
            .iter()
            .map(|name| format!("volume `{name}`"))
            .collect())
    }

    /// Leaves the cluster. Stops the tasks before telling the managers, so that no task runs next
    /// to its replacement. Returns the ids of containers that are still running.
    pub(super) async fn leave_cluster(&self, force: bool) -> Result<Vec<String>, Status> {
        let _changing = self.0.lock().await;
        let left = match self.0.phase() {
            Phase::Inactive => {
                return Err(Status::failed_precondition(
                    "this node is not part of a cluster",
                ));
            }
            Phase::Member(member) if has_cluster_state(&member) && !force => {
                return Err(Status::failed_precondition(self.cost_of_leaving(&member)));
            }
            Phase::Member(member) => self.end_membership(&member).await,
            Phase::Locked(_) | Phase::Failed(_) if !force => {
                return Err(Status::failed_precondition(format!(
                    "this node can't reach its managers: use --force to stop its tasks and leave without telling them. {}",
                    self.loss_of_state()
                )));
            }
            Phase::Locked(_) | Phase::Failed(_) => self.0.remove_tasks().await,
        };
        self.0.deactivate().await.map_err(Status::internal)?;
        Ok(left)
    }

    /// Stops the tasks of a node. Tells the managers before and after.
    async fn end_membership(&self, member: &Member) -> Vec<String> {
        let departure = DepartRequest {
            force: true,
            without_volumes: true,
            boot_id: self.0.boot_id(),
        };
        let ends_tasks = depart(member, departure)
            .await
            .map(|reply| reply.ends_tasks);
        // Without a session it isn't told which tasks to stop.
        if ends_tasks == Some(true) && member.session_error().is_empty() {
            work::wait_for_tasks(member.worker()).await;
        }
        let left = self.0.remove_tasks().await;
        member.abort_tasks();
        leave_group(member).await;
        if ends_tasks.is_some() {
            let goodbye = GoodbyeRequest {
                left_running: !left.is_empty(),
                join_failed: false,
                boot_id: self.0.boot_id(),
            };
            report_departure(member, goodbye).await;
        }
        left
    }

    fn cost_of_leaving(&self, member: &Member) -> String {
        let name = hostname(self.0.options());
        match member.manager().map(|manager| manager.status().voters()) {
            None => format!("this node is a manager that doesn't run now (see `minictl info`), and only leaves with --force. {}", self.loss_of_state()),
            Some(0 | 1) => "this node is a manager, and it is the last one: the cluster and all its data would be lost; \
                promote another node and demote this one, or save the cluster with `minictl cluster backup -o FILE` and leave with --force".to_owned(),
            Some(voters) => format!(
                "this node is a manager, and {} of {voters} managers would be left; demote it first (`minictl node demote {name}`), or leave with --force if the others work",
                voters - 1
            ),
        }
    }

    fn loss_of_state(&self) -> String {
        format!(
            "On a manager, that deletes its copy of all stacks and secrets: unless another manager works, first make a copy of {}",
            self.0.options().data_root.join("cluster").display()
        )
    }
}

/// Returns whether this node may have the only copy of the cluster's state, even if its manager has
/// stopped, as on a full disk.
fn has_cluster_state(member: &Member) -> bool {
    let state = member.state();
    let is_dismissed = state.is_clone || member.admission() == Admission::Removed;
    member.manager().is_some() || (state.raft_id.is_some() && !is_dismissed)
}

/// Leaves the managers' group, if others can go on; a node that leaves by force leaves even if no
/// manager answers.
async fn leave_group(member: &Member) {
    let Some(manager) = member.manager() else {
        return;
    };
    if manager.status().voters() < 2 {
        return;
    }
    manager.hand_over(ANSWER_TIMEOUT).await;
    let left = call_managers(member, |channel| async {
        MembershipClient::new(channel)
            .leave(LeaveGroupRequest {})
            .await
    });
    if matches!(left.await, Some(Ok(_))) {
        return;
    }

    tracing::warn!(
        "could not tell a manager that this one leaves: remove it there with `minictl node demote` and `minictl node rm`"
    );
}

/// Tells a manager that this node is about to leave; `None` if no manager answers.
async fn depart(member: &Member, request: DepartRequest) -> Option<DepartReply> {
    let answer = call(member, |mut managers| async move {
        Ok(managers.depart(request).await?.into_inner())
    });
    // A manager refuses if it no longer knows this node.
    answer.await.map(Result::unwrap_or_default)
}

/// Tells a manager that this node has left, and whether tasks are still running.
pub(super) async fn report_departure(member: &Member, goodbye: GoodbyeRequest) {
    let answer = call(member, |mut managers| async move {
        managers.goodbye(goodbye).await.map(drop)
    });
    if !matches!(answer.await, Some(Ok(()))) {
        tracing::warn!(
            "could not tell a manager that this node has left: remove it there with `minictl node rm`"
        );
    }
}

/// Sends a request to the dispatcher, with [`call_managers`].
pub(super) async fn call<A, F>(
    member: &Member,
    request: impl Fn(DispatcherClient<Channel>) -> F,
) -> Option<Result<A, Status>>
where
    F: Future<Output = Result<A, Status>>,
{
    call_managers(member, |channel| request(DispatcherClient::new(channel))).await
}

/// Sends an idempotent request to the managers, and waits for an election if they have one. Returns
/// the last refusal if all refuse, and nothing if none answers.
async fn call_managers<A, F>(
    member: &Member,
    request: impl Fn(Channel) -> F,
) -> Option<Result<A, Status>>
where
    F: Future<Output = Result<A, Status>>,
{
    let response = retry::repeat(ANSWER_TIMEOUT, is_not_yet, || call_each(member, &request));
    match response.await {
        Err(status) if is_outcome_unknown(&status) => None,
        response => Some(response),
    }
}

/// Calls the managers in turn until one succeeds.
async fn call_each<A, F>(member: &Member, request: impl Fn(Channel) -> F) -> Result<A, Status>
where
    F: Future<Output = Result<A, Status>>,
{
    let mut failure = Status::unavailable("no manager can be reached");
    let mut refused = None;
    for address in member.manager_addresses() {
        // Prefer other managers: the local one may be stopping.
        let is_own = address == member.state().advertise;
        if is_own
            && member
                .manager()
                .is_some_and(|own| own.status().voters() > 1)
        {
            continue;
        }
        match tokio::time::timeout(ANSWER_TIMEOUT, request(member.channel(&address))).await {
            Ok(Ok(response)) => return Ok(response),
            Ok(Err(status)) if !is_answer(&status) => {}
            Ok(Err(status)) if is_outcome_unknown(&status) => failure = not_yet(status.message()),
            Ok(Err(status)) => refused = Some(status),
            Err(_) => {}
        }
    }
    Err(refused.unwrap_or(failure))
}
