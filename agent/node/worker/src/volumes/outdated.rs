//! Keeps a volume that is older than one of its copies from being used or copied.
//!
//! The leader stops the tasks of such a volume when it has this node's report. The checks here
//! cover the time until then.

use std::time::Duration;

use engine::Engine;
use tokio::time::timeout;

use super::state::{Volumes, local};
use crate::failure::Failure;

/// How long a task waits for the first orders, which the leader sends together with its tasks.
const FIRST_ORDERS_TIMEOUT: Duration = Duration::from_secs(30);

impl Volumes {
    /// Fails if a container mounts an outdated volume. A node that has not reached the managers
    /// since its daemon started can't know that.
    pub(crate) async fn require_current_mounts(&self, container: &str) -> Result<(), Failure> {
        let mut orders = self.orders.subscribe();
        if self.link().is_ok() {
            let first = timeout(FIRST_ORDERS_TIMEOUT, orders.wait_for(Option::is_some));
            // If the managers are lost again, the node goes on as it does without them.
            let _ = first.await.map(drop);
        }

        let container = container.to_owned();
        self.check(move |engine, volume| engine.copies().is_used_by(volume, &container))
            .await
    }

    /// Fails if one of these volumes is outdated.
    pub(super) async fn require_current(&self, volumes: &[model::Volume]) -> Result<(), Failure> {
        let ids: Vec<String> = volumes.iter().map(|volume| volume.id.clone()).collect();
        self.check(move |_, volume| Ok(ids.contains(&volume.id())))
            .await
    }

    /// Fails if a volume that `matters` is outdated.
    async fn check(
        &self,
        matters: impl Fn(&Engine, &engine::Volume) -> engine::Result<bool> + Send + 'static,
    ) -> Result<(), Failure> {
        let orders = self.current_orders();
        if orders.expected.is_empty() {
            return Ok(());
        }

        self.blocking(move |engine| {
            for expected in &orders.expected {
                let volume = local(&expected.volume);
                if matters(engine, &volume)?
                    && let Some(info) = engine.copies().live_info(&volume)?
                    && !expected.missing(&info.lineage, info.live_generation).is_empty()
                {
                    return Err(engine::Error::Refused(format!(
                        "volume {} has gone back in time; `minictl doctor` on a manager says how to go on",
                        volume.name
                    )));
                }
            }
            Ok(())
        })
        .await
    }
}
