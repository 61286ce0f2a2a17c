//! Pulls the image `$IMAGE`, runs a container, and reads all that bollard can say about it. bollard
//! parses every response strictly.

use bollard::Docker;
use bollard::exec::{CreateExecOptions, StartExecResults};
use bollard::models::ContainerCreateBody;
use bollard::query_parameters::{
    CreateImageOptionsBuilder, InspectImageOptions, ListImagesOptions, ListVolumesOptions,
    LogsOptionsBuilder, RemoveContainerOptionsBuilder, StatsOptionsBuilder,
};
use futures_util::TryStreamExt;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let image = std::env::var("IMAGE")?;
    let docker = Docker::connect_with_defaults()?.negotiate_version().await?;
    let pull = CreateImageOptionsBuilder::new().from_image(&image).build();
    let pull = docker.create_image(Some(pull), None, None);
    assert!(!pull.try_collect::<Vec<_>>().await?.is_empty());

    let command = ["sh", "-c", "echo hello; touch /ready; exec sleep 600"];
    let body = ContainerCreateBody {
        image: Some(image.clone()),
        cmd: Some(command.map(String::from).to_vec()),
        ..Default::default()
    };
    let id = docker.create_container(None, body).await?.id;
    docker.start_container(&id, None).await?;
    let exec = CreateExecOptions {
        cmd: Some(vec!["sh", "-c", "until ls /ready; do sleep 0.1; done"]),
        attach_stdout: Some(true),
        ..Default::default()
    };
    let exec = docker.create_exec(&id, exec).await?.id;
    let StartExecResults::Attached { output, .. } = docker.start_exec(&exec, None).await? else {
        return Err("the exec is not attached".into());
    };
    assert_eq!(
        output.try_collect::<Vec<_>>().await?[0].to_string(),
        "/ready\n"
    );
    let logs = docker.logs(&id, Some(LogsOptionsBuilder::new().stdout(true).build()));
    assert_eq!(
        logs.try_collect::<Vec<_>>().await?[0].to_string(),
        "hello\n"
    );

    let state = docker.inspect_container(&id, None).await?.state;
    assert_eq!(state.and_then(|state| state.running), Some(true));
    assert_eq!(docker.list_containers(None).await?.len(), 1);
    let stats = docker.stats(&id, Some(StatsOptionsBuilder::new().stream(false).build()));
    assert!(
        stats.try_collect::<Vec<_>>().await?[0]
            .memory_stats
            .is_some()
    );
    assert_eq!(docker.info().await?.containers_running, Some(1));
    assert!(
        !docker
            .list_images(None::<ListImagesOptions>)
            .await?
            .is_empty()
    );
    assert!(!docker.list_networks(None).await?.is_empty());
    docker.list_volumes(None::<ListVolumesOptions>).await?;
    docker
        .inspect_image(&image, None::<InspectImageOptions>)
        .await?;
    docker.inspect_exec(&exec).await?;
    docker.df(None).await?;

    let force = RemoveContainerOptionsBuilder::new().force(true).build();
    Ok(docker.remove_container(&id, Some(force)).await?)
}
