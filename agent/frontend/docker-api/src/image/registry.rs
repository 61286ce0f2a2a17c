//! Pulls, pushes and searches, with the credentials of the client.

use engine::{Engine, Reference};
use serde_json::{Value, json};
use spec::filter::switch;

use super::platform::Platforms;
use super::progress::{PullProgress, Throttle, push_message};
use super::with_tag;
use crate::error::{ApiError, Result};
use crate::http::{Call, Response, response};
use crate::messages::{self, Messages};
use crate::registry_auth;

pub(super) async fn pull(call: Call, name: String) -> Result<Response> {
    let reference: Reference = name.parse().map_err(ApiError::invalid)?;
    let platform = call.query.text("platform").map(str::to_owned);
    let credentials = registry_auth::source(&call.headers);
    messages::stream(call, move |engine, messages| {
        let mut options = engine.images().pull_options(platform.as_deref())?;
        options.credentials = credentials;
        // A name without a tag stands for all tags.
        let names = match Reference::parse_repository(&name) {
            Some(_) => images::remote_tags(&reference, &options)?
                .iter()
                .map(|tag| with_tag(&name, Some(tag)))
                .collect(),
            None => vec![name.clone()],
        };
        if names.is_empty() {
            return Err(ApiError::no_such("image", &name));
        }
        for name in names {
            let reference: Reference = name.parse().map_err(ApiError::invalid)?;
            let before = engine.images().get(&name).ok().map(|image| image.digest);
            let progress = PullProgress::new(&reference, messages);
            let digest = engine.images().pull(&name, &options, &progress)?.digest;
            messages.send(json!({ "status": format!("Digest: {digest}") }));
            let status = if before == Some(digest) {
                format!("Status: Image is up to date for {reference}")
            } else {
                format!("Status: Downloaded newer image for {reference}")
            };
            messages.send(json!({ "status": status }));
        }
        Ok(())
    })
    .await
}

pub(super) async fn push(call: Call) -> Result<Response> {
    let name = with_tag(&call.name, call.query.text("tag"));
    let reference: Reference = name.parse().map_err(ApiError::invalid)?;
    let platforms = Platforms::of(&call.query, "platform")?;
    let credentials = registry_auth::source(&call.headers);
    messages::stream(call, move |engine, messages| {
        let mut tags = engine.images().tags_in(&reference)?;
        // A name without a tag stands for all tags.
        tags.retain(|tag| *tag == reference || Reference::parse_repository(&name).is_some());
        if tags.is_empty() {
            return Err(ApiError::no_such("image", &name));
        }
        for tag in &tags {
            platforms.check(engine, &tag.to_string())?;
        }

        let repository = format!("{}/{}", reference.registry(), reference.repository());
        messages.send(json!({ "status": format!("The push refers to repository [{repository}]") }));
        let engine = engine.with_credentials(credentials);
        tags.iter()
            .try_for_each(|tag| push_tag(&engine, tag, messages))
    })
    .await
}

fn push_tag(engine: &Engine, name: &Reference, messages: &Messages) -> Result<()> {
    let throttle = Throttle::new(messages);
    let pushed = engine
        .images()
        .push(name, &|event| throttle.offer(push_message(&event)))?;
    let tag = name.tag().unwrap_or_default();
    let digest = pushed.digest.to_string();
    let size = pushed.size;
    messages.send(json!({ "status": format!("{tag}: digest: {digest} size: {size}") }));
    let summary = json!({ "Tag": tag, "Digest": digest, "Size": size });
    messages.send(json!({ "progressDetail": {}, "aux": summary }));
    Ok(())
}

pub(super) async fn search(call: Call) -> Result<Response> {
    let term = call.query.text("term").map(str::to_owned);
    let term = term.ok_or_else(|| ApiError::invalid("the parameter term is required"))?;
    let limit = match call.query.number("limit")? {
        None | Some(0) => 25,
        Some(limit @ ..=100) => limit,
        Some(_) => return Err(ApiError::invalid("the parameter limit must be at most 100")),
    };
    let filters = call.query.filters(&["stars", "is-official"])?;
    let official = switch(&filters, "is-official")?;
    let stars = filters.iter().find(|filter| filter.key == "stars");
    let stars: u64 = (stars.map_or(Ok(0), |filter| filter.value.parse()))
        .map_err(|_| ApiError::invalid("invalid filter stars: use a number"))?;
    let credentials = registry_auth::source(&call.headers);
    let found = call.blocking(move |engine, _| {
        let mut options = engine.images().pull_options(None)?;
        options.credentials = credentials;
        Ok(engine::search(&term, limit, &options)?)
    });
    let mut found = found.await?;
    found.retain(|found| {
        found.stars >= stars && official.is_none_or(|wanted| wanted == found.is_official)
    });
    let item = |found: engine::Repository| {
        json!({
            "name": found.name,
            "description": found.description.unwrap_or_default(),
            "star_count": found.stars,
            "is_official": found.is_official,
            "is_automated": false,
        })
    };
    Ok(response::json(
        &found.into_iter().map(item).collect::<Vec<Value>>(),
    ))
}
