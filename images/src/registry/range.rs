//! Checks which bytes a response to a range request contains (RFC 9110, 14.4 and 15.3.7). Pure.

/// What a response contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RangeResponse {
    /// The bytes from the offset to the end.
    Rest,
    /// The complete blob.
    Complete,
    /// The response has nothing that can be used. Requesting the complete blob may help.
    Nothing,
}

/// Classifies the response to a request for the bytes from `offset` on of a blob of `size` bytes.
pub(super) fn classify(
    status: u16,
    content_range: Option<&str>,
    offset: u64,
    size: u64,
) -> RangeResponse {
    match status {
        200 => RangeResponse::Complete,
        206 if offset > 0 => match content_range.and_then(parse) {
            Some((first, last, total))
                if first == offset
                    && last < size
                    && first <= last
                    && total.is_none_or(|total| total == size) =>
            {
                RangeResponse::Rest
            }
            _ => RangeResponse::Nothing,
        },
        _ => RangeResponse::Nothing,
    }
}

/// First byte, last byte, and the total length unless that is `*`.
fn parse(text: &str) -> Option<(u64, u64, Option<u64>)> {
    let (unit, rest) = text.trim().split_once(' ')?;
    if !unit.eq_ignore_ascii_case("bytes") {
        return None;
    }
    let (range, total) = rest.trim().split_once('/')?;
    let (first, last) = range.split_once('-')?;
    let total = match total {
        "*" => None,
        total => Some(total.parse().ok()?),
    };
    Some((first.parse().ok()?, last.parse().ok()?, total))
}

/// How many bytes of a blob of `size` an upload has, from its header `Range: 0-LAST`. `None` if
/// that is not certain: registries send `0-0` both for no byte and for one.
pub(super) fn uploaded(header: &str, size: u64) -> Option<u64> {
    let range = header.strip_prefix("bytes=").unwrap_or(header);
    let last: u64 = range.strip_prefix("0-")?.parse().ok()?;
    (last > 0 && last < size).then(|| last + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upload_is_resumed_only_at_a_certain_offset() {
        for (header, expected) in [
            ("0-9", Some(10)),
            ("bytes=0-99", Some(100)),
            ("0-0", None),
            ("0--1", None),
            ("0-100", None),
            ("5-9", None),
            ("", None),
        ] {
            assert_eq!(uploaded(header, 100), expected, "{header}");
        }
    }

    #[test]
    fn accepts_only_the_requested_range() {
        for (status, header, offset, expected) in [
            (200, None, 0, RangeResponse::Complete),
            (200, None, 40, RangeResponse::Complete),
            (206, Some("bytes 40-99/100"), 40, RangeResponse::Rest),
            (206, Some("bytes 40-59/100"), 40, RangeResponse::Rest),
            (206, Some("Bytes 40-99/*"), 40, RangeResponse::Rest),
            (206, Some("bytes 0-99/100"), 40, RangeResponse::Nothing),
            (206, Some("bytes 41-99/100"), 40, RangeResponse::Nothing),
            (206, Some("bytes 40-99/101"), 40, RangeResponse::Nothing),
            (206, Some("bytes 40-100/*"), 40, RangeResponse::Nothing),
            (206, Some("bytes 40-39/100"), 40, RangeResponse::Nothing),
            (206, Some("items 40-99/100"), 40, RangeResponse::Nothing),
            (206, Some("bytes 40-99"), 40, RangeResponse::Nothing),
            (206, None, 40, RangeResponse::Nothing),
            (206, Some("bytes 0-99/100"), 0, RangeResponse::Nothing),
            (416, Some("bytes */100"), 40, RangeResponse::Nothing),
        ] {
            assert_eq!(
                classify(status, header, offset, 100),
                expected,
                "{status} {header:?} {offset}"
            );
        }
    }
}
