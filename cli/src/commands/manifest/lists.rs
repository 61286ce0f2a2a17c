//! What the verbs of `minictl manifest` share: the lists on this host, and how registries are
//! reached.

use engine::{Engine, ManifestList, PullOptions, Reference};

use crate::arguments::manifest::Insecure;
use crate::failure::Failure;

impl Insecure {
    /// How to reach the registry of `name`.
    pub(super) fn options(
        &self,
        engine: &Engine,
        name: &Reference,
    ) -> Result<PullOptions, Failure> {
        let mut options = engine.images().pull_options(None)?;
        if self.insecure {
            options.insecure.push(name.registry().to_owned());
        }
        Ok(options)
    }
}

/// The list with this name, if it was created on this host.
pub(super) fn find(
    engine: &Engine,
    name: &Reference,
) -> Result<Option<ManifestList>, engine::Error> {
    Ok(engine.images().store()?.manifest_list(name)?)
}

/// The list with this name, which has to be on this host.
pub(super) fn get(engine: &Engine, name: &Reference) -> Result<ManifestList, Failure> {
    find(engine, name)?.ok_or_else(|| {
        Failure::new(format!(
            "manifest list {name} not found on this host; create it with `minictl manifest create`"
        ))
    })
}

pub(super) fn put(engine: &Engine, list: &ManifestList) -> Result<(), engine::Error> {
    Ok(engine.images().store()?.put_manifest_list(list)?)
}

pub(super) fn remove(engine: &Engine, name: &Reference) -> Result<(), engine::Error> {
    Ok(engine.images().store()?.remove_manifest_list(name)?)
}
