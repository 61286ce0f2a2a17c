//! The state of the Raft group, as its members report it. It can be asked for without a leader.

use std::time::Duration;

use api::v1::{DescribeReply, DescribeRequest, ManagerStatus, StatusReply};
use consensus::MemberStatus;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

use super::raft::describe;
use crate::manager::Manager;

/// How long a manager that is close by may take to describe itself.
const DESCRIBE_TIMEOUT: Duration = Duration::from_millis(700);
/// How many more round trips a distant manager gets to describe itself: for the handshakes, and for
/// a lost packet.
const DESCRIBE_ROUND_TRIPS: u32 = 8;
/// The pause before the managers are asked again whether one of them commits.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Returns the state of each manager. Only those count as reachable that the leader gets
/// acknowledgements from.
pub(crate) async fn status(manager: &Manager) -> StatusReply {
    let status = manager.status();
    let view = manager.replica().view();
    let answers = ask_all(manager, &status.members, None).await;
    let of_leaders = answers.iter().flatten();
    let of_leader = of_leaders
        .filter(|answer| !answer.acknowledging.is_empty())
        .max_by_key(|answer| answer.term);
    let is_reachable = |member: &MemberStatus, answer: &Option<DescribeReply>| {
        answer.is_some() && of_leader.is_none_or(|leader| leader.acknowledging.contains(&member.id))
    };
    let members = || status.members.iter().zip(&answers);
    // A leader that is cut off doesn't notice at once. Without a majority there is no leader.
    let working = members().filter(|(member, answer)| member.voter && is_reachable(member, answer));
    let has_quorum = working.count() >= status.quorum();
    let leader = status.leadership.leader.filter(|_| has_quorum);

    let managers = members().map(|(member, answer)| {
        let node = view.nodes().get(&member.member.node_id);
        let reachable = is_reachable(member, answer);
        let described = answer.clone().unwrap_or_default();
        ManagerStatus {
            node_id: member.member.node_id.clone(),
            hostname: node
                .map(|node| node.description.hostname.clone())
                .unwrap_or_default(),
            address: member.member.address.clone(),
            raft_id: member.id,
            voter: member.voter,
            leader: reachable && leader == Some(member.id),
            reachable,
            catches_up: of_leader.is_some_and(|leader| leader.catching_up.contains(&member.id)),
            term: described.term,
            last_index: described.last_index,
            committed: described.committed,
            applied: described.applied,
            snapshot: described.snapshot,
            version: described.version,
        }
    });
    let managers: Vec<ManagerStatus> = managers.collect();
    let leader = managers.iter().find(|manager| manager.leader);
    StatusReply {
        cluster_id: manager.cluster_id().to_owned(),
        term: status.leadership.term,
        leader_node_id: leader.map_or_else(String::new, |leader| leader.node_id.clone()),
        managers,
        quorum: u32::try_from(status.quorum()).unwrap_or(u32::MAX),
        tolerance: u32::try_from(status.tolerance()).unwrap_or(u32::MAX),
    }
}

/// Refuses to force a new cluster while the group commits entries, because both clusters would run
/// every service. Managers that answer, but commit nothing, get the time for some elections.
pub async fn refuse_beside_majority(manager: &Manager) -> Result<(), Status> {
    let status = manager.status();
    let mut voters = status.members.clone();
    voters.retain(|member| member.voter);
    let deadline = Instant::now() + status.max_wait * 4;
    while voters.len() > 1 && Instant::now() < deadline {
        let answers = ask_all(manager, &voters, None).await;
        let answering = answers.iter().flatten().count();
        if answering < status.quorum() {
            break;
        }
        let attempts = ask_all(manager, &voters, Some(status.max_wait)).await;
        let commits = |answer: &DescribeReply| answer.commits == Some(true);
        if attempts.iter().flatten().any(commits) {
            return Err(Status::failed_precondition(format!(
                "this cluster has not lost its quorum: {answering} of the {} managers answer, and {} are enough. Two clusters would run every service twice; \
                 to have fewer managers, use `minictl node demote`",
                voters.len(),
                status.quorum()
            )));
        }
        sleep(RETRY_INTERVAL).await;
    }
    Ok(())
}

/// Asks the members to describe themselves. With `commit_within`, they try to commit an entry
/// first.
async fn ask_all(
    manager: &Manager,
    members: &[MemberStatus],
    commit_within: Option<Duration>,
) -> Vec<Option<DescribeReply>> {
    let request = DescribeRequest {
        try_commit: commit_within.is_some(),
    };
    let ask = async |member: &MemberStatus| {
        if member.id == manager.raft_id() {
            return Some(describe(manager, request).await);
        }
        let distance = member.round_trip.unwrap_or_default() * DESCRIBE_ROUND_TRIPS;
        let max_wait = DESCRIBE_TIMEOUT + distance + commit_within.unwrap_or_default();
        let mut client = manager.peers().raft(&member.member).ok()?;
        let answer = timeout(max_wait, client.describe(request)).await;
        Some(answer.ok()?.ok()?.into_inner())
    };
    let mut asking = Vec::new();
    for member in members {
        asking.push(ask(member));
    }
    join_all(asking).await
}
