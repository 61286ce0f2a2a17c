//! Finds, lists, tags and removes images.

use std::collections::{BTreeMap, BTreeSet};

use oci_spec::image::ImageConfiguration;

use super::commit::chain_ids;
use super::records::{parse_digest, ref_file_name};
use super::{RefRecord, Store, StoreError, StoreLock, StoreResult};
use crate::digest::Digest;
use crate::gc::Reachable;
use crate::reference::Reference;

/// An image in the store, with its layers unpacked.
#[derive(Debug, Clone)]
pub struct Image {
    /// Its name, if it has one.
    pub reference: Option<Reference>,
    /// The digest of its configuration.
    pub id: Digest,
    /// The digest of its manifest.
    pub manifest: Digest,
    /// The digest that its name refers to at the registry: of an index, or of the manifest.
    pub digest: Digest,
    /// The configuration of the image.
    pub config: ImageConfiguration,
    /// Chain ids, bottom first.
    pub layers: Vec<Digest>,
    /// Bytes of the files in its layers.
    pub size: u64,
}

/// An image in a list.
#[derive(Debug, Clone)]
pub struct ImageSummary {
    /// Its names, sorted; empty for an untagged image.
    pub references: Vec<Reference>,
    /// The digest of its configuration.
    pub id: Digest,
    /// The digest of its manifest.
    pub manifest: Digest,
    /// The digest that its first name refers to at the registry: of an index, or of the manifest.
    pub digest: Digest,
    /// The digest that each of its names refers to at the registry.
    pub digests: BTreeMap<Reference, Digest>,
    /// When it was created, from its configuration (RFC 3339).
    pub created: Option<String>,
    /// When it last got a name on this host, in seconds since the epoch.
    pub stored: u64,
    /// Bytes of the files in its layers.
    pub size: u64,
}

/// Something that was removed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Removed {
    /// The name that was removed, in its short form.
    Untagged(String),
    /// The ID of the image that was removed.
    Image(Digest),
    /// The chain ID of the layer that was removed.
    Layer(Digest),
}

impl Image {
    /// Returns the image's name, or else its ID, for messages.
    pub fn name(&self) -> String {
        match &self.reference {
            Some(reference) => reference.to_string(),
            None => self.id.to_string(),
        }
    }
}

impl Store {
    /// Finds an image by name. A name with a digest also finds images that were pulled by another
    /// name of the same repository.
    ///
    /// # Errors
    /// A damaged store, or I/O errors.
    pub fn find(&self, reference: &Reference) -> StoreResult<Option<Image>> {
        let mut record = self.ref_record(&reference.canonical())?;
        if let (None, Some(digest)) = (&record, reference.digest()) {
            let digest = digest.to_string();
            record = self
                .ref_records()?
                .into_iter()
                .map(|(_, record)| record)
                .find(|record| {
                    (record.target == digest || record.manifest == digest)
                        && record
                            .reference
                            .as_deref()
                            .is_some_and(|name| same_repository(name, reference))
                });
        }
        record.map(|record| self.image(&record)).transpose()
    }

    /// Returns the digests of the indexes, manifests and configurations of the images that have a
    /// name in the repository of `reference`.
    pub(crate) fn documents_of_repository(
        &self,
        reference: &Reference,
    ) -> StoreResult<BTreeSet<String>> {
        let mut digests = BTreeSet::new();
        for (_, record) in self.ref_records()? {
            let name = record.reference.as_deref();
            if !name.is_some_and(|name| same_repository(name, reference)) {
                continue;
            }

            // A pull repairs a damaged manifest, so that must not stop it.
            let manifest = parse_digest("a reference's record", &record.manifest)
                .and_then(|digest| self.manifest(&digest));
            digests.extend(manifest.map(|manifest| manifest.config.digest));
            digests.extend([record.target, record.manifest]);
        }
        Ok(digests)
    }

    /// Finds an image by its ID or a prefix of it, with or without `sha256:`. The whole digest that
    /// its name refers to counts too: buildx reports that as the ID of an image that it has pushed.
    ///
    /// # Errors
    /// [`StoreError::Ambiguous`], a damaged store, or I/O errors.
    pub fn find_by_id(&self, prefix: &str) -> StoreResult<Option<Image>> {
        let digits = prefix.strip_prefix("sha256:").unwrap_or(prefix);
        if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Ok(None);
        }
        let mut fits = BTreeMap::new();
        for (_, record) in self.ref_records()? {
            let Ok(image) = self.image(&record) else {
                continue;
            };
            if image.id.hex().starts_with(digits) || image.digest.hex() == digits {
                fits.entry(image.id.clone()).or_insert(image);
            }
        }
        if fits.len() > 1 {
            let fits = fits
                .keys()
                .map(|id| id.hex()[..12].to_owned())
                .collect::<Vec<_>>()
                .join(", ");
            return Err(StoreError::Ambiguous {
                prefix: prefix.to_owned(),
                fits,
            });
        }
        Ok(fits.into_values().next())
    }

    /// Lists all images, sorted by ID, without damaged ones, which `verify` reports.
    ///
    /// # Errors
    /// I/O errors.
    pub fn list(&self) -> StoreResult<Vec<ImageSummary>> {
        let mut images: BTreeMap<Digest, ImageSummary> = BTreeMap::new();
        for (_, record) in self.ref_records()? {
            let Ok(image) = self.image(&record) else {
                continue;
            };
            let summary = images
                .entry(image.id.clone())
                .or_insert_with(|| ImageSummary {
                    references: Vec::new(),
                    id: image.id,
                    manifest: image.manifest,
                    digest: image.digest.clone(),
                    digests: BTreeMap::new(),
                    created: image.config.created().clone(),
                    stored: 0,
                    size: image.size,
                });
            summary.stored = summary.stored.max(record.tagged);
            if let Some(reference) = image.reference {
                summary.references.push(reference.clone());
                summary.digests.insert(reference, image.digest);
            }
        }
        Ok(images.into_values().collect())
    }

    /// Adds a name to an image.
    ///
    /// # Errors
    /// [`StoreError::Missing`] if the image was removed meanwhile, or I/O errors.
    pub fn tag(&self, image: &Image, reference: &Reference) -> StoreResult<()> {
        let locked = self.lock()?;
        if self.blob_size(&image.manifest)?.is_none() {
            return Err(StoreError::Missing {
                object: format!("image {}", image.id),
            });
        }
        // The index that the image was pulled through exists only in the repository that it came
        // from.
        let target = match &image.reference {
            Some(known) if known.is_in_repository_of(reference) => &image.digest,
            _ => &image.manifest,
        };
        let record = RefRecord {
            reference: Some(reference.canonical()),
            target: target.to_string(),
            manifest: image.manifest.to_string(),
            tagged: super::unix_now(),
        };
        self.write_name(&locked, &record)
    }

    /// Removes a name, and the image if it has no other name. With `force`, an image that
    /// containers use is kept as an untagged one.
    ///
    /// # Errors
    /// [`StoreError::Missing`] if the name does not exist, [`StoreError::InUse`] if this is the
    /// last name and a container uses the image, or I/O errors.
    pub fn untag(&self, reference: &Reference, force: bool) -> StoreResult<Vec<Removed>> {
        let name = reference.canonical();
        let locked = self.lock()?;
        let record = self.ref_record(&name)?.ok_or_else(|| StoreError::Missing {
            object: format!("image {reference}"),
        })?;
        let records = self.ref_records()?;
        let is_last = !records.iter().any(|(_, other)| {
            other.manifest == record.manifest && other.reference != record.reference
        });
        let container = self.users(&|_| true)?.remove(&record.manifest);
        if let (true, false, Some(container)) = (is_last, force, &container) {
            return Err(StoreError::InUse {
                image: reference.to_string(),
                container: container.clone(),
            });
        }
        let before = self.reachable(&locked)?;
        if is_last && container.is_some() {
            self.write_ref(
                &locked,
                &RefRecord {
                    reference: None,
                    ..record
                },
            )?;
        }
        self.remove_ref(&locked, &ref_file_name(&name))?;
        self.finish_removal(
            locked,
            &before,
            vec![Removed::Untagged(reference.to_string())],
        )
    }

    /// Removes an image with all its names.
    ///
    /// # Errors
    /// [`StoreError::Missing`], [`StoreError::InUse`] if a container uses it, or I/O errors.
    pub fn remove(&self, id: &Digest) -> StoreResult<Vec<Removed>> {
        let locked = self.lock()?;
        let before = self.reachable(&locked)?;
        let mut removed = Vec::new();
        let mut files = Vec::new();
        for (file, record) in self.ref_records()? {
            let Ok(image) = self.image(&record) else {
                continue;
            };
            if image.id != *id {
                continue;
            }
            if let Some(container) = self.users(&|_| true)?.remove(&record.manifest) {
                return Err(StoreError::InUse {
                    image: id.to_string(),
                    container,
                });
            }
            removed.extend(
                image
                    .reference
                    .map(|name| Removed::Untagged(name.to_string())),
            );
            files.push(file);
        }
        if files.is_empty() {
            return Err(StoreError::Missing {
                object: format!("image {id}"),
            });
        }
        for file in files {
            self.remove_ref(&locked, &file)?;
        }
        self.finish_removal(locked, &before, removed)
    }

    pub(crate) fn image(&self, record: &RefRecord) -> StoreResult<Image> {
        let digest = parse_digest("a reference's record", &record.manifest)?;
        let id = parse_digest("manifest", &self.manifest(&digest)?.config.digest)?;
        let config = self.config(&id)?;
        let layers: Vec<Digest> = chain_ids(&config)?.into_iter().map(|(id, _)| id).collect();
        let mut size = 0;
        for layer in &layers {
            size += self.layer_meta(layer)?.map_or(0, |meta| meta.size);
        }
        let reference = match &record.reference {
            Some(name) => Some(
                name.parse()
                    .map_err(|error| StoreError::malformed("a reference's record", error))?,
            ),
            None => None,
        };
        Ok(Image {
            reference,
            id,
            manifest: digest,
            digest: parse_digest("a reference's record", &record.target)?,
            config,
            layers,
            size,
        })
    }

    /// Returns for each manifest in use one of the containers that use it. Fails if the image of a
    /// container that `exists` is unknown, because it could be any. The caller holds the lock.
    pub(crate) fn users(
        &self,
        exists: &dyn Fn(&str) -> bool,
    ) -> StoreResult<BTreeMap<String, String>> {
        let mut users = BTreeMap::new();
        for container in super::names_in(&self.root().join("active"))? {
            match self.snapshot_record(&container) {
                _ if !exists(&container) => {}
                Ok(Some(record)) => {
                    for image in record.images() {
                        users
                            .entry(image.manifest.clone())
                            .or_insert_with(|| container.clone());
                    }
                }
                Ok(None) | Err(StoreError::Malformed { .. }) => {
                    return Err(StoreError::DamagedSnapshot { container });
                }
                Err(error) => return Err(error),
            }
        }
        Ok(users)
    }

    /// Deletes objects that were reachable `before` and no longer are.
    pub(crate) fn finish_removal(
        &self,
        locked: StoreLock,
        before: &Reachable,
        mut removed: Vec<Removed>,
    ) -> StoreResult<Vec<Removed>> {
        let after = self.reachable(&locked)?;
        let mut trash = Vec::new();
        let gone = |before: &BTreeMap<Digest, Vec<String>>,
                    after: &BTreeMap<Digest, Vec<String>>|
         -> BTreeSet<Digest> {
            before
                .keys()
                .filter(|digest| !after.contains_key(*digest))
                .cloned()
                .collect()
        };
        for image in before.images.difference(&after.images) {
            removed.push(Removed::Image(image.clone()));
        }
        for digest in gone(&before.blobs, &after.blobs) {
            trash.extend(self.to_trash(&locked, &self.blob_path(&digest))?);
        }
        for chain in gone(&before.layers, &after.layers) {
            if let Some(path) = self.to_trash(&locked, &self.layer_path(&chain))? {
                trash.push(path);
                removed.push(Removed::Layer(chain));
            }
        }
        self.write_index(&locked)?;
        drop(locked);
        for path in trash {
            self.delete(&path)?;
        }
        Ok(removed)
    }
}

/// Whether a stored name is in the same repository as `reference`.
fn same_repository(name: &str, reference: &Reference) -> bool {
    name.parse::<Reference>()
        .is_ok_and(|known| known.is_in_repository_of(reference))
}
