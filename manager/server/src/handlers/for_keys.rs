//! The part of the API that deploy keys may use.
//!
//! Their requests never reach the usual router, so a new method is refused until it is listed
//! here. Names are resolved to IDs within the key's stack before a handler sees them, and lists are
//! filtered.

use std::sync::Arc;

use api::codec::SmallCodec;
use api::cost::Incoming;
use api::metadata::PushCheck;
use api::v1::*;
use futures_util::{Stream, StreamExt, TryFutureExt};
use model::DeployKey;
use orchestrator::keys;
use prost::Message;
use store::View;
use tonic::body::Body;
use tonic::server::Grpc;
use tonic::{Request, Response, Status, Streaming};
use tower::{ServiceExt, service_fn};

use super::find::find;
use super::keys::{status, valid};
use super::request::request_id;
use super::while_leading::while_leading;
use super::{certificates, diagnose, images, lifecycle, run, services, stacks, strip, tasks};
use crate::access::not_for_keys;
use crate::actor;
use crate::budget::{Budget, RequestClass};
use crate::leader::requests;
use crate::manager::Manager;
use crate::node_requests::{files, history, logs};

/// The size of the largest request other than a deployment, in bytes.
const MAX_QUESTION_BYTES: usize = 64 << 10;

/// Answers a request of the deploy key with this ID.
pub(crate) async fn answer(
    manager: &Manager,
    key_id: &str,
    budget: Arc<Budget>,
    request: http::Request<Body>,
) -> Result<http::Response<Body>, Status> {
    let view = manager.replica().view();
    let key = valid(&view, key_id)?.clone();
    let actor = format!("key {}", key.name);
    let manager = manager.clone();
    actor::scope(
        actor,
        KeyApi {
            manager,
            view,
            key,
            budget,
        }
        .route(request),
    )
    .await
}

#[derive(Clone)]
struct KeyApi {
    manager: Manager,
    view: View,
    key: DeployKey,
    budget: Arc<Budget>,
}

impl KeyApi {
    async fn route(self, request: http::Request<Body>) -> Result<http::Response<Body>, Status> {
        let path = request.uri().path().to_owned();
        Ok(match path.strip_prefix("/mini.v1.").unwrap_or_default() {
            "Control/DeployStack" => self.unary(request, Self::deploy).await,
            "Control/CheckRights" => self.unary(request, Self::check_rights).await,
            "Control/PrepareRelease" => self.unary(request, Self::prepare_release).await,
            "Control/RollbackStack" => self.unary(request, Self::roll_back).await,
            "Control/OperateServices" => self.unary(request, Self::operate).await,
            "Control/SetMaintenance" => self.unary(request, Self::set_maintenance).await,
            "Control/CompareFiles" => self.unary(request, Self::compare_files).await,
            "Control/GetStack" => self.unary(request, Self::stack).await,
            "Control/GetVariables" => self.unary(request, Self::variables).await,
            "Control/ListStacks" => self.unary(request, Self::stacks).await,
            "Control/GetService" => self.unary(request, Self::service).await,
            "Control/ListServices" => self.unary(request, Self::services).await,
            "Control/ListTasks" => self.unary(request, Self::tasks).await,
            "Control/ListProblems" => self.unary(request, Self::problems).await,
            "Control/ListImages" => self.unary(request, Self::images).await,
            "Control/CountRequests" => self.unary(request, Self::count_requests).await,
            "Control/QueryHistory" => self.unary(request, Self::history).await,
            "Control/Certificates" => self.unary(request, Self::certificates).await,
            "Control/Logs" => {
                let logs =
                    service_fn(move |request| self.clone().logs(request).map_ok(Response::new));
                Grpc::new(SmallCodec::default())
                    .max_decoding_message_size(MAX_QUESTION_BYTES)
                    .server_streaming(logs, request)
                    .await
            }
            "Control/Run" => {
                let run =
                    service_fn(move |request| self.clone().run(request).map_ok(Response::new));
                Grpc::new(SmallCodec::default())
                    .max_decoding_message_size(MAX_QUESTION_BYTES)
                    .streaming(run, request)
                    .await
            }
            "ImageUpload/FindLayers" | "ImageUpload/Upload" => self.upload(request).await?,
            _ => return Err(not_for_keys(&path)),
        })
    }

    async fn unary<Q, A, F>(
        self,
        request: http::Request<Body>,
        handler: fn(Self, Request<Q>) -> F,
    ) -> http::Response<Body>
    where
        Q: Message + Incoming + Default + 'static,
        A: Message + 'static,
        F: Future<Output = Result<A, Status>>,
    {
        let path = request.uri().path();
        let is_one_of = |methods: &[&str]| methods.iter().any(|method| path.ends_with(method));
        let (work, limit) = if is_one_of(&["/DeployStack", "/CheckRights", "/CompareFiles"]) {
            (RequestClass::Deployment, api::MAX_MESSAGE_BYTES)
        } else if is_one_of(&[
            "/PrepareRelease",
            "/RollbackStack",
            "/OperateServices",
            "/SetMaintenance",
            "/QueryHistory",
        ]) {
            (RequestClass::Deployment, MAX_QUESTION_BYTES)
        } else {
            (RequestClass::Question, MAX_QUESTION_BYTES)
        };

        let _guard = self.budget.clone().turn(work).await;
        let service = service_fn(move |message| {
            let mut api = self.clone();
            async move {
                // The message may have waited until after a revocation.
                api.view = api.manager.replica().view();
                valid(&api.view, &api.key.id)?;
                handler(api, message).await.map(Response::new)
            }
        });

        let mut grpc = Grpc::new(SmallCodec::default()).max_decoding_message_size(limit);
        grpc.unary(service, request).await
    }

    async fn deploy(
        self,
        request: Request<DeployStackRequest>,
    ) -> Result<DeployStackReply, Status> {
        let id = request_id(&request)?;
        let request = request.into_inner();
        let DeployStackRequest {
            spec,
            plan,
            adoption,
        } = &request;
        if adoption.is_some() {
            return Err(Status::permission_denied(
                "a deploy key can't make a stack of a project",
            ));
        }

        let name = spec.as_ref().map_or("", |spec| &spec.name);
        keys::check_stack(&self.key, name, !plan).map_err(status)?;
        let is_plan = *plan;
        self.paced(
            is_plan,
            stacks::deploy(&self.manager, &id, Some(&self.key.id), request),
        )
        .await
    }

    async fn check_rights(
        self,
        request: Request<CheckRightsRequest>,
    ) -> Result<CheckRightsReply, Status> {
        let CheckRightsRequest { spec, builds } = request.into_inner();
        let spec = spec.ok_or_else(|| Status::invalid_argument("no stack given"))?;
        keys::check_stack(&self.key, &spec.name, true).map_err(status)?;

        stacks::check_rights(&self.manager, &self.key.id, spec, &builds).await?;
        Ok(CheckRightsReply {})
    }

    async fn prepare_release(
        self,
        request: Request<PrepareReleaseRequest>,
    ) -> Result<PrepareReleaseReply, Status> {
        let id = request_id(&request)?;
        let PrepareReleaseRequest { stack } = request.into_inner();
        keys::check_stack(&self.key, &stack, true).map_err(status)?;

        let stack = self.stack_id(&stack)?;
        stacks::prepare_release(&self.manager, &id, &stack).await
    }

    async fn roll_back(
        self,
        request: Request<RollbackStackRequest>,
    ) -> Result<DeployStackReply, Status> {
        let id = request_id(&request)?;
        let RollbackStackRequest {
            stack,
            to,
            plan,
            with_data,
            partial,
        } = request.into_inner();
        // It gives up writes, and leaves snapshots that never expire.
        if with_data {
            return Err(Status::permission_denied(
                "a deploy key can't return data; run the rollback with --with-data on a manager, or over ssh",
            ));
        }

        keys::check_stack(&self.key, &stack, !plan).map_err(status)?;
        let stack = self.stack_id(&stack)?;
        let request = RollbackStackRequest {
            stack,
            to,
            plan,
            with_data,
            partial,
        };
        self.paced(
            plan,
            stacks::roll_back(&self.manager, &id, Some(&self.key.id), request),
        )
        .await
    }

    /// A key that may deploy could also scale its services to 0, so it may stop them.
    async fn operate(self, request: Request<OperateServicesRequest>) -> Result<StackView, Status> {
        let id = request_id(&request)?;
        let mut request = request.into_inner();
        keys::check_stack(&self.key, &request.stack, true).map_err(status)?;
        request.stack = self.stack_id(&request.stack)?;

        let work = lifecycle::operate(&self.manager, &id, Some(&self.key.id), request);
        let mut stack = self.budget.pace(work).await?;
        strip::stack_for_key(&self.key, &mut stack);
        Ok(stack)
    }

    /// Makes a plan at once, and a deployment at the rate that the key's budget allows.
    async fn paced(
        &self,
        is_plan: bool,
        work: impl Future<Output = Result<DeployStackReply, Status>>,
    ) -> Result<DeployStackReply, Status> {
        if is_plan {
            work.await
        } else {
            self.budget.pace(work).await
        }
    }

    async fn compare_files(
        self,
        request: Request<CompareFilesRequest>,
    ) -> Result<CompareFilesReply, Status> {
        let request = request.get_ref();
        keys::check_stack(&self.key, &request.stack, false).map_err(status)?;
        // An answer would let it test guesses. Its plan says that files were not compared.
        if self.key.read_only {
            return Ok(CompareFilesReply::default());
        }
        files::compare(&self.manager, request).await
    }

    async fn stack(self, request: Request<GetStackRequest>) -> Result<StackView, Status> {
        let id = self.stack_id(&request.get_ref().stack)?;
        let mut stack = stacks::get(&self.manager, &id).await?;
        strip::stack_for_key(&self.key, &mut stack);
        Ok(stack)
    }

    /// A key that may deploy could print them with a service.
    async fn variables(self, request: Request<GetVariablesRequest>) -> Result<Variables, Status> {
        keys::check_stack(&self.key, &request.get_ref().stack, true).map_err(status)?;
        super::variables::get(&self.manager, &request).await
    }

    async fn stacks(self, _: Request<ListStacksRequest>) -> Result<ListStacksReply, Status> {
        let ListStacksReply { mut stacks } = stacks::list(&self.manager).await?;
        stacks.retain(|view| view.stack.iter().any(|stack| stack.name == self.key.stack));
        for stack in &mut stacks {
            strip::stack_for_key(&self.key, stack);
        }
        Ok(ListStacksReply { stacks })
    }

    async fn service(self, request: Request<GetServiceRequest>) -> Result<ServiceReply, Status> {
        let id = self.service_id(&request.get_ref().service)?;
        let mut reply = services::get(&self.manager, &id).await?;
        if let Some(service) = &mut reply.service {
            strip::service_for_key(&self.key, service);
        }
        Ok(reply)
    }

    async fn set_maintenance(
        self,
        request: Request<api::v1::SetMaintenanceRequest>,
    ) -> Result<ServiceReply, Status> {
        keys::check_stack(&self.key, &self.key.stack, true).map_err(status)?;
        let id = request_id(&request)?;
        let mut request = request.into_inner();
        request.service = match self.service_id(&request.service)? {
            id if id.is_empty() => return Err(Status::invalid_argument("no service given")),
            id => id,
        };

        let mut reply = services::set_maintenance(&self.manager, &id, request).await?;
        if let Some(service) = &mut reply.service {
            strip::service_for_key(&self.key, service);
        }
        Ok(reply)
    }

    async fn services(
        self,
        request: Request<ListServicesRequest>,
    ) -> Result<ListServicesReply, Status> {
        let id = self.stack_id(&request.get_ref().stack)?;
        let mut reply = services::list(&self.manager, &id).await?;
        for service in &mut reply.services {
            strip::service_for_key(&self.key, service);
        }
        Ok(reply)
    }

    async fn tasks(self, request: Request<ListTasksRequest>) -> Result<ListTasksReply, Status> {
        let ListTasksRequest {
            node,
            service,
            stack,
        } = request.into_inner();
        let request = ListTasksRequest {
            node,
            service: self.service_id(&service)?,
            stack: self.stack_id(&stack)?,
        };
        let mut reply = tasks::list(&self.manager, &request).await?;
        for revision in &mut reply.revisions {
            strip::task_for_key(&self.key, &mut revision.task);
        }
        Ok(reply)
    }

    /// Returns the problems of the key's services, and those of nodes from which they suffer.
    async fn problems(self, _: Request<ListProblemsRequest>) -> Result<ProblemList, Status> {
        let is_own = |id: &str| self.service_id(id).is_ok();
        let mut problems = diagnose::list(&self.manager, false).await?;
        problems.retain_mut(|problem| {
            problem.affects.retain(|id| is_own(id));
            match &problem.subject {
                diagnosis::Subject::Service(service) => is_own(&service.id),
                _ => !problem.affects.is_empty(),
            }
        });
        Ok(problems.into_iter().collect())
    }

    async fn images(self, request: Request<ImageRequest>) -> Result<ListImagesReply, Status> {
        let ListImagesReply { mut images } =
            images::list(&self.manager, &request.get_ref().name).await?;
        images.retain_mut(|shown| {
            shown.services.retain(|name| self.service_id(name).is_ok());
            shown
                .image
                .iter()
                .any(|image| keys::may_use_image(&self.view, &self.key, &image.id))
        });
        Ok(ListImagesReply { images })
    }

    async fn count_requests(
        self,
        request: Request<CountRequestsRequest>,
    ) -> Result<CountRequestsReply, Status> {
        keys::check_stack(&self.key, &request.get_ref().stack, false).map_err(status)?;
        requests::count(&self.manager, &self.key.stack).await
    }

    async fn history(self, request: Request<HistoryQuery>) -> Result<HistoryReply, Status> {
        let mut query = history::decode(request.get_ref())?;
        let stack_id = self.stack_id("")?;
        let permitted = self
            .view
            .services_of(&stack_id)
            .map(|service| (service.spec.name.clone(), service.meta.created_at.into()));
        query.selection.permitted = Some(permitted.collect());
        if self.key.read_only {
            return history::answer_reader(&self.manager, &query).await;
        }
        history::answer(&self.manager, &query).await
    }

    async fn certificates(
        self,
        request: Request<CertificatesRequest>,
    ) -> Result<CertificatesReply, Status> {
        if *request.get_ref() != CertificatesRequest::default() {
            return Err(Status::permission_denied(
                "a deploy key can't renew certificates or change their settings",
            ));
        }

        let mut all = certificates::manage(&self.manager, "", request.into_inner()).await?;
        all.certificates.retain_mut(|certificate| {
            certificate
                .services
                .retain(|name| self.service_id(name).is_ok());
            !certificate.services.is_empty()
        });
        Ok(CertificatesReply {
            certificates: all.certificates,
            root_pem: all.root_pem,
            settings: None,
        })
    }

    async fn logs(
        self,
        request: Request<LogsRequest>,
    ) -> Result<impl Stream<Item = Result<LogsReply, Status>>, Status> {
        let mut request = request.into_inner();
        let LogsRequest {
            service,
            task,
            stack,
            follow: _,
            tail: _,
            since_ms: _,
            until_ms: _,
            archived: _,
        } = &mut request;

        *service = self.service_id(service)?;
        if !stack.is_empty() {
            *stack = self.stack_id(stack)?;
        }
        if !task.is_empty() {
            *task = match find(self.view.tasks(), task) {
                Ok(found) if self.service_id(&found.service_id).is_ok() => found.id.clone(),
                _ => return Err(self.not_found("task", task)),
            };
        }

        let manager = self.manager;
        let id = self.key.id;
        let replies = while_leading(&manager, logs::logs(&manager, request).await?);
        Ok(replies.map(move |reply| valid(&manager.replica().view(), &id).and(reply)))
    }

    async fn run(
        self,
        request: Request<Streaming<ExecInput>>,
    ) -> Result<impl Stream<Item = Result<ExecOutput, Status>>, Status> {
        let mut input = request.into_inner();
        let mut first = input.message().await?.unwrap_or_default();
        if let Some(spec) = &mut first.spec {
            spec.task = match self.service_id(&spec.task)? {
                id if id.is_empty() => return Err(Status::invalid_argument("no service given")),
                id => id,
            };
        }

        let manager = self.manager;
        let id = self.key.id;
        drop(self.budget.turn(RequestClass::Deployment).await);

        let is_valid = {
            let manager = manager.clone();
            let id = id.clone();
            move || valid(&manager.replica().view(), &id).map(drop)
        };

        // A key that is revoked can neither type nor read any more.
        let may_type = is_valid.clone();
        let input = input.map(move |message| may_type().and(message));
        let replies = run::run(&manager, Some(&id), first, input).await?;
        Ok(while_leading(&manager, replies).map(move |reply| is_valid().and(reply)))
    }

    async fn upload(
        self,
        mut request: http::Request<Body>,
    ) -> Result<http::Response<Body>, Status> {
        keys::check_stack(&self.key, &self.key.stack, true).map_err(status)?;
        let _guard = self.budget.clone().turn(RequestClass::Upload).await;
        let routes = self.manager.host_services();
        let check: PushCheck = Arc::new(move |image| {
            let view = self.manager.replica().view();
            keys::check_push(&view, valid(&view, &self.key.id)?, image).map_err(status)
        });
        request.extensions_mut().insert(check);
        let Ok(response) = routes.oneshot(request).await;
        Ok(response)
    }

    /// The ID of the key's stack, if `name` is its name or is empty.
    fn stack_id(&self, name: &str) -> Result<String, Status> {
        if !name.is_empty() {
            keys::check_stack(&self.key, name, false).map_err(status)?;
        }
        match self.view.stacks().named(&self.key.stack) {
            Some(stack) => Ok(stack.id.clone()),
            None => Err(Status::not_found(format!(
                "no such stack: {}",
                self.key.stack
            ))),
        }
    }

    /// The ID of a service of the key's stack; empty if none is named.
    fn service_id(&self, name: &str) -> Result<String, Status> {
        let stack_id = self.stack_id("")?;
        match find(self.view.services(), name) {
            Ok(service) if service.stack_id == stack_id => Ok(service.id.clone()),
            _ if name.is_empty() => Ok(String::new()),
            _ => Err(self.not_found("service", name)),
        }
    }

    /// The answer is the same whether or not another stack has the object.
    fn not_found(&self, noun: &str, name: &str) -> Status {
        Status::not_found(format!(
            "no such {noun} in stack {}: {name}",
            self.key.stack
        ))
    }
}
