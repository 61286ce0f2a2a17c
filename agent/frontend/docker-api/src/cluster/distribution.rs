//! `/distribution/NAME/json`. With it, the docker command pins the image of a service, so that all
//! nodes run the same one.

use api::v1::ImageRequest;
use engine::Reference;
use http::Method;
use serde_json::{Value, json};

use super::managers::{Managers, ask};
use crate::error::{ApiError, Result};
use crate::http::{Call, Response, Route, response};
use crate::registry_auth;
use crate::state::State;

pub(super) fn routes() -> Vec<Route> {
    vec![Route::new(Method::GET, "/distribution/{*}/json", inspect)]
}

async fn inspect(call: Call) -> Result<Response> {
    let reference: Reference = call.name.parse().map_err(ApiError::invalid)?;
    if reference.is_in_cluster() {
        return Ok(response::json(&in_cluster(&call.state, &reference).await?));
    }
    let credentials = registry_auth::source(&call.headers);
    let found = call.blocking(move |engine, _| {
        let options = images::PullOptions {
            credentials,
            ..engine.images().pull_options(None)?.fail_fast()
        };
        Ok(images::describe(&reference, &options)?)
    });
    let found = found.await?;
    let platforms = found.image.platforms.iter();
    let platforms = platforms
        .map(|platform| json!({ "architecture": platform.architecture, "os": platform.os, "variant": platform.variant }));
    Ok(response::json(&json!({
        "Descriptor": { "mediaType": found.media_type, "digest": found.image.digest.to_string(), "size": found.size },
        "Platforms": platforms.collect::<Vec<_>>(),
    })))
}

/// An image that was pushed to the cluster is pinned by its ID.
async fn in_cluster(state: &State, reference: &Reference) -> Result<Value> {
    let managers = Managers::of(state).await?;
    let request = ImageRequest {
        name: reference.to_string(),
    };
    let mut found = ask!(managers, list_images, request).await?;
    let Some(image) = found.images.pop().and_then(|view| view.image) else {
        return Err(ApiError::no_such("image", &reference.to_string()));
    };
    Ok(json!({
        "Descriptor": { "digest": image.image_id() },
        "Platforms": [{ "architecture": image.platform.architecture, "os": image.platform.os }],
    }))
}
