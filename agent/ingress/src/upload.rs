//! The body of a request on its way to a task.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};

use crate::clock;

/// A body up to this size is kept until the response comes, so that the request can be sent again.
const KEPT: u64 = 64 << 10;

/// The body of a request.
#[derive(Debug)]
pub(crate) enum Upload {
    Empty,
    /// Buffered.
    Whole(Option<Bytes>),
    /// Streamed.
    Stream(Incoming, Arc<Progress>),
}

/// The progress of a request body.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    moved: AtomicU64,
    waiting: AtomicBool,
    done: AtomicBool,
    broken: AtomicBool,
}

impl Progress {
    /// When data was last forwarded; `None` if never.
    pub(crate) fn moved(&self) -> Option<u64> {
        Some(self.moved.load(Relaxed)).filter(|moved| *moved > 0)
    }

    /// Whether more data is wanted, and the client has not sent it yet.
    pub(crate) fn waits_for_client(&self) -> bool {
        self.waiting.load(Relaxed)
    }

    /// Whether all data was forwarded.
    pub(crate) fn done(&self) -> bool {
        self.done.load(Relaxed)
    }

    /// Whether the body was truncated or wrongly framed.
    pub(crate) fn broken(&self) -> bool {
        self.broken.load(Relaxed)
    }
}

impl Upload {
    pub(crate) fn new(body: Incoming) -> Self {
        match body.is_end_stream() {
            true => Self::Empty,
            false => Self::Stream(body, Arc::default()),
        }
    }

    /// Buffers the body if it is short and may be resent. A truncated body is the client's fault.
    pub(crate) async fn buffered(mut self, is_repeatable: bool) -> Result<Self, hyper::Error> {
        let is_short = self
            .size_hint()
            .exact()
            .is_some_and(|length| length <= KEPT);
        if self.is_end_stream() || !is_repeatable || !is_short {
            return Ok(self);
        }
        let mut whole = Vec::new();
        while let Some(frame) =
            std::future::poll_fn(|context| Pin::new(&mut self).poll_frame(context)).await
        {
            if let Ok(data) = frame?.into_data() {
                whole.extend_from_slice(&data);
            }
        }
        Ok(Self::Whole(Some(whole.into())))
    }

    /// Copies the body for a retry, if possible.
    pub(crate) fn again(&self) -> Option<Self> {
        match self {
            Self::Empty => Some(Self::Empty),
            Self::Whole(whole) => Some(Self::Whole(whole.clone())),
            Self::Stream(..) => None,
        }
    }

    pub(crate) fn progress(&self) -> Option<Arc<Progress>> {
        match self {
            Self::Stream(_, progress) => Some(progress.clone()),
            _ => None,
        }
    }
}

impl Body for Upload {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        match self.get_mut() {
            Self::Empty => Poll::Ready(None),
            Self::Whole(whole) => Poll::Ready(whole.take().map(|whole| Ok(Frame::data(whole)))),
            Self::Stream(body, progress) => {
                let polled = Pin::new(&mut *body).poll_frame(context);
                progress.waiting.store(polled.is_pending(), Relaxed);
                // Drop trailers: they are not filtered, and some servers merge them into the headers.
                let frame =
                    ready!(polled).filter(|frame| !frame.as_ref().is_ok_and(Frame::is_trailers));
                progress.moved.store(clock::now(), Relaxed);
                if matches!(frame, Some(Err(_))) {
                    progress.broken.store(true, Relaxed);
                } else if frame.is_none() || body.is_end_stream() {
                    progress.done.store(true, Relaxed);
                }
                Poll::Ready(frame)
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Empty | Self::Whole(None) => true,
            Self::Whole(Some(whole)) => whole.is_empty(),
            Self::Stream(body, _) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Empty => SizeHint::with_exact(0),
            Self::Whole(whole) => SizeHint::with_exact(whole.as_ref().map_or(0, Bytes::len) as u64),
            Self::Stream(body, _) => body.size_hint(),
        }
    }
}
