//! Writes `oci-layout` and `index.json` (image-spec, image-layout.md), so that other tools can read
//! the store.

use std::collections::BTreeMap;
use std::fs;

use serde::Serialize;
use sys::files::{Durable, replace};

use super::records::{parse_digest, to_json};
use super::{Store, StoreError, StoreLock, StoreResult};

const INDEX: &str = "application/vnd.oci.image.index.v1+json";
const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Index {
    schema_version: u32,
    media_type: &'static str,
    manifests: Vec<Descriptor>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Descriptor {
    media_type: String,
    digest: String,
    size: u64,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    annotations: BTreeMap<&'static str, String>,
}

impl Store {
    /// Writes both files.
    pub(super) fn write_oci_layout(&self, locked: &StoreLock) -> StoreResult<()> {
        self.replace("oci-layout", b"{\"imageLayoutVersion\":\"1.0.0\"}\n")?;
        self.write_index(locked)
    }

    fn replace(&self, name: &str, content: &[u8]) -> StoreResult<()> {
        let path = self.root().join(name);
        replace(&path, content, Durable::Yes).map_err(StoreError::io("write", &path))
    }

    /// Writes `index.json` from the records in `refs/`, without images whose manifest is missing or
    /// malformed.
    pub(crate) fn write_index(&self, _locked: &StoreLock) -> StoreResult<()> {
        let mut manifests = Vec::new();
        for (_, record) in self.ref_records()? {
            let digest = parse_digest("a reference's record", &record.manifest)?;
            let (Some(size), Ok(manifest)) = (self.blob_size(&digest)?, self.manifest(&digest))
            else {
                continue;
            };
            let annotations = record
                .reference
                .map(|name| ("org.opencontainers.image.ref.name", name))
                .into_iter()
                .collect();
            let media_type = manifest.media_type.unwrap_or_else(|| MANIFEST.to_owned());
            manifests.push(Descriptor {
                media_type,
                digest: record.manifest,
                size,
                annotations,
            });
        }
        let index = Index {
            schema_version: 2,
            media_type: INDEX,
            manifests,
        };
        let index = to_json(&index)?;
        match fs::read(self.root().join("index.json")) {
            // A prune that finds no image to remove must go on, even if the disk is full.
            Ok(known) if known == index => Ok(()),
            _ => self.replace("index.json", &index),
        }
    }
}
