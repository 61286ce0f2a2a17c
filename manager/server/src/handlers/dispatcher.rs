//! The service for nodes: registration, heartbeats, settings, assignments and reports.

use std::pin::Pin;
use std::time::Instant;

use api::refusal;
use api::v1::dispatcher_server::Dispatcher as Service;
use api::v1::{
    AssignmentsMessage, AssignmentsRequest, DepartReply, DepartRequest, ExecInput, ExecOutput,
    GoodbyeReply, GoodbyeRequest, HasStackReply, HasStackRequest, HeartbeatReply, HeartbeatRequest,
    NodeExec, NodeLogs, NodeProblems, SendLogsReply, SessionMessage, SessionRequest,
    UpdateTasksReply, UpdateTasksRequest,
};
use model::{Node, NodeDescription, NodeHost, NodeState};
use prost::Message;
use store::{Change, View};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt};
use tonic::{Code, Request, Response, Status, Streaming};

use super::description::{self, Reservation, UniqueValue};
use super::request::caller;
use super::{clones, nodes};
use crate::dispatcher::{Report, check_report, send_assignments, send_session};
use crate::leader;
use crate::manager::Manager;
use crate::node_requests::{CallerChannels, LogMessage, NodeRequests};

/// The reply to a node whose session has ended. It registers again.
const SESSION_OVER: &str = "this session has ended; start a new one";
/// How many bytes of what a node cannot do are kept.
const MAX_PROBLEM_BYTES: usize = 64 << 10;

pub(crate) struct Dispatcher(pub(crate) Manager);

#[tonic::async_trait]
impl Service for Dispatcher {
    type SessionStream = Pin<Box<dyn Stream<Item = Result<SessionMessage, Status>> + Send>>;
    type AssignmentsStream = ReceiverStream<Result<AssignmentsMessage, Status>>;
    type SendExecStream = Pin<Box<dyn Stream<Item = Result<ExecInput, Status>> + Send>>;

    async fn session(
        &self,
        request: Request<SessionRequest>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        let caller = caller(&request)?;
        let node_id = caller.node_id()?.to_owned();
        let from = caller.address.clone().unwrap_or_default();
        let info = request.into_inner();
        clones::admit(&self.0, &node_id, &clones::host_of(&caller, info.boot_id)).await?;
        super::former_managers::admit(&self.0, &node_id, &info).await?;
        self.note(&node_id, &from, info, true).await?;
        let term = self.0.status().leadership.term;
        let opened = self
            .0
            .sessions()
            .open(&node_id, &from, term, Instant::now());
        let session_id = opened.id;
        tracing::info!(
            node = node_id,
            session = session_id,
            from,
            "a node has connected"
        );
        let (tx, rx) = mpsc::channel(4);
        self.0.counters().session_begun();
        tokio::spawn(send_session(
            self.0.clone(),
            node_id,
            session_id,
            opened.streams,
            tx,
        ));
        Ok(Response::new(Box::pin(ReceiverStream::new(rx))))
    }

    async fn heartbeat(
        &self,
        request: Request<HeartbeatRequest>,
    ) -> Result<Response<HeartbeatReply>, Status> {
        let caller = caller(&request)?;
        let node_id = caller.node_id()?.to_owned();
        let from = caller.address.clone().unwrap_or_default();
        let info = request.get_ref();
        let now = Instant::now();
        let period = {
            let mut sessions = self.0.sessions();
            if !sessions.heartbeat(&node_id, &info.session_id, &from, now) {
                return Err(Status::not_found(SESSION_OVER));
            }
            sessions.period()
        };
        let view = self.0.replica().view();
        let state = self.0.dispatcher();
        let is_approved = is_approved(&view, &node_id);
        if is_approved {
            state.usages().put(&view, &node_id, &info.usage, now);
            state
                .requests()
                .put(&view, &node_id, &info.requests, crate::clock::now());
        }
        state.measurements().put(&node_id, info);
        if let Some(host) = info.host {
            state.usages().put_node(&node_id, host, now);
        }
        state
            .requests()
            .rounds
            .insert(node_id.clone(), info.count_round);
        if let Some(changed) = info.changed.clone() {
            self.note(&node_id, &from, changed, false).await?;
        }
        if is_approved && let Some(report) = info.storage.clone() {
            super::storage::store(&self.0, &node_id, report).await?;
        }
        if is_approved && let Some(host) = info.host {
            leader::note_memory(&self.0, &node_id, host).await?;
        }
        leader::set_unreachable(&self.0, &node_id, false).await?;
        let shutdown = super::shutdown::advance(&self.0, &node_id, info.shutdown()).await?;
        let next_ms = u32::try_from(period.as_millis()).unwrap_or(u32::MAX);
        Ok(Response::new(HeartbeatReply { next_ms, shutdown }))
    }

    async fn depart(
        &self,
        request: Request<DepartRequest>,
    ) -> Result<Response<DepartReply>, Status> {
        let caller = caller(&request)?;
        let node_id = caller.node_id()?.to_owned();
        let mut reply = DepartReply::default();
        let departure = *request.get_ref();
        let host = clones::host_of(&caller, departure.boot_id);
        if !clones::is_clone(&self.0, &node_id, &host) {
            let step = |view: &View| {
                let Some(node) = view.nodes().get(&node_id) else {
                    return Ok(Vec::new());
                };
                let changes;
                (changes, reply) = nodes::depart(view, node, departure);
                Ok(changes)
            };
            self.0.change("", step).await?;
        }
        Ok(Response::new(reply))
    }

    async fn has_stack(
        &self,
        request: Request<HasStackRequest>,
    ) -> Result<Response<HasStackReply>, Status> {
        let view = self.0.read().await?;
        if !is_approved(&view, caller(&request)?.node_id()?) {
            return Err(Status::permission_denied(
                "this node is not an approved member of the cluster",
            ));
        }
        let exists = view.stacks().named(&request.get_ref().name).is_some();
        Ok(Response::new(HasStackReply { exists }))
    }

    async fn goodbye(
        &self,
        request: Request<GoodbyeRequest>,
    ) -> Result<Response<GoodbyeReply>, Status> {
        let caller = caller(&request)?;
        let node_id = caller.node_id()?.to_owned();
        let GoodbyeRequest {
            left_running,
            join_failed,
            boot_id,
        } = *request.get_ref();
        let host = clones::host_of(&caller, boot_id);
        if clones::is_clone(&self.0, &node_id, &host) {
            clones::forget(&self.0, &node_id, &host).await?;
            return Ok(Response::new(GoodbyeReply {}));
        }

        let (state, message) = if left_running {
            (
                NodeState::Down,
                "it has left the cluster, and some of its tasks could not be ended",
            )
        } else {
            (NodeState::Disconnected, "it has left the cluster")
        };
        self.0.sessions().close(&node_id);
        self.0
            .change("", |view| {
                let Some(known) = view.nodes().get(&node_id) else {
                    return Ok(Vec::new());
                };
                // One that stays in the group is still needed to remove it from there.
                if join_failed && known.member.is_none() && view.tasks_on(&node_id).next().is_none()
                {
                    return nodes::forget(view, known);
                }
                let mut node = Node::clone(known);
                node.status.state = state.into();
                node.status.unreachable = false;
                message.clone_into(&mut node.status.message);
                Ok(vec![Change::update(node)])
            })
            .await?;
        Ok(Response::new(GoodbyeReply {}))
    }

    async fn assignments(
        &self,
        request: Request<AssignmentsRequest>,
    ) -> Result<Response<Self::AssignmentsStream>, Status> {
        let node_id = caller(&request)?.node_id()?.to_owned();
        let streams = {
            let sessions = self.0.sessions();
            let holds = sessions.holds(&node_id, &request.get_ref().session_id);
            sessions.streams(&node_id).filter(|_| holds)
        };
        let streams = streams.ok_or_else(|| Status::not_found(SESSION_OVER))?;
        let (tx, rx) = mpsc::channel(1);
        tokio::spawn(send_assignments(self.0.clone(), node_id, streams, tx));
        Ok(Response::new(ReceiverStream::new(rx)))
    }

    async fn update_tasks(
        &self,
        request: Request<UpdateTasksRequest>,
    ) -> Result<Response<UpdateTasksReply>, Status> {
        let node_id = caller(&request)?.node_id()?.to_owned();
        let mut reported = request.into_inner();
        let streams = {
            let sessions = self.0.sessions();
            let holds = sessions.holds(&node_id, &reported.session_id);
            sessions.streams(&node_id).filter(|_| holds)
        };
        let streams = streams.ok_or_else(|| Status::not_found(SESSION_OVER))?;
        if let Some(problems) = reported.problems.take() {
            streams.set_problems(within(problems));
        }
        if reported.programmed != 0 && streams.programmed().acknowledge(reported.programmed) {
            self.0.dispatcher().progress().send_replace(());
        }
        self.0.counters().reports_received(reported.updates.len());
        let view = self.0.replica().view();
        let mut unknown = Vec::new();
        let mut news = Vec::new();
        for update in reported.updates {
            let status = update.status.unwrap_or_default();
            match check_report(&view, &node_id, &update.task_id, &status) {
                Report::UnknownTask => unknown.push(update.task_id),
                Report::Old => {}
                Report::New(status) => news.push((update.task_id, *status)),
            }
        }
        if !news.is_empty() {
            let receipt = {
                // Reports after the end of the sessions would wait for the next leader.
                let sessions = self.0.sessions();
                if !sessions.holds(&node_id, &reported.session_id) {
                    return Err(Status::not_found(SESSION_OVER));
                }
                self.0.dispatcher().reports().report(&node_id, news)
            };
            if !receipt.written().await {
                return Err(Status::unavailable(
                    "the reported task states could not be saved; report them again",
                ));
            }
        }
        Ok(Response::new(UpdateTasksReply { unknown }))
    }

    async fn send_logs(
        &self,
        request: Request<Streaming<NodeLogs>>,
    ) -> Result<Response<SendLogsReply>, Status> {
        let node_id = caller(&request)?.node_id()?.to_owned();
        let mut sent = request.into_inner();
        let first = first(sent.message().await?)?;
        let node_request = first.node_request.clone();
        let CallerChannels::Logs(tx) = self.0.node_requests().take(&node_request, &node_id)? else {
            return Err(Status::invalid_argument("this request is not for logs"));
        };
        let mut message = Some(first);
        let mut is_complete = false;
        while let Some(part) = message {
            is_complete = !part.more;
            if !part.error.is_empty() && tx.send(LogMessage::Error(part.error)).await.is_err() {
                return Ok(Response::new(SendLogsReply {}));
            }
            if tx.send(LogMessage::Lines(part.lines)).await.is_err() {
                return Ok(Response::new(SendLogsReply {}));
            }
            message = tokio::select! {
                next = sent.message() => next?,
                () = tx.closed() => return Ok(Response::new(SendLogsReply {})),
            };
        }
        self.0.node_requests().done(&node_request);
        if is_complete {
            let _ = tx.send(LogMessage::End).await;
        }
        Ok(Response::new(SendLogsReply {}))
    }

    async fn send_exec(
        &self,
        request: Request<Streaming<NodeExec>>,
    ) -> Result<Response<Self::SendExecStream>, Status> {
        let node_id = caller(&request)?.node_id()?.to_owned();
        let mut sent = request.into_inner();
        let first = first(sent.message().await?)?;
        let CallerChannels::Exec {
            input,
            output,
            ends_with,
        } = self.0.node_requests().take(&first.node_request, &node_id)?
        else {
            return Err(Status::invalid_argument(
                "this request is not for a command",
            ));
        };
        let node_requests = self.0.node_requests().clone();
        tokio::spawn(async move {
            pass_back(first, sent, &output, &node_requests).await;
            drop((output, ends_with));
        });
        let input = ReceiverStream::new(input).map(Ok);
        Ok(Response::new(Box::pin(input)))
    }
}

impl Dispatcher {
    /// Stores the node's description, and marks it as ready if it has just registered. A refusal is
    /// logged, and shown by `node ls`.
    async fn note(
        &self,
        node_id: &str,
        from: &str,
        info: SessionRequest,
        comes: bool,
    ) -> Result<(), Status> {
        let noted = self.update_node(node_id, from, info, comes).await;
        if let Err(status) = &noted
            && matches!(status.code(), Code::AlreadyExists | Code::InvalidArgument)
        {
            let reason = status.message();
            let is_news = self.0.sessions().refuse(node_id, reason);
            if is_news {
                tracing::warn!(node = node_id, reason, "refused a node");
            }
        }
        noted
    }

    async fn update_node(
        &self,
        node_id: &str,
        from: &str,
        info: SessionRequest,
        comes: bool,
    ) -> Result<(), Status> {
        let address = match info.address.as_str() {
            "" => from.to_owned(),
            address => description::address(address)?,
        };
        let reported = description::check(info.description.unwrap_or_default())?;
        let reserved = self.reserve(node_id, from, &reported, &address).await?;
        let change = |view: &View| {
            let known = view
                .nodes()
                .get(node_id)
                .ok_or_else(|| refusal::removed(node_id))?;
            let mut node = Node::clone(known);
            node.description = reported.clone();
            if comes {
                node.status.state = NodeState::Ready.into();
                node.status.fenced = false;
                node.status.former_manager = false;
                node.status.has_later_entries = false;
                node.status.unreachable = false;
                node.status.message.clear();
                let hosts = node.status.hosts.get_or_insert_default();
                hosts.current.get_or_insert(NodeHost {
                    boot_id: info.boot_id,
                    address: from.to_owned(),
                });
            }
            node.status.address.clone_from(&address);
            Ok(if node == **known {
                Vec::new()
            } else {
                vec![Change::update(node)]
            })
        };
        let changed = self.0.change("", change).await;
        drop(reserved);
        changed.map(drop)
    }

    /// Reserves a node's name, address and key, unless it already has them.
    async fn reserve(
        &self,
        node_id: &str,
        from: &str,
        reported: &NodeDescription,
        address: &str,
    ) -> Result<[Reservation; 3], Status> {
        let mut reserved = [None, None, None];
        let view = self.0.replica().view();
        let known = view.nodes().get(node_id);
        let known = known.ok_or_else(|| refusal::removed(node_id))?;
        // A reinstalled host has just joined with a token.
        let is_first_session = known.status.address.is_empty();
        let is_new = is_first_session && !known.pending;
        if known.description.hostname != reported.hostname {
            let name = UniqueValue::Name(&reported.hostname);
            reserved[0] = description::reserve(&self.0, node_id, name, is_new).await?;
        }
        if known.status.address != address {
            let takes_over = is_new || address == from;
            let address = UniqueValue::Address(address);
            reserved[1] = description::reserve(&self.0, node_id, address, takes_over).await?;
        }
        if is_first_session || known.description.tunnel_key != reported.tunnel_key {
            let key = UniqueValue::TunnelKey(&reported.tunnel_key);
            reserved[2] = description::reserve(&self.0, node_id, key, is_new).await?;
        }
        Ok(reserved)
    }
}

/// Returns whether the reports of a node count. They scale services, roll updates back, and reserve
/// the names of projects.
fn is_approved(view: &View, node_id: &str) -> bool {
    view.nodes().get(node_id).is_some_and(|node| !node.pending)
}

/// Returns as many of a node's problems as fit into the size limit for one node.
fn within(mut problems: NodeProblems) -> NodeProblems {
    let mut left = MAX_PROBLEM_BYTES;
    problems.all.retain(|problem| {
        let rest = left.checked_sub(problem.encoded_len());
        left = rest.unwrap_or(left);
        rest.is_some()
    });
    problems
}

fn first<T>(message: Option<T>) -> Result<T, Status> {
    message.ok_or_else(|| Status::invalid_argument("the first message must name the request"))
}

/// Forwards the output of a process until it has ended or the caller has disconnected.
async fn pass_back(
    first: NodeExec,
    mut sent: Streaming<NodeExec>,
    output: &mpsc::Sender<Result<ExecOutput, Status>>,
    node_requests: &NodeRequests,
) {
    let node_request = first.node_request.clone();
    let mut message = Some(first);
    let mut ended = false;
    while let Some(part) = message {
        if !part.error.is_empty() {
            node_requests.done(&node_request);
            let _ = output
                .send(Err(Status::failed_precondition(part.error)))
                .await;
            return;
        }
        if let Some(printed) = part.output {
            ended |= printed.exit_code.is_some();
            if output.send(Ok(printed)).await.is_err() {
                return;
            }
        }
        message = tokio::select! {
            next = sent.message() => next.unwrap_or_default(),
            () = output.closed() => return,
        };
    }
    node_requests.done(&node_request);
    if !ended {
        let lost = "the connection to the task's node was lost; the command may still be running";
        let _ = output.send(Err(Status::unavailable(lost))).await;
    }
}
