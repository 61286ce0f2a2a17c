//! Finds the images in an archive of either format, and checks their documents. It does not change
//! the store.

use std::collections::BTreeMap;
use std::fs;

use super::format::{DOCKER_INDEX_FILE, DockerImage, OCI_INDEX_FILE, blob_file, name_in};
use crate::digest::Digest;
use crate::error::{Error, Result};
use crate::layer::{SpooledArchive, SpooledFile};
use crate::manifest::{self, Document, IndexEntry, MAX_NESTING, Manifest};
use crate::platform::Platform;
use crate::reference::Reference;
use crate::registry::CONFIG_LIMIT;
use crate::store::{StoreError, chain_ids};

/// How many manifests and indexes are read at most. Nested indexes could multiply them.
const MAX_DOCUMENTS: usize = 10_000;

/// Says whether an archive may lack the layer with this chain ID.
pub(super) type MayLack<'a> = &'a dyn Fn(&Digest) -> bool;

/// An image whose documents are in the archive.
#[derive(Debug)]
pub(super) struct ArchivedImage<'a> {
    pub(super) names: Vec<Reference>,
    /// Docker archives have no manifests.
    pub(super) manifest: Option<(&'a SpooledFile, Manifest)>,
    pub(super) config: &'a SpooledFile,
    /// The layers of the image, the lowest first.
    pub(super) layers: Vec<ArchivedLayer<'a>>,
    platform: Platform,
}

#[derive(Debug)]
pub(super) struct ArchivedLayer<'a> {
    /// An archive may lack a layer that the store has, or that it has as a patch.
    pub(super) file: Option<&'a SpooledFile>,
    /// The digest of the expanded file, according to the configuration.
    pub(super) diff_id: Digest,
    pub(super) chain_id: Digest,
}

/// The images to load. With `platform`, only those for it. Without, a name that has several
/// platforms gets this host's.
pub(super) fn images<'a>(
    archive: &'a SpooledArchive,
    may_lack: MayLack<'a>,
    platform: Option<&Platform>,
) -> Result<Vec<ArchivedImage<'a>>> {
    let mut reader = Reader {
        archive,
        may_lack,
        documents: 0,
    };
    let mut groups = match archive.file(OCI_INDEX_FILE) {
        Some(index) => reader.oci_images(index)?,
        None => Vec::new(),
    };
    if groups.is_empty()
        && let Some(index) = archive.file(DOCKER_INDEX_FILE)
    {
        groups = reader.docker_images(index)?;
    }
    if groups.is_empty() {
        return Err(invalid(format!(
            "it lists no images in {OCI_INDEX_FILE} or {DOCKER_INDEX_FILE}; for an archive of a file system, use `minictl import`"
        )));
    }
    let mut images = Vec::new();
    let mut first_error = None;
    for group in groups {
        match choose(group, platform) {
            Ok(image) => images.push(image),
            Err(error) if platform.is_some() => first_error = first_error.or(Some(error)),
            Err(error) => return Err(error),
        }
    }
    match first_error {
        Some(error) if images.is_empty() => Err(error),
        _ => Ok(images),
    }
}

/// Chooses one of the images that have the same name.
fn choose<'a>(
    mut group: Vec<ArchivedImage<'a>>,
    platform: Option<&Platform>,
) -> Result<ArchivedImage<'a>> {
    if platform.is_none() && group.len() == 1 {
        return Ok(group.remove(0));
    }
    let wanted = platform.cloned().unwrap_or_default();
    let name = group.iter().find_map(|image| image.names.first());
    let error = Error::NoPlatform {
        reference: name.map_or_else(|| "in the archive".to_owned(), ToString::to_string),
        available: group.iter().map(|image| image.platform.clone()).collect(),
        wanted: wanted.clone(),
    };
    let ranked = group
        .into_iter()
        .filter_map(|image| Some((wanted.rank(&image.platform)?, image)));
    let best = ranked.rev().max_by_key(|(rank, _)| *rank);
    best.map(|(_, image)| image).ok_or(error)
}

struct Reader<'a> {
    archive: &'a SpooledArchive,
    may_lack: MayLack<'a>,
    /// How many manifests and indexes were read.
    documents: usize,
}

impl<'a> Reader<'a> {
    /// The images of `index.json`, in groups of those that are one image for several platforms.
    fn oci_images(&mut self, index: &SpooledFile) -> Result<Vec<Vec<ArchivedImage<'a>>>> {
        // Docker 25.0 writes an index without entries for images that have no name.
        let entries = match manifest::parse(&read(index, OCI_INDEX_FILE)?, None) {
            Ok(Document::Index(entries)) => entries,
            _ if self.archive.file(DOCKER_INDEX_FILE).is_some() => Vec::new(),
            Ok(Document::Manifest(_)) => {
                return Err(invalid(format!("{OCI_INDEX_FILE} is not an index")));
            }
            Err(reason) => return Err(invalid(format!("{OCI_INDEX_FILE}: {reason}"))),
        };
        let mut groups: BTreeMap<String, Vec<ArchivedImage<'a>>> = BTreeMap::new();
        for entry in entries {
            let name = name_in(&entry.annotations);
            let key = name
                .as_ref()
                .map_or_else(|| entry.digest.to_string(), Reference::canonical);
            let names: Vec<Reference> = name.into_iter().collect();
            groups
                .entry(key)
                .or_default()
                .extend(self.below(&entry, &names, 0)?);
        }
        Ok(groups.into_values().collect())
    }

    /// The images below an entry of an index: at least one.
    fn below(
        &mut self,
        entry: &IndexEntry,
        names: &[Reference],
        depth: u32,
    ) -> Result<Vec<ArchivedImage<'a>>> {
        self.documents += 1;
        if depth > MAX_NESTING || self.documents > MAX_DOCUMENTS {
            return Err(invalid(
                "its indexes are nested too deeply, or have too many entries".to_owned(),
            ));
        }
        let file = self.blob(&entry.digest)?;
        let name = blob_file(&entry.digest);
        let entries = match manifest::parse(&read(file, &name)?, None) {
            Ok(Document::Index(entries)) => entries,
            Ok(Document::Manifest(manifest)) => {
                let layers = manifest.layers.iter().map(|layer| self.blob(&layer.digest));
                let layers = layers.collect();
                let mut image = image(
                    self.may_lack,
                    names.to_vec(),
                    self.blob(&manifest.config.digest)?,
                    layers,
                )?;
                image.manifest = Some((file, manifest));
                image.platform = entry.platform.clone().unwrap_or(image.platform);
                return Ok(vec![image]);
            }
            Err(reason) => return Err(invalid(format!("{name}: {reason}"))),
        };
        // Docker saves the whole index of an image, but only the platforms that it has pulled.
        let mut images = Vec::new();
        for entry in entries {
            if self.archive.file(&blob_file(&entry.digest)).is_some() {
                images.extend(self.below(&entry, names, depth + 1)?);
            }
        }
        if images.is_empty() {
            Err(invalid(format!(
                "it has none of the images that {name} lists"
            )))
        } else {
            Ok(images)
        }
    }

    /// The images of `manifest.json`, each in a group of its own.
    fn docker_images(&self, index: &SpooledFile) -> Result<Vec<Vec<ArchivedImage<'a>>>> {
        let listed: Vec<DockerImage> = serde_json::from_slice(&read(index, DOCKER_INDEX_FILE)?)
            .map_err(|error| invalid(format!("{DOCKER_INDEX_FILE} is not valid: {error}")))?;
        let mut groups = Vec::new();
        for listed in listed {
            let names = listed.repo_tags.iter().flatten().map(|name| name.parse());
            let layers = listed.layers.iter().flatten().map(|name| self.file(name));
            groups.push(vec![image(
                self.may_lack,
                names.collect::<Result<_, _>>()?,
                self.file(&listed.config)?,
                layers.collect(),
            )?]);
        }
        Ok(groups)
    }

    fn blob(&self, digest: &Digest) -> Result<&'a SpooledFile> {
        self.file(&blob_file(digest))
    }

    /// Finds a file. If it is named by a digest, as in `blobs/sha256/HEX` and `HEX.json`, its
    /// content must have that digest.
    fn file(&self, name: &str) -> Result<&'a SpooledFile> {
        let file = self.archive.file(name);
        let file = file.ok_or_else(|| invalid(format!("it has no file {name:?}")))?;
        let hex = name
            .strip_prefix("blobs/sha256/")
            .or(name.strip_suffix(".json"));
        match hex.and_then(|hex| format!("sha256:{hex}").parse::<Digest>().ok()) {
            Some(digest) if digest != file.digest => Err(invalid(format!(
                "{name} is damaged: its content has the digest {}",
                file.digest
            ))),
            _ => Ok(file),
        }
    }
}

/// Checks the configuration of an image against its layers.
fn image<'a>(
    may_lack: MayLack<'_>,
    names: Vec<Reference>,
    config: &'a SpooledFile,
    layers: Vec<Result<&'a SpooledFile>>,
) -> Result<ArchivedImage<'a>> {
    let object = format!("configuration {:.19}", config.digest);
    let parsed = crate::configuration::parse(&read(config, &object)?).map_err(|error| {
        invalid(format!(
            "{object} is not valid: {}",
            sys::error::root(&error)
        ))
    })?;
    let ids = chain_ids(&parsed)?;
    if ids.len() != layers.len() {
        return Err(invalid(format!(
            "{object} lists {} layers, but the image has {}",
            ids.len(),
            layers.len()
        )));
    }
    let layers = layers
        .into_iter()
        .zip(ids)
        .map(|(file, (chain_id, diff_id))| {
            let file = match file {
                Err(_) if may_lack(&chain_id) => None,
                file => Some(file?),
            };
            Ok(ArchivedLayer {
                file,
                diff_id,
                chain_id,
            })
        });
    Ok(ArchivedImage {
        // Nothing here shows that the image has that digest at a registry.
        names: names
            .into_iter()
            .filter(|name| name.digest().is_none())
            .collect(),
        manifest: None,
        config,
        layers: layers.collect::<Result<_>>()?,
        platform: Platform::of_config(&parsed),
    })
}

/// Reads a document.
fn read(file: &SpooledFile, name: &str) -> Result<Vec<u8>> {
    if file.size > CONFIG_LIMIT {
        return Err(invalid(format!(
            "{name} is larger than {} MiB",
            CONFIG_LIMIT >> 20
        )));
    }
    Ok(fs::read(&file.path).map_err(StoreError::io("read", &file.path))?)
}

pub(super) fn invalid(reason: String) -> Error {
    Error::Invalid {
        object: "invalid image archive".to_owned(),
        reason,
    }
}
