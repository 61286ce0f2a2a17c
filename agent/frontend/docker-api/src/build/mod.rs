//! `/build`: Docker's classic way to build, in which the client sends the context as a tar archive.
//! `/grpc` and `/session` lead to the crate `buildkit`.

mod output;
mod request;

use std::fs::File;
use std::io;

use builder::{PruneSpec, Source};
use http::Method;
use jiff::ZonedDateTime;
use serde_json::json;
use spec::moment::parse_moment;

use crate::error::{ApiError, Result};
use crate::http::{Call, Response, Route, hijack, response};
use crate::{messages, registry_auth};
use output::Output;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::new(Method::POST, "/build", build),
        Route::new(Method::POST, "/build/prune", prune),
        Route::new(Method::POST, "/grpc", grpc),
        Route::new(Method::POST, "/session", session),
    ]
}

async fn grpc(call: Call) -> Result<Response> {
    // This removes what killed builds have left.
    call.blocking(|_, _| Ok(())).await?;
    let state = call.state;
    hijack::http2(&call.headers, |connection| async move {
        state.buildkit.serve(connection).await
    })
}

async fn session(call: Call) -> Result<Response> {
    let state = call.state;
    let headers = call.headers.clone();
    hijack::http2(&call.headers, |connection| async move {
        state.buildkit.session(&headers, connection).await
    })
}

async fn build(mut call: Call) -> Result<Response> {
    if let Some(version) = call.query.text("version").filter(|version| *version != "1") {
        return Err(ApiError::invalid(format!(
            "version={version} is not supported; install buildx, or use version=1, which here understands current Dockerfiles",
        )));
    }
    let mut request = request::parse(&call.query)?;
    let remote = request::remote(&call.query)?;
    let quiet = call.query.flag("q");
    let credentials = registry_auth::by_registry(&call.headers);
    let mut body = call.reader();
    messages::stream(call, move |engine, messages| {
        let workspace = engine.build_workspace()?;
        let archive = workspace.directory().join("context");
        io::copy(&mut body, &mut File::create(&archive)?)?;
        request.context = remote.unwrap_or(Source::Path(archive));
        let output = Output::new(messages, quiet);
        let built = builder::build(&engine.with_credentials(credentials), &request, &output);
        if let Err(error @ builder::Error::Instruction { source, .. }) = &built
            && let builder::Error::Command(code) = **source
        {
            let message = error.report();
            let detail = json!({ "code": code, "message": message });
            messages.send(json!({ "errorDetail": detail, "error": message }));
            return Ok(());
        }
        let image = built?
            .images
            .pop()
            .ok_or_else(|| ApiError::internal("the build has made no image"))?;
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
    let keys = ["until", "unused-for"];
    let filters = call.query.filters(&keys)?;
    if let Some(until) = spec::filter::only(&filters, &keys).map_err(ApiError::invalid)? {
        let until = parse_moment(until, &ZonedDateTime::now()).map_err(ApiError::invalid)?;
        spec.until = Some(spec::moment::system_time(until));
    }
    let report = call.blocking(move |engine, _| Ok(builder::prune(engine, &spec)?));
    let report = report.await?;
    let deleted = report.removed.into_iter().map(|item| item.id).collect();
    Ok(response::json(&json!({
        "CachesDeleted": response::null_if_empty(deleted),
        "SpaceReclaimed": report.space,
    })))
}
