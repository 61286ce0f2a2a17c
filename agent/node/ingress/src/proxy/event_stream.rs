//! Ends a stream of server-sent events between two events when its task is withdrawn. The client
//! then connects again (HTML Standard, section 9.2).

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Context;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Sleep, sleep};

use crate::backend::Backend;

/// How long the rest of an event is waited for. Clients discard an incomplete one.
const REST_OF_EVENT: Duration = Duration::from_secs(1);

/// Follows the events of one response.
pub(super) struct EventStream {
    phase: Phase,
    /// `None` if the task compresses the stream, so that its events can't be seen.
    position: Option<Position>,
}

enum Phase {
    Open(Pin<Box<dyn Future<Output = ()> + Send + Sync>>),
    Ending(Pin<Box<Sleep>>),
}

impl EventStream {
    pub(super) fn new(backend: Arc<Backend>, is_encoded: bool) -> Self {
        let end = async move { backend.departure.end_of_stream().await };
        EventStream {
            phase: Phase::Open(Box::pin(end)),
            position: (!is_encoded).then(Position::default),
        }
    }

    /// Returns whether the response ends here. If not, the caller is woken when that changes.
    pub(super) fn is_over(&mut self, context: &mut Context<'_>) -> bool {
        if let Phase::Open(end) = &mut self.phase
            && end.as_mut().poll(context).is_ready()
        {
            self.phase = Phase::Ending(Box::pin(sleep(REST_OF_EVENT)));
        }
        let Phase::Ending(deadline) = &mut self.phase else {
            return false;
        };
        self.position.is_none_or(|position| !position.is_in_event)
            || deadline.as_mut().poll(context).is_ready()
    }

    /// Reads the next part of the stream, and cuts off what follows the last event.
    pub(super) fn pass(&mut self, data: &mut Bytes) {
        let Some(position) = &mut self.position else {
            return;
        };
        let is_ending = matches!(self.phase, Phase::Ending(_));
        let last = data.iter().position(|byte| {
            position.advance(*byte);
            is_ending && !position.is_in_event && *byte == b'\n'
        });
        if let Some(last) = last {
            data.truncate(last + 1);
        }
    }
}

impl fmt::Debug for EventStream {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.position.fmt(formatter)
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Position {
    previous: Option<u8>,
    is_in_event: bool,
}

impl Position {
    fn advance(&mut self, byte: u8) {
        match (self.previous.replace(byte), byte) {
            // The second half of a line break, or a comment.
            (Some(b'\r'), b'\n') | (_, b':') => {}
            // An empty line ends an event, and any other one is a part of it.
            (None | Some(b'\r' | b'\n'), _) => self.is_in_event = !matches!(byte, b'\r' | b'\n'),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_lasts_until_an_empty_line() {
        for (text, is_in_event) in [
            (": ping\n", false),
            ("data: a\n", true),
            ("data: a\r\n", true),
            ("data: a\n: ping\n", true),
            ("data: a\n\n", false),
            ("data: a\r\n\r\n", false),
            ("data: a\r\rid", true),
        ] {
            let mut position = Position::default();
            for byte in text.bytes() {
                position.advance(byte);
            }
            assert_eq!(position.is_in_event, is_in_event, "{text:?}");
        }
    }
}
