//! The tables of a subject's requests. They have no addresses of clients. Pure.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use telemetry::requests::{RequestQuery, Statuses};
use telemetry::{Reply, text};

use super::trends::warnings;
use crate::listing::Table;
use crate::text::printable;

const MAX_PATHS: usize = 8;
const MAX_REQUESTS: usize = 50;

/// The requests that a viewer wants listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RequestFilter {
    /// All requests.
    All,
    /// Those with a status of 500 or above.
    Failed,
    /// Those with a latency of at least 250 ms.
    Slow,
}

/// The requests of a subject in a period.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct RequestTables {
    /// The most failing and the slowest paths, whatever the filter is.
    pub paths: Table,
    /// The newest requests that pass the filter.
    pub newest: Table,
}

impl RequestFilter {
    /// Makes a query list the newest requests that pass.
    pub(super) fn apply(self, query: &mut RequestQuery) {
        query.limit = MAX_REQUESTS;
        match self {
            RequestFilter::All => {}
            RequestFilter::Failed => query.statuses = vec![Statuses(500..=599)],
            RequestFilter::Slow => query.slower_than = Some(Duration::from_millis(250)),
        }
    }
}

pub(super) fn paths(reply: &Reply) -> Table {
    let rows = reply
        .groups()
        .into_iter()
        .take(MAX_PATHS)
        .map(|(group, traffic)| {
            vec![
                printable(&group.value),
                traffic.requests().to_string(),
                traffic
                    .failed_share()
                    .map(text::percent)
                    .unwrap_or_default(),
                traffic.p50().map(text::latency).unwrap_or_default(),
                traffic.p99().map(text::latency).unwrap_or_default(),
            ]
        });
    Table {
        columns: vec!["Path", "Requests", "Errors", "p50", "p99"],
        rows: rows.collect(),
        note: warnings(reply).join("; "),
    }
}

pub(super) fn newest(reply: &Reply) -> Table {
    let rows = reply
        .requests()
        .into_iter()
        .rev()
        .take(MAX_REQUESTS)
        .map(|(_, request)| {
            vec![
                request.time.as_millisecond().to_string(),
                request.status.to_string(),
                text::latency(request.latency()),
                printable(&format!("{} {}", request.method, request.path)),
                printable(request.task_name.as_deref().unwrap_or_default()),
                printable(request.version.as_deref().unwrap_or_default()),
            ]
        });
    Table {
        columns: vec!["Time", "Status", "Latency", "Request", "Task", "Version"],
        rows: rows.collect(),
        note: warnings(reply).join("; "),
    }
}
