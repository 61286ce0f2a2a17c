//! Configuration files, kept for services.

use api::v1::{
    ConfigReply, CreateConfigRequest, ListConfigsReply, RemoveConfigReply, UpdateFileRequest,
};
use model::{Config, ConfigSpec, TaskSpec};
use store::{Change, View};
use tonic::Status;

use super::find::{find, named};
use super::request::{check_file_update, check_name};
use super::{strip, uses};
use crate::manager::Manager;

pub(crate) async fn create(
    manager: &Manager,
    request_id: &str,
    request: CreateConfigRequest,
) -> Result<ConfigReply, Status> {
    let spec = request
        .spec
        .ok_or_else(|| Status::invalid_argument("no spec given"))?;
    if spec.data.len() > ConfigSpec::MAX_BYTES {
        return Err(Status::invalid_argument(format!(
            "config `{}` is too large: {} bytes; the maximum is {}",
            spec.name,
            spec.data.len(),
            ConfigSpec::MAX_BYTES
        )));
    }
    check_name("config", &spec.name)?;
    let name = spec.name.clone();
    manager
        .change(request_id, |_| {
            Ok(vec![Change::create(Config {
                id: identity::new_id(),
                spec: spec.clone(),
                ..Config::default()
            })])
        })
        .await?;
    let view = manager.replica().view();
    get_from(&view, &named(view.configs(), &name)?.id)
}

pub(crate) async fn update(
    manager: &Manager,
    request_id: &str,
    request: &UpdateFileRequest,
) -> Result<ConfigReply, Status> {
    manager
        .change(request_id, |view| {
            let mut config = Config::clone(find(view.configs(), &request.file)?);
            let spec = &mut config.spec;
            check_file_update(
                "config",
                request,
                config.meta.version,
                &spec.name,
                &spec.data,
            )?;
            let labels = request.labels.clone().into_iter().collect();
            if spec.labels == labels {
                return Ok(Vec::new());
            }
            spec.labels = labels;
            Ok(vec![Change::update(config)])
        })
        .await?;
    get_from(&manager.replica().view(), &request.file)
}

pub(crate) async fn get(manager: &Manager, name_or_id: &str) -> Result<ConfigReply, Status> {
    get_from(&manager.read().await?, name_or_id)
}

pub(crate) async fn list(manager: &Manager) -> Result<ListConfigsReply, Status> {
    let view = manager.read().await?;
    let configs = view.configs().iter().map(|config| strip::config(config));
    Ok(ListConfigsReply {
        configs: configs.collect(),
    })
}

pub(crate) async fn remove(
    manager: &Manager,
    request_id: &str,
    name_or_id: &str,
) -> Result<RemoveConfigReply, Status> {
    manager
        .change(request_id, |view| {
            let config = find(view.configs(), name_or_id)?;
            uses::refuse_if_used(view, &**config, |_, _| false, is_used)?;
            Ok(vec![Change::remove(&**config)])
        })
        .await?;
    Ok(RemoveConfigReply {})
}

fn is_used(task: &TaskSpec, config: &Config) -> bool {
    let mut files = task.container.configs.iter();
    files.any(|file| file.source == config.spec.name || file.source == config.id)
}

fn get_from(view: &View, name_or_id: &str) -> Result<ConfigReply, Status> {
    Ok(ConfigReply {
        config: Some(Config::clone(find(view.configs(), name_or_id)?)),
    })
}
