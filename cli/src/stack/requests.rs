//! How many HTTP requests have failed during a deployment.

use api::v1::{CountRequestsReply, CountRequestsRequest};

use crate::remote::Client;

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

/// A sentence about the requests between two counts; `None` if there were none.
pub(super) fn between(before: &CountRequestsReply, after: &CountRequestsReply) -> Option<String> {
    let (mut total, mut failed, mut gap) = (0, 0, String::new());
    for (id, now) in &after.services {
        let mut then = before.services.get(id).copied();
        if then.take_if(|it| it.since_ms != now.since_ms).is_some() {
            gap = " since the leader has changed".to_owned();
        }
        total += now.total.saturating_sub(then.unwrap_or_default().total);
        failed += now.failed.saturating_sub(then.unwrap_or_default().failed);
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
            silent_nodes: Vec::new(),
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
