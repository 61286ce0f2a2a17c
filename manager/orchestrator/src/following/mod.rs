//! The rules of deployments that nobody starts by hand: of the commits of a branch, and of the
//! images of a tag.
//!
//! What a branch or a tag refers to is compared with the last *attempt*, never with what runs. So a
//! version whose release has failed is not tried again, and a rollback stays until the next
//! version.

#[cfg(test)]
mod branch_tests;
mod branches;
pub mod builds;
pub mod previews;
mod problems;
#[cfg(test)]
mod tests;

use std::time::Duration;

use model::following::{DeployAttempt, Outage, TagCheck};
use model::image::CLUSTER_PREFIX;
use model::pinning::{repository, tagged};
use model::{Service, ServiceSpec};
use spec::Timestamp;

pub use branches::{
    Check, Progress, References, Work, begin_attempt, due_work, gives_way, inputs_to_skip,
    is_queued, newest_match, next_branch_check, note_attempt, note_references, plan_retry,
    skip_head,
};
pub use problems::{
    author_problem, base_image_notice, branch_problems, left_over, replace_build_error,
    tag_problems,
};

/// The reason that the history shows for the deployment of a tag's newer image.
pub const AUTOMATIC_UPDATE: &str = "automatic update";

/// How often a version is started before it counts as failed. It may be what stops the server.
const MAX_STARTS: u32 = 3;
/// The time between two checks of a tag, for a service without automatic updates.
const TAG_INTERVAL: Duration = Duration::from_hours(6);
/// The longest time after which a failed check is repeated, for a service with automatic updates.
const RETRY_INTERVAL: Duration = Duration::from_mins(10);

/// What becomes of the version that a branch or a tag refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// It was tried before.
    Skip,
    /// It is deployed, after this record was stored.
    Start(DeployAttempt),
    /// It was interrupted too often. This record says so.
    GiveUp(DeployAttempt),
}

/// Decides whether a version is deployed. The `last` attempt must not be running any more.
pub fn next_step(last: Option<&DeployAttempt>, version: &str, now: Timestamp) -> Step {
    let mut attempt = DeployAttempt {
        version: version.to_owned(),
        starts: 1,
        ..DeployAttempt::default()
    };

    match last.filter(|last| last.version == version) {
        None => Step::Start(attempt),
        Some(last) if last.ended_at.is_some() => Step::Skip,
        Some(last) if last.starts < MAX_STARTS => {
            attempt.starts += last.starts;
            Step::Start(attempt)
        }
        Some(last) => Step::GiveUp(DeployAttempt {
            ended_at: Some(now),
            error: Some(format!("it was interrupted {} times", last.starts)),
            ..last.clone()
        }),
    }
}

/// Notes the result of a check. An outage keeps its first error, so that retries write nothing.
pub fn note_check(outage: &mut Option<Outage>, error: Option<&str>, now: Timestamp) {
    match error {
        None => *outage = None,
        Some(error) => {
            outage.get_or_insert_with(|| Outage {
                since: now,
                error: error.to_owned(),
            });
        }
    }
}

/// A service that runs one version of a tag of a registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaggedService {
    /// Its name.
    pub name: String,
    /// The name of its stack; empty if it has none.
    pub application: String,
    /// The name of its image, with the tag.
    pub image: String,
    /// See [`TagCheck::running`].
    pub running: String,
    /// The digest of the index or the manifest that it runs.
    pub digest: String,
    /// The digest of the manifest for its platform, if it has only one platform.
    pub manifest: Option<String>,
    /// Since when it exists.
    pub since: Timestamp,
    /// The time between two automatic updates; `None` if it has not asked for them.
    pub update_interval: Option<Duration>,
    /// Whether `image` is the base on which a followed commit has built the service's own.
    pub is_base: bool,
}

impl TaggedService {
    /// Describes a service of the stack `application`, unless its image has no tag that can move.
    pub fn of(service: &Service, application: &str) -> Option<TaggedService> {
        let container = &service.spec.task.container;
        let base = service.spec.base_image.as_ref();
        let (image, digest) = base.unwrap_or(&container.image).split_once('@')?;
        let has_tag = repository(image) != image && !image.starts_with(CLUSTER_PREFIX);
        // An update would start a service that the operator has stopped.
        let is_idle = service.removing || service.suspension.is_some();
        if !has_tag || is_idle || service.spec.is_one_off() {
            return None;
        }

        Some(TaggedService {
            name: service.spec.name.clone(),
            application: application.to_owned(),
            image: image.to_owned(),
            running: digest.to_owned(),
            digest: digest.to_owned(),
            manifest: None,
            since: service.meta.created_at,
            update_interval: container
                .update_interval()
                .filter(|_| !application.is_empty() && base.is_none()),
            is_base: base.is_some(),
        })
    }

    /// Whether the periodic check of its tag is due.
    pub fn is_due(&self, known: Option<&TagCheck>, now: Timestamp) -> bool {
        let last_check = known.and_then(|known| known.checked_at);
        let Some(mut interval) = self.update_interval else {
            return !last_check
                .unwrap_or(self.since)
                .is_within(TAG_INTERVAL, now);
        };

        if known.is_some_and(|known| known.outage.is_some()) {
            interval = interval.min(RETRY_INTERVAL);
        }
        last_check.is_none_or(|last| !last.is_within(interval, now))
    }
}

/// Whether a service gets its new image together with the `updated` one, although it has not asked
/// for updates. That is a migration with the same image, so that new code meets no old schema.
pub fn is_updated_with(
    service: &ServiceSpec,
    updated: &ServiceSpec,
    application: &[&ServiceSpec],
) -> bool {
    let tag = |spec: &ServiceSpec| {
        let image = &spec.task.container.image;
        tagged(image.split_once('@').map_or(image, |(name, _)| name))
    };
    tag(service) == tag(updated) && crate::release::is_awaited(service, application)
}
