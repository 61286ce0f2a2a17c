//! Tells the webhook of a deployment.

use model::following::DeployAttempt;

use crate::error::Error;
use crate::store::Store;
use crate::tracker::{Notice, Status};

/// Queues the result of a commit for the next check, if the settings ask for that. `sites` are the
/// addresses that the application serves.
pub fn announce(
    store: &Store,
    application: &str,
    attempt: &DeployAttempt,
    sites: &[String],
) -> Result<(), Error> {
    // Of the tries of one commit, only the first failure and the success are news.
    if attempt.failures > 1 || !store.load()?.is_some_and(|document| document.announces) {
        return Ok(());
    }

    let mut lines = vec![format!(
        "commit {:.7}: {}",
        attempt.version, attempt.subject
    )];
    lines.extend(attempt.error.clone());
    lines.extend_from_slice(sites);
    let notice = Notice {
        status: match attempt.error {
            None => Status::Deployed,
            Some(_) => Status::Failed,
        },
        subject: application.to_owned(),
        text: lines.join("\n"),
        ..Notice::default()
    };

    let now = jiff::Timestamp::now().into();
    store.record(|document| {
        document.tracker.push(notice.clone(), now);
    })?;
    Ok(())
}
