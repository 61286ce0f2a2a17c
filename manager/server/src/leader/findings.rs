//! Examines the history of the nodes, for the list of problems.

use std::time::Duration;

use jiff::Timestamp;
use telemetry::findings::{self, Findings};

use crate::manager::Manager;
use crate::node_requests::history::ask_nodes;

/// How long a node may take. `why` and `doctor` wait for it.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Makes new findings whenever they are wanted, for as long as this manager leads.
pub(super) async fn make_when_wanted(manager: Manager) {
    let cache = manager.dispatcher().findings();
    loop {
        cache.wanted().await;
        let now = Timestamp::now();
        let view = manager.replica().view();
        let reply = ask_nodes(&manager, &view, &findings::query(now), TIMEOUT).await;
        let examined = api::simulation::spawn_blocking(move || Findings::of(&reply, now));
        let mut findings = match examined.await {
            Ok(findings) => findings,
            Err(error) => {
                tracing::warn!(%error, "the history can't be examined");
                continue;
            }
        };

        for finding in findings.of_services.values_mut().flatten() {
            if let Some(query) = finding.visitors_query() {
                finding.check_visitors(&ask_nodes(&manager, &view, &query, TIMEOUT).await);
            }
        }
        cache.set(findings);
    }
}
