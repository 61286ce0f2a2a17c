//! The query that all nodes answer with their volumes and paths.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use api::v1::StorageQuery;
use orchestrator::data;
use store::View;
use tokio::sync::watch;

/// How long the query keeps a path of a request, until the request's service is stored.
const KEEP_REQUESTED: Duration = Duration::from_secs(60);

/// The current query.
#[derive(Default)]
pub(crate) struct StorageQueries {
    current: watch::Sender<StorageQuery>,
    /// The paths of recent requests, with their times.
    requested: Mutex<BTreeMap<String, Instant>>,
}

impl StorageQueries {
    /// The query, now and whenever it changes.
    pub(super) fn subscribe(&self) -> watch::Receiver<StorageQuery> {
        self.current.subscribe()
    }

    /// Keeps the paths of the query in step with the services.
    pub(crate) fn update(&self, view: &View) {
        self.publish(view, None);
    }

    /// Asks all nodes again, also for these paths. Returns the number of the new query.
    pub(crate) fn ask(&self, view: &View, paths: Vec<String>) -> u64 {
        self.publish(view, Some(paths))
    }

    fn publish(&self, view: &View, request: Option<Vec<String>>) -> u64 {
        let mut paths = data::mounted_paths(view);
        let is_request = request.is_some();
        let mut requested = self
            .requested
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        requested.retain(|_, at| at.elapsed() < KEEP_REQUESTED);
        requested.extend(
            request
                .into_iter()
                .flatten()
                .map(|request| (request, Instant::now())),
        );
        paths.extend(requested.keys().cloned());
        self.current.send_if_modified(|query| {
            let is_new = is_request || query.paths.iter().ne(&paths);
            query.number += u64::from(is_new);
            query.paths = Vec::from_iter(paths);
            is_new
        });
        self.current.borrow().number
    }
}
