//! `/images` and `/commit`.

mod create;
mod describe;
mod platform;
mod progress;
mod registry;

use std::io::Write;

use engine::{ImagePrune, PruneCondition, Reference, Removed};
use http::{Method, StatusCode};
use jiff::ZonedDateTime;
use serde_json::{Value, json};
use spec::filter::switch;

pub(crate) use describe::{add_shared_sizes, summaries};
use platform::Platforms;

use crate::error::{ApiError, Result};
use crate::http::{Call, Query, Response, Route, response};

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::new(Method::GET, "/images/json", describe::list),
        Route::new(Method::GET, "/images/search", registry::search),
        Route::new(Method::GET, "/images/get", save),
        Route::new(Method::GET, "/images/{*}/json", describe::inspect),
        Route::new(Method::GET, "/images/{*}/history", describe::history),
        Route::new(Method::GET, "/images/{*}/get", save),
        Route::new(Method::POST, "/images/create", pull_or_import),
        Route::new(Method::POST, "/images/load", create::load),
        Route::new(Method::POST, "/images/prune", prune),
        Route::new(Method::POST, "/images/{*}/push", registry::push),
        Route::new(Method::POST, "/images/{*}/tag", tag),
        Route::new(Method::DELETE, "/images/{*}", remove),
        Route::new(Method::POST, "/commit", create::commit),
    ]
}

async fn pull_or_import(call: Call) -> Result<Response> {
    match name_in(&call.query, "fromImage") {
        Some(name) => registry::pull(call, name).await,
        None => create::import(call).await,
    }
}

async fn tag(call: Call) -> Result<Response> {
    let target = name_in(&call.query, "repo")
        .ok_or_else(|| ApiError::invalid("the parameter repo is required"))?;
    call.blocking(move |engine, name| Ok(engine.images().tag(name, &target)?))
        .await?;
    Ok(response::empty(StatusCode::CREATED))
}

async fn save(call: Call) -> Result<Response> {
    let names: Vec<String> = match call.name.as_str() {
        "" => call
            .query
            .all("names")
            .into_iter()
            .map(str::to_owned)
            .collect(),
        name => vec![name.to_owned()],
    };
    if names.is_empty() {
        return Err(ApiError::invalid("the parameter names is required"));
    }
    let platforms = Platforms::of(&call.query, "platform")?;
    let images = call.blocking(move |engine, _| {
        let found = names
            .iter()
            .map(|name| engine.images().select_to_save(name));
        let images = found.collect::<engine::Result<Vec<_>>>()?.concat();
        for image in &images {
            platforms.check(engine, &image.name())?;
        }
        Ok(images)
    });
    let images = images.await?;
    Ok(response::stream(response::TAR, |client| {
        call.blocking(move |engine, _| {
            let mut archive = client.writer();
            engine.images().save(&images, &mut archive)?;
            Ok(archive.flush()?)
        })
    }))
}

async fn remove(call: Call) -> Result<Response> {
    let force = call.query.flag("force");
    let platforms = Platforms::of(&call.query, "platforms")?;
    let removed = call.blocking(move |engine, name| {
        platforms.check(engine, name)?;
        Ok(engine.images().remove(name, force)?)
    });
    let item = |removed| match removed {
        Removed::Untagged(name) => json!({ "Untagged": name }),
        Removed::Image(id) | Removed::Layer(id) => json!({ "Deleted": id.to_string() }),
    };
    let items: Vec<Value> = removed.await?.into_iter().map(item).collect();
    Ok(response::json(&items))
}

async fn prune(call: Call) -> Result<Response> {
    let filters = call
        .query
        .filters(&["dangling", "until", "label", "label!"])?;
    let all = switch(&filters, "dangling")? == Some(false);
    let conditions = PruneCondition::parse_all(&filters, &ZonedDateTime::now())?;
    let report = call.blocking(move |engine, _| {
        Ok(engine.images().prune(&ImagePrune {
            all,
            conditions: &conditions,
            ..ImagePrune::default()
        })?)
    });
    let report = report.await?;
    let item = |name: &String| {
        if name.starts_with("sha256:") {
            json!({ "Deleted": name })
        } else {
            untagged(name)
        }
    };
    let deleted = report.removed.iter().map(item).collect();
    Ok(response::json(&json!({
        "ImagesDeleted": response::null_if_empty(deleted),
        "SpaceReclaimed": report.space,
    })))
}

fn untagged(name: &str) -> Value {
    let short = name.parse::<Reference>().map(|name| name.to_string());
    json!({ "Untagged": short.as_deref().unwrap_or(name) })
}

/// The name in a parameter, with the tag or digest of the parameter `tag`.
fn name_in(query: &Query, parameter: &str) -> Option<String> {
    Some(with_tag(query.text(parameter)?, query.text("tag")))
}

/// Replaces the tag of a name. `tag` may also be a digest.
fn with_tag(name: &str, tag: Option<&str>) -> String {
    let Some(tag) = tag else {
        return name.to_owned();
    };
    let repository = name.parse::<Reference>().map(|name| name.familiar_name());
    let separator = if tag.contains(':') { '@' } else { ':' };
    format!("{}{separator}{tag}", repository.as_deref().unwrap_or(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parameter_tag_replaces_that_of_the_name() {
        assert_eq!(with_tag("host:5000/web:1", None), "host:5000/web:1");
        assert_eq!(with_tag("host:5000/web", Some("2")), "host:5000/web:2");
        assert_eq!(with_tag("web:1", Some("2")), "web:2");
        assert_eq!(with_tag("web:1", Some("sha256:ab")), "web@sha256:ab");
    }
}
