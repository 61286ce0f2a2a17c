//! `minictl alert status`.

use std::time::Duration;

use alerts::Store;
use client::acknowledged::Acknowledgement;
use spec::Timestamp;
use spec::duration::rough;

use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

pub(crate) fn status(invocation: &Invocation) -> Outcome {
    let store = Store::new(invocation.client()?);
    let stored = store.load()?.ok_or(alerts::Error::Off)?;
    let tracker = stored.tracker;
    let mut lines = vec![
        ("Name:", stored.name),
        (
            "Webhook:",
            stored
                .webhook
                .map_or("none".to_owned(), |webhook| webhook.to_string()),
        ),
        ("Format:", format!("{:?}", stored.format).to_lowercase()),
        ("After:", rough(Duration::from_millis(stored.after_ms))),
        (
            "Heartbeat:",
            stored
                .heartbeat
                .map_or("none".to_owned(), |heartbeat| heartbeat.to_string()),
        ),
        (
            "Deployments:",
            if stored.announces { "yes" } else { "no" }.to_owned(),
        ),
        ("Undelivered:", tracker.undelivered().to_string()),
    ];
    for (subject, problems) in &tracker.problems {
        for (kind, problem) in problems {
            lines.extend(
                problem
                    .state()
                    .map(|state| ("Problem:", format!("{subject} ({kind}): {state}"))),
            );
        }
    }
    let now = Timestamp::from(jiff::Timestamp::now());
    for Acknowledgement {
        name, kind, until, ..
    } in store.acknowledged()?.0
    {
        let left = rough(until - now);
        lines.push((
            "Silenced:",
            format!("{name} ({kind}): acknowledged for another {left}"),
        ));
    }

    for (name, value) in lines {
        print(&format!("{name:<13}{value}\n"))?;
    }
    stored.error.map_or(Ok(0), |error| Err(Failure::new(error)))
}
