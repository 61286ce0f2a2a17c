//! The progress of a build, as lines of text.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use builder::{Event, Outcome, Progress};
use engine::Image;
use serde_json::json;

use crate::messages::Messages;

/// The most bytes that are held back until a line is complete.
const LONGEST_LINE: usize = 16 << 10;

/// Sends the events of a build to its client, and cancels the build when the client has gone.
pub(super) struct Output<'a> {
    messages: &'a Messages,
    quiet: bool,
    /// The incomplete last line of each step. Stages run at the same time, and their lines must not
    /// mix.
    partial: Mutex<BTreeMap<usize, Vec<u8>>>,
}

impl Output<'_> {
    pub(super) fn new(messages: &Messages, quiet: bool) -> Output<'_> {
        Output {
            messages,
            quiet,
            partial: Mutex::default(),
        }
    }

    /// Reports the result. Clients find the image by `aux`, or by the words `Successfully built`.
    pub(super) fn finish(&self, image: &Image, tags: &[String]) {
        if self.quiet {
            return self.messages.print(&format!("{}\n", image.id));
        }
        self.messages
            .send(json!({ "aux": { "ID": image.id.to_string() } }));
        self.messages
            .print(&format!("Successfully built {}\n", &image.id.hex()[..12]));
        for tag in tags {
            self.messages.print(&format!("Successfully tagged {tag}\n"));
        }
    }

    /// Adds output of a step, and returns what is ready to be sent.
    fn lines(&self, step: usize, bytes: &[u8], is_last: bool) -> String {
        let mut partial = self.partial.lock().unwrap_or_else(PoisonError::into_inner);
        let pending = partial.entry(step).or_default();
        pending.extend_from_slice(bytes);
        let is_open = pending.last().is_some_and(|byte| *byte != b'\n');
        if is_open && (is_last || pending.len() > LONGEST_LINE) {
            pending.push(b'\n');
        }
        let end = pending.iter().rposition(|byte| *byte == b'\n');
        let complete = pending.drain(..end.map_or(0, |end| end + 1));
        String::from_utf8_lossy(complete.as_slice()).into_owned()
    }
}

impl Progress for Output<'_> {
    fn event(&self, event: Event<'_>) {
        let text = match event {
            _ if self.quiet => return,
            // Nothing is sent before the Dockerfile has been read, so that its mistakes get a
            // status.
            Event::Started(1, _) => return,
            Event::Started(step, title) => format!("Step {step} : {title}\n"),
            Event::Output(step, bytes) => self.lines(step, bytes, false),
            Event::Finished(step, Outcome::Cached) => {
                format!(" ---> Using cache for step {step}\n")
            }
            Event::Finished(step, _) => self.lines(step, b"", true),
            Event::Warning(warning) => format!("[Warning] {warning}\n"),
            Event::Downloaded(..) => return,
        };
        if !text.is_empty() {
            self.messages.print(&text);
        }
    }

    fn is_cancelled(&self) -> bool {
        self.messages.is_abandoned()
    }
}
