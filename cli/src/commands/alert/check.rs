//! `minictl alert check`.

use std::time::Duration;

use diagnosis::Subject;
use jiff::Timestamp;

use super::delivery::send_queue;
use super::message::Message;
use super::store::{Document, Store};
use crate::arguments::alert::CheckArgs;
use crate::commands::why::Report;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

pub(crate) fn check(args: &CheckArgs, invocation: &Invocation) -> Outcome {
    if args.cluster {
        check_with(Store::Cluster(Box::new(invocation.client()?)), invocation)?;
    } else {
        check_host(invocation)?;
    }
    Ok(0)
}

/// Sends the alerts that are due for this host.
pub(crate) fn check_host(invocation: &Invocation) -> Result<(), Failure> {
    check_with(Store::of_host(invocation)?, invocation)
}

fn check_with(store: Store, invocation: &Invocation) -> Result<(), Failure> {
    let list = store.problems(invocation)?;
    let acknowledged = store.acknowledged()?;
    let explain = |subject: &Subject| Report::of(subject.clone(), &list).to_string();
    let now = Timestamp::now().into();
    let document = store.record(|document| {
        // One that was reported already stays, or the webhook would hear that it is resolved.
        let mut tracked = list.clone();
        tracked.retain(|problem| {
            acknowledged.until(problem).is_none() || document.tracker.is_firing(problem)
        });

        document.tracker.observe(
            &tracked,
            Duration::from_millis(document.after_ms),
            now,
            explain,
        )
    })?;
    deliver(&store, &document)
}

/// Sends the queued notices and then the heartbeat, and records the result. There is no heartbeat
/// while the webhook fails, so that its receiver notices that too.
pub(super) fn deliver(store: &Store, document: &Document) -> Result<(), Failure> {
    let Document { name, tracker, .. } = document;
    let (receipt, failure) = send_queue(tracker, |notices, omitted| {
        let message = Message::of(notices, omitted, name, document.format);
        document.webhook.request(Some(message))
    });
    if !receipt.accepted.is_empty() {
        store.record(|document| document.tracker.acknowledge(&receipt))?;
    }
    let mut error = failure.map(|reason| ("alerts are", reason));
    if error.is_none()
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
    error.map_or(Ok(()), |error| Err(Failure::new(error)))
}
