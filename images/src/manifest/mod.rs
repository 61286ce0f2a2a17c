//! Reads manifests and indexes, writes manifests, and selects the manifest for a platform. Pure.

use std::collections::BTreeMap;

use oci_spec::image::{
    Descriptor, ImageIndex, ImageManifest, ImageManifestBuilder, SCHEMA_VERSION,
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::digest::Digest;
use crate::media_type::{
    DOCKER_LIST, DOCKER_MANIFEST, OCI_CONFIG, OCI_INDEX, OCI_MANIFEST, is_foreign, is_image_config,
    is_layer, is_schema_1, oci_layer,
};
use crate::platform::Platform;

/// Why a document is neither a usable manifest nor an index.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ManifestError {
    #[error("it is not an image manifest{0}: {1}")]
    Malformed(String, String),
    #[error("it is not an image manifest{0}; is this a registry, or does a proxy require a login?")]
    NotJson(String),
    #[error(
        "its manifest has schema 1, which is no longer supported; push it again with a newer tool"
    )]
    Schema1,
    #[error("it is both an index and a manifest")]
    Both,
    #[error("it is neither an image manifest nor an index{0}")]
    Neither(String),
    #[error("its media type is {0}, but its content is something else")]
    MediaType(String),
    #[error("it has no configuration")]
    NoConfig,
    #[error("it is not a container image: its configuration is of type {0}")]
    ConfigType(String),
    #[error(
        "layer {0} must be downloaded from {1}, not from a registry; images with such layers are not supported"
    )]
    ForeignLayer(String, String),
    #[error("layer {0} is of type {1:?}, which is not a file system layer")]
    LayerType(String, String),
    #[error(transparent)]
    Digest(#[from] crate::digest::DigestError),
}

/// How deep indexes may be nested.
pub(crate) const MAX_NESTING: u32 = 2;

/// What a digest or a tag refers to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Document {
    /// Lists manifests or other indexes.
    Index(Vec<IndexEntry>),
    Manifest(Manifest),
}

/// One entry of an index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct IndexEntry {
    pub(crate) digest: Digest,
    /// Absent where the index does not say.
    pub(crate) platform: Option<Platform>,
    pub(crate) annotations: BTreeMap<String, String>,
}

/// An image for one platform.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Manifest {
    /// Whether it is Docker's schema 2, not an OCI manifest.
    pub(crate) is_docker: bool,
    pub(crate) config: Blob,
    /// The layers of the image, the lowest first.
    pub(crate) layers: Vec<Blob>,
}

impl Manifest {
    /// The media type of the document that it was read from.
    pub(crate) fn media_type(&self) -> &'static str {
        if self.is_docker {
            DOCKER_MANIFEST
        } else {
            OCI_MANIFEST
        }
    }
}

/// Writes an OCI manifest for these blobs. Docker's media types are replaced.
pub(crate) fn write_oci(config: &Blob, layers: &[Blob]) -> Vec<u8> {
    to_bytes(&oci_manifest(config, layers))
}

pub(crate) fn oci_manifest(config: &Blob, layers: &[Blob]) -> ImageManifest {
    let layers: Vec<Descriptor> = layers
        .iter()
        .map(|layer| descriptor(oci_layer(&layer.media_type), layer.size, &layer.digest))
        .collect();

    ImageManifestBuilder::default()
        .schema_version(SCHEMA_VERSION)
        .media_type(OCI_MANIFEST)
        .config(descriptor(OCI_CONFIG, config.size, &config.digest))
        .layers(layers)
        .build()
        .expect("every required field has a value")
}

pub(crate) fn oci_index(manifests: Vec<Descriptor>) -> ImageIndex {
    let mut index = ImageIndex::default();
    index.set_media_type(Some(OCI_INDEX.into()));
    index.set_manifests(manifests);
    index
}

pub(crate) fn descriptor(media_type: &str, size: u64, digest: &Digest) -> Descriptor {
    let digest = oci_spec::image::Digest::try_from(digest.to_string());
    Descriptor::new(
        media_type.into(),
        size,
        digest.expect("our digests are valid"),
    )
}

/// Writes a document with sorted keys. `oci-spec` keeps annotations in a `HashMap`, whose order
/// would change the digest each time.
pub(crate) fn to_bytes(document: &impl Serialize) -> Vec<u8> {
    json!(document).to_string().into_bytes()
}

/// A descriptor of a configuration, a layer or a manifest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Blob {
    /// The digest of the content.
    pub digest: Digest,
    /// The size of the content in bytes.
    pub size: u64,
    /// The media type of the content.
    pub media_type: String,
}

impl Blob {
    /// The descriptor of some content.
    pub(crate) fn of(media_type: &str, content: &[u8]) -> Blob {
        Blob {
            digest: Digest::of(content),
            size: content.len() as u64,
            media_type: media_type.to_owned(),
        }
    }
}

impl From<&Blob> for Descriptor {
    fn from(blob: &Blob) -> Descriptor {
        descriptor(&blob.media_type, blob.size, &blob.digest)
    }
}

/// The JSON of either kind of document. The types of `oci-spec` require fields that other tools
/// leave out.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RawDocument {
    #[serde(default)]
    schema_version: u32,
    #[serde(default)]
    media_type: Option<String>,
    #[serde(default)]
    manifests: Option<Vec<RawDescriptor>>,
    #[serde(default)]
    config: Option<RawDescriptor>,
    #[serde(default)]
    layers: Option<Vec<RawDescriptor>>,
    #[serde(default, rename = "fsLayers")]
    schema_1_layers: Option<serde::de::IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RawDescriptor {
    #[serde(default)]
    media_type: String,
    digest: String,
    size: u64,
    #[serde(default)]
    urls: Option<Vec<String>>,
    #[serde(default)]
    annotations: Option<BTreeMap<String, String>>,
    #[serde(default)]
    platform: Option<RawPlatform>,
}

#[derive(Deserialize)]
struct RawPlatform {
    #[serde(default)]
    os: String,
    #[serde(default)]
    architecture: String,
    #[serde(default)]
    variant: Option<String>,
}

/// Parses a document. `content_type` is the header of the response that it came from, if there was
/// one.
pub(crate) fn parse(bytes: &[u8], content_type: Option<&str>) -> Result<Document, ManifestError> {
    let named = content_type.map_or_else(String::new, |name| format!(" ({name})"));
    let raw: RawDocument = serde_json::from_slice(bytes).map_err(|error| match bytes.first() {
        Some(b'{') => ManifestError::Malformed(named.clone(), error.to_string()),
        _ => ManifestError::NotJson(named.clone()),
    })?;
    let own = raw.media_type.as_deref();
    if own.or(content_type).is_some_and(is_schema_1)
        || raw.schema_version == 1
        || raw.schema_1_layers.is_some()
    {
        return Err(ManifestError::Schema1);
    }
    let is_index = match (
        raw.manifests.is_some(),
        raw.config.is_some() || raw.layers.is_some(),
    ) {
        (true, false) => true,
        (false, true) => false,
        (true, true) => return Err(ManifestError::Both),
        (false, false) => {
            return Err(ManifestError::Neither(named));
        }
    };
    for name in [own, content_type].into_iter().flatten() {
        let says_index = match name {
            OCI_INDEX | DOCKER_LIST => true,
            OCI_MANIFEST | DOCKER_MANIFEST => false,
            _ => continue,
        };
        if says_index != is_index {
            return Err(ManifestError::MediaType(name.to_owned()));
        }
    }
    if let Some(entries) = raw.manifests {
        let entries = entries
            .into_iter()
            .filter(|entry| !is_attestation(entry))
            .map(index_entry);
        return Ok(Document::Index(entries.collect::<Result<_, _>>()?));
    }
    let config = raw.config.ok_or(ManifestError::NoConfig)?;
    if !config.media_type.is_empty() && !is_image_config(&config.media_type) {
        return Err(ManifestError::ConfigType(config.media_type));
    }
    let layers = raw.layers.unwrap_or_default().into_iter().map(layer);
    Ok(Document::Manifest(Manifest {
        is_docker: raw.media_type.as_deref().or(content_type) == Some(DOCKER_MANIFEST),
        config: blob(config)?,
        layers: layers.collect::<Result<_, _>>()?,
    }))
}

/// What an index has for a platform.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Selection<'c> {
    /// The best manifest for this platform.
    Match(&'c IndexEntry),
    /// No entry matches; these don't name a platform.
    Unspecified(Vec<&'c IndexEntry>),
}

/// Selects the best entry for a platform; of equal ones, the first.
pub(crate) fn select<'c>(entries: &'c [IndexEntry], wanted: &Platform) -> Selection<'c> {
    let mut best: Option<(u32, &IndexEntry)> = None;
    for entry in entries {
        let rank = entry
            .platform
            .as_ref()
            .and_then(|platform| wanted.rank(platform));
        if let Some(rank) = rank.filter(|rank| best.is_none_or(|(known, _)| *rank > known)) {
            best = Some((rank, entry));
        }
    }
    match best {
        Some((_, entry)) => Selection::Match(entry),
        None => Selection::Unspecified(
            entries
                .iter()
                .filter(|entry| entry.platform.is_none())
                .collect(),
        ),
    }
}

/// The platforms that an index lists, sorted and without duplicates.
pub(crate) fn platforms(entries: &[IndexEntry]) -> Vec<Platform> {
    let mut platforms: Vec<Platform> = entries
        .iter()
        .filter_map(|entry| entry.platform.clone())
        .collect();
    platforms.sort();
    platforms.dedup();
    platforms
}

/// BuildKit adds attestation manifests to the index.
fn is_attestation(entry: &RawDescriptor) -> bool {
    let kind = entry
        .annotations
        .as_ref()
        .and_then(|all| all.get("vnd.docker.reference.type"));
    let unknown = entry
        .platform
        .as_ref()
        .is_some_and(|platform| platform.os == "unknown" && platform.architecture == "unknown");
    kind.is_some() || unknown
}

fn index_entry(entry: RawDescriptor) -> Result<IndexEntry, ManifestError> {
    let platform = entry
        .platform
        .filter(|platform| !platform.os.is_empty() && !platform.architecture.is_empty())
        .map(|platform| {
            Platform::new(
                &platform.os,
                &platform.architecture,
                platform.variant.as_deref(),
            )
        });
    Ok(IndexEntry {
        digest: entry.digest.parse()?,
        platform,
        annotations: entry.annotations.unwrap_or_default(),
    })
}

fn layer(entry: RawDescriptor) -> Result<Blob, ManifestError> {
    let urls = entry.urls.iter().flatten().next();
    if let (true, Some(url)) | (_, Some(url)) = (is_foreign(&entry.media_type), urls) {
        return Err(ManifestError::ForeignLayer(entry.digest, url.clone()));
    }
    if !is_layer(&entry.media_type) {
        return Err(ManifestError::LayerType(entry.digest, entry.media_type));
    }
    blob(entry)
}

fn blob(entry: RawDescriptor) -> Result<Blob, ManifestError> {
    Ok(Blob {
        digest: entry.digest.parse()?,
        size: entry.size,
        media_type: entry.media_type,
    })
}

#[cfg(test)]
mod tests;
