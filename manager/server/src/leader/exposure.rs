//! Records which keys of the cluster stacks or workers may know: see [`orchestrator::exposure`].

use std::time::Duration;

use model::Cluster;
use orchestrator::exposure;
use store::{Change, View};

use crate::manager::Manager;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Searches the state when this manager begins to lead, and after each change of the object that
/// has the keys or of the keys of volumes. Other changes are checked before they are made.
pub(super) async fn record(manager: Manager) {
    let mut searched = None;
    loop {
        let view = manager.replica().view();
        let version = view.cluster().map(|cluster| cluster.meta.version);
        let now = Some((version, exposure::volume_key_digests(&view)));
        drop(view);

        if now != searched && manager.change("", |view| Ok(changes(view))).await.is_ok() {
            searched = now;
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

fn changes(view: &View) -> Vec<Change> {
    let changed = view.cluster().and_then(|known| {
        let mut cluster = Cluster::clone(known);
        exposure::update(view, &mut cluster);
        (cluster != **known).then(|| Change::update(cluster))
    });
    changed.into_iter().collect()
}
