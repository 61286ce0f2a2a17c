//! `/build`: Docker's classic way to build, in which the client sends the context as a tar archive.

mod output;
mod request;

use std::fs::File;
use std::io;

use builder::{PruneSpec, Source};
use engine::docker::moment::parse_moment;
use http::Method;
use jiff::Timestamp;
use serde_json::json;

use crate::error::{ApiError, Result};
use crate::http::{Call, Response, Route, response};
use crate::{messages, registry_auth};
use output::Output;

/// The answer to clients that ask for BuildKit.
pub(crate) const NO_BUILDKIT: &str = "BuildKit's API is not available; set DOCKER_BUILDKIT=0, which here still understands current \
    Dockerfiles, or use `minictl build`, which also has secrets and SSH agents";

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::new(Method::POST, "/build", build),
        Route::new(Method::POST, "/build/prune", prune),
    ]
}

async fn build(mut call: Call) -> Result<Response> {
    if call.query.text("version") == Some("2") {
        return Err(ApiError::invalid(NO_BUILDKIT));
    }
    let (mut request, remote) = (request::parse(&call.query)?, request::remote(&call.query)?);
    let quiet = call.query.flag("q");
    let credentials = registry_auth::by_registry(&call.headers);
    let mut body = call.reader();
    messages::stream(call, move |engine, messages| {
        let workspace = engine.build_workspace()?;
        let archive = workspace.directory().join("context");
        io::copy(&mut body, &mut File::create(&archive)?)?;
        request.context = remote.unwrap_or(Source::Path(archive));
        let output = Output::new(messages, quiet);
        let image = builder::build(&engine.with_credentials(credentials), &request, &output)?;
        let image = image.ok_or_else(|| ApiError::internal("the build has made no image"))?;
        output.finish(&image, &request.tags);
        Ok(())
    })
    .await
}

async fn prune(call: Call) -> Result<Response> {
    let mut spec = PruneSpec {
        all: call.query.flag("all"),
        ..PruneSpec::default()
    };
    for name in ["keep-storage", "reserved-space", "max-used-space"] {
        spec.keep_storage = spec.keep_storage.max(call.query.number(name)?.unwrap_or(0));
    }
    if call.query.number::<u64>("min-free-space")?.unwrap_or(0) > 0 {
        return Err(ApiError::invalid(
            "min-free-space is not supported; use reserved-space",
        ));
    }
    let keys = ["until", "unused-for"];
    let filters = call.query.filters(&keys)?;
    if let Some(until) = spec::filter::only(&filters, &keys).map_err(ApiError::invalid)? {
        let until = parse_moment(until, Timestamp::now()).map_err(ApiError::invalid)?;
        spec.until = Some(until.try_into().map_err(ApiError::invalid)?);
    }
    let report = call.blocking(move |engine, _| Ok(builder::prune(engine, &spec)?));
    let report = report.await?;
    let deleted = report.removed.into_iter().map(|item| item.id).collect();
    Ok(response::json(&json!({
        "CachesDeleted": response::null_if_empty(deleted),
        "SpaceReclaimed": report.space,
    })))
}
