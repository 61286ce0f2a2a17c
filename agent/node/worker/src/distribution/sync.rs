//! Reports this node's images of the cluster to the leader, and fetches and removes images as it
//! says.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::v1::{SyncImagesReply, SyncImagesRequest};
use tokio::time::sleep;
use tonic::Status;

use super::state::{Distribution, store_failed};
use crate::turns::Party;

/// How often the images are listed although nothing has happened, because a person may have removed
/// one.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);
/// The pause after something has failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The reason why each image could not be fetched or removed, by image.
type Failures = BTreeMap<String, String>;

impl Distribution {
    /// Keeps the images that the leader wants on this node, and no others of the cluster. Never
    /// returns.
    pub async fn keep_in_sync(self: Arc<Self>) {
        let mut link = self.link.subscribe();
        let mut failures = Failures::new();
        loop {
            link.mark_unchanged();
            let interval = if failures.is_empty() {
                REPORT_INTERVAL
            } else {
                RETRY_INTERVAL
            };
            let reply = tokio::select! {
                reply = self.report(&failures) => reply,
                () = self.changed.notified() => continue,
                _ = link.changed() => continue,
                () = sleep(interval) => {
                    failures.clear();
                    continue;
                }
            };
            match reply {
                Ok((uses, work)) => self.carry_out(uses, work, &mut failures).await,
                Err(status) => {
                    tracing::debug!(error = status.message(), "can't report images");
                    // A new session ends the pause.
                    let _ = tokio::time::timeout(RETRY_INTERVAL, link.changed()).await;
                }
            }
        }
    }

    /// Waits until the leader has work for this node. Returns it with the count of uses at the time
    /// of the report.
    async fn report(&self, failures: &Failures) -> Result<(u64, SyncImagesReply), Status> {
        let mut leader = self.link()?.leader;
        let (uses, manifests) = {
            let uses = self.uses.lock().await;
            let manifests = self.blocking(|engine| engine.images().of_cluster()).await;
            (*uses, manifests.map_err(store_failed)?)
        };
        let request = SyncImagesRequest {
            manifests: manifests.into_iter().collect(),
            failures: failures.clone().into_iter().collect(),
        };
        Ok((uses, leader.sync_images(request).await?.into_inner()))
    }

    /// Fetches before it removes, because the new image may share layers with an old one.
    async fn carry_out(&self, uses: u64, work: SyncImagesReply, failures: &mut Failures) {
        if let Some(image) = work.fetch {
            if let Err(failure) = self.fetch(&Party::Node, &image).await {
                tracing::warn!(%failure, "can't fetch an image of the cluster");
                failures.insert(image.id, failure.to_string());
            }
            return;
        }
        let current_uses = self.uses.lock().await;
        if *current_uses != uses {
            return;
        }
        for image in work.remove {
            let name = image.clone();
            let removed = self.blocking(move |engine| engine.images().remove(&name, true));
            if let Err(failure) = removed.await {
                tracing::warn!(%failure, "can't remove an image of the cluster");
                failures.insert(image, failure.to_string());
            }
        }
    }
}
