//! Checks for alerts that are due, and sends them.

use std::time::{Duration, Instant};

use console::print_stderr;
use diagnosis::{Problem, Subject};
use jiff::Timestamp;

use crate::delivery::send_queue;
use crate::error::Error;
use crate::message::Message;
use crate::store::{Document, Store};
use crate::tracker::Notice;
use crate::webhook::SecretUrl;

/// How long the leader may take to send a test message.
const TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Sends the alerts that are due for a list of problems. `explain` returns the text of `why`.
///
/// # Errors
/// After [`Error::Undelivered`], the notices stay queued for the next check.
pub fn check(
    store: &Store,
    list: &[Problem],
    explain: &dyn Fn(&Subject) -> String,
) -> Result<(), Error> {
    let acknowledged = store.acknowledged()?;
    let now = Timestamp::now().into();
    let document = store.record(|document| {
        // One that was reported already stays, or the webhook would hear that it is resolved.
        let mut tracked = list.to_vec();
        tracked.retain(|problem| {
            acknowledged.until(problem).is_none() || document.tracker.is_firing(problem)
        });

        document.tracker.observe(
            &tracked,
            Duration::from_millis(document.after_ms),
            now,
            explain,
        );
        if document.webhook.is_none() {
            document.tracker.queue.clear();
        }
    })?;
    deliver(store, &document)
}

/// Sends the queued notices and then the heartbeat, and records the result. There is no heartbeat
/// while the webhook fails, so that its receiver notices that too. Without a webhook, a missing
/// heartbeat is also the only way to report a problem.
fn deliver(store: &Store, document: &Document) -> Result<(), Error> {
    let Document { name, tracker, .. } = document;
    let mut error = None;
    if let Some(webhook) = &document.webhook {
        let (receipt, failure) = send_queue(tracker, |notices, omitted| {
            let message = Message::of(notices, omitted, name, document.format);
            webhook.request(Some(message))
        });
        if !receipt.accepted.is_empty() {
            store.record(|document| document.tracker.acknowledge(&receipt))?;
        }
        error = failure.map(|reason| ("alerts are", reason));
    }

    let has_untold_problem = document.webhook.is_none() && tracker.has_firing();
    if error.is_none()
        && !has_untold_problem
        && let Some(url) = &document.heartbeat
    {
        error = url
            .request(None)
            .err()
            .map(|reason| ("the heartbeat is", reason));
    }
    let error = error.map(|(what, reason)| {
        format!("{what} not delivered: {reason}; repair the receiver, or change its URL with `minictl alert set`")
    });
    store.record(|document| document.error.clone_from(&error))?;
    error.map_or(Ok(()), |error| Err(Error::Undelivered(error)))
}

/// Sends a test message, and returns the webhook that has accepted it.
pub fn send_test(store: &Store) -> Result<SecretUrl, Error> {
    let document = store.load()?.ok_or(Error::Off)?;
    let webhook = document.webhook.ok_or(Error::NoWebhook)?;

    let mut id = 0;
    store.record(|document| {
        id = document
            .tracker
            .push(Notice::default(), Timestamp::now().into());
        document.error = None;
    })?;
    wait_for_leader(store, id)?;
    Ok(webhook)
}

fn wait_for_leader(store: &Store, id: i64) -> Result<(), Error> {
    print_stderr("Waiting for the leader's next check\n");
    let began = Instant::now();
    while began.elapsed() < TIMEOUT {
        std::thread::sleep(POLL_INTERVAL);
        let document = store.load()?.ok_or(Error::Off)?;
        if let Some(error) = document.error {
            return Err(Error::Undelivered(error));
        }
        if document.tracker.queue.iter().all(|notice| notice.id != id) {
            return Ok(());
        }
    }
    Err(Error::TestNotSent)
}
