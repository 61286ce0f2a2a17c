//! `/volumes`.

use engine::docker::volume::{FILTERS, describe, matching};
use engine::{PruneCondition, PruneSpec};
use http::Method;
use jiff::ZonedDateTime;
use serde_json::json;
use spec::filter::switch;
use spec::volume::{VolumeOptions, VolumeSpec};

use crate::error::{ApiError, Result};
use crate::fields::Fields;
use crate::http::{ApiVersion, Call, Response, Route, response};

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::new(Method::GET, "/volumes", list),
        Route::new(Method::GET, "/volumes/{}", inspect),
        Route::new(Method::POST, "/volumes/create", create),
        Route::new(Method::POST, "/volumes/prune", prune),
        Route::new(Method::DELETE, "/volumes/{}", remove),
    ]
}

async fn list(call: Call) -> Result<Response> {
    let filters = call.query.filters(FILTERS)?;
    let list = call.blocking(move |engine, _| {
        let volumes = matching(engine, &filters)?;
        let warnings = engine
            .volumes()
            .damaged()?
            .iter()
            .map(ToString::to_string)
            .collect();
        Ok(json!({
            "Volumes": volumes.iter().map(describe).collect::<Vec<_>>(),
            "Warnings": response::null_if_empty(warnings),
        }))
    });
    Ok(response::json(&list.await?))
}

async fn inspect(call: Call) -> Result<Response> {
    let volume = call.blocking(|engine, name| Ok(engine.volumes().get(name)?));
    Ok(response::json(&describe(&volume.await?)))
}

async fn create(mut call: Call) -> Result<Response> {
    let mut body = Fields::new(call.json().await?);
    body.only("Driver", &["local"], "use local")?;
    let spec = VolumeSpec {
        labels: body.get("Labels")?,
        options: VolumeOptions::new(body.get("DriverOpts")?).map_err(ApiError::invalid)?,
    };
    let name: Option<String> = body.nonzero("Name")?;
    let volume =
        call.blocking(move |engine, _| Ok(engine.volumes().create(name.as_deref(), &spec)?));
    Ok(response::created(&describe(&volume.await?)))
}

async fn remove(call: Call) -> Result<Response> {
    let force = call.query.flag("force");
    call.blocking(move |engine, name| Ok(engine.volumes().remove(name, force)?))
        .await?;
    Ok(response::no_content())
}

async fn prune(call: Call) -> Result<Response> {
    let filters = call.query.filters(&["all", "label", "label!"])?;
    let spec = PruneSpec {
        volumes: true,
        // Older clients have told their users that named volumes are removed too.
        all_volumes: switch(&filters, "all")?.unwrap_or(call.version < ApiVersion(42)),
        conditions: PruneCondition::parse_all(&filters, &ZonedDateTime::now())?,
        ..PruneSpec::default()
    };
    let report = call
        .blocking(move |engine, _| Ok(engine.prune(&spec)?))
        .await?;
    let report = json!({ "VolumesDeleted": report.volumes, "SpaceReclaimed": report.space });
    Ok(response::json(&report))
}
