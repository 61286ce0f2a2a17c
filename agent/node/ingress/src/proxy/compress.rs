//! Compresses responses with gzip.

use std::io::Write;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::header::{
    ACCEPT_ENCODING, ACCEPT_RANGES, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE,
    ETAG, VARY,
};
use http::{HeaderMap, HeaderValue, StatusCode};
use hyper::body::{Body, Frame, Incoming};

use crate::shares::Share;

/// A shorter body fits into one packet anyway.
const MIN_LENGTH: u64 = 1024;
const LEVEL: u32 = 4;
const IN_MEMORY: &str = "writing to memory can't fail";

/// Whether a client takes gzip (RFC 9110, section 12.5.3).
pub(super) fn is_accepted(request: &HeaderMap) -> bool {
    let lines = request
        .get_all(ACCEPT_ENCODING)
        .into_iter()
        .flat_map(HeaderValue::to_str);
    lines.flat_map(|line| line.split(',')).any(|item| {
        let (coding, weight) = item.split_once(';').unwrap_or((item, "q=1"));
        coding.trim().eq_ignore_ascii_case("gzip")
            && weight.contains(|digit| matches!(digit, '1'..='9'))
    })
}

/// Adjusts the headers of a response, and returns whether its body is to be compressed. Ranges
/// would no longer fit, and each event stream would hold a compressor for hours.
pub(super) fn negotiate(status: StatusCode, headers: &mut HeaderMap, is_accepted: bool) -> bool {
    let text = |name| {
        headers
            .get(name)
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default()
    };
    let kind = text(CONTENT_TYPE)
        .split(';')
        .next()
        .unwrap_or_default()
        .trim();
    let kind = kind.to_ascii_lowercase();
    let is_text = kind.starts_with("text/")
        || ["json", "xml", "javascript", "wasm"]
            .iter()
            .any(|suffix| kind.ends_with(suffix));
    if !is_text
        || kind == "text/event-stream"
        || kind.starts_with("application/grpc")
        || matches!(status.as_u16(), 204..=206 | 304)
        || headers.contains_key(CONTENT_ENCODING)
        || headers.get_all(CACHE_CONTROL).iter().any(forbids_changes)
        || text(CONTENT_LENGTH)
            .parse()
            .is_ok_and(|length: u64| length < MIN_LENGTH)
    {
        return false;
    }
    // A weak tag still matches in `If-None-Match`, but never in `If-Range`.
    let tag = Some(text(ETAG))
        .filter(|tag| tag.starts_with('"'))
        .and_then(|tag| HeaderValue::try_from(format!("W/{tag}")).ok());
    headers.append(VARY, HeaderValue::from_static("Accept-Encoding"));
    if is_accepted {
        if let Some(tag) = tag {
            headers.insert(ETAG, tag);
        }
        headers.remove(CONTENT_LENGTH);
        headers.remove(ACCEPT_RANGES);
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    is_accepted
}

fn forbids_changes(cache_control: &HeaderValue) -> bool {
    let mut directives = cache_control.as_bytes().split(|byte| *byte == b',');
    directives.any(|directive| directive.trim_ascii().eq_ignore_ascii_case(b"no-transform"))
}

#[derive(Debug)]
pub(super) struct Compressor {
    /// `None` after the end.
    encoder: Option<GzEncoder<Vec<u8>>>,
    _share: Share,
}

impl Compressor {
    pub(super) fn new(share: Share) -> Self {
        Compressor {
            encoder: Some(GzEncoder::new(Vec::new(), Compression::new(LEVEL))),
            _share: share,
        }
    }

    /// Compresses the next part of a body. Each part is flushed, so a response that is streamed
    /// stays so. Trailers are dropped.
    pub(super) fn poll(
        &mut self,
        body: &mut Incoming,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let Some(encoder) = &mut self.encoder else {
            return Poll::Ready(None);
        };
        let frame = std::task::ready!(Pin::new(body).poll_frame(context)).transpose()?;
        let output = match frame.as_ref().and_then(Frame::data_ref) {
            Some(data) => {
                encoder
                    .write_all(data)
                    .and_then(|()| encoder.flush())
                    .expect(IN_MEMORY);
                Some(std::mem::take(encoder.get_mut()))
            }
            None => self
                .encoder
                .take()
                .map(|encoder| encoder.finish().expect(IN_MEMORY)),
        };
        Poll::Ready(output.map(|bytes| Ok(Frame::data(bytes.into()))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&str, &str)]) -> HeaderMap {
        pairs
            .iter()
            .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()))
            .collect()
    }

    #[test]
    fn only_whole_texts_are_compressed_and_their_tags_become_weak() {
        let html = ("content-type", "text/html; charset=utf-8");
        let mut page = headers(&[
            html,
            ("etag", "\"a\""),
            ("content-length", "2000"),
            ("accept-ranges", "bytes"),
        ]);
        assert!(!negotiate(StatusCode::PARTIAL_CONTENT, &mut page, true));
        assert!(negotiate(StatusCode::OK, &mut page, true));
        assert_eq!(
            page,
            headers(&[
                html,
                ("etag", "W/\"a\""),
                ("vary", "Accept-Encoding"),
                ("content-encoding", "gzip")
            ])
        );
        for reason in [
            ("content-type", "image/png"),
            ("content-type", "text/event-stream"),
            ("content-encoding", "br"),
            ("content-length", "9"),
            ("cache-control", "private, No-Transform"),
        ] {
            assert!(
                !negotiate(StatusCode::OK, &mut headers(&[reason, html]), true),
                "{reason:?}"
            );
        }
        assert_eq!(
            ["br, GZIP", "gzip; q=0.5", "gzip;q=0.0", "br"]
                .map(|value| is_accepted(&headers(&[("accept-encoding", value)]))),
            [true, true, false, false]
        );
    }
}
