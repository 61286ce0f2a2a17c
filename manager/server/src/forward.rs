//! Forwards requests to the leader if this manager doesn't lead, and returns the replies.

use std::convert::Infallible;
use std::error::Error;
use std::fmt::Display;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use api::metadata::{self, LocalUser};
use api::refusal;
use bytes::Bytes;
use consensus::Member;
use http::header::{DATE, InvalidHeaderValue};
use http::{HeaderValue, Request, Response};
use http_body_util::{BodyExt, Full, Limited};
use sys::error::root;
use tonic::body::Body;
use tonic::service::Routes;
use tonic::{Code, ConnectError, Status};
use tower::{Service, ServiceExt};
use tracing::Instrument;

use crate::access::MAX_ID_LENGTH;
use crate::access::{Caller, Connection, Refusal, admit};
use crate::actor;
use crate::budget::Budgets;
use crate::clock::now;
use crate::complete_body::CompleteBody;
use crate::handlers::for_keys;
use crate::manager::{Leader, Manager};
use crate::unauthenticated::MAX_UNAUTHENTICATED_BYTES;

/// How long a request waits for a leader to be found.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// The path of the request with which a node registers, and its maximum size.
const SESSION: &str = "/mini.v1.Dispatcher/Session";
const MAX_SESSION_BYTES: usize = 4 << 20;

/// Where a request comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The cluster's port.
    Network,
    /// The host's socket: people.
    Socket,
}

/// Every request to a manager goes through this: access checks, forwarding, services.
#[derive(Clone)]
pub(crate) struct Gateway {
    pub(crate) manager: Manager,
    pub(crate) routes: Routes,
    pub(crate) origin: Origin,
    pub(crate) budgets: Budgets,
}

impl Service<Request<Body>> for Gateway {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let gateway = self.clone();
        let span = span(&request);
        let answering = async move {
            let started = Instant::now();
            let answered = gateway.answer(request).await;
            let mut answered = answered.unwrap_or_else(|status| status.into_http());
            if let Some(now) = date().and_then(|now| passing(&now).ok()) {
                answered.headers_mut().insert(DATE, now);
            }
            if !tracing::Span::current().is_none() {
                let code = Status::from_header_map(answered.headers())
                    .map_or(Code::Ok, |status| status.code());
                tracing::debug!(?code, took = ?started.elapsed(), "answered");
            }
            Ok(answered)
        };
        Box::pin(answering.instrument(span))
    }
}

/// The log entries of a person's request contain its ID, on every manager that handles it.
fn span(request: &Request<Body>) -> tracing::Span {
    let Some(method) = request.uri().path().strip_prefix("/mini.v1.Control/") else {
        return tracing::Span::none();
    };
    let id = request.headers().get(metadata::REQUEST_ID);
    let id = id.and_then(|id| id.to_str().ok()).unwrap_or_default();
    if id.len() <= MAX_ID_LENGTH {
        tracing::info_span!("request", method, id)
    } else {
        tracing::info_span!("request", method, id = "too long")
    }
}

/// Waits for the whole body of a request, of at most `limit` bytes.
async fn receive(request: Request<Body>, limit: usize) -> Result<Request<Full<Bytes>>, Status> {
    let (head, body) = request.into_parts();
    let body = Limited::new(body, limit).collect().await;
    let body = body.map_err(|error| Status::invalid_argument(error.to_string()))?;
    Ok(Request::from_parts(head, Full::new(body.to_bytes())))
}

impl Gateway {
    async fn answer(self, mut request: Request<Body>) -> Result<Response<Body>, Status> {
        let path = request.uri().path().to_owned();
        let admitted = self.check_access(&request);
        let caller = match &admitted {
            Ok(caller) => caller,
            Err(Refusal::ByView(_, caller)) if led(&path) => caller,
            Err(Refusal::ByView(status, _) | Refusal::Final(status)) => return Err(status.clone()),
        };
        if caller.is_unauthenticated() {
            // Only a complete request goes on: tonic reserves the memory that a message announces,
            // here or at the leader.
            request = receive(request, MAX_UNAUTHENTICATED_BYTES)
                .await?
                .map(Body::new);
        }
        if led(&path)
            && let Leader::Other(leader) = self
                .manager
                .leader(LEADER_TIMEOUT, caller.forwarded)
                .await?
        {
            if path != SESSION {
                return self.forward(request, caller, &leader).await;
            }
            request = match self.begin_session(request, caller, leader).await? {
                SessionOrigin::There(answered) => return Ok(answered),
                SessionOrigin::Here(request) => request,
            };
        }
        let caller = match admitted {
            Ok(caller) => caller,
            // If this manager leads, nobody knows more than it does, but it may only just have been
            // elected.
            Err(_) => {
                self.manager.read().await?;
                self.check_access(&request).map_err(Refusal::into_status)?
            }
        };
        if let Some(key) = &caller.key {
            let budget = self.budgets.of(key);
            let request = request.map(|body| budget.clone().meter(body));
            // Boxed, so that the requests of nodes don't need its memory.
            return Box::pin(for_keys::answer(&self.manager, key, budget, request)).await;
        }
        if let Some((id, identity::Role::Worker)) = &caller.node {
            request = request.map(|body| self.budgets.of(id).meter(body));
        }
        let actor = caller.actor.clone();
        request.extensions_mut().insert(caller);
        let answered = actor::scope(actor, self.routes.oneshot(request)).await;
        Ok(answered.unwrap_or_else(|never| match never {}))
    }

    /// Checks the caller's access. If only this manager's replica refuses it, which may be
    /// outdated, the leader decides.
    fn check_access(&self, request: &Request<Body>) -> Result<Caller, Refusal> {
        if self.origin == Origin::Socket {
            let user = request.extensions().get::<LocalUser>();
            let user = user.map_or("unknown", |user| &user.0);
            let actor = format!("{user}@{}", self.manager.hostname());
            return Ok(Caller::person(actor.escape_default().to_string()));
        }
        let Some(connection) = request.extensions().get::<Connection>() else {
            let status = Status::internal("a connection of unknown origin");
            return Err(Refusal::Final(status));
        };
        admit(
            request.uri().path(),
            connection,
            request.headers(),
            self.manager.cluster_id(),
            &self.manager.replica().view(),
            now(),
        )
    }

    /// Forwards the registration of a node. When the leader is lost, thousands of nodes register at
    /// once. Their requests are sent to the next leader, so that they don't have to retry.
    async fn begin_session(
        &self,
        request: Request<Body>,
        caller: &Caller,
        mut leader: Member,
    ) -> Result<SessionOrigin, Status> {
        let request = receive(request, MAX_SESSION_BYTES).await?;
        let deadline = Instant::now() + LEADER_TIMEOUT;
        loop {
            let copy = request.clone().map(Body::new);
            let answered = self.forward(copy, caller, &leader).await;
            if answered
                .as_ref()
                .is_ok_and(|answered| !is_unavailable(answered))
            {
                return answered.map(SessionOrigin::There);
            }
            let left = deadline.saturating_duration_since(Instant::now());
            let next = async {
                self.manager.succeeded(&leader).await;
                self.manager.leader(left, caller.forwarded).await
            };
            leader = match tokio::time::timeout(left, next).await {
                Err(_) => return answered.map(SessionOrigin::There),
                Ok(Ok(Leader::Other(next))) => next,
                Ok(Ok(Leader::This)) => return Ok(SessionOrigin::Here(request.map(Body::new))),
                Ok(Err(status)) => return Err(status),
            };
        }
    }

    async fn forward(
        &self,
        mut request: Request<Body>,
        caller: &Caller,
        leader: &Member,
    ) -> Result<Response<Body>, Status> {
        let header = |value: &str| {
            passing(value).map_err(|_| Status::internal("a name that fits no header"))
        };
        let headers = request.headers_mut();
        headers.insert(metadata::FORWARDED_BY, header(self.manager.node_id())?);
        headers.remove(metadata::CALLER_NODE);
        headers.remove(metadata::CALLER_ROLE);
        headers.remove(metadata::CALLER_ADDRESS);
        headers.insert(metadata::CALLER_ACTOR, header(&caller.actor)?);
        if let Some(id) = &caller.key {
            headers.insert(metadata::CALLER_NODE, header(id)?);
            headers.insert(metadata::CALLER_ROLE, header(identity::DEPLOY_KEY_ROLE)?);
        }
        if let Some((id, role)) = &caller.node {
            headers.insert(metadata::CALLER_NODE, header(id)?);
            headers.insert(metadata::CALLER_ROLE, header(role.name())?);
        }
        if let Some(address) = &caller.address {
            headers.insert(metadata::CALLER_ADDRESS, header(address)?);
        }

        let mut channel = self
            .manager
            .peers()
            .channel(leader)
            .map_err(|error| not_sent(leader, &error))?;
        let channel = channel
            .ready()
            .await
            .map_err(|error| not_sent(leader, root(&error)))?;
        // A manager that stops finishes its open streams but takes no new ones. A node must not
        // keep a session in which it can't call back.
        let is_session = request.uri().path() == SESSION;
        tokio::select! {
            answered = channel.call(request) => match answered {
                Ok(response) if is_session => {
                    Ok(response.map(|body| CompleteBody::until(body, self.manager.closed())))
                }
                Ok(response) => Ok(response.map(CompleteBody::wrap)),
                Err(error) if is_connect_error(&error) => Err(not_sent(leader, root(&error))),
                Err(error) => Err(lost(leader, root(&error))),
            },
            // A leader that is frozen or cut off would otherwise hold up the request until its
            // connection times out.
            () = self.manager.succeeded(leader) => Err(lost(leader, "another manager leads now")),
        }
    }
}

fn is_connect_error(error: &(dyn Error + 'static)) -> bool {
    error.is::<ConnectError>() || error.source().is_some_and(is_connect_error)
}

fn not_sent(leader: &Member, reason: impl Display) -> Status {
    refusal::not_yet(format!("the leader {leader} can't be reached: {reason}"))
}

fn lost(leader: &Member, reason: impl Display) -> Status {
    Status::unavailable(format!(
        "the leader {leader} can't be reached: {reason}; it is unknown whether the request was carried out"
    ))
}

/// A header whose value changes each time. It is marked as sensitive, so that HPACK doesn't store
/// it: the table would take some kilobytes for each of thousands of nodes.
fn passing(value: &str) -> Result<HeaderValue, InvalidHeaderValue> {
    let mut header = HeaderValue::from_str(value)?;
    header.set_sensitive(true);
    Ok(header)
}

/// The time in the format of HTTP headers (RFC 9110, section 5.6.7).
fn date() -> Option<String> {
    let printer = jiff::fmt::rfc2822::DateTimePrinter::new();
    printer
        .timestamp_to_rfc9110_string(&jiff::Timestamp::now())
        .ok()
}

/// The manager that begins a node's session.
enum SessionOrigin {
    /// The leader has begun the session.
    There(Response<Body>),
    /// This manager is to: it leads by now.
    Here(Request<Body>),
}

/// Whether who was asked leads no more, or cannot now.
fn is_unavailable(answered: &Response<Body>) -> bool {
    let status = Status::from_header_map(answered.headers());
    status.is_some_and(|status| status.code() == Code::Unavailable)
}

/// Whether only the leader answers.
fn led(path: &str) -> bool {
    let mut parts = path.split('/').skip(1);
    match (parts.next(), parts.next()) {
        // The status is also requested when there is no leader.
        (Some("mini.v1.Control"), method) => method != Some("GetStatus"),
        (
            Some(
                "mini.v1.Dispatcher" | "mini.v1.Images" | "mini.v1.Volumes" | "mini.v1.Membership",
            ),
            _,
        ) => true,
        (Some("mini.v1.Authority"), method) => method != Some("GetRoots"),
        _ => false,
    }
}
