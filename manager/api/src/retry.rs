//! The one place where requests wait for an election, a start or a change of the managers.
//!
//! Any request can be repeated after [`not_yet`](crate::refusal::not_yet). An idempotent one can
//! also be repeated while its outcome is unknown.

use std::error::Error;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::stream::{self, BoxStream, Stream, StreamExt};
use sys::error::root;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};

use crate::refusal::is_not_yet;

/// How long a request is retried if there is no leader. A manager waits as long for one itself.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause between two attempts: the first, doubled each time up to the longest.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// Makes attempts until one succeeds or fails for good. `may_repeat` is usually [`is_not_yet`], or
/// [`is_outcome_unknown`] for an idempotent request.
///
/// The timeout judges the outage, and begins with it. A request that has worked for a minute before
/// it loses its leader still has all of that time to find the next one.
///
/// # Errors
/// The first status that may not be repeated, or the last one after the timeout.
pub async fn repeat<T, F>(
    timeout: Duration,
    may_repeat: fn(&Status) -> bool,
    mut attempt: impl FnMut() -> F,
) -> Result<T, Status>
where
    F: Future<Output = Result<T, Status>>,
{
    let mut outage_began = None;
    let mut undecided = None;
    let mut pause = FIRST_PAUSE;
    loop {
        let sent_at = Instant::now();
        let status = match attempt().await {
            Err(status) if may_repeat(&status) => status,
            result => return result,
        };

        // A manager holds a request for a while before it says "not yet".
        let noticed_at = if is_not_yet(&status) {
            sent_at
        } else {
            Instant::now()
        };
        if outage_began.get_or_insert(noticed_at).elapsed() + pause > timeout {
            // The last refusal must not hide that an earlier attempt may still take effect.
            return Err(undecided.unwrap_or(status));
        }

        tracing::debug!(reason = status.message(), "a request is repeated");
        if status.code() == Code::Unknown && status.source().is_none() {
            undecided = Some(status);
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(MAX_PAUSE);
    }
}

/// Sends a request, and repeats it while its outcome is unknown. The managers carry it out only
/// once for each `request_id`.
pub async fn call<Q: Clone, A, F>(
    channel: &Channel,
    request_id: &str,
    message: Q,
    call: impl Fn(Channel, Request<Q>) -> F,
) -> Result<A, Status>
where
    F: Future<Output = Result<Response<A>, Status>>,
{
    repeat(RETRY_TIMEOUT, is_transient, || {
        let mut request = Request::new(message.clone());
        if let Ok(id) = request_id.parse() {
            request
                .metadata_mut()
                .insert(crate::metadata::REQUEST_ID, id);
        }
        call(channel.clone(), request)
    })
    .await
    .map(Response::into_inner)
}

/// The messages of one attempt of [`open`]. With a plain `BoxStream`, the compiler can't prove that
/// the futures of callers are `Send`.
pub struct Input<Q>(BoxStream<'static, Q>);

impl<Q> Stream for Input<Q> {
    type Item = Q;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Q>> {
        self.0.poll_next_unpin(context)
    }
}

/// Opens a stream whose first message starts a command, and repeats that while it has had no
/// effect. The other messages are held back until the response begins, so that no attempt loses
/// any.
pub async fn open<Q, A, F>(
    input: impl Stream<Item = Q> + Send + 'static,
    call: impl Fn(Input<Q>) -> F,
) -> Result<A, Status>
where
    Q: Clone + Send + 'static,
    F: Future<Output = Result<A, Status>>,
{
    let mut input = Input(input.boxed());
    let first = input.next().await;

    let opening = repeat(RETRY_TIMEOUT, is_not_yet, || {
        let (release, released) = oneshot::channel();
        let response = call(first_and_rest(first.clone(), released));
        async { Ok((response.await?, release)) }
    });
    let (response, release) = opening.await?;

    // The command may have ended without reading its input.
    let _ = release.send(input);
    Ok(response)
}

fn first_and_rest<Q: Send + 'static>(
    first: Option<Q>,
    rest: oneshot::Receiver<Input<Q>>,
) -> Input<Q> {
    let rest = stream::once(rest).flat_map(stream::iter).flatten();
    Input(stream::iter(first).chain(rest).boxed())
}

/// A client doesn't wait for a daemon that isn't running.
fn is_transient(status: &Status) -> bool {
    is_outcome_unknown(status) && connection_error(status).is_none()
}

/// The daemon's message; for connection errors also their cause.
pub fn message(status: &Status) -> String {
    let text = status.message();
    match status.source().map(|cause| root(cause).to_string()) {
        Some(cause) if !text.contains(&cause) => format!("{text}: {cause}"),
        _ => text.to_owned(),
    }
}

/// Whether the request may or may not have been carried out: no manager could take it, or the
/// leader was lost.
pub fn is_outcome_unknown(status: &Status) -> bool {
    match status.code() {
        Code::Unavailable | Code::Unknown => true,
        // tonic also has these codes for a connection that closes. Only then is there a source.
        Code::Cancelled | Code::Internal => status.source().is_some(),
        _ => false,
    }
}

/// Why the connection failed; `None` if the daemon has answered. Retries don't help against such
/// errors.
pub fn connection_error(status: &Status) -> Option<io::ErrorKind> {
    let mut cause: Option<&(dyn Error + 'static)> = status.source();
    while let Some(error) = cause {
        if let Some(error) = error.downcast_ref::<io::Error>() {
            let kind = error.kind();
            let connect_errors = [
                io::ErrorKind::NotFound,
                io::ErrorKind::ConnectionRefused,
                io::ErrorKind::PermissionDenied,
            ];
            return connect_errors.contains(&kind).then_some(kind);
        }
        cause = error.source();
    }
    None
}
