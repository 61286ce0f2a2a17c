//! An image while it is being built: its layers, and its configuration as a JSON document
//! (image-spec, config.md).

use std::collections::BTreeMap;

use dockerfile::{Config, Stage};
use images::{CachedStep, Digest, Layer, Platform};
use serde_json::{Map, Value, json};

use crate::error::{Error, Result};

/// Steps by their keys in the cache.
pub(crate) type Steps = BTreeMap<Digest, CachedStep>;

#[derive(Debug, Clone)]
pub(crate) struct Document {
    /// The layers of the image, the lowest first.
    pub(crate) layers: Vec<Layer>,
    pub(crate) platform: Platform,
    pub(crate) config: Config,
    /// Identifies the executions of all steps so far. A step can change a cache mount without
    /// changing its layer, so the layers alone don't say whether later steps are still valid.
    pub(crate) lineage: Option<Digest>,
    /// The steps that have made layers of it. Its other layers are those of the base image.
    pub(crate) steps: Steps,
    /// See [`Exported::base_image`](crate::Exported::base_image).
    pub(crate) base_image: Option<String>,
    author: Option<String>,
    /// The time of the last layer, in RFC 3339. It comes from the cache, so a build in which
    /// nothing changed gives the same image.
    created: Option<String>,
    history: Vec<Value>,
    /// How many entries of the history are those of the base image; `None` once this build has
    /// added a layer.
    inherited: Option<usize>,
}

impl Document {
    /// Returns the document of the empty image, `scratch`.
    pub(crate) fn empty(platform: Platform) -> Document {
        Document {
            layers: Vec::new(),
            platform,
            config: Config::default(),
            lineage: None,
            steps: Steps::new(),
            base_image: None,
            author: None,
            created: None,
            history: Vec::new(),
            inherited: Some(0),
        }
    }

    pub(crate) fn parse(configuration: &[u8], layers: Vec<Layer>) -> Result<Document> {
        let invalid =
            |error| Error::Invalid(format!("the image's configuration is invalid: {error}"));
        let fields: Map<String, Value> = serde_json::from_slice(configuration).map_err(invalid)?;
        let text = |name: &str| fields.get(name).and_then(Value::as_str);
        let config = fields.get("config").cloned().unwrap_or_default();
        let config: Option<Config> = serde_json::from_value(config).map_err(invalid)?;
        let history = fields.get("history").and_then(Value::as_array);
        let mut history = history.cloned().unwrap_or_default();
        // Tools pair the entries with the layers, so a base without a history needs one.
        let described = history.iter().filter(|entry| entry["empty_layer"] != true);
        let undescribed = layers.len().saturating_sub(described.count());
        history.extend(std::iter::repeat_n(json!({}), undescribed));
        Ok(Document {
            layers,
            platform: Platform::new(
                text("os").unwrap_or("linux"),
                text("architecture").unwrap_or_default(),
                text("variant"),
            ),
            config: config.unwrap_or_default(),
            lineage: None,
            steps: Steps::new(),
            base_image: None,
            author: text("author").map(str::to_owned),
            created: text("created").map(str::to_owned),
            inherited: Some(history.len()),
            history,
        })
    }

    /// Adds an instruction to the history. Without a time, it has that of the layer before it, or
    /// that of the first new layer.
    pub(crate) fn add(&mut self, created_by: &str, layer: Option<Layer>, time: Option<String>) {
        self.created = time.or(self.created.take());
        let mut entry = json!({ "created_by": created_by });
        if let Some(created) = &self.created {
            entry["created"] = json!(created);
        }
        if layer.is_none() {
            entry["empty_layer"] = json!(true);
        } else if let Some(inherited) = self.inherited.take() {
            for earlier in &mut self.history[inherited..] {
                earlier["created"] = json!(self.created);
            }
        }
        self.history.push(entry);
        self.layers.extend(layer);
    }

    /// Takes over the configuration of a stage whose steps are done.
    pub(crate) fn finish(&mut self, stage: &Stage, time: Option<String>) {
        self.config = stage.config.clone();
        self.author = stage.author.clone().or(self.author.take());
        self.created = time.or(self.created.take());
    }

    /// Returns the image's configuration as JSON, without `rootfs`, which the store adds.
    pub(crate) fn to_json(&self) -> Value {
        let mut document = json!({
            "os": self.platform.os,
            "architecture": self.platform.architecture,
            "config": self.config,
            "history": self.history,
        });
        for (name, value) in [
            ("variant", &self.platform.variant),
            ("author", &self.author),
            ("created", &self.created),
        ] {
            if let Some(value) = value {
                document[name] = json!(value);
            }
        }
        document
    }
}
