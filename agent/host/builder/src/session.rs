//! What all steps of one build share.

use std::collections::BTreeMap;
use std::fs;
use std::sync::{Mutex, OnceLock};

use dockerfile::{ImageName, Input};
use engine::Engine;
use images::{Digest, Layer, LayerOptions, Lease, Store};
use jiff::Timestamp;
use sys::files::{Durable, replace};

use crate::cache::Cache;
use crate::context::Context;
use crate::document::Document;
use crate::error::{Error, Result};
use crate::external_cache::Imports;
use crate::files::{Checksums, Query, Tree, select};
use crate::progress::Running;
use crate::request::Request;

pub(crate) struct Session<'a> {
    pub(crate) engine: &'a Engine,
    pub(crate) store: &'a Store,
    pub(crate) request: &'a Request,
    pub(crate) cache: Cache,
    pub(crate) lease: Lease,
    pub(crate) imports: Imports,
    /// The time that `SOURCE_DATE_EPOCH` sets.
    pub(crate) epoch: Option<Timestamp>,
    /// The main context has no name.
    pub(crate) contexts: BTreeMap<Option<String>, Context<'a>>,
    pub(crate) images: BTreeMap<ImageName, Document>,
    /// The result of each stage of the plan; `None` if it has failed.
    pub(crate) stages: Vec<OnceLock<Option<Document>>>,
    /// Held by a `RUN` step, if the steps of this build take turns.
    pub(crate) turn: Mutex<()>,
}

impl Session<'_> {
    /// The image that an input is, or `None` for a context. Waits for a stage.
    pub(crate) fn document(&self, input: &Input) -> Result<Option<&Document>> {
        match input {
            Input::Context(_) => Ok(None),
            Input::Image(name) => Ok(Some(&self.images[name])),
            Input::Stage(index) => match self.stages[*index].wait() {
                Some(document) => Ok(Some(document)),
                None => Err(Error::Cancelled),
            },
        }
    }

    /// Lets `read` look at the files of an input.
    pub(crate) fn read<T>(
        &self,
        input: &Input,
        read: impl FnOnce(&Tree) -> Result<T>,
    ) -> Result<T> {
        match input {
            Input::Context(name) => read(&self.contexts[name].tree),
            _ => self.read_layers(self.layers(input)?, read),
        }
    }

    /// Mounts layers read-only while `read` runs.
    pub(crate) fn read_layers<T>(
        &self,
        layers: &[Layer],
        read: impl FnOnce(&Tree) -> Result<T>,
    ) -> Result<T> {
        let draft = self.store.draft_layer(layers, &self.lease)?;
        let tree = Tree::of_mount(draft.snapshot().mount_detached(true)?);
        read(&tree)
    }

    /// Makes a layer of the changes that `write` makes on top of `layers`.
    pub(crate) fn write_layer(
        &self,
        layers: &[Layer],
        write: impl FnOnce(&Tree) -> Result<()>,
    ) -> Result<Layer> {
        let draft = self.store.draft_layer(layers, &self.lease)?;
        write(&Tree::of_mount(draft.mount()?))?;
        Ok(draft.commit(&self.layer_options(), &self.lease)?)
    }

    pub(crate) fn layer_options(&self) -> LayerOptions {
        let latest = self.epoch.filter(|_| {
            self.request
                .outputs
                .iter()
                .all(|output| !output.keep_file_times)
        });
        LayerOptions {
            latest_time: latest.map(Timestamp::as_second),
            ..LayerOptions::default()
        }
    }

    /// The checksum of the files that a query selects in an input.
    pub(crate) fn checksum(
        &self,
        input: &Input,
        query: Query<'_>,
        step: &Running<'_>,
    ) -> Result<Digest> {
        let compute = |tree: &Tree, checksums: &Checksums| {
            checksums.of(tree, &select(tree, query)?, || step.check())
        };
        if let Input::Context(name) = input {
            let context = &self.contexts[name];
            return compute(&context.tree, &context.checksums);
        }
        // Layers never change, so the result is kept.
        let layers = self.layers(input)?;
        let file = self.cache.checksum_file(&(chain_id(layers), query));
        let known = fs::read_to_string(&file).unwrap_or_default();
        if let Ok(checksum) = known.parse() {
            return Ok(checksum);
        }
        let checksum = self.read_layers(layers, |tree| compute(tree, &Checksums::default()))?;
        replace(&file, checksum.to_string().as_bytes(), Durable::No)
            .map_err(Error::io("write", &file))?;
        Ok(checksum)
    }

    fn layers(&self, input: &Input) -> Result<&[Layer]> {
        let document = self.document(input)?;
        Ok(document.map_or(&[], |document| &document.layers))
    }
}

/// Identifies a stack of layers.
pub(crate) fn chain_id(layers: &[Layer]) -> Option<&Digest> {
    layers.last().map(|layer| &layer.chain_id)
}
