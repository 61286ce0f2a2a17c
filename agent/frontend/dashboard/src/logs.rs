//! The merged log of a task, a service or a stack. However fast it grows, a viewer gets a bounded
//! number of lines at a time, and is told how many were skipped.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use api::overview::Subject;
use api::v1::{LogsReply, LogsRequest};
use engine::LogOptions;
use serde::Serialize;
use spec::Timestamp;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use crate::error::{Error, Result};
use crate::feed::Dashboard;
use crate::headline::plural;
use crate::protocol::Reply;
use crate::recorded::{Period, find_site, service_named};
use crate::text::{MAX_CHARS, printable};

/// The maximum number of lines in one message, and of their bytes.
const MAX_LINES: usize = 300;
const MAX_BYTES: usize = 64 << 10;
/// The pause between two messages.
const PAUSE: Duration = Duration::from_millis(150);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How many earlier lines of each task are read, without and with a search.
const TAIL: u64 = 100;
const SEARCH_TAIL: u64 = 10_000;

/// One line of a log, or a notice about the log.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct LogLine {
    /// When it was written; the epoch for a notice.
    #[serde(rename = "at_ms")]
    pub at: Timestamp,
    /// `web.1@node2`; empty for a notice.
    pub source: String,
    /// The text of the line, made [printable].
    pub text: String,
}

/// Sends the log of a subject until the future is dropped. When its source fails or changes, it
/// starts again with the last lines. With a `period`, it sends only the lines of that time.
pub(crate) async fn follow(
    dashboard: Dashboard,
    subject: Subject,
    search: String,
    period: Option<Period>,
    replies: mpsc::Sender<Reply>,
) {
    let tail = if search.is_empty() { TAIL } else { SEARCH_TAIL };
    let time = period.map(|period| period.time(jiff::Timestamp::now()));
    let options = LogOptions {
        follow: time.is_none(),
        tail: time.is_none().then_some(tail),
        since: time.as_ref().map(|time| time.start),
        until: time.map(|time| time.end),
    };
    dashboard.loaded().await;
    loop {
        let (sender, pieces) = mpsc::channel(16);
        let read = async {
            if let Err(error) = read(&dashboard, &subject, &options, &sender).await {
                let warning = error.to_string();
                let _ = sender
                    .send(LogsReply {
                        warning,
                        ..LogsReply::default()
                    })
                    .await;
                sleep(RETRY_PAUSE).await;
            }
        };
        tokio::select! {
            () = read => {}
            () = forward(&subject, &search, pieces, &replies) => return,
        }
    }
}

/// Returns when the log has to be read again. The log of a site is that of its service.
async fn read(
    dashboard: &Dashboard,
    subject: &Subject,
    options: &LogOptions,
    pieces: &mpsc::Sender<LogsReply>,
) -> Result<()> {
    let mut subject = subject.clone();
    if let Subject::Site(name) = &subject {
        let site = find_site(dashboard, name).await?;
        if let Some(service) =
            service_named(&dashboard.state().borrow().board.objects, &site.key.service)
        {
            subject = Subject::Service(service.id.clone());
        }
    }
    match dashboard.host_of(&subject) {
        Some(host) => host
            .logs(&subject, options.clone(), pieces.clone())
            .await
            .map_err(Error::Logs),
        None => read_cluster(dashboard, &subject, options, pieces).await,
    }
}

/// Returns only with an error.
async fn read_cluster(
    dashboard: &Dashboard,
    subject: &Subject,
    options: &LogOptions,
    pieces: &mpsc::Sender<LogsReply>,
) -> Result<()> {
    let mut request = LogsRequest {
        follow: options.follow,
        tail: options.tail,
        since_ms: options.since.map_or(0, jiff::Timestamp::as_millisecond),
        until_ms: options.until.map_or(0, jiff::Timestamp::as_millisecond),
        // The tasks of an earlier time may have been removed since.
        archived: !options.follow && !matches!(subject, Subject::Task(_)),
        ..LogsRequest::default()
    };
    match subject.clone() {
        Subject::Task(id) => request.task = id,
        Subject::Service(id) => request.service = id,
        Subject::Stack(name) => request.stack = name,
        Subject::Node(_) => return Err(Error::NodeLog),
        Subject::Site(_) | Subject::Volume(_) | Subject::Build(_) => return Err(Error::NoLog),
    }
    let stream = api::control(dashboard.daemon()).logs(request).await;
    let mut stream = stream?.into_inner();
    while let Some(reply) = stream.message().await? {
        let _ = pieces.send(reply).await;
    }
    // The task has ended, and its log is complete.
    std::future::pending().await
}

/// Keeps reading while the viewer is slow, so that it gets the newest lines. Returns when the
/// viewer has left.
async fn forward(
    subject: &Subject,
    search: &str,
    mut pieces: mpsc::Receiver<LogsReply>,
    replies: &mpsc::Sender<Reply>,
) {
    let mut batch = Batch::new(search);
    let mut reset = true;
    let mut next = Instant::now() + PAUSE;
    loop {
        let room = async {
            sleep_until(next).await;
            replies.reserve().await
        };
        tokio::select! {
            biased;
            room = room, if reset || !batch.lines.is_empty() => {
                let Ok(room) = room else { return };
                room.send(Reply::Logs { subject: subject.clone(), reset, lines: batch.take() });
                (reset, next) = (false, Instant::now() + PAUSE);
            }
            Some(reply) = pieces.recv() => batch.add(reply),
            else => return,
        }
    }
}

/// The lines that wait for a viewer.
#[derive(Debug, Default)]
struct Batch {
    /// The text that the viewer searches for, in lower case.
    search: String,
    /// The beginnings of unfinished lines, by task and stream.
    unfinished: HashMap<(String, bool), Vec<u8>>,
    lines: VecDeque<LogLine>,
    bytes: usize,
    skipped: u64,
}

impl Batch {
    fn new(search: &str) -> Batch {
        Batch {
            search: search.to_lowercase(),
            ..Batch::default()
        }
    }

    fn add(&mut self, reply: LogsReply) {
        // A character has at most four bytes, so a line that is cut here gets its ellipsis.
        const KEPT_BYTES: usize = 4 * (MAX_CHARS + 1);
        for piece in reply.lines {
            let key = (piece.task_id, piece.stderr);
            let mut bytes = self.unfinished.remove(&key).unwrap_or_default();
            bytes.extend(piece.data.iter().take(KEPT_BYTES - bytes.len()));
            if !piece.data.ends_with(b"\n") {
                self.unfinished.insert(key, bytes);
                continue;
            }
            let text = printable(&String::from_utf8_lossy(&bytes));
            if self.search.is_empty() || text.to_lowercase().contains(&self.search) {
                let source = format!("{}@{}", piece.task_name, piece.node_name);
                self.push(LogLine {
                    at: Timestamp::from_millis(piece.at_ns / 1_000_000),
                    source: printable(source.trim_end_matches('@')),
                    text,
                });
            }
        }
        if !reply.warning.is_empty() {
            self.push(notice(&reply.warning));
        }
    }

    fn push(&mut self, line: LogLine) {
        self.bytes += line.text.len();
        // The logs of a host's containers arrive one after the other.
        let is_earlier = |other: &LogLine| line.at == Timestamp::EPOCH || other.at <= line.at;
        let place = self
            .lines
            .iter()
            .rposition(is_earlier)
            .map_or(0, |index| index + 1);
        self.lines.insert(place, line);
        while (self.lines.len() > MAX_LINES || self.bytes > MAX_BYTES)
            && let Some(oldest) = self.lines.pop_front()
        {
            self.bytes -= oldest.text.len();
            self.skipped += 1;
        }
    }

    fn take(&mut self) -> Vec<LogLine> {
        self.bytes = 0;
        let skipped = Some(std::mem::take(&mut self.skipped)).filter(|count| *count > 0);
        let skipped = skipped.map(|count| {
            notice(&format!(
                "{} skipped; search to see fewer",
                plural(count, "line")
            ))
        });
        skipped.into_iter().chain(self.lines.drain(..)).collect()
    }
}

fn notice(text: &str) -> LogLine {
    LogLine {
        text: printable(text),
        ..LogLine::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(batch: &mut Batch, task: &str, at_ms: i64, data: &str) {
        let line = api::v1::LogLine {
            task_id: task.to_owned(),
            at_ns: at_ms * 1_000_000,
            data: data.to_owned().into(),
            ..api::v1::LogLine::default()
        };
        batch.add(LogsReply {
            lines: vec![line],
            ..LogsReply::default()
        });
    }

    fn texts(batch: &mut Batch) -> Vec<String> {
        batch.take().into_iter().map(|line| line.text).collect()
    }

    #[test]
    fn pieces_are_joined_sorted_and_searched() {
        let mut batch = Batch::new("Error");
        add(&mut batch, "a", 5, "an err");
        add(&mut batch, "b", 6, "fine\n");
        add(&mut batch, "a", 7, "or\n");
        add(&mut batch, "b", 3, "ERROR\n");
        assert_eq!(texts(&mut batch), ["ERROR", "an error"]);
    }

    #[test]
    fn a_flood_and_a_huge_line_are_bounded() {
        let mut batch = Batch::new("");
        (1..=10_000).for_each(|number| add(&mut batch, "a", number, &format!("{number}\n")));
        let lines = texts(&mut batch);
        assert_eq!(
            (lines[0].as_str(), lines[300].as_str()),
            ("9700 lines skipped; search to see fewer", "10000")
        );
        (0..64).for_each(|_| add(&mut batch, "a", 1, &"x".repeat(16 << 10)));
        add(&mut batch, "a", 1, "\n");
        assert_eq!(texts(&mut batch), ["x".repeat(MAX_CHARS) + "…"]);
    }
}
