//! The configuration of an image, and the steps that it was built with.

use images::{Digest, Image};
use jiff::Timestamp;
use oci_spec::image::History;
use serde_json::Value;

use crate::error::{Error, Result};
use crate::image::Images;

/// A step in the history of an image.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HistoryEntry {
    /// When it was done, if the image says so.
    pub created: Option<Timestamp>,
    /// Its command or instruction.
    pub created_by: String,
    /// The comment of the step.
    pub comment: String,
    /// Bytes of the files in the layer that it has added; 0 without one.
    pub size: u64,
}

impl Images<'_> {
    /// The configuration of an image as it is stored. It has fields that OCI does not know, such as
    /// `Healthcheck`.
    pub fn document(&self, id: &Digest) -> Result<Value> {
        serde_json::from_slice(&self.base.store()?.read_blob(id)?).map_err(|error| {
            Error::Invalid(format!(
                "the configuration of image {id} is invalid: {error}"
            ))
        })
    }

    /// The history of an image, the last step first.
    pub fn history(&self, image: &Image) -> Result<Vec<HistoryEntry>> {
        let layers = self.base.store()?.layers_of(image)?;
        let sizes: Vec<u64> = layers.iter().map(|layer| layer.size).collect();
        let history = image.config.history().as_deref().unwrap_or_default();
        Ok(entries(history, &sizes).into_iter().rev().collect())
    }
}

/// Gives each step the size of the layer that it has added. Layers that the history does not
/// mention get an empty entry.
fn entries(history: &[History], layer_sizes: &[u64]) -> Vec<HistoryEntry> {
    let mut sizes = layer_sizes.iter().copied();
    let mut entries = Vec::new();
    for step in history {
        entries.push(HistoryEntry {
            created: step.created().as_ref().and_then(|text| text.parse().ok()),
            created_by: step.created_by().clone().unwrap_or_default(),
            comment: step.comment().clone().unwrap_or_default(),
            size: match step.empty_layer() {
                Some(true) => 0,
                _ => sizes.next().unwrap_or(0),
            },
        });
    }
    entries.extend(sizes.map(|size| HistoryEntry {
        size,
        ..HistoryEntry::default()
    }));
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_layer_belongs_to_one_step() {
        fn check(empty: &[bool], layers: &[u64], expected: &[u64]) {
            let step = |empty: &bool| History::default().set_empty_layer(Some(*empty)).clone();
            let history: Vec<History> = empty.iter().map(step).collect();
            let entries = entries(&history, layers);
            let sizes: Vec<u64> = entries.iter().map(|entry| entry.size).collect();
            assert_eq!(sizes, expected);
        }
        check(&[false, true, false], &[1, 2], &[1, 0, 2]);
        check(&[], &[1, 2], &[1, 2]);
        check(&[false, false], &[1], &[1, 0]);
    }
}
