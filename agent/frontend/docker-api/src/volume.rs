//! `/volumes`.

use engine::docker::filter::name_matches;
use engine::{Container, MountKind, PruneSpec, Volume};
use http::Method;
use jiff::Timestamp;
use serde_json::{Value, json};
use spec::filter;
use spec::volume::{VolumeOptions, VolumeSpec};

use crate::error::{ApiError, Result};
use crate::fields::Fields;
use crate::filters::{prune_conditions, switch};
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
    let filters = call
        .query
        .filters(&["dangling", "driver", "label", "name"])?;
    let dangling = switch(&filters, "dangling")?;
    let list = call.blocking(move |engine, _| {
        let containers = match dangling {
            Some(_) => engine.containers(true)?,
            None => Vec::new(),
        };
        let mut volumes = engine.volumes()?;
        volumes.retain(|volume| {
            filter::passes(&filters, |key, value| match key {
                "dangling" => dangling == Some(users(volume, &containers) == 0),
                "driver" => value == "local",
                "label" => filter::has_label(&volume.labels, value),
                _ => name_matches(&volume.name, value),
            })
        });
        let warnings = engine
            .damaged_volumes()?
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
    let volume = call.blocking(|engine, name| Ok(engine.volume(name)?));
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
    let volume = call.blocking(move |engine, _| Ok(engine.create_volume(name.as_deref(), &spec)?));
    Ok(response::created(&describe(&volume.await?)))
}

async fn remove(call: Call) -> Result<Response> {
    let force = call.query.flag("force");
    call.blocking(move |engine, name| Ok(engine.remove_volume(name, force)?))
        .await?;
    Ok(response::no_content())
}

async fn prune(call: Call) -> Result<Response> {
    let filters = call.query.filters(&["all", "label", "label!"])?;
    let spec = PruneSpec {
        volumes: true,
        // Older clients have told their users that named volumes are removed too.
        all_volumes: switch(&filters, "all")?.unwrap_or(call.version < ApiVersion(42)),
        conditions: prune_conditions(&filters, Timestamp::now())?,
        ..PruneSpec::default()
    };
    let report = call
        .blocking(move |engine, _| Ok(engine.prune(&spec)?))
        .await?;
    let report = json!({ "VolumesDeleted": report.volumes, "SpaceReclaimed": report.space });
    Ok(response::json(&report))
}

pub(crate) fn describe(volume: &Volume) -> Value {
    let mut labels = volume.labels.clone();
    if volume.anonymous_of.is_some() {
        labels.insert(Volume::ANONYMOUS_LABEL.to_owned(), String::new());
    }
    json!({
        "Name": volume.name,
        "Driver": "local",
        "Scope": "local",
        "Mountpoint": volume.path,
        "CreatedAt": format!("{:.0}", volume.created),
        "Labels": labels,
        "Options": volume.options,
    })
}

/// How many of `containers` mount the volume.
pub(crate) fn users(volume: &Volume, containers: &[Container]) -> usize {
    let uses = |container: &&Container| {
        let mut kinds = container.record.mounts.iter().map(|mount| &mount.kind);
        kinds.any(|kind| matches!(kind, MountKind::Volume { name, .. } if *name == volume.name))
    };
    containers.iter().filter(uses).count()
}
