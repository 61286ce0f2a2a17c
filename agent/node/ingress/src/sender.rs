//! The connections to a task, as requests use them.
//!
//! The streams of an HTTP/2 connection share its windows and the task's limit on streams, so a few
//! that stall hold up all others. Therefore no connection serves two visitors at the same time.

use http::{Request, Response};
use hyper::body::Incoming;
use hyper::client::conn::{TrySendError, http1, http2};
use tokio::sync::OnceCell;

use crate::upload::Upload;

/// A connection that takes a request.
#[derive(Debug)]
pub(crate) enum Sender {
    Http1(http1::SendRequest<Upload>),
    Http2(http2::SendRequest<Upload>),
}

/// A connection for several requests of one visitor. The first of them opens it.
pub(crate) type SharedConnection = OnceCell<http2::SendRequest<Upload>>;

impl Sender {
    pub(crate) fn is_http2(&self) -> bool {
        matches!(self, Self::Http2(_))
    }

    pub(crate) fn is_closed(&self) -> bool {
        match self {
            Self::Http1(sender) => sender.is_closed(),
            Self::Http2(sender) => sender.is_closed(),
        }
    }

    /// Waits until it can take a request.
    pub(crate) async fn ready(&mut self) -> hyper::Result<()> {
        match self {
            Self::Http1(sender) => sender.ready().await,
            Self::Http2(sender) => sender.ready().await,
        }
    }

    /// Sends a request. If an error returns the request, it was not sent.
    #[expect(
        clippy::result_large_err,
        reason = "the error is hyper's, and returns the request"
    )]
    pub(crate) async fn send(
        &mut self,
        request: Request<Upload>,
    ) -> Result<Response<Incoming>, TrySendError<Request<Upload>>> {
        match self {
            Self::Http1(sender) => sender.try_send_request(request).await,
            Self::Http2(sender) => sender.try_send_request(request).await,
        }
    }
}
