//! Creating a container, and changing its limits.

use engine::docker::REPLACES_LABEL;
use serde_json::json;
use spec::mode::PullPolicy;
use spec::mount::MountSpec;

use super::request;
use crate::error::{ApiError, Result};
use crate::fields::Fields;
use crate::http::{Call, Response, response};
use crate::registry_auth;

pub(super) async fn create(mut call: Call) -> Result<Response> {
    let body = Fields::new(call.json().await?);
    let name = call.query.text("name").map(str::to_owned);
    let platform = call.query.text("platform").map(str::to_owned);
    let credentials = registry_auth::source(&call.headers);
    call.blocking(move |engine, _| {
        let network_name = |name: &str| match engine.networks().get(name) {
            Ok(network) => network.name,
            // Creating the container reports it.
            Err(_) => name.to_owned(),
        };
        let (mut spec, warnings) = request::create(body, &network_name)?;
        (spec.name, spec.platform) = (name, platform);
        // After a 404, clients pull only the container's own image.
        for name in spec.container.mounts.iter().filter_map(MountSpec::image) {
            let engine = engine.with_credentials(credentials.clone());
            engine.images().provide(name, None, PullPolicy::Missing)?;
        }
        let record = engine
            .containers()
            .create(&spec)
            .map_err(|error| match error {
                // Clients take 404 for a missing image, and pull that.
                engine::Error::NotFound {
                    what: "container", ..
                } => ApiError::invalid(error),
                error => error.into(),
            })?
            .record;
        // Compose puts the ID of the container that is replaced before the name.
        if record.labels.contains_key(REPLACES_LABEL)
            && let Some((id, _)) = record.name.split_once('_')
            && let Ok(old) = engine.containers().get(id)
            && old.short_id() == id
        {
            engine.networks().inherit_addresses(&record, &old.record)?;
        }
        let id = record.id;
        Ok(response::created(
            &json!({ "Id": id, "Warnings": warnings }),
        ))
    })
    .await
}

pub(super) async fn update(mut call: Call) -> Result<Response> {
    let (limits, restart) = request::update(Fields::new(call.json().await?))?;
    let warning = call
        .blocking(move |engine, name| Ok(engine.containers().update(name, &limits, restart)?));
    let warnings = warning.await?.map(|warning| [warning]);
    Ok(response::json(&json!({ "Warnings": warnings })))
}
