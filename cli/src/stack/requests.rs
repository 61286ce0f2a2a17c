//! How many HTTP requests have failed during a deployment.

use std::thread::sleep;
use std::time::{Duration, Instant};

use api::v1::{CountRequestsReply, CountRequestsRequest};

use crate::failure::{Outcome, print, print_error};
use crate::remote::Client;

/// The time between two counts after a deployment.
const INTERVAL: Duration = Duration::from_secs(2);
/// How long its new tasks may keep requests waiting.
const PATIENCE: Duration = Duration::from_secs(60);
/// Fewer failures prove nothing.
const MIN_FAILED: u64 = 3;

/// The counters of a stack now; `None` if the managers can't tell, which holds up no deployment.
pub(super) fn count(client: &Client, stack: &str) -> Option<CountRequestsReply> {
    let request = CountRequestsRequest {
        stack: stack.to_owned(),
    };
    client
        .call(request, |channel, request| async move {
            api::control(channel).count_requests(request).await
        })
        .ok()
}

/// Prints the requests since `before`, and returns the exit code of a deployment that has ended
/// with `code`. Tasks that run are no success if their site doesn't answer, as with a wrong port.
pub(super) fn report(
    client: &Client,
    stack: &str,
    before: &CountRequestsReply,
    mut code: i32,
) -> Outcome {
    let Some(mut last) = count(client, stack) else {
        return Ok(code);
    };
    // A change that replaces no task can be over before the next request comes.
    let is_visited = last.services.values().any(|it| it.total > 0);
    let (began, mut is_doubtful) = (Instant::now(), last.waiting > 0 || is_visited);
    let mut failures = 0;
    while code == 0 && is_doubtful {
        sleep(INTERVAL);
        let Some(now) = count(client, stack) else {
            break;
        };
        let (total, failed, _) = difference(&last, &now);
        // A request that is still connecting to its first task is in neither count.
        let has_stalled =
            total == 0 && difference(before, &now).0 > 0 && began.elapsed() < 2 * INTERVAL;
        let is_failing = failed > total / 2;
        failures = if is_failing || total == 0 {
            failures + failed
        } else {
            0
        };
        is_doubtful = now.waiting > 0 || has_stalled || is_failing;
        if failures >= MIN_FAILED || (is_doubtful && began.elapsed() > PATIENCE) {
            print_error(&format!(
                "its tasks run, but requests to stack {stack} keep failing; check its ports and HTTP rules, or use `minictl stack rollback {stack}`"
            ));
            code = 1;
        }
        last = now;
    }
    between(before, &last).map_or(Ok(()), |sentence| print(&format!("{sentence}\n")))?;
    Ok(code)
}

/// All requests between two counts, those that have failed, and whether a new leader has begun
/// again.
fn difference(before: &CountRequestsReply, after: &CountRequestsReply) -> (u64, u64, bool) {
    let (mut total, mut failed, mut is_reset) = (0, 0, false);
    for (id, now) in &after.services {
        let mut then = before.services.get(id).copied();
        is_reset |= then.take_if(|it| it.since_ms != now.since_ms).is_some();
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
