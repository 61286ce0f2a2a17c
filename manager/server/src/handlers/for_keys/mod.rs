//! The part of the API that deploy keys may use.
//!
//! Their requests never reach the usual router, so a new method is refused until it is listed
//! here. Names are resolved to IDs within the key's applications before a handler sees them, and
//! lists are filtered.

mod deploy;
mod operate;
mod overview;
mod read;
mod redact;
mod sessions;

use std::sync::Arc;

use api::codec::SmallCodec;
use api::cost::Incoming;
use futures_util::future::BoxFuture;
use futures_util::{Stream, StreamExt, TryFutureExt};
use model::{DeployKey, Service, Task};
use orchestrator::following::builds;
use orchestrator::keys::{self, Intent};
use prost::Message;
use store::View;
use tonic::body::Body;
use tonic::server::Grpc;
use tonic::{Request, Response, Status, Streaming};
use tower::service_fn;

use super::find::find_service;
use super::keys::{status, valid};
use super::tasks::find_task;
use super::while_leading::while_leading;
use crate::access::not_for_keys;
use crate::actor;
use crate::budget::{Budget, RequestClass};
use crate::manager::Manager;

/// The size of the largest request other than a deployment, in bytes.
const MAX_QUESTION_BYTES: usize = 64 << 10;

/// The turn that a request waits for, and the size of its largest message in bytes.
#[derive(Clone, Copy)]
struct Cost(RequestClass, usize);

const QUESTION: Cost = Cost(RequestClass::Question, MAX_QUESTION_BYTES);
const CHANGE: Cost = Cost(RequestClass::Deployment, MAX_QUESTION_BYTES);
const LARGE_CHANGE: Cost = Cost(RequestClass::Deployment, api::MAX_MESSAGE_BYTES);

type HttpRequest = http::Request<Body>;
type HttpResponse = http::Response<Body>;
/// Replies are boxed, because the futures of all methods together would overflow a thread's stack.
type Reply = BoxFuture<'static, HttpResponse>;

/// Answers a request of the deploy key with this ID.
pub(crate) async fn answer(
    manager: &Manager,
    key_id: &str,
    budget: Arc<Budget>,
    request: HttpRequest,
) -> Result<HttpResponse, Status> {
    let view = manager.replica().view();
    let key = valid(&view, key_id)?.clone();
    let actor = actor_of(&view, &key);

    let api = KeyApi {
        manager: manager.clone(),
        view,
        key,
        budget,
    };
    actor::scope(actor, Box::pin(api.route(request))).await
}

/// Returns who the history names for a key's changes. That of a follower acts for the person who
/// has asked for the commit, or for the push.
fn actor_of(view: &View, key: &DeployKey) -> String {
    if !key.is_of_follower() {
        return format!("key {}", key.name);
    }

    let builds = key.stacks.iter().flat_map(|stack| builds::of(view, stack));
    let newest = builds.max_by_key(|build| build.meta.created_at);
    let asked_by = newest.and_then(|build| build.actor.as_deref());
    asked_by.unwrap_or(super::history::PUSH).to_owned()
}

#[derive(Clone)]
struct KeyApi {
    manager: Manager,
    view: View,
    key: DeployKey,
    budget: Arc<Budget>,
}

impl KeyApi {
    /// Answers the requests that a deployment needs, which are all that a followed commit gets.
    async fn route(self, request: HttpRequest) -> Result<HttpResponse, Status> {
        let path = request.uri().path().to_owned();
        let method = path.strip_prefix("/mini.v1.").unwrap_or_default();

        let reply = match method {
            "Control/DeployStack" => self.unary(LARGE_CHANGE, request, Self::deploy),
            "Control/CheckRights" => self.unary(LARGE_CHANGE, request, Self::check_rights),
            "Control/CompareFiles" => self.unary(LARGE_CHANGE, request, Self::compare_files),
            "Control/PrepareRelease" => self.unary(CHANGE, request, Self::prepare_release),
            "Control/RollbackStack" => self.unary(CHANGE, request, Self::roll_back),
            "Control/OperateServices" => self.unary(CHANGE, request, Self::operate),
            "Control/QueryHistory" => self.unary(CHANGE, request, Self::history),
            "Control/GetStack" => self.unary(QUESTION, request, Self::stack),
            "Control/GetVariables" => self.unary(QUESTION, request, Self::variables),
            "Control/ListStacks" => self.unary(QUESTION, request, Self::stacks),
            "Control/GetService" => self.unary(QUESTION, request, Self::service),
            "Control/ListServices" => self.unary(QUESTION, request, Self::services),
            "Control/ListTasks" => self.unary(QUESTION, request, Self::tasks),
            "Control/ListProblems" => self.unary(QUESTION, request, Self::problems),
            "Control/ListImages" => self.unary(QUESTION, request, Self::images),
            "Control/CountRequests" => self.unary(QUESTION, request, Self::count_requests),
            "Control/Certificates" => self.unary(QUESTION, request, Self::certificates),
            "Control/Logs" => self.stream(request, Self::logs),
            "ImageUpload/FindLayers" | "ImageUpload/Upload" => {
                return Box::pin(self.upload(request)).await;
            }
            _ if self.key.is_of_follower() => return Err(not_for_keys()),
            _ => self.route_for_people(method, request)?,
        };
        Ok(reply.await)
    }

    fn route_for_people(self, method: &str, request: HttpRequest) -> Result<Reply, Status> {
        Ok(match method.strip_prefix("Control/").unwrap_or_default() {
            "UpdateService" => self.unary(LARGE_CHANGE, request, Self::scale_or_restart),
            "SetVariables" => self.unary(LARGE_CHANGE, request, Self::set_variables),
            "RollbackService" => self.unary(CHANGE, request, Self::roll_back_service),
            "ApproveService" => self.unary(CHANGE, request, Self::approve),
            "CancelService" => self.unary(CHANGE, request, Self::cancel),
            "SetMaintenance" => self.unary(CHANGE, request, Self::set_maintenance),
            "OperateFollower" => self.unary(CHANGE, request, Self::operate_follower),
            "GetFollowing" => self.unary(QUESTION, request, Self::following),
            "ListDeployments" => self.unary(QUESTION, request, Self::deployments),
            "GetBuild" => self.unary(QUESTION, request, Self::build),
            "GetTask" => self.unary(QUESTION, request, Self::task),
            "ListKeys" => self.unary(QUESTION, request, Self::own_key),
            "ListVolumes" => self.unary(QUESTION, request, Self::volumes),
            "ListEvents" => self.unary(QUESTION, request, Self::events),
            "GetDetails" => self.unary(QUESTION, request, Self::details),
            "Watch" => self.stream(request, Self::watch),
            "WatchOverview" => self.stream(request, Self::overview),
            "Run" => self.session(request, Self::run),
            "Exec" => self.session(request, Self::exec),
            "AccessTask" => self.session(request, Self::access_task),
            _ => return Err(not_for_keys()),
        })
    }

    fn unary<Q, A, F>(
        self,
        Cost(class, limit): Cost,
        request: HttpRequest,
        handler: fn(Self, Request<Q>) -> F,
    ) -> Reply
    where
        Q: Message + Incoming + Default + 'static,
        A: Message + 'static,
        F: Future<Output = Result<A, Status>> + Send + 'static,
    {
        let budget = self.budget.clone();
        let service = service_fn(move |message| {
            let api = self.clone();
            Box::pin(async move { handler(api.refreshed()?, message).await.map(Response::new) })
        });

        let mut grpc = Grpc::new(SmallCodec::default()).max_decoding_message_size(limit);
        Box::pin(async move {
            let _guard = budget.turn(class).await;
            grpc.unary(service, request).await
        })
    }

    /// Serves a stream of replies.
    fn stream<Q, A, S, F>(self, request: HttpRequest, handler: fn(Self, Request<Q>) -> F) -> Reply
    where
        Q: Message + Incoming + Default + 'static,
        A: Message + 'static,
        S: Stream<Item = Result<A, Status>> + Send + Unpin + 'static,
        F: Future<Output = Result<S, Status>> + Send + 'static,
    {
        let service = service_fn(move |message| {
            let api = self.clone();
            async move {
                let replies = handler(api.clone().refreshed()?, message).await?;
                Ok(Response::new(
                    api.while_valid(while_leading(&api.manager, replies)),
                ))
            }
        });

        let mut grpc =
            Grpc::new(SmallCodec::default()).max_decoding_message_size(MAX_QUESTION_BYTES);
        Box::pin(async move { grpc.server_streaming(service, request).await })
    }

    /// Serves streams in both directions.
    fn session<Q, A, S, F>(
        self,
        request: HttpRequest,
        handler: fn(Self, Streaming<Q>) -> F,
    ) -> Reply
    where
        Q: Message + Incoming + Default + 'static,
        A: Message + 'static,
        S: Stream<Item = Result<A, Status>> + Send + Unpin + 'static,
        F: Future<Output = Result<S, Status>> + Send + 'static,
    {
        let service = service_fn(move |request: Request<Streaming<Q>>| {
            let api = self.clone();
            handler(api.clone(), request.into_inner())
                .map_ok(move |replies| api.while_valid(while_leading(&api.manager, replies)))
                .map_ok(Response::new)
        });

        let mut grpc =
            Grpc::new(SmallCodec::default()).max_decoding_message_size(MAX_QUESTION_BYTES);
        Box::pin(async move { grpc.streaming(service, request).await })
    }

    /// Takes the current state. A message may have waited until after a revocation.
    fn refreshed(mut self) -> Result<Self, Status> {
        self.view = self.manager.replica().view();
        valid(&self.view, &self.key.id)?;
        Ok(self)
    }

    /// Ends a stream at its first message after the key was revoked or has expired.
    fn while_valid<T, S>(&self, messages: S) -> impl Stream<Item = Result<T, Status>> + use<T, S>
    where
        S: Stream<Item = Result<T, Status>>,
    {
        let manager = self.manager.clone();
        let id = self.key.id.clone();
        messages.map(move |message| valid(&manager.replica().view(), &id).and(message))
    }

    /// Whether the application with this name is one of the key's.
    fn covers(&self, stack: &str) -> bool {
        keys::covers(&self.view, &self.key, stack)
    }

    fn check(&self, stack: &str, intent: Intent) -> Result<(), Status> {
        keys::check_stack(&self.view, &self.key, stack, intent).map_err(status)
    }

    /// Returns the ID of one of the key's stacks. No other stack answers because this is its ID.
    fn stack_id(&self, name: &str, intent: Intent) -> Result<String, Status> {
        self.check(name, intent)?;
        match self.view.stacks().named(name) {
            Some(stack) => Ok(stack.id.clone()),
            None => Err(Status::not_found(format!("no such stack: {name}"))),
        }
    }

    /// Returns the name of a service's stack, if that is one of the key's.
    fn stack_of(&self, service: &Service) -> Option<&str> {
        let stack = self.view.stacks().get(&service.stack_id)?;
        self.covers(&stack.name).then_some(&stack.name)
    }

    /// Whether the service with this ID or this exact name is one of the key's.
    fn has_service(&self, id_or_name: &str) -> bool {
        let services = self.view.services();
        let service = services
            .get(id_or_name)
            .or_else(|| services.named(id_or_name));
        service.is_some_and(|service| self.stack_of(service).is_some())
    }

    /// Finds a service of the key, and returns it with the name of its stack.
    fn own_service(&self, name: &str, intent: Intent) -> Result<(&Service, &str), Status> {
        let found = find_service(&self.view, name).ok();
        let found = found.and_then(|service| Some((&**service, self.stack_of(service)?)));
        let (service, stack) = found.ok_or_else(|| self.not_found("service", name))?;

        self.check(stack, intent)?;
        Ok((service, stack))
    }

    fn own_task(&self, name: &str) -> Result<&Task, Status> {
        match find_task(&self.view, name) {
            Ok(task) if self.has_service(&task.service_id) => Ok(task),
            _ => Err(self.not_found("task", name)),
        }
    }

    /// The answer is the same whether or not another application has the object.
    fn not_found(&self, noun: &str, name: &str) -> Status {
        Status::not_found(format!(
            "no such {noun} in stack {}: {name}",
            self.key.stacks.join(" or ")
        ))
    }
}
