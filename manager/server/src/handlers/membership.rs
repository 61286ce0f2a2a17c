//! Adds managers to the Raft group, and removes them.

use std::collections::BTreeSet;
use std::time::Duration;

use api::refusal::{self, Reason};
use api::v1::membership_server::Membership as Service;
use api::v1::{
    DescribeRequest, JoinGroupReply, JoinGroupRequest, LeaveGroupReply, LeaveGroupRequest,
};
use consensus::Member;
use model::{ManagerMember, Node, NodeRole};
use store::Change;
use tonic::{Code, Request, Response, Status};

use super::request::{caller, request_id};
use super::while_leading::deposed;
use crate::dispatcher::publish_cluster_info;
use crate::failure;
use crate::manager::Manager;

/// How long a new manager may take to answer a call back.
const CALL_BACK_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a manager that moves is looked for at its old address.
const CLONE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long it may take to catch up before it gets a vote.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(300);
/// How long it may take after that to show that it keeps up.
const READY_TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) struct Membership(pub(crate) Manager);

#[tonic::async_trait]
impl Service for Membership {
    async fn join(
        &self,
        request: Request<JoinGroupRequest>,
    ) -> Result<Response<JoinGroupReply>, Status> {
        // A former leader would wait in vain for the new manager to catch up with it.
        tokio::select! {
            biased;
            joined = self.admit(request) => joined,
            status = deposed(&self.0) => Err(status),
        }
    }

    async fn leave(
        &self,
        request: Request<LeaveGroupRequest>,
    ) -> Result<Response<LeaveGroupReply>, Status> {
        let node_id = caller(&request)?.node_id()?.to_owned();
        self.demote(&node_id, None).await?;
        Ok(Response::new(LeaveGroupReply {}))
    }
}

impl Membership {
    /// Adds a manager to the group, or notes its new address.
    async fn admit(
        &self,
        request: Request<JoinGroupRequest>,
    ) -> Result<Response<JoinGroupReply>, Status> {
        let node_id = caller(&request)?.node_id()?.to_owned();
        let request_id = request_id(&request)?;
        let JoinGroupRequest { raft_id, address } = request.into_inner();
        let member = Member {
            node_id: node_id.clone(),
            address: address.clone(),
        };
        let known = self.0.status().members;
        let known = known.iter().find(|known| known.id == raft_id);
        let process_id = match self.call_back(&member, raft_id).await {
            Ok(process_id) => process_id,
            Err(reason) if known.is_some_and(|known| known.voter) => {
                return Err(Status::failed_precondition(reason));
            }
            Err(reason) => return Err(self.turn_away(&node_id, &reason).await),
        };
        if let Some(known) = known.filter(|known| known.member != member) {
            self.refuse_clone(&known.member, raft_id, &process_id)
                .await?;
            // The group may need its vote to agree on anything, including this change.
            self.0.peers().moved(&known.member.address, &member);
        }
        self.0
            .change(&request_id, |view| {
                let node = view.nodes().get(&node_id);
                let node = node.ok_or_else(|| refusal::removed(&node_id))?;
                if node.spec.role() != NodeRole::Manager {
                    return Err(Status::permission_denied(format!(
                        "node {node_id} is to be a worker"
                    )));
                }
                let mut node = Node::clone(node);
                node.member = Some(ManagerMember {
                    raft_id,
                    address: address.clone(),
                });
                Ok(vec![Change::update(node)])
            })
            .await?;
        let consensus = self.0.consensus();
        let places = consensus.status().members;
        if let Some(place) = places
            .iter()
            .find(|member| member.id == raft_id && member.voter)
        {
            if place.member != member {
                let moved = consensus.move_member(raft_id, member).await;
                moved.map_err(failure::membership)?;
                tracing::info!(
                    node = node_id,
                    raft_id,
                    address,
                    "a manager has another address"
                );
            }
            let voters = u32::try_from(consensus.status().voters()).unwrap_or(u32::MAX);
            return Ok(Response::new(JoinGroupReply { voters }));
        }
        // It no longer has its old place, under another Raft ID.
        let former: Vec<u64> = consensus
            .status()
            .members
            .iter()
            .filter(|known| known.member.node_id == node_id && known.id != raft_id)
            .map(|known| known.id)
            .collect();
        for id in former {
            consensus.remove(id).await.map_err(failure::membership)?;
        }
        let caught_up =
            tokio::time::timeout(CATCH_UP_TIMEOUT, consensus.add_learner(raft_id, member)).await;
        let Ok(added) = caught_up else {
            return Err(self.turn_away(&node_id, "it does not catch up").await);
        };
        added.map_err(failure::membership)?;
        if let Err(reason) = consensus.await_ready(raft_id, READY_TIMEOUT).await {
            return Err(self.turn_away(&node_id, &reason.to_string()).await);
        }
        consensus
            .promote(BTreeSet::from([raft_id]))
            .await
            .map_err(failure::membership)?;
        // If this leader were lost now, nodes that know no other manager would be stranded.
        publish_cluster_info(&self.0, &self.0.replica().view());
        tracing::info!(
            node = node_id,
            raft_id,
            address,
            "a manager has joined the group"
        );
        let voters = u32::try_from(consensus.status().voters()).unwrap_or(u32::MAX);
        Ok(Response::new(JoinGroupReply { voters }))
    }

    /// Makes a node a worker, and removes it from the group. `message` tells people why.
    async fn demote(&self, node_id: &str, message: Option<&str>) -> Result<(), Status> {
        self.0
            .change("", |view| {
                let Some(node) = view.nodes().get(node_id) else {
                    return Ok(Vec::new());
                };
                let mut node = Node::clone(node);
                node.spec.role = NodeRole::Worker.into();
                node.spec.witness = None;
                node.member = None;
                if let Some(message) = message {
                    message.clone_into(&mut node.status.message);
                }
                Ok(vec![Change::update(node)])
            })
            .await?;
        let consensus = self.0.consensus();
        let places: Vec<u64> = consensus
            .status()
            .members
            .iter()
            .filter(|known| known.member.node_id == node_id)
            .map(|known| known.id)
            .collect();
        for id in places {
            consensus.remove(id).await.map_err(failure::membership)?;
        }
        Ok(())
    }

    /// Undoes the join of a manager that must not get a vote. Returns the error for it.
    async fn turn_away(&self, node_id: &str, reason: &str) -> Status {
        if !self.0.status().leadership.is_self {
            return Status::unavailable("another manager leads now");
        }
        let message = format!("it can't be a manager: {reason}");
        tracing::warn!(node = node_id, reason, "refused a manager");
        match self.demote(node_id, Some(&message)).await {
            Ok(()) => Status::failed_precondition(format!(
                "this node can't be a manager: {reason}. The managers are as they were, and it can join as a worker"
            )),
            Err(status) => status,
        }
    }

    /// Refuses to move a member while another process answers as that member at its old address.
    async fn refuse_clone(
        &self,
        old: &Member,
        raft_id: u64,
        process_id: &str,
    ) -> Result<(), Status> {
        match tokio::time::timeout(CLONE_TIMEOUT, self.call_back(old, raft_id)).await {
            Ok(Ok(other)) if other != process_id => Err(refusal::refuse(
                Code::FailedPrecondition,
                Reason::DuplicateIdentity,
                format!(
                    "another host runs this same manager, and answers at {}",
                    old.address
                ),
            )),
            _ => Ok(()),
        }
    }

    /// Checks that the new manager can be reached at its address. A member that can't be reached
    /// could cost the group its quorum. Returns the ID of the process that answers.
    async fn call_back(&self, member: &Member, raft_id: u64) -> Result<String, String> {
        let unreachable = |reason: String| {
            format!(
                "the leader ({}) can't reach the joining manager at {}: {reason}; check --advertise-addr, and open the port",
                self.0.hostname(),
                member.address
            )
        };
        let mut client = self
            .0
            .peers()
            .raft(member)
            .map_err(|error| unreachable(error.to_string()))?;
        let answer = tokio::time::timeout(
            CALL_BACK_TIMEOUT,
            client.describe(DescribeRequest::default()),
        )
        .await;
        let answer = answer
            .map_err(|_| unreachable("no answer".to_owned()))?
            .map_err(|status| unreachable(status.message().to_owned()))?;
        let answer = answer.into_inner();
        if answer.raft_id == raft_id {
            Ok(answer.process_id)
        } else {
            Err(unreachable("another manager answers there".to_owned()))
        }
    }
}
