//! Finds the images that Docker would save without their layers.
//!
//! With containerd's store, a pull doesn't download a layer that Docker has already unpacked from
//! an archive with another compression. `docker save` then succeeds, but writes only the manifests.
//! Docker reports that from version 28 on, while the archive shows it in every version.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::Docker;
use crate::error::{Error, Result};
use crate::json;

/// An archive that is longer than this has more than manifests, so the rest is not read.
const MANIFESTS_LIMIT: u64 = 1 << 20;

/// Describes an image in the `manifest.json` of an archive.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Listed {
    layers: Vec<PathBuf>,
}

impl Docker {
    /// Returns whether the archive of the image with this ID would lack layers.
    pub(crate) fn saves_without_layers(&self, id: &str) -> Result<bool> {
        if !self.info.has_containerd_store() {
            return Ok(false);
        }

        let failed = || Error::io("read Docker's archive of image", id);
        let mut archive = Vec::new();
        let length = self
            .save(id)?
            .take(MANIFESTS_LIMIT)
            .read_to_end(&mut archive)
            .map_err(failed())?;
        Ok((length as u64) < MANIFESTS_LIMIT && lacks_layers(&archive).map_err(failed())?)
    }
}

fn lacks_layers(archive: &[u8]) -> io::Result<bool> {
    let mut paths = BTreeSet::new();
    let mut images: Vec<Listed> = Vec::new();
    for entry in tar::Archive::new(archive).entries()? {
        let entry = entry?;
        let path = entry.path()?.into_owned();
        if path == Path::new("manifest.json") {
            images = json::parse(&io::read_to_string(entry)?)?;
        }
        paths.insert(path);
    }

    Ok(images
        .iter()
        .flat_map(|image| &image.layers)
        .any(|layer| !paths.contains(layer)))
}
