//! `/_ping` and `/version`, with which clients choose a version of the API.

use http::{HeaderValue, Method, StatusCode};
use serde_json::json;

use crate::cluster;
use crate::error::Result;
use crate::http::{ApiVersion, Call, Response, Route, response};

/// The release of Docker whose API is [`ApiVersion::NEWEST`]. Some clients compare it to decide
/// which features they may use.
pub(crate) const DOCKER_VERSION: &str = "28.3.0";

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::new(Method::GET, "/_ping", ping),
        Route::new(Method::HEAD, "/_ping", ping),
        Route::new(Method::GET, "/version", version),
    ]
}

async fn ping(call: Call) -> Result<Response> {
    let swarm = cluster::swarm::header(&call.state).await;
    let mut response = response::with_body(StatusCode::OK, response::TEXT, "OK");
    let uncached = HeaderValue::from_static("no-cache, no-store, must-revalidate");
    response.headers_mut().insert("cache-control", uncached);
    if let Ok(swarm) = swarm.parse() {
        response.headers_mut().insert("swarm", swarm);
    }
    // Clients with buildx ignore this. Older ones would take 2 for `POST /build?version=2`.
    response
        .headers_mut()
        .insert("builder-version", HeaderValue::from_static("1"));
    Ok(response)
}

async fn version(_: Call) -> Result<Response> {
    let details = json!({
        "ApiVersion": ApiVersion::NEWEST.to_string(),
        "MinAPIVersion": ApiVersion::OLDEST.to_string(),
        "Os": "linux",
        "Arch": engine::Platform::host().architecture,
        "KernelVersion": engine::system::kernel(),
        "GitCommit": "",
        "GoVersion": "",
    });
    let own = env!("CARGO_PKG_VERSION");
    let mut version = details.clone();
    version["Version"] = json!(DOCKER_VERSION);
    version["Platform"] = json!({ "Name": format!("mini {own}") });
    version["Components"] = json!([
        { "Name": "Engine", "Version": DOCKER_VERSION, "Details": details },
        { "Name": "mini", "Version": own },
    ]);
    Ok(response::json(&version))
}
