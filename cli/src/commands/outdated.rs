//! `minictl outdated`.

use client::Endpoint;
use console::print_error;
use follow::Store;
use follow::tags::{self, Tag};
use model::following::{Following, TagCheck};
use orchestrator::following::TaggedService;
use serde_json::json;

use super::follow::tags::services;
use crate::arguments::follow::OutdatedArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::output::format::{Columns, listing};

const COLUMNS: Columns = Columns {
    all: &[
        ("Service", "SERVICE"),
        ("Image", "IMAGE"),
        ("Latest", "LATEST"),
        ("Update", "UPDATE"),
    ],
    shown: &["Service", "Image", "Update"],
};

pub(crate) fn outdated(args: &OutdatedArgs, invocation: &Invocation) -> Outcome {
    // A deploy key sees the services of its stack, but not what the cluster has recorded.
    let has_records = !matches!(invocation.endpoint(), Endpoint::Key(_));
    let store = Store::new(invocation.client()?);
    let all = services(&store, invocation)?;
    let options = invocation.registry_options()?;
    let wanted = args.project_name.as_ref();
    let questions: Vec<_> = all
        .iter()
        .filter(|service| wanted.is_none_or(|name| service.application == *name))
        .map(|service| (service, options.clone()))
        .collect();
    if let Some(name) = wanted.filter(|_| questions.is_empty()) {
        return Err(Failure::new(format!(
            "no application {name} has an image from a registry; see `minictl compose ls`"
        )));
    }
    let known = if has_records {
        store.load()?
    } else {
        Following::default()
    };

    let findings = tags::ask(&questions, &known);
    if has_records {
        tags::record(&store, &all, &findings)?;
    }

    let mut rows = Vec::new();
    let mut code = 0;
    for (service, tag) in findings {
        match tag {
            Ok(tag) if !tag.has_moved => {}
            Ok(tag) => rows.push(json!({
                "Service": service.name,
                "Image": service.image,
                "Latest": tag.digest,
                "Update": update(service, &tag, known.tags.get(&service.name)),
            })),
            Err(why) => {
                print_error(&format!("can't check the image of {}: {why}", service.name));
                code = 1;
            }
        }
    }

    print(&listing(&rows, &COLUMNS, args.format.as_deref())?)?;
    Ok(code)
}

/// Says how a service gets the newer image.
fn update(service: &TaggedService, tag: &Tag, known: Option<&TagCheck>) -> String {
    if service.is_base {
        return format!(
            "base image: minictl follow now --force {}",
            service.application
        );
    }
    let Some(interval) = service.update_interval else {
        return "by hand".to_owned();
    };

    let attempt = known.and_then(|known| known.update.as_ref());
    match attempt.filter(|attempt| attempt.version == tag.digest) {
        None => format!("automatic, within {}", spec::duration::rough(interval)),
        Some(attempt) if attempt.ended_at.is_none() => "in progress".to_owned(),
        Some(attempt) if attempt.error.is_some() => {
            "by hand: the automatic one has failed".to_owned()
        }
        Some(_) => "by hand: the automatic one was undone".to_owned(),
    }
}
