//! Gets the queued notices past a receiver that refuses some messages. Pure.
//!
//! Receivers have limits that they don't announce. A message that one refuses would be refused at
//! every check, and would keep all later alerts back. So it is made smaller until it passes.

use crate::tracker::{Notice, Receipt, Tracker};
use crate::webhook::Undelivered;

/// Sends the whole queue as one message. If that is refused, it sends the headlines alone, and then
/// each headline as a message of its own. `send` gets notices, and the number of omitted ones.
///
/// Returns what has arrived, and why the rest has not.
pub(crate) fn send_queue(
    tracker: &Tracker,
    mut send: impl FnMut(&[Notice], usize) -> Result<(), Undelivered>,
) -> (Receipt, Option<Undelivered>) {
    let mut receipt = Receipt::default();
    if tracker.queue.is_empty() {
        return (receipt, None);
    }
    let headlines: Vec<Notice> = tracker.queue.iter().map(headline).collect();
    for notices in [&tracker.queue, &headlines] {
        match send(notices, tracker.omitted) {
            Ok(()) => {
                receipt.accepted = notices.iter().map(|notice| notice.id).collect();
                receipt.omitted = tracker.omitted;
                return (receipt, None);
            }
            Err(Undelivered::Refused(_)) => {}
            Err(failure) => return (receipt, Some(failure)),
        }
    }
    // A notice is given up only when a later one is accepted. If the receiver refuses everything,
    // the fault is not with the notices, and they are kept.
    let mut refused = Vec::new();
    let mut error = None;
    for notice in headlines {
        let id = notice.id;
        match send(&[notice], tracker.omitted - receipt.omitted) {
            Ok(()) => {
                receipt.accepted.push(id);
                receipt.given_up.append(&mut refused);
                receipt.omitted = tracker.omitted;
                error = None;
            }
            Err(refusal @ Undelivered::Refused(_)) => {
                refused.push(id);
                error = Some(refusal);
            }
            Err(failure) => return (receipt, Some(failure)),
        }
    }
    (receipt, error)
}

fn headline(notice: &Notice) -> Notice {
    Notice {
        text: String::new(),
        why: String::new(),
        ..notice.clone()
    }
}

#[cfg(test)]
mod tests {
    use spec::Timestamp;

    use super::*;

    /// Queues notices about `a`, `b` and `c`, and sends them. Returns the accepted messages, what
    /// stays queued, and the number of omitted notices.
    fn deliver(answer: impl Fn(&str) -> Result<(), Undelivered>) -> (Vec<String>, String, usize) {
        let mut tracker = Tracker::default();
        for subject in ["a", "b", "c"] {
            let notice = Notice {
                subject: subject.to_owned(),
                text: "...".to_owned(),
                ..Notice::default()
            };
            tracker.push(notice, Timestamp::EPOCH);
        }
        let mut accepted = Vec::new();
        let (receipt, error) = send_queue(&tracker, |notices, _| {
            let message: String = notices
                .iter()
                .map(|notice| notice.subject.clone() + &notice.text)
                .collect();
            answer(&message)?;
            accepted.push(message);
            Ok(())
        });
        tracker.acknowledge(&receipt);
        assert_eq!(error.is_some(), !tracker.queue.is_empty());
        let queued = tracker
            .queue
            .iter()
            .map(|notice| notice.subject.as_str())
            .collect();
        (accepted, queued, tracker.omitted)
    }

    #[track_caller]
    fn check(refuses: fn(&str) -> bool, accepted: &[&str], queued: &str, omitted: usize) {
        let found = deliver(|message| {
            if refuses(message) {
                Err(Undelivered::Refused(String::new()))
            } else {
                Ok(())
            }
        });
        assert_eq!(found.0, accepted);
        assert_eq!((found.1.as_str(), found.2), (queued, omitted));
    }

    #[test]
    fn a_refused_message_is_made_smaller_and_blocks_no_later_one() {
        check(|_| false, &["a...b...c..."], "", 0);
        check(|message| message.len() > 3, &["abc"], "", 0);
        check(|message| message.len() > 1, &["a", "b", "c"], "", 0);
        check(|message| message.contains('a'), &["b", "c"], "", 1);
        check(|message| message.contains('c'), &["a", "b"], "c", 0);
        check(|_| true, &[], "abc", 0);
    }

    #[test]
    fn a_receiver_that_is_down_gets_the_details_later() {
        let found = deliver(|message| {
            assert_eq!(message, "a...b...c...");
            Err(Undelivered::Failed(String::new()))
        });
        assert_eq!(found, (Vec::new(), "abc".to_owned(), 0));
    }
}
