//! The requests with which a key deploys an application, or rolls it back.

use std::sync::Arc;

use api::metadata::PushCheck;
use api::v1::*;
use orchestrator::keys::{self, Intent};
use tonic::{Request, Status};
use tower::ServiceExt;

use super::{HttpRequest, HttpResponse, KeyApi};
use crate::budget::RequestClass;
use crate::handlers::keys::{status, valid};
use crate::handlers::request::request_id;
use crate::handlers::stacks;
use crate::node_requests::files;

impl KeyApi {
    /// A plan shows commands and lets its caller test guesses at secrets, so it counts as a change.
    pub(super) async fn deploy(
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

        self.check(spec.as_ref().map_or("", |spec| &spec.name), Intent::Change)?;
        let is_plan = *plan;
        let work = stacks::deploy(&self.manager, &id, Some(&self.key.id), request);
        self.paced(is_plan, work).await
    }

    pub(super) async fn check_rights(
        self,
        request: Request<CheckRightsRequest>,
    ) -> Result<CheckRightsReply, Status> {
        let CheckRightsRequest { spec, builds } = request.into_inner();
        let spec = spec.ok_or_else(|| Status::invalid_argument("no stack given"))?;
        self.check(&spec.name, Intent::Change)?;

        stacks::check_rights(&self.manager, &self.key.id, spec, &builds).await?;
        Ok(CheckRightsReply {})
    }

    pub(super) async fn prepare_release(
        self,
        request: Request<PrepareReleaseRequest>,
    ) -> Result<PrepareReleaseReply, Status> {
        let id = request_id(&request)?;
        let PrepareReleaseRequest { stack } = request.into_inner();

        let stack = self.stack_id(&stack, Intent::Change)?;
        stacks::prepare_release(&self.manager, &id, &stack).await
    }

    pub(super) async fn roll_back(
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

        let request = RollbackStackRequest {
            stack: self.stack_id(&stack, Intent::Change)?,
            to,
            plan,
            with_data,
            partial,
        };
        let work = stacks::roll_back(&self.manager, &id, Some(&self.key.id), request);
        self.paced(plan, work).await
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

    pub(super) async fn compare_files(
        self,
        request: Request<CompareFilesRequest>,
    ) -> Result<CompareFilesReply, Status> {
        self.check(&request.get_ref().stack, Intent::Change)?;
        files::compare(&self.manager, request.get_ref()).await
    }

    pub(super) async fn upload(self, mut request: HttpRequest) -> Result<HttpResponse, Status> {
        keys::check_writer(&self.key).map_err(status)?;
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
}
