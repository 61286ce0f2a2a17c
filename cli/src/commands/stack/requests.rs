//! How many HTTP requests have failed during a deployment.

use api::v1::{CountRequestsReply, CountRequestsRequest};
use client::Client;

use crate::failure::{Failure, print};

/// The counters of a stack now; `None` if the managers can't tell, which holds up no deployment.
pub(super) fn count(client: &Client, stack: &str) -> Option<CountRequestsReply> {
    let request = CountRequestsRequest {
        stack: stack.to_owned(),
    };
    client.count_requests(request).ok()
}

/// Prints how many requests have failed since `before`, if there were any requests.
pub(super) fn report(
    client: &Client,
    stack: &str,
    before: &CountRequestsReply,
) -> Result<(), Failure> {
    if let Some(sentence) = count(client, stack).and_then(|after| between(before, &after)) {
        print(&format!("{sentence}\n"))?;
    }
    Ok(())
}

/// All requests between two counts, those that have failed, and whether a new leader has begun
/// again.
fn difference(before: &CountRequestsReply, after: &CountRequestsReply) -> (u64, u64, bool) {
    let mut total = 0;
    let mut failed = 0;
    let mut is_reset = false;
    for (id, now) in &after.services {
        let mut then = before.services.get(id).copied();
        is_reset |= then
            .take_if(|earlier| earlier.since_ms != now.since_ms)
            .is_some();
        total += now.total.saturating_sub(then.unwrap_or_default().total);
        failed += now.failed.saturating_sub(then.unwrap_or_default().failed);
    }
    (total, failed, is_reset)
}

/// A sentence about the requests between two counts; `None` if there were none.
fn between(before: &CountRequestsReply, after: &CountRequestsReply) -> Option<String> {
    let (total, failed, is_reset) = difference(before, after);
    let mut gap = if is_reset {
        " since the leader has changed"
    } else {
        ""
    }
    .to_owned();
    if after.waiting > 0 {
        gap += &format!(", and {} still wait for a task", after.waiting);
    }
    if !after.silent_nodes.is_empty() {
        gap += &format!(" (no numbers from {})", after.silent_nodes.join(", "));
    }
    (total > 0).then(|| {
        format!(
            "{} of {} requests failed{gap}",
            grouped(failed),
            grouped(total)
        )
    })
}

fn grouped(number: u64) -> String {
    match number / 1000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", grouped(thousands), number % 1000),
    }
}

#[cfg(test)]
mod tests {
    use api::v1::RequestCount;

    use super::*;

    #[test]
    fn a_count_with_gaps_says_so() {
        let count = |total, failed, since_ms| CountRequestsReply {
            services: [(
                "web".into(),
                RequestCount {
                    total,
                    failed,
                    since_ms,
                },
            )]
            .into(),
            ..Default::default()
        };
        let before = count(100, 7, 1);
        assert_eq!(between(&before, &before), None);
        assert_eq!(
            between(&before, &count(48_111, 7, 1)).unwrap(),
            "0 of 48,011 requests failed"
        );
        let after = CountRequestsReply {
            silent_nodes: vec!["n2".into()],
            ..count(50, 1, 2)
        };
        assert_eq!(
            between(&before, &after).unwrap(),
            "1 of 50 requests failed since the leader has changed (no numbers from n2)"
        );
    }
}
