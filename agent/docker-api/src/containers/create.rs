//! Creating a container, and changing its limits.

use serde_json::json;

use super::request;
use crate::error::Result;
use crate::fields::Fields;
use crate::http::{Call, Response, response};

pub(super) async fn create(mut call: Call) -> Result<Response> {
    let body = Fields::new(call.json().await?);
    let name = call.query.text("name").map(str::to_owned);
    let platform = call.query.text("platform").map(str::to_owned);
    call.blocking(move |engine, _| {
        let network_name = |name: &str| match engine.network(name) {
            Ok(network) => network.name,
            // Creating the container reports it.
            Err(_) => name.to_owned(),
        };
        let (mut spec, warnings) = request::create(body, &network_name)?;
        (spec.name, spec.platform) = (name, platform);
        let id = engine.create(&spec)?.record.id;
        Ok(response::created(
            &json!({ "Id": id, "Warnings": warnings }),
        ))
    })
    .await
}

pub(super) async fn update(mut call: Call) -> Result<Response> {
    let (limits, restart) = request::update(Fields::new(call.json().await?))?;
    let warning = call.blocking(move |engine, name| Ok(engine.update(name, &limits, restart)?));
    let warnings = warning.await?.map(|warning| [warning]);
    Ok(response::json(&json!({ "Warnings": warnings })))
}
