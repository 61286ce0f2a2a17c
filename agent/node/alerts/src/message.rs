//! Turns the queued notices into one request for a webhook. Pure.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::tracker::{Notice, Status};

/// The maximum size of a text. ntfy turns more than 4,096 bytes into an attachment, and Slack
/// splits more than 4,000 characters.
const MAX_BYTES: usize = 3800;

/// The kind of message that a webhook expects.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    /// The notices and their text, as JSON.
    #[default]
    Json,
    /// A message for Slack.
    Slack,
    /// Plain text with the headers of ntfy.
    Ntfy,
}

/// The content of a POST request.
pub(crate) struct Message {
    pub(crate) headers: Vec<(&'static str, &'static str)>,
    pub(crate) body: String,
}

impl Message {
    /// `omitted` is the number of earlier notices that are lost. `source` is the name of the
    /// cluster.
    pub(crate) fn of(notices: &[Notice], omitted: usize, source: &str, format: Format) -> Message {
        let text = text(notices, omitted, source);
        let as_json = vec![("content-type", "application/json")];
        let (headers, body) = match format {
            Format::Json => {
                let body = json!({
                    "source": source,
                    "text": text,
                    "alerts": notices,
                    "omitted": omitted,
                });
                (as_json, body.to_string())
            }
            Format::Slack => {
                // Otherwise the output of a health check could mention a whole channel.
                let text = text
                    .replace('&', "&amp;")
                    .replace('<', "&lt;")
                    .replace('>', "&gt;");
                (as_json, json!({ "text": text }).to_string())
            }
            Format::Ntfy => {
                let is_bad = |notice: &Notice| {
                    matches!(
                        notice.status,
                        Status::Firing | Status::Flapping | Status::Failed
                    )
                };
                if notices.iter().any(is_bad) {
                    (vec![("x-priority", "high"), ("x-tags", "warning")], text)
                } else {
                    (vec![("x-tags", "white_check_mark")], text)
                }
            }
        };
        Message { headers, body }
    }
}

/// One line for each notice, and then the details, so that these are cut off first.
fn text(notices: &[Notice], omitted: usize, source: &str) -> String {
    let mut text = String::new();
    if omitted > 0 {
        text += &format!("[{source}] {omitted} earlier alerts are omitted\n");
    }
    for notice in notices {
        let what = format!("{} ({})", notice.subject, notice.problems.join(", "));
        let headline = match notice.status {
            Status::Firing => format!("Problem: {what}"),
            Status::Flapping => format!("Recurring problem: {what}"),
            Status::Resolved => format!("Resolved: {what}"),
            Status::Deployed => format!("Deployed: {}", notice.subject),
            Status::Failed => format!("Not deployed: {}", notice.subject),
            Status::Test => "Test message".to_owned(),
        };
        let time = Timestamp::from(notice.time);
        text += &format!("[{source}] {headline}, {}\n", time.strftime("%F %R UTC"));
        if notice.status == Status::Flapping {
            text += "It is not reported again before it has been gone for 30 minutes.\n";
        }
    }
    for notice in notices {
        match (notice.why.trim_end(), notice.text.as_str()) {
            ("", "") => {}
            ("", problem) => text += &format!("\n{}: {problem}\n", notice.subject),
            (why, _) => text += &format!("\n{why}\n"),
        }
    }
    if text.len() > MAX_BYTES {
        let end = (0..MAX_BYTES).rfind(|at| text.is_char_boundary(*at));
        text.truncate(end.unwrap_or(0));
        let count = notices.len();
        text += &format!("…\nThis message of {count} alerts was cut; see `minictl doctor`.\n");
    }
    text
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use diagnosis::{Kind, Object, Problem, Subject};

    use super::*;
    use crate::tracker::Tracker;

    fn message(count: usize, problem: &str, format: Format) -> Message {
        let node = |number| Subject::Node(Object::new("", &format!("node{number}")));
        let found = (0..count).map(|number| Problem::new(node(number), Kind::Disk, problem));
        let mut tracker = Tracker::default();
        tracker.observe(
            &found.collect::<Vec<_>>(),
            Duration::ZERO,
            spec::Timestamp::EPOCH,
            |_| String::new(),
        );
        Message::of(&tracker.queue, 0, "prod", format)
    }

    #[test]
    fn slack_gets_no_markup_from_a_problem() {
        assert_eq!(
            message(1, "<!here>", Format::Slack).body,
            r#"{"text":"[prod] Problem: node0 (disk), 1970-01-01 00:00 UTC\n\nnode0: &lt;!here&gt;\n"}"#
        );
    }

    #[test]
    fn a_long_message_for_ntfy_keeps_its_headlines_and_says_that_it_was_cut() {
        let Message { headers, body } = message(30, &"€".repeat(900), Format::Ntfy);
        assert!(headers.contains(&("x-priority", "high")));
        assert!(body.len() < 4000 && body.contains("30 alerts was cut"));
        assert_eq!(body.matches("Problem: ").count(), 30);
    }
}
