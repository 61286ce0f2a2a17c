//! The names in archives of images. Pure.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::digest::Digest;
use crate::reference::Reference;

/// The list of images in an OCI archive.
pub(super) const OCI_INDEX_FILE: &str = "index.json";
/// The list of images in a Docker archive.
pub(super) const DOCKER_INDEX_FILE: &str = "manifest.json";
/// The annotation in which containerd, BuildKit and Docker put an image's full name.
pub(super) const CONTAINERD_NAME: &str = "io.containerd.image.name";
/// OCI's annotation for a name. Tools put a full name there, only a tag, or any text.
pub(super) const OCI_NAME: &str = "org.opencontainers.image.ref.name";

/// One image in `manifest.json`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct DockerImage {
    /// The file with its configuration.
    pub(super) config: String,
    pub(super) repo_tags: Option<Vec<String>>,
    /// The files with its layers, the lowest first.
    pub(super) layers: Option<Vec<String>>,
}

/// The file of a blob in an OCI archive.
pub(super) fn blob_file(digest: &Digest) -> String {
    format!("blobs/sha256/{}", digest.hex())
}

/// The name of the patch from one layer to another, by their chain IDs. Only archives that are
/// sent to a cluster have these.
pub(super) fn patch_file(base: &Digest, layer: &Digest) -> String {
    format!("patches/{}/{}", base.hex(), layer.hex())
}

/// The name of an entry of `index.json`, if it has one that is more than a tag.
pub(super) fn name_in(annotations: &BTreeMap<String, String>) -> Option<Reference> {
    let of_containerd = annotations.get(CONTAINERD_NAME);
    let of_oci = annotations
        .get(OCI_NAME)
        .filter(|name| name.contains(['/', ':']));
    of_containerd
        .into_iter()
        .chain(of_oci)
        .find_map(|name| name.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_alone_is_not_a_name() {
        for (of_containerd, of_oci, expected) in [
            (Some("docker.io/library/web:1"), Some("1"), Some("web:1")),
            (Some("a:1"), Some("b:1"), Some("a:1")),
            (None, Some("localhost/web:1"), Some("localhost/web:1")),
            (None, Some("web:1"), Some("web:1")),
            (None, Some("latest"), None),
            (None, Some("Any: text"), None),
            (None, None, None),
        ] {
            let annotations = [(CONTAINERD_NAME, of_containerd), (OCI_NAME, of_oci)]
                .into_iter()
                .filter_map(|(key, value)| Some((key.to_owned(), value?.to_owned())))
                .collect();
            let name = name_in(&annotations).map(|name| name.to_string());
            assert_eq!(name.as_deref(), expected, "{annotations:?}");
        }
    }
}
