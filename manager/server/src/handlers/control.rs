//! The control API. Each request is handled in the file of its noun.

use std::pin::Pin;

use api::v1::control_server::Control as Service;
use api::v1::*;
use tokio_stream::Stream;
use tonic::{Request, Response, Status, Streaming};

use super::request::request_id;
use super::while_leading::while_leading;
use super::{
    alerting, certificates, cluster, configs, diagnose, events, following, history, images, keys,
    lifecycle, networks, nodes, overview, periodic, secrets, services, stacks, tasks, variables,
    volumes, watch,
};
use crate::backup::scheduled;
use crate::leader::requests;
use crate::manager::Manager;
use crate::node_requests::{exec, logs};

pub(crate) struct Control(pub(crate) Manager);

type Answer<T> = Result<Response<T>, Status>;

fn reply<T>(result: Result<T, Status>) -> Answer<T> {
    result.map(Response::new)
}

#[tonic::async_trait]
impl Service for Control {
    type BackupStream = Pin<Box<dyn Stream<Item = Result<BackupChunk, Status>> + Send>>;
    type WatchStream = Pin<Box<dyn Stream<Item = Result<WatchEvent, Status>> + Send>>;
    type WatchOverviewStream = Pin<Box<dyn Stream<Item = Result<Overview, Status>> + Send>>;
    type LogsStream = Pin<Box<dyn Stream<Item = Result<LogsReply, Status>> + Send>>;
    type ExecStream = Pin<Box<dyn Stream<Item = Result<ExecOutput, Status>> + Send>>;
    type RunStream = Self::ExecStream;
    type AccessTaskStream = Self::ExecStream;
    type DialDockerStream = Self::ExecStream;

    async fn get_cluster(&self, _: Request<GetClusterRequest>) -> Answer<ClusterView> {
        reply(cluster::get(&self.0).await)
    }

    async fn update_cluster(&self, request: Request<UpdateClusterRequest>) -> Answer<ClusterView> {
        let id = request_id(&request)?;
        reply(cluster::update(&self.0, &id, request.into_inner()).await)
    }

    async fn get_join_tokens(&self, _: Request<GetJoinTokensRequest>) -> Answer<JoinTokensReply> {
        reply(cluster::tokens(&self.0).await)
    }

    async fn rotate_join_token(
        &self,
        request: Request<RotateJoinTokenRequest>,
    ) -> Answer<JoinTokensReply> {
        let id = request_id(&request)?;
        reply(cluster::rotate_token(&self.0, &id, request.get_ref().role()).await)
    }

    async fn get_unlock_key(&self, _: Request<GetUnlockKeyRequest>) -> Answer<UnlockKeyReply> {
        reply(cluster::unlock_key(&self.0).await)
    }

    async fn rotate_root(&self, request: Request<RotateRootRequest>) -> Answer<ClusterView> {
        let id = request_id(&request)?;
        reply(cluster::rotate_root(&self.0, &id).await)
    }

    async fn get_status(&self, _: Request<GetStatusRequest>) -> Answer<StatusReply> {
        Ok(Response::new(super::group::status(&self.0).await))
    }

    async fn backup(&self, _: Request<BackupRequest>) -> Answer<Self::BackupStream> {
        let stream = crate::backup::stream(&self.0).await?;
        Ok(Response::new(Box::pin(stream)))
    }

    async fn certificates(
        &self,
        request: Request<CertificatesRequest>,
    ) -> Answer<CertificatesReply> {
        let id = request_id(&request)?;
        reply(certificates::manage(&self.0, &id, request.into_inner()).await)
    }

    async fn count_requests(
        &self,
        request: Request<CountRequestsRequest>,
    ) -> Answer<CountRequestsReply> {
        reply(requests::count(&self.0, &request.get_ref().stack).await)
    }

    async fn query_history(&self, request: Request<HistoryQuery>) -> Answer<HistoryReply> {
        let query = crate::node_requests::history::decode(request.get_ref())?;
        reply(crate::node_requests::history::answer(&self.0, &query).await)
    }

    /// An operator may do everything. Deploy keys get their answer from `for_keys`.
    async fn check_rights(&self, _: Request<CheckRightsRequest>) -> Answer<CheckRightsReply> {
        Ok(Response::new(CheckRightsReply {}))
    }

    async fn compare_files(
        &self,
        request: Request<CompareFilesRequest>,
    ) -> Answer<CompareFilesReply> {
        reply(crate::node_requests::files::compare(&self.0, request.get_ref()).await)
    }

    async fn list_volumes(&self, _: Request<ListVolumesRequest>) -> Answer<ListVolumesReply> {
        reply(volumes::list(&self.0).await)
    }

    async fn begin_operation(
        &self,
        request: Request<model::VolumeRequest>,
    ) -> Answer<OperationView> {
        let id = request_id(&request)?;
        reply(volumes::begin(&self.0, &id, request.get_ref()).await)
    }

    async fn get_operation(&self, request: Request<OperationRequest>) -> Answer<OperationView> {
        reply(volumes::get(&self.0, &request.get_ref().id).await)
    }

    async fn cancel_operation(&self, request: Request<OperationRequest>) -> Answer<OperationView> {
        let id = request_id(&request)?;
        reply(volumes::cancel(&self.0, &id, &request.get_ref().id).await)
    }

    async fn get_backup_access(
        &self,
        request: Request<model::VolumeRequest>,
    ) -> Answer<model::BackupAccess> {
        reply(volumes::backup_access(&self.0, request.into_inner()).await)
    }

    async fn create_key(&self, request: Request<CreateKeyRequest>) -> Answer<CreateKeyReply> {
        let id = request_id(&request)?;
        reply(keys::create(&self.0, &id, request.into_inner()).await)
    }

    async fn list_keys(&self, _: Request<ListKeysRequest>) -> Answer<ListKeysReply> {
        let keys = self.0.read().await?.deploy_keys().to_vec();
        Ok(Response::new(ListKeysReply { keys }))
    }

    async fn remove_key(&self, request: Request<RemoveKeyRequest>) -> Answer<RemoveKeyReply> {
        let id = request_id(&request)?;
        reply(keys::remove(&self.0, &id, &request.get_ref().name).await)
    }

    async fn list_nodes(&self, _: Request<ListNodesRequest>) -> Answer<ListNodesReply> {
        reply(nodes::list(&self.0).await)
    }

    async fn get_node(&self, request: Request<GetNodeRequest>) -> Answer<NodeReply> {
        reply(nodes::get(&self.0, &request.get_ref().node).await)
    }

    async fn update_node(&self, request: Request<UpdateNodeRequest>) -> Answer<NodeReply> {
        let id = request_id(&request)?;
        reply(nodes::update(&self.0, &id, request.into_inner()).await)
    }

    async fn remove_node(&self, request: Request<RemoveNodeRequest>) -> Answer<RemoveNodeReply> {
        let id = request_id(&request)?;
        reply(nodes::remove(&self.0, &id, request.get_ref()).await)
    }

    async fn list_tasks(&self, request: Request<ListTasksRequest>) -> Answer<ListTasksReply> {
        reply(tasks::list(&self.0, request.get_ref()).await)
    }

    async fn get_task(&self, request: Request<GetTaskRequest>) -> Answer<TaskView> {
        reply(tasks::get(&self.0, request.get_ref()).await)
    }

    async fn create_service(&self, request: Request<CreateServiceRequest>) -> Answer<ServiceReply> {
        let id = request_id(&request)?;
        reply(services::create(&self.0, &id, request.into_inner()).await)
    }

    async fn update_service(&self, request: Request<UpdateServiceRequest>) -> Answer<ServiceReply> {
        let id = request_id(&request)?;
        reply(services::update(&self.0, &id, request.into_inner()).await)
    }

    async fn rollback_service(
        &self,
        request: Request<RollbackServiceRequest>,
    ) -> Answer<ServiceReply> {
        let id = request_id(&request)?;
        reply(services::roll_back(&self.0, &id, request.get_ref()).await)
    }

    async fn approve_service(
        &self,
        request: Request<ApproveServiceRequest>,
    ) -> Answer<ServiceReply> {
        let id = request_id(&request)?;
        reply(services::approve(&self.0, &id, request.get_ref()).await)
    }

    async fn set_maintenance(
        &self,
        request: Request<api::v1::SetMaintenanceRequest>,
    ) -> Answer<ServiceReply> {
        let id = request_id(&request)?;
        reply(services::set_maintenance(&self.0, &id, request.into_inner()).await)
    }

    async fn cancel_service(&self, request: Request<CancelServiceRequest>) -> Answer<ServiceReply> {
        let id = request_id(&request)?;
        reply(services::cancel(&self.0, &id, &request.get_ref().service).await)
    }

    async fn move_service(&self, request: Request<MoveServiceRequest>) -> Answer<ServiceReply> {
        let id = request_id(&request)?;
        reply(services::move_slot(&self.0, &id, request.get_ref()).await)
    }

    async fn get_service(&self, request: Request<GetServiceRequest>) -> Answer<ServiceReply> {
        reply(services::get(&self.0, &request.get_ref().service).await)
    }

    async fn list_services(
        &self,
        request: Request<ListServicesRequest>,
    ) -> Answer<ListServicesReply> {
        reply(services::list(&self.0, &request.get_ref().stack).await)
    }

    async fn remove_service(
        &self,
        request: Request<RemoveServiceRequest>,
    ) -> Answer<RemoveServiceReply> {
        let id = request_id(&request)?;
        reply(services::remove(&self.0, &id, &request.get_ref().service).await)
    }

    async fn deploy_stack(&self, request: Request<DeployStackRequest>) -> Answer<DeployStackReply> {
        let id = request_id(&request)?;
        reply(stacks::deploy(&self.0, &id, None, request.into_inner()).await)
    }

    async fn prepare_release(
        &self,
        request: Request<PrepareReleaseRequest>,
    ) -> Answer<PrepareReleaseReply> {
        let id = request_id(&request)?;
        reply(stacks::prepare_release(&self.0, &id, &request.into_inner().stack).await)
    }

    async fn rollback_stack(
        &self,
        request: Request<RollbackStackRequest>,
    ) -> Answer<DeployStackReply> {
        let id = request_id(&request)?;
        reply(stacks::roll_back(&self.0, &id, None, request.into_inner()).await)
    }

    async fn operate_services(
        &self,
        request: Request<OperateServicesRequest>,
    ) -> Answer<StackView> {
        let id = request_id(&request)?;
        reply(lifecycle::operate(&self.0, &id, None, request.into_inner()).await)
    }

    async fn get_stack(&self, request: Request<GetStackRequest>) -> Answer<StackView> {
        reply(stacks::get(&self.0, &request.get_ref().stack).await)
    }

    async fn list_stacks(&self, _: Request<ListStacksRequest>) -> Answer<ListStacksReply> {
        reply(stacks::list(&self.0).await)
    }

    async fn remove_stack(&self, request: Request<RemoveStackRequest>) -> Answer<RemoveStackReply> {
        let id = request_id(&request)?;
        reply(stacks::remove(&self.0, &id, &request.get_ref().stack).await)
    }

    async fn logs(&self, request: Request<LogsRequest>) -> Answer<Self::LogsStream> {
        let stream = logs::logs(&self.0, request.into_inner()).await?;
        Ok(Response::new(Box::pin(while_leading(&self.0, stream))))
    }

    async fn list_images(&self, request: Request<ImageRequest>) -> Answer<ListImagesReply> {
        reply(images::list(&self.0, &request.get_ref().name).await)
    }

    async fn remove_image(&self, request: Request<ImageRequest>) -> Answer<RemoveImageReply> {
        let id = request_id(&request)?;
        reply(images::remove(&self.0, &id, &request.get_ref().name).await)
    }

    async fn exec(&self, request: Request<Streaming<ExecInput>>) -> Answer<Self::ExecStream> {
        let stream = exec::exec(&self.0, request.into_inner()).await?;
        Ok(Response::new(Box::pin(stream)))
    }

    async fn run(&self, request: Request<Streaming<ExecInput>>) -> Answer<Self::ExecStream> {
        let mut input = request.into_inner();
        let first = input.message().await?.unwrap_or_default();
        let stream = super::run::run(&self.0, None, first, input).await?;
        Ok(Response::new(Box::pin(while_leading(&self.0, stream))))
    }

    async fn access_task(
        &self,
        request: Request<Streaming<ExecInput>>,
    ) -> Answer<Self::ExecStream> {
        let stream = exec::access_task(&self.0, request.into_inner()).await?;
        Ok(Response::new(Box::pin(stream)))
    }

    async fn dial_docker(
        &self,
        request: Request<Streaming<ExecInput>>,
    ) -> Answer<Self::ExecStream> {
        let stream = exec::dial_docker(&self.0, request.into_inner()).await?;
        Ok(Response::new(Box::pin(stream)))
    }

    async fn create_secret(&self, request: Request<CreateSecretRequest>) -> Answer<SecretReply> {
        let id = request_id(&request)?;
        reply(secrets::create(&self.0, &id, request.into_inner()).await)
    }

    async fn update_secret(&self, request: Request<UpdateFileRequest>) -> Answer<SecretReply> {
        let id = request_id(&request)?;
        reply(secrets::update(&self.0, &id, request.get_ref()).await)
    }

    async fn get_secret(&self, request: Request<GetSecretRequest>) -> Answer<SecretReply> {
        reply(secrets::get(&self.0, &request.get_ref().secret).await)
    }

    async fn list_secrets(&self, _: Request<ListSecretsRequest>) -> Answer<ListSecretsReply> {
        reply(secrets::list(&self.0).await)
    }

    async fn remove_secret(
        &self,
        request: Request<RemoveSecretRequest>,
    ) -> Answer<RemoveSecretReply> {
        let id = request_id(&request)?;
        reply(secrets::remove(&self.0, &id, &request.get_ref().secret).await)
    }

    async fn create_network(&self, request: Request<CreateNetworkRequest>) -> Answer<NetworkReply> {
        let id = request_id(&request)?;
        reply(networks::create(&self.0, &id, request.into_inner()).await)
    }

    async fn get_network(&self, request: Request<GetNetworkRequest>) -> Answer<NetworkReply> {
        reply(networks::get(&self.0, &request.get_ref().network).await)
    }

    async fn list_networks(&self, _: Request<ListNetworksRequest>) -> Answer<ListNetworksReply> {
        reply(networks::list(&self.0).await)
    }

    async fn remove_network(
        &self,
        request: Request<RemoveNetworkRequest>,
    ) -> Answer<RemoveNetworkReply> {
        let id = request_id(&request)?;
        reply(networks::remove(&self.0, &id, &request.get_ref().network).await)
    }

    async fn create_config(&self, request: Request<CreateConfigRequest>) -> Answer<ConfigReply> {
        let id = request_id(&request)?;
        reply(configs::create(&self.0, &id, request.into_inner()).await)
    }

    async fn update_config(&self, request: Request<UpdateFileRequest>) -> Answer<ConfigReply> {
        let id = request_id(&request)?;
        reply(configs::update(&self.0, &id, request.get_ref()).await)
    }

    async fn get_config(&self, request: Request<GetConfigRequest>) -> Answer<ConfigReply> {
        reply(configs::get(&self.0, &request.get_ref().config).await)
    }

    async fn list_configs(&self, _: Request<ListConfigsRequest>) -> Answer<ListConfigsReply> {
        reply(configs::list(&self.0).await)
    }

    async fn remove_config(
        &self,
        request: Request<RemoveConfigRequest>,
    ) -> Answer<RemoveConfigReply> {
        let id = request_id(&request)?;
        reply(configs::remove(&self.0, &id, &request.get_ref().config).await)
    }

    async fn watch_overview(
        &self,
        _: Request<WatchOverviewRequest>,
    ) -> Answer<Self::WatchOverviewStream> {
        let stream = overview::watch(&self.0).await?;
        Ok(Response::new(Box::pin(while_leading(&self.0, stream))))
    }

    async fn list_events(&self, request: Request<ListEventsRequest>) -> Answer<ListEventsReply> {
        reply(events::list(&self.0, request.into_inner()).await)
    }

    async fn list_problems(&self, request: Request<ListProblemsRequest>) -> Answer<ProblemList> {
        let problems = diagnose::list(&self.0, request.get_ref().probe_nodes).await?;
        Ok(Response::new(problems.into_iter().collect()))
    }

    async fn schedule_cluster_backups(
        &self,
        request: Request<ScheduleClusterBackupsRequest>,
    ) -> Answer<ScheduleClusterBackupsReply> {
        let id = request_id(&request)?;
        scheduled::schedule(&self.0, &id, request.into_inner()).await?;
        Ok(Response::new(ScheduleClusterBackupsReply {}))
    }

    async fn back_up_cluster(
        &self,
        request: Request<BackUpClusterRequest>,
    ) -> Answer<model::volume::BackupResult> {
        let safety_override = request.get_ref().safety_override().into();
        let result = scheduled::back_up_now(&self.0, safety_override).await;
        result.map(Response::new)
    }

    async fn list_cluster_backups(
        &self,
        _: Request<ListClusterBackupsRequest>,
    ) -> Answer<ListClusterBackupsReply> {
        reply(scheduled::list(&self.0).await)
    }

    async fn list_periodic_jobs(
        &self,
        _: Request<ListPeriodicJobsRequest>,
    ) -> Answer<ListPeriodicJobsReply> {
        reply(periodic::list(&self.0).await)
    }

    async fn get_alerting(&self, _: Request<GetAlertingRequest>) -> Answer<model::Alerting> {
        reply(alerting::get(&self.0).await)
    }

    async fn update_alerting(
        &self,
        request: Request<model::Alerting>,
    ) -> Answer<UpdateAlertingReply> {
        let id = request_id(&request)?;
        reply(alerting::update(&self.0, &id, request.into_inner()).await)
    }

    async fn get_variables(&self, request: Request<GetVariablesRequest>) -> Answer<Variables> {
        reply(variables::get(&self.0, &request, None).await)
    }

    async fn set_variables(
        &self,
        request: Request<SetVariablesRequest>,
    ) -> Answer<SetVariablesReply> {
        reply(variables::set(&self.0, &request, None).await)
    }

    async fn get_following(&self, _: Request<GetFollowingRequest>) -> Answer<model::Following> {
        reply(following::get(&self.0).await)
    }

    async fn update_following(
        &self,
        request: Request<model::Following>,
    ) -> Answer<UpdateFollowingReply> {
        let id = request_id(&request)?;
        reply(following::update(&self.0, &id, request.into_inner()).await)
    }

    async fn operate_follower(
        &self,
        request: Request<OperateFollowerRequest>,
    ) -> Answer<OperateFollowerReply> {
        reply(following::operate(&self.0, &request).await)
    }

    async fn record_build(&self, request: Request<model::Build>) -> Answer<RecordBuildReply> {
        reply(history::record_build(&self.0, &request).await)
    }

    async fn get_build(&self, request: Request<GetBuildRequest>) -> Answer<model::Build> {
        reply(history::build(&self.0, &request.get_ref().id).await)
    }

    async fn list_deployments(
        &self,
        request: Request<ListDeploymentsRequest>,
    ) -> Answer<ListDeploymentsReply> {
        reply(history::list(&self.0, &request.get_ref().stack).await)
    }

    async fn update_images(
        &self,
        request: Request<UpdateImagesRequest>,
    ) -> Answer<DeployStackReply> {
        let id = request_id(&request)?;
        reply(stacks::update_images(&self.0, &id, request.into_inner()).await)
    }

    async fn get_details(&self, request: Request<SubjectRef>) -> Answer<Details> {
        reply(overview::details(&self.0, request.into_inner(), overview::Audience::Operator).await)
    }

    async fn watch(&self, request: Request<WatchRequest>) -> Answer<Self::WatchStream> {
        let stream = watch::watch(&self.0, request.get_ref().after_version).await?;
        Ok(Response::new(Box::pin(stream)))
    }
}
