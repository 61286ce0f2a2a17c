//! `/info`, `/system/df`, and the pruning of containers.

mod disk_usage;
mod info;

use engine::{PruneCondition, PruneSpec};
use http::Method;
use jiff::ZonedDateTime;
use serde_json::json;

use crate::error::Result;
use crate::http::{Call, Response, Route, response};

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::new(Method::GET, "/info", info::info),
        Route::new(Method::GET, "/system/df", disk_usage::disk_usage),
        Route::new(Method::POST, "/containers/prune", prune_containers),
    ]
}

async fn prune_containers(call: Call) -> Result<Response> {
    let filters = call.query.filters(&["until", "label", "label!"])?;
    let spec = PruneSpec {
        containers: true,
        conditions: PruneCondition::parse_all(&filters, &ZonedDateTime::now())?,
        ..PruneSpec::default()
    };
    let report = call
        .blocking(move |engine, _| Ok(engine.prune(&spec)?))
        .await?;
    Ok(response::json(&json!({
        "ContainersDeleted": response::null_if_empty(report.containers),
        "SpaceReclaimed": report.space,
    })))
}
