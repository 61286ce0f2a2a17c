//! Removes old logs of tasks, unused images and the build cache, within the cluster's
//! [`DiskRetention`]. Without an answer from the leader, nothing is removed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::v1::{ImageNames, WaitForRetentionRequest};
use engine::{Engine, ImageUses};
use model::DiskRetention;
use model::volume::StoredAttempt;
use sys::error::chain;
use tokio::time::timeout;
use tonic::Status;

use super::state::{Distribution, store_failed};

/// The pause after the leader has not answered.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// How long the leader may take to say which images are needed.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How often the build cache is measured while there is enough space. It may have many files.
const CACHE_INTERVAL: Duration = Duration::from_secs(3600);

impl Distribution {
    /// Cleans up each minute, and when the limits change. Also looks after the forwarders of logs.
    /// Never returns.
    pub async fn keep_disk_clean(self: Arc<Self>) {
        let mut link = self.link.subscribe();
        let mut known = None;
        let mut cache_due = Instant::now();
        let mut reported = BTreeSet::new();
        let mut last_clean_up = None;

        loop {
            link.mark_unchanged();
            let request = WaitForRetentionRequest {
                known,
                last_clean_up: last_clean_up.clone(),
            };
            let reply = tokio::select! {
                reply = async { self.link()?.leader.wait_for_retention(request).await } => reply,
                _ = link.changed() => continue,
            };

            let mut problems = BTreeSet::new();
            match reply.map(tonic::Response::into_inner) {
                Ok(limits) => {
                    let with_cache =
                        known.replace(limits) != Some(limits) || cache_due <= Instant::now();
                    if with_cache {
                        cache_due = Instant::now() + CACHE_INTERVAL;
                    }
                    let failures = self.clean_up(limits, with_cache).await;
                    last_clean_up = Some(StoredAttempt {
                        ended_at: jiff::Timestamp::now().into(),
                        error: failures.first().cloned(),
                    });
                    let failures = failures.iter();
                    problems.extend(failures.map(|why| format!("can't clean up the disk: {why}")));
                }
                Err(status) => {
                    tracing::debug!(
                        error = status.message(),
                        "can't get the limits for the disk"
                    );
                    // A new session ends the pause.
                    let _ = timeout(RETRY_INTERVAL, link.changed()).await;
                }
            }

            let forwarders = self.blocking(|engine| {
                engine
                    .logs()
                    .revive_forwarders()
                    .and_then(|()| engine.logs().problems())
                    .map(|found| found.iter().map(ToString::to_string).collect())
            });
            problems.extend(
                forwarders
                    .await
                    .unwrap_or_else(|failure| vec![failure.to_string()]),
            );

            for problem in problems.difference(&reported) {
                tracing::warn!("{problem}");
            }
            reported = problems;
        }
    }

    /// Returns the failures. One part that fails does not keep the others from making room.
    async fn clean_up(&self, limits: DiskRetention, with_cache: bool) -> Vec<String> {
        let local = self.blocking(move |engine| {
            let logs = engine
                .logs()
                .trim_archive(Duration::from_secs(limits.log_age_s), limits.log_bytes);
            let cache = builder::trim_cache(engine, limits.cache_limits(), with_cache);
            if let Ok(bytes @ 1..) = cache {
                tracing::info!(bytes, "removed unused build cache");
            }
            let failures = logs.err().map(|error| chain(&error)).into_iter();
            Ok(failures
                .chain(cache.err().map(|error| chain(&error)))
                .collect::<Vec<_>>())
        });
        let mut failures = local
            .await
            .unwrap_or_else(|failure| vec![failure.to_string()]);

        let images = self.remove_images(limits).await;
        failures.extend(images.err().map(|status| status.message().to_owned()));
        failures
    }

    async fn remove_images(&self, limits: DiskRetention) -> Result<(), Status> {
        // Listed first: a task that is created after the answer changes its image's last use.
        let unused = self
            .blocking(|engine| engine.images().unused_task_images())
            .await
            .map_err(store_failed)?;
        if unused.is_empty() {
            return Ok(());
        }

        let names = unused
            .iter()
            .flat_map(|image| image.names.clone())
            .collect();
        let mut leader = self.link()?.leader;
        let reply = timeout(
            RESPONSE_TIMEOUT,
            leader.find_image_uses(ImageNames { names }),
        )
        .await;
        let uses = reply
            .map_err(|_| Status::deadline_exceeded("the leader does not answer"))??
            .into_inner();
        let uses = ImageUses {
            needed: uses.needed,
            in_history: uses.in_history,
        };

        let remove = move |engine: &Engine| {
            for image in engine
                .images()
                .remove_old(&unused, &uses, limits.cache_limits())?
            {
                tracing::info!(id = %image.id, names = ?image.names, "removed an unused image");
            }
            Ok(())
        };
        self.blocking(remove).await.map_err(store_failed)
    }
}
