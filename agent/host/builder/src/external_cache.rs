//! Build caches in registries and layouts.
//!
//! A cache has the form of an image, so every registry takes it. A field of its configuration says
//! which of its layers each step has made. An inline cache is a real image with that field.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::Engine;
use images::{CachedStep, Digest, ImageDraft, Layer, Lease, OfferedLayer, Origin, Platform};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sys::error::chain;

use crate::document::Steps;
use crate::error::{Error, Result};
use crate::exporter::CachePlace;
use crate::progress::{Running, Tracker};
use crate::request::Request;

const FIELD: &str = "mini.cache.v1";

#[derive(Serialize, Deserialize)]
struct Record {
    /// The diff ID.
    layer: Digest,
    created: String,
}

/// The steps that the caches of a request have. A cache only saves time, so its failures are
/// warnings.
#[derive(Default)]
pub(crate) struct Imports(BTreeMap<Digest, (Arc<Origin>, OfferedLayer, String)>);

impl Imports {
    /// Reads their lists of steps, but no layers.
    pub(crate) fn read(
        engine: &Engine,
        request: &Request,
        tracker: &Tracker<'_>,
    ) -> Result<Imports> {
        let mut imports = Imports::default();
        for cache in request.cache_from.iter().filter(|_| !request.no_cache) {
            let place = &cache.place;
            tracker.step(&format!("read the cache {place}"), |step| {
                if let Err(error) = imports.add(engine, place) {
                    step.warn(&format!("the cache {place} is not used: {}", chain(&error)));
                }
                Ok(())
            })?;
        }
        Ok(imports)
    }

    fn add(&mut self, engine: &Engine, place: &CachePlace) -> Result<()> {
        let origin = Arc::new(match place {
            CachePlace::Registry(name) => Origin::Registry(
                name.clone(),
                engine.images().pull_options(None)?.fail_fast().into(),
            ),
            CachePlace::Layout(layout) => Origin::Layout(layout.clone()),
            CachePlace::Inline | CachePlace::Unsupported(_) => return Err(unsupported()),
        });
        for image in origin.images()? {
            let records = BTreeMap::<Digest, Record>::deserialize(&image.config[FIELD]).ok();
            let records = records.filter(|all| {
                all.values()
                    .all(|record| record.created.parse::<Timestamp>().is_ok())
            });
            let foreign = || Error::Invalid("mini has not written it with --cache-to".to_owned());
            for (key, record) in records.ok_or_else(foreign)? {
                let layer = image
                    .layers
                    .iter()
                    .find(|layer| layer.diff_id == record.layer)
                    .ok_or_else(foreign)?;
                self.0
                    .entry(key)
                    .or_insert((origin.clone(), layer.clone(), record.created));
            }
        }
        Ok(())
    }

    /// Fetches the layer of a step, and returns it with the time when the step ran.
    pub(crate) fn fetch(
        &self,
        key: &Digest,
        parents: &[Layer],
        lease: &Lease,
        step: &Running<'_>,
    ) -> Result<Option<(Layer, String)>> {
        let Some((origin, layer, created)) = self.0.get(key) else {
            return Ok(None);
        };
        match origin.fetch(layer, parents, lease, &step.pull_progress()) {
            Ok(layer) => Ok(Some((layer, created.clone()))),
            Err(error) => {
                step.check()?;
                step.warn(&format!("a cached step runs again: {}", chain(&error)));
                Ok(None)
            }
        }
    }
}

pub(crate) fn unsupported() -> Error {
    Error::Invalid("this type is not supported; use type=registry or type=local".to_owned())
}

/// Lists steps in the configuration of an image that has their layers.
pub(crate) fn record(config: &mut Value, steps: &Steps) {
    let record = |step: &CachedStep| Record {
        layer: step.layer.diff_id.clone(),
        created: step.created.clone(),
    };
    config[FIELD] = json!(
        steps
            .iter()
            .map(|(key, step)| (key, record(step)))
            .collect::<BTreeMap<_, _>>()
    );
}

/// A cache of its own. Its layers are no stack, so it has a platform that nothing runs.
pub(crate) fn draft(steps: &Steps) -> ImageDraft {
    let mut config = json!({"os": "unknown", "architecture": "unknown"});
    record(&mut config, steps);
    let layers: BTreeMap<_, _> = steps
        .values()
        .map(|step| (&step.layer.diff_id, step.layer.clone()))
        .collect();
    ImageDraft {
        platform: Platform::new("unknown", "unknown", None),
        config,
        layers: layers.into_values().collect(),
    }
}
