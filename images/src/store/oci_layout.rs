//! Writes `oci-layout` and `index.json` (image-spec, image-layout.md), so that other tools can read
//! the store.

use std::collections::HashMap;
use std::fs;

use oci_spec::image::ANNOTATION_REF_NAME;
use sys::files::{Durable, replace};

use super::records::{parse_digest, to_json};
use super::{Store, StoreError, StoreLock, StoreResult};
use crate::manifest::{descriptor, oci_index};
use crate::media_type::OCI_MANIFEST;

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

            let media_type = manifest.media_type.as_deref().unwrap_or(OCI_MANIFEST);
            let mut entry = descriptor(media_type, size, &digest);
            if let Some(name) = record.reference {
                entry.set_annotations(Some(HashMap::from([(
                    ANNOTATION_REF_NAME.to_owned(),
                    name,
                )])));
            }
            manifests.push(entry);
        }

        let index = to_json(&oci_index(manifests))?;
        match fs::read(self.root().join("index.json")) {
            // A prune that finds no image to remove must go on, even if the disk is full.
            Ok(known) if known == index => Ok(()),
            _ => self.replace("index.json", &index),
        }
    }
}
