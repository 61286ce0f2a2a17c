//! The body of a response on its way to a client.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};

use super::compress::Compressor;
use super::event_stream::EventStream;
use super::record::Record;
use crate::sender::Sender;
use crate::server::streams::{self, WaitsFor};
use crate::shares::Share;
use crate::upload::Progress;

/// The body of a response. At its end the connection to the task is free for the next request, and
/// the request is logged.
#[derive(Debug)]
pub(crate) struct Download {
    content: Content,
    record: Option<Box<Record>>,
    compressor: Option<Box<Compressor>>,
}

#[derive(Debug)]
enum Content {
    Text(Option<Bytes>),
    Backend {
        body: Incoming,
        connection: Option<Connection>,
        ended: bool,
        events: Option<Box<EventStream>>,
    },
}

/// The connection that carries a response.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) sender: Sender,
    /// The task's keep-alive timeout, in milliseconds.
    pub(crate) keep_ms: Option<u64>,
    /// The request's body, if it may still be on its way.
    pub(crate) upload: Option<Arc<Progress>>,
}

impl Download {
    /// A body from the ingress itself.
    pub(crate) fn text(text: impl Into<Bytes>) -> Self {
        Self {
            content: Content::Text(Some(text.into())),
            record: None,
            compressor: None,
        }
    }

    /// A body from a task.
    pub(crate) fn from_backend(body: Incoming, connection: Option<Connection>) -> Self {
        Self {
            content: Content::Backend {
                body,
                connection,
                ended: false,
                events: None,
            },
            record: None,
            compressor: None,
        }
    }

    /// No body and no end marker: another protocol follows.
    pub(crate) fn nothing() -> Self {
        Self {
            content: Content::Text(None),
            record: None,
            compressor: None,
        }
    }

    pub(crate) fn compress(&mut self, share: Share) {
        self.compressor = Some(Box::new(Compressor::new(share)));
    }

    /// Lets the body end early, between two of its events.
    pub(super) fn follow_events(&mut self, stream: EventStream) {
        if let Content::Backend { events, .. } = &mut self.content {
            *events = Some(Box::new(stream));
        }
    }

    pub(crate) fn record(&mut self, record: Box<Record>) {
        // The refusal of an authentication service stays with the request that has fetched it.
        self.record.get_or_insert(record);
    }
}

impl Body for Download {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let this = self.get_mut();
        streams::note(WaitsFor::Task);
        let frame = match &mut this.content {
            Content::Text(text) => text.take().map(|text| Ok(Frame::data(text))),
            Content::Backend {
                body,
                connection,
                ended,
                events,
            } => {
                if events
                    .as_mut()
                    .is_some_and(|events| events.is_over(context))
                {
                    // The task is still answering on this connection.
                    *connection = None;
                    *ended = true;
                    return Poll::Ready(None);
                }
                let mut frame = ready!(match &mut this.compressor {
                    Some(compressor) => compressor.poll(body, context),
                    None => Pin::new(&mut *body).poll_frame(context),
                });
                if let (Some(events), Some(Ok(frame))) = (events, &mut frame)
                    && let Some(data) = frame.data_mut()
                {
                    events.pass(data);
                }
                *ended |= frame.is_none();
                frame
            }
        };
        if let Some(record) = &mut this.record {
            streams::note(WaitsFor::Visitor {
                address: record.visitor().ip,
                timeout: record
                    .target
                    .as_ref()
                    .map_or(Duration::ZERO, |target| target.timeout),
            });
            match &frame {
                Some(Ok(frame)) => {
                    record.bytes += frame.data_ref().map_or(0, Bytes::len) as u64;
                }
                Some(Err(_)) => record.note_break(),
                None => {}
            }
        }
        Poll::Ready(frame).map_ok(super::framing::repair_trailers)
    }

    fn is_end_stream(&self) -> bool {
        match &self.content {
            Content::Text(text) => text.is_none(),
            Content::Backend { body, .. } => self.compressor.is_none() && body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.content {
            Content::Text(text) => SizeHint::with_exact(text.as_ref().map_or(0, Bytes::len) as u64),
            Content::Backend { .. } if self.compressor.is_some() => SizeHint::new(),
            Content::Backend { body, .. } => body.size_hint(),
        }
    }
}

impl Drop for Download {
    fn drop(&mut self) {
        let ended = match &mut self.content {
            Content::Text(text) => text.is_none(),
            Content::Backend {
                body,
                connection,
                ended,
                ..
            } => {
                let ended = *ended || body.is_end_stream();
                if ended
                    && let Some(connection) = connection.take()
                    && connection.upload.is_none_or(|upload| upload.done())
                    && let Some(record) = &self.record
                {
                    record.return_connection(connection.sender, connection.keep_ms);
                }
                ended
            }
        };
        if let Some(record) = &mut self.record {
            // A HEAD response has a length but no body.
            record.broken |= !ended && record.wants_body();
        }
    }
}
