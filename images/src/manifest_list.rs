//! Manifest lists: one name for images of several platforms, which are in a registry already.
//!
//! A list is put together in the store, as `lists/NAME.json`, and then pushed. It has only
//! descriptors, so it keeps no image on this host.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sys::files::{Durable, replace};

use crate::config_file;
use crate::digest::Digest;
use crate::error::{Error, Result};
use crate::manifest::{self, Blob, Document, Manifest};
use crate::media_type::{DOCKER_LIST, DOCKER_MANIFEST, OCI_INDEX};
use crate::options::PullOptions;
use crate::reference::Reference;
use crate::registry::{CONFIG_LIMIT, Client, FetchedManifest, block_on};
use crate::store::{Store, StoreError, StoreResult, read_json, ref_file_name, to_json};

/// A list that is being put together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ManifestList {
    name: Reference,
    entries: Vec<ListEntry>,
}

/// One image of a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListEntry {
    /// The full name by which it was added.
    image: String,
    manifest: Blob,
    /// The platform that the list has it for.
    pub platform: ListPlatform,
}

/// A platform as indexes and configurations write it (image-spec, image-index.md). The type of
/// `oci-spec` has the wrong keys for `os.version` and `os.features`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ListPlatform {
    /// The architecture, such as `amd64` or `arm64`.
    pub architecture: String,
    /// The operating system, such as `linux` or `windows`.
    pub os: String,
    /// The version of the operating system that the image needs.
    #[serde(rename = "os.version", skip_serializing_if = "Option::is_none")]
    pub os_version: Option<String>,
    /// The features of the operating system that the image needs.
    #[serde(rename = "os.features", skip_serializing_if = "Option::is_none")]
    pub os_features: Option<Vec<String>>,
    /// The variant of the architecture, such as `v7`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub variant: Option<String>,
}

/// What a name refers to at its registry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteManifest {
    /// The digest of the document.
    pub digest: Digest,
    /// The manifest or the index.
    pub document: Value,
    /// The image, or the images of the index without attestations. Empty unless they were asked
    /// for.
    pub entries: Vec<ListEntry>,
}

impl ManifestList {
    /// Creates an empty list.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the name has a digest.
    pub fn new(name: Reference) -> Result<ManifestList> {
        let list = ManifestList {
            name,
            entries: Vec::new(),
        };
        match list.name.digest() {
            Some(_) => Err(list.invalid("its name must have a tag, not a digest".to_owned())),
            None => Ok(list),
        }
    }

    /// The name that it is pushed as.
    pub fn name(&self) -> &Reference {
        &self.name
    }

    /// Returns the images of the list, in the order in which they were added.
    pub fn entries(&self) -> &[ListEntry] {
        &self.entries
    }

    /// The entries that were added by this name, or that have its digest.
    ///
    /// # Errors
    /// [`Error::Invalid`] if there are none.
    pub fn entries_of(&mut self, image: &Reference) -> Result<Vec<&mut ListEntry>> {
        let missing = self.invalid(format!("it does not contain {image}"));
        let matches = |entry: &&mut ListEntry| {
            entry.image == image.canonical() || Some(entry.digest()) == image.digest()
        };
        let found: Vec<_> = self.entries.iter_mut().filter(matches).collect();
        if found.is_empty() {
            Err(missing)
        } else {
            Ok(found)
        }
    }

    /// Adds what `image` refers to at the registry now, in place of what was added by this name
    /// before. Blocks until there is an answer.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the image is in another registry than the list; errors of the
    /// registry.
    pub fn add(&mut self, image: &Reference, options: &PullOptions) -> Result<()> {
        if image.registry() != self.name.registry() {
            return Err(self.invalid(format!(
                "{image} is in another registry; push it to {} first",
                self.name.registry()
            )));
        }
        let new = remote_manifest(image, true, options)?.entries;
        self.entries.retain(|old| {
            old.image != image.canonical() && new.iter().all(|new| new.digest() != old.digest())
        });
        self.entries.extend(new);
        Ok(())
    }

    /// The index that is pushed.
    pub fn document(&self) -> Value {
        let manifests: Vec<Value> = self.entries.iter().map(ListEntry::descriptor).collect();
        json!({"schemaVersion": 2, "mediaType": self.media_type(), "manifests": manifests})
    }

    /// Docker's type if all images have Docker's manifests, or else OCI's.
    pub(crate) fn media_type(&self) -> &'static str {
        let is_docker = |entry: &ListEntry| entry.manifest.media_type == DOCKER_MANIFEST;
        if self.entries.iter().all(is_docker) {
            DOCKER_LIST
        } else {
            OCI_INDEX
        }
    }

    fn invalid(&self, reason: String) -> Error {
        Error::Invalid {
            object: format!("manifest list {}", self.name),
            reason,
        }
    }
}

impl ListEntry {
    /// The full name by which it was added.
    pub fn image(&self) -> &str {
        &self.image
    }

    /// The digest of its manifest.
    pub fn digest(&self) -> &Digest {
        &self.manifest.digest
    }

    /// The entry as an index has it.
    pub fn descriptor(&self) -> Value {
        let mut descriptor = json!(self.manifest);
        descriptor["platform"] = json!(self.platform);
        descriptor
    }

    pub(crate) fn source(&self) -> Result<Reference> {
        Ok(self.image.parse()?)
    }
}

/// Fetches the manifest or the index of a name. `with_entries` also fetches the platform of each of
/// its images. Stores nothing.
///
/// Blocks until there is an answer, so don't call it from async code.
///
/// # Errors
/// The registry can't be reached, refuses the request, or does not know the image. See
/// [`Error::kind`].
pub fn remote_manifest(
    reference: &Reference,
    with_entries: bool,
    options: &PullOptions,
) -> Result<RemoteManifest> {
    let credentials = config_file::find(reference.registry(), &options.credentials)?;
    let client = Client::new(reference, options, &credentials)?;
    block_on(async {
        let fetched = client.manifest_of(reference).await?;
        let document = serde_json::from_slice(&fetched.bytes)
            .map_err(|error| not_valid(&client, error.to_string()))?;
        let entries = if with_entries {
            fetch_entries(&client, reference, &fetched).await?
        } else {
            Vec::new()
        };
        Ok(RemoteManifest {
            digest: fetched.digest,
            document,
            entries,
        })
    })?
}

async fn fetch_entries(
    client: &Client,
    reference: &Reference,
    fetched: &FetchedManifest,
) -> Result<Vec<ListEntry>> {
    let members = match parse(client, fetched)? {
        Document::Manifest(_) => vec![(fetched.digest.clone(), None)],
        Document::Index(entries) => entries
            .into_iter()
            .map(|entry| (entry.digest, entry.platform))
            .collect(),
    };
    let mut entries = Vec::new();
    for (digest, listed_for) in members {
        let (bytes, manifest) = fetch_member(client, &digest).await?;
        let Blob { digest, size, .. } = &manifest.config;
        let config = client
            .small_blob(digest, *size, CONFIG_LIMIT, &|_, _, _| {})
            .await?;
        let mut platform: ListPlatform = serde_json::from_slice(&config)
            .map_err(|error| not_valid(client, error.to_string()))?;
        if let Some(listed_for) = listed_for {
            platform.os = listed_for.os;
            platform.architecture = listed_for.architecture;
            platform.variant = listed_for.variant.or(platform.variant);
        }
        entries.push(ListEntry {
            image: reference.canonical(),
            manifest: Blob::of(manifest.media_type(), &bytes),
            platform,
        });
    }
    Ok(entries)
}

/// Fetches the manifest of one image of a list: its bytes, and what they say.
pub(crate) async fn fetch_member(client: &Client, digest: &Digest) -> Result<(Vec<u8>, Manifest)> {
    let fetched = client
        .manifest(&digest.to_string(), Some(digest), &|_, _, _| {})
        .await?;
    match parse(client, &fetched)? {
        Document::Manifest(manifest) => Ok((fetched.bytes, manifest)),
        Document::Index(_) => Err(not_valid(
            client,
            "it is an index that contains another index".to_owned(),
        )),
    }
}

fn parse(client: &Client, fetched: &FetchedManifest) -> Result<Document> {
    manifest::parse(&fetched.bytes, fetched.content_type.as_deref())
        .map_err(|reason| not_valid(client, reason.to_string()))
}

fn not_valid(client: &Client, reason: String) -> Error {
    Error::Invalid {
        object: format!("manifest of {}", client.image()),
        reason,
    }
}

impl Store {
    /// The list with this name, if one was created on this host.
    ///
    /// # Errors
    /// A damaged file, or I/O errors.
    pub fn manifest_list(&self, name: &Reference) -> StoreResult<Option<ManifestList>> {
        let entries = read_json(&self.list_path(name))?;
        Ok(entries.map(|entries| ManifestList {
            name: name.clone(),
            entries,
        }))
    }

    /// Stores a list, in place of one with the same name.
    ///
    /// # Errors
    /// I/O errors.
    pub fn put_manifest_list(&self, list: &ManifestList) -> StoreResult<()> {
        let directory = self.root().join("lists");
        let created = DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&directory);
        created.map_err(StoreError::io("create", &directory))?;
        let path = self.list_path(&list.name);
        replace(&path, &to_json(&list.entries)?, Durable::Yes)
            .map_err(StoreError::io("write", &path))
    }

    /// Removes a list from this host. It stays in its registry if it was pushed.
    ///
    /// # Errors
    /// [`StoreError::Missing`], or I/O errors.
    pub fn remove_manifest_list(&self, name: &Reference) -> StoreResult<()> {
        let path = self.list_path(name);
        if !path.exists() {
            return Err(StoreError::Missing {
                object: format!("manifest list {name}"),
            });
        }
        sys::files::remove_durably(&path).map_err(StoreError::io("remove", &path))
    }

    fn list_path(&self, name: &Reference) -> PathBuf {
        self.root()
            .join("lists")
            .join(ref_file_name(&name.canonical()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_platform_keeps_the_version_and_features_of_its_system() {
        let written = json!({
            "architecture": "amd64", "os": "windows",
            "os.version": "10.0.17763", "os.features": ["win32k"],
        });
        let platform: ListPlatform = serde_json::from_value(written.clone()).unwrap();
        assert_eq!(json!(platform), written);
    }
}
