//! The body of a request on its way to a task.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use tokio::sync::Notify;

use crate::clock;

/// A body up to this size is kept until the response comes, so that the request can be sent again.
const KEPT: u64 = 64 << 10;
/// No more is read of a body that has this many bytes before a task takes it.
const READ_AHEAD: usize = 16 << 10;

/// How long a task has to answer `Expect: 100-continue`. Then it gets the body anyway, as it would
/// from a client (RFC 9110, section 10.1.1).
const CONTINUE_TIMEOUT: Duration = Duration::from_millis(500);

/// A fault in the body of a request.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(crate) enum BodyError {
    #[error("the body of the request is incomplete or malformed")]
    Broken,
    #[error("the body of the request is too large")]
    TooLarge,
}

/// The body of a request.
#[derive(Debug)]
pub(crate) enum Upload {
    Empty,
    /// The body is buffered.
    Whole(Option<Bytes>),
    /// The body is streamed.
    Stream(Stream),
}

/// A body that is forwarded as it arrives.
#[derive(Debug)]
pub(crate) struct Stream {
    /// What had arrived with the head, and is not forwarded yet.
    start: Vec<u8>,
    /// What follows; `None` if `start` is all.
    rest: Option<Incoming>,
    /// The length that the client has announced, if any.
    size_hint: SizeHint,
    /// How many more bytes it may have.
    allowance: u64,
    progress: Arc<Progress>,
    /// What has to happen before the client is asked for the body.
    hold: Option<ContinueWaiter>,
}

/// Waits for the task's `100 Continue`. hyper sends the client one when the body is first read.
struct ContinueWaiter(Pin<Box<dyn Future<Output = ()> + Send + Sync>>);

impl std::fmt::Debug for ContinueWaiter {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Hold")
    }
}

/// The progress of a request body.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    moved: AtomicU64,
    /// Since when the task has been waiting for more data; 0 if it is not.
    waiting_since: AtomicU64,
    /// The sum of the waits for the client that have ended, in milliseconds.
    waited_ms: AtomicU64,
    done: AtomicBool,
    error: OnceLock<BodyError>,
    /// Whether the client still waits for `100 Continue`.
    is_withheld: AtomicBool,
    continued: Notify,
}

impl Progress {
    /// When data was last forwarded; `None` if never.
    pub(crate) fn moved(&self) -> Option<u64> {
        Some(self.moved.load(Relaxed)).filter(|moved| *moved > 0)
    }

    /// Since when more data has been wanted that the client has not sent yet.
    pub(crate) fn waiting_since(&self) -> Option<u64> {
        Some(self.waiting_since.load(Relaxed)).filter(|since| *since > 0)
    }

    /// For how long the request has been held up by its client so far.
    pub(crate) fn delay(&self) -> Duration {
        Duration::from_millis(self.waited_ms.load(Relaxed)) + self.silence()
    }

    /// For how long the current wait for the client has lasted.
    pub(crate) fn silence(&self) -> Duration {
        self.waiting_since().map_or(Duration::ZERO, |since| {
            Duration::from_millis(clock::now().saturating_sub(since))
        })
    }

    fn add_wait(&self, since: u64) {
        self.waited_ms
            .fetch_add(clock::now().saturating_sub(since), Relaxed);
    }

    /// Whether all data was forwarded.
    pub(crate) fn done(&self) -> bool {
        self.done.load(Relaxed)
    }

    /// Returns whether the client was never asked for the body.
    pub(crate) fn is_withheld(&self) -> bool {
        self.is_withheld.load(Relaxed)
    }

    /// Notes that the task has asked for the body.
    pub(crate) fn allow(&self) {
        self.continued.notify_one();
    }

    /// Why the body has ended early.
    pub(crate) fn error(&self) -> Option<BodyError> {
        self.error.get().copied()
    }
}

impl Upload {
    /// Takes what has already arrived of a body, without waiting for more. Fails if that is
    /// malformed, or if the body has more bytes than `limit`. With `waits_for_task`, nothing is
    /// read until the task [allows](Progress::allow) it.
    pub(crate) async fn new(
        body: Incoming,
        limit: Option<u64>,
        waits_for_task: bool,
    ) -> Result<Self, BodyError> {
        if body.is_end_stream() {
            return Ok(Self::Empty);
        }
        let allowance = limit.unwrap_or(u64::MAX);
        if body.size_hint().lower() > allowance {
            return Err(BodyError::TooLarge);
        }
        let mut stream = Stream {
            allowance,
            start: Vec::new(),
            size_hint: body.size_hint(),
            rest: Some(body),
            progress: Arc::default(),
            hold: None,
        };
        if waits_for_task {
            let progress = stream.progress.clone();
            progress.is_withheld.store(true, Relaxed);
            stream.hold = Some(ContinueWaiter(Box::pin(async move {
                let began = clock::now();
                let _ = tokio::time::timeout(CONTINUE_TIMEOUT, progress.continued.notified()).await;
                progress.add_wait(began);
                progress.is_withheld.store(false, Relaxed);
            })));
        } else {
            poll_fn(|context| Poll::Ready(stream.read_ahead(context))).await?;
        }
        Ok(Self::Stream(stream))
    }

    /// The progress of a body that the client has not sent completely, and the number of bytes that
    /// are held of it.
    pub(crate) fn incomplete(&self) -> Option<(Arc<Progress>, usize)> {
        match self {
            Self::Stream(stream) if stream.rest.is_some() => {
                Some((stream.progress.clone(), stream.start.len()))
            }
            _ => None,
        }
    }

    /// Buffers the body if it is short and may be resent. A truncated body is the client's fault.
    pub(crate) async fn buffered(mut self, is_repeatable: bool) -> Result<Self, BodyError> {
        let is_short = self
            .size_hint()
            .exact()
            .is_some_and(|length| length <= KEPT);
        let is_withheld = matches!(&self, Self::Stream(stream) if stream.hold.is_some());
        if self.is_end_stream() || !is_repeatable || !is_short || is_withheld {
            return Ok(self);
        }
        let mut whole = Vec::new();
        while let Some(frame) = poll_fn(|context| Pin::new(&mut self).poll_frame(context)).await {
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
            Self::Stream(stream) => Some(stream.progress.clone()),
            _ => None,
        }
    }
}

impl Body for Upload {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        match self.get_mut() {
            Self::Empty => Poll::Ready(None),
            Self::Whole(whole) => Poll::Ready(whole.take().map(|whole| Ok(Frame::data(whole)))),
            Self::Stream(stream) => stream.poll_frame(context),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Empty | Self::Whole(None) => true,
            Self::Whole(Some(whole)) => whole.is_empty(),
            Self::Stream(stream) => stream.progress.done(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Empty => SizeHint::with_exact(0),
            Self::Whole(whole) => SizeHint::with_exact(whole.as_ref().map_or(0, Bytes::len) as u64),
            Self::Stream(stream) => stream.size_hint,
        }
    }
}

impl Stream {
    fn read_ahead(&mut self, context: &mut Context<'_>) -> Result<(), BodyError> {
        while self.start.len() < READ_AHEAD
            && let Poll::Ready(Some(data)) = self.poll_rest(context)
        {
            self.start.extend_from_slice(&data?);
        }
        Ok(())
    }

    fn poll_rest(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>> {
        let Some(rest) = &mut self.rest else {
            return Poll::Ready(None);
        };
        // Trailers end the body and are dropped: they are not filtered, and some servers merge them
        // into the headers.
        let data = ready!(Pin::new(&mut *rest).poll_frame(context))
            .and_then(|frame| frame.map(|frame| frame.into_data().ok()).transpose());
        let data = data.map(|data| {
            let data = data.map_err(|_| BodyError::Broken)?;
            self.allowance = self
                .allowance
                .checked_sub(data.len() as u64)
                .ok_or(BodyError::TooLarge)?;
            Ok(data)
        });
        if let Some(Err(error)) = data {
            self.progress.error.get_or_init(|| error);
        } else if data.is_none() || rest.is_end_stream() {
            self.rest = None;
        }
        Poll::Ready(data)
    }

    fn poll_frame(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        if let Some(ContinueWaiter(hold)) = &mut self.hold {
            ready!(hold.as_mut().poll(context));
            self.hold = None;
        }
        let polled = match std::mem::take(&mut self.start) {
            start if start.is_empty() => self.poll_rest(context),
            start => Poll::Ready(Some(Ok(start.into()))),
        };
        let progress = &self.progress;
        let Poll::Ready(data) = polled else {
            let since = progress.waiting_since().unwrap_or_else(clock::now);
            progress.waiting_since.store(since, Relaxed);
            return Poll::Pending;
        };
        if let since @ 1.. = progress.waiting_since.swap(0, Relaxed) {
            progress.add_wait(since);
        }
        progress.moved.store(clock::now(), Relaxed);
        progress.done.store(self.rest.is_none(), Relaxed);
        Poll::Ready(data.map(|data| data.map(Frame::data)))
    }
}

/// Reads the small body of a request that is refused. An HTTP/2 stream that ends before its body is
/// reset (RFC 9113, section 8.1), and curl then reports an error in place of the response.
pub(crate) async fn discard(mut body: Incoming) {
    const MAX_BYTES: u64 = 64 << 10;
    const TIMEOUT: Duration = Duration::from_secs(1);

    if body.is_end_stream()
        || body
            .size_hint()
            .upper()
            .is_none_or(|bytes| bytes > MAX_BYTES)
    {
        return;
    }
    let read = async {
        while let Some(Ok(_)) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await {}
    };
    // The refusal is sent either way.
    let _ = tokio::time::timeout(TIMEOUT, read).await;
}
