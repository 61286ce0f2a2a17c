//! Keeps the images that tasks need to start on this node's replicas. At a failover, the registry
//! may be lost too.

use std::sync::Arc;
use std::time::Duration;

use model::ContainerSpec;
use spec::mode::PullPolicy;
use tokio::time::sleep;

use super::state::Volumes;
use crate::distribution::lock;
use crate::failure::Failure;
use crate::turns::Party;

/// How often to look whether an image is still here, and to repeat a pull that has failed.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);

impl Volumes {
    /// Pulls an image whenever it is missing, until its order is gone.
    pub(super) async fn keep_image(self: Arc<Self>, volume_id: String, image: String) {
        loop {
            // The credentials may have changed since the last attempt.
            let orders = self.current_orders();
            let mut standby = orders.standby.iter();
            let Some(order) = standby
                .find(|order| order.volume_id == volume_id && order.container.image == image)
            else {
                return;
            };
            let party = Party::VolumeJob(volume_id.clone());
            let pulled = self.pull_if_missing(&party, &order.container).await;
            let key = (volume_id.clone(), image.clone());
            match pulled {
                Ok(()) => lock(&self.news).image_errors.remove(&key),
                Err(failure) => lock(&self.news)
                    .image_errors
                    .insert(key, failure.to_string()),
            };
            self.changed.notify_one();
            sleep(CHECK_INTERVAL).await;
        }
    }

    async fn pull_if_missing(
        &self,
        party: &Party,
        container: &ContainerSpec,
    ) -> Result<(), Failure> {
        let policy = match container.pull_policy().map_err(engine::Error::from)? {
            PullPolicy::Never => PullPolicy::Never,
            PullPolicy::Missing | PullPolicy::Always => PullPolicy::Missing,
        };
        self.pulls.pull(party, container, policy).await
    }
}
