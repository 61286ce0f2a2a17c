//! Repeats requests to a daemon while their outcome is unknown.

use std::error::Error;
use std::io;
use std::time::Duration;

use sys::error::root;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};

/// How long a request is retried if there is no leader. A manager waits as long for one itself.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause between two attempts: the first, doubled each time up to the longest.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const MAX_PAUSE: Duration = Duration::from_secs(1);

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
    let deadline = tokio::time::Instant::now() + RETRY_TIMEOUT;
    let mut pause = FIRST_PAUSE;
    loop {
        let mut request = Request::new(message.clone());
        if let Ok(id) = request_id.parse() {
            request
                .metadata_mut()
                .insert(crate::metadata::REQUEST_ID, id);
        }
        let status = match call(channel.clone(), request).await {
            Ok(response) => return Ok(response.into_inner()),
            Err(status) => status,
        };
        let again = is_outcome_unknown(&status) && connection_error(&status).is_none();
        if !again || tokio::time::Instant::now() + pause > deadline {
            return Err(status);
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(MAX_PAUSE);
    }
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
    matches!(status.code(), Code::Unavailable | Code::Unknown)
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
