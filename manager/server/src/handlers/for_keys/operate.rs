//! The requests with which a key changes an application between its deployments. None of them gives
//! it anything that a deployment of its own could not.

use api::v1::*;
use model::ServiceSpec;
use orchestrator::keys::{self, Intent};
use tonic::{Request, Status};

use super::{KeyApi, redact};
use crate::handlers::keys::status;
use crate::handlers::request::request_id;
use crate::handlers::{following, lifecycle, services, strip, variables};

impl KeyApi {
    pub(super) async fn operate(
        self,
        request: Request<OperateServicesRequest>,
    ) -> Result<StackView, Status> {
        let id = request_id(&request)?;
        let mut request = request.into_inner();
        request.stack = self.stack_id(&request.stack, Intent::Change)?;

        let work = lifecycle::operate(&self.manager, &id, Some(&self.key.id), request);
        let mut stack = self.budget.pace(work).await?;
        redact::stack(&self.key, &mut stack);
        Ok(stack)
    }

    /// Takes the number of replicas and the request for a restart from an update, and refuses one
    /// that changes anything else.
    pub(super) async fn scale_or_restart(
        self,
        request: Request<UpdateServiceRequest>,
    ) -> Result<ServiceReply, Status> {
        let id = request_id(&request)?;
        let UpdateServiceRequest {
            service,
            version,
            spec,
        } = request.into_inner();
        let sent = spec.ok_or_else(|| Status::invalid_argument("no spec given"))?;
        let (known, stack) = self.own_service(&service, Intent::Change)?;

        let scaled = |mut spec: ServiceSpec| {
            spec.mode = sent.mode.clone();
            spec.task.force = sent.task.force;
            spec
        };
        let mut shown = strip::service(known).spec;
        redact::spec(&self.key, &mut shown);
        let same_mode = shown.mode.as_ref().map(std::mem::discriminant)
            == sent.mode.as_ref().map(std::mem::discriminant);
        if !same_mode || scaled(shown) != sent {
            services::check_version(&self.manager, known, version)?;
            return Err(Status::permission_denied(
                "a deploy key can only scale or restart a single service; change its compose file, and run `minictl up -d`",
            ));
        }

        let spec = scaled(known.spec.clone());
        keys::check_service(&self.view, &self.key, stack, &spec).map_err(status)?;
        let request = UpdateServiceRequest {
            service: known.id.clone(),
            version: known.meta.version,
            spec: Some(spec),
        };
        self.change(services::update(&self.manager, &id, request))
            .await
    }

    pub(super) async fn roll_back_service(
        self,
        request: Request<RollbackServiceRequest>,
    ) -> Result<ServiceReply, Status> {
        let id = request_id(&request)?;
        let RollbackServiceRequest { service, version } = request.into_inner();
        let (known, stack) = self.own_service(&service, Intent::Change)?;
        services::check_version(&self.manager, known, version)?;
        if let Some(previous) = &known.previous {
            keys::check_service(&self.view, &self.key, stack, previous).map_err(status)?;
        }

        let request = RollbackServiceRequest {
            service: known.id.clone(),
            version: known.meta.version,
        };
        self.change(services::roll_back(&self.manager, &id, &request))
            .await
    }

    /// An administrator may be trying canaries that the key could not deploy.
    pub(super) async fn approve(
        self,
        request: Request<ApproveServiceRequest>,
    ) -> Result<ServiceReply, Status> {
        let id = request_id(&request)?;
        let ApproveServiceRequest { service, page } = request.into_inner();
        let (known, stack) = self.own_service(&service, Intent::Change)?;
        keys::check_start(&self.view, &self.key, stack, &[known]).map_err(status)?;

        let service = known.id.clone();
        let request = ApproveServiceRequest { service, page };
        self.change(services::approve(&self.manager, &id, &request))
            .await
    }

    pub(super) async fn cancel(
        self,
        request: Request<CancelServiceRequest>,
    ) -> Result<ServiceReply, Status> {
        let id = request_id(&request)?;
        let (known, stack) = self.own_service(&request.get_ref().service, Intent::Change)?;
        if let Some(previous) = &known.previous {
            keys::check_service(&self.view, &self.key, stack, previous).map_err(status)?;
        }

        self.change(services::cancel(&self.manager, &id, &known.id))
            .await
    }

    pub(super) async fn set_maintenance(
        self,
        request: Request<SetMaintenanceRequest>,
    ) -> Result<ServiceReply, Status> {
        let id = request_id(&request)?;
        let mut request = request.into_inner();
        request.service = self
            .own_service(&request.service, Intent::Change)?
            .0
            .id
            .clone();

        self.change(services::set_maintenance(&self.manager, &id, request))
            .await
    }

    async fn change(
        &self,
        work: impl Future<Output = Result<ServiceReply, Status>>,
    ) -> Result<ServiceReply, Status> {
        let mut reply = self.budget.pace(work).await?;
        redact::reply(&self.key, &mut reply);
        Ok(reply)
    }

    /// A key that may deploy could print them with a service.
    pub(super) async fn variables(
        self,
        request: Request<GetVariablesRequest>,
    ) -> Result<Variables, Status> {
        self.check(&request.get_ref().stack, Intent::Change)?;
        variables::get(&self.manager, &request, Some(&self.key)).await
    }

    pub(super) async fn set_variables(
        self,
        request: Request<SetVariablesRequest>,
    ) -> Result<SetVariablesReply, Status> {
        let SetVariablesRequest {
            stack,
            set,
            unset,
            accept,
        } = request.get_ref();
        keys::check_inputs(&self.view, &self.key, stack).map_err(status)?;
        if *accept {
            return Err(Status::permission_denied(
                "only an administrator can accept the variables of deploy keys",
            ));
        }
        // They choose the files that an administrator's `up` reads.
        if let Some(name) = set
            .keys()
            .chain(unset)
            .find(|name| name.starts_with("COMPOSE_"))
        {
            return Err(Status::permission_denied(format!(
                "a deploy key can't change {name}, or any other setting of Compose itself"
            )));
        }

        let work = variables::set(&self.manager, &request, Some(&self.key));
        self.budget.pace(work).await
    }

    pub(super) async fn operate_follower(
        self,
        request: Request<OperateFollowerRequest>,
    ) -> Result<OperateFollowerReply, Status> {
        let OperateFollowerRequest {
            name,
            verb: _,
            commit,
            ignores_warnings,
        } = request.get_ref();
        self.check(name, Intent::Change)?;
        if commit.is_some() || *ignores_warnings {
            keys::check_inputs(&self.view, &self.key, name).map_err(status)?;
        }

        self.budget
            .pace(following::operate(&self.manager, &request))
            .await
    }
}
