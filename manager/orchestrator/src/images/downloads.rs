//! Decides who downloads a blob from whom.
//!
//! A blob comes from its [`Origin`] once. Nodes that have it pass it on to a few others at a time,
//! so the number of copies multiplies with each round. The origin is used again only if no node can
//! provide the blob.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{Node, TaskState};
use store::View;

/// The most nodes to which a node sends the same blob at once.
const MAX_UPLOADS: usize = 3;
/// After this many sources have failed, a node gets the origin at once: it probably can't reach
/// other nodes.
const MAX_FAILURES: usize = 2;
/// How long a node waits for a source at least, and the rate in bytes per second that is added for
/// the size of the blob.
const MIN_TIMEOUT: Duration = Duration::from_secs(60);
const SLOWEST_RATE: u64 = 256 << 10;

/// Where a blob is when no node has downloaded it yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The registry of its image.
    Registry,
    /// The manager that its image was pushed to, by ID.
    Node(String),
}

/// Where a node downloads a blob.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// The node downloads from the registry of the image.
    Registry,
    /// The node downloads from the node with this ID.
    Node(String),
    /// Every source is down, or has failed.
    Nowhere,
}

/// The nodes that have one blob, and those that want it.
#[derive(Debug)]
pub struct Downloads {
    origin: Origin,
    holders: BTreeSet<String>,
    /// The downloads by their number, the oldest first.
    downloads: BTreeMap<u64, Download>,
    next_number: u64,
}

#[derive(Debug, Default)]
struct Download {
    node: String,
    /// `None` while it waits.
    source: Option<Source>,
    failed: BTreeSet<String>,
    is_overdue: bool,
}

impl Download {
    fn is_running(&self) -> bool {
        matches!(self.source, Some(Source::Registry | Source::Node(_)))
    }

    fn may_use(&self, node: &str) -> bool {
        self.node != node && !self.failed.contains(node)
    }
}

impl Downloads {
    /// A blob that nobody has asked for yet.
    pub fn new(origin: Origin) -> Self {
        Downloads {
            origin,
            holders: BTreeSet::new(),
            downloads: BTreeMap::new(),
            next_number: 0,
        }
    }

    /// Adds a node that wants the blob, and nodes that are known to have it. Returns the number of
    /// the download.
    pub fn begin(&mut self, node: &str, origin: Origin, holders: Vec<String>) -> u64 {
        self.origin = origin;
        self.holders.extend(holders);
        self.next_number += 1;
        let download = Download {
            node: node.to_owned(),
            ..Download::default()
        };
        self.downloads.insert(self.next_number, download);
        for download in self.downloads.values() {
            self.holders.remove(&download.node);
        }
        self.next_number
    }

    /// The source of a download; `None` while it has to wait.
    pub fn source(&self, number: u64) -> Option<&Source> {
        self.downloads.get(&number)?.source.as_ref()
    }

    /// Whether `sender` is the source of a download of `receiver`.
    pub fn is_sending(&self, sender: &str, receiver: &str) -> bool {
        self.downloads.values().any(|download| {
            download.node == receiver
                && matches!(&download.source, Some(Source::Node(node)) if node == sender)
        })
    }

    /// Whether nobody wants the blob.
    pub fn is_idle(&self) -> bool {
        self.downloads.is_empty()
    }

    /// Records that the source of a download has failed. The download waits for another one.
    pub fn fail(&mut self, number: u64) {
        if let Some(download) = self.downloads.get_mut(&number)
            && let Some(Source::Node(node)) = download.source.take()
        {
            download.failed.insert(node);
        }
    }

    /// Records that a download has waited for longer than its [`max_wait`]. Slow nodes no longer
    /// hold it up.
    pub fn set_overdue(&mut self, number: u64) {
        if let Some(download) = self.downloads.get_mut(&number) {
            download.is_overdue = true;
        }
    }

    /// Ends a download. If it has succeeded, its node becomes a source.
    pub fn end(&mut self, number: u64, succeeded: bool) {
        let ended = self.downloads.remove(&number).filter(|_| succeeded);
        self.holders.extend(ended.map(|download| download.node));
    }

    /// Gives a source to each waiting download that can have one now. Call it after every change.
    pub fn assign(&mut self, is_up: impl Fn(&str) -> bool) {
        let origin = match &self.origin {
            Origin::Registry => Some(Source::Registry),
            Origin::Node(node) => is_up(node).then(|| Source::Node(node.clone())),
        };
        let is_origin = |node: &str| matches!(&self.origin, Origin::Node(id) if id == node);
        let peers = self.holders.iter().map(String::as_str);
        let peers = peers.filter(|node| is_up(node) && !is_origin(node));
        let mut sources = Sources {
            origin,
            uploads: peers.map(|node| (node, 0)).collect(),
            is_coming: false,
        };
        for download in self.downloads.values() {
            sources.count(download);
        }
        // Downloads without a history get the same answer, so the first one that has to wait stands
        // for all.
        let mut must_wait = false;
        for download in self.downloads.values_mut() {
            let is_plain = download.failed.is_empty() && !download.is_overdue;
            if download.source.is_some() || (is_plain && must_wait) {
                continue;
            }
            download.source = sources.choose(download);
            must_wait |= is_plain && download.source.is_none();
            sources.count(download);
        }
    }
}

/// The sources that are up, and how busy they are.
struct Sources<'a> {
    origin: Option<Source>,
    /// The other nodes that have the blob, with the number of nodes that each is sending it to.
    uploads: BTreeMap<&'a str, usize>,
    /// Whether a download is running, which will add a source.
    is_coming: bool,
}

impl Sources<'_> {
    fn count(&mut self, download: &Download) {
        self.is_coming |= download.is_running();
        if let Some(Source::Node(node)) = &download.source
            && let Some(uploads) = self.uploads.get_mut(node.as_str())
        {
            *uploads += 1;
        }
    }

    fn choose(&self, download: &Download) -> Option<Source> {
        let origin = self.origin.clone().filter(|origin| match origin {
            Source::Node(node) => download.may_use(node),
            _ => true,
        });
        if download.failed.len() >= MAX_FAILURES && origin.is_some() {
            return origin;
        }
        let peers = self.uploads.iter();
        let peers = peers.filter(|(node, _)| download.may_use(node));
        match peers.min_by_key(|(_, uploads)| **uploads) {
            Some((node, uploads)) => {
                let is_free = *uploads < MAX_UPLOADS || download.is_overdue;
                is_free.then(|| Source::Node((*node).to_owned()))
            }
            None if self.is_coming => origin.filter(|_| download.is_overdue),
            None => Some(origin.unwrap_or(Source::Nowhere)),
        }
    }
}

/// How long a node waits for others to download a blob of `size` bytes.
pub fn max_wait(size: u64) -> Duration {
    MIN_TIMEOUT + Duration::from_secs((size / SLOWEST_RATE).min(86_400))
}

/// The origin of an image's blobs, and the nodes that should have those that `asker` needs.
pub fn known_sources(view: &View, reference: &str, asker: &Node) -> (Origin, Vec<String>) {
    if let Some(image) = super::find(view, reference) {
        return (Origin::Node(image.origin.clone()), image.nodes.clone());
    }
    // A tag may have moved since other nodes pulled it, and an index has other layers for other
    // platforms.
    let revisions = view.revisions().iter();
    let holders = revisions
        .filter(|revision| {
            reference.contains('@')
                && revision
                    .task
                    .container
                    .named_images()
                    .any(|image| image == reference)
        })
        .flat_map(|revision| {
            let tasks = view.tasks_of(&revision.service_id);
            tasks.filter(move |task| task.revision == revision.number)
        })
        .filter(|task| (TaskState::Ready..=TaskState::Running).contains(&task.status.state()))
        .filter_map(|task| view.nodes().get(&task.node_id))
        .filter(|node| node.description.platform == asker.description.platform)
        .map(|node| node.id.clone());
    (Origin::Registry, holders.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(id: &str) -> Source {
        Source::Node(id.to_owned())
    }

    /// Downloads number 1 to `count`, by the nodes `n1` and so on.
    fn wanted_by(count: u64, origin: &Origin, holders: &[&str]) -> Downloads {
        let mut blob = Downloads::new(origin.clone());
        for number in 1..=count {
            let holders = holders.iter().map(|&id| id.to_owned()).collect();
            blob.begin(&format!("n{number}"), origin.clone(), holders);
            blob.assign(|_| true);
        }
        blob
    }

    fn sources(blob: &Downloads) -> Vec<Option<Source>> {
        let downloads = blob.downloads.values();
        downloads.map(|download| download.source.clone()).collect()
    }

    #[test]
    fn the_origin_sends_a_blob_once_and_copies_multiply() {
        for (origin, first) in [
            (Origin::Registry, Source::Registry),
            (Origin::Node("m".to_owned()), node("m")),
        ] {
            let holders: &[&str] = if first == node("m") { &["m"] } else { &[] };
            let mut blob = wanted_by(100, &origin, holders);
            let mut rounds = Vec::new();
            let mut from_origin = 0;
            while !blob.is_idle() {
                let running = (1..=100).filter(|number| blob.source(*number).is_some());
                let running: Vec<u64> = running.collect();
                rounds.push(running.len());
                for number in running {
                    from_origin += usize::from(blob.source(number) == Some(&first));
                    blob.end(number, true);
                }
                blob.assign(|_| true);
            }
            assert_eq!((from_origin, rounds), (1, vec![1, 3, 12, 48, 36]));
        }
    }

    #[test]
    fn a_lost_sender_is_replaced_by_another_node_before_the_origin() {
        let mut blob = wanted_by(1, &Origin::Registry, &["a", "b"]);
        assert!(blob.is_sending("a", "n1"));
        assert!(!blob.is_sending("b", "n1") && !blob.is_sending("a", "n2"));
        for next in [node("b"), Source::Registry] {
            blob.fail(1);
            blob.assign(|_| true);
            assert_eq!(sources(&blob), [Some(next)]);
        }
    }

    #[test]
    fn when_the_only_copy_is_lost_one_node_returns_to_the_origin() {
        let mut blob = wanted_by(3, &Origin::Registry, &["a"]);
        for number in 1..=3 {
            blob.fail(number);
            blob.assign(|_| true);
        }
        assert_eq!(sources(&blob), [Some(Source::Registry), None, None]);
        blob.end(1, false);
        blob.assign(|_| true);
        assert_eq!(sources(&blob), [Some(Source::Registry), None]);
    }

    #[test]
    fn a_node_that_reaches_no_others_does_not_try_them_all() {
        let mut blob = wanted_by(1, &Origin::Node("m".to_owned()), &["a", "b", "c", "m"]);
        for next in [node("b"), node("m"), node("c"), Source::Nowhere] {
            blob.fail(1);
            blob.assign(|_| true);
            assert_eq!(sources(&blob), [Some(next)]);
        }
    }

    #[test]
    fn nodes_that_are_down_are_no_source() {
        let origin = Origin::Node("m".to_owned());
        for (up, expected) in [("a", node("a")), ("m", node("m")), ("", Source::Nowhere)] {
            let mut blob = Downloads::new(origin.clone());
            blob.begin("n1", origin.clone(), vec!["a".to_owned(), "m".to_owned()]);
            blob.assign(|id| id == up);
            assert_eq!(sources(&blob), [Some(expected)]);
        }
    }

    #[test]
    fn a_stalled_download_holds_up_others_for_a_limited_time() {
        let mut blob = wanted_by(3, &Origin::Registry, &[]);
        blob.set_overdue(3);
        blob.assign(|_| true);
        let registry = Some(Source::Registry);
        assert_eq!(sources(&blob), [registry.clone(), None, registry]);
    }
}
