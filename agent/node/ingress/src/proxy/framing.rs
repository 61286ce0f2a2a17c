//! Makes the framing headers of a response valid in every version of HTTP.
//!
//! HTTP/1 lets a receiver make sense of a repeated length, or of one beside chunks (RFC 9112,
//! section 6.3), but a client with HTTP/2 refuses such a response. One whose body has no certain
//! end never gets here: hyper refuses it, and the client gets 502.

use bytes::Bytes;
use http::header::{CONTENT_LENGTH, TE, TRANSFER_ENCODING};
use http::{HeaderMap, StatusCode};
use hyper::body::Frame;

use super::headers::to_client;

/// Leaves one true `Content-Length`, or none. `Transfer-Encoding` must not be removed before.
pub(super) fn repair_length(status: StatusCode, headers: &mut HeaderMap) {
    if status.is_informational()
        || status == StatusCode::NO_CONTENT
        || headers.contains_key(TRANSFER_ENCODING)
    {
        headers.remove(CONTENT_LENGTH);
        return;
    }

    let lines = headers.get_all(CONTENT_LENGTH).into_iter();
    let mut lengths = lines
        .flat_map(|line| line.as_bytes().split(|byte| *byte == b','))
        .map(number)
        .peekable();
    let Some(first) = lengths.next() else { return };
    if first.is_some() && lengths.peek().is_none() {
        return;
    }
    match first.filter(|_| lengths.all(|other| other == first)) {
        Some(length) => headers.insert(CONTENT_LENGTH, length.into()),
        None => headers.remove(CONTENT_LENGTH),
    };
}

/// Removes the fields that can't follow a body (RFC 9110, section 6.5.1).
pub(super) fn repair_trailers(mut frame: Frame<Bytes>) -> Frame<Bytes> {
    if let Some(trailers) = frame.trailers_mut() {
        to_client(trailers);
        trailers.remove(CONTENT_LENGTH);
        trailers.remove(TE);
    }
    frame
}

fn number(text: &[u8]) -> Option<i64> {
    let digits = Some(text.trim_ascii()).filter(|digits| digits.iter().all(u8::is_ascii_digit))?;
    str::from_utf8(digits).ok()?.parse().ok()
}
