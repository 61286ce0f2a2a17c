//! Finds or pulls the images that a build starts from or copies from.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use dockerfile::ImageName;
use engine::{Engine, ErrorKind};
use images::{Digest, Image, LayerState, Lease, Platform, PullEvent, Reference};

use crate::document::Document;
use crate::error::{Error, Result};
use crate::progress::Running;

/// Returns an image, with its layers added to the lease. With `pull`, the registry is asked even if
/// the store has it.
pub(crate) fn resolve(
    engine: &Engine,
    lease: &Lease,
    name: &ImageName,
    pull: bool,
    step: &Running<'_>,
) -> Result<Document> {
    let platform = platform(&name.platform)?;
    match engine.image(&name.reference) {
        Ok(image) if !pull => {
            let local = open(engine, lease, &image)?;
            if let Some(local) = local.filter(|local| platform.rank(&local.platform).is_some()) {
                step.mark_cached();
                return Ok(local);
            }
        }
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error.into()),
        _ => {}
    }
    let options = engine.pull_options(Some(&name.platform))?;
    let mut source = name.reference.clone();
    let reference: Reference = source.parse().map_err(images::Error::from)?;
    // The store has one image for each name. One that this host can't run must not take the name,
    // so it is pulled by its digest.
    if Platform::host().rank(&platform).is_none() && reference.digest().is_none() {
        let digest = images::look_up(&reference, &options)?.digest;
        source = format!("{}@{digest}", reference.familiar_name());
    }
    let progress = PullProgress {
        step,
        layers: Mutex::default(),
    };
    let image = engine.pull(&source, &options, &progress)?;
    open(engine, lease, &image)?.ok_or_else(|| {
        Error::Invalid(format!(
            "a layer of {source} is missing from the store; repair it with `minictl image verify`"
        ))
    })
}

pub(crate) fn platform(text: &str) -> Result<Platform> {
    Ok(text.parse().map_err(images::Error::from)?)
}

/// `None` if a part of the image has been removed.
fn open(engine: &Engine, lease: &Lease, image: &Image) -> Result<Option<Document>> {
    let store = engine.store()?;
    let layers = store.layers_of(image)?;
    match lease.keep(&layers)? {
        true => Document::parse(&store.read_blob(&image.id)?, layers).map(Some),
        false => Ok(None),
    }
}

/// Reports the sum of all downloads of a pull.
struct PullProgress<'a> {
    step: &'a Running<'a>,
    layers: Mutex<BTreeMap<Digest, u64>>,
}

impl images::Progress for PullProgress<'_> {
    fn event(&self, event: &PullEvent) {
        if let PullEvent::Layer { digest, state } = event
            && let LayerState::Downloading { done, .. } = state
        {
            let mut layers = self.layers.lock().unwrap_or_else(PoisonError::into_inner);
            layers.insert(digest.clone(), *done);
            self.step.downloaded(layers.values().sum());
        }
    }
}
