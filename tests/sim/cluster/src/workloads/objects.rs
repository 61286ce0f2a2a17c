//! Objects are created, changed, read and removed. Each step depends on the one before, so a change
//! that is lost or made twice fails a request.

use api::v1::image_upload_client::ImageUploadClient;
use api::v1::*;
use model::{ConfigSpec, NetworkSpec, SecretSpec, StackSpec, VolumeRequest};
use serde_json::json;

use crate::operator::{Operator, SERVICE, WORKER, global_service, send};

const NAME: &str = "extra";

pub(super) async fn configs(operator: &Operator<'_>) {
    let spec = Some(ConfigSpec {
        name: NAME.into(),
        data: "data".into(),
        ..ConfigSpec::default()
    });
    send!(operator.create_config(CreateConfigRequest { spec }));
    let updated = send!(operator.update_config(new_label()));
    let read = send!(operator.get_config(GetConfigRequest {
        config: NAME.into()
    }));
    assert_eq!(read, updated);

    send!(operator.remove_config(RemoveConfigRequest {
        config: NAME.into()
    }));
    let listed = send!(operator.list_configs(ListConfigsRequest {}));
    assert_eq!(listed.configs, []);
}

pub(super) async fn secrets(operator: &Operator<'_>) {
    let spec = Some(SecretSpec {
        name: NAME.into(),
        data: "data".into(),
        ..SecretSpec::default()
    });
    send!(operator.create_secret(CreateSecretRequest { spec }));
    let updated = send!(operator.update_secret(new_label()));
    let read = send!(operator.get_secret(GetSecretRequest {
        secret: NAME.into()
    }));
    assert_eq!(read, updated);

    send!(operator.remove_secret(RemoveSecretRequest {
        secret: NAME.into()
    }));
    // Another workload may have stored variables meanwhile, which are a secret too.
    let listed = send!(operator.list_secrets(ListSecretsRequest {}));
    assert!(listed.secrets.iter().all(|secret| secret.spec.name != NAME));
}

fn new_label() -> UpdateFileRequest {
    UpdateFileRequest {
        file: NAME.into(),
        labels: [("team".into(), "blue".into())].into(),
        ..UpdateFileRequest::default()
    }
}

pub(super) async fn networks(operator: &Operator<'_>) {
    let spec = Some(NetworkSpec {
        name: NAME.into(),
        ..NetworkSpec::default()
    });
    send!(operator.create_network(CreateNetworkRequest { spec }));
    send!(operator.get_network(GetNetworkRequest {
        network: NAME.into()
    }));

    send!(operator.remove_network(RemoveNetworkRequest {
        network: NAME.into()
    }));
    let listed = send!(operator.list_networks(ListNetworksRequest {})).networks;
    assert!(listed.iter().all(|network| network.spec.name != NAME));
}

pub(super) async fn services(operator: &Operator<'_>) {
    let spec = Some(global_service(NAME, "extra:1"));
    send!(operator.create_service(CreateServiceRequest { spec }));
    send!(operator.update_service(UpdateServiceRequest {
        service: NAME.into(),
        version: 0,
        spec: Some(global_service(NAME, "extra:2"))
    }));
    send!(operator.rollback_service(RollbackServiceRequest {
        service: NAME.into(),
        version: 0
    }));
    let reply = send!(operator.get_service(GetServiceRequest {
        service: NAME.into()
    }));
    let service = reply
        .service
        .and_then(|view| view.service)
        .expect("a service");
    assert_eq!(service.spec.task.container.image, "extra:1");
    send!(operator.list_services(ListServicesRequest::default()));
    send!(operator.remove_service(RemoveServiceRequest {
        service: NAME.into()
    }));

    // This service has neither an update nor data.
    let request = api::v1::SetMaintenanceRequest {
        service: SERVICE.into(),
        page: Some("Soon".to_owned()),
    };
    send!(operator.set_maintenance(request));
    let request = ApproveServiceRequest {
        service: SERVICE.into(),
        page: false,
    };
    send!(operator.approve_service(request), FailedPrecondition);
    let request = CancelServiceRequest {
        service: SERVICE.into(),
    };
    send!(operator.cancel_service(request), FailedPrecondition);
    let request = MoveServiceRequest {
        service: SERVICE.into(),
        node: WORKER.into(),
        only: Vec::new(),
    };
    send!(operator.move_service(request), FailedPrecondition);
}

pub(super) async fn stacks(operator: &Operator<'_>) {
    for image in ["shop:1", "shop:2"] {
        let spec = StackSpec {
            name: NAME.into(),
            services: vec![global_service("extra_shop", image)],
            ..StackSpec::default()
        };
        send!(operator.deploy_stack(DeployStackRequest {
            spec: Some(spec),
            ..DeployStackRequest::default()
        }));
    }
    send!(operator.prepare_release(PrepareReleaseRequest { stack: NAME.into() }));
    send!(operator.rollback_stack(RollbackStackRequest {
        stack: NAME.into(),
        to: 1,
        ..RollbackStackRequest::default()
    }));
    let stack = send!(operator.get_stack(GetStackRequest { stack: NAME.into() }));
    assert_eq!(stack.deployments.len(), 3);

    let revision = |stack: &StackView| stack.services[0].service.as_ref().unwrap().revision;
    let restarted = send!(operator.operate_services(OperateServicesRequest {
        stack: NAME.into(),
        services: vec!["extra_shop".into()],
        verb: operate_services_request::Verb::Restart.into(),
        timeout_ms: None,
    }));
    assert!(revision(&restarted) > revision(&stack));

    // No service of this stack has asked for automatic updates.
    let request = UpdateImagesRequest {
        stack: NAME.into(),
        images: [("extra_shop".to_owned(), NewImage::default())].into(),
    };
    let client = operator.client();
    let refused = async {
        match client.update_images(request).await {
            Err(status) if status.code() == tonic::Code::Aborted => Ok(()),
            other => other.map(|reply| panic!("{reply:?}")),
        }
    };
    operator.expect("update_images", refused).await;

    let asking = client.has_stack(HasStackRequest { name: NAME.into() });
    assert!(operator.expect("has_stack", asking).await.exists);
    send!(operator.count_requests(CountRequestsRequest { stack: NAME.into() }));
    send!(operator.list_stacks(ListStacksRequest {}));
    send!(operator.remove_stack(RemoveStackRequest { stack: NAME.into() }));
}

pub(super) async fn images(operator: &Operator<'_>) {
    let image = ImageRequest {
        name: "cluster.local/extra:1".into(),
    };
    let client = operator.client();
    operator
        .expect(
            "find_layers",
            client.find_layers(Layers {
                name: "cluster.local/web:1".to_owned(),
                ..Layers::default()
            }),
        )
        .await;

    let parts = [
        UploadRequest {
            name: image.name.clone(),
            ..UploadRequest::default()
        },
        UploadRequest {
            data: empty_image().into(),
            ..UploadRequest::default()
        },
    ];
    let mut uploads = ImageUploadClient::new(operator.cluster.socket(operator.manager));
    operator
        .expect("upload", uploads.upload(tokio_stream::iter(parts)))
        .await;

    operator
        .cluster
        .until("most managers have the image", async |_| {
            send!(operator.list_images(image.clone())).images[0].has_majority
        })
        .await;
    send!(operator.remove_image(image));
}

/// Returns the archive of an image without layers.
fn empty_image() -> Vec<u8> {
    let manifest = json!([{ "Config": "config.json", "Layers": [] }]);
    let config = json!({
        "architecture": engine::system::architecture(),
        "os": "linux",
        "rootfs": { "type": "layers", "diff_ids": [] },
    });

    let mut archive = tar::Builder::new(Vec::new());
    for (name, content) in [("manifest.json", manifest), ("config.json", config)] {
        let content = content.to_string();
        let mut header = tar::Header::new_ustar();
        header.set_size(content.len() as u64);
        header.set_mode(0o644);
        header.set_uid(0);
        header.set_gid(0);
        archive
            .append_data(&mut header, name, content.as_bytes())
            .expect("an entry");
    }
    archive.into_inner().expect("an archive")
}

/// Simulated nodes have no volumes, so these requests only have to reach a leader that says so.
pub(super) async fn volumes(operator: &Operator<'_>) {
    send!(operator.list_volumes(ListVolumesRequest {}));
    send!(operator.check_rights(CheckRightsRequest::default()));
    send!(operator.compare_files(CompareFilesRequest::default()));

    let volume = VolumeRequest {
        volume: NAME.into(),
        ..VolumeRequest::default()
    };
    send!(operator.begin_operation(volume.clone()), NotFound);
    send!(operator.get_backup_access(volume), NotFound);

    let operation = OperationRequest { id: NAME.into() };
    send!(operator.get_operation(operation.clone()), NotFound);
    send!(operator.cancel_operation(operation), NotFound);
}
