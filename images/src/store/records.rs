//! The JSON files of the store, and their names.

use std::fs;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use sha2::{Digest as _, Sha256};
use sys::files::{Durable, if_there, remove_durably, replace};

use super::{Store, StoreError, StoreLock, StoreResult, names_in, remove_file};
use crate::digest::Digest;

/// `refs/NAME.json`: an image with or without a name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RefRecord {
    /// The full name; missing for an untagged image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reference: Option<String>,
    /// The digest that the name referred to at the registry: of an index, or of the manifest
    /// itself.
    pub(crate) target: String,
    pub(crate) manifest: String,
    /// Seconds since the epoch.
    pub(crate) tagged: u64,
}

/// A layer in the store: its blob, and its unpacked files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layer {
    /// Identifies it together with all layers below it.
    pub chain_id: Digest,
    /// The digest of its uncompressed archive.
    pub diff_id: Digest,
    /// The digest of its blob.
    pub blob: Digest,
    /// Bytes of its blob.
    pub blob_size: u64,
    /// The media type of its blob.
    pub media_type: String,
    /// Bytes of its files.
    pub size: u64,
}

/// `layers/HEX/meta`: the record of an unpacked layer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LayerMeta {
    pub(crate) chain_id: String,
    pub(crate) diff_id: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) parent: Option<String>,
    /// The digest of the compressed layer.
    pub(crate) blob: String,
    pub(crate) media_type: String,
    /// Bytes of its files.
    pub(crate) size: u64,
    pub(crate) entries: u64,
    /// It hides all layers below it.
    pub(crate) opaque_root: bool,
}

/// The record of a snapshot: `active/CONTAINER/snapshot.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotRecord {
    /// The image's id: the digest of its configuration.
    pub(crate) image: String,
    pub(crate) manifest: String,
    /// Chain ids, bottom first.
    pub(crate) layers: Vec<String>,
    /// The other images whose files the container mounts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) mounted: Vec<SnapshotRecord>,
}

impl SnapshotRecord {
    /// Returns the records of all images that the container needs.
    pub(crate) fn images(&self) -> impl Iterator<Item = &SnapshotRecord> {
        std::iter::once(self).chain(&self.mounted)
    }
}

/// The fields of an image manifest (image-spec, manifest.md; Docker's schema 2) that the store
/// needs.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Manifest {
    #[serde(default)]
    pub(crate) media_type: Option<String>,
    pub(crate) config: Descriptor,
    #[serde(default, deserialize_with = "null_as_empty")]
    pub(crate) layers: Vec<Descriptor>,
}

/// The fields of a descriptor that the store needs.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Descriptor {
    #[serde(default)]
    pub(crate) media_type: String,
    pub(crate) digest: String,
    #[serde(default)]
    pub(crate) size: u64,
}

/// Programs in Go write `null` for an empty list.
fn null_as_empty<'de, D>(deserializer: D) -> Result<Vec<Descriptor>, D::Error>
where
    D: Deserializer<'de>,
{
    Option::<Vec<Descriptor>>::deserialize(deserializer).map(Option::unwrap_or_default)
}

impl Store {
    /// Reads all records in `refs/`, with their file names. Skips files that a power cut has
    /// damaged.
    pub(crate) fn ref_records(&self) -> StoreResult<Vec<(String, RefRecord)>> {
        let directory = self.root.join("refs");
        let mut records = Vec::new();
        for name in names_in(&directory)?
            .into_iter()
            .filter(|name| name.ends_with(".json"))
        {
            // After an I/O error the record may be intact, and its image must not look like
            // garbage.
            match read_json::<RefRecord>(&directory.join(&name)) {
                Err(StoreError::Malformed { .. }) => {}
                read => records.extend(read?.map(|record| (name, record))),
            }
        }
        Ok(records)
    }

    /// The record of a name. A damaged one counts as missing, and the next pull replaces it.
    pub(crate) fn ref_record(&self, reference: &str) -> StoreResult<Option<RefRecord>> {
        match read_json(&self.root.join("refs").join(ref_file_name(reference))) {
            Err(StoreError::Malformed { .. }) => Ok(None),
            other => other,
        }
    }

    /// Removes temporary files of killed processes.
    pub(crate) fn sweep_half_written(&self, _locked: &StoreLock) -> StoreResult<()> {
        for directory in ["", "refs", "steps"].map(|name| self.root.join(name)) {
            for name in names_in(&directory)?
                .iter()
                .filter(|name| name.starts_with('.'))
            {
                remove_file(&directory.join(name))?;
            }
        }
        Ok(())
    }

    /// Writes a record durably.
    pub(crate) fn write_ref(&self, _locked: &StoreLock, record: &RefRecord) -> StoreResult<()> {
        let directory = self.root.join("refs");
        let name = match &record.reference {
            Some(reference) => ref_file_name(reference),
            None => untagged_file_name(&record.manifest),
        };
        let path = directory.join(name);
        replace(&path, &to_json(record)?, Durable::Yes).map_err(StoreError::io("write", &path))
    }

    pub(crate) fn remove_ref(&self, _locked: &StoreLock, file_name: &str) -> StoreResult<()> {
        let path = self.root.join("refs").join(file_name);
        remove_durably(&path).map_err(StoreError::io("remove", &path))
    }

    pub(crate) fn layer_meta(&self, chain: &Digest) -> StoreResult<Option<LayerMeta>> {
        read_json(&self.layer_path(chain).join("meta"))
    }

    pub(crate) fn snapshot_record(&self, container: &str) -> StoreResult<Option<SnapshotRecord>> {
        read_json(&self.active_path(container).join("snapshot.json"))
    }

    pub(crate) fn manifest(&self, digest: &Digest) -> StoreResult<Manifest> {
        let bytes = self.read_blob(digest)?;
        serde_json::from_slice(&bytes)
            .map_err(|error| StoreError::malformed(format!("manifest {digest}"), error))
    }
}

/// The file name for an image name: special characters become `%XX`, and long names are hashed. The
/// record has the full name.
pub(crate) fn ref_file_name(reference: &str) -> String {
    let mut name = String::new();
    for byte in reference.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' => name.push(char::from(byte)),
            b'.' if !name.is_empty() => name.push('.'),
            _ => name.push_str(&format!("%{byte:02X}")),
        }
    }
    if name.len() > 200 {
        let digest = Digest::from_sha256(Sha256::digest(reference.as_bytes()).into());
        name = format!("%long-{}", digest.hex());
    }
    format!("{name}.json")
}

/// The file name for an untagged image. No other file name starts like this.
pub(crate) fn untagged_file_name(manifest: &str) -> String {
    format!("%untagged-{}.json", manifest.trim_start_matches("sha256:"))
}

/// Parses a digest in a document of the store.
pub(crate) fn parse_digest(object: &str, text: &str) -> StoreResult<Digest> {
    text.parse()
        .map_err(|error| StoreError::malformed(object, error))
}

pub(crate) fn to_json(value: &impl Serialize) -> StoreResult<Vec<u8>> {
    let mut bytes = serde_json::to_vec(value)
        .map_err(|error| StoreError::malformed("a record to be written", error))?;
    bytes.push(b'\n');
    Ok(bytes)
}

/// Reads a JSON file; `None` if it does not exist.
pub(crate) fn read_json<T: DeserializeOwned>(path: &Path) -> StoreResult<Option<T>> {
    let Some(bytes) = if_there(fs::read(path)).map_err(StoreError::io("read", path))? else {
        return Ok(None);
    };
    serde_json::from_slice(&bytes)
        .map(Some)
        .map_err(|error| StoreError::malformed(path.display(), error))
}

/// Seconds since the epoch.
pub(crate) fn unix_now() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_become_file_names() {
        for (reference, expected) in [
            (
                "docker.io/library/redis:7",
                "docker.io%2Flibrary%2Fredis%3A7.json",
            ),
            (
                "localhost:5000/a/b@sha256:ab",
                "localhost%3A5000%2Fa%2Fb%40sha256%3Aab.json",
            ),
            ("..", "%2E..json"),
            ("a%2Fb", "a%252Fb.json"),
        ] {
            assert_eq!(ref_file_name(reference), expected, "{reference}");
        }
        let long = ref_file_name(&"a/".repeat(200));
        assert!(long.starts_with("%long-") && long.len() < 255, "{long}");
    }
}
