//! The requests with which a key reads. Each reply has only its applications.

use api::v1::watch_event::Object;
use api::v1::*;
use diagnosis::Problem;
use futures_util::{Stream, StreamExt, future};
use model::following::{Following, Repository};
use model::{CertificateSummary, STACK_LABEL};
use orchestrator::keys::{self, Intent};
use tonic::{Request, Status};

use super::{KeyApi, redact};
use crate::handlers::{
    certificates, diagnose, events, following, images, services, stacks, tasks, volumes, watch,
};
use crate::leader::requests;
use crate::node_requests::{history, logs};

impl KeyApi {
    pub(super) async fn own_key(
        self,
        _: Request<ListKeysRequest>,
    ) -> Result<ListKeysReply, Status> {
        let keys = vec![self.key];
        Ok(ListKeysReply { keys })
    }

    pub(super) async fn stack(
        self,
        request: Request<GetStackRequest>,
    ) -> Result<StackView, Status> {
        let id = self.stack_id(&request.get_ref().stack, Intent::Read)?;
        let mut stack = stacks::get(&self.manager, &id).await?;
        redact::stack(&self.key, &mut stack);
        Ok(stack)
    }

    pub(super) async fn stacks(
        self,
        _: Request<ListStacksRequest>,
    ) -> Result<ListStacksReply, Status> {
        let ListStacksReply { mut stacks } = stacks::list(&self.manager).await?;
        stacks.retain(|view| view.stack.iter().any(|stack| self.covers(&stack.name)));
        for stack in &mut stacks {
            redact::stack(&self.key, stack);
        }
        Ok(ListStacksReply { stacks })
    }

    pub(super) async fn service(
        self,
        request: Request<GetServiceRequest>,
    ) -> Result<ServiceReply, Status> {
        let (service, _) = self.own_service(&request.get_ref().service, Intent::Read)?;
        let mut reply = services::get(&self.manager, &service.id).await?;
        redact::reply(&self.key, &mut reply);
        Ok(reply)
    }

    pub(super) async fn services(
        self,
        request: Request<ListServicesRequest>,
    ) -> Result<ListServicesReply, Status> {
        let stack = self.stack_filter(&request.get_ref().stack)?;
        let mut reply = services::list(&self.manager, &stack).await?;

        reply.services.retain_mut(|view| {
            let own = view.service.as_mut();
            let own = own.filter(|service| self.stack_of(service).is_some());
            own.map(|service| redact::service(&self.key, service))
                .is_some()
        });
        Ok(reply)
    }

    pub(super) async fn task(self, request: Request<GetTaskRequest>) -> Result<TaskView, Status> {
        let task = self.own_task(&request.get_ref().task)?.id.clone();
        tasks::get(&self.manager, &GetTaskRequest { task }).await
    }

    pub(super) async fn tasks(
        self,
        request: Request<ListTasksRequest>,
    ) -> Result<ListTasksReply, Status> {
        let ListTasksRequest {
            node,
            service,
            stack,
        } = request.into_inner();
        let request = ListTasksRequest {
            node,
            service: self.service_filter(&service)?,
            stack: self.stack_filter(&stack)?,
        };
        let mut reply = tasks::list(&self.manager, &request).await?;

        // A service may have been created since the request began.
        let api = self.refreshed()?;
        let is_own = |view: &TaskView| {
            view.task
                .iter()
                .any(|task| api.has_service(&task.service_id))
        };
        reply.tasks.retain(is_own);
        reply
            .revisions
            .retain(|revision| api.has_service(&revision.service_id));
        for revision in &mut reply.revisions {
            redact::task(&api.key, &mut revision.task);
        }
        Ok(reply)
    }

    /// Returns the ID of a stack that a list is limited to; empty if none is named.
    fn stack_filter(&self, name: &str) -> Result<String, Status> {
        match name {
            "" => Ok(String::new()),
            name => self.stack_id(name, Intent::Read),
        }
    }

    /// Returns the ID of a service that a list is limited to; empty if none is named.
    fn service_filter(&self, name: &str) -> Result<String, Status> {
        match name {
            "" => Ok(String::new()),
            name => Ok(self.own_service(name, Intent::Read)?.0.id.clone()),
        }
    }

    pub(super) async fn problems(
        self,
        _: Request<ListProblemsRequest>,
    ) -> Result<ProblemList, Status> {
        let problems = diagnose::list(&self.manager, false).await?;
        Ok(self.own_problems(problems))
    }

    /// Keeps the problems of the key's services, and those of nodes from which they suffer.
    pub(super) fn own_problems(&self, mut problems: Vec<Problem>) -> ProblemList {
        problems.retain_mut(|problem| {
            problem.affects.retain(|id| self.has_service(id));
            if self.key.read_only {
                orchestrator::following::replace_build_error(problem, redact::HIDDEN_ERROR);
            }
            match &problem.subject {
                diagnosis::Subject::Service(service) => self.has_service(&service.id),
                _ => !problem.affects.is_empty(),
            }
        });
        problems.into_iter().collect()
    }

    pub(super) async fn images(
        self,
        request: Request<ImageRequest>,
    ) -> Result<ListImagesReply, Status> {
        let ListImagesReply { mut images } =
            images::list(&self.manager, &request.get_ref().name).await?;
        images.retain_mut(|shown| {
            shown.services.retain(|name| self.has_service(name));
            shown
                .image
                .iter()
                .any(|image| keys::may_use_image(&self.view, &self.key, &image.id))
        });
        Ok(ListImagesReply { images })
    }

    pub(super) async fn volumes(
        self,
        _: Request<ListVolumesRequest>,
    ) -> Result<ListVolumesReply, Status> {
        let ListVolumesReply { mut volumes } = volumes::list(&self.manager).await?;
        volumes.retain_mut(|volume| self.keep_volume(volume));
        Ok(ListVolumesReply { volumes })
    }

    /// Returns whether one of the key's stacks has created a volume, and hides its other users.
    pub(super) fn keep_volume(&self, volume: &mut VolumeSummary) -> bool {
        volume.users.retain(|slot| {
            let service = slot
                .rsplit_once('.')
                .map_or(slot.as_str(), |(service, _)| service);
            self.has_service(service)
        });
        self.covers(&volume.stack)
    }

    pub(super) async fn count_requests(
        self,
        request: Request<CountRequestsRequest>,
    ) -> Result<CountRequestsReply, Status> {
        let stack = &request.get_ref().stack;
        self.check(stack, Intent::Read)?;
        requests::count(&self.manager, stack).await
    }

    pub(super) async fn history(
        self,
        request: Request<HistoryQuery>,
    ) -> Result<HistoryReply, Status> {
        let mut query = history::decode(request.get_ref())?;
        let services = self.view.services().iter();
        let permitted = services
            .filter(|service| self.stack_of(service).is_some())
            .map(|service| (service.spec.name.clone(), service.meta.created_at.into()));
        query.selection.permitted = Some(permitted.collect());

        if self.key.read_only {
            return history::answer_reader(&self.manager, &query).await;
        }
        history::answer(&self.manager, &query).await
    }

    pub(super) async fn certificates(
        self,
        request: Request<CertificatesRequest>,
    ) -> Result<CertificatesReply, Status> {
        if *request.get_ref() != CertificatesRequest::default() {
            return Err(Status::permission_denied(
                "a deploy key can't renew certificates or change their settings",
            ));
        }

        let mut all = certificates::manage(&self.manager, "", request.into_inner()).await?;
        all.certificates
            .retain_mut(|certificate| self.keep_certificate(certificate));
        Ok(CertificatesReply {
            certificates: all.certificates,
            root_pem: all.root_pem,
            settings: None,
        })
    }

    /// Returns whether one of the key's services uses a certificate, and hides its other users.
    pub(super) fn keep_certificate(&self, certificate: &mut CertificateSummary) -> bool {
        certificate.services.retain(|name| self.has_service(name));
        !certificate.services.is_empty()
    }

    /// Returns the key's followers without their credentials.
    pub(super) async fn following(
        self,
        _: Request<GetFollowingRequest>,
    ) -> Result<Following, Status> {
        let mut following = following::get(&self.manager).await?;
        following.followers.retain(|name, _| self.covers(name));
        following
            .tags
            .retain(|service, _| self.has_service(service));
        following.forget_unused_repositories();

        for follower in following.followers.values_mut() {
            follower.spec.logins.clear();
            // Its checksum would let a reader test guesses at the files.
            follower.inputs = None;
            for attempt in follower.attempt.iter_mut().chain(&mut follower.previous) {
                attempt
                    .error
                    .iter_mut()
                    .for_each(|error| redact::build_error(&self.key, error));
            }
        }
        for repository in following.repositories.values_mut() {
            *repository = Repository {
                public_key: repository.public_key.clone(),
                ..Repository::default()
            };
        }
        Ok(following)
    }

    pub(super) async fn deployments(
        self,
        request: Request<ListDeploymentsRequest>,
    ) -> Result<ListDeploymentsReply, Status> {
        let stack = &request.get_ref().stack;
        self.check(stack, Intent::Read)?;

        let mut reply = crate::handlers::history::list(&self.manager, stack).await?;
        redact::history(&self.key, &mut reply.deployments);
        Ok(reply)
    }

    /// A build may print the variables that it gets, so only a key that may see them gets its log.
    pub(super) async fn build(
        self,
        request: Request<GetBuildRequest>,
    ) -> Result<model::Build, Status> {
        let id = &request.get_ref().id;
        self.check(model::Build::stack_of(id), Intent::Change)?;
        crate::handlers::history::build(&self.manager, id).await
    }

    pub(super) async fn logs(
        self,
        request: Request<LogsRequest>,
    ) -> Result<impl Stream<Item = Result<LogsReply, Status>> + Unpin, Status> {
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

        *service = self.service_filter(service)?;
        *stack = self.stack_filter(stack)?;
        if !task.is_empty() {
            *task = self.own_task(task)?.id.clone();
        }
        logs::logs(&self.manager, request).await
    }

    pub(super) async fn events(
        self,
        request: Request<ListEventsRequest>,
    ) -> Result<ListEventsReply, Status> {
        let mut reply = events::list(&self.manager, request.into_inner()).await?;
        for record in &mut reply.records {
            record.events.retain_mut(|event| self.keep_event(event));
        }
        Ok(reply)
    }

    pub(super) async fn watch(
        self,
        request: Request<WatchRequest>,
    ) -> Result<impl Stream<Item = Result<WatchEvent, Status>> + Unpin, Status> {
        let events = watch::watch(&self.manager, request.get_ref().after_version).await?;

        Ok(Box::pin(events.filter_map(move |event| {
            let own = event.and_then(|mut event| {
                let is_own = self.clone().refreshed()?.keep_event(&mut event);
                Ok(is_own.then_some(event))
            });
            future::ready(own.transpose())
        })))
    }

    /// Returns whether an event is about one of the key's applications, and redacts it.
    fn keep_event(&self, event: &mut WatchEvent) -> bool {
        match &mut event.object {
            Some(Object::Stack(stack)) => self.covers(&stack.name),
            Some(Object::Service(service)) => {
                let stack = service.spec.labels.get(STACK_LABEL);
                let is_own = stack.is_some_and(|stack| self.covers(stack));
                redact::service(&self.key, service);
                is_own
            }
            Some(Object::Task(task)) => {
                let stack = event.service_name.split_once('/');
                self.has_service(&task.service_id)
                    || stack.is_some_and(|(stack, _)| self.covers(stack))
            }
            Some(Object::Secret(secret)) if !self.key.read_only => {
                model::variables_owner(&secret.spec.name).is_some_and(|stack| self.covers(stack))
            }
            _ => false,
        }
    }
}
