//! One method for each request. `manager/api/proto/` describes what each of them does.

use api::v1;
use api::v1::host_client::HostClient;
use api::v1::image_upload_client::ImageUploadClient;
use tokio_stream::Stream;
use tonic::{Code, Status, Streaming};

use crate::{Client, Connection, Error};

/// Defines each request as an async method of [`Connection`], and as a blocking one of [`Client`].
/// `$send` is the method of the connection that sends it: `repeated` or `once`.
macro_rules! requests {
    ($service:literal, $stub:path, $send:ident: $($name:ident($request:ty) -> $reply:ty;)*) => {
        impl Connection {$(
            #[doc = concat!("Sends the request `", stringify!($name), "` of `", $service, "`.")]
            pub async fn $name(&self, request: $request) -> Result<$reply, Status> {
                let reply = self
                    .$send(request, |channel, request| async move {
                        $stub(channel).$name(request).await
                    })
                    .await;

                log_request(stringify!($name), reply.as_ref().err());
                reply
            }
        )*}

        impl Client {$(
            #[doc = concat!("Sends the request `", stringify!($name), "` of `", $service, "`.")]
            pub fn $name(&self, request: $request) -> Result<$reply, Error> {
                self.finish(self.connection.$name(request))
            }
        )*}
    };
}

requests! {
    "Control", api::control, repeated:
    get_cluster(v1::GetClusterRequest) -> v1::ClusterView;
    update_cluster(v1::UpdateClusterRequest) -> v1::ClusterView;
    get_join_tokens(v1::GetJoinTokensRequest) -> v1::JoinTokensReply;
    rotate_join_token(v1::RotateJoinTokenRequest) -> v1::JoinTokensReply;
    get_unlock_key(v1::GetUnlockKeyRequest) -> v1::UnlockKeyReply;
    rotate_root(v1::RotateRootRequest) -> v1::ClusterView;
    get_status(v1::GetStatusRequest) -> v1::StatusReply;
    schedule_cluster_backups(v1::ScheduleClusterBackupsRequest) -> v1::ScheduleClusterBackupsReply;
    back_up_cluster(v1::BackUpClusterRequest) -> model::volume::BackupResult;
    list_cluster_backups(v1::ListClusterBackupsRequest) -> v1::ListClusterBackupsReply;
    list_periodic_jobs(v1::ListPeriodicJobsRequest) -> v1::ListPeriodicJobsReply;
    create_key(v1::CreateKeyRequest) -> v1::CreateKeyReply;
    list_keys(v1::ListKeysRequest) -> v1::ListKeysReply;
    remove_key(v1::RemoveKeyRequest) -> v1::RemoveKeyReply;
    list_nodes(v1::ListNodesRequest) -> v1::ListNodesReply;
    get_node(v1::GetNodeRequest) -> v1::NodeReply;
    update_node(v1::UpdateNodeRequest) -> v1::NodeReply;
    remove_node(v1::RemoveNodeRequest) -> v1::RemoveNodeReply;
    list_tasks(v1::ListTasksRequest) -> v1::ListTasksReply;
    get_task(v1::GetTaskRequest) -> v1::TaskView;
    create_service(v1::CreateServiceRequest) -> v1::ServiceReply;
    update_service(v1::UpdateServiceRequest) -> v1::ServiceReply;
    rollback_service(v1::RollbackServiceRequest) -> v1::ServiceReply;
    approve_service(v1::ApproveServiceRequest) -> v1::ServiceReply;
    set_maintenance(v1::SetMaintenanceRequest) -> v1::ServiceReply;
    cancel_service(v1::CancelServiceRequest) -> v1::ServiceReply;
    move_service(v1::MoveServiceRequest) -> v1::ServiceReply;
    get_service(v1::GetServiceRequest) -> v1::ServiceReply;
    list_services(v1::ListServicesRequest) -> v1::ListServicesReply;
    remove_service(v1::RemoveServiceRequest) -> v1::RemoveServiceReply;
    deploy_stack(v1::DeployStackRequest) -> v1::DeployStackReply;
    prepare_release(v1::PrepareReleaseRequest) -> v1::PrepareReleaseReply;
    rollback_stack(v1::RollbackStackRequest) -> v1::DeployStackReply;
    operate_services(v1::OperateServicesRequest) -> v1::StackView;
    check_rights(v1::CheckRightsRequest) -> v1::CheckRightsReply;
    get_stack(v1::GetStackRequest) -> v1::StackView;
    list_stacks(v1::ListStacksRequest) -> v1::ListStacksReply;
    remove_stack(v1::RemoveStackRequest) -> v1::RemoveStackReply;
    list_images(v1::ImageRequest) -> v1::ListImagesReply;
    remove_image(v1::ImageRequest) -> v1::RemoveImageReply;
    certificates(v1::CertificatesRequest) -> v1::CertificatesReply;
    count_requests(v1::CountRequestsRequest) -> v1::CountRequestsReply;
    query_history(v1::HistoryQuery) -> v1::HistoryReply;
    compare_files(v1::CompareFilesRequest) -> v1::CompareFilesReply;
    list_volumes(v1::ListVolumesRequest) -> v1::ListVolumesReply;
    begin_operation(model::volume::VolumeRequest) -> v1::OperationView;
    get_operation(v1::OperationRequest) -> v1::OperationView;
    cancel_operation(v1::OperationRequest) -> v1::OperationView;
    get_backup_access(model::volume::VolumeRequest) -> model::volume::BackupAccess;
    create_secret(v1::CreateSecretRequest) -> v1::SecretReply;
    get_secret(v1::GetSecretRequest) -> v1::SecretReply;
    list_secrets(v1::ListSecretsRequest) -> v1::ListSecretsReply;
    remove_secret(v1::RemoveSecretRequest) -> v1::RemoveSecretReply;
    create_network(v1::CreateNetworkRequest) -> v1::NetworkReply;
    get_network(v1::GetNetworkRequest) -> v1::NetworkReply;
    list_networks(v1::ListNetworksRequest) -> v1::ListNetworksReply;
    remove_network(v1::RemoveNetworkRequest) -> v1::RemoveNetworkReply;
    create_config(v1::CreateConfigRequest) -> v1::ConfigReply;
    get_config(v1::GetConfigRequest) -> v1::ConfigReply;
    list_configs(v1::ListConfigsRequest) -> v1::ListConfigsReply;
    remove_config(v1::RemoveConfigRequest) -> v1::RemoveConfigReply;
    watch(v1::WatchRequest) -> Streaming<v1::WatchEvent>;
    list_events(v1::ListEventsRequest) -> v1::ListEventsReply;
    list_problems(v1::ListProblemsRequest) -> v1::ProblemList;
    get_alerting(v1::GetAlertingRequest) -> model::Alerting;
    update_alerting(model::Alerting) -> v1::UpdateAlertingReply;
    get_variables(v1::GetVariablesRequest) -> v1::Variables;
    set_variables(v1::SetVariablesRequest) -> v1::SetVariablesReply;
    get_following(v1::GetFollowingRequest) -> model::Following;
    update_following(model::Following) -> v1::UpdateFollowingReply;
    operate_follower(v1::OperateFollowerRequest) -> v1::OperateFollowerReply;
    record_build(model::Build) -> v1::RecordBuildReply;
    get_build(v1::GetBuildRequest) -> model::Build;
    list_deployments(v1::ListDeploymentsRequest) -> v1::ListDeploymentsReply;
    update_images(v1::UpdateImagesRequest) -> v1::DeployStackReply;
    backup(v1::BackupRequest) -> Streaming<v1::BackupChunk>;
    logs(v1::LogsRequest) -> Streaming<v1::LogsReply>;
}

requests! {
    "Host", HostClient::new, repeated:
    list_repository(model::ClusterBackups) -> v1::ListClusterBackupsReply;
    has_stack(v1::HasStackRequest) -> v1::HasStackReply;
    create_ui_token(v1::CreateUiTokenRequest) -> v1::UiTokenReply;
    revoke_ui_tokens(v1::RevokeUiTokensRequest) -> v1::RevokeUiTokensReply;
}

// These change the host itself, which keeps no request IDs.
requests! {
    "Host", HostClient::new, once:
    init(v1::InitRequest) -> v1::InitReply;
    open_cluster(v1::OpenClusterRequest) -> v1::OpenClusterReply;
    join(v1::JoinRequest) -> v1::JoinReply;
    leave(v1::LeaveRequest) -> v1::LeaveReply;
    shut_down(v1::ShutDownRequest) -> v1::ShutDownReply;
    unlock(v1::UnlockRequest) -> v1::UnlockReply;
}

requests! {
    "ImageUpload", ImageUploadClient::new, repeated:
    find_layers(v1::Layers) -> v1::Layers;
}

impl Connection {
    /// Starts a command in a task. The first message has its specification.
    pub async fn exec(
        &self,
        input: impl Stream<Item = v1::ExecInput> + Send + 'static,
    ) -> Result<Streaming<v1::ExecOutput>, Status> {
        self.opened(input, |channel, request| async move {
            api::control(channel).exec(request).await
        })
        .await
    }

    /// Runs a command in a new task with the settings of a service. The first message describes it.
    pub async fn run(
        &self,
        input: impl Stream<Item = v1::ExecInput> + Send + 'static,
    ) -> Result<Streaming<v1::ExecOutput>, Status> {
        self.opened(input, |channel, request| async move {
            api::control(channel).run(request).await
        })
        .await
    }

    /// Reaches into a task's container without starting a process. The first message says how.
    pub async fn access_task(
        &self,
        input: impl Stream<Item = v1::ExecInput> + Send + 'static,
    ) -> Result<Streaming<v1::ExecOutput>, Status> {
        self.opened(input, |channel, request| async move {
            api::control(channel).access_task(request).await
        })
        .await
    }
}

impl Client {
    /// Asks the daemon about its own host.
    pub fn host(&self) -> Result<v1::HostReply, Error> {
        self.finish(
            self.connection
                .repeated(v1::GetHostRequest {}, |channel, request| async move {
                    HostClient::new(channel).get_host(request).await
                }),
        )
    }

    /// Creates a closed cluster on the daemon's host, unless that belongs to a cluster. Returns the
    /// new cluster.
    pub fn ensure_cluster(&self) -> Result<Option<v1::InitReply>, Error> {
        let request = v1::EnsureClusterRequest {};
        let reply = self
            .connection
            .repeated(request, |channel, request| async move {
                HostClient::new(channel).ensure_cluster(request).await
            });
        Ok(self.finish(reply)?.created)
    }

    /// Asks the daemon about its own host without retries, for commands that also work without one.
    pub fn host_once(&self) -> Result<v1::HostReply, Error> {
        self.finish(
            self.connection
                .once(v1::GetHostRequest {}, |channel, request| async move {
                    HostClient::new(channel).get_host(request).await
                }),
        )
    }

    /// Makes the host the first manager of a cluster that is restored from a backup.
    pub fn restore(
        &self,
        backup: impl Stream<Item = v1::RestoreRequest> + Send + 'static,
    ) -> Result<v1::RestoreReply, Error> {
        self.finish(self.connection.once(backup, |channel, request| async move {
            HostClient::new(channel).restore(request).await
        }))
    }

    /// Sends the archive of an image to the cluster. The first message has its name.
    pub fn upload(
        &self,
        archive: impl Stream<Item = v1::UploadRequest> + Send + 'static,
    ) -> Result<v1::UploadReply, Error> {
        self.finish(
            self.connection
                .once(archive, |channel, request| async move {
                    ImageUploadClient::new(channel).upload(request).await
                }),
        )
    }
}

/// The message of a refusal may quote the request, so only its code is logged.
fn log_request(request: &str, refusal: Option<&Status>) {
    let result = refusal.map_or(Code::Ok, Status::code);
    tracing::debug!(request, ?result, "cluster request");
}
