//! Images that were pushed to the cluster instead of a registry.

use std::collections::BTreeMap;

use spec::Timestamp;

use crate::{Meta, Platform};

/// How the names of these images begin.
pub const CLUSTER_PREFIX: &str = "cluster.local/";

/// One version of an image that was pushed to the cluster. Its content is in the image stores of
/// nodes, not in the managers' log.
#[derive(Clone, PartialEq, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct ClusterImage {
    /// Its name and the digest of its configuration: `cluster.local/web:2@sha256:...`.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The version of the object, and when it was created and last changed.
    #[prost(message, required, tag = "2")]
    pub meta: Meta,
    /// The platform that it was built for.
    #[prost(message, required, tag = "3")]
    pub platform: Platform,
    /// Its manifest first, then its configuration and its layers.
    #[prost(message, repeated, tag = "4")]
    pub blobs: Vec<ImageBlob>,
    /// The ID of the manager that it was pushed to.
    #[prost(string, tag = "5")]
    pub origin: String,
    /// When its name was removed or given to another image. `None` while the name refers to it.
    #[prost(message, optional, tag = "6")]
    pub superseded_at: Option<Timestamp>,
    /// The IDs of the nodes that have it, sorted.
    #[prost(string, repeated, tag = "7")]
    pub nodes: Vec<String>,
    /// The reason why a node could not fetch the image, by node ID. Such a node tries again, but
    /// nobody waits for it.
    #[prost(btree_map = "string, string", tag = "8")]
    pub failures: BTreeMap<String, String>,
    /// Since when nothing refers to it, while its repository has a newer tag; `None` otherwise.
    #[prost(message, optional, tag = "9")]
    pub unused_since: Option<Timestamp>,
}

/// A file of an image.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ImageBlob {
    /// The digest of its content: `sha256:...`.
    #[prost(string, tag = "1")]
    pub digest: String,
    /// Its size in bytes.
    #[prost(uint64, tag = "2")]
    pub size: u64,
}

impl ClusterImage {
    /// Returns the image's name without its ID: `cluster.local/web:2`.
    pub fn name(&self) -> &str {
        self.id.split_once('@').map_or(&self.id, |(name, _)| name)
    }

    /// Returns the image's name without its tag: `cluster.local/web`.
    pub fn repository(&self) -> &str {
        let name = self.name();
        name.split_once(':')
            .map_or(name, |(repository, _)| repository)
    }

    /// The digest of its configuration.
    pub fn image_id(&self) -> &str {
        self.id.split_once('@').map_or("", |(_, id)| id)
    }

    /// The digest of its manifest.
    pub fn manifest(&self) -> &str {
        self.blobs.first().map_or("", |blob| &blob.digest)
    }

    /// Whether a node has it.
    pub fn is_on(&self, node_id: &str) -> bool {
        let found = self.nodes.binary_search_by(|id| id.as_str().cmp(node_id));
        found.is_ok()
    }

    /// Whether `name` is its name, or was before. A name without a tag has the tag `latest`.
    pub fn has_name(&self, name: &str) -> bool {
        self.name() == name || self.name().strip_suffix(":latest") == Some(name)
    }

    /// Whether a service with the image `reference` runs this one.
    pub fn is_meant_by(&self, reference: &str) -> bool {
        let Some((name, image_id)) = reference.split_once('@') else {
            return self.superseded_at.is_none() && self.has_name(reference);
        };
        let repository = self.name().split_once(':').map(|(untagged, _)| untagged);
        image_id == self.image_id() && (name == self.name() || Some(name) == repository)
    }
}

#[cfg(test)]
mod tests {
    use spec::Timestamp;

    use super::ClusterImage;

    #[test]
    fn a_name_means_the_last_push_and_an_id_always_the_same() {
        for (reference, while_current, when_superseded) in [
            ("cluster.local/web:latest", true, false),
            ("cluster.local/web", true, false),
            ("cluster.local/web:2", false, false),
            ("cluster.local/web:latest@sha256:aa", true, true),
            ("cluster.local/web@sha256:aa", true, true),
            ("cluster.local/web:latest@sha256:bb", false, false),
            ("cluster.local/db:latest@sha256:aa", false, false),
        ] {
            for (superseded_at, expected) in [
                (None, while_current),
                (Some(Timestamp::from_secs(5)), when_superseded),
            ] {
                let image = ClusterImage {
                    id: "cluster.local/web:latest@sha256:aa".to_owned(),
                    superseded_at,
                    ..ClusterImage::default()
                };
                assert_eq!(image.is_meant_by(reference), expected, "{reference}");
            }
        }
    }
}
