//! `/secrets` and `/configs`. They differ only in that the content of a secret is never shown.

use api::v1::{
    CreateConfigRequest, CreateSecretRequest, GetConfigRequest, GetSecretRequest,
    ListConfigsRequest, ListSecretsRequest, RemoveConfigRequest, RemoveSecretRequest,
    UpdateFileRequest,
};
use docker_objects::file::{FILTERS, File};
use http::{Method, StatusCode};
use model::{ConfigSpec, FileKind, SecretSpec};
use serde_json::{Value, json};
use spec::filter::passes;

use super::managers::{Managers, ask, version};
use crate::error::Result;
use crate::http::{Call, Response, Route, response};

pub(super) fn routes() -> Vec<Route> {
    use FileKind::{Config, Secret};
    vec![
        Route::new(Method::GET, "/secrets", |call| list(Secret, call)),
        Route::new(Method::POST, "/secrets/create", |call| create(Secret, call)),
        Route::new(Method::GET, "/secrets/{}", |call| inspect(Secret, call)),
        Route::new(Method::POST, "/secrets/{}/update", |call| {
            update(Secret, call)
        }),
        Route::new(Method::DELETE, "/secrets/{}", |call| remove(Secret, call)),
        Route::new(Method::GET, "/configs", |call| list(Config, call)),
        Route::new(Method::POST, "/configs/create", |call| create(Config, call)),
        Route::new(Method::GET, "/configs/{}", |call| inspect(Config, call)),
        Route::new(Method::POST, "/configs/{}/update", |call| {
            update(Config, call)
        }),
        Route::new(Method::DELETE, "/configs/{}", |call| remove(Config, call)),
    ]
}

async fn list(kind: FileKind, call: Call) -> Result<Response> {
    let filters = call.query.filters(FILTERS)?;
    let managers = Managers::of(&call.state).await?;
    let files: Vec<File> = match kind {
        FileKind::Secret => {
            let reply = ask!(managers, list_secrets, ListSecretsRequest {}).await?;
            reply.secrets.into_iter().map(File::from).collect()
        }
        FileKind::Config => {
            let reply = ask!(managers, list_configs, ListConfigsRequest {}).await?;
            reply.configs.into_iter().map(File::from).collect()
        }
    };
    let is_listed = |file: &&File| passes(&filters, |key, value| file.matches(key, value));
    let listed: Vec<Value> = files.iter().filter(is_listed).map(File::show).collect();
    Ok(response::json(&listed))
}

async fn inspect(kind: FileKind, call: Call) -> Result<Response> {
    let managers = Managers::of(&call.state).await?;
    let file: File = match kind {
        FileKind::Secret => {
            let reply = ask!(managers, get_secret, GetSecretRequest { secret: call.name }).await?;
            reply.secret.unwrap_or_default().into()
        }
        FileKind::Config => {
            let reply = ask!(managers, get_config, GetConfigRequest { config: call.name }).await?;
            reply.config.unwrap_or_default().into()
        }
    };
    Ok(response::json(&file.show()))
}

async fn create(kind: FileKind, mut call: Call) -> Result<Response> {
    let File {
        name, labels, data, ..
    } = File::read(call.json().await?)?;
    let managers = Managers::of(&call.state).await?;
    let id = match kind {
        FileKind::Secret => {
            let spec = Some(SecretSpec { name, labels, data });
            let reply = ask!(managers, create_secret, CreateSecretRequest { spec }).await?;
            reply.secret.unwrap_or_default().id
        }
        FileKind::Config => {
            let spec = Some(ConfigSpec { name, labels, data });
            let reply = ask!(managers, create_config, CreateConfigRequest { spec }).await?;
            reply.config.unwrap_or_default().id
        }
    };
    Ok(response::created(&json!({ "ID": id })))
}

async fn update(kind: FileKind, mut call: Call) -> Result<Response> {
    let file = File::read(call.json().await?)?;
    let request = UpdateFileRequest {
        version: version(&call.query)?,
        file: call.name,
        labels: file.labels.into_iter().collect(),
        name: file.name,
        data: file.data,
    };
    let managers = Managers::of(&call.state).await?;
    match kind {
        FileKind::Secret => drop(ask!(managers, update_secret, request).await?),
        FileKind::Config => drop(ask!(managers, update_config, request).await?),
    }
    Ok(response::empty(StatusCode::OK))
}

async fn remove(kind: FileKind, call: Call) -> Result<Response> {
    let managers = Managers::of(&call.state).await?;
    match kind {
        FileKind::Secret => {
            let request = RemoveSecretRequest { secret: call.name };
            managers
                .after_removals(|| ask!(managers, remove_secret, request.clone()))
                .await?;
        }
        FileKind::Config => {
            let request = RemoveConfigRequest { config: call.name };
            managers
                .after_removals(|| ask!(managers, remove_config, request.clone()))
                .await?;
        }
    }
    Ok(response::no_content())
}
