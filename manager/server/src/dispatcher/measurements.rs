//! What nodes report with their heartbeats about the paths between them and about their downloads.
//! Kept in memory only.

use std::collections::BTreeMap;

use api::v1::{HeartbeatRequest, ImageDownload, PeerPath};

/// The most paths and downloads that are kept of one node, and the most faults of one path.
const MAX_PATHS: usize = 64;
const MAX_DOWNLOADS: usize = 16;
const MAX_FAULTS: usize = 8;
/// The maximum length of an ID or of the name of an image, in bytes.
const MAX_NAME_BYTES: usize = 512;

/// The last report of each node, by its ID.
#[derive(Default)]
pub(crate) struct Measurements(BTreeMap<String, OfNode>);

struct OfNode {
    paths: Vec<PeerPath>,
    downloads: Vec<ImageDownload>,
}

impl Measurements {
    /// Replaces what a node has reported.
    pub(crate) fn put(&mut self, node_id: &str, heartbeat: &HeartbeatRequest) {
        let paths = heartbeat.paths.iter().filter(|path| {
            path.node_id.len() + path.hostname.len() <= MAX_NAME_BYTES
                && path.faults.len() <= MAX_FAULTS
        });
        let downloads = heartbeat.downloads.iter();
        let downloads = downloads.filter(|download| download.image.len() <= MAX_NAME_BYTES);
        let reported = OfNode {
            paths: paths.take(MAX_PATHS).cloned().collect(),
            downloads: downloads.take(MAX_DOWNLOADS).cloned().collect(),
        };
        self.0.insert(node_id.to_owned(), reported);
    }

    /// Returns whether a node has sent a heartbeat to this leader.
    pub(crate) fn has_heard(&self, node_id: &str) -> bool {
        self.0.contains_key(node_id)
    }

    /// Returns the paths from a node to others.
    pub(crate) fn paths(&self, node_id: &str) -> &[PeerPath] {
        self.0.get(node_id).map_or(&[], |reported| &reported.paths)
    }

    /// Returns the images that a node is receiving.
    pub(crate) fn downloads(&self, node_id: &str) -> &[ImageDownload] {
        self.0
            .get(node_id)
            .map_or(&[], |reported| &reported.downloads)
    }

    /// Forgets all but these nodes.
    pub(crate) fn retain(&mut self, is_kept: impl Fn(&str) -> bool) {
        self.0.retain(|node_id, _| is_kept(node_id));
    }
}
