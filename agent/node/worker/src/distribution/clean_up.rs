//! Removes old logs of tasks, unused images and the build cache, within the cluster's
//! [`DiskRetention`]. Without an answer from the leader, nothing is removed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use api::v1::{ImageNames, ImageUses, WaitForRetentionRequest};
use engine::{Engine, TaskImage};
use model::DiskRetention;
use sys::error::chain;
use tokio::time::timeout;
use tonic::Status;

use super::state::{Distribution, store_failed};

/// The pause after the leader has not answered.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// How long the leader may take to say which images are needed.
const PATIENCE: Duration = Duration::from_secs(10);
/// How often the build cache is measured while there is enough space. It may have many files.
const CACHE_INTERVAL: Duration = Duration::from_secs(3600);

impl Distribution {
    /// Cleans up each minute, and when the limits change. Also looks after the forwarders of logs.
    /// Never returns.
    pub async fn keep_disk_clean(self: Arc<Self>) {
        let mut link = self.link.subscribe();
        let (mut known, mut cache_due) = (None, Instant::now());
        let mut reported = BTreeSet::new();
        loop {
            link.mark_unchanged();
            let request = WaitForRetentionRequest { known };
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
                    let failures = self.clean_up(limits, with_cache).await.into_iter();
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
                    .revive_log_forwarders()
                    .and_then(|()| engine.log_problems())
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
            let logs =
                engine.trim_archived_logs(Duration::from_secs(limits.log_age_s), limits.log_bytes);
            let cache = trim_build_cache(engine, limits, with_cache);
            let failures = logs.err().map(|it| chain(&it)).into_iter();
            Ok(Vec::from_iter(
                failures.chain(cache.err().map(|it| chain(&it))),
            ))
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
            .blocking(Engine::unused_task_images)
            .await
            .map_err(store_failed)?;
        if unused.is_empty() {
            return Ok(());
        }
        let names = unused.iter().flat_map(|it| it.names.clone()).collect();
        let mut leader = self.link()?.leader;
        let reply = timeout(PATIENCE, leader.find_image_uses(ImageNames { names })).await;
        let uses = reply
            .map_err(|_| Status::deadline_exceeded("the leader does not answer"))??
            .into_inner();
        let remove = move |engine: &Engine| {
            for (removal, image) in plan(&unused, &uses, oldest(limits)) {
                let is_due = removal == Removal::Expired || missing_space(engine, limits)? > 0;
                if is_due && engine.remove_task_image(image)? {
                    tracing::info!(id = %image.id, names = ?image.names, "removed an unused image");
                }
            }
            Ok(())
        };
        self.blocking(remove).await.map_err(store_failed)
    }
}

/// Why an image may be removed, in the order of removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Removal {
    /// It was not used for too long.
    Expired,
    /// Only if space is short.
    ForSpace,
    /// Only if space is still short, because an older deployment names it.
    LastResort,
}

/// The images that may be removed, in order. Those last used before `oldest` have expired.
fn plan<'a>(
    unused: &'a [TaskImage],
    uses: &ImageUses,
    oldest: SystemTime,
) -> Vec<(Removal, &'a TaskImage)> {
    let mut plan = Vec::new();
    for image in unused {
        let is_in = |names: &[String]| image.names.iter().any(|name| names.contains(name));
        let removal = match (is_in(&uses.needed), is_in(&uses.in_history)) {
            (true, _) => continue,
            (_, true) => Removal::LastResort,
            _ if image.last_used < oldest => Removal::Expired,
            _ => Removal::ForSpace,
        };
        plan.push((removal, image));
    }
    plan.sort_by_key(|(removal, image)| (*removal, image.last_used));
    plan
}

fn trim_build_cache(
    engine: &Engine,
    limits: DiskRetention,
    is_due: bool,
) -> Result<(), builder::Error> {
    let mut missing = missing_space(engine, limits)?;
    if missing == 0 && !is_due {
        return Ok(());
    }
    let mut until = None;
    let oldest_first = builder::cache_usage(engine)?.into_iter().rev();
    for item in oldest_first.filter(|item| item.used_by.is_empty()) {
        if missing > 0 || item.last_used < oldest(limits) {
            missing = missing.saturating_sub(item.size);
            until = Some(item.last_used);
        }
    }
    if until.is_some() {
        let spec = builder::PruneSpec {
            until,
            ..builder::PruneSpec::default()
        };
        let bytes = builder::prune(engine, &spec)?.space;
        tracing::info!(bytes, "removed unused build cache");
    }
    Ok(())
}

/// The time before which a last use is too long ago.
fn oldest(limits: DiskRetention) -> SystemTime {
    let age = Duration::from_secs(limits.image_age_s);
    SystemTime::now()
        .checked_sub(age)
        .unwrap_or(SystemTime::UNIX_EPOCH)
}

/// The bytes that have to be freed.
fn missing_space(engine: &Engine, limits: DiskRetention) -> engine::Result<u64> {
    Ok(limits
        .min_free_bytes
        .saturating_sub(engine.store()?.free_space()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn images_for_rollbacks_stay_or_go_last() {
        let at = |second| SystemTime::UNIX_EPOCH + Duration::from_secs(second);
        let unused = [
            ("previous", 1),
            ("history", 2),
            ("newest", 9),
            ("new", 8),
            ("old", 3),
        ];
        let unused = unused.map(|(name, second)| TaskImage {
            id: engine::Digest::of(name.as_bytes()),
            names: vec![name.to_owned()],
            last_used: at(second),
        });
        let uses = ImageUses {
            needed: vec!["previous".into()],
            in_history: vec!["previous".into(), "history".into()],
        };
        let planned = plan(&unused, &uses, at(5)).into_iter();
        let planned = Vec::from_iter(planned.map(|(why, it)| format!("{} {why:?}", it.names[0])));
        assert_eq!(
            planned,
            [
                "old Expired",
                "new ForSpace",
                "newest ForSpace",
                "history LastResort"
            ]
        );
    }
}
